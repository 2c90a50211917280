//! Creates a cluster from several new nodes with the same `--join` list. The nodes can start in any order,
//! and exactly one of them creates the cluster.
//!
//! # Why the nodes never create two clusters
//!
//! Once enough nodes are connected, the node with the lowest id becomes the creator. It asks all others for a
//! promise to join its cluster. Each node stores its promise on disk, and gives only one at a time. The
//! creator creates the cluster only after all of them have promised.
//!
//! A new cluster needs the promises of more than half of the nodes in the `--join` list. Two majorities
//! always have a node in common, and each node promises to join only one cluster. So the nodes create only
//! one cluster.
//!
//! If a node does not respond, the creator of the cluster starts again without it, once enough other nodes
//! have responded. The module [`super::promise`] describes when the promise of a node to join the cluster
//! ends.
//!
//! # Who votes
//!
//! All listed nodes are voters from the first log entry on. If a listed node does not run yet, the cluster
//! reserves an id for its address. The node joins under this id when it starts ([`super::claim`]). So the
//! cluster tolerates the loss of a minority of the list from the first write on.
//!
//! If a cluster exists and has not reserved an id for a new node, the node joins as a new member.

use std::sync::Arc;

use remex_input::hint::Hint::JoinList;
use remex_model::{ClusterId, Member, NodeId};

use super::claim::Claims;
use super::discovery::{DiscoveryRound, Nodes, is_replaced};
use super::promise;
use crate::OpenError;
use crate::disk::identity::Phase;
use crate::disk::random;
use crate::membership::identity::JoinedCluster;
use crate::membership::local::LocalNode;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_service::create";

#[derive(Debug)]
pub(crate) struct Creator {
    local: Arc<LocalNode>,
    claims: Arc<Claims>,
}

impl Creator {
    pub(crate) fn new(local: Arc<LocalNode>, claims: Arc<Claims>) -> Self {
        Self { local, claims }
    }

    /// Does nothing if another node has brought this one into a cluster in the meantime.
    pub(crate) fn create_single_node_cluster(&self) -> Result<(), OpenError> {
        let cluster = ClusterId::of_new_cluster(random::id()?);
        let phase = Phase::Member { cluster, initial_members: vec![self.local.member()] };
        if self.local.identity.set_phase_if(&Phase::Fresh, phase)? {
            tracing::info!(target: "remex::node", %cluster, "created a cluster of one node");
        }
        Ok(())
    }

    /// Carries out the next step to create a cluster from the nodes in the `--join` list.
    pub(crate) async fn continue_creation(
        &self,
        round: &DiscoveryRound,
        expect: usize,
    ) -> Result<(), OpenError> {
        let (local, nodes) = (self.local.member().id, &round.nodes);
        if let Some(joined_cluster) = created_cluster_with(nodes, local) {
            let phase = Phase::Member {
                cluster: joined_cluster.cluster,
                initial_members: joined_cluster.members,
            };
            let mut identity = self.local.identity.lock();
            return match identity.phase {
                Phase::Fresh | Phase::Promised { .. } => identity.set_phase(phase),
                Phase::Member { .. } | Phase::Removed { .. } | Phase::Rejoining { .. } => Ok(()),
            };
        }
        // `nodes` contains the [`Phase`] that this node had when the other nodes responded. A request of
        // another node may have changed the current phase since.
        let Some((_, phase)) = nodes.get(&local) else { return Ok(()) };
        match phase.clone() {
            Phase::Member { .. } | Phase::Removed { .. } | Phase::Rejoining { .. } => Ok(()),
            Phase::Promised { cluster, creator, members } if creator == local => {
                if let Some(replaced) = members.iter().find(|member| is_replaced(nodes, member)) {
                    tracing::info!(
                        target: LOG_TARGET,
                        member = %replaced.name, "one of the listed nodes was replaced by a new node; trying again to create the cluster"
                    );
                    return self.cancel_creation(cluster, &members).await;
                }
                self.request_promises(cluster, members, expect).await
            }
            Phase::Promised { cluster, creator, members } => {
                if promise::has_ended(round, cluster, creator, &members) {
                    tracing::info!(
                        target: LOG_TARGET,
                        %cluster, "another node tried to create the cluster, but failed; trying again"
                    );
                    return self.local.identity.set_phase_if(phase, Phase::Fresh).map(|_| ());
                }
                Ok(())
            }
            Phase::Fresh => {
                let new_nodes: Vec<Member> = nodes
                    .values()
                    .filter(|(_, phase)| *phase == Phase::Fresh)
                    .map(|(member, _)| member.clone())
                    .collect();
                if new_nodes.len() < expect
                    || new_nodes.first().is_none_or(|first| first.id != local)
                {
                    return Ok(());
                }
                let Some(pending) = round.pending(&new_nodes, local)? else {
                    tracing::debug!(
                        target: LOG_TARGET,
                        "this node did not respond at any address in the {JoinList}; waiting \
                         until another node creates the cluster"
                    );
                    return Ok(());
                };
                let members = [new_nodes, pending].concat();
                let cluster = ClusterId::of_new_cluster(random::id()?);
                let promise = Phase::Promised { cluster, creator: local, members: members.clone() };
                match self.local.identity.set_phase_if(&Phase::Fresh, promise)? {
                    true => self.request_promises(cluster, members, expect).await,
                    false => Ok(()),
                }
            }
        }
    }

