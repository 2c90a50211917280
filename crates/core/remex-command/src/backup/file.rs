//! [`BackupFile`].

use crate::{ClusterId, Revision};

/// A complete backup in a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupFile {
    /// The name of the file, which contains all other fields except the size.
    pub name: String,
    /// The cluster whose state the file contains.
    pub cluster: ClusterId,
    /// The id of the job. It orders the backups of a cluster, even if a clock was wrong.
    pub job: u64,
    /// The start of the job in milliseconds since 1970, rounded down to seconds.
    pub time_ms: u64,
    /// The revision of the store.
    pub revision: Revision,
    /// The size of the file.
    pub bytes: u64,
}
