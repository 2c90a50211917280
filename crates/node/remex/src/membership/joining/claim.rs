//! How a node joins under the id that the cluster has reserved for it.
//!
//! Nodes can create a cluster while some of the listed nodes do not run yet. The first log entry contains all
//! listed nodes as voters. The cluster reserves an id for the address of each node that does not run. When
//! such a node starts, it requests this id and joins as that voter.
//!
//! # Why two nodes never vote under one id
//!
//! Each member stores on disk which node has requested a reserved id first, and accepts no other node under
//! that id. A node sends its request to all initial members that it can reach, in the order of their ids. If
//! one of them refuses, the node gives its data directory a new random number, which makes the request
//! invalid. Then it joins as a new member instead. A node that lost its disk does the same.
//!
//! A member that was offline may not know that another node has already joined under the reserved id. So its
//! consent alone proves nothing. The request for the id succeeds if a majority of the initial members has
//! stored it. It also succeeds if one of them has run without interruption since the cluster was created,
//! because this member knows all earlier requests.
//!
//! If a node cannot join under its reserved id, it joins as a new member. Only a leader can add new members.
//!
//! Nodes can join under reserved ids only at the first start of the cluster, which the operator declares with
//! [`crate::Config::first_start`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use remex_model::{ClusterId, Error, ErrorCode, Incarnation, Member, NodeId, VotingRole};

use super::discovery::DiscoveryRound;
use crate::OpenError;
use crate::disk::identity::{Identity, Phase};
use crate::disk::peer_marks::PeerMarks;
use crate::disk::random;
use crate::membership::errors::internal_error;
use crate::membership::local::{LocalNode, RunningReplica};
use crate::peers::protocol::client::RequestError;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_service::claim";

/// The result when a node asks to join under the id that the cluster has reserved for it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// The node has joined as a voter, under the id that was reserved for it.
    Accepted,
    /// Another node has already joined under the reserved id, or the id was removed from the membership.
    Refused,
    /// A member is reachable, but did not respond to the request for the reserved node id. The node retries.
    Undecided,
    /// Too few members can prove that no other node has already joined under the reserved id.
    Unproven,
}

/// Asks the members to let this node join under `id`, which the cluster has reserved for it.
pub(crate) async fn claim_id(
    local: &LocalNode,
    round: &DiscoveryRound,
    cluster: ClusterId,
    id: NodeId,
) -> Result<Claim, OpenError> {
    let own = local.member();
    let belongs = |phase: &Phase| {
        matches!(phase, Phase::Member { .. } | Phase::Promised { .. })
            && phase.any_cluster() == Some(cluster)
    };
    let initial_members = round.initial_members(cluster);
    let is_first = |member: &Member| initial_members.iter().any(|initial| initial.id == member.id);
    let (mut noted, mut has_voucher) = (0, false);
    let members = round.nodes.values().filter(|(it, phase)| belongs(phase) && is_first(it));
    for (member, _) in members {
        let limit = local.timeouts.invitation;
        let request = PeerRequest::Claim { cluster, id };
        match local.send(member, &request, limit).await {
            Ok(PeerResponse::Accepted) => noted += 1,
            Ok(PeerResponse::Joined { .. }) => has_voucher = true,
            Ok(PeerResponse::Error(error)) if error.code == ErrorCode::Conflict => {
                tracing::info!(
                    target: LOG_TARGET,
                    member = %member.name, reason = %error.detail,
                    "another member refused the node id that the cluster had reserved for this \
                     node; joining under a new node id"
                );
                return reset_claim(local, &own).map(|()| Claim::Refused);
            }
            Ok(reply) => {
                tracing::debug!(
                    target: LOG_TARGET,
                    member = %member.name, ?reply, "a member has not yet confirmed the node id that the cluster reserved for this node; retrying"
                );
                return Ok(Claim::Undecided);
            }
            Err(error) => {
                tracing::debug!(
                    target: LOG_TARGET,
                    member = %member.name, reason = %error, "a member did not respond to the request for the node id that the cluster reserved for this node; retrying"
                );
                return Ok(Claim::Undecided);
            }
        }
    }
    if !has_voucher && 2 * noted <= initial_members.len() {
        return Ok(Claim::Unproven);
    }
    let mut identity = local.identity.lock();
    if identity.phase != Phase::Fresh || identity.incarnation != own.incarnation {
        return Ok(Claim::Undecided);
    }
    // The node stores the initial members of the cluster, because it needs the addresses of all other
    // voters.
    let phase = Phase::Member { cluster, initial_members: initial_members.to_vec() };
    let next = Identity { id, has_log: false, phase, claims: Vec::new(), ..identity.clone() };
    identity.write(next)?;
    tracing::info!(
        target: LOG_TARGET,
        %cluster, node = %id, "joined the cluster under the node id that the cluster had reserved for this node"
    );
    Ok(Claim::Accepted)
}

/// Gives this node a new node id, and its data directory a new random number. So all members ignore the
/// earlier request of this node for its reserved id.
fn reset_claim(local: &LocalNode, before: &Member) -> Result<(), OpenError> {
    let (id, incarnation) = (NodeId(random::id()?), Incarnation(random::id()?));
    let mut identity = local.identity.lock();
    if identity.phase != Phase::Fresh || identity.incarnation != before.incarnation {
        return Ok(());
    }
    let next = Identity { id, incarnation, ..identity.clone() };
    identity.write(next)
}

