//! Limits the use of memory and disk: measures the free space, and flushes the state to the engine.
//!
//! Applying an entry changes only a buffer in memory. A *flush* freezes this buffer, and a job writes it to the engine while
//! a new buffer takes the next changes. Afterwards the memory is free, and the log may delete the entries
//! ([`crate::log_retention`]). Until then the log has all changes, so a late or failed flush loses nothing.
//!
//! Only one flush runs at a time. If the disk has no space for it, the frozen buffer returns and is written later. While the
//! disk stays full, flushes are frequent, so that the log shrinks and the host can free the space of deleted keys.
//!
//! A disk counts as *full* while some space is still free: the *reserve*, which the log, the flushes and the compactions of the
//! engine need. The node then refuses puts. The *host* is the node or the simulator, which runs the jobs.
//!
//! Each `has_bug` is a deliberate defect that the simulator activates, to test that it detects it. Read it as `false`.

use std::sync::{Arc, PoisonError, RwLockReadGuard};
use std::time::Duration;

use remex_engine::Engine;
use remex_model::{Index, NodeId};
use remex_state::{FrozenBuffer, State};

use crate::auto_compaction::AutoCompaction;
use crate::history_growth::HistoryGrowth;
use crate::log_retention::LogRetention;
use crate::space::{deleting_helps, measure, store_bytes};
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

/// Replaces [`FLUSH_AGE_MAX`] if the new entries have only let time pass. Replaying them costs almost nothing, but a flush
/// writes several files, which wears out the flash memory of an idle node.
const IDLE_FLUSH_AGE: Duration = Duration::from_secs(6 * 3600);

/// The voters take turns: each one starts its flushes during its own slot of this length, in
/// milliseconds. All write buffers fill at the same speed. Without slots, a majority would be slow
/// at the same time.
const FLUSH_SLOT_MS: u64 = 500;

/// Longest pause of a *long* write, which is one with many bytes, while a flush is late.
const WRITE_PAUSE_MAX: Duration = Duration::from_millis(500);

/// A flush that takes longer may hang. Then writes no longer pause, so that a leader reaches its
/// memory limit and is replaced.
const FLUSH_TIME_MAX: Duration = Duration::from_secs(5);

/// The node flushes early if the disk has been full for this time. A compaction of the engine may fill
/// the disk for a shorter time. This is also the interval between attempts to write to a full disk.
const FULL_AGE: Duration = Duration::from_secs(1);

/// A disk that has been full for this time stays full until a margin beyond the reserve is free, even if no put was refused.
/// Before that time, the cause may be only the history, which the node drops.
const LASTING_FULL_AGE: Duration = Duration::from_secs(10);

/// Interval between two measurements of the free disk space while there are no writes.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// The start of a measurement of the disks.
#[derive(Clone, Copy, Debug)]
struct Measurement {
    /// The last entry of the log at that time.
    last_index: Index,
    started_at: Duration,
}

/// The state of the maintenance tasks. All times are those of the monotonic clock of the replica.
#[derive(Debug)]
pub(crate) struct Maintenance<S: Storage> {
    engine: Arc<S::Engine>,
    /// The result of the last measurement.
    space: Space,
    is_measuring: bool,
    last_measurement: Option<Measurement>,
    /// Whether a put was refused because of a full disk since the last measurement.
    pub(crate) put_was_refused: bool,
    full_since: Option<Duration>,
    /// Whether the disk stays full until a margin beyond the reserve is free.
    needs_margin: bool,
    history_growth: HistoryGrowth,
    /// Whether the state has dropped its history since the last flush started.
    has_dropped_history: bool,
    /// Whether the last flush has failed because of a disk quota.
    flush_exceeds_quota: bool,
    /// See [`crate::LogDone::exceeds_quota`].
    pub(crate) log_exceeds_quota: bool,
    auto_compaction: AutoCompaction,
    /// The buffer of a flush that did not fit on the disk, until the next attempt takes it.
    unwritten: Option<FrozenBuffer<S::Engine>>,
    /// Whether the disk had no space for the last flush.
    flush_has_failed: bool,
    /// The time when the last flush started.
    flushed_at: Duration,
    /// The state hash when the last buffer was frozen. Entries that only let time pass do not change it.
    flushed_hash: Option<u64>,
    /// Whether the next flush starts as soon as possible, however small the buffer is.
    pub(crate) flush_is_wanted: bool,
    /// Size of the log on disk, in bytes.
    pub(crate) log_bytes: u64,
    pub(crate) retention: LogRetention,
}

