//! Limits the use of memory and disk: flushes the state to the engine, and removes log segments
//! that the engine no longer needs.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use remex_engine::Engine;
use remex_model::{Index, NodeId};

use crate::auto_compaction::AutoCompaction;
use crate::space::{RESERVE_BYTES, measure};
use crate::{
    Bug, Capacity, Host, Job, LogRequest, Replica, Space, Storage, StorageDone, StorageJob,
};

/// If at least this many bytes of changes or many deletes are in memory, they are written to the
/// engine after [`FLUSH_AGE`].
const FLUSH_BYTES_MIN: usize = 4 * 1024 * 1024;
const FLUSH_AGE: Duration = Duration::from_secs(5);

/// Changes in memory are written to the engine after this time, even if they are smaller than
/// [`FLUSH_BYTES_MIN`]. More frequent writes would create many tiny tables, and compacting them
/// costs more than replaying the log.
const FLUSH_AGE_MAX: Duration = Duration::from_secs(60);

/// The voters take turns: each one starts its flushes during its own slot of this length, in
/// milliseconds. All write buffers fill at the same speed. Without slots, a majority would be slow
/// at the same time.
const FLUSH_SLOT_MS: u64 = 500;

/// Longest pause of a long write while a flush is late.
const WRITE_PAUSE_MAX: Duration = Duration::from_millis(500);

/// A flush that takes longer may hang. Then writes no longer pause, so that a leader reaches its
/// memory limit and is replaced.
const FLUSH_TIME_MAX: Duration = Duration::from_secs(5);

/// The node drops its history if the disk has been full for this time. A compaction may fill the
/// disk for a shorter time. This is also the interval between attempts to write to a full disk.
const FULL_AGE: Duration = Duration::from_secs(1);

/// A disk that has been full for this time needs a margin of free space, even if no put was refused. Until then, the node
/// may have filled it with history.
const LASTING_FULL_AGE: Duration = Duration::from_secs(10);

/// Interval between two measurements of the free disk space while there are no writes.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// The log may exceed its normal size by this factor while a member lags, or installs a snapshot.
const LAGGING_FACTOR: u64 = 8;

/// After the transfer of a snapshot, the log may grow to this many times its size.
const INSTALL_GROWTH: u64 = 2;

/// The state of the maintenance tasks.
#[derive(Debug)]
pub(crate) struct Maintenance<S: Storage> {
    engine: Arc<S::Engine>,
    space: Space,
    is_measuring: bool,
    /// The last log entry at the last measurement of the disks, and the time of the measurement.
    measured: Option<(Index, Duration)>,
    /// Whether a put was refused because of a full disk since the last measurement.
    pub(crate) put_was_refused: bool,
    full_since: Option<Duration>,
    /// Whether the disk stays full until a margin beyond the reserve is free.
    needs_margin: bool,
    auto_compaction: AutoCompaction,
    /// Changes that did not fit on the disk.
    unwritten: Option<remex_state::FrozenBuffer<S::Engine>>,
    /// Whether the disk had no space for the last flush.
    flush_has_failed: bool,
    /// The time when the last flush started.
    flushed_at: Duration,
    /// Whether a flush was requested.
    pub(crate) flush_is_wanted: bool,
    /// Size of the log on disk, in bytes.
    pub(crate) log_bytes: u64,
    /// Size up to which the log is kept for members that fetch a snapshot, in bytes.
    held_bytes_max: u64,
    /// The last [`LogRequest::Keep`]: the entry after which the log is kept, and its minimum size.
    kept: Option<(Index, u64)>,
}

impl<S: Storage> Maintenance<S> {
    pub(crate) fn new(engine: Arc<S::Engine>, now: Duration) -> Self {
        Self {
            engine,
            // Until the first measurement, the log keeps its entries.
            space: Space { available_bytes: u64::MAX, ..Space::default() },
            is_measuring: false,
            measured: None,
            put_was_refused: false,
            full_since: None,
            needs_margin: false,
            auto_compaction: AutoCompaction::default(),
            unwritten: None,
            flush_has_failed: false,
            flushed_at: now,
            flush_is_wanted: false,
            log_bytes: 0,
            held_bytes_max: 0,
            kept: None,
        }
    }

