//! The disk of a simulated machine, and the background jobs of its node. A job takes some virtual time, and a crash
//! before its end cancels it.

use std::io;
use std::ops::Bound::Unbounded;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use bytes::buf::{Buf as _, Reader};
use remex_engine::{Direction, Engine as _, EngineError};
use remex_log::Disk as _;
use remex_log::memory_disk::MemoryDisk;
use remex_model::Membership;
use remex_replica::{Capacity, Damaged, Ending, Input, Sha256, Storage, StorageDone, StorageJob};
use remex_state::snapshot::{self, SnapshotError};

use super::engine::SimulatedEngine;
use super::running::Running;
use super::snapshot::OutgoingSnapshot;
use super::{ExitReason, Node};
use crate::environment::Environment;
use crate::planted_bug::PlantedBug;
use crate::rng::Rng;
use crate::violation::NodeError;

/// Offset of the state hash in the row `meta`, which is the first row of the engine.
const STATE_HASH: usize = 33;

/// Offsets of two numbers in the row `meta`: the oldest stored idempotency key and the next one.
const FIRST_REQUEST: std::ops::Range<usize> = 41..49;
const NEXT_REQUEST: std::ops::Range<usize> = 49..57;

/// The first bytes of the rows that planted bugs remove.
const FORGOTTEN_TABLE: &[u8] = &[0, 0];
const SESSIONS_TABLE: &[u8] = &[7];
const SETTINGS_TABLE: &[u8] = &[8];
const QUOTAS_TABLE: &[u8] = &[11];
const MAINTENANCE_TABLE: &[u8] = &[13];
const DELETES_TABLE: &[u8] = &[15];

/// Size of a block that is written to the wrong position.
const BLOCK_BYTES: usize = 4096;

/// The disk of a machine. Clones share the data.
#[derive(Clone, Debug)]
pub(crate) struct SimulatedStorage {
    pub(super) log: MemoryDisk,
    files: Arc<Mutex<Files>>,
}

/// All data except the log, and the faults of the disk.
#[derive(Debug, Default)]
pub(super) struct Files {
    pub(super) engine: Arc<SimulatedEngine>,
    /// The received part of a snapshot. It is not synced.
    pub(super) partial: PartialSnapshot,
    /// A complete and checked snapshot that will replace the engine. It is synced.
    pub(super) snapshot: Option<Bytes>,
    /// The snapshot that this node offers to others. The file is deleted when the replica ends.
    pub(super) outgoing: Option<OutgoingSnapshot>,
    /// Whether the engine will detect damage when it is opened.
    pub(super) engine_corrupt: bool,
    /// Whether the log contains damaged bytes.
    pub(super) log_corrupt: bool,
    pub(super) is_full: bool,
    /// The free disk space without `outgoing`, if a scenario limits the space.
    pub(super) free_bytes: Option<u64>,
    /// Whether the disk becomes full when the node has fetched a snapshot.
    pub(super) fills_after_fetch: bool,
    /// Number of durable steps of a snapshot installation before the simulated power failure.
    pub(super) steps_left: Option<u64>,
    /// Whether the power has failed while the node installed a snapshot.
    pub(super) is_cut: bool,
    /// A simulated bug, which may remove rows from a snapshot.
    pub(super) bug: Option<PlantedBug>,
    /// The members that a simulated bug writes into a snapshot.
    pub(super) wrong_members: Option<Membership>,
}

/// The received part of a snapshot, and the checksum of the whole snapshot.
#[derive(Debug, Default)]
pub(super) struct PartialSnapshot {
    pub(super) sha256: Sha256,
    pub(super) bytes: Vec<u8>,
}

impl Files {
    pub(super) fn remove_engine(&mut self) {
        (self.engine, self.engine_corrupt) = (Arc::new(self.engine.to_empty()), false);
    }

