//! Snapshots: the complete state in one file, for lagging followers and for backups.
//!
//! A snapshot contains the rows of the engine at the index of its first row, `meta`. Rows that
//! retention has removed, and erased values, are left out. Two engines with the same state create identical files,
//! independent of compaction. So an interrupted transfer can continue with a newly written file.
//!
//! The file consists of a header, chunks of at most 1 MiB, and an end part with totals. The module
//! `format` describes the encoding. All parts have checksums. The checksum of a chunk includes the
//! salt of the snapshot and the number of the chunk, so a chunk is valid only at its own position
//! in its own snapshot.
//!
//! [`Reader`] returns only verified rows. It needs memory for one chunk and one row.
//!
//! [`export()`] and [`import()`] use no files or threads. The caller passes a reader or writer, and
//! makes the file durable.
//!
//! Not supported: incremental snapshots.

mod check;
mod error;
mod export;
mod format;
mod import;
mod reader;
mod unpack;
mod writer;

use remex_model::{ClusterId, Index, Membership, Revision, Term};

pub use error::{Damage, SnapshotError};
pub use export::{export, export_with};
pub use import::import;
pub use reader::{OmittedValues, Reader};
pub use unpack::unpack;

/// The version of the format.
const VERSION: u32 = 1;

/// Returns whether a file with this start has the format of a snapshot.
pub fn is_snapshot(start: &[u8]) -> bool {
    start.starts_with(&format::MAGIC)
}

/// The header of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The cluster that the state belongs to.
    pub cluster: ClusterId,
    /// The last applied entry.
    pub index: Index,
    /// The term of this entry.
    pub term: Term,
    /// The revision of the store.
    pub revision: Revision,
    /// The time of the store, in milliseconds since 1970.
    pub time_ms: u64,
    /// The state hash: see [`crate::State::hash`].
    pub hash: u64,
    /// The membership after this entry.
    pub membership: Membership,
}

/// A summary of a complete snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The header of the snapshot.
    pub header: Header,
    /// Number of rows.
    pub rows: u64,
    /// Length of the snapshot in bytes, including header and end part.
    pub bytes: u64,
    /// Checksum over all rows. It distinguishes snapshots with the same index.
    pub checksum: u64,
}

#[cfg(test)]
mod tests;
