//! Decisions of the leader about changes of the membership, as functions without side effects.

use remex_consensus::{ChangeRefusal, Progress};
use remex_input::hint::Hint::EmptyData;
use remex_input::hint::NodeOption::Name;
use remex_model::{
    ClusterId, Error, ErrorCode, Member, Membership, MembershipError, NodeId, VotingRole,
};
use remex_replica::{JoinPlan, JoinRefusal, RejoinRefusal};

use crate::disk::identity::Phase;
use crate::membership::errors::{other_cluster_error, removed_error};

/// Returns the member with this name or id. Returns `None` if several members have the name.
pub(super) fn resolve<'a>(
    membership: &'a Membership,
    name: &str,
) -> Option<(&'a Member, VotingRole)> {
    let mut named = membership.members().filter(|(member, _)| member.name == name);
    match (named.next(), named.next()) {
        (None, _) => membership.get(NodeId::parse(name)?),
        (found, None) => found,
        (Some(_), Some(_)) => None,
    }
}

/// Returns the error for a name that belongs to no member or to several members.
pub(super) fn member_not_found(membership: &Membership, name: &str) -> Error {
    let names: Vec<&str> = membership.members().map(|(member, _)| &*member.name).collect();
    let detail = match names.contains(&name) {
        true => format!("several members have the name {name}: use the id of one of them"),
        false => format!("the cluster has no member {name}; its members are {}", names.join(", ")),
    };
    Error::new(ErrorCode::MemberNotFound, detail)
        .hint("to list the names and ids of all members, run: remex cluster members")
}

/// Returns the changes that add this node to the membership. See [`remex_replica::plan_join`].
pub(super) fn plan_join(
    membership: &Membership,
    cluster: ClusterId,
    member: Member,
    alive: impl Fn(NodeId) -> bool,
) -> Result<JoinPlan, Error> {
    member.check_texts()?;
    let (id, name, address) = (member.id, member.name.clone(), member.peer_address.clone());
    remex_replica::plan_join(membership, member, alive).map_err(|refusal| match refusal {
        JoinRefusal::NoDirectory => Error::new(
            ErrorCode::BadRequest,
            format!(
                "{name} cannot join the cluster: the request contains no id of its data directory"
            ),
        ),
        JoinRefusal::IdTaken(known) => {
            let detail = format!(
                "{name} has the id of the member {} ({}), but another data directory",
                known.name, known.id
            );
            let hint = format!("start the node with {EmptyData}, not with a copy of another node");
            Error::new(ErrorCode::Conflict, detail).hint(hint)
        }
        JoinRefusal::Removed => removed_error(&name, cluster),
        JoinRefusal::NameTaken(old) => name_taken(&old, id, &address),
    })
}

/// Returns the error for a new node with the name of a running member.
fn name_taken(old: &Member, id: NodeId, address: &str) -> Error {
    if old.peer_address == address {
        let detail = format!(
            "the name {} belonged to node {} until a moment ago; the new node {id} can replace \
             that node in a few seconds",
            old.name, old.id
        );
        return Error::new(ErrorCode::MemberExists, detail).hint("retry in a few seconds");
    }
    let detail = format!(
        "the cluster already has a member {} at {} (node {}); the node at {address} (node {id}) \
         has the same name",
        old.name, old.peer_address, old.id
    );
    let hint = format!(
        "start the new node with another {Name}; to replace the existing member, stop it first"
    );
    Error::new(ErrorCode::MemberExists, detail).hint(hint)
}

/// Checks whether the leader can invite a node to the cluster. The node must have no data. If it belongs to
/// another cluster, that cluster must be `pristine`: nothing was ever written to it.
pub(super) fn check_invitable(
    membership: &Membership,
    cluster: ClusterId,
    found: &Member,
    phase: &Phase,
    pristine: bool,
    wanted: Option<&str>,
) -> Result<(), Error> {
    let name = &found.name;
    let conflict = |detail: String| Error::new(ErrorCode::Conflict, detail);
    if let Some(wanted) = wanted.filter(|wanted| wanted != name) {
        let detail = format!("the node at {} is {name}, not {wanted}", found.peer_address);
        return Err(
            conflict(detail).hint("check the address, or use the name of the node that runs there")
        );
    }
    match phase {
        Phase::Fresh => Ok(()),
        Phase::Member { cluster: node_cluster, .. } if *node_cluster == cluster => {
            if membership.get(found.id).is_some() {
                return Ok(());
            }
            Err(removed_error(name, cluster))
        }
        Phase::Member { .. } if pristine => Ok(()),
        Phase::Member { cluster: node_cluster, .. } => {
            Err(other_cluster_error(name, *node_cluster, cluster))
        }
        Phase::Removed { cluster: node_cluster } => Err(removed_error(name, *node_cluster)),
        Phase::Rejoining { cluster: node_cluster, .. } if *node_cluster == cluster => Ok(()),
        Phase::Rejoining { cluster: node_cluster, .. }
        | Phase::Promised { cluster: node_cluster, .. } => {
            let detail = format!("{name} is joining cluster {node_cluster}");
            Err(conflict(detail)
                .hint(format!("wait until the node has joined, or start it with {EmptyData}")))
        }
    }
}