    /// Stores a measurement of the disks.
    fn measured(&mut self, disks: &[Capacity], now: Duration) {
        self.is_measuring = false;
        let used_bytes = self.log_bytes + self.engine.disk_bytes();
        self.needs_margin |= std::mem::take(&mut self.put_was_refused)
            || self.full_since.is_some_and(|since| now - since >= LASTING_FULL_AGE);
        self.space = measure(disks, RESERVE_BYTES, used_bytes, self.needs_margin);
        self.needs_margin &= self.space.disk.full;
        self.full_since = match self.space.disk.full {
            true => Some(self.full_since.unwrap_or(now)),
            false => None,
        };
        self.space.drops_history = self.full_since.is_some_and(|since| now - since >= FULL_AGE);
    }
}

impl<S: Storage, R> Replica<S, R> {
    /// Returns the disk space of this node at the last measurement.
    pub fn space(&self) -> Space {
        self.maintenance.space
    }

    /// Returns the first entry of the log, and the size of the log on disk in bytes.
    pub fn log_extent(&self) -> (Index, u64) {
        (self.log_first_index, self.maintenance.log_bytes)
    }

    /// Returns how long the host should delay each long write, because writes are faster than
    /// flushes. Otherwise the replica would soon be [blocked](Self::is_blocked) for all clients.
    pub fn write_pause(&self) -> Duration {
        let Maintenance { flush_has_failed, flushed_at, .. } = self.maintenance;
        if flush_has_failed || self.now - flushed_at > FLUSH_TIME_MAX {
            return Duration::ZERO;
        }
        write_pause(self.buffer_bytes, self.settings.buffer_bytes_max)
    }

    /// Starts the maintenance jobs that are due.
    pub(crate) fn maintain(&mut self, host: &mut impl Host<S, R>) {
        if self.measurement_is_due() {
            self.maintenance.is_measuring = true;
            self.maintenance.measured = Some((self.core.last_index(), self.now));
            host.start(Job::Storage(StorageJob::Measure));
        }
        self.compact_automatically();
        self.flush_if_due(host);
        self.keep_log(host);
    }

    fn compact_automatically(&mut self) {
        let (options, revision) = {
            let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
            (state.space_options(), state.revision())
        };
        if let Some(aged) = self.maintenance.auto_compaction.advance(revision, self.now, options) {
            self.state.write().unwrap_or_else(PoisonError::into_inner).compact_automatically(aged);
        }
    }

    /// Returns whether the free disk space must be measured. An idle node measures it once per
    /// [`MEASURE_INTERVAL`].
    fn measurement_is_due(&self) -> bool {
        let Maintenance { space, is_measuring, measured, put_was_refused, .. } = self.maintenance;
        let is_idle = measured.is_some_and(|(last, at)| {
            last == self.core.last_index() && self.now - at < MEASURE_INTERVAL
        });
        !is_measuring && (!is_idle || put_was_refused || space.disk.full)
    }

    /// Starts a flush if it is due.
    pub(crate) fn flush_if_due(&mut self, host: &mut impl Host<S, R>) {
        if self.flush_is_due(host) {
            self.flush(host);
        }
    }

    fn flush_is_due(&self, host: &impl Host<S, R>) -> bool {
        let Maintenance { space, flushed_at, flush_is_wanted, .. } = self.maintenance;
        let age = self.now - flushed_at;
        if self.maintenance.unwritten.is_some() {
            return age >= FULL_AGE && !host.has_bug(Bug::FlushNotRepeated);
        }
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        if state.is_flushing() {
            return false;
        }
        flush_is_wanted
            || state.has_urgent_changes()
            || (state.should_flush() && self.has_flush_slot())
            || state.must_flush()
            || (age >= FLUSH_AGE && state.buffer_bytes() >= FLUSH_BYTES_MIN)
            || (age >= FLUSH_AGE && state.has_many_unflushed_deletes())
            || age >= FLUSH_AGE_MAX
            || (space.drops_history
                && age >= FULL_AGE
                && state.oldest_revision() < state.revision())
    }

