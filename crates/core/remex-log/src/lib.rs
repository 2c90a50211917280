//! Internal to Remex: the log of a node on disk, with the Raft entries and the hard state.
//!
//! `docs/explanation/storage.md` shows how the log and the engine work together.
//!
//! # Design
//!
//! The log consists of *segments*, which are files of a fixed size. Each call of [`Log::append`]
//! writes one *group* to the last segment, padded to 4 KiB. [`Log::sync`] makes it durable.
//!
//! A new segment is a file full of zeros, or the file of a deleted segment. Overwriting existing
//! blocks avoids metadata updates of the file system, so a sync is fast. The log never replaces
//! records in a segment that it still uses. If a new leader replaces entries, a record marks the
//! old ones as invalid.
//!
//! The log does not know Raft, clocks or threads. It accesses files only through [`Disk`].
//! [`FileDisk`] is a real directory. [`memory_disk::MemoryDisk`] simulates disk faults for tests.
//!
//! # Invariants
//!
//! - Synced data survives every crash, completely and in order. Damaged data is never returned.
//! - After a crash, the log contains any number of unsynced writes from the first on.
//! - Recovery removes a damaged end of the log only if no later data proves that it was synced. The
//!   result contains [`RecoverySummary::truncated_tail`]. All other damage is
//!   [`OpenError::Corrupt`], and the files stay unchanged.
//! - After a failed write or sync, the log must be opened again. [`Log::open`] rewrites and syncs
//!   all data that may not be durable, because the page cache may differ from the disk.
//! - A file gets the name of a segment only when it is complete. So a crash at any time leaves a
//!   valid log.
//! - A full disk prevents only appends ([`LogError::Full`]), and they can be retried. Votes
//!   still succeed while the last segment has free space.
//! - Slow operations run outside of the log, so that the caller need not hold a lock: [`SpareJob`]
//!   creates a file, and [`TrimJob`] releases one.
//!
//! # Known limit
//!
//! Damage in the last group looks like an incomplete write, so recovery removes the group even if
//! it was synced. [`Log::mark_synced`] prevents this when the node is idle or stops. Otherwise, a
//! majority of the nodes still has the data, and a single node sets [`Options::synced_index`].
//!
//! # Missing
//!
//! The log does not repair its files. The node fetches everything from other nodes, or builds a new
//! log from a [`SalvagedLog`]. One thread must append, sync and read.

mod append;
mod contents;
mod disk;
mod error;
mod file_disk;
mod format;
mod log;
pub mod memory_disk;
mod options;
mod position;
mod read;
mod recover;
mod salvage;
mod segment;
mod spare;
mod split_mix;
mod trim;

pub use disk::{Disk, DiskFile};
pub use error::{Corruption, IoFailure, LogError, OpenError};
pub use file_disk::FileDisk;
pub use format::correct_flipped_bit;
pub use log::Log;
pub use options::{Options, Owner};
pub use position::{HardState, LogEntry, Position};
pub use recover::{ReadOnlyLog, RecoverySummary, TruncatedTail};
pub use salvage::SalvagedLog;
pub use spare::{Spare, SpareJob};
pub use trim::{ReleasedFile, TrimJob, Trimmed};
