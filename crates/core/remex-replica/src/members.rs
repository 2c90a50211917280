//! Decides how nodes join the cluster, and whether a member with lost data may rejoin.

use remex_consensus::Progress;
use remex_model::{Index, Member, MemberChange, Membership, NodeId, VotingRole};

/// The steps by which a node becomes a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinPlan {
    /// The node is a member already.
    AlreadyMember,
    /// Membership changes that must be applied one after the other.
    Changes(Vec<Vec<MemberChange>>),
}

/// The reason why a node cannot become a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinRefusal {
    /// The id of the node's data directory is missing.
    NoDirectory,
    /// A member has the same id as the node, but another data directory.
    IdTaken(Member),
    /// A node with this id was removed from the cluster.
    Removed,
    /// A reachable member has the same name as the node.
    NameTaken(Member),
}

/// Plans how a node becomes a member. The node replaces an unreachable member with the same name,
/// because it is this member with a new disk. It also replaces a member with the same name that was
/// added before the node started.
///
/// # Errors
/// Returns an error if the node cannot become a member.
pub fn plan_join(
    membership: &Membership,
    member: Member,
    is_alive: impl Fn(NodeId) -> bool,
) -> Result<JoinPlan, JoinRefusal> {
    if member.is_pending() {
        return Err(JoinRefusal::NoDirectory);
    }
    if let Some((known, _)) = membership.get(member.id) {
        return match known.incarnation == member.incarnation {
            true => Ok(JoinPlan::AlreadyMember),
            false => Err(JoinRefusal::IdTaken(known.clone())),
        };
    }
    if membership.was_removed(member.id) {
        return Err(JoinRefusal::Removed);
    }
    let Some((old, role)) = membership.named(&member.name) else {
        return Ok(JoinPlan::Changes(vec![vec![MemberChange::Add(member)]]));
    };
    if old.is_pending() && !role.is_voter() {
        let member = Member { promote: old.promote, ..member };
        return Ok(JoinPlan::Changes(vec![vec![MemberChange::Add(member)]]));
    }
    if is_alive(old.id) {
        return Err(JoinRefusal::NameTaken(old.clone()));
    }
    let remove = MemberChange::Remove(old.id);
    if role == VotingRole::Learner {
        let member = Member { promote: old.promote, ..member };
        return Ok(JoinPlan::Changes(vec![vec![remove], vec![MemberChange::Add(member)]]));
    }
    Ok(JoinPlan::Changes(vec![vec![remove, MemberChange::Add(member)]]))
}

/// The reason why a member with lost data cannot rejoin under a new node id yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejoinRefusal {
    /// The member was removed from the cluster.
    Removed,
    /// No quorum of the remaining members is active and has all committed entries.
    NoQuorum,
}

/// Checks whether a member with lost data may rejoin under a new node id. The other members must
/// have a quorum with all committed entries. Until then, the member must keep the entries on its
/// disk, because they may be needed to recover the cluster. `progress` comes from the leader.
///
/// # Errors
/// Returns an error if the other members have no such quorum, or if the member was removed.
pub fn check_rejoin(
    membership: &Membership,
    id: NodeId,
    progress: &[Progress],
) -> Result<(), RejoinRefusal> {
    if membership.was_removed(id) {
        return Err(RejoinRefusal::Removed);
    }
    let progress_of = |member| progress.iter().find(|it| it.id == member);
    // The member may have acknowledged these entries to its clients, although the leader has not committed them.
    let announced = progress_of(id).map_or(Index(0), |lost| lost.announced);
    let has_all =
        |other: &Progress| other.active && other.is_up_to_date && other.matched >= announced;
    let remains = |voter| voter != id && progress_of(voter).is_some_and(has_all);
    if membership.quorum(remains).is_lost() { Err(RejoinRefusal::NoQuorum) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use remex_model::Incarnation;

    use super::*;

    #[test]
    fn member_rejoins_only_when_the_others_have_what_was_announced_to_it() {
        let member = |id| Member {
            id: NodeId(id),
            incarnation: Incarnation(id),
            name: format!("n{id}"),
            peer_address: String::new(),
            client_url: String::new(),
            promote: true,
        };
        let progress = |id, matched, announced| Progress {
            id: NodeId(id),
            role: VotingRole::Voter,
            matched: Index(matched),
            announced: Index(announced),
            active: true,
            needs_snapshot: false,
            is_up_to_date: true,
            received_bytes: 0,
            has_stalled_link: false,
        };
        let membership = Membership::initial([1, 2, 3].map(member));
        for (matched, expected) in [(7, Err(RejoinRefusal::NoQuorum)), (8, Ok(()))] {
            let known = [progress(1, 9, 0), progress(2, matched, 9), progress(3, 7, 8)];
            assert_eq!(check_rejoin(&membership, NodeId(3), &known), expected);
        }
    }
}
