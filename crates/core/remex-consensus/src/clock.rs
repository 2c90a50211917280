//! The clock for the time in log entries.

use remex_model::BatchTime;

/// If the wall clock differs from a [`BatchClock`] for this many milliseconds, the [`BatchClock`]
/// is set to the wall clock.
const CORRECTED_MS: u64 = 30_000;

/// A [`BatchClock`] catches up with a wall clock that is at most this many milliseconds ahead.
const CATCH_UP_MS_MAX: u64 = 1_000;

/// Replaces [`CORRECTED_MS`] for a [leap](BatchClock::LEAP_MS), so that an operator has a day to correct the wall clock.
const LEAP_CORRECTED_MS: u64 = 24 * 3_600_000;

/// A wall clock before 2025 has not been set since the machine has started, so its correction is no leap.
const PLAUSIBLE_MS_MIN: u64 = 1_735_689_600_000;

/// A wall clock without sudden jumps.
///
/// The wall clock of a machine can jump: a time server corrects it, an operator sets it, or a
/// virtual machine resumes. This clock evens out a small difference: it runs at most at twice the
/// speed of real time, and waits if it is ahead. After a larger step it keeps its normal speed, so
/// that intervals keep their length. If the two clocks differ for 30 seconds, this clock is set to
/// the wall clock. A [leap](Self::LEAP_MS) must last a day.
///
/// The first reading returns the time of the wall clock.
#[derive(Debug, Default)]
pub struct BatchClock {
    time_ms: u64,
    /// The monotonic clock at the last reading.
    steady_ms: Option<u64>,
    /// For how many milliseconds the time for new log entries has differed from the wall clock.
    apart_ms: u64,
    /// The time if this clock had never gone back. A return to it is no leap.
    furthest_ms: u64,
}

impl BatchClock {
    /// A step forward by more than this is a leap. One entry with such a time can delete all audit records and tokens.
    pub const LEAP_MS: u64 = 30 * 24 * 3_600_000;

    /// Returns the time for new log entries. `wall_ms` is the wall clock in milliseconds since 1970, and
    /// `steady_ms` is a monotonic clock.
    pub fn read(&mut self, wall_ms: u64, steady_ms: u64) -> BatchTime {
        BatchTime { wall_ms: self.read_wall(wall_ms, steady_ms), steady_ms }
    }

    fn read_wall(&mut self, wall_ms: u64, steady_ms: u64) -> u64 {
        let Some(last_ms) = self.steady_ms.replace(steady_ms) else {
            self.time_ms = wall_ms;
            return wall_ms;
        };
        let passed_ms = steady_ms.saturating_sub(last_ms);
        let latest_ms = self.time_ms.saturating_add(passed_ms.saturating_mul(2));
        let near =
            self.time_ms.saturating_sub(CORRECTED_MS)..=latest_ms.saturating_add(CATCH_UP_MS_MAX);
        let time_ms = match near.contains(&wall_ms) {
            true => wall_ms.clamp(self.time_ms, latest_ms),
            false => self.time_ms.saturating_add(passed_ms),
        };
        let apart_ms = if time_ms == wall_ms { 0 } else { self.apart_ms + passed_ms };
        self.furthest_ms = self.furthest_ms.max(self.time_ms).saturating_add(passed_ms);
        let is_leap = self.furthest_ms >= PLAUSIBLE_MS_MIN
            && wall_ms.saturating_sub(self.furthest_ms) > Self::LEAP_MS;
        let corrected_ms = if is_leap { LEAP_CORRECTED_MS } else { CORRECTED_MS };
        (self.time_ms, self.apart_ms) = match apart_ms >= corrected_ms {
            true => (wall_ms, 0),
            false => (time_ms, apart_ms),
        };
        self.time_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_800_000_000_000;
    const DAY_MS: u64 = 24 * 60 * 60 * 1000;

    /// Reads the clock ten times a second while the wall clock is `ahead_ms` fast. Returns how far
    /// the clock is ahead of the real time at the end.
    fn run(clock: &mut BatchClock, seconds: std::ops::Range<u64>, ahead_ms: i64) -> i64 {
        let mut error_ms = 0;
        for tenth in seconds.start * 10..seconds.end * 10 {
            let right_ms = NOW_MS + tenth * 100;
            let wall_ms = right_ms.saturating_add_signed(ahead_ms);
            let time_ms = clock.read_wall(wall_ms, tenth * 100);
            error_ms = time_ms.cast_signed() - right_ms.cast_signed();
        }
        error_ms
    }

    #[test]
    fn short_jump_of_the_wall_clock_has_no_effect() {
        for days in [3, -3] {
            let mut clock = BatchClock::default();
            assert_eq!(run(&mut clock, 0..5, 0), 0);
            let error_ms = run(&mut clock, 5..15, days * DAY_MS.cast_signed());
            assert_eq!(error_ms, 0);
            assert_eq!(run(&mut clock, 15..40, 0), 0);
        }
    }

    #[test]
    fn clock_follows_a_leap_only_after_a_day() {
        let (mut clock, year_ms) = (BatchClock::default(), 365 * DAY_MS.cast_signed());
        assert_eq!([run(&mut clock, 0..1, 0), run(&mut clock, 1..86_400, year_ms)], [0, 0]);
        assert_eq!(run(&mut clock, 86_400..86_402, year_ms), year_ms);
    }

    #[test]
    fn step_back_and_its_correction_are_no_leaps() {
        let mut clock = BatchClock::default();
        for (minute, days) in (0..).zip([0, -365, 0, 29]) {
            let ahead_ms = days * DAY_MS.cast_signed();
            assert_eq!(run(&mut clock, minute * 60..minute * 60 + 60, ahead_ms), ahead_ms);
        }
    }

    #[test]
    fn clock_catches_up_with_a_small_correction() {
        let mut clock = BatchClock::default();
        assert_eq!([run(&mut clock, 0..1, 0), run(&mut clock, 1..2, 900)], [0, 900]);
    }

    #[test]
    fn clock_follows_a_corrected_wall_clock() {
        let year_1970 = -NOW_MS.cast_signed();
        for wrong_ms in [year_1970, 70 * 365 * DAY_MS.cast_signed()] {
            let mut clock = BatchClock::default();
            assert!(run(&mut clock, 0..60, wrong_ms).abs() > DAY_MS.cast_signed());
            assert_eq!(run(&mut clock, 60..95, 0), 0);
        }
    }

    #[test]
    fn clock_never_goes_back_for_a_small_correction() {
        let mut clock = BatchClock::default();
        let mut last_ms = 0;
        for tenth in 0..300 {
            let behind_ms = if tenth < 100 { 0 } else { 5_000 };
            let time_ms = clock.read_wall(NOW_MS + tenth * 100 - behind_ms, tenth * 100);
            assert!(time_ms >= last_ms, "{time_ms} after {last_ms}");
            last_ms = time_ms;
        }
        assert_eq!(last_ms, NOW_MS + 29_900 - 5_000);
    }
}
