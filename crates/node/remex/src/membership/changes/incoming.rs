//! Checks the requests that other nodes send to this node as the leader.

use std::time::{Duration, Instant};

use remex_consensus::Role;
use remex_input::shell::quoted;
use remex_model::{Caller, ClusterId, Context, Error, ErrorCode, Member, Membership};

use super::add::Admission;
use super::decide::check_quorum_without;
use super::find_leader;
use super::leading::run_as_leader;
use super::propose::{LeaderError, Proposer};
use super::reservation::find_reservation;
use crate::config::timeouts::JOIN_MAX;
use crate::membership::local::{LocalNode, RunningReplica};
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::LeaderRequest;
use crate::peers::protocol::response::PeerResponse;

/// Longest time that the leader works on a forwarded request.
const TTL_MAX: Duration = Duration::from_secs(600);

/// Carries out a request that a member has forwarded to this node as the leader.
pub(crate) async fn handle_leader_request(
    local: &LocalNode,
    from: &Handshake,
    request: LeaderRequest,
    ttl_ms: u64,
) -> Result<PeerResponse, LeaderError> {
    let deadline = Instant::now() + Duration::from_millis(ttl_ms).min(TTL_MAX);
    let replica = local.require_replica()?;
    let membership = replica.cluster.membership();
    // A voter that has just joined under its reserved id is still pending in the membership.
    let known = match membership.get(from.node.id) {
        Some((member, _)) if member.is_pending() => local
            .identity
            .claims()
            .iter()
            .find(|claim| claim.id == member.id)
            .map(|it| it.incarnation),
        found => found.map(|(member, _)| member.incarnation),
    };
    if from.cluster != Some(replica.cluster.id) || known != Some(from.node.incarnation) {
        let text = format!("{from} is not a member of cluster {}", replica.cluster.id);
        return Err(Error::new(ErrorCode::Conflict, text).into());
    }
    let context = Context { caller: Caller::Peer(from.node.id), ..Context::until(deadline) };
    if replica.cluster.status.values().leadership.role != Role::Leader {
        return Err(LeaderError::LeaderChanged { may_be_applied: false });
    }
    run_as_leader(local, &replica, &context, request).await
}

/// Handles the request of a node that wants to join the cluster.
pub(crate) async fn handle_join(
    local: &LocalNode,
    from: &Handshake,
    member: Member,
    cluster: Option<ClusterId>,
    refuses_removed_members: bool,
) -> Result<PeerResponse, LeaderError> {
    let replica = local.require_replica().map_err(|error| Error { hint: None, ..error })?;
    let own_cluster = replica.cluster.id;
    if let Some(other) = cluster.filter(|cluster| *cluster != own_cluster) {
        let text = format!(
            "this node belongs to cluster {own_cluster}, not to {other}; to join it, the new \
             node needs an empty data directory, so move its data away, and make sure that its \
             command lists a member of this cluster to join"
        );
        return Err(Error::new(ErrorCode::Conflict, text).into());
    }
    let version = replica.cluster.membership().version();
    let supported = replica.cluster.handshake().check_support(from, version);
    supported.map_err(|refusal| Error::new(ErrorCode::Conflict, refusal.reason))?;
    if let Some(elsewhere) = address_of_leader(&replica)? {
        return Ok(elsewhere);
    }
    if refuses_removed_members {
        check_not_removed(local, &replica.cluster.membership(), &member).await?;
    }
    let proposer = Proposer::new(&replica, Instant::now() + JOIN_MAX);
    Admission::new(local, proposer).add_member(member).await?;
    Ok(PeerResponse::Joined { cluster: own_cluster })
}

/// Refuses the node of a removed member until an operator has added it again. A supervisor may have restarted it with an
/// empty directory, and would take away a voter when it stops the node permanently.
async fn check_not_removed(
    local: &LocalNode,
    membership: &Membership,
    node: &Member,
) -> Result<(), Error> {
    let Member { name, peer_address, .. } = node;
    // An initial member has its address as its name until it starts.
    let never_started =
        membership.named(name).is_none() && membership.is_name_removed(peer_address);
    let is_removed = membership.is_name_removed(name) || never_started;
    if !is_removed || find_reservation(local, membership, node).await.is_some() {
        return Ok(());
    }
    let scheme = if local.security.tls.is_some() { "https" } else { "http" };
    let url = quoted(&format!("{scheme}://{peer_address}"));
    let hint =
        format!("to add it again, run: etcdctl member add {} --peer-urls {url}", quoted(name));
    Err(Error::new(ErrorCode::Conflict, format!("{name} was removed from the cluster")).hint(hint))
}

/// Handles the question of a member that has lost its log: do the other members have a quorum without it
/// that has stored all committed entries?
pub(crate) fn handle_leave_for_repair(
    local: &LocalNode,
    from: &Handshake,
) -> Result<PeerResponse, Error> {
    let replica = local.require_replica()?;
    let own_cluster = replica.cluster.id;
    if from.cluster != Some(own_cluster) {
        return Err(Error::new(
            ErrorCode::Conflict,
            format!("{from} does not belong to cluster {own_cluster}"),
        ));
    }
    if let Some(elsewhere) = address_of_leader(&replica)? {
        return Ok(elsewhere);
    }
    let progress = replica.cluster.status.values().progress;
    check_quorum_without(&replica.cluster.membership(), &from.node, &progress)?;
    Ok(PeerResponse::Accepted)
}

/// Returns a response with the leader's address. Returns `None` if this node is the leader.
fn address_of_leader(replica: &RunningReplica) -> Result<Option<PeerResponse>, Error> {
    let Some(leader) = find_leader(replica) else {
        let text = format!("cluster {} has no leader at the moment", replica.cluster.id);
        return Err(Error::new(ErrorCode::NotReady, text).retry_after(1000));
    };
    let is_remote = leader.id != replica.cluster.local_member.id;
    Ok(is_remote.then_some(PeerResponse::Address { address: leader.peer_address }))
}
