//! The promise of a node to become a member of a new cluster, which another node creates.
//!
//! A node stores its promise to join a new cluster on disk. It gives no other promise until the creator
//! creates the cluster or cancels the creation. A creator that lost its disk does neither. Then the promise
//! ends once all planned members have responded, and none of them belongs to the cluster. No data can be
//! lost, because the creator alone has no quorum.

use remex_model::{ClusterId, Error, ErrorCode, Member, NodeId};

use super::claim::Claims;
use super::discovery::{DiscoveryRound, is_replaced};
use crate::disk::identity::Phase;
use crate::membership::errors::internal_error;
use crate::membership::local::LocalNode;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;

/// Handles the requests of a node that creates a cluster.
pub(crate) fn handle_creator_request(
    local: &LocalNode,
    claims: &Claims,
    from: &Member,
    request: PeerRequest,
) -> Result<PeerResponse, Error> {
    let conflict = |text: String| Err(Error::new(ErrorCode::Conflict, text));
    let mut identity = local.identity.lock();
    let next = match (request, identity.phase.clone()) {
        (PeerRequest::Promise { cluster, members }, Phase::Fresh) => {
            if !members.iter().any(|member| member.id == identity.id) {
                return conflict("the list of members does not contain this node".to_owned());
            }
            // This process has started before the cluster is created. So it will know every node that
            // joins under an id that the cluster has reserved for it.
            claims.note_creation();
            Phase::Promised { cluster, creator: from.id, members }
        }
        (
            PeerRequest::Promise { cluster, .. },
            Phase::Promised { cluster: own_cluster, creator, .. },
        ) => {
            if own_cluster == cluster && creator == from.id {
                return Ok(PeerResponse::Accepted);
            }
            return conflict(format!(
                "this node has already promised to join the cluster of \
                node {creator}"
            ));
        }
        (
            PeerRequest::Release { cluster },
            Phase::Promised { cluster: own_cluster, creator, .. },
        ) if own_cluster == cluster && creator == from.id => Phase::Fresh,
        (
            PeerRequest::Created { cluster, members },
            Phase::Promised { cluster: own_cluster, creator, .. },
        ) if own_cluster == cluster && creator == from.id => {
            Phase::Member { cluster, initial_members: members }
        }
        (
            PeerRequest::Created { cluster, .. } | PeerRequest::Promise { cluster, .. },
            Phase::Member { cluster: own_cluster, .. }
            | Phase::Removed { cluster: own_cluster }
            | Phase::Rejoining { cluster: own_cluster, .. },
        ) => {
            if own_cluster == cluster {
                return Ok(PeerResponse::Accepted);
            }
            return conflict(format!("this node already belongs to cluster {own_cluster}"));
        }
        (PeerRequest::Release { .. }, _) => return Ok(PeerResponse::Accepted),
        _ => return conflict("this node has not promised to join the cluster".to_owned()),
    };
    identity.set_phase(next).map_err(internal_error)?;
    Ok(PeerResponse::Accepted)
}

/// This node has promised the node `creator` to join its new cluster. Returns whether `creator` can no longer
/// create that cluster, so that this node can join another one.
pub(super) fn has_ended(
    round: &DiscoveryRound,
    cluster: ClusterId,
    creator: NodeId,
    members: &[Member],
) -> bool {
    if let Some((_, phase)) = round.nodes.get(&creator) {
        // The creator has cancelled the creation, or has created another cluster.
        return phase.any_cluster() != Some(cluster);
    }
    let is_lost =
        members.iter().any(|member| member.id == creator && is_replaced(&round.nodes, member));
    let is_member = |phase: &Phase| {
        !matches!(phase, Phase::Promised { .. }) && phase.any_cluster() == Some(cluster)
    };
    is_lost
        && members.iter().all(|member| round.has_answered(member))
        && !round.nodes.values().any(|(_, phase)| is_member(phase))
}

/// Describes why a node still waits for a cluster that it has promised to join, although the node that
/// creates it does not respond. The text names the nodes that must start.
pub(crate) fn describe_missing_nodes(round: &DiscoveryRound, phase: &Phase) -> Option<String> {
    let Phase::Promised { cluster, creator, members } = phase else { return None };
    let creator = members.iter().find(|member| member.id == *creator)?;
    if round.nodes.contains_key(&creator.id) {
        return None;
    }
    let silent = members.iter().filter(|member| !round.has_answered(member));
    let silent: Vec<&str> = silent.map(|member| member.peer_address.as_str()).collect();
    Some(format!(
        "{} ({}) has started to create cluster {cluster}, but does not respond; start the nodes \
         at {}",
        creator.name,
        creator.peer_address,
        silent.join(", ")
    ))
}