    /// Fails if a power failure is planned for this durable step.
    fn step(&mut self) -> io::Result<()> {
        if self.steps_left == Some(0) {
            self.is_cut = true;
            return Err(io::Error::other("the power failed"));
        }
        self.steps_left = self.steps_left.map(|left| left - 1);
        Ok(())
    }
}

impl SimulatedStorage {
    pub(super) fn empty(engine: SimulatedEngine, rng: &mut Rng) -> Self {
        let files = Files { engine: Arc::new(engine), ..Files::default() };
        Self { log: MemoryDisk::new(rng.number()), files: Arc::new(Mutex::new(files)) }
    }

    /// Returns a copy of the data that would survive a power failure.
    pub(super) fn crash_copy(&self) -> Self {
        let (log, files) = (self.log.fork(), self.files());
        log.power_cut();
        let files = Files {
            engine: Arc::new(files.engine.image()),
            snapshot: files.snapshot.clone(),
            engine_corrupt: files.engine_corrupt,
            log_corrupt: files.log_corrupt,
            ..Files::default()
        };
        Self { log, files: Arc::new(Mutex::new(files)) }
    }

    pub(super) fn files(&self) -> MutexGuard<'_, Files> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes the data that does not survive this kind of exit.
    pub(super) fn survive(&self, reason: &ExitReason, rng: &mut Rng) {
        let mut files = self.files();
        files.outgoing = None;
        match reason {
            ExitReason::PowerCut => {
                self.log.power_cut();
                let kept = rng.below(files.partial.bytes.len() + 1);
                if rng.chance(5_000) {
                    files.partial.bytes.truncate(kept);
                } else {
                    files.partial.bytes[kept..].fill(0);
                }
            }
            ExitReason::DiskFailed => {
                self.log.kill_process();
                if rng.chance(5_000) {
                    self.log.drop_caches();
                }
            }
            ExitReason::Killed | ExitReason::DiskFull | ExitReason::Ended(_) => {
                self.log.kill_process();
            }
        }
        files.engine = Arc::new(files.engine.image());
    }

    pub(super) fn set_full(&self, is_full: bool) {
        self.log.set_full(is_full);
        let mut files = self.files();
        files.is_full = is_full;
        files.engine.set_full(is_full);
    }

    /// Returns the names of the full log segments. All their entries are synced, so recovery can
    /// distinguish damage in them from an incomplete last write.
    fn sealed_segments(&self) -> Vec<String> {
        let names = remex_log::Disk::list(&self.log).unwrap_or_default();
        let mut names: Vec<String> =
            names.into_iter().filter(|name| name.ends_with(".log")).collect();
        names.sort_unstable();
        names.pop();
        names
    }

    /// Flips a bit of the log. Returns false if the log has no full segment.
    pub(super) fn corrupt_log(&self, rng: &mut Rng) -> bool {
        let sealed = self.sealed_segments();
        if sealed.is_empty() {
            return false;
        }
        let name = &sealed[rng.below(sealed.len())];
        let bytes = self.log.bytes(name).map_or(0, |bytes| bytes.len());
        let bit = rng.pick(&[0, 1, 2, 3, 4, 5, 6, 7]);
        let corrupt = bytes > 0 && self.log.flip_bit(name, rng.below(bytes), bit);
        self.files().log_corrupt |= corrupt;
        corrupt
    }

    /// Overwrites a block of the log with another block while no process runs. Returns false if the
    /// log has no full segment.
    pub(super) fn misdirect_write(&self, rng: &mut Rng) -> bool {
        let sealed = self.sealed_segments();
        if sealed.is_empty() {
            return false;
        }
        let mut block = |name: &str| {
            let bytes = self.log.bytes(name).unwrap_or_default();
            let blocks = (bytes.len() / BLOCK_BYTES).max(1);
            let start = rng.below(blocks) * BLOCK_BYTES;
            (bytes, start)
        };
        let (from, to) = (&sealed[0], &sealed[sealed.len() - 1]);
        let (source, source_start) = block(from);
        let (mut target, target_start) = block(to);
        let Some(written) = source.get(source_start..source_start + BLOCK_BYTES) else {
            return false;
        };
        let Some(over) = target.get_mut(target_start..target_start + BLOCK_BYTES) else {
            return false;
        };
        if over == written {
            return false;
        }
        over.copy_from_slice(written);
        self.log.put(to, target);
        self.files().log_corrupt = true;
        true
    }
}

