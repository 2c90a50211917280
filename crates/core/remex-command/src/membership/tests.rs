use bytes::Bytes;

use super::*;
use crate::{DecodeError, Decoder, Encoder, SupportedVersions};

fn member(id: u64) -> Member {
    Member {
        id: NodeId(id),
        incarnation: Incarnation(100 + id),
        name: format!("n{id}"),
        peer_address: format!("127.0.0.1:{id}"),
        client_url: String::new(),
        promote: true,
    }
}

fn cluster(ids: &[u64]) -> Membership {
    Membership::initial(ids.iter().map(|&id| member(id)))
}

fn ids(found: impl Iterator<Item = NodeId>) -> Vec<u64> {
    found.map(NodeId::get).collect()
}

#[test]
fn change_of_voters_creates_joint_membership_until_empty_change() {
    let mut membership = cluster(&[1, 2, 3]);
    membership.apply(&[MemberChange::Add(member(4))]).unwrap();
    assert!(!membership.is_joint(), "a learner has no vote");
    membership.apply(&[MemberChange::Promote(NodeId(4)), MemberChange::Remove(NodeId(1))]).unwrap();
    assert!(membership.is_joint());
    assert_eq!(ids(membership.voters()), [2, 3, 4]);
    assert_eq!(ids(membership.old_voters()), [1, 2, 3]);
    let error = membership.apply(&[MemberChange::Demote(NodeId(2))]).unwrap_err();
    assert_eq!(error, MembershipError::Joint);
    membership.apply(&[]).unwrap();
    assert!(!membership.is_joint());
    assert_eq!(ids(membership.old_voters()), [2, 3, 4]);
    assert!(membership.was_removed(NodeId(1)) && membership.get(NodeId(1)).is_none());
    assert_eq!(membership.apply(&[]), Err(MembershipError::NotJoint));
}

#[test]
fn node_with_new_id_replaces_removed_member_of_its_name() {
    let mut membership = cluster(&[1, 2, 3]);
    let again = Member { id: NodeId(9), ..member(3) };
    let error = membership.after(&[MemberChange::Add(again.clone())]).unwrap_err();
    assert_eq!(error, MembershipError::Exists { id: NodeId(3), name: "n3".to_owned() });
    let replace = [MemberChange::Remove(NodeId(3)), MemberChange::Add(again)];
    membership.apply(&replace).unwrap();
    assert_eq!(membership.get(NodeId(3)).unwrap().1, VotingRole::Leaving);
    assert_eq!(membership.get(NodeId(9)).unwrap().1, VotingRole::Learner);
    membership.apply(&[]).unwrap();
    assert_eq!(ids(membership.voters()), [1, 2]);
    let old = MemberChange::Add(member(3));
    assert_eq!(membership.after(&[old]), Err(MembershipError::Removed(NodeId(3))));
}

#[test]
fn started_node_replaces_pending_learner_of_its_name() {
    let mut membership = cluster(&[1, 2, 3]);
    let pending = Member { incarnation: Incarnation(0), name: "n4".to_owned(), ..member(40) };
    membership.apply(&[MemberChange::Add(pending.clone())]).unwrap();
    assert_eq!(membership.get(NodeId(40)), Some((&pending, VotingRole::Learner)));
    assert_eq!(
        membership.after(&[MemberChange::Promote(NodeId(40))]),
        Err(MembershipError::NotStarted(NodeId(40)))
    );
    // A member whose node has not started yet reserves its name, so no other such member can have
    // the same name.
    let other = Member { id: NodeId(41), ..pending.clone() };
    let exists = MembershipError::Exists { id: NodeId(40), name: "n4".to_owned() };
    assert_eq!(membership.after(&[MemberChange::Add(other.clone())]), Err(exists));
    let id_taken = Member { id: NodeId(1), ..member(4) };
    assert!(membership.after(&[MemberChange::Add(id_taken)]).is_err());
    // An update changes the address of a member whose node has not started yet. The member still
    // waits for its node.
    let moved = Member { peer_address: "h:4".to_owned(), ..member(40) };
    let moved = Member { name: "n4".to_owned(), ..moved };
    membership.apply(&[MemberChange::Update(moved)]).unwrap();
    let (now, _) = membership.get(NodeId(40)).unwrap();
    assert!(now.is_pending() && now.peer_address == "h:4");

    membership.apply(&[MemberChange::Add(member(4))]).unwrap();
    assert_eq!(membership.get(NodeId(4)), Some((&member(4), VotingRole::Learner)));
    assert!(membership.get(NodeId(40)).is_none() && !membership.is_joint());
    assert!(!membership.was_removed(NodeId(40)), "no node ever had this id");
    // A member without a started node cannot be added under the name of an existing member.
    assert!(membership.after(&[MemberChange::Add(other)]).is_err());
}

