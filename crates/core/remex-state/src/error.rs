//! Errors of the state machine.

use remex_engine::EngineError;
use remex_model::mirror::Gap;
use remex_model::{DecodeError, HistoryEnd, Index, Key, Revision};
use thiserror::Error;

/// Name of the version byte in error messages.
pub(crate) const VERSION_FIELD: &str = "row version";

/// An error after which the node must stop using this state.
#[derive(Debug, Error)]
pub enum Fatal {
    /// The engine has failed or is damaged.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// A committed entry cannot be decoded. Probably a newer version has proposed it.
    #[error("log entry {index} cannot be decoded: {source}")]
    Entry {
        /// The index of the entry.
        index: Index,
        /// The decoding error.
        source: DecodeError,
    },
    /// A stored row cannot be decoded. Probably a newer version has written it.
    #[error("a row of the table `{table}` cannot be decoded: {source}")]
    Row {
        /// The table.
        table: &'static str,
        /// The decoding error.
        source: DecodeError,
    },
    /// Rows are missing.
    #[error("the table `{table}` contains {found} rows instead of {expected}")]
    Missing {
        /// The table.
        table: &'static str,
        /// Number of rows found.
        found: u64,
        /// Number of rows that were written.
        expected: u64,
    },
    /// An entry is not the next one.
    #[error("log entry {got} does not follow the last applied entry {applied}")]
    Gap {
        /// The last applied entry.
        applied: Index,
        /// The log entry that the caller has passed to [`crate::State::apply`].
        got: Index,
    },
    /// An earlier entry has failed, so the state may be incomplete.
    #[error("the state is unusable, because an earlier log entry could not be applied")]
    Poisoned,
}

impl Fatal {
    /// Returns whether the stored state is damaged or incomplete, so that the state of another node
    /// must replace it. A row of a newer version is no damage.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Engine(EngineError::Corrupt(_)) | Self::Missing { .. } => true,
            Self::Row { source: DecodeError::Unknown { field, .. }, .. } => *field != VERSION_FIELD,
            Self::Row { .. } => true,
            Self::Engine(EngineError::Io(_))
            | Self::Entry { .. }
            | Self::Gap { .. }
            | Self::Poisoned => false,
        }
    }

    /// Returns whether the disk is full. A flush with this error can be repeated.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Engine(error) if error.is_full())
    }

    /// Returns whether the disk counts as [full](Self::is_full) because of a disk quota.
    pub fn exceeds_quota(&self) -> bool {
        matches!(self, Self::Engine(EngineError::Io(error)) if error.kind() == std::io::ErrorKind::QuotaExceeded)
    }
}

/// The reason why a read failed.
#[derive(Debug, Error)]
pub enum ReadError {
    /// The requested revision is no longer available.
    #[error("the requested revision is no longer stored; the oldest stored revision is {oldest}")]
    Compacted {
        /// The oldest available revision.
        oldest: Revision,
        /// Why the history ends there.
        end: Box<HistoryEnd>,
    },
    /// The read needs a value that an admin has erased.
    #[error(
        "an admin has erased the earlier values of the key `{}`",
        String::from_utf8_lossy(key.as_bytes())
    )]
    Forgotten {
        /// The key.
        key: Key,
        /// The revision from which on the read needs no erased value.
        oldest: Revision,
    },
    /// The requested revision belongs to a former cluster.
    #[error(
        "revision {revision} does not exist in this cluster, which was restored or recovered from \
         older data"
    )]
    RolledBack {
        /// The requested revision.
        revision: Revision,
        /// A revision of this cluster to continue with.
        next: Revision,
    },
    /// The read needs revisions that a mirror has missed.
    #[error(
        "the history has a gap between the revisions {} and {}, which etcd compacted before its \
         mirror got them",
        .0.last,
        .0.next
    )]
    NotMirrored(Gap),
    /// The requested revision does not exist yet.
    #[error("the requested revision does not exist yet; the newest revision is {current}")]
    Future {
        /// The newest revision.
        current: Revision,
    },
    /// The caller has stopped the read.
    #[error("the caller stopped the read")]
    Stopped,
    /// The state could not be read.
    #[error(transparent)]
    Fatal(#[from] Fatal),
}