impl<S: Storage> Maintenance<S> {
    pub(crate) fn new(engine: Arc<S::Engine>, now: Duration) -> Self {
        Self {
            engine,
            // Until the first measurement, the log keeps its entries.
            space: Space { available_bytes: u64::MAX, ..Space::default() },
            is_measuring: false,
            last_measurement: None,
            put_was_refused: false,
            full_since: None,
            needs_margin: false,
            history_growth: HistoryGrowth::default(),
            has_dropped_history: false,
            flush_exceeds_quota: false,
            log_exceeds_quota: false,
            auto_compaction: AutoCompaction::default(),
            unwritten: None,
            flush_has_failed: false,
            flushed_at: now,
            flushed_hash: None,
            flush_is_wanted: false,
            log_bytes: 0,
            retention: LogRetention::default(),
        }
    }

    /// Stores a measurement of the disks.
    fn measured(&mut self, disks: &[Capacity], now: Duration) {
        self.is_measuring = false;
        // Without a margin, a node near the limit would alternate between refusing and accepting puts.
        let put_was_refused = std::mem::take(&mut self.put_was_refused);
        if put_was_refused || self.has_been_full_for(LASTING_FULL_AGE, now) {
            self.needs_margin = true;
        }
        let used_bytes = self.log_bytes + self.engine.disk_bytes();
        let exceeds_quota = self.flush_exceeds_quota || self.log_exceeds_quota;
        self.space = measure(disks, used_bytes, self.needs_margin, exceeds_quota);
        if self.space.disk.full {
            self.full_since.get_or_insert(now);
        } else {
            self.full_since = None;
            self.needs_margin = false;
            self.history_growth = HistoryGrowth::default();
        }
    }

    fn has_been_full_for(&self, duration: Duration, now: Duration) -> bool {
        self.full_since.is_some_and(|since| now - since >= duration)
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
        // A pause helps only if a flush will free memory soon.
        if flush_has_failed || self.now - flushed_at > FLUSH_TIME_MAX {
            return Duration::ZERO;
        }
        write_pause(self.buffer_bytes, self.settings.buffer_bytes_max)
    }

    /// Returns whether the replica will soon be [blocked](Self::is_blocked) unless a flush ends.
    pub fn is_short_of_memory(&self) -> bool {
        self.buffer_bytes > self.settings.buffer_bytes_max / 6 * 5
    }

    /// Starts the maintenance jobs that are due.
    pub(crate) fn maintain(&mut self, host: &mut impl Host<S, R>) {
        if self.measurement_is_due() {
            self.maintenance.is_measuring = true;
            let measurement =
                Measurement { last_index: self.core.last_index(), started_at: self.now };
            self.maintenance.last_measurement = Some(measurement);
            host.start(Job::Storage(StorageJob::Measure));
        }
        // A read may hold the state while it waits for the same disk. A waiting writer would block all further readers, and
        // with them the threads that relay renewals.
        let may_block = host.is_log_stalled() && self.state.try_write().is_err();
        if !may_block {
            self.compact_automatically();
            self.flush_if_due(host);
        }
        self.retain_log(host);
    }

    /// Locks the state, which the replica shares with the threads that serve reads.
    pub(crate) fn read_state(&self) -> RwLockReadGuard<'_, State<S::Engine>> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets the history end at the revision that the options for auto-compaction select, if the node has any.
    fn compact_automatically(&mut self) {
        let state = self.read_state();
        let options = state.space_options();
        let revision = state.revision();
        drop(state);
        if let Some(aged) = self.maintenance.auto_compaction.advance(revision, self.now, options) {
            self.state.write().unwrap_or_else(PoisonError::into_inner).compact_automatically(aged);
        }
    }