/// Checks that the other members have a quorum with all committed entries without this member, which has lost
/// its log. See [`remex_replica::check_rejoin`].
pub(super) fn check_quorum_without(
    membership: &Membership,
    member: &Member,
    progress: &[Progress],
) -> Result<(), Error> {
    let name = &member.name;
    remex_replica::check_rejoin(membership, member.id, progress).map_err(|reason| match reason {
        RejoinRefusal::Removed => {
            let detail = format!("{name} was removed from the cluster");
            Error::new(ErrorCode::MemberNotFound, detail)
        }
        RejoinRefusal::NoQuorum => {
            let detail = format!(
                "without {name}, the reachable members with all committed writes have no quorum"
            );
            Error::new(ErrorCode::WouldLoseQuorum, detail).retry_after(1000)
        }
    })
}

/// Returns the error for a change that the Raft implementation refuses.
pub(super) fn refusal_error(refusal: &ChangeRefusal) -> Error {
    let detail = refusal.to_string();
    match refusal {
        ChangeRefusal::InProgress
        | ChangeRefusal::IsLeader
        | ChangeRefusal::Invalid(MembershipError::Joint) => {
            Error::new(ErrorCode::ChangeInProgress, detail)
                .hint(
                    "wait until the other membership change is complete; to check, run: remex \
                     cluster members",
                )
                .retry_after(1000)
        }
        ChangeRefusal::NotLeader | ChangeRefusal::Busy | ChangeRefusal::Outdated(_) => {
            Error::new(ErrorCode::NotReady, detail).retry_after(1000)
        }
        ChangeRefusal::WouldLoseQuorum { .. } => Error::new(ErrorCode::WouldLoseQuorum, detail)
            .hint(
                "start the unreachable members, or remove them first; --force changes the \
                 membership anyway, but writes stop until enough members run",
            ),
        ChangeRefusal::Invalid(invalid) => invalid_change(invalid),
    }
}

