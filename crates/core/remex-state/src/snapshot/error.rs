//! Errors of snapshots.

use std::io;

use remex_engine::EngineError;
use remex_model::DecodeError;
use thiserror::Error;

use super::VERSION;
use crate::error::Fatal;

/// The reason why a snapshot could not be written, read or installed.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// The file of the snapshot could not be read or written.
    #[error("the snapshot could not be read or written: {0}")]
    Io(#[from] io::Error),
    /// The snapshot is damaged.
    #[error("the snapshot is damaged at byte {offset}: {damage}")]
    Damaged {
        /// Offset of the damaged part, in bytes.
        offset: u64,
        /// The kind of damage.
        damage: Damage,
    },
    /// The snapshot is incomplete.
    #[error("the snapshot is incomplete: it ends within the part that starts at byte {offset}")]
    Cut {
        /// Offset of the incomplete part, in bytes.
        offset: u64,
    },
    /// The snapshot has a version that this program cannot read.
    #[error("the snapshot has version {found}, but this program can only read version {VERSION}")]
    Version {
        /// The version of the file format of the snapshot.
        found: u32,
    },
    /// The engine contains no state.
    #[error("cannot create a snapshot of an empty store")]
    Empty,
    /// The engine for the import is not empty.
    #[error("cannot import the snapshot into a store that is not empty")]
    Occupied,
    /// The state could not be read or written.
    #[error(transparent)]
    State(#[from] Fatal),
}

impl SnapshotError {
    /// Returns whether the snapshot is damaged, so that fetching it again can help.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Cut { .. })
    }

    /// Returns whether the disk is full.
    pub fn is_full(&self) -> bool {
        match self {
            Self::State(fatal) => fatal.is_full(),
            Self::Io(error) => {
                matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            _ => false,
        }
    }
}

impl From<EngineError> for SnapshotError {
    fn from(error: EngineError) -> Self {
        Self::State(error.into())
    }
}

/// The kind of damage in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Damage {
    /// The first bytes of the file are not those of a snapshot.
    #[error("the file is not a snapshot")]
    Magic,
    /// A part of the snapshot file has an unknown type.
    #[error("a part of the snapshot has an unknown type")]
    Kind,
    /// A checksum is wrong.
    #[error("the checksum of the {0} is wrong")]
    Checksum(&'static str),
    /// A length is outside of the valid range.
    #[error("the {part} has the invalid length {length}")]
    Length {
        /// Name of the part of the snapshot file that has the invalid length.
        part: &'static str,
        /// The length, in bytes.
        length: u32,
    },
    /// The parts of the snapshot file are in a wrong order.
    #[error("the snapshot has part {found} at the place of part {expected}")]
    Place {
        /// Number of the part that belongs at this position of the snapshot file.
        expected: u64,
        /// Number of the part that the snapshot file has at this position.
        found: u64,
    },
    /// The header cannot be decoded.
    #[error("the header of the snapshot cannot be decoded: {0}")]
    Header(DecodeError),
    /// The totals at the end of the snapshot file do not match its rows.
    #[error("the totals at the end of the snapshot do not match its data")]
    Totals,
    /// The file continues after the end of the snapshot.
    #[error("the file continues after the end of the snapshot")]
    Trailing,
    /// The last row of the snapshot is incomplete.
    #[error("the last row of the snapshot is incomplete")]
    Row,
    /// A row cannot be decoded.
    #[error("a row of the table `{table}` cannot be decoded: {source}")]
    Undecodable {
        /// Name of the table to which the row belongs.
        table: &'static str,
        /// The decoding error.
        source: DecodeError,
    },
    /// A row belongs to an unknown table.
    #[error("a row belongs to the unknown table {0}")]
    Table(u8),
    /// The key of a row is too long.
    #[error("a row has a key of {0} bytes, which is too long")]
    LongKey(usize),
    /// The rows are not ordered by key.
    #[error("the rows are not ordered by key")]
    Order,
    /// The first row of the snapshot is not the row `meta`, or differs from the header.
    #[error("the row `meta` is missing or does not match the header")]
    Meta,
    /// A counter has a value that no store reaches.
    #[error("the {0} of the snapshot is not below 2^53")]
    TooLarge(&'static str),
    /// A row has a later revision than the state.
    #[error("a row of the table `{0}` has a later revision than the state")]
    Future(&'static str),
    /// An idempotency key is missing in the snapshot, or has a wrong number.
    #[error("the stored idempotency keys are missing or wrong from number {expected} on")]
    Request {
        /// Number of the first missing or wrong idempotency key. A snapshot numbers these keys
        /// without gaps.
        expected: u64,
    },
}
