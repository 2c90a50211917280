//! Decides what the compaction thread does next, so that old values never take the space of a put.
//!
//! When the disk runs short, the node frees space in this order, and measures the disk after each step:
//!
//! 1. rows that are deleted, replaced or expired
//! 2. the history before the compaction mark
//! 3. the oldest history
//!
//! The [`HistoryTrimmer`] takes the last two steps only as far as they help.
//! The same steps free the space for a snapshot that another member needs.
//! The first step also keeps the files of the engine within a quota, for which the state itself shortens the history.
//! While there is enough space, the [`Cleaner`] frees what regular compaction leaves.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use remex_engine::{Engine, EngineError, LsmEngine, Pace};
use remex_model::{Index, NodeId, Revision};
use remex_replica::{Capacity, SharedState};
use remex_state::FIRST_EXPIRING_ROW;

use crate::disk::replica_storage::capacity;
use crate::replica::cleaner::{Cleaner, Next};
use crate::replica::history_trimmer::{HistoryTrimmer, WARNING_PAUSE};
use crate::replica::recovery::RecoveredReplica;
use crate::shared::driver_inbox::{DriverInbox, Input};
use crate::shared::status::PublishedStatus;
use crate::unpoisoned::read;

/// Number of compaction steps in a row while the node frees space. There is no pause between them.
const RECLAIM_STEPS: usize = 16;

/// Above its quota, the engine must grow by this fraction of the quota (1/8) before it is cleaned again.
const QUOTA_GROWTH_PART: u64 = 8;

/// From this rate of keys and values on, the engine may postpone work.
const BUSY_BYTES_PER_SECOND: u64 = 512 << 10;

/// A shorter pause of the writes, such as an election, does not start the postponed work.
const CALM_SECONDS: u64 = 3;

#[derive(Debug)]
pub(crate) struct Compactor {
    node: NodeId,
    engine: Arc<LsmEngine>,
    state: SharedState<LsmEngine>,
    status: Arc<PublishedStatus>,
    inbox: Arc<DriverInbox>,
    /// A folder on the disk of the engine.
    folder: PathBuf,
    quota_bytes: Option<u64>,
    /// The last entry and the oldest revision of the engine when its expired rows were marked.
    marked: (Index, Revision),
    /// Whether marked rows may still be in the engine.
    is_cleaning: bool,
    /// The smallest size of the engine since it was last cleaned.
    clean_bytes: u64,
    trimmer: HistoryTrimmer,
    reported_for_quota: Revision,
    warned_at: Option<Instant>,
    write_rate: WriteRate,
    cleaner: Cleaner,
}

/// Measures whether clients write at least [`BUSY_BYTES_PER_SECOND`].
#[derive(Debug)]
struct WriteRate {
    since: Instant,
    written_bytes: u64,
    pace: Pace,
}

impl WriteRate {
    fn pace(&mut self, now: Instant, written_bytes: u64) -> Pace {
        let seconds = (now - self.since).as_secs();
        if let Some(rate) = written_bytes.saturating_sub(self.written_bytes).checked_div(seconds) {
            let pace = if rate >= BUSY_BYTES_PER_SECOND { Pace::Busy } else { Pace::Calm };
            if pace == Pace::Busy || seconds >= CALM_SECONDS {
                *self = Self { since: now, written_bytes, pace };
            }
        }
        self.pace
    }
}

impl Compactor {
    pub(crate) fn new(
        node: NodeId,
        parts: &RecoveredReplica,
        status: &Arc<PublishedStatus>,
        inbox: &Arc<DriverInbox>,
    ) -> Self {
        let [_log, folder] = parts.storage.directory.disks();
        Self {
            node,
            engine: Arc::clone(&parts.engine),
            state: Arc::clone(&parts.state),
            status: Arc::clone(status),
            inbox: Arc::clone(inbox),
            folder,
            quota_bytes: read(&parts.state).space_options().quota_bytes,
            marked: Default::default(),
            is_cleaning: false,
            clean_bytes: 0,
            trimmer: HistoryTrimmer::new(parts, status, inbox),
            reported_for_quota: Revision(0),
            warned_at: None,
            write_rate: WriteRate { since: Instant::now(), written_bytes: 0, pace: Pace::Calm },
            cleaner: Cleaner::new(&parts.engine, &parts.state, Instant::now()),
        }
    }

