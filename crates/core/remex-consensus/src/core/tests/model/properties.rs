//! The properties of applied entries, and the ways in which a run can fail.

use remex_model::{Index, Membership, MembershipChange, NodeId};
use thiserror::Error;

use crate::core::tests::Disk;
use crate::{Entry, EntryKind};

#[derive(Clone, Debug, Error)]
pub(super) enum Violation {
    #[error("two different entries were applied at index {index}")]
    DifferentEntries { index: Index },
    #[error(
        "entry {index} was applied, but after a power cut n{candidate} can be elected without it"
    )]
    LostEntry { index: Index, candidate: u64 },
    #[error("a read ends at entry {index}, but entry {required} was applied before it began")]
    StaleRead { index: Index, required: Index },
    #[error("the core has failed: {0}")]
    Failure(String),
}

/// What a node has applied, and what it would find after a crash.
#[derive(PartialEq)]
pub(super) struct Facts {
    id: NodeId,
    applied: Vec<Entry>,
    synced: Vec<Entry>,
    /// The members as of the synced commit index.
    membership: Membership,
}

impl Facts {
    pub(super) fn new(id: NodeId, disk: &Disk, applied: Vec<Entry>) -> Self {
        let mut membership = disk.start().membership;
        for entry in &disk.entries {
            if entry.kind == EntryKind::Membership && entry.index <= disk.hard_state.commit {
                let change = MembershipChange::decode(entry.data.clone()).unwrap();
                membership = membership.after(&change.changes).unwrap();
            }
        }
        Self { id, applied, synced: disk.entries.clone(), membership }
    }

    pub(super) fn last_applied(&self) -> Index {
        self.applied.last().map_or(Index(0), |entry| entry.index)
    }

    /// A node votes for a candidate whose log is at least as up to date as its own (Raft §5.4.1).
    fn can_be_elected(&self, nodes: &[&Self]) -> bool {
        let log_end = |node: &Self| node.synced.last().map(|entry| (entry.term, entry.index));
        let votes = |id| nodes.iter().any(|node| node.id == id && log_end(node) <= log_end(self));
        !self.membership.quorum(votes).is_lost()
    }
}

/// Checks that all nodes have applied the same entries, and that every possible leader has them.
pub(super) fn check_entries(nodes: &[&Facts]) -> Result<(), Violation> {
    let mut applied: Vec<&Entry> = Vec::new();
    for entry in nodes.iter().flat_map(|node| &node.applied) {
        match applied.iter().find(|known| known.index == entry.index) {
            None => applied.push(entry),
            Some(&known) if known == entry => {}
            Some(_) => return Err(Violation::DifferentEntries { index: entry.index }),
        }
    }
    for node in nodes {
        let missing = applied.iter().find(|entry| !node.synced.contains(entry));
        if let Some(entry) = missing
            && node.can_be_elected(nodes)
        {
            return Err(Violation::LostEntry { index: entry.index, candidate: node.id.get() });
        }
    }
    Ok(())
}
