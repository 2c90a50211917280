//! Finds out which entries of a recovered log are committed, without asking other nodes.

use remex_consensus::{EntryKind, InitialState, Mark};
use remex_model::{Index, Membership, MembershipChange, NodeId};

/// Returns whether no entry can be committed, and no leader elected, without this node.
pub(crate) fn is_only_voter(membership: &Membership, node: NodeId) -> bool {
    membership.voters().eq([node]) && !membership.is_joint()
}

/// Returns the last entry that is known to be committed. `applied` comes from the file of that name.
///
/// An entry is also committed if this node is the only voter after all earlier entries. Every later leader needs
/// the vote of this node, and so has the entry.
pub(super) fn last_committed(start: &InitialState, node: NodeId, applied: Option<Mark>) -> Index {
    let is_in_log = |mark: &Mark| {
        start.entries.iter().any(|entry| (entry.index, entry.term) == (mark.index, mark.term))
    };
    let applied = applied.filter(is_in_log).map_or(start.applied, |mark| mark.index);
    let (mut commit, mut membership) =
        (start.hard_state.commit.max(applied), start.membership.clone());
    for entry in &start.entries {
        if entry.index > commit && !is_only_voter(&membership, node) {
            break;
        }
        commit = commit.max(entry.index);
        if entry.kind == EntryKind::Membership {
            // The replica reports an entry that cannot be decoded. An invalid change has no effect.
            let Ok(change) = MembershipChange::decode(entry.data.clone()) else { break };
            membership.apply(&change.changes).ok();
        }
    }
    commit
}

#[cfg(test)]
mod tests {
    use remex_consensus::Entry;
    use remex_model::{MemberChange, ProposalId, Term};

    use super::*;
    use crate::shared::samples::member;

    /// Returns a log with the entries 2 to 5 of term 2, none of which is marked as committed.
    fn log(voters: u64) -> InitialState {
        let entry = |index| Entry {
            index: Index(index),
            term: Term(2),
            kind: EntryKind::Data,
            data: bytes::Bytes::new(),
        };
        InitialState {
            membership: Membership::initial((1..=voters).map(member)),
            applied: Index(1),
            entries: (2..=5).map(entry).collect(),
            ..InitialState::default()
        }
    }

    #[test]
    fn applied_entry_counts_only_if_the_log_has_it() {
        let commit = |term, index| {
            let applied = Mark { term: Term(term), index: Index(index) };
            last_committed(&log(3), NodeId(1), Some(applied)).get()
        };
        assert_eq!([commit(2, 4), commit(3, 4), commit(2, 6)], [4, 1, 1]);
    }

    #[test]
    fn entries_of_only_voter_are_committed_until_it_promotes_another() {
        let mut start = log(1);
        assert_eq!(last_committed(&start, NodeId(1), None), Index(5));
        assert_eq!(last_committed(&start, NodeId(2), None), Index(1), "a learner");
        let changes = [MemberChange::Add(member(2)), MemberChange::Promote(NodeId(2))];
        for (entry, change) in start.entries.iter_mut().zip(changes) {
            let id = ProposalId::new(1, 1);
            entry.kind = EntryKind::Membership;
            entry.data = MembershipChange { id, changes: vec![change] }.encode().into();
        }
        assert_eq!(last_committed(&start, NodeId(1), None), Index(3));
    }
}