    /// Does some work. Returns whether there may be more.
    pub(crate) fn step(&mut self) -> Result<bool, EngineError> {
        let freed = self.free_space();
        self.status.update(|values| values.frees_space &= matches!(freed, Ok(true)));
        match freed {
            Ok(true) => return Ok(true),
            Err(error) if !error.is_full() => return Err(error),
            // A step of the regular compaction may still fit on the disk.
            Ok(false) | Err(_) => {}
        }
        let position = self.status.membership().voters().position(|voter| voter == self.node);
        let pace = self.write_rate.pace(Instant::now(), read(&self.state).written_bytes());
        let disk = self.disk();
        // Half of the space stays for the writes that arrive during a copy.
        let available_bytes = disk.map_or(0, Capacity::available_bytes) / 2;
        self.cleaner.set_position(position.unwrap_or(0));
        let next = self.cleaner.step(Instant::now(), pace, available_bytes)?;
        if next == Next::Flush {
            self.inbox.push(Input::Flush);
        }
        let has_ample_space = disk.is_some_and(|disk| disk.unmerged_bytes_max().is_none());
        let pace = if has_ample_space { pace } else { Pace::Calm };
        let has_worked = self.engine.maintain_staggered(position.unwrap_or(0), pace)?;
        Ok(has_worked || next == Next::Continue)
    }

    fn free_space(&mut self) -> Result<bool, EngineError> {
        let for_snapshot = self.status.read(|values| values.snapshot_needs_space);
        if for_snapshot || self.disk().is_some_and(Capacity::is_short_of_space) {
            let was_freeing = self.status.read(|values| values.frees_space);
            self.status.update(|values| values.frees_space = true);
            let frees_more = self.clean_or_trim(for_snapshot)?;
            self.status.update(|values| {
                values.snapshot_needs_space &= frees_more;
                if frees_more || was_freeing {
                    values.freed_space_at = Some(Instant::now());
                }
            });
            return Ok(frees_more);
        }
        self.trimmer.end_shortage();
        if let Some(quota) = self.quota_bytes {
            self.report_quota(quota);
            let bytes = self.engine.disk_bytes();
            self.clean_bytes = self.clean_bytes.min(bytes);
            if self.is_cleaning || bytes > quota.max(self.clean_bytes + quota / QUOTA_GROWTH_PART) {
                return self.clean();
            }
        }
        // Flushes wait at the limit, so this thread starts at half of it.
        let unmerged_bytes_max = self.disk().and_then(Capacity::unmerged_bytes_max);
        unmerged_bytes_max.map_or(Ok(false), |bytes| self.reclaim(bytes / 2))
    }

    /// Measures the disk. The measurements of the replica include the copies of running compactions, and report errors.
    fn disk(&self) -> Option<Capacity> {
        Some(capacity(&self.folder).ok()?.for_store(self.status.store_bytes()))
    }

    /// Removes rows that are deleted, replaced or expired. Returns whether some may be left.
    fn clean(&mut self) -> Result<bool, EngineError> {
        let durable = {
            let state = read(&self.state);
            (state.durable(), state.durable_oldest_revision())
        };
        if !self.is_cleaning && self.marked != durable {
            self.engine.mark_unneeded(FIRST_EXPIRING_ROW)?;
            self.marked = durable;
        }
        // If the disk has no space for this work, the next call marks again, because more may be unneeded by then.
        self.is_cleaning = false;
        self.is_cleaning = self.reclaim(0)?;
        if !self.is_cleaning {
            self.clean_bytes = self.engine.disk_bytes();
        }
        Ok(self.is_cleaning)
    }

    /// Merges tables until at most this many bytes are unmerged. Returns whether that needs more steps.
    fn reclaim(&self, unmerged_bytes_max: u64) -> Result<bool, EngineError> {
        for _ in 0..RECLAIM_STEPS {
            if self.engine.unmerged_bytes() <= unmerged_bytes_max || !self.engine.reclaim()? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Removes unneeded rows, or else some history. Returns whether more space will become free.
    fn clean_or_trim(&mut self, for_snapshot: bool) -> Result<bool, EngineError> {
        let can_compact = match self.clean() {
            Ok(true) => return Ok(true),
            Ok(false) => true,
            Err(error) if error.is_full() => false,
            Err(error) => return Err(error),
        };
        let Some(disk) = self.disk() else { return Ok(false) };
        match can_compact {
            true => self.trimmer.trim(disk, self.marked.1, for_snapshot),
            false => self.trimmer.drop_all(disk),
        }
    }

    fn report_quota(&mut self, quota_bytes: u64) {
        if !self.may_warn() {
            return;
        }
        let Some(oldest) = read(&self.state).dropped_for_quota() else { return };
        if oldest > self.reported_for_quota {
            (self.warned_at, self.reported_for_quota) = (Some(Instant::now()), oldest);
            tracing::warn!(
                quota_bytes, oldest_revision = %oldest,
                "history does not fit into the quota; this node drops its oldest history to accept puts"
            );
        }
    }

    fn may_warn(&self) -> bool {
        self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn pace_follows_the_writes_but_ignores_a_short_pause() {
        let since = Instant::now();
        let mut rate = WriteRate { since, written_bytes: 0, pace: Pace::Calm };
        let is_busy = |(ms, mib): (u64, u64)| {
            rate.pace(since + Duration::from_millis(ms), mib << 20) == Pace::Busy
        };
        let samples = [(50, 9), (1000, 9), (3000, 9), (4000, 9), (9000, 10)];
        assert_eq!(samples.map(is_busy), [false, true, true, false, false]);
    }
}
