//! The times at which a benchmark sends requests at a fixed rate, without waiting for earlier responses (open loop).
//!
//! A separate thread waits for each due time. The timers of tokio are accurate to a millisecond only, which would add
//! to the measured latency.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

/// If the clients lag by more than this time, the thread wakes up only once in this time. The clients are all busy then, so
/// more wake-ups would only cost processor time.
const BACKLOG_PAUSE: Duration = Duration::from_millis(10);

/// The shortest sleep of the thread. At a high rate, a wake-up for each request would cost more than the request.
const PAUSE_MIN: Duration = Duration::from_micros(200);

/// A request that is due later is never sent. The limit keeps a tiny rate from overflowing the clock.
const SECONDS_MAX: f64 = 1e10;

/// The times at which a benchmark must send its requests, at a constant rate.
#[derive(Debug)]
pub(crate) struct Arrivals {
    start: Instant,
    rate: f64,
    /// Number of requests that clients have started.
    taken: AtomicU64,
    /// Requests that are due, but that no client has started yet.
    due: Semaphore,
}

impl Arrivals {
    /// Starts a thread that lets [`Arrivals::next`] return `rate` times per second, from `start` to `end`.
    pub(crate) fn begin(rate: f64, start: Instant, end: Instant) -> (Arc<Self>, JoinHandle<()>) {
        let arrivals =
            Arc::new(Self { start, rate, taken: AtomicU64::new(0), due: Semaphore::new(0) });
        let clock = Arc::clone(&arrivals);
        (arrivals, thread::spawn(move || clock.tick_until(end)))
    }

    fn tick_until(&self, end: Instant) {
        let mut released: usize = 0;
        loop {
            let now = Instant::now();
            if now >= end || self.due.is_closed() {
                break;
            }
            let mut due = released;
            while self.moment(due as u64) <= now {
                due += 1;
            }
            let is_overloaded = self.backlog() as f64 > self.rate * BACKLOG_PAUSE.as_secs_f64();
            let pause_min = if is_overloaded { BACKLOG_PAUSE } else { PAUSE_MIN };
            self.due.add_permits(due - released);
            released = due;
            let next = self.moment(released as u64).max(now + pause_min).min(end);
            thread::sleep(next.saturating_duration_since(Instant::now()));
        }
        // Without this time, the last requests would count as a backlog.
        thread::sleep(BACKLOG_PAUSE);
        self.due.close();
    }

    /// Makes [`Arrivals::next`] return `None`, so that all clients stop.
    pub(crate) fn stop(&self) {
        self.due.close();
    }

    /// Waits until the next request must be sent, and returns this time. Returns `None` after the end of the benchmark.
    pub(crate) async fn next(&self) -> Option<Instant> {
        self.due.acquire().await.ok()?.forget();
        Some(self.moment(self.taken.fetch_add(1, Ordering::Relaxed)))
    }

    /// Returns the number of due requests that no client has started. Above 0, the rate was too high.
    fn backlog(&self) -> usize {
        self.due.available_permits()
    }

    /// Returns the due times of the requests that no client has started.
    pub(crate) fn unsent(&self) -> impl Iterator<Item = Instant> {
        (self.taken.load(Ordering::Relaxed)..)
            .take(self.backlog())
            .map(|number| self.moment(number))
    }

    fn moment(&self, number: u64) -> Instant {
        #[expect(clippy::cast_precision_loss, reason = "there are fewer than 2^53 requests")]
        let seconds = number as f64 / self.rate;
        self.start + Duration::from_secs_f64(seconds.min(SECONDS_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn next_returns_every_due_time_once_and_in_order() {
        // The due times are in the past and the end is far away, so the result does not depend on the speed of the machine.
        let start = Instant::now().checked_sub(Duration::from_secs(1)).unwrap();
        let (arrivals, clock) = Arrivals::begin(100.0, start, start + Duration::from_secs(3600));
        for number in 0..100 {
            let offset = arrivals.next().await.unwrap() - start;
            assert!(offset.abs_diff(Duration::from_millis(10) * number) <= Duration::from_nanos(1));
        }
        arrivals.stop();
        clock.join().unwrap();
        assert_eq!(arrivals.next().await, None);
    }

    #[tokio::test]
    async fn next_returns_none_after_the_end() {
        let now = Instant::now();
        let (arrivals, clock) = Arrivals::begin(100.0, now, now);
        assert_eq!(arrivals.next().await, None);
        clock.join().unwrap();
    }
}