/// Decides on a member which node gets a reserved id.
#[derive(Debug)]
pub(crate) struct Claims {
    local: Arc<LocalNode>,
    /// Whether this process has run without interruption since the cluster was created. Then it knows every
    /// node that has joined under an id that the cluster had reserved for it.
    ran_since_creation: AtomicBool,
}

impl Claims {
    pub(crate) fn new(local: Arc<LocalNode>) -> Self {
        Self { local, ran_since_creation: AtomicBool::default() }
    }

    /// Notes that this process takes part in the creation of the cluster.
    pub(super) fn note_creation(&self) {
        self.ran_since_creation.store(true, Ordering::Relaxed);
    }

    /// Handles the request of a node to join under the id that the cluster has reserved for it.
    pub(crate) async fn handle(
        &self,
        from: &Handshake,
        cluster: ClusterId,
        id: NodeId,
    ) -> Result<PeerResponse, Error> {
        let conflict = |reason: String| Error::new(ErrorCode::Conflict, reason);
        let pending = self.claimable(&from.node, cluster, id).map_err(conflict)?;
        let found = self.check_address(&from.node, &pending.peer_address).await?;
        if !self.record_claim(Member { id, ..found }).map_err(internal_error)? {
            return Err(conflict(format!("another node already uses the node id {id}")));
        }
        Ok(match self.ran_since_creation.load(Ordering::Relaxed) {
            true => PeerResponse::Joined { cluster },
            false => PeerResponse::Accepted,
        })
    }

    /// Checks that the node responds at `address`, for which the cluster has reserved a node id. Two nodes
    /// may announce the same address, but only one of them can listen on it. Returns the member data that the
    /// node sends from there.
    async fn check_address(&self, node: &Member, address: &str) -> Result<Member, Error> {
        let absent = |error: RequestError| Error::new(ErrorCode::NotReady, error.to_string());
        let found = self.local.describe_node(address).await.map_err(absent)?.member;
        if found.incarnation == node.incarnation {
            return found.check_texts().map(|()| found);
        }
        let text = format!("the node at {address} is {}, not {}", found.name, node.name);
        Err(Error::new(ErrorCode::Conflict, text))
    }

    /// Returns the voter `id`, which was added before its node started. Returns an error message if `node`
    /// may not join as this voter.
    fn claimable(&self, node: &Member, cluster: ClusterId, id: NodeId) -> Result<Member, String> {
        let initial_members = match self.local.identity.phase() {
            Phase::Member { cluster: own_cluster, initial_members } if own_cluster == cluster => {
                initial_members
            }
            Phase::Promised { cluster: own_cluster, members, .. } if own_cluster == cluster => {
                members
            }
            _ => {
                return Err(format!("this node is not a member of cluster {cluster}"));
            }
        };
        let membership = match self.local.running_replica() {
            Some(replica) => replica.cluster.membership(),
            None => PeerMarks::read(&self.local.directory).membership,
        };
        let member = match membership.get(id) {
            Some((member, VotingRole::Voter)) => Some(member),
            Some(_) => None,
            // This node has never run its replica, so only the initial members are known.
            None if membership.is_empty() => initial_members.iter().find(|member| member.id == id),
            None => None,
        };
        if let Some((name_taken, _)) = membership.named(&node.name).filter(|(it, _)| it.id != id) {
            return Err(format!(
                "the cluster already has another member with the name {}",
                name_taken.name
            ));
        }
        // A node may request its reserved id again after it has joined under this id.
        let pending = member.filter(|it| it.is_pending() || it.incarnation == node.incarnation);
        pending.cloned().ok_or_else(|| {
            format!("cluster {cluster} has no member with the id {id} that has not started yet")
        })
    }

    /// When a node connects that has joined under its reserved id, stores this on disk. The node may have
    /// requested the id only from other members.
    pub(crate) async fn record_claim_of_peer(
        &self,
        replica: &RunningReplica,
        remote: &Handshake,
    ) -> Result<(), Error> {
        let membership = replica.cluster.membership();
        let pending = membership.get(remote.node.id).filter(|(_, part)| *part == VotingRole::Voter);
        let Some((pending, _)) = pending.filter(|(member, _)| member.is_pending()) else {
            return Ok(());
        };
        let is_noted = self.local.identity.claims().iter().any(|claim| claim.id == remote.node.id);
        if is_noted || remote.cluster != Some(replica.cluster.id) || remote.node.is_pending() {
            // If another node has already joined under the reserved id, [`crate::peers::cluster::Cluster::admit`]
            // refuses the connection.
            return Ok(());
        }
        let found = self.check_address(&remote.node, &pending.peer_address).await?;
        self.record_claim(Member { id: remote.node.id, ..found }).map(drop).map_err(internal_error)
    }

    /// Stores on disk that `member` joins under its reserved id. Returns false if another node has already
    /// joined under this id. The identity drops its claims when this node joins another cluster.
    fn record_claim(&self, member: Member) -> Result<bool, OpenError> {
        let mut identity = self.local.identity.lock();
        if let Some(first) = identity.claims.iter().find(|claim| claim.id == member.id) {
            return Ok(first.incarnation == member.incarnation);
        }
        let mut claims = identity.claims.clone();
        claims.push(member);
        let next = Identity { claims: claims.clone(), ..identity.clone() };
        identity.write(next)?;
        if let Some(replica) = self.local.running_replica() {
            replica.cluster.add_claims(&claims);
        }
        Ok(true)
    }
}
