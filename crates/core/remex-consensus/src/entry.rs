//! Log entries and hard state, independent of the types of the Raft library.

use bytes::Bytes;
use raft::eraftpb::{self, EntryType};
use remex_model::{Index, NodeId, Term};

/// Type of the payload of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// An encoded [`remex_model::Batch`], or no bytes in the first entry of a term.
    Data = 0,
    /// An encoded [`remex_model::MembershipChange`].
    Membership = 1,
}

impl EntryKind {
    /// The byte for this kind on disk and in messages.
    pub fn to_byte(self) -> u8 {
        self as u8
    }

    /// Returns the kind for a byte, or `None` if this version does not know the byte.
    pub fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Data),
            1 => Some(Self::Membership),
            _ => None,
        }
    }
}

/// One entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Position in the log.
    pub index: Index,
    /// Term of the leader that created the entry.
    pub term: Term,
    /// The type of the payload.
    pub kind: EntryKind,
    /// The payload.
    pub data: Bytes,
}

/// The state that a node must sync before it responds to messages (Raft §5.1, "persistent state").
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// The latest term that the node has seen.
    pub term: Term,
    /// The candidate that the node voted for in this term.
    pub vote: Option<NodeId>,
    /// Last entry known to be committed. After a crash, this value may be too low.
    pub commit: Index,
}

impl Entry {
    pub(crate) fn from_raft(entry: eraftpb::Entry) -> Self {
        Self {
            index: Index(entry.index),
            term: Term(entry.term),
            kind: EntryKind::of_raft(&entry),
            data: payload(&entry).clone(),
        }
    }

    pub(crate) fn to_raft(&self) -> eraftpb::Entry {
        raft_entry(self.index.get(), self.term.get(), self.kind, self.data.clone())
    }
}

impl EntryKind {
    pub(crate) fn of_raft(entry: &eraftpb::Entry) -> Self {
        match entry.get_entry_type() {
            EntryType::EntryNormal => Self::Data,
            EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => Self::Membership,
        }
    }
}

/// Converts an entry to the type of the Raft library. The field `context` holds a membership
/// change, because the library parses `data` of a proposed membership change as protobuf.
pub(crate) fn raft_entry(index: u64, term: u64, kind: EntryKind, data: Bytes) -> eraftpb::Entry {
    let mut entry = eraftpb::Entry { index, term, ..eraftpb::Entry::default() };
    match kind {
        EntryKind::Data => entry.data = data,
        EntryKind::Membership => {
            entry.set_entry_type(EntryType::EntryConfChangeV2);
            entry.context = data;
        }
    }
    entry
}

/// Returns the payload of an entry: the field that [`raft_entry`] has filled.
pub(crate) fn payload(entry: &eraftpb::Entry) -> &Bytes {
    match EntryKind::of_raft(entry) {
        EntryKind::Data => &entry.data,
        EntryKind::Membership => &entry.context,
    }
}

impl HardState {
    pub(crate) fn from_raft(state: &eraftpb::HardState) -> Self {
        let vote = (state.vote != 0).then_some(NodeId(state.vote));
        Self { term: Term(state.term), vote, commit: Index(state.commit) }
    }

    pub(crate) fn to_raft(self) -> eraftpb::HardState {
        let mut state = eraftpb::HardState::default();
        let vote = self.vote.map_or(0, NodeId::get);
        (state.term, state.vote, state.commit) = (self.term.get(), vote, self.commit.get());
        state
    }
}
