//! Entries, positions and the hard state of the log.

use bytes::Bytes;

/// A log entry. The log does not interpret `kind` and `data`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// Index of the entry. Indexes start at 1 and are consecutive.
    pub index: u64,
    /// Term in which the entry was proposed.
    pub term: u64,
    /// Type of the data, defined by the caller.
    pub kind: u8,
    /// Data of the entry. An entry from [`crate::Log::read`] shares the memory of its group, which
    /// has up to 1 MiB. Copy the data if it is kept for a long time.
    pub data: Bytes,
}

/// Index and term of an entry. Both are zero for the position before the first entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// Index of the entry.
    pub index: u64,
    /// Term of the entry.
    pub term: u64,
}

/// State that a node must store before it responds to other nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// The highest known term.
    pub term: u64,
    /// The node that received the vote in this term, or 0.
    pub vote: u64,
    /// The highest known commit index. It may be outdated.
    pub commit: u64,
}
