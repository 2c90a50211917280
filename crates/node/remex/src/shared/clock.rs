//! The two clocks that tell the date: the wall clock of this machine, and the clock of the log.
//!
//! They can be hours apart, so [`WallTime`] and [`LogTime`] cannot be compared. Every decision about a stored time uses the
//! [`LogClock`]. The `clippy.toml` of this crate forbids other ways to read the wall clock.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};

use remex_model::auth::{Identity, Need, Rules};
use remex_model::{Caller, Error, LogTime};

use crate::config::timeouts::millis;

/// A time on the wall clock of this machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WallTime(Duration);

impl WallTime {
    #[expect(clippy::disallowed_methods, reason = "this is the one reader of the wall clock")]
    pub(crate) fn now() -> Self {
        Self(UNIX_EPOCH.elapsed().unwrap_or_default())
    }

    /// Returns the whole minutes since 1970.
    pub(crate) fn minute(self) -> u64 {
        self.0.as_secs() / 60
    }

    pub(crate) fn since_1970(self) -> Duration {
        self.0
    }
}

/// The clock of the log as this node knows it. The driver sets it, and in between it follows the monotonic clock.
#[derive(Debug)]
pub(crate) struct LogClock {
    started: Instant,
    /// The time of the log minus the time since `started`, with wrapping.
    offset_ms: AtomicU64,
    last_set_ms: AtomicU64,
}

impl Default for LogClock {
    /// Starts with the wall clock, as the clock of a replica does.
    fn default() -> Self {
        let now_ms = millis(WallTime::now().since_1970());
        Self { started: Instant::now(), offset_ms: now_ms.into(), last_set_ms: now_ms.into() }
    }
}

impl LogClock {
    pub(crate) fn set(&self, now: LogTime) {
        let offset_ms = now.to_stored_ms().wrapping_sub(millis(self.started.elapsed()));
        self.offset_ms.store(offset_ms, Ordering::Release);
        self.last_set_ms.store(now.to_stored_ms(), Ordering::Release);
    }

    pub(crate) fn now(&self) -> LogTime {
        let offset_ms = self.offset_ms.load(Ordering::Acquire);
        LogTime::from_stored_ms(offset_ms.wrapping_add(millis(self.started.elapsed())))
    }

    /// Returns a time that the log of a leader has certainly reached. [`Self::now`] is slightly ahead while the clock of the
    /// log waits for a wall clock that was set back.
    pub(crate) fn reached(&self) -> LogTime {
        LogTime::from_stored_ms(self.last_set_ms.load(Ordering::Acquire))
    }

    /// Checks a request at the current time.
    pub(crate) fn authorize(
        &self,
        rules: &Rules,
        caller: &Caller,
        need: Need<'_>,
    ) -> Result<Identity, Error> {
        rules.authorize(caller, self.now_for(caller), need)
    }

    /// Returns the time at which to check a caller. Only tokens expire, so other requests do not read the clock.
    pub(crate) fn now_for(&self, caller: &Caller) -> u64 {
        if matches!(caller, Caller::Token(_)) { self.now().to_stored_ms() } else { 0 }
    }
}
