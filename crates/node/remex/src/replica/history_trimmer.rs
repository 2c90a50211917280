//! Drops history when the disk is short of space, but only as far as that helps.
//!
//! Dropped history is lost, whereas another program often frees its space again. So the node first measures what the history
//! takes on the disk. If puts would be refused even without it, all of it stays. Otherwise the node drops the oldest part that
//! covers the missing space, waits until the engine has freed it, and measures again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_engine::{Engine, EngineError, LsmEngine};
use remex_model::{Index, Revision};
use remex_replica::{Capacity, SharedState, snapshot_bytes_max};
use remex_state::HISTORY_ROWS;

use crate::replica::recovery::RecoveredReplica;
use crate::shared::driver_inbox::{DriverInbox, Input};
use crate::shared::status::PublishedStatus;
use crate::unpoisoned::{read, write};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::replica::compactor";

/// Shortest time between two warnings about dropped history.
pub(super) const WARNING_PAUSE: Duration = Duration::from_secs(600);

/// Time in which the replica notices a shortage and shortens its log, which may be enough.
const LOG_DELAY: Duration = Duration::from_secs(2);

/// The whole history goes at once only after the disk has had no space for a compaction for this time.
const STUCK_DELAY: Duration = Duration::from_secs(10);

/// A smaller gain is lost in the files that freeing it creates.
const GAIN_BYTES_MIN: u64 = 256 << 10;

/// One step drops between a half and this fraction of the history (1/16). Each step costs a flush and a compaction.
const SMALLEST_PART: u64 = 16;

/// A history below this fraction of the engine (1/16) is not dropped for a snapshot.
const SNAPSHOT_HISTORY_PART: u64 = 16;

#[derive(Debug)]
pub(super) struct HistoryTrimmer {
    engine: Arc<LsmEngine>,
    state: SharedState<LsmEngine>,
    status: Arc<PublishedStatus>,
    inbox: Arc<DriverInbox>,
    /// The last entry and the oldest revision of the engine when `gain_bytes` was measured.
    measured: (Index, Revision),
    /// The size of the history on the disk.
    gain_bytes: u64,
    /// The oldest revision after the last step.
    dropped_before: Revision,
    short_since: Option<Instant>,
    /// Since when compactions fail for lack of space.
    stuck_since: Option<Instant>,
    warned_at: Option<Instant>,
}

impl HistoryTrimmer {
    pub(super) fn new(
        parts: &RecoveredReplica,
        status: &Arc<PublishedStatus>,
        inbox: &Arc<DriverInbox>,
    ) -> Self {
        Self {
            engine: Arc::clone(&parts.engine),
            state: Arc::clone(&parts.state),
            status: Arc::clone(status),
            inbox: Arc::clone(inbox),
            measured: Default::default(),
            gain_bytes: 0,
            dropped_before: Revision(0),
            short_since: None,
            stuck_since: None,
            warned_at: None,
        }
    }

    pub(super) fn end_shortage(&mut self) {
        self.short_since = None;
        self.stuck_since = None;
    }

    /// Drops the oldest history if that helps. The engine has freed the history before `freed_before`. Returns whether more
    /// space will become free.
    pub(super) fn trim(
        &mut self,
        disk: Capacity,
        freed_before: Revision,
        for_snapshot: bool,
    ) -> Result<bool, EngineError> {
        // Space becomes free only after a flush, so the changes in memory must fit.
        if disk.free_bytes < read(&self.state).buffer_bytes() as u64 + GAIN_BYTES_MIN {
            return Ok(false);
        }
        self.stuck_since = None;
        if freed_before < self.dropped_before {
            return Ok(true);
        }
        let short_for = self.short_since.get_or_insert_with(Instant::now).elapsed();
        let history_bytes = read(&self.state).history_bytes();
        let part =
            if for_snapshot && prevents_snapshot(history_bytes, self.engine.disk_bytes(), disk) {
                2
            } else {
                let Some(part) = self.helpful_part(disk)? else { return Ok(false) };
                // After a recent step, the log is short already.
                if short_for < LOG_DELAY && !self.has_warned_recently() {
                    return Ok(true);
                }
                part
            };
        write(&self.state).shorten_history(part);
        self.finish_step(disk);
        Ok(true)
    }

    /// Like [`Self::trim`], for a disk without space for a compaction. Only the whole history can be freed without one.
    pub(super) fn drop_all(&mut self, disk: Capacity) -> Result<bool, EngineError> {
        let stuck_for = self.stuck_since.get_or_insert_with(Instant::now).elapsed();
        if stuck_for < STUCK_DELAY
            || disk.free_bytes < GAIN_BYTES_MIN
            || self.helpful_part(disk)?.is_none()
        {
            return Ok(false);
        }
        self.stuck_since = None;
        write(&self.state).drop_history();
        self.finish_step(disk);
        Ok(true)
    }