    fn measurement_is_due(&self) -> bool {
        let Maintenance { space, is_measuring, last_measurement, put_was_refused, .. } =
            self.maintenance;
        if is_measuring {
            return false;
        }
        // Clients wait for space, so the node must notice at once when some is free.
        if put_was_refused || space.disk.full {
            return true;
        }
        let Some(last) = last_measurement else { return true };
        // Other programs can fill the disk too, so even an idle node measures it now and then.
        last.last_index != self.core.last_index() || self.now - last.started_at >= MEASURE_INTERVAL
    }

    /// Starts a flush if it is due.
    pub(crate) fn flush_if_due(&mut self, host: &mut impl Host<S, R>) {
        if self.flush_is_due(host) {
            self.flush(host);
        }
    }

    fn flush_is_due(&self, host: &impl Host<S, R>) -> bool {
        let Maintenance { flushed_at, flush_is_wanted, .. } = self.maintenance;
        let age = self.now - flushed_at;
        // The last flush has found no space, and is repeated after a pause.
        if self.maintenance.unwritten.is_some() {
            return age >= FULL_AGE && !host.has_bug(Bug::FlushNotRepeated);
        }
        let state = self.read_state();
        if state.is_flushing() {
            return false;
        }
        // A change that may withdraw access is urgent, because a node that restarts without a quorum may not apply it again.
        // An erasure is urgent too, because the engine keeps the erased values at least until the next flush.
        if flush_is_wanted || state.has_urgent_changes() {
            return true;
        }
        // A full buffer waits for the slot of this node, unless it has grown far beyond its size.
        if state.must_flush() || (state.should_flush() && self.has_flush_slot()) {
            return true;
        }
        let is_idle = self.maintenance.flushed_hash == Some(state.hash())
            && state.durable_oldest_revision() >= state.oldest_revision();
        let age_max = if is_idle { IDLE_FLUSH_AGE } else { FLUSH_AGE_MAX };
        if age >= age_max {
            return true;
        }
        // Many deletes count too, because a flush finds all gaps of keys, which scans can then skip.
        if age >= FLUSH_AGE
            && (state.buffer_bytes() >= FLUSH_BYTES_MIN || state.has_many_unflushed_deletes())
        {
            return true;
        }
        // Only after a flush can the log and the engine free the space of these changes.
        self.maintenance.has_been_full_for(FULL_AGE, self.now)
            && age >= FULL_AGE
            && state.buffer_bytes() > 0
    }

    /// Returns whether the current slot belongs to this node: see [`FLUSH_SLOT_MS`]. The slots follow the wall clock, so the voters
    /// need no messages to agree on them. A learner has no slot.
    fn has_flush_slot(&self) -> bool {
        let voters: Vec<NodeId> = self.core.membership().voters().collect();
        let Some(own_slot) = voters.iter().position(|&id| id == self.settings.node) else {
            return false;
        };
        let current_slot = self.wall_ms / FLUSH_SLOT_MS % voters.len() as u64;
        own_slot as u64 == current_slot
    }

    /// Starts to write the changes in memory to the engine, or repeats a failed flush.
    fn flush(&mut self, host: &mut impl Host<S, R>) {
        let maintenance = &mut self.maintenance;
        maintenance.flushed_at = self.now;
        // The changes since a failed flush are in a newer buffer, so another flush must follow its repetition.
        maintenance.flush_is_wanted = maintenance.unwritten.is_some();

        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        // Dropping the history affects only this node.
        if std::mem::take(&mut maintenance.has_dropped_history) || host.has_bug(Bug::HistoryDropped)
        {
            state.drop_history();
            if let Some(frozen) = &mut maintenance.unwritten {
                frozen.drop_history();
            }
        }
        if maintenance.unwritten.is_none() {
            maintenance.flushed_hash = Some(state.hash());
        }
        // The engine must get the buffers in their order, so that of a failed flush comes first.
        let frozen = maintenance.unwritten.take().or_else(|| state.freeze());
        drop(state);

        let Some(frozen) = frozen else { return };
        let engine = Arc::clone(&maintenance.engine);
        let unmerged_bytes_max = maintenance.space.unmerged_bytes_max;
        host.start(Job::Storage(StorageJob::Flush { frozen, engine, unmerged_bytes_max }));
    }

