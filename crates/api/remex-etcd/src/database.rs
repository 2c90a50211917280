//! How `Maintenance.Snapshot` gets its file. This crate does not know the format, which `remex-migrate` writes.

use std::io::{self, Read};

use remex_model::{Admin, Revision, SnapshotSource};

/// Converts a snapshot of a node to a database of etcd. It blocks until the file is complete.
pub type WriteDatabase = fn(DatabaseRequest<'_>) -> io::Result<Database>;

/// The argument of [`WriteDatabase`].
#[non_exhaustive]
#[expect(missing_debug_implementations, reason = "it contains a closure")]
pub struct DatabaseRequest<'a> {
    /// The node on whose disk the file is written.
    pub node: &'a dyn Admin,
    /// A snapshot of that node.
    pub source: SnapshotSource,
    /// The quota that etcd will have, if it is known.
    pub quota_bytes: Option<u64>,
    /// Whether the client has disconnected.
    pub is_canceled: &'a dyn Fn() -> bool,
}

/// A database of etcd, without the hash at the end of a snapshot.
// Exhaustive: only `remex-migrate` creates it.
#[expect(missing_debug_implementations, reason = "it contains a reader")]
pub struct Database {
    /// Reads at a pace that does not disturb the node.
    pub file: Box<dyn Read + Send>,
    /// Length of the file.
    pub bytes: u64,
    /// The revision of the store.
    pub revision: Revision,
}
