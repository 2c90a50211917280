//! Runs long computations for requests, such as comparisons and searches of values.

use remex_input::hint::Reader;
use remex_model::{Error, ErrorCode};
use tokio::sync::Semaphore;

/// Maximum number of computations of a process at the same time. One can need 30 times the size of its values, and the node needs
/// the same pool of threads for its reads and snapshots.
const COMPUTATIONS_MAX: usize = 8;

static COMPUTATIONS: Semaphore = Semaphore::const_new(COMPUTATIONS_MAX);

/// Waits for its turn, and then runs `work` on a thread that may block.
///
/// # Errors
/// [`ErrorCode::Draining`] if the runtime is shutting down.
pub async fn compute<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let permit = COMPUTATIONS.acquire().await;
    let reader = Reader::current();
    let running = tokio::task::spawn_blocking(move || {
        let _entered = reader.enter();
        // The thread keeps the permit even if the caller no longer waits.
        let _permit = permit;
        work()
    });
    running.await.map_err(|error| {
        let code = if error.is_panic() { ErrorCode::Internal } else { ErrorCode::Draining };
        Error::new(code, format!("the computation was stopped: {error}"))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, RwLock};

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn abandoned_computations_count_until_they_end() {
        let gate = Arc::new(RwLock::new(()));
        {
            let _closed = gate.write().unwrap();
            for _ in 0..4 * COMPUTATIONS_MAX {
                let gate = Arc::clone(&gate);
                let work = compute(move || drop(gate.read()));
                assert!(tokio::task::unconstrained(work).now_or_never().is_none());
            }
            // Only a started computation still has its clone.
            assert!(Arc::strong_count(&gate) <= 1 + COMPUTATIONS_MAX);
        }
        assert_eq!(compute(|| 7).await, Ok(7));
    }
}
