//! Errors of the log.
//!
//! The caller must handle damage, a full disk and other disk errors differently:
//!
//! - damage ([`OpenError::is_damage`], [`LogError::is_damage`]): durable data is lost here, but
//!   other nodes have it
//! - a full disk: nothing has changed, and the operation can be retried later
//! - all other disk errors: the process must exit

use std::io;

use thiserror::Error;

use crate::Owner;

/// Data that was durable and is now damaged or invalid. The log never removes it. The node must get
/// the data from another node.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{file} is damaged at offset {offset}: {reason}")]
pub struct Corruption {
    /// Name of the damaged file.
    pub file: String,
    /// Position of the damage in bytes.
    pub offset: u64,
    /// Description of the damage.
    pub reason: String,
}

/// Reason why the log could not be opened. The attempt has removed no data.
#[derive(Debug, Error)]
pub enum OpenError {
    /// Durable data is damaged.
    #[error(transparent)]
    Corrupt(#[from] Corruption),
    /// A required segment does not exist.
    #[error("{file} is missing: {reason}")]
    Missing {
        /// Name of the missing file.
        file: String,
        /// Reason why the log needs the missing file.
        reason: String,
    },
    /// The log belongs to another node or cluster.
    #[error("{file} belongs to {found}, but this node is {expected}")]
    Owner {
        /// Name of the segment file.
        file: String,
        /// Cluster and node in the header of the log segment.
        found: Owner,
        /// Cluster and node that the log must belong to, from [`crate::Options`].
        expected: Owner,
    },
    /// The log has a format version that this release cannot read.
    #[error("{file} has format version {found}, but this release reads only version {supported}")]
    Version {
        /// Name of the segment.
        file: String,
        /// Format version of the segment.
        found: u32,
        /// Format version of this release.
        supported: u32,
    },
    /// The disk has no space for the first segment of a new log. On some file systems, this error
    /// also occurs for an existing log, because they need free space to overwrite data.
    #[error(
        "cannot open the log in {directory}: the disk is full and {bytes} bytes are needed: {source}"
    )]
    Full {
        /// Path of the directory.
        directory: String,
        /// Number of bytes that the log needs.
        bytes: u64,
        /// Error of the file system.
        source: IoFailure,
    },
    /// A read failed. The log was not changed.
    #[error(transparent)]
    Read(IoFailure),
    /// A write, sync or rename failed.
    #[error(transparent)]
    Io(#[from] IoFailure),
}

impl OpenError {
    /// Whether durable data is damaged, missing or unreadable. The log cannot be opened again, and
    /// only other nodes have the data.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Corrupt(_) | Self::Missing { .. } => true,
            Self::Read(failure) => failure.is_unreadable(),
            _ => false,
        }
    }
}

/// A failed operation on a file.
#[derive(Debug, Error)]
#[error("could not {action} {file}{}: {source}{}", at(*.offset), limit(.source))]
pub struct IoFailure {
    /// The operation, as a verb.
    pub action: &'static str,
    /// Name of the file, or "the directory".
    pub file: String,
    /// Position in the file for a read or write.
    pub offset: Option<u64>,
    /// Error of the operating system.
    pub source: io::Error,
}

/// Number of the error `EIO` on all Unix systems. Disks return it for unreadable data. The standard
/// library has no name for it.
const EIO: i32 = 5;

impl IoFailure {
    /// Whether the disk or its quota is full.
    pub fn is_full(&self) -> bool {
        matches!(self.source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    }

    /// Returns whether a failed read shows that the data is lost. Other read errors may be
    /// temporary.
    pub(crate) fn is_unreadable(&self) -> bool {
        self.source.raw_os_error() == Some(EIO)
            || self.source.kind() == io::ErrorKind::UnexpectedEof
    }
}

/// "File too large" would sound like a defect of the file.
fn limit(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::FileTooLarge => "; raise the file size limit (`ulimit -f`)",
        _ => "",
    }
}

fn at(offset: Option<u64>) -> String {
    offset.map_or_else(String::new, |offset| format!(" at offset {offset}"))
}

/// Returns a function that adds the operation and the file to an I/O error.
pub(crate) fn failed(action: &'static str, file: &str) -> impl FnOnce(io::Error) -> IoFailure {
    move |source| IoFailure { action, file: file.to_owned(), offset: None, source }
}

/// Adds the operation, the file and the offset to an I/O error.
pub(crate) fn failed_at(
    action: &'static str,
    file: &str,
    offset: u64,
) -> impl FnOnce(io::Error) -> IoFailure {
    move |source| IoFailure { action, file: file.to_owned(), offset: Some(offset), source }
}

pub(crate) fn directory_failed(action: &'static str) -> impl FnOnce(io::Error) -> IoFailure {
    failed(action, "the directory")
}

/// Reason why an operation on an open log failed.
#[derive(Debug, Error)]
pub enum LogError {
    /// A write or sync failed. It is unknown which data is durable, so the log must be opened
    /// again. Opening rewrites the data that may not be durable.
    #[error(transparent)]
    Io(#[from] IoFailure),
    /// An earlier operation has failed. The process must exit and open the log again.
    #[error("the Raft log stopped after an earlier disk error and must be opened again")]
    Poisoned,
    /// The disk is full, so no segment could be created. The log is unchanged and the call can be
    /// retried later. There is one exception: if the directory has no space for another name, the
    /// first part of the entries may have been appended. A retry replaces it.
    #[error("cannot create a log segment because the disk is full: {0}")]
    Full(#[source] IoFailure),
    /// A read failed. The log stays usable.
    #[error(transparent)]
    Read(IoFailure),
    /// A read found damaged data. The log stays usable.
    #[error(transparent)]
    Corrupt(#[from] Corruption),
    /// An entry is too large for a segment. Nothing was appended.
    #[error("log entry {index} has {bytes} bytes, but the limit is {max} bytes")]
    EntryTooLarge {
        /// Index of the entry.
        index: u64,
        /// Size of the data in bytes.
        bytes: u64,
        /// Maximum size, see [`crate::Options::entry_bytes_max`].
        max: u64,
    },
    /// The indexes of the entries are not consecutive, or the entries would replace removed ones.
    /// Nothing was appended.
    #[error("cannot append log entry {index}: the next index must be from {min} to {max}")]
    NotContiguous {
        /// Index of the entry.
        index: u64,
        /// Lowest allowed index.
        min: u64,
        /// Highest allowed index.
        max: u64,
    },
    /// The log does not contain all requested entries.
    #[error(
        "cannot read log entries from {from} up to {to_exclusive} (exclusive): the log has entries {first} to {last}"
    )]
    OutOfRange {
        /// First requested index.
        from: u64,
        /// The entry after the last requested one.
        to_exclusive: u64,
        /// First index in the log.
        first: u64,
        /// Last index in the log.
        last: u64,
    },
}

impl LogError {
    /// Whether durable data is damaged or unreadable. The log stays usable, but these entries exist
    /// only on other nodes.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Corrupt(_) => true,
            Self::Read(failure) => failure.is_unreadable(),
            _ => false,
        }
    }
}

/// Returns [`LogError::Full`] for a full disk and [`LogError::Io`] for all other errors.
pub(crate) fn full_or_io(failure: IoFailure) -> LogError {
    if failure.is_full() { LogError::Full(failure) } else { LogError::Io(failure) }
}
