//! The storage of a replica, and the long jobs on this storage.

use std::fmt;
use std::io::{self, Read};
use std::sync::Arc;

use remex_engine::{Engine, EngineError};
use remex_log::{Disk, LogError, ReleasedFile, Spare, SpareJob, TrimJob, Trimmed};
use remex_state::snapshot::{self, SnapshotError};
use remex_state::{FlushedBuffer, FrozenBuffer};

use crate::{Capacity, Ending};

/// Maximum number of compaction steps before a flush.
const MERGE_STEPS_MAX: usize = 16;

/// The files of a replica: log, engine and fetched snapshot.
pub trait Storage: fmt::Debug + Send + Sync + 'static {
    /// The directory of the log.
    type Disk: Disk;
    /// The engine below the state machine.
    type Engine: Engine;
    /// A snapshot from another member.
    type Snapshot: Read;

    /// Moves engine and log to quarantine, if they exist.
    ///
    /// # Errors
    /// Returns an error if the files cannot be moved.
    fn quarantine(&self) -> io::Result<()>;

    /// Opens the engine, or creates an empty one.
    ///
    /// # Errors
    /// Returns an error if the engine is damaged, or cannot be read or written.
    fn engine(&self) -> Result<Arc<Self::Engine>, EngineError>;

    /// Opens the directory of the log, or creates it.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be opened or created.
    fn log(&self) -> io::Result<Self::Disk>;

    /// Opens the fetched snapshot that is ready to be installed.
    ///
    /// # Errors
    /// Returns an error if the snapshot exists but cannot be opened.
    fn snapshot(&self) -> io::Result<Option<Self::Snapshot>>;

    /// Removes the fetched snapshot, and syncs its directory.
    ///
    /// # Errors
    /// Returns an error if the snapshot cannot be removed.
    fn remove_snapshot(&self) -> io::Result<()>;

    /// Replaces the engine by a new one with the data of a snapshot. The old engine must not be
    /// open. After a crash, the engine is the old one, an empty one, or the new one. If the disk
    /// has no space for the new engine, the old one stays.
    ///
    /// # Errors
    /// Returns an error if the snapshot cannot be read, or the engine cannot be written.
    fn replace_engine(
        &self,
        snapshot: snapshot::Reader<Self::Snapshot>,
    ) -> Result<(), SnapshotError>;

    /// Creates a log segment in advance.
    ///
    /// # Errors
    /// See [`SpareJob::run`].
    fn make_segment(&self, job: SpareJob<Self::Disk>) -> Result<Spare<Self::Disk>, LogError> {
        job.run()
    }

    /// Measures the file systems of log and engine.
    ///
    /// # Errors
    /// Returns an error if the data directory no longer exists.
    fn measure(&self) -> Result<Vec<Capacity>, Ending>;
}

/// A slow operation on the disk. The [`crate::Host`] decides when and on which thread a job runs.
/// The replica starts at most one job of each kind at a time.
#[derive(Debug)]
pub enum StorageJob<S: Storage> {
    /// Measure the free disk space.
    Measure,
    /// Create the next log segment in advance.
    MakeSegment(SpareJob<S::Disk>),
    /// Delete the first log segment.
    RemoveSegment(TrimJob<S::Disk>),
    /// Write the changes in memory to the engine.
    Flush {
        /// The changes.
        frozen: FrozenBuffer<S::Engine>,
        /// The engine.
        engine: Arc<S::Engine>,
        /// Before this write, compact the engine until at most this number of bytes waits for
        /// compaction.
        unmerged_bytes_max: Option<u64>,
    },
    /// Free the memory of changes that the engine contains now.
    FreeMemory(FlushedBuffer),
    /// Close the file of a deleted segment, which frees its disk space.
    FreeSegment(ReleasedFile<S::Disk>),
}

/// The result of a [`StorageJob`].
pub enum StorageDone<S: Storage> {
    /// The size of each file system.
    Measured(Vec<Capacity>),
    /// The new segment. `None` if the disk had no space for it.
    SegmentMade(Option<Spare<S::Disk>>),
    /// The deleted segment. `None` if the disk was so full that the deletion failed.
    SegmentRemoved(Option<Trimmed>),
    /// The engine contains the changes now.
    Flushed(FrozenBuffer<S::Engine>),
    /// The disk had no space for the changes.
    NotFlushed {
        /// The changes.
        frozen: FrozenBuffer<S::Engine>,
        /// Whether the cause is a disk quota.
        exceeds_quota: bool,
    },
}

impl<S: Storage> fmt::Debug for StorageDone<S> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Measured(_) => "Measured",
            Self::SegmentMade(_) => "SegmentMade",
            Self::SegmentRemoved(_) => "SegmentRemoved",
            Self::Flushed(_) => "Flushed",
            Self::NotFlushed { .. } => "NotFlushed",
        })
    }
}

impl<S: Storage> StorageJob<S> {
    /// Runs the job. Returns the result as an input for the replica, if there is one.
    ///
    /// # Errors
    /// Returns an error if the replica must end.
    pub fn run(self, storage: &S) -> Result<Option<StorageDone<S>>, Ending> {
        let done = match self {
            Self::Measure => StorageDone::Measured(storage.measure()?),
            // Without a segment in advance, the log creates one when it needs it.
            Self::MakeSegment(job) => {
                StorageDone::SegmentMade(unless_full(storage.make_segment(job))?)
            }
            Self::RemoveSegment(job) => StorageDone::SegmentRemoved(unless_full(job.run())?),
            Self::Flush { frozen, engine, unmerged_bytes_max } => {
                merge(&*engine, unmerged_bytes_max)?;
                match frozen.write() {
                    Ok(()) => StorageDone::Flushed(frozen),
                    Err(error) if error.is_full() => {
                        StorageDone::NotFlushed { frozen, exceeds_quota: error.exceeds_quota() }
                    }
                    Err(error) => {
                        return Err(Ending::of_state("cannot write the data to disk", &error));
                    }
                }
            }
            // The job is dropped here, which frees its memory or closes its file.
            Self::FreeMemory(_) | Self::FreeSegment(_) => return Ok(None),
        };
        Ok(Some(done))
    }
}

fn unless_full<T>(result: Result<T, LogError>) -> Result<Option<T>, Ending> {
    match result {
        Ok(done) => Ok(Some(done)),
        Err(LogError::Full(_)) => Ok(None),
        Err(error) => Err(Ending::of_log("cannot create or delete files of the Raft log", &error)),
    }
}

/// Compacts the engine. Compaction needs space for a copy, so on a small disk it must start before
/// the disk is full.
fn merge<E: Engine>(engine: &E, unmerged_bytes_max: Option<u64>) -> Result<(), Ending> {
    let Some(bytes_max) = unmerged_bytes_max else { return Ok(()) };
    for _ in 0..MERGE_STEPS_MAX {
        if engine.unmerged_bytes() <= bytes_max {
            break;
        }
        match engine.reclaim() {
            Ok(true) => {}
            Ok(false) => break,
            Err(error) if error.is_full() => break,
            Err(error) => {
                return Err(Ending::of_state("cannot compact the storage engine", &error.into()));
            }
        }
    }
    Ok(())
}