impl Storage for SimulatedStorage {
    type Disk = MemoryDisk;
    type Engine = SimulatedEngine;
    type Snapshot = Reader<Bytes>;

    fn quarantine(&self) -> io::Result<()> {
        for name in self.log.list()? {
            self.log.remove(&name)?;
        }
        let mut files = self.files();
        files.remove_engine();
        files.snapshot = None;
        self.log.sync_dir()
    }

    fn engine(&self) -> Result<Arc<SimulatedEngine>, EngineError> {
        let mut files = self.files();
        if files.engine_corrupt {
            return Err(EngineError::Corrupt("a bit has flipped".to_owned()));
        }
        files.engine = Arc::new(files.engine.image());
        if files.bug == Some(PlantedBug::ErasuresLost) {
            remove_table(&files.engine, FORGOTTEN_TABLE)?;
        }
        files.engine.set_full(files.is_full);
        Ok(Arc::clone(&files.engine))
    }

    fn log(&self) -> io::Result<MemoryDisk> {
        Ok(self.log.clone())
    }

    fn snapshot(&self) -> io::Result<Option<Reader<Bytes>>> {
        Ok(self.files().snapshot.clone().map(Bytes::reader))
    }

    fn remove_snapshot(&self) -> io::Result<()> {
        let mut files = self.files();
        files.step()?;
        files.snapshot = None;
        Ok(())
    }