    /// Stores a measurement, and drops the history if it would otherwise use up the reserve.
    fn disks_measured(&mut self, mut disks: Vec<Capacity>) {
        let history_bytes = self.read_state().history_bytes();
        let is_blocked = self.maintenance.flush_has_failed && self.is_blocked();
        let maintenance = &mut self.maintenance;
        let buffer_bytes = self.buffer_bytes as u64;
        let data_bytes = maintenance.engine.disk_bytes() + buffer_bytes;
        for disk in &mut disks {
            disk.store_bytes = store_bytes(maintenance.log_bytes, data_bytes);
        }
        maintenance.measured(&disks, self.now);
        maintenance.space.deleting_helps = deleting_helps(&disks, data_bytes);

        let Some(&engine_disk) = disks.last().filter(|_| maintenance.space.disk.full) else {
            return;
        };
        let unwritten_bytes = if maintenance.flush_has_failed { buffer_bytes } else { 0 };
        // The history cannot take more of the disk than the whole store.
        let history_bytes = history_bytes.min(data_bytes);
        let exhausts = maintenance.history_growth.exhausts(
            engine_disk,
            history_bytes,
            unwritten_bytes,
            is_blocked,
        );
        if exhausts && maintenance.has_been_full_for(LASTING_FULL_AGE, self.now) {
            let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
            state.drop_history();
            maintenance.space.history_dropped_before = Some(state.oldest_revision());
            maintenance.has_dropped_history = true;
            maintenance.flush_is_wanted = true;
        }
    }

    /// Handles the result of a storage job.
    pub(crate) fn storage_done(&mut self, done: StorageDone<S>, host: &mut impl Host<S, R>) {
        match done {
            StorageDone::Measured(disks) => {
                self.disks_measured(disks);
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
            StorageDone::SegmentRemoved(None) => self.maintenance.retention.repeat_request(),
            StorageDone::NotFlushed { frozen, exceeds_quota } => {
                self.maintenance.flush_exceeds_quota = exceeds_quota;
                let other = self.maintenance.unwritten.replace(frozen);
                assert!(other.is_none(), "only one flush runs at a time");
                self.maintenance.flush_has_failed = true;
            }
            StorageDone::Flushed(frozen) => {
                self.maintenance.flush_has_failed = false;
                self.maintenance.flush_exceeds_quota = false;
                let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
                let flushed = state.finish_flush(frozen);
                self.buffer_bytes = state.buffer_bytes();
                drop(state);
                // Freeing a large buffer takes long, so the thread of the replica leaves it to a job.
                host.start(Job::Storage(StorageJob::FreeMemory(flushed)));
            }
        }
    }

    /// Starts a flush for a replica that stops, unless the engine already includes the entry `last`. Returns whether the
    /// replica may stop now.
    pub(crate) fn flush_before_stop(&mut self, last: Index, host: &mut impl Host<S, R>) -> bool {
        let state = self.read_state();
        let durable = state.durable();
        let is_flushing = state.is_flushing();
        drop(state);
        // The log has all entries, so the flush only makes the next start faster. The replica does not wait for it on a
        // full disk, where it can take long, and then fail and start again.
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

/// Returns the pause of a long write. It begins at two thirds of the memory limit, and grows slowly at first.
fn write_pause(buffer_bytes: usize, buffer_bytes_max: usize) -> Duration {
    let used_share = buffer_bytes as f64 / buffer_bytes_max.max(1) as f64;
    let share_of_last_third = (3.0 * used_share - 2.0).clamp(0.0, 1.0);
    WRITE_PAUSE_MAX.mul_f64(share_of_last_third.powi(3))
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
