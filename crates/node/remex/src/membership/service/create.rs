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

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use remex_model::{ClusterId, Member, NodeId};

use super::claim::Claim;
use super::discovery::{DiscoveryRound, Nodes, is_replaced};
use super::join::JoinProgress;
use super::{JoinedCluster, MembershipService, promise};
use crate::OpenError;
use crate::disk::identity::Phase;
use crate::disk::random;
use crate::peers::protocol::client::{RequestError, send_request};
use crate::peers::protocol::request::{PeerRequest, PeerResponse};
use crate::unpoisoned::lock;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_service::create";

/// Number of attempts to join under the reserved node id that may fail because too few members respond. After
/// them, the node joins as a new member.
const UNPROVEN_MAX: usize = 30;

impl MembershipService {
    /// Contacts all listed nodes once, and then creates a cluster, joins one or waits.
    pub(super) async fn try_create_or_join(
        &self,
        addresses: &[String],
        expect: usize,
        progress: &mut JoinProgress,
    ) -> Result<(), OpenError> {
        let round = self.contact_listed_nodes(addresses).await;
        let (local, nodes) = (self.local_member().id, &round.nodes);
        let others = other_clusters(nodes, local);
        let fresh = nodes.get(&local).is_some_and(|(_, phase)| *phase == Phase::Fresh);
        if fresh && created_cluster_with(nodes, local).is_none() {
            check_unique_names(nodes, local)?;
            if let Some(&only) = others.first().filter(|_| others.len() == 1) {
                return self.join_existing(&round, only, expect, progress).await;
            }
            self.publish_join_problem(describe_connected_nodes(&round, expect, &others), progress);
            if !others.is_empty() {
                return Ok(());
            }
        }
        self.continue_creation(&round, expect).await?;
        if let Some(text) = promise::describe_missing_nodes(&round, &self.phase()) {
            self.publish_join_problem(text, progress);
        }
        Ok(())
    }

    /// Publishes why the node has not joined a cluster. Logs the reason if it has changed.
    fn publish_join_problem(&self, text: String, progress: &mut JoinProgress) {
        let text = self.set_join_problem(&text);
        if text != progress.logged_reason {
            tracing::info!(target: LOG_TARGET, "{text}");
            progress.logged_reason = text;
        }
    }

    /// Joins an existing cluster under the id that it has reserved for this node, or as a new member.
    async fn join_existing(
        &self,
        round: &DiscoveryRound,
        cluster: ClusterId,
        expect: usize,
        progress: &mut JoinProgress,
    ) -> Result<(), OpenError> {
        // Fewer nodes than listed can create a cluster (`expect`) only at its first start.
        if expect < round.nodes_by_address.len()
            && !progress.refused
            && let Some(id) = round.reserved(cluster, self.local_member().id)
        {
            match self.claim(round, cluster, id).await? {
                Claim::Accepted | Claim::Undecided => return Ok(()),
                Claim::Refused => progress.refused = true,
                // Too few members have confirmed the reserved id of this node. More of them may respond to
                // the next request.
                Claim::Unproven if progress.unproven_rounds < UNPROVEN_MAX => {
                    progress.unproven_rounds += 1;
                    return Ok(());
                }
                Claim::Unproven => {}
            }
        }
        // The node asks the members of the cluster to add it. Any member knows the address of the leader.
        let members = round.nodes.values().filter(|(_, phase)| phase.cluster() == Some(cluster));
        let addresses: Vec<String> =
            members.map(|(member, _)| member.peer_address.clone()).collect();
        self.request_join(addresses.iter(), Some(cluster), &Phase::Fresh, progress).await
    }

