//! Runs long computations for requests, such as comparisons and searches of values.
//!
//! The parts of a value can need a hundred times its size, and only the computation finds out how many there are. So code that
//! splits a value limits the memory for it, and calls [`announce_memory`]. Computations that need much then run one at a time.

use std::cell::RefCell;

use remex_input::hint::Reader;
use remex_input::memory;
use remex_model::{Error, ErrorCode};
use tokio::sync::{Mutex, MutexGuard, Semaphore};

/// Maximum number of computations of a process at the same time. The node needs the same pool of threads for its reads and
/// snapshots.
const COMPUTATIONS_MAX: usize = 8;
/// A computation that needs more for one value is large. A comparison holds about four such amounts at once.
const SMALL_BYTES_MAX: usize = 4 << 20;

static COMPUTATIONS: Semaphore = Semaphore::const_new(COMPUTATIONS_MAX);

/// A large computation holds this lock until it ends. It waits for nothing else, so there is no deadlock.
static LARGE: Mutex<()> = Mutex::const_new(());

thread_local! {
    static CURRENT: RefCell<Option<Size>> = const { RefCell::new(None) };
}

/// The size of the computation on a thread.
enum Size {
    Small { bytes_max: usize },
    Large { _turn: MutexGuard<'static, ()> },
}

/// Marks its thread as computing. Dropping it ends the turn of a large computation, also after a panic.
struct Computation;

impl Computation {
    fn begin() -> Self {
        CURRENT.set(Some(Size::Small { bytes_max: memory::scale(SMALL_BYTES_MAX) }));
        Self
    }
}

impl Drop for Computation {
    fn drop(&mut self) {
        CURRENT.set(None);
    }
}

/// Announces the memory for the parts of one value. If that is much, blocks until no other large computation runs. Does nothing
/// outside of [`compute`], so it never blocks an async thread.
pub fn announce_memory(bytes: usize) {
    CURRENT.with_borrow_mut(|size| {
        if matches!(size, Some(Size::Small { bytes_max }) if bytes > *bytes_max) {
            *size = Some(Size::Large { _turn: LARGE.blocking_lock() });
        }
    });
}

/// Waits for its turn, and then runs `work` on a thread that may block.
///
/// # Errors
/// [`ErrorCode::Draining`] if the runtime is shutting down.
pub async fn compute<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    compute_with(&COMPUTATIONS, work).await
}

/// Like [`compute`], for work that must not wait behind the other computations.
pub(crate) async fn compute_with<T: Send + 'static>(
    threads: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let permit = threads.acquire().await;
    let reader = Reader::current();
    let running = tokio::task::spawn_blocking(move || {
        let _entered = reader.enter();
        // The thread keeps the permit even if the caller no longer waits.
        let _permit = permit;
        let _computation = Computation::begin();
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
    use remex_model::Value;

    use super::*;
    use crate::diff;
    use crate::json::TreeBudget;

    async fn is_large(work: impl FnOnce() + Send + 'static) -> bool {
        let observe = || {
            work();
            CURRENT.with_borrow(|size| matches!(size, Some(Size::Large { .. })))
        };
        compute(observe).await.unwrap()
    }

    #[tokio::test]
    async fn only_values_with_many_parts_make_a_computation_large() {
        let operations: [fn(String); 3] = [
            |text| drop(TreeBudget::default().parse_json(text.as_bytes())),
            |text| drop(diff::between(None, Some(&Value::json(text)))),
            |text| drop(diff::between_lines(None, Some(&text))),
        ];
        for operation in operations {
            assert!(is_large(move || operation(format!("[{}0]", "0,\n".repeat(70_000)))).await);
            assert!(!is_large(move || operation(format!("[\"{}\"]", "a".repeat(210_000)))).await);
        }
    }

    #[tokio::test]
    async fn large_computation_keeps_its_turn_until_it_ends_or_panics() {
        let failing = compute(|| {
            announce_memory(usize::MAX);
            panic!("planned");
        });
        assert!(failing.await.is_err());
        let excludes_others = compute(|| {
            announce_memory(usize::MAX);
            announce_memory(usize::MAX);
            LARGE.try_lock().is_err()
        });
        assert_eq!(excludes_others.await, Ok(true));
    }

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