    fn has_flush_slot(&self) -> bool {
        let voters: Vec<NodeId> = self.core.membership().voters().collect();
        let slot = self.wall_ms / FLUSH_SLOT_MS % voters.len().max(1) as u64;
        let own_slot = voters.iter().position(|&id| id == self.settings.node);
        own_slot.is_some_and(|own_slot| own_slot as u64 == slot)
    }

    /// Starts to write the changes in memory to the engine. While the disk is full, history is
    /// dropped, so that deleting keys frees space at once. This affects only the history of this
    /// node.
    fn flush(&mut self, host: &mut impl Host<S, R>) {
        let maintenance = &mut self.maintenance;
        let frozen = {
            let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
            // Changes since the failed flush are in a newer buffer, so another flush is necessary.
            (maintenance.flushed_at, maintenance.flush_is_wanted) =
                (self.now, maintenance.unwritten.is_some());
            if maintenance.space.drops_history || host.has_bug(Bug::HistoryDropped) {
                state.drop_history();
                if let Some(frozen) = &mut maintenance.unwritten {
                    frozen.drop_history();
                }
            }
            maintenance.unwritten.take().or_else(|| state.freeze())
        };
        let Some(frozen) = frozen else { return };
        let engine = Arc::clone(&maintenance.engine);
        let unmerged_bytes_max = maintenance.space.unmerged_bytes_max;
        host.start(Job::Storage(StorageJob::Flush { frozen, engine, unmerged_bytes_max }));
    }

    /// Handles the result of a storage job.
    pub(crate) fn storage_done(&mut self, done: StorageDone<S>, host: &mut impl Host<S, R>) {
        match done {
            StorageDone::Measured(disks) => {
                self.maintenance.measured(&disks, self.now);
                host.measured(&self.maintenance.space);
            }
            StorageDone::SegmentMade(Some(segment)) => {
                host.start(Job::Log(LogRequest::AddSegment(segment)));
            }
            StorageDone::SegmentRemoved(Some(segment)) => {
                host.start(Job::Log(LogRequest::ForgetSegment(segment)));
            }
            // The disk has no space for a segment in advance. The log creates one when it needs it.
            StorageDone::SegmentMade(None) => {}
            // The disk was too full to delete the segment. The next [`LogRequest::Keep`] makes the
            // log return this job again.
            StorageDone::SegmentRemoved(None) => self.maintenance.kept = None,
            StorageDone::NotFlushed(frozen) => {
                let other = self.maintenance.unwritten.replace(frozen);
                assert!(other.is_none(), "only one flush runs at a time");
                self.maintenance.flush_has_failed = true;
            }
            StorageDone::Flushed(frozen) => {
                self.maintenance.flush_has_failed = false;
                let flushed = {
                    let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
                    let flushed = state.finish_flush(frozen);
                    self.buffer_bytes = state.buffer_bytes();
                    flushed
                };
                host.start(Job::Storage(StorageJob::FreeMemory(flushed)));
            }
        }
    }

