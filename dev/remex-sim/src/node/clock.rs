//! The monotonic clock of a simulated machine, which may run too fast or too slow.

use std::time::Duration;

/// Rate of a correct clock, in thousandths.
const RIGHT: u64 = 1_000;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// Real time and time on this clock when the rate was last changed, in microseconds.
    set_at_us: u64,
    shown_us: u64,
    /// Rate of the clock in thousandths of real time.
    rate: u64,
}

impl Clock {
    pub(super) fn new(now_us: u64, rate: u64) -> Self {
        Self { set_at_us: now_us, shown_us: 0, rate }
    }

    pub(crate) fn set_rate(&mut self, now_us: u64, percent: u64) {
        self.shown_us = self.shown_us(now_us);
        (self.set_at_us, self.rate) = (now_us, percent * RIGHT / 100);
    }

    fn shown_us(&self, now_us: u64) -> u64 {
        self.shown_us + (now_us - self.set_at_us) * self.rate / RIGHT
    }

    pub(super) fn read(&self, now_us: u64) -> Duration {
        Duration::from_micros(self.shown_us(now_us))
    }

    /// Returns the real time in microseconds until the clock shows `at`.
    pub(super) fn until(&self, now_us: u64, at: Duration) -> u64 {
        let at_us = u64::try_from(at.as_micros()).unwrap_or(u64::MAX);
        (at_us.saturating_sub(self.shown_us(now_us)) * RIGHT).div_ceil(self.rate)
    }
}