    /// Carries out the next step to create a cluster from the nodes in the `--join` list.
    pub(super) async fn continue_creation(
        &self,
        round: &DiscoveryRound,
        expect: usize,
    ) -> Result<(), OpenError> {
        let (local, nodes) = (self.local_member().id, &round.nodes);
        if let Some(joined_cluster) = created_cluster_with(nodes, local) {
            let phase = Phase::Member {
                cluster: joined_cluster.cluster,
                initial_members: joined_cluster.members,
            };
            let mut identity = lock(&self.identity);
            return match identity.phase {
                Phase::Fresh | Phase::Promised { .. } => self.set_phase(&mut identity, phase),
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
                    return self.set_phase_if(phase, Phase::Fresh).map(|_| ());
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
                        "this node did not respond at any address in the --join list; waiting until \
                         another node creates the cluster"
                    );
                    return Ok(());
                };
                let members = [new_nodes, pending].concat();
                let cluster = ClusterId(random::id()?);
                let promise = Phase::Promised { cluster, creator: local, members: members.clone() };
                match self.set_phase_if(&Phase::Fresh, promise)? {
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
        let local = self.local_member().id;
        let promised = Phase::Promised { cluster, creator: local, members: members.clone() };
        let (pending, running): (Vec<&Member>, Vec<&Member>) =
            members.iter().partition(|member| member.is_pending());
        let others = || running.iter().copied().filter(|member| member.id != local);
        for member in others() {
            let request = PeerRequest::Promise { cluster, members: members.clone() };
            let reason = match self.send_to_member(member, request).await {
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
        if !self.set_phase_if(&promised, phase)? {
            return Ok(());
        }
        self.ran_since_creation.store(true, Ordering::Relaxed);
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
            drop(self.send_to_member(member, request).await);
        }
        Ok(())
    }

    /// Cancels the creation of the cluster. Tells all nodes that have promised to join it.
    async fn cancel_creation(
        &self,
        cluster: ClusterId,
        members: &[Member],
    ) -> Result<(), OpenError> {
        let local = self.local_member().id;
        for member in members.iter().filter(|member| member.id != local && !member.is_pending()) {
            // A node that misses the message `Release` finds out by itself that the creation was cancelled.
            drop(self.send_to_member(member, PeerRequest::Release { cluster }).await);
        }
        let promised = Phase::Promised { cluster, creator: local, members: members.to_vec() };
        self.set_phase_if(&promised, Phase::Fresh).map(|_| ())
    }

    /// Sends a request to a member, and checks that the response comes from that member.
    async fn send_to_member(
        &self,
        member: &Member,
        request: PeerRequest,
    ) -> Result<PeerResponse, RequestError> {
        let (address, limit) = (&member.peer_address, self.timeouts.request);
        Ok(send_request(&self.security, &self.handshake(), address, Some(member), &request, limit)
            .await?
            .1)
    }
}

/// Returns a cluster that one of these nodes belongs to, and whose initial members include this node.
fn created_cluster_with(nodes: &Nodes, local: NodeId) -> Option<JoinedCluster> {
    let joined_cluster = nodes.values().filter_map(|(_, phase)| JoinedCluster::of(phase));
    joined_cluster
        .into_iter()
        .find(|joined_cluster| joined_cluster.members.iter().any(|member| member.id == local))
}

/// Returns an error if two new nodes have the same name.
fn check_unique_names(nodes: &Nodes, local: NodeId) -> Result<(), OpenError> {
    let new = || nodes.values().filter(|(_, phase)| *phase == Phase::Fresh);
    let Some((own, _)) = nodes.get(&local) else { return Ok(()) };
    match new().find(|(other, _)| other.id != local && other.name == own.name) {
        Some((other, _)) => Err(OpenError::Identity(format!(
            "this node ({}) and the node at {} are both called {}: give each node its own --name",
            own.peer_address, other.peer_address, own.name
        ))),
        None => Ok(()),
    }
}

/// Returns the clusters of the other nodes.
fn other_clusters(nodes: &Nodes, local: NodeId) -> Vec<ClusterId> {
    let others = nodes.iter().filter(|(id, _)| **id != local);
    let clusters: BTreeSet<_> = others.filter_map(|(_, (_, phase))| phase.cluster()).collect();
    clusters.into_iter().collect()
}

/// Describes which nodes are connected, which ones are missing, and what the operator can do.
fn describe_connected_nodes(round: &DiscoveryRound, expect: usize, others: &[ClusterId]) -> String {
    if others.len() > 1 {
        let ids: Vec<String> = others.iter().map(ClusterId::to_string).collect();
        return format!(
            "the nodes of the --join list belong to different clusters ({}); list only nodes of \
             the cluster that this node should join",
            ids.join(", ")
        );
    }
    let names: Vec<&str> = round.nodes.values().map(|(member, _)| member.name.as_str()).collect();
    let count = names.len().min(expect);
    let mut text = format!("{count} of {expect} expected nodes run ({})", names.join(", "));
    for (reason, addresses) in &round.wrong_addresses {
        text.push_str(&format!(
            "; wrong addresses in the --join list: {}: {reason}",
            addresses.join(", ")
        ));
    }
    let is_mistaken =
        |address: &String| round.wrong_addresses.values().flatten().any(|it| it == address);
    let silent: Vec<&str> = round
        .nodes_by_address
        .iter()
        .filter(|(address, node)| node.is_none() && !is_mistaken(address))
        .map(|(address, _)| address.as_str())
        .collect();
    if !silent.is_empty() {
        let silent = silent.join(", ");
        text.push_str(&format!("; start the nodes at {silent} with the same --join list"));
    }
    text
}
