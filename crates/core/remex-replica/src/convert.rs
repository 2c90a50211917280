//! Conversion between the records of the log and the types of the consensus core.

#![deny(clippy::wildcard_enum_match_arm)]

use remex_consensus::{Entry, EntryKind, HardState};
use remex_log::{LogEntry, LogError};
use remex_model::{Index, NodeId, Term};
use thiserror::Error;

/// An error while reading entries of the log.
#[derive(Debug, Error)]
pub enum ReadError {
    /// The log returned an error.
    #[error(transparent)]
    Log(#[from] LogError),
    /// This version does not know the kind of an entry.
    #[error(
        "log entry {index} has the unknown kind {kind}; a newer version may have written the log"
    )]
    UnknownKind {
        /// The entry.
        index: u64,
        /// The unknown kind.
        kind: u8,
    },
}

impl ReadError {
    /// Returns whether the log is damaged, so that its data must come from other members.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Log(error) => error.is_damage(),
            Self::UnknownKind { .. } => false,
        }
    }
}

pub(crate) fn entry_to_log(entry: Entry) -> LogEntry {
    LogEntry {
        index: entry.index.get(),
        term: entry.term.get(),
        kind: entry.kind.to_byte(),
        data: entry.data,
    }
}

/// Converts an entry of the log to an entry of the consensus core.
///
/// # Errors
/// Returns an error if this version does not know the kind of the entry.
pub fn entry_from_log(entry: LogEntry) -> Result<Entry, ReadError> {
    let kind = EntryKind::from_byte(entry.kind)
        .ok_or(ReadError::UnknownKind { index: entry.index, kind: entry.kind })?;
    Ok(Entry { index: Index(entry.index), term: Term(entry.term), kind, data: entry.data })
}

pub(crate) fn hard_state_to_log(state: HardState) -> remex_log::HardState {
    remex_log::HardState {
        term: state.term.get(),
        vote: state.vote.map_or(0, NodeId::get),
        commit: state.commit.get(),
    }
}

/// Converts the hard state of the log to that of the consensus core.
pub fn hard_state_from_log(state: remex_log::HardState) -> HardState {
    HardState {
        term: Term(state.term),
        vote: (state.vote != 0).then_some(NodeId(state.vote)),
        commit: Index(state.commit),
    }
}
