//! Lets other threads run before a thread sleeps, as long as that is cheap.
//!
//! The other threads of a node often add work in that time, which saves most thread switches under load. But a thread
//! that never sleeps keeps the processor for its whole time slice. Beside such threads, each step of a request would
//! wait for milliseconds, whereas Linux prefers a thread that wakes up.

use std::cell::RefCell;
use std::thread;
use std::time::{Duration, Instant};

/// With a higher mean duration, yields give away whole time slices.
const MEAN_MAX: Duration = Duration::from_millis(1);

/// The mean covers about this many yields.
const MEAN_YIELDS: u32 = 16;

/// A longer yield counts as this, because the process may have been paused.
const DURATION_MAX: Duration = Duration::from_millis(20);

/// While yields are slow, a thread spends at most this fraction of its time (1/50) in them.
const PAUSE_FACTOR: u32 = 50;

thread_local! {
    static YIELDS: RefCell<Yields> = RefCell::default();
}

/// The hook `on_thread_park` for the runtimes of a node.
#[doc(hidden)]
pub fn yield_before_sleep() {
    YIELDS.with_borrow_mut(|yields| {
        let start = Instant::now();
        if yields.is_paused(start) {
            return;
        }
        thread::yield_now();
        yields.record(start, Instant::now());
    });
}

/// The recent yields of one thread.
#[derive(Default)]
struct Yields {
    mean: Duration,
    paused_until: Option<Instant>,
}

impl Yields {
    fn is_paused(&self, now: Instant) -> bool {
        self.paused_until.is_some_and(|end| now < end)
    }

    fn record(&mut self, start: Instant, end: Instant) {
        let duration = (end - start).min(DURATION_MAX);
        self.mean = (self.mean * (MEAN_YIELDS - 1) + duration) / MEAN_YIELDS;
        if self.mean > MEAN_MAX {
            self.paused_until = Some(end + duration * PAUSE_FACTOR);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thread_yields_rarely_only_while_yields_are_slow() {
        let mut yields = Yields::default();
        let mut now = Instant::now();
        let mut count_in_1000_sleeps = |duration: Duration| {
            let mut count = 0;
            for _ in 0..1000 {
                now += Duration::from_millis(1);
                if !yields.is_paused(now) {
                    yields.record(now, now + duration);
                    now += duration;
                    count += 1;
                }
            }
            count
        };
        let fast = Duration::from_micros(50);
        assert_eq!(count_in_1000_sleeps(fast), 1000);
        assert!(count_in_1000_sleeps(Duration::from_millis(3)) < 20);
        assert!(count_in_1000_sleeps(fast) > 800);
    }
}
