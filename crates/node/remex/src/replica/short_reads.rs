//! Keeps gets, short lists and the history of watches off the threads of the runtime while they wait for a slow disk.
//!
//! Such a read usually takes microseconds, so handing it to another thread would cost more than the read. But if it misses the
//! page cache, all other requests of its thread wait too. Hundreds of such reads would delay renewals until their leases end.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::config::timeouts::millis;

/// A faster read harms no other request.
const SLOW: Duration = Duration::from_millis(1);

/// After a read has waited for the disk, reads use other threads for this many times as long.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Decides whether a read may run on the thread of its request.
#[derive(Debug)]
pub(crate) struct ShortReads {
    created: Instant,
    /// The end of the pause, counted from `created`.
    paused_until_ms: AtomicU64,
}

impl ShortReads {
    pub(crate) fn new() -> Self {
        Self { created: Instant::now(), paused_until_ms: AtomicU64::new(0) }
    }

    /// Calls `read`, or returns `None` if the caller must read in another thread.
    pub(crate) fn run<T>(&self, read: impl FnOnce() -> T) -> Option<T> {
        let start = self.created.elapsed();
        if self.is_paused(start) {
            return None;
        }
        let result = read();
        self.record(start, self.created.elapsed(), has_read_the_disk);
        Some(result)
    }

    /// Moves all reads of the next time to other threads, because a read of a hanging disk would never report its wait.
    pub(crate) fn pause(&self, time: Duration) {
        self.paused_until_ms.fetch_max(millis(self.created.elapsed() + time), Ordering::Relaxed);
    }

    fn is_paused(&self, now: Duration) -> bool {
        millis(now) < self.paused_until_ms.load(Ordering::Relaxed)
    }

    fn record(&self, start: Duration, end: Duration, has_read_the_disk: impl FnOnce() -> bool) {
        let took = end.saturating_sub(start);
        // A busy processor makes reads slow too, and more threads would only make that worse.
        if took >= SLOW && has_read_the_disk() {
            let pause = PAUSE_MAX.min(took * PAUSE_FACTOR);
            self.paused_until_ms.fetch_max(millis(end + pause), Ordering::Relaxed);
        }
    }
}

/// Returns whether this thread has missed the page cache since its previous call. Only Linux tells that.
fn has_read_the_disk() -> bool {
    thread_local! {
        static KNOWN_BYTES: Cell<u64> = const { Cell::new(0) };
    }
    let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap_or_default();
    let counter = counters.lines().find_map(|line| line.strip_prefix("read_bytes: "));
    let Some(bytes) = counter.and_then(|text| text.parse().ok()) else { return false };
    KNOWN_BYTES.replace(bytes) < bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_read_starts_during_a_pause() {
        let reads = ShortReads::new();
        reads.pause(Duration::from_secs(3600));
        assert_eq!(reads.run(|| ()), None);
    }

    #[test]
    fn only_a_wait_for_the_disk_moves_reads_to_other_threads() {
        let paused_after = |took: Duration, has_read_the_disk: bool| {
            let reads = ShortReads::new();
            reads.record(Duration::ZERO, took, || has_read_the_disk);
            [Duration::ZERO, 100 * SLOW, PAUSE_MAX].map(|later| reads.is_paused(took + later))
        };
        assert_eq!(paused_after(SLOW / 2, true), [false; 3]);
        assert_eq!(paused_after(8 * SLOW, false), [false; 3]);
        assert_eq!(paused_after(8 * SLOW, true), [true, false, false]);
        assert_eq!(paused_after(PAUSE_MAX, true), [true, true, false]);
    }
}
