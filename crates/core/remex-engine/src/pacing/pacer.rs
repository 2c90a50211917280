//! [`Pacer`]: chooses the size of the pieces of background work, and the pauses between them.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A disk with 100 MB/s writes such a piece in 10 ms.
pub(super) const PIECE_BYTES: u64 = 1 << 20;

/// The size of a piece while the foreground is delayed. Smaller ones would use up the operations of a cheap disk, because each
/// sync also writes the journal of the file system.
pub(crate) const SMALL_PIECE_BYTES: u64 = 256 << 10;

/// The foreground counts as delayed if it takes this much longer than usual.
const DELAY_MIN: Duration = Duration::from_millis(4);

/// The first syncs say nothing about the disk, because they wait behind the work that follows a start.
const FIRST_USUAL_SYNC: Duration = Duration::from_millis(2);

/// Pieces stay small for this time after a delay. Many disks allow short bursts, so a few fast syncs prove nothing.
const CAUTION: Duration = Duration::from_secs(60);
/// Pieces are small for this time after the first sync, because the speed of the disk is still unknown.
const FIRST_CAUTION: Duration = Duration::from_secs(5);

/// After a delay, background work pauses this many times as long. So the foreground has the disk for about three
/// quarters of the time.
const PAUSE_FACTOR: u32 = 3;
/// Background work must advance even while the foreground is always late, because writes depend on flushes and merges.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// From this delay on, all threads also keep a distance between their pieces. Otherwise they would end their pauses together.
const LONG_DELAY: Duration = Duration::from_millis(10);

/// A piece that is read faster comes from the page cache, or from a disk that has nothing else to do.
pub(super) const CACHED_READ_MAX: Duration = Duration::from_micros(500);

/// See [`Pacer::yield_to_others`].
const YIELDED_TURNS: u32 = 8;

/// Each byte in the log causes work for flushes and merges. The pauses leave time for this many bytes of it.
const WORK_PER_LOG_BYTE: u64 = 4;

/// The pauses of a log that grows this fast would be too short to help, and small pieces would only cost throughput.
const BUSY_BYTES_PER_SECOND: u64 = 8 << 20;

/// The growth of the log is measured over this time.
const RATE_INTERVAL: Duration = Duration::from_millis(500);

/// The time for which one call of [`Pacer::hurry`] holds. It ends by itself, so no caller has to report that its work
/// has caught up.
const HURRY: Duration = Duration::from_secs(5);

/// Paces the background work of one node. It does nothing until the foreground reports to it.
#[derive(Debug)]
pub struct Pacer(Mutex<Load>);

impl Default for Pacer {
    fn default() -> Self {
        Self(Mutex::new(Load::new(Instant::now())))
    }
}

impl Pacer {
    /// Reports how long it took to append and sync this many bytes of the log.
    pub fn record_sync(&self, took: Duration, bytes: u64) {
        self.load().record_sync(Instant::now(), took, bytes);
    }

    /// Runs a read that a client waits for.
    pub(crate) fn time_read<T>(&self, read: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let result = read();
        let took = begun.elapsed();
        if took >= DELAY_MIN {
            self.load().record_delay(begun + took, took);
        }
        result
    }

    /// Suspends the pauses for some seconds, because clients would soon have to wait for the background work itself.
    pub fn hurry(&self) {
        self.load().hurried_until = Instant::now() + HURRY;
    }

    /// Returns whether background work must run at full speed to keep up with the writes.
    pub fn is_hurried(&self) -> bool {
        self.load().is_hurried(Instant::now())
    }

    /// Returns how many bytes background work may sync at once.
    pub fn piece_bytes(&self) -> u64 {
        self.load().piece_bytes(Instant::now())
    }

    /// Returns whether the foreground was recently delayed, and background work has the time to avoid that.
    pub(crate) fn is_disk_scarce(&self) -> bool {
        let now = Instant::now();
        let load = self.load();
        now < load.cautious_until && !load.is_hurried(now)
    }

    /// Reports that background work has synced a piece without a long wait.
    pub(super) fn record_fast_step(&self) {
        self.load().fast_step_at = Some(Instant::now());
    }

    /// Returns whether a recent sync of any file has shown that the latency of the disk is low.
    pub(super) fn had_fast_step(&self) -> bool {
        self.load().fast_step_at.is_some_and(|at| at.elapsed() < CAUTION)
    }