    /// Measures the history if it has changed, and returns [`choose_part`].
    fn helpful_part(&mut self, disk: Capacity) -> Result<Option<u64>, EngineError> {
        let state = read(&self.state);
        let durable = (state.durable(), state.durable_oldest_revision());
        let data_bytes = self.engine.disk_bytes() + state.buffer_bytes() as u64;
        drop(state);
        if self.measured != durable {
            self.gain_bytes = self.engine.measure_range(&HISTORY_ROWS)?;
            self.measured = durable;
        }
        let (log_bytes, needs_margin) =
            self.status.read(|values| (values.log_bytes, values.space.needs_margin));
        // The last measurement of the replica may be from before the previous step, and so have too large a reserve.
        let disk = disk.for_store(remex_replica::store_bytes(log_bytes, data_bytes));
        Ok(choose_part(disk, self.gain_bytes, needs_margin))
    }

    fn finish_step(&mut self, disk: Capacity) {
        self.dropped_before = read(&self.state).oldest_revision();
        self.inbox.push(Input::Flush);
        self.status.note_dropped_history(self.dropped_before);
        if !self.has_warned_recently() {
            self.warned_at = Some(Instant::now());
            tracing::warn!(
                target: LOG_TARGET,
                free_bytes = disk.free_bytes, oldest_revision = %self.dropped_before,
                "disk space is short; this node drops its oldest history"
            );
        }
    }

    fn has_warned_recently(&self) -> bool {
        self.warned_at.is_some_and(|at| at.elapsed() < WARNING_PAUSE)
    }
}

/// Returns `n` if the next step should drop the fraction `1 / n` of a history that takes `gain_bytes` of the disk.
fn choose_part(disk: Capacity, gain_bytes: u64, needs_margin: bool) -> Option<u64> {
    // Within the margin, puts still work. The history then yields only if it takes more space than they have left.
    let bytes_for_puts = |disk: Capacity| match needs_margin && disk.is_short_of_space() {
        true => 0,
        false => disk.available_bytes(),
    };
    let is_in_the_way =
        disk.is_short_of_space() && gain_bytes > bytes_for_puts(disk).max(GAIN_BYTES_MIN);
    if !is_in_the_way || disk.lacks_inodes || bytes_for_puts(disk.after_freeing(gain_bytes)) == 0 {
        return None;
    }
    let is_enough = |part: &u64| !disk.after_freeing(gain_bytes / part).is_short_of_space();
    Some((2..=SMALLEST_PART).rev().find(is_enough).unwrap_or(2))
}

/// Estimates whether a snapshot fits on the disk only with less history. The engine compresses the history by an unknown
/// factor, and a snapshot does not.
fn prevents_snapshot(history_bytes: u64, engine_bytes: u64, disk: Capacity) -> bool {
    let freed_bytes = history_bytes.min(engine_bytes);
    let freed = disk.after_freeing(freed_bytes);
    history_bytes > engine_bytes / SNAPSHOT_HISTORY_PART
        && snapshot_bytes_max(disk, engine_bytes + history_bytes).is_none()
        && snapshot_bytes_max(freed, engine_bytes - freed_bytes).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_goes_only_as_far_as_it_lets_puts_continue() {
        // The reserve is 640 MiB, and 800 MiB with the margin.
        let part = |free: u64, gain: u64, needs_margin| {
            choose_part(Capacity::new(1 << 40, free << 20), gain << 20, needs_margin)
        };
        assert_eq!(part(500, 100, false), None, "the disk would stay full");
        assert_eq!(part(500, 200, true), None, "the margin would be missing");
        assert_eq!(part(750, 100, false), None, "puts still have space");
        assert_eq!(part(800, 1000, false), None);
        assert_eq!(part(500, 200, false), Some(2));
        assert_eq!(part(600, 1000, true), Some(5));
        assert_eq!(part(790, 100, true), Some(10));
    }

    #[test]
    fn history_stays_if_a_snapshot_fits_with_it_or_does_not_fit_without_it() {
        // A file of 20 MiB fits.
        let disk = Capacity::new(256 << 20, 100 << 20);
        let prevents =
            |(history, engine): (u64, u64)| prevents_snapshot(history << 20, engine << 20, disk);
        assert_eq!([(28, 31), (30, 2)].map(prevents), [true; 2]);
        assert_eq!([(5, 10), (20, 100), (1, 21)].map(prevents), [false; 3]);
    }
}
