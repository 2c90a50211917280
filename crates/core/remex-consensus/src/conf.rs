//! Converts memberships to the types of the Raft library.
//!
//! The Raft library does not know pending learners ([`Member::is_pending`]): they have no node that
//! could receive messages.

use raft::eraftpb::{
    ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState,
};
use remex_model::{Member, Membership, NodeId, VotingRole};

/// The members that the Raft library knows. These include all voters.
fn members(membership: &Membership) -> impl Iterator<Item = (&Member, VotingRole)> {
    membership
        .members()
        .filter(|(member, role)| !(member.is_pending() && *role == VotingRole::Learner))
}

/// The role of a member that the Raft library knows.
fn role_of(membership: &Membership, id: NodeId) -> Option<VotingRole> {
    members(membership).find(|(member, _)| member.id == id).map(|(_, role)| role)
}

/// Converts a membership to the type of the Raft library.
pub(crate) fn conf_state(membership: &Membership) -> ConfState {
    let with_role = |role| {
        let members = members(membership).filter(move |(_, found)| *found == role);
        members.map(|(member, _)| member.id.get()).collect()
    };
    let old_voters = membership.old_voters().filter(|_| membership.is_joint());
    ConfState {
        voters: membership.voters().map(NodeId::get).collect(),
        voters_outgoing: old_voters.map(NodeId::get).collect(),
        learners: with_role(VotingRole::Learner),
        learners_next: with_role(VotingRole::Demoted),
        ..ConfState::default()
    }
}

/// Returns whether the Raft library has this membership. The ids in `found` are in no order.
pub(crate) fn is_same_membership(mut found: ConfState, membership: &Membership) -> bool {
    let ConfState { voters, voters_outgoing, learners, learners_next, .. } = &mut found;
    for ids in [voters, voters_outgoing, learners, learners_next] {
        ids.sort_unstable();
    }
    found == conf_state(membership)
}

/// Returns the change that makes the Raft library go from one membership to another. The change is
/// empty only if it leaves a joint membership.
///
/// The change depends only on the two memberships, not on the steps between them. So the Raft
/// library always gets the membership that all nodes have agreed on.
pub(crate) fn conf_change(before: &Membership, after: &Membership) -> ConfChangeV2 {
    let mut change = ConfChangeV2::default();
    if before.is_joint() {
        return change;
    }
    let singles = &mut change.changes;
    for (member, now) in members(after) {
        if role_of(before, member.id) == Some(now) {
            continue;
        }
        let kind = match now {
            VotingRole::Voter | VotingRole::Incoming => ConfChangeType::AddNode,
            VotingRole::Learner | VotingRole::Demoted => ConfChangeType::AddLearnerNode,
            VotingRole::Leaving => ConfChangeType::RemoveNode,
        };
        singles.push(single(member.id.get(), kind));
    }
    for (member, _) in members(before).filter(|(member, _)| role_of(after, member.id).is_none()) {
        singles.push(single(member.id.get(), ConfChangeType::RemoveNode));
    }
    if singles.is_empty() {
        // Only a name, an address or a pending learner changed, which the Raft library does not
        // know. An empty change would end a joint membership. So this change adds node 0, which the
        // library ignores.
        singles.push(single(0, ConfChangeType::AddNode));
    }
    if after.is_joint() {
        change.set_transition(ConfChangeTransition::Explicit);
    }
    change
}

fn single(id: u64, kind: ConfChangeType) -> ConfChangeSingle {
    let mut single = ConfChangeSingle { node_id: id, ..ConfChangeSingle::default() };
    single.set_change_type(kind);
    single
}