    fn replace_engine(
        &self,
        snapshot: snapshot::Reader<Reader<Bytes>>,
    ) -> Result<(), SnapshotError> {
        let mut files = self.files();
        let bytes = files.snapshot.as_ref().map_or(0, |snapshot| snapshot.len() as u64);
        if !files.may_install(bytes, 0) && files.bug != Some(PlantedBug::EngineRemovedTooEarly) {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        files.step()?;
        let freed_bytes = files.engine.disk_bytes();
        files.remove_engine();
        files.step()?;
        if files.is_full && bytes > freed_bytes {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        let engine = files.engine.to_empty();
        snapshot::import(&engine, snapshot, files.wrong_members.clone())?;
        match files.bug {
            Some(PlantedBug::RequestsLeftOut) => {
                // The row contains the numbers of the oldest and of the next idempotency key. If both
                // are equal, no idempotency key is stored.
                let forget = |row: &mut [u8]| row.copy_within(NEXT_REQUEST, FIRST_REQUEST.start);
                change_first_row(&engine, forget)?;
            }
            Some(PlantedBug::SessionsLeftOut) => remove_table(&engine, SESSIONS_TABLE)?,
            Some(PlantedBug::CompactionMarkLeftOut) => remove_table(&engine, MAINTENANCE_TABLE)?,
            Some(PlantedBug::DeletesLeftOut) => remove_table(&engine, DELETES_TABLE)?,
            Some(PlantedBug::SettingsLeftOut) => remove_table(&engine, SETTINGS_TABLE)?,
            // The number of quotas follows the version of the row. Without a quota, no read shows the counters.
            Some(PlantedBug::QuotasLeftOut)
                if engine.get(QUOTAS_TABLE)?.is_some_and(|row| row[1] > 0) =>
            {
                remove_table(&engine, QUOTAS_TABLE)?
            }
            Some(_) | None => {}
        }
        files.engine = Arc::new(engine);
        Ok(files.step()?)
    }

    fn measure(&self) -> Result<Vec<Capacity>, Ending> {
        Ok(vec![self.files().capacity()])
    }
}

/// Changes the first row of the engine, which describes the whole state. Returns false if the
/// engine is empty.
fn change_first_row(
    engine: &SimulatedEngine,
    change: impl FnOnce(&mut [u8]),
) -> Result<bool, EngineError> {
    let Some(row) = engine.scan(Unbounded, Unbounded, Direction::Forward).next() else {
        return Ok(false);
    };
    let (key, row) = row?;
    let mut row = row.to_vec();
    change(&mut row);
    engine.ingest(&mut |sink| sink.put(&key, &row))?;
    Ok(true)
}

fn remove_table(engine: &SimulatedEngine, table: &[u8]) -> Result<(), EngineError> {
    let mut rows: Vec<_> =
        engine.scan(Unbounded, Unbounded, Direction::Forward).collect::<Result<_, _>>()?;
    rows.retain(|(key, _)| key.starts_with(table));
    engine.ingest(&mut |sink| rows.iter().try_for_each(|(key, _)| sink.delete(key)))
}

impl Node {
    /// Changes the stored state of a stopped node without a visible error. Returns false if the
    /// node has no data.
    pub(crate) fn corrupt_state(&self) -> bool {
        change_first_row(&self.storage.files().engine, |row| row[STATE_HASH] ^= 1).unwrap_or(false)
    }
}

/// Returns the duration of a job in microseconds.
pub(super) fn duration(job: &StorageJob<SimulatedStorage>, env: &mut Environment) -> u64 {
    match job {
        StorageJob::Flush { .. } => env.rng.with_mean(env.settings.disk.flush_us),
        StorageJob::MakeSegment(_) => env.rng.between(0, 50_000),
        StorageJob::Measure
        | StorageJob::RemoveSegment(_)
        | StorageJob::FreeMemory(_)
        | StorageJob::FreeSegment(_) => env.rng.between(0, 1_000),
    }
}

impl Running {
    /// Completes a storage job.
    pub(super) fn run_job(
        &mut self,
        job: StorageJob<SimulatedStorage>,
        env: &mut Environment,
    ) -> Result<(), NodeError> {
        let is_flush = matches!(job, StorageJob::Flush { .. });
        if is_flush && self.storage.files().engine_corrupt && env.rng.chance(5_000) {
            return Err(NodeError::Exited(ExitReason::damaged(Damaged::Engine)));
        }
        let done = match job {
            StorageJob::Flush { frozen, .. } if env.bug == Some(PlantedBug::FlushSkipped) => {
                Some(StorageDone::Flushed(frozen))
            }
            job => job.run(&self.storage).map_err(|ending| self.explain_ending(ending, env))?,
        };
        if is_flush {
            self.process.flushes.is_running = false;
            let compacted = self.storage.files().engine.maintain();
            compacted.map_err(|error| ("state", format!("node {}: {error}", self.process.id)))?;
        }
        let Some(done) = done else { return Ok(()) };
        if is_flush {
            self.process.flushes.is_refused = matches!(done, StorageDone::NotFlushed { .. });
        }
        let coverage = &mut env.coverage;
        match &done {
            StorageDone::Flushed(_) => {
                coverage.flushes += 1;
                coverage.flushes_with_value_files +=
                    u64::from(self.storage.files().engine.has_value_files());
            }
            StorageDone::NotFlushed { .. } => coverage.flushes_without_space += 1,
            StorageDone::SegmentMade(Some(_)) => coverage.spare_segments += 1,
            StorageDone::SegmentRemoved(Some(_)) => {
                coverage.segments_removed += 1;
                self.process.flushes.segment_removed_at = Some(self.process.now);
            }
            StorageDone::SegmentMade(None)
            | StorageDone::SegmentRemoved(None)
            | StorageDone::Measured(_) => {}
        }
        env.print(|| format!("n{} {done:?}", self.process.machine));
        self.process.push_urgent_input(Input::StorageDone(done), env);
        Ok(())
    }
}
