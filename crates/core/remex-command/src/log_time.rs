//! [`LogTime`]: a time on the clock of the log.

use std::time::Duration;

/// A time on the clock of the log, which the leader writes into each entry.
///
/// All times in the replicated state are on this clock. It follows a step of the leader's wall clock only after 30 seconds,
/// and the wall clocks of the other members can be wrong by any amount. So compare a stored time only with
/// `Service::log_time`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogTime(u64);

impl LogTime {
    /// Converts a field of an entry, of the state or of a message, in milliseconds since 1970.
    pub fn from_stored_ms(time_ms: u64) -> Self {
        Self(time_ms)
    }

    /// Returns the value for such a field.
    pub fn to_stored_ms(self) -> u64 {
        self.0
    }

    /// Returns the time that has passed since `earlier`, or zero if that is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}