    /// Asks all other nodes for a promise, and creates the cluster if all of them agree. Starts again if a
    /// node refuses. Returns without a result if a node that is needed does not respond.
    async fn request_promises(
        &self,
        cluster: ClusterId,
        members: Vec<Member>,
        expect: usize,
    ) -> Result<(), OpenError> {
        let local = self.local.member().id;
        let promised = Phase::Promised { cluster, creator: local, members: members.clone() };
        let (pending, running): (Vec<&Member>, Vec<&Member>) =
            members.iter().partition(|member| member.is_pending());
        let others = || running.iter().copied().filter(|member| member.id != local);
        for member in others() {
            let request = PeerRequest::Promise { cluster, members: members.clone() };
            let reason = match self.local.send(member, &request, self.local.timeouts.request).await
            {
                Ok(PeerResponse::Accepted) => continue,
                Ok(PeerResponse::Error(error)) => error.detail,
                Err(error) if running.len() > expect => error.to_string(),
                Ok(_) | Err(_) => return Ok(()),
            };
            tracing::info!(
                target: LOG_TARGET,
                member = %member.name, %reason, "cannot create the cluster yet, still retrying"
            );
            return self.cancel_creation(cluster, &members).await;
        }
        let phase = Phase::Member { cluster, initial_members: members.clone() };
        if !self.local.identity.set_phase_if(&promised, phase)? {
            return Ok(());
        }
        self.claims.note_creation();
        let pending: Vec<&str> = pending.iter().map(|member| member.name.as_str()).collect();
        let not_started =
            (!pending.is_empty()).then(|| tracing::field::display(pending.join(", ")));
        tracing::info!(
            target: LOG_TARGET,
            %cluster, voters = members.len(), not_started, "created the cluster"
        );
        for member in others() {
            let request = PeerRequest::Created { cluster, members: members.clone() };
            // A node that misses the message `Created` finds out by itself that the cluster exists.
            drop(self.local.send(member, &request, self.local.timeouts.request).await);
        }
        Ok(())
    }

    /// Cancels the creation of the cluster. Tells all nodes that have promised to join it.
    async fn cancel_creation(
        &self,
        cluster: ClusterId,
        members: &[Member],
    ) -> Result<(), OpenError> {
        let local = self.local.member().id;
        for member in members.iter().filter(|member| member.id != local && !member.is_pending()) {
            // A node that misses the message `Release` finds out by itself that the creation was cancelled.
            drop(
                self.local
                    .send(member, &PeerRequest::Release { cluster }, self.local.timeouts.request)
                    .await,
            );
        }
        let promised = Phase::Promised { cluster, creator: local, members: members.to_vec() };
        self.local.identity.set_phase_if(&promised, Phase::Fresh).map(|_| ())
    }
}

/// Returns a cluster that one of these nodes belongs to, and whose initial members include this node.
pub(super) fn created_cluster_with(nodes: &Nodes, local: NodeId) -> Option<JoinedCluster> {
    let joined_cluster = nodes.values().filter_map(|(_, phase)| JoinedCluster::of(phase));
    joined_cluster
        .into_iter()
        .find(|joined_cluster| joined_cluster.members.iter().any(|member| member.id == local))
}
