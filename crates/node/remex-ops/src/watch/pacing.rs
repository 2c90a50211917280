//! Limits how often the watches of a node write to their connections.
//!
//! A write to a socket costs as much as dozens of events. If many watches receive many events, each watch therefore
//! pauses after a write, and then sends all new events together. A watch that was idle sends its event at once.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Average time between two writes of all watches. A write takes at most a tenth of this time.
const WRITE_INTERVAL: Duration = Duration::from_micros(150);

/// Shorter pauses are skipped, so that a few watches never pause.
const PAUSE_MIN: Duration = Duration::from_millis(5);

/// The longest delay of an event.
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// The end of the latest pause of all watches.
#[derive(Debug, Default)]
pub struct Pacing(Mutex<Option<Instant>>);

impl Pacing {
    /// Counts a write of a watch. Returns the end of its pause, if the watch must pause.
    pub fn after_write(&self, now: Instant) -> Option<Instant> {
        let mut latest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let end = (latest.unwrap_or(now).max(now) + WRITE_INTERVAL).min(now + PAUSE_MAX);
        *latest = Some(end);
        (end >= now + PAUSE_MIN).then_some(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_writes_at_once_cause_a_limited_pause() {
        let (pacing, now) = (Pacing::default(), Instant::now());
        let ends: Vec<_> = (0..10_000).map(|_| pacing.after_write(now)).collect();
        assert_eq!(ends[..30], [None; 30]);
        assert_eq!(ends[99], Some(now + 100 * WRITE_INTERVAL));
        assert_eq!(ends[9_999], Some(now + PAUSE_MAX));
        assert_eq!(pacing.after_write(now + PAUSE_MAX), None);
    }
}
