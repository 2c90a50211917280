//! Pending members whose nodes keep the id. Clients of etcd add a member by its URL alone, and later refer to it by the id
//! in the response.
//!
//! Such a member is a pending learner with its URL as its name. When a node without data starts at the address, the leader
//! tells it the id, and then replaces the pending member in one change. Another node may have been told the same id
//! earlier. It never becomes a member, because the membership then has the id of another data directory.

use remex_model::{
    ClusterId, ClusterVersion, Error, ErrorCode, Member, MemberChange, Membership, NodeId,
};

use super::propose::{LeaderError, Proposer};
use super::version::raise_version;
use crate::disk::identity::{Identity, Phase};
use crate::membership::errors::internal_error;
use crate::membership::local::LocalNode;
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;

/// Returns whether the name of a pending member is its address as a URL.
pub(super) fn is_url_of(name: &str, address: &str) -> bool {
    name.split_once("://").is_some_and(|(_, rest)| rest == address)
}

/// Returns the pending member whose id is reserved for a new node.
pub(super) async fn find_reservation<'a>(
    local: &LocalNode,
    membership: &'a Membership,
    node: &Member,
) -> Option<&'a Member> {
    if node.is_pending() || membership.named(&node.name).is_some() {
        return None;
    }
    let members = membership.members().map(|(member, _)| member);
    let reservations: Vec<&Member> =
        members.filter(|it| it.is_pending() && is_url_of(&it.name, &it.peer_address)).collect();
    let is_same = |it: &&&Member| it.id == node.id || it.peer_address == node.peer_address;
    if let Some(reserved) = reservations.iter().find(is_same) {
        return Some(reserved);
    }
    // The node may spell its address in another way.
    for reserved in reservations {
        let found = local.describe_node(&reserved.peer_address).await;
        if found.is_ok_and(|found| found.member.incarnation == node.incarnation) {
            return Some(reserved);
        }
    }
    None
}

/// Adds a node under a reserved id. Returns `None` if the node must keep its own id, because it has data, or because it
/// or a member runs an earlier release.
pub(super) async fn add_as(
    local: &LocalNode,
    proposer: &Proposer<'_>,
    id: NodeId,
    node: &Member,
) -> Result<Option<Member>, LeaderError> {
    node.check_texts()?;
    let cluster = &proposer.replica.cluster;
    if node.id != id {
        match raise_version(proposer, ClusterVersion::LARGE_LEASES).await {
            Err(LeaderError::Error(_)) => return Ok(None),
            raised => raised?,
        }
        let request = PeerRequest::TakeId { cluster: cluster.id, id };
        let (handshake, address) = (local.handshake(), &node.peer_address);
        let limit = local.timeouts.request;
        let sent = send_request(&local.security, &handshake, address, None, &request, limit);
        if !matches!(sent.await, Ok((_, PeerResponse::Accepted))) {
            return Ok(None);
        }
    }
    let member = Member { id, ..node.clone() };
    let added = proposer.propose(vec![MemberChange::Add(member.clone())]).await;
    // The node may ask to join while the leader invites it. Then one of the two changes fails.
    if cluster.membership().get(id).is_none_or(|(it, _)| it.incarnation != node.incarnation) {
        added?;
    }
    Ok(Some(member))
}

/// Takes the id of the pending learner that an administrator has added for this node.
pub(crate) fn handle_reserved_id(
    local: &LocalNode,
    from: &Handshake,
    cluster: ClusterId,
    id: NodeId,
) -> Result<PeerResponse, Error> {
    let mut identity = local.identity.lock();
    let is_new = identity.phase == Phase::Fresh && !identity.has_log;
    if from.cluster != Some(cluster) || id.get() == 0 || !(is_new || identity.id == id) {
        return Err(Error::new(ErrorCode::Conflict, "only a new node can take another id"));
    }
    let next = Identity { id, ..identity.clone() };
    identity.write(next).map_err(internal_error)?;
    Ok(PeerResponse::Accepted)
}
