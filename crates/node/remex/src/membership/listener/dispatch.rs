//! Passes each request of another node to the part that handles it.

use std::pin::pin;
use std::sync::Weak;

use bytes::Bytes;
use remex_input::hint::Reader;
use remex_model::{ClusterId, Error, ErrorCode, NodeId};

use super::adoption;
use crate::membership::changes::incoming::{
    handle_join, handle_leader_request, handle_leave_for_repair,
};
use crate::membership::changes::naming::handle_offered_name;
use crate::membership::changes::propose::LeaderError;
use crate::membership::changes::reservation::handle_reserved_id;
use crate::membership::joining::promise::handle_creator_request;
use crate::membership::local::LocalNode;
use crate::membership::parts::MembershipParts;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;

/// Handles the request of another node.
pub(crate) async fn handle_request(
    parts: &MembershipParts,
    from: &Handshake,
    request: PeerRequest,
) -> PeerResponse {
    match dispatch(parts, from, request).await {
        Ok(answer) => answer,
        Err(LeaderError::Error(error)) => PeerResponse::Error(error),
        Err(LeaderError::LeaderChanged { may_be_applied }) => {
            // This node does not forward the request to the new leader. The node that sent the request
            // finds the new leader itself.
            let mut error = Error::new(ErrorCode::NoLeader, "another node became the leader");
            error = error.retry_after(100);
            PeerResponse::Error(if may_be_applied { error.effect_unknown() } else { error })
        }
    }
}

async fn dispatch(
    parts: &MembershipParts,
    from: &Handshake,
    request: PeerRequest,
) -> Result<PeerResponse, LeaderError> {
    let MembershipParts { local, claims, .. } = parts;
    // The other node shows a refusal to its operator, who may use another command line.
    let operator = Reader::Operator(from.front_end);
    Ok(match request {
        PeerRequest::Describe => local.describe().await,
        PeerRequest::Promise { .. } | PeerRequest::Release { .. } | PeerRequest::Created { .. } => {
            handle_creator_request(local, claims, &from.node, request)?
        }
        PeerRequest::Join { member, cluster } => {
            let joining = handle_join(local, from, member, cluster, parts.refuses_removed_members);
            operator.scope(pin!(joining)).await?
        }
        PeerRequest::Invite { cluster } => parts.invitations.handle(from, cluster).await?,
        PeerRequest::Lead { request, ttl_ms } => {
            operator.scope(pin!(handle_leader_request(local, from, request, ttl_ms))).await?
        }
        PeerRequest::Adopt | PeerRequest::Compare(_) => adoption::confirm(local, from)?,
        PeerRequest::Comparison => adoption::send_comparison(local, from).await?,
        PeerRequest::FirstState => adoption::send_first_state(local, from).await?,
        PeerRequest::AdoptedChanges { after, through } => {
            adoption::send_changes(local, from, after, through).await?
        }
        PeerRequest::Ca(request) => parts.certificates.handle_forwarded(from, request)?,
        PeerRequest::Report { since } => report(parts, from, since)?,
        PeerRequest::Renew(proposals) => renew(parts, from, proposals).await?,
        PeerRequest::LeaveForRepair => handle_leave_for_repair(local, from)?,
        PeerRequest::Claim { cluster, id } => claims.handle(from, cluster, id).await?,
        PeerRequest::CompareJoinLists { cluster } => {
            parts.conflicts.handle_join_list_comparison(from, cluster).await?
        }
        PeerRequest::Locate { cluster, id } => locate(local, from, cluster, id)?,
        PeerRequest::TakeId { cluster, id } => handle_reserved_id(local, from, cluster, id)?,
        PeerRequest::TakeName { name } => handle_offered_name(local, from, name)?,
        PeerRequest::Replaces { cluster, old } => parts.replacement.report(from, cluster, old),
    })
}

async fn renew(
    parts: &MembershipParts,
    from: &Handshake,
    proposals: Vec<Bytes>,
) -> Result<PeerResponse, Error> {
    let Some(renewer) = parts.renewer.get().and_then(Weak::upgrade) else {
        return Err(Error::new(ErrorCode::NotReady, "this node is starting or stopping"));
    };
    renewer.renew_for(from, proposals).await.map(PeerResponse::Renewed)
}

fn report(parts: &MembershipParts, from: &Handshake, since: u64) -> Result<PeerResponse, Error> {
    let source = parts.report_source.get().and_then(Weak::upgrade);
    let report = source.and_then(|source| source.report_for(from, since));
    let refusal = || Error::new(ErrorCode::Conflict, format!("{from} is not a member"));
    report.map(PeerResponse::Report).ok_or_else(refusal)
}

/// Returns the address of a member that is connected to this node, for a member that searches for it. See
/// [`crate::peers::connections`].
fn locate(
    local: &LocalNode,
    from: &Handshake,
    cluster: ClusterId,
    id: NodeId,
) -> Result<PeerResponse, Error> {
    let replica = local.running_replica().filter(|it| it.cluster.id == cluster);
    let Some(replica) = replica.filter(|_| from.cluster == Some(cluster)) else {
        let text = format!("this node does not belong to cluster {cluster}");
        return Err(Error::new(ErrorCode::Conflict, text));
    };
    match replica.cluster.peers().get(&id).filter(|peer| replica.cluster.is_alive(peer)) {
        Some(peer) => Ok(PeerResponse::Address { address: peer.info().member.peer_address }),
        None => {
            let text = format!("node {id} is not connected");
            Err(Error::new(ErrorCode::MemberNotFound, text))
        }
    }
}