    /// Waits until the next piece may begin.
    pub fn pause(&self) {
        let begun = Instant::now();
        loop {
            let pause = self.load().remaining_pause(begun, Instant::now());
            if pause.is_zero() {
                break;
            }
            std::thread::sleep(pause);
        }
        let until_turn = self.load().take_turn(Instant::now());
        std::thread::sleep(until_turn);
    }

    /// Reads a piece, and pauses only if it has occupied the disk.
    pub(crate) fn read_piece<T>(&self, read: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let result = read();
        let took = begun.elapsed();
        if took > CACHED_READ_MAX {
            self.load().record_piece_read(begun + took, took);
            self.pause();
        }
        result
    }

    /// Lets other background work go first while the disk is scarce. This is for work that no write will ever wait for.
    pub(crate) fn yield_to_others(&self) {
        let distance = self.load().distance;
        std::thread::sleep(distance * YIELDED_TURNS);
    }

    fn load(&self) -> MutexGuard<'_, Load> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What the foreground has reported.
#[derive(Debug)]
struct Load {
    /// The duration of a sync that waits for nothing else.
    usual_sync: Option<Duration>,
    fast_step_at: Option<Instant>,
    paused_until: Instant,
    /// The time between the starts of two pieces. Each long delay adds to it, and each piece shortens it.
    distance: Duration,
    next_turn: Instant,
    cautious_until: Instant,
    hurried_until: Instant,
    log_bytes_per_second: u64,
    counted_since: Instant,
    counted_bytes: u64,
}

impl Load {
    fn new(now: Instant) -> Self {
        Self {
            usual_sync: None,
            fast_step_at: None,
            paused_until: now,
            distance: Duration::ZERO,
            next_turn: now,
            cautious_until: now,
            hurried_until: now,
            log_bytes_per_second: 0,
            counted_since: now,
            counted_bytes: 0,
        }
    }

    fn record_sync(&mut self, now: Instant, took: Duration, bytes: u64) {
        // This minimum rises slowly, so that it follows a disk that has become slower.
        let usual = took.min(self.usual_sync.map_or(FIRST_USUAL_SYNC, |usual| usual + usual / 512));
        if self.usual_sync.replace(usual).is_none() {
            // Much work follows a start, before any delay can show how slow the disk is.
            self.cautious_until = now + FIRST_CAUTION;
        }
        let delay = took.saturating_sub(usual);
        // The latency of a slow disk varies more.
        if delay >= DELAY_MIN.max(usual / 2) {
            self.record_delay(now, delay);
        }

        self.counted_bytes += bytes;
        let counted = now - self.counted_since;
        if counted >= RATE_INTERVAL {
            let counted_ms = u64::try_from(counted.as_millis()).unwrap_or(u64::MAX);
            self.log_bytes_per_second = self.counted_bytes * 1000 / counted_ms;
            self.counted_since = now;
            self.counted_bytes = 0;
        }
    }

    fn record_delay(&mut self, now: Instant, delay: Duration) {
        let pause = PAUSE_MAX.min(delay * PAUSE_FACTOR);
        self.paused_until = self.paused_until.max(now + pause);
        self.cautious_until = now + CAUTION;
        if delay >= LONG_DELAY {
            self.distance = self.time_per_piece(now).min(self.distance + delay / 4);
        }
    }

    /// A piece that is only partly cached costs one operation for each gap. The foreground then gets as much time as it took.
    fn record_piece_read(&mut self, now: Instant, took: Duration) {
        if took >= LONG_DELAY && now < self.cautious_until && self.log_rate(now) > 0 {
            self.next_turn = self.next_turn.max(now + took.min(PAUSE_MAX));
        }
    }

    fn log_rate(&self, now: Instant) -> u64 {
        // Only syncs update the rate, so it is outdated after the writes have stopped.
        if now - self.counted_since > 4 * RATE_INTERVAL { 0 } else { self.log_bytes_per_second }
    }

    fn is_hurried(&self, now: Instant) -> bool {
        now < self.hurried_until || self.log_rate(now) >= BUSY_BYTES_PER_SECOND
    }

    fn piece_bytes(&self, now: Instant) -> u64 {
        if now < self.cautious_until && self.log_rate(now) < BUSY_BYTES_PER_SECOND {
            SMALL_PIECE_BYTES
        } else {
            PIECE_BYTES
        }
    }

    /// Returns the longest pause with which the work keeps up with the log.
    fn time_per_piece(&self, now: Instant) -> Duration {
        let work_per_second = WORK_PER_LOG_BYTE * self.log_rate(now).max(1);
        let time_per_piece = Duration::from_micros(SMALL_PIECE_BYTES * 1_000_000 / work_per_second);
        time_per_piece.min(PAUSE_MAX)
    }