fn invalid_change(invalid: &MembershipError) -> Error {
    let detail = invalid.to_string();
    match invalid {
        MembershipError::Exists { .. } => Error::new(ErrorCode::MemberExists, detail),
        MembershipError::NotFound(_) => Error::new(ErrorCode::MemberNotFound, detail),
        MembershipError::Removed(_) => Error::new(ErrorCode::Conflict, detail)
            .hint(format!("start the node with {EmptyData}, so that it gets a new id")),
        MembershipError::NoVoters => Error::new(ErrorCode::WouldLoseQuorum, detail)
            .hint("add or promote another member first"),
        MembershipError::NotStarted(_) => Error::new(ErrorCode::Conflict, detail)
            .hint("start the node of this member, or remove the member"),
        MembershipError::Joint | MembershipError::NotJoint | MembershipError::TooMany => {
            Error::new(ErrorCode::Conflict, detail)
        }
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{Incarnation, Index, MemberChange};

    use super::*;
    use crate::shared::samples;

    const OURS: ClusterId = ClusterId(9);

    fn member(id: u64, name: &str) -> Member {
        Member { name: name.to_owned(), ..samples::member(id) }
    }

    fn three_members() -> Membership {
        Membership::initial([member(1, "n1"), member(2, "n2"), member(3, "n3")])
    }

    #[test]
    fn members_are_found_by_name_and_by_id() {
        let membership = three_members();
        let found = |name: &str| resolve(&membership, name).map(|(member, _)| member.id);
        assert_eq!(found("n2"), Some(NodeId(2)));
        assert_eq!(found("0000000000000003"), Some(NodeId(3)));
        assert_eq!(found("n4"), None);
        let error = member_not_found(&membership, "n4");
        assert_eq!(error.code, ErrorCode::MemberNotFound);
        assert!(error.detail.contains("n4") && error.detail.contains("n1, n2, n3"));
    }

    #[test]
    fn name_of_two_members_is_ambiguous() {
        let membership = Membership::initial([member(1, "n1"), member(2, "n1"), member(3, "n3")]);
        assert_eq!(resolve(&membership, "n1"), None);
        assert_eq!(resolve(&membership, "0000000000000002").unwrap().0.id, NodeId(2));
        assert!(member_not_found(&membership, "n1").detail.contains("several members"));
    }

    #[test]
    fn join_adds_new_name_and_keeps_existing_member() {
        let new = member(4, "n4");
        let added = JoinPlan::Changes(vec![vec![MemberChange::Add(new.clone())]]);
        assert_eq!(plan_join(&three_members(), OURS, new, |_| true).unwrap(), added);
        assert_eq!(
            plan_join(&three_members(), OURS, member(3, "n3"), |_| true).unwrap(),
            JoinPlan::AlreadyMember
        );
        let copy = Member { incarnation: Incarnation(1), ..member(3, "n3") };
        assert_eq!(
            plan_join(&three_members(), OURS, copy, |_| false).unwrap_err().code,
            ErrorCode::Conflict
        );
    }

    #[test]
    fn new_node_replaces_member_with_same_name_only_if_stopped() {
        let new = member(30, "n3");
        let error =
            plan_join(&three_members(), OURS, new.clone(), |id| id == NodeId(3)).unwrap_err();
        assert_eq!(error.code, ErrorCode::MemberExists);
        assert!(error.detail.contains("127.0.0.1:3 ") && error.detail.contains("127.0.0.1:30 "));
        let replaced = JoinPlan::Changes(vec![vec![
            MemberChange::Remove(NodeId(3)),
            MemberChange::Add(new.clone()),
        ]]);
        assert_eq!(plan_join(&three_members(), OURS, new.clone(), |_| false).unwrap(), replaced);

        // A member that must stay a learner also rejoins as a learner.
        let mut membership = three_members();
        let learner = Member { promote: false, ..member(4, "n4") };
        membership.apply(&[MemberChange::Add(learner)]).unwrap();
        let new = member(40, "n4");
        let expected = Member { promote: false, ..new.clone() };
        let replaced = JoinPlan::Changes(vec![
            vec![MemberChange::Remove(NodeId(4))],
            vec![MemberChange::Add(expected)],
        ]);
        assert_eq!(plan_join(&membership, OURS, new, |_| false).unwrap(), replaced);
        let JoinPlan::Changes(steps) = replaced else { unreachable!() };
        for step in steps {
            membership.apply(&step).unwrap();
        }
    }

    #[test]
    fn node_replaces_its_pending_member() {
        let mut membership = three_members();
        let pending = Member {
            incarnation: Incarnation(0),
            promote: false,
            peer_address: "elsewhere:4".to_owned(),
            ..member(40, "n4")
        };
        membership.apply(&[MemberChange::Add(pending)]).unwrap();
        // An administrator added this member before its node started, and has chosen its role. The node gets
        // this role, not the role in its join request.
        let new = Member { promote: false, ..member(4, "n4") };
        let replaced = JoinPlan::Changes(vec![vec![MemberChange::Add(new.clone())]]);
        assert_eq!(plan_join(&membership, OURS, member(4, "n4"), |_| true).unwrap(), replaced);
        membership.apply(&[MemberChange::Add(new.clone())]).unwrap();
        assert_eq!(membership.named("n4").unwrap().0, &new);

        let pending = Member { incarnation: Incarnation(0), ..member(5, "n5") };
        let error = plan_join(&membership, OURS, pending, |_| true).unwrap_err();
        assert_eq!(error.code, ErrorCode::BadRequest, "a pending member cannot join");
    }

    #[test]
    fn member_can_leave_for_repair_only_if_others_have_quorum() {
        let progress =
            |(of, role): (&Member, VotingRole), gone: &[u64], lagging: &[u64]| Progress {
                id: of.id,
                role,
                matched: Index(7),
                active: !gone.contains(&of.id.get()),
                needs_snapshot: false,
                is_up_to_date: !lagging.contains(&of.id.get()),
                received_bytes: 0,
                has_stalled_link: false,
                announced: Index(0),
            };
        let check = |of: &Membership, id: u64, gone: &[u64], lagging: &[u64]| {
            let progress: Vec<Progress> =
                of.members().map(|member| progress(member, gone, lagging)).collect();
            check_quorum_without(of, &member(id, "n"), &progress).map_err(|error| error.code)
        };
        let spared = |of: &Membership, id: u64, gone: &[u64]| check(of, id, gone, &[]);
        assert_eq!(check(&three_members(), 3, &[], &[3]), Ok(()));
        // Only the damaged member and one other member have the last entries.
        assert_eq!(check(&three_members(), 3, &[], &[2]), Err(ErrorCode::WouldLoseQuorum));
        assert_eq!(spared(&three_members(), 3, &[3]), Ok(()));
        // A member that has lost its log does not count for the quorum, even if it was active a moment ago.
        assert_eq!(spared(&three_members(), 3, &[2]), Err(ErrorCode::WouldLoseQuorum));
        let pair = Membership::initial([member(1, "n1"), member(2, "n2")]);
        assert_eq!(spared(&pair, 2, &[]), Err(ErrorCode::WouldLoseQuorum));
        let mut alone = Membership::initial([member(1, "n1")]);
        alone.apply(&[MemberChange::Add(member(2, "n2"))]).unwrap();
        assert_eq!(spared(&alone, 2, &[]), Ok(()), "a learner");
        let mut joint = three_members();
        joint.apply(&[MemberChange::Remove(NodeId(1)), MemberChange::Remove(NodeId(2))]).unwrap();
        assert_eq!(
            spared(&joint, 3, &[]),
            Err(ErrorCode::WouldLoseQuorum),
            "quorum of the new voters"
        );
        let mut without = three_members();
        without.apply(&[MemberChange::Remove(NodeId(3))]).unwrap();
        without.apply(&[]).unwrap();
        assert_eq!(spared(&without, 3, &[]), Err(ErrorCode::MemberNotFound));
    }

    #[test]
    fn removed_id_cannot_join_again() {
        let mut membership = three_members();
        membership.apply(&[MemberChange::Remove(NodeId(3))]).unwrap();
        membership.apply(&[]).unwrap();
        let error = plan_join(&membership, OURS, member(3, "n3"), |_| false).unwrap_err();
        assert_eq!(error.code, ErrorCode::Conflict);
        assert!(error.detail.contains("removed"), "{error}");
        assert!(error.hint.unwrap().contains("empty --data-dir"));
    }

    #[test]
    fn join_rejects_too_long_texts() {
        let long = "x".repeat(256);
        for bad in [
            Member { name: String::new(), ..member(4, "") },
            Member { name: long.clone(), ..member(4, "") },
            Member { name: "n\n4".to_owned(), ..member(4, "") },
            Member { peer_address: long.clone(), ..member(4, "n4") },
            Member { client_url: long, ..member(4, "n4") },
        ] {
            let error = plan_join(&three_members(), OURS, bad, |_| true).unwrap_err();
            assert_eq!(error.code, ErrorCode::BadRequest);
        }
    }

    #[test]
    fn only_nodes_without_data_can_be_invited() {
        let other = ClusterId(8);
        let new = member(4, "n4");
        let of = |cluster| Phase::Member { cluster, initial_members: Vec::new() };
        let decide = |phase: &Phase, pristine| {
            check_invitable(&three_members(), OURS, &new, phase, pristine, None)
        };
        assert!(decide(&Phase::Fresh, false).is_ok());
        assert!(decide(&of(other), true).is_ok(), "the node leaves a pristine cluster");
        let error = decide(&of(other), false).unwrap_err();
        assert_eq!(error.code, ErrorCode::OtherCluster);
        let both =
            error.detail.contains(&OURS.to_string()) && error.detail.contains(&other.to_string());
        assert!(both && error.hint.unwrap().contains("--data-dir"));

        assert!(
            check_invitable(&three_members(), OURS, &member(3, "n3"), &of(OURS), false, None)
                .is_ok()
        );
        assert!(decide(&of(OURS), false).unwrap_err().detail.contains("removed"));
        assert!(decide(&Phase::Removed { cluster: OURS }, false).is_err());
        let rejoining = |cluster| Phase::Rejoining { cluster, addresses: Vec::new() };
        assert!(decide(&rejoining(OURS), false).is_ok());
        assert!(decide(&rejoining(other), false).is_err());
        let (creator, members) = (NodeId(7), Vec::new());
        assert!(decide(&Phase::Promised { cluster: other, creator, members }, false).is_err());
    }

    #[test]
    fn invitation_requires_name_of_node() {
        let found = member(4, "n4");
        let named = |name| {
            check_invitable(&three_members(), OURS, &found, &Phase::Fresh, false, Some(name))
        };
        assert!(named("n4").is_ok());
        let error = named("n5").unwrap_err();
        assert!(error.detail.contains("n4") && error.detail.contains("n5"), "{error}");
    }
}