    /// Tells the log which entries it must keep: those that the engine does not contain yet, those
    /// that other members need, and some more. Entries for other members never take more than half
    /// of the space that is available for puts.
    fn keep_log(&mut self, host: &mut impl Host<S, R>) {
        let (durable, applied) = {
            let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
            (state.durable(), state.applied())
        };
        let (space, log_bytes) = (self.maintenance.space, self.maintenance.log_bytes);
        let needed_after = match space.disk.full || space.available_bytes < log_bytes {
            true => None,
            false => self.log_needed_after(host),
        };
        let after = needed_after.map_or(durable, |needed| needed.min(durable));
        let after = if host.has_bug(Bug::TrimmedTooFar) { applied } else { after };
        let keep = (after, if space.disk.full { 0 } else { self.settings.log_keep_bytes });
        if self.maintenance.kept.replace(keep) != Some(keep) {
            host.start(Job::Log(LogRequest::Keep { after: keep.0, bytes: keep.1 }));
        }
    }

    /// Returns the entry after which other members need the log. A member that fetches a snapshot
    /// needs the entries after it, however long the transfer takes. A lagging member needs all
    /// entries after its last known log position. If the log would become too long, the member
    /// fetches a snapshot.
    fn log_needed_after(&mut self, host: &mut impl Host<S, R>) -> Option<Index> {
        let (keep_bytes, log_bytes) = (self.settings.log_keep_bytes, self.maintenance.log_bytes);
        let needed = host.log_needed().filter(|_| !host.has_bug(Bug::SnapshotOutrun));
        let held_bytes_max = &mut self.maintenance.held_bytes_max;
        let held_bytes_min = LAGGING_FACTOR * (keep_bytes + self.settings.segment_bytes);
        *held_bytes_max = held_bytes_min.max(match needed {
            Some(needed) if needed.is_transferring => INSTALL_GROWTH * log_bytes,
            Some(_) => *held_bytes_max,
            None => 0,
        });
        let fetching = needed.filter(|_| log_bytes <= *held_bytes_max).map(|needed| needed.after);
        let before_log = Index(self.log_first_index.get().saturating_sub(1));
        let lagging = host.marks().lowest_from(before_log).filter(|after| {
            let bytes = self.log_bytes_after(*after, before_log);
            bytes <= LAGGING_FACTOR * keep_bytes && !host.has_bug(Bug::LaggingForgotten)
        });
        fetching.into_iter().chain(lagging).min()
    }

    /// Estimates the size of the log entries after `after`. The log begins after `before_log`. This
    /// entry can be earlier than `after`, for example because the engine does not contain all entries
    /// yet.
    fn log_bytes_after(&self, after: Index, before_log: Index) -> u64 {
        let entries_after =
            |index: Index| u128::from(self.core.applied().get().saturating_sub(index.get()));
        let log_bytes = u128::from(self.maintenance.log_bytes);
        let bytes = log_bytes * entries_after(after) / entries_after(before_log).max(1);
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }

    /// Returns whether the engine includes this entry, or the disk is full. Otherwise starts a flush.
    /// The log has all entries, so the flush only makes the next start faster. On a full disk, a
    /// flush can take long, and then fail and start again.
    pub(crate) fn is_flushed(&mut self, last: Index, host: &mut impl Host<S, R>) -> bool {
        let (durable, is_flushing) = {
            let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
            (state.durable(), state.is_flushing())
        };
        let Maintenance { flush_has_failed, space, .. } = self.maintenance;
        let is_full = (flush_has_failed || space.disk.full) && !host.has_bug(Bug::StopNeedsSpace);
        if durable >= last || is_full {
            return true;
        }
        if !is_flushing {
            self.flush(host);
        }
        false
    }
}

/// Returns the pause of a long write. The pause grows within the last third of the memory limit.
fn write_pause(buffer_bytes: usize, buffer_bytes_max: usize) -> Duration {
    let used_share = buffer_bytes as f64 / buffer_bytes_max.max(1) as f64;
    WRITE_PAUSE_MAX.mul_f64((3.0 * used_share - 2.0).clamp(0.0, 1.0).powi(3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_pause_only_near_the_memory_limit() {
        let pauses_ms = [0, 64, 80, 96, 200].map(|bytes| write_pause(bytes, 96).as_millis());
        assert_eq!(pauses_ms, [0, 0, 62, 500, 500]);
    }
}