#[test]
fn pending_voter_counts_until_a_node_claims_its_id_or_it_is_removed() {
    let pending = Member { incarnation: Incarnation(0), name: "h:3".to_owned(), ..member(3) };
    let mut membership = Membership::initial([member(1), member(2), pending.clone()]);
    assert_eq!(membership.voters().count(), 3);
    // A new node does not replace a voter with the same name, even if the node of this voter has
    // never started.
    let namesake = Member { name: "h:3".to_owned(), ..member(4) };
    assert!(membership.after(&[MemberChange::Add(namesake)]).is_err());
    let demoted = membership.after(&[MemberChange::Demote(NodeId(3))]);
    assert_eq!(demoted, Err(MembershipError::NotStarted(NodeId(3))));

    let mut without = membership.clone();
    without.apply(&[MemberChange::Remove(NodeId(3))]).unwrap();
    assert!(without.is_joint());
    without.apply(&[]).unwrap();
    assert!(
        without.was_removed(NodeId(3)),
        "a node that has claimed the id must learn of the removal"
    );

    membership.apply(&[MemberChange::Update(member(3))]).unwrap();
    assert_eq!(membership.get(NodeId(3)), Some((&member(3), VotingRole::Voter)));
    // Another data directory means another member. So an update cannot change the directory id of a
    // started member.
    let second = Member { incarnation: Incarnation(77), ..member(3) };
    membership.apply(&[MemberChange::Update(second)]).unwrap();
    assert_eq!(membership.get(NodeId(3)), Some((&member(3), VotingRole::Voter)));
}

#[test]
fn impossible_change_leaves_membership_unchanged() {
    let mut membership = cluster(&[1]);
    let before = membership.clone();
    let refused = [
        vec![MemberChange::Remove(NodeId(1))],
        vec![MemberChange::Demote(NodeId(1))],
        vec![MemberChange::Promote(NodeId(7))],
        vec![MemberChange::Update(member(7))],
        vec![MemberChange::Add(member(2)), MemberChange::Add(member(3))],
    ];
    for changes in refused {
        assert!(membership.apply(&changes).is_err(), "{changes:?}");
        assert_eq!(membership, before);
    }
}

#[test]
fn cluster_version_only_increases_and_then_changes_the_encoding() {
    let mut membership = cluster(&[1]);
    let first_byte = |membership: &Membership| {
        let mut out = Vec::new();
        membership.encode(&mut Encoder::new(&mut out));
        out[0]
    };
    assert_eq!((membership.version(), first_byte(&membership)), (ClusterVersion::FIRST, 1));
    let newest = SupportedVersions::OWN.newest;
    membership.apply(&[MemberChange::RaiseVersion(newest)]).unwrap();
    membership.apply(&[MemberChange::RaiseVersion(ClusterVersion::FIRST)]).unwrap();
    assert_eq!((membership.version(), first_byte(&membership)), (newest, 2));
}

#[test]
fn decode_rejects_unsupported_cluster_version() {
    let mut membership = cluster(&[1]);
    let newer = ClusterVersion(SupportedVersions::OWN.newest.0 + 1);
    membership.apply(&[MemberChange::RaiseVersion(newer)]).unwrap();
    let mut out = Vec::new();
    membership.encode(&mut Encoder::new(&mut out));
    let refused = DecodeError::Unknown { field: "cluster version", value: newer.0.into() };
    assert_eq!(Membership::decode(&mut Decoder::new(out.into())), Err(refused));
    let id = ProposalId::new(5, 6);
    let change = MembershipChange { id, changes: vec![MemberChange::RaiseVersion(newer)] };
    assert_eq!(MembershipChange::decode(change.encode().into()), Err(refused));
}

#[test]
fn decode_returns_encoded_values_and_rejects_truncated_input() {
    let mut membership = cluster(&[1, 2, 3]);
    let replaced = Member { id: NodeId(9), promote: false, ..member(3) };
    let changes = vec![
        MemberChange::Remove(NodeId(3)),
        MemberChange::Add(replaced),
        MemberChange::Demote(NodeId(2)),
    ];
    membership.apply(&changes).unwrap();
    let newest = SupportedVersions::OWN.newest;
    let left = membership.after(&[]).unwrap();
    let raised = left.after(&[MemberChange::RaiseVersion(newest)]).unwrap();
    for membership in [membership.clone(), left, raised] {
        let mut out = Vec::new();
        membership.encode(&mut Encoder::new(&mut out));
        let bytes = Bytes::from(out);
        let mut decoder = Decoder::new(bytes.clone());
        assert_eq!(Membership::decode(&mut decoder).unwrap(), membership);
        decoder.finish().unwrap();
        for end in 0..bytes.len() {
            assert!(Membership::decode(&mut Decoder::new(bytes.slice(..end))).is_err());
        }
    }
    let id = ProposalId::new(5, 6);
    for changes in [changes, vec![MemberChange::RaiseVersion(newest)]] {
        let change = MembershipChange { id, changes };
        let bytes = Bytes::from(change.encode());
        assert_eq!(MembershipChange::decode(bytes.clone()).unwrap(), change);
        for end in 0..bytes.len() {
            assert!(MembershipChange::decode(bytes.slice(..end)).is_err());
        }
    }
}
