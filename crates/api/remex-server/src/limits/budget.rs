//! [`Budget`]: memory that requests share.

use tokio::sync::{Semaphore, SemaphorePermit};

/// A number of bytes that requests can reserve.
#[derive(Debug)]
pub(crate) struct Budget {
    pub(super) max: u32,
    /// One permit for each free byte.
    free: Semaphore,
}

impl Budget {
    pub(crate) fn new(max: usize) -> Self {
        let max = u32::try_from(max).unwrap_or(u32::MAX);
        Self { max, free: Semaphore::new(max as usize) }
    }

    /// Returns the number of reserved bytes.
    pub(crate) fn reserved(&self) -> usize {
        (self.max as usize).saturating_sub(self.free.available_permits())
    }

    /// Returns the number of permits for this number of bytes. A larger request than the budget needs all permits.
    fn permits(&self, bytes: usize) -> u32 {
        u32::try_from(bytes).unwrap_or(u32::MAX).min(self.max)
    }

    pub(super) fn try_take(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        self.free.try_acquire_many(self.permits(bytes)).ok()
    }

    /// Takes the bytes that a request lacks for a total of `bytes`.
    pub(super) fn try_grow(&self, reserved: usize, bytes: usize) -> Option<SemaphorePermit<'_>> {
        self.try_take((self.permits(bytes) as usize).saturating_sub(reserved))
    }

    pub(super) async fn take(&self, bytes: usize) -> SemaphorePermit<'_> {
        let permit = self.free.acquire_many(self.permits(bytes)).await;
        permit.expect("the semaphore is never closed")
    }

    /// Changes the number of bytes that a request has reserved, without waiting. Returns the new number, which is
    /// smaller than `bytes` if the budget is exhausted.
    pub(super) fn resize(&self, reserved: usize, bytes: usize) -> usize {
        if bytes > reserved {
            return reserved + self.free.forget_permits(bytes - reserved);
        }
        self.free.add_permits(reserved - bytes);
        bytes
    }
}
