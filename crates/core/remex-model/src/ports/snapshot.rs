//! The result of [`Admin::snapshot`](crate::Admin::snapshot).

use std::{fmt, io};

use crate::{ClusterId, Index, Revision};

/// A snapshot that can be read.
pub struct SnapshotSource {
    /// The cluster whose state the snapshot contains.
    pub cluster_id: ClusterId,
    /// The last log entry whose effect the snapshot contains.
    pub index: Index,
    /// The store's revision in the snapshot.
    pub revision: Revision,
    /// Length of the snapshot in bytes.
    pub bytes: u64,
    /// SHA-256 of the whole snapshot.
    pub sha256: [u8; 32],
    /// Reader of the snapshot. Reading blocks the thread.
    pub read: Box<dyn io::Read + Send>,
}

impl fmt::Debug for SnapshotSource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SnapshotSource").field("index", &self.index).finish_non_exhaustive()
    }
}
