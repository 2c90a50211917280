//! Limits the work of the bulk commands that are in progress on a node.

use tokio::sync::{Semaphore, SemaphorePermit};

/// Work of the bulk commands that a node proposes at the same time. A larger command runs alone.
const CONCURRENT_BYTES_MAX: u32 = 8 << 20;

/// Has one permit for each byte of work that may be in progress.
#[derive(Debug)]
pub(crate) struct Pacer(Semaphore);

impl Default for Pacer {
    fn default() -> Self {
        Self(Semaphore::new(CONCURRENT_BYTES_MAX as usize))
    }
}

impl Pacer {
    /// Waits until a command with this work has its turn.
    pub(crate) async fn acquire(&self, bytes: usize) -> SemaphorePermit<'_> {
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX).min(CONCURRENT_BYTES_MAX);
        self.0.acquire_many(permits).await.expect("the semaphore is never closed")
    }
}