    fn remaining_pause(&self, begun: Instant, now: Instant) -> Duration {
        if self.is_hurried(now) {
            return Duration::ZERO;
        }
        self.paused_until.min(begun + self.time_per_piece(now)).saturating_duration_since(now)
    }

    /// Reserves the time for one piece, and returns how long it must wait.
    fn take_turn(&mut self, now: Instant) -> Duration {
        // A distance protects only a foreground that is still active.
        let is_idle = now > self.paused_until + 4 * RATE_INTERVAL && self.log_rate(now) == 0;
        if is_idle || self.log_rate(now) >= BUSY_BYTES_PER_SECOND {
            self.distance = Duration::ZERO;
        }
        if self.is_hurried(now) {
            return Duration::ZERO;
        }
        let turn = self.next_turn.max(now);
        self.next_turn = turn + self.distance;
        self.distance = self.distance * 31 / 32;
        turn - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Reports a second of usual syncs at a rate, and then one more sync.
    fn load_after(usual: Duration, bytes_per_second: u64, last: Duration) -> (Load, Instant) {
        let start = Instant::now();
        let now = start + 1000 * MS;
        let mut load = Load { usual_sync: Some(usual), ..Load::new(start) };
        load.record_sync(now, usual, bytes_per_second);
        load.record_sync(now, last, 0);
        (load, now)
    }

    fn pace(load: &Load, now: Instant) -> (u64, Duration) {
        (load.piece_bytes(now), load.remaining_pause(now, now))
    }

    #[test]
    fn disk_with_an_even_latency_is_not_paced() {
        for (usual, last) in [(MS / 10, 3 * MS), (30 * MS, 40 * MS)] {
            let (load, now) = load_after(usual, 1000, last);
            assert_eq!(pace(&load, now), (PIECE_BYTES, Duration::ZERO));
        }
    }

    #[test]
    fn delay_causes_one_pause_and_small_pieces_for_a_while() {
        let (load, now) = load_after(MS, 1000, 11 * MS);
        assert!((29 * MS..=30 * MS).contains(&pace(&load, now).1));
        assert_eq!(pace(&load, now + 30 * MS), (SMALL_PIECE_BYTES, Duration::ZERO));
        assert_eq!(pace(&load, now + CAUTION), (PIECE_BYTES, Duration::ZERO));
    }

    #[test]
    fn slow_syncs_after_a_start_count_as_delays_until_they_last() {
        let mut now = Instant::now();
        let mut load = Load::new(now);
        let pauses = Vec::from_iter((0..2000).map(|_| {
            now += 30 * MS;
            load.record_sync(now, 30 * MS, 0);
            !pace(&load, now).1.is_zero()
        }));
        assert_eq!([pauses[0], pauses[100], pauses[1999]], [true, true, false]);
    }

    #[test]
    fn threads_take_turns_after_a_long_delay() {
        let (mut load, now) = load_after(MS, 1000, 43 * MS);
        assert_eq!([(); 3].map(|()| load.take_turn(now).as_millis()), [0, 10, 20]);
        assert_eq!([(); 3].map(|()| load.take_turn(now + CAUTION).as_millis()), [0; 3]);
    }

    #[test]
    fn slow_read_of_a_piece_gives_the_same_time_to_writes() {
        let waits = [0, 1000].map(|log_rate| {
            let (mut load, now) = load_after(MS, log_rate, 6 * MS);
            load.record_piece_read(now, 60 * MS);
            load.take_turn(now).as_millis()
        });
        assert_eq!(waits, [0, 60]);
    }

    #[test]
    fn constant_delays_do_not_stop_background_work() {
        let (mut load, begun) = load_after(MS, 0, 5000 * MS);
        load.record_delay(begun + PAUSE_MAX, 5000 * MS);
        assert_eq!(load.remaining_pause(begun, begun + PAUSE_MAX), Duration::ZERO);
    }

    #[test]
    fn pauses_shrink_while_the_debt_grows() {
        let pauses = [0, 1 << 20, 4 << 20, BUSY_BYTES_PER_SECOND].map(|rate| {
            let (load, now) = load_after(MS, rate, 500 * MS);
            pace(&load, now).1.as_millis()
        });
        assert_eq!(pauses, [100, 62, 15, 0]);
        let (mut load, now) = load_after(MS, 0, 500 * MS);
        load.hurried_until = now + HURRY;
        assert_eq!(pace(&load, now), (SMALL_PIECE_BYTES, Duration::ZERO));
    }
}
