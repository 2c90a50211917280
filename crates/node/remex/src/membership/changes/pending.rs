//! Pending members, which an administrator adds before their nodes start.
//!
//! A pending member is part of the membership, but does not vote or get log entries ([`Member::is_pending`]).
//! Its node replaces it in one of two ways: the node asks to join under the name of the pending member, or
//! the leader finds the node at the address of the pending member. The leader checks these addresses once per
//! second.

use std::io;

use remex_model::{
    Error, ErrorCode, Incarnation, Member, MemberChange, MemberRole, Membership, NodeId, VotingRole,
};

use super::propose::{LeaderError, Proposer};
use super::{ChangedMember, role};
use crate::OpenError;
use crate::disk::random;
use crate::membership::errors::internal_error;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_changes::pending";

/// Returns a member whose node has not started yet.
pub(crate) fn pending_member(
    name: &str,
    address: &str,
    promote: bool,
) -> Result<Member, OpenError> {
    Ok(Member {
        id: NodeId(random::id()?),
        incarnation: Incarnation(0),
        name: name.to_owned(),
        peer_address: address.to_owned(),
        client_url: String::new(),
        promote,
    })
}

/// Adds a member whose node has not started yet.
pub(super) async fn add_pending_member(
    proposer: &Proposer<'_>,
    address: &str,
    name: &str,
    wanted: MemberRole,
) -> Result<ChangedMember, LeaderError> {
    let promote = wanted == MemberRole::Voter;
    let wanted = pending_member(name, address, promote).map_err(internal_error)?;
    let (member, part, change) =
        plan_pending_member(&proposer.replica.cluster.membership(), wanted)?;
    if let Some(change) = change {
        proposer.propose(vec![change]).await?;
        tracing::info!(
            target: LOG_TARGET,
            member = %member.name, %address, "added a member whose node has not started yet"
        );
    }
    Ok((member, role(part)))
}

/// Returns the change that adds a member whose node has not started yet. If the member was already added, the
/// new address and role replace the old ones.
fn plan_pending_member(
    membership: &Membership,
    wanted: Member,
) -> Result<(Member, VotingRole, Option<MemberChange>), Error> {
    wanted.check_texts()?;
    let exists =
        |detail: String, hint: &str| Err(Error::new(ErrorCode::MemberExists, detail).hint(hint));
    let address = &wanted.peer_address;
    let mut others = membership.members().map(|(member, _)| member);
    if let Some(other) = others.find(|it| it.peer_address == *address && it.name != wanted.name) {
        let detail = format!("{address} is the address of the member {}", other.name);
        return exists(detail, "check the address, or remove that member first");
    }
    let Some((known, part)) = membership.named(&wanted.name) else {
        let change = MemberChange::Add(wanted.clone());
        return Ok((wanted, VotingRole::Learner, Some(change)));
    };
    if !known.is_pending() {
        if known.peer_address == *address {
            return Ok((known.clone(), part, None));
        }
        let detail = format!(
            "the cluster already has a member {} at {}, and no node responds at {address}",
            known.name, known.peer_address
        );
        return exists(detail, "start the node, choose another name, or remove that member first");
    }
    let wanted = Member { id: known.id, ..wanted };
    if *known == wanted {
        return Ok((wanted, part, None));
    }
    let change = MemberChange::Update(wanted.clone());
    Ok((wanted, VotingRole::Learner, Some(change)))
}

/// Checks that a peer address has the form `host:port`.
pub(super) fn check_address(address: &str) -> Result<(), Error> {
    let parts = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    let port = parts.and_then(|(_, port)| port.parse::<u16>().ok());
    if port.is_some_and(|port| port != 0) {
        return Ok(());
    }
    let detail = format!("{address:?} is not the address of a node");
    Err(Error::new(ErrorCode::BadRequest, detail)
        .hint("use the address of the node for other nodes, in the form HOST:PORT"))
}

/// Returns whether no node responded. Other errors mean that something else responded at the address.
pub(super) fn is_unreachable(error: &io::Error) -> bool {
    !matches!(
        error.kind(),
        io::ErrorKind::Other | io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::samples;

    fn member(id: u64, name: &str) -> Member {
        Member { name: name.to_owned(), ..samples::member(id) }
    }

    fn pending(id: u64, name: &str) -> Member {
        Member { incarnation: Incarnation(0), ..member(id, name) }
    }

    fn three_members() -> Membership {
        Membership::initial([member(1, "n1"), member(2, "n2"), member(3, "n3")])
    }

    #[test]
    fn pending_member_added_again_is_updated() {
        let mut membership = three_members();
        let first = pending(40, "n4");
        let add = MemberChange::Add(first.clone());
        let by = (first.clone(), VotingRole::Learner, Some(add.clone()));
        assert_eq!(plan_pending_member(&membership, first.clone()).unwrap(), by);
        membership.apply(&[add]).unwrap();
        let again = Member { id: NodeId(41), ..first.clone() };
        let already = (first.clone(), VotingRole::Learner, None);
        assert_eq!(plan_pending_member(&membership, again.clone()).unwrap(), already);

        for moved in [
            Member { peer_address: "h:4".to_owned(), ..again.clone() },
            Member { promote: false, ..again },
        ] {
            let expected = Member { id: NodeId(40), ..moved.clone() };
            let update = MemberChange::Update(expected.clone());
            let by = (expected.clone(), VotingRole::Learner, Some(update.clone()));
            assert_eq!(plan_pending_member(&membership, moved).unwrap(), by);
            let after = membership.after(&[update]).unwrap();
            assert_eq!(after.get(NodeId(40)), Some((&expected, VotingRole::Learner)));
        }
    }

    #[test]
    fn existing_member_cannot_become_pending() {
        let away = Member { id: NodeId(40), ..pending(3, "n3") };
        let already = (member(3, "n3"), VotingRole::Voter, None);
        assert_eq!(
            plan_pending_member(&three_members(), away).unwrap(),
            already,
            "the member has only stopped"
        );
        let refusal_error = |wanted| plan_pending_member(&three_members(), wanted).unwrap_err();
        let error = refusal_error(pending(40, "n3"));
        assert_eq!(error.code, ErrorCode::MemberExists);
        assert!(error.detail.contains("127.0.0.1:3,") && error.detail.contains("127.0.0.1:40"));
        let error = refusal_error(pending(3, "n4"));
        assert_eq!(error.code, ErrorCode::MemberExists);
        assert!(error.detail.contains("n3"), "{error}");
        assert_eq!(refusal_error(pending(40, "n\n4")).code, ErrorCode::BadRequest);
        assert_eq!(refusal_error(pending(40, "")).code, ErrorCode::BadRequest);
    }

    #[test]
    fn pending_member_with_invalid_address_is_rejected() {
        for good in ["127.0.0.1:1", "n4.example:65535", "[::1]:80", "localhost:2223"] {
            assert!(check_address(good).is_ok(), "{good}");
        }
        for bad in ["", "n4", ":1", "n4:", "n4:0", "n4:65536", "http://n4:1/x", "n4:-1"] {
            assert_eq!(check_address(bad).unwrap_err().code, ErrorCode::BadRequest, "{bad}");
        }
    }

    #[test]
    fn only_missing_response_counts_as_unreachable() {
        assert!(is_unreachable(&io::ErrorKind::ConnectionRefused.into()));
        assert!(is_unreachable(&io::ErrorKind::TimedOut.into()));
        assert!(!is_unreachable(&io::Error::other("this is something else")));
        assert!(!is_unreachable(&io::ErrorKind::InvalidData.into()));
    }
}
