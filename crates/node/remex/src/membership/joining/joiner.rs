//! Decides how this node enters a cluster, and repeats the attempts until it is a member.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use remex_input::hint::Hint::JoinList;
use remex_input::hint::NodeOption::Name;
use remex_model::{ClusterId, NodeId};

use super::applicant::Applicant;
use super::claim::{Claim, Claims, claim_id};
use super::create::{Creator, created_cluster_with};
use super::discovery::{DiscoveryRound, Nodes, contact_listed_nodes};
use super::invitation::Invitations;
use super::problem::JoinProblem;
use super::promise;
use crate::disk::identity::Phase;
use crate::membership::errors::removed_error;
use crate::membership::former_cluster::wait_for_former_peers;
use crate::membership::identity::JoinedCluster;
use crate::membership::local::LocalNode;
use crate::{Config, OpenError};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_service::create";

/// Pause between two attempts to join a cluster.
const PAUSE: Duration = Duration::from_millis(500);

/// Pause between two attempts to create a cluster, or to join the cluster of the listed nodes.
const CREATE_PAUSE: Duration = Duration::from_millis(100);

/// Pause of a node that waits until a member adds it. The request of that member ends the pause.
const FOREVER: Duration = Duration::from_secs(3600);

/// Number of attempts to join under the reserved node id that may fail because too few members respond. After
/// them, the node joins as a new member.
const UNPROVEN_MAX: usize = 30;

#[derive(Debug)]
pub(crate) struct Joiner {
    local: Arc<LocalNode>,
    invitations: Arc<Invitations>,
    pub(crate) creator: Creator,
    pub(crate) problem: JoinProblem,
}

/// The earlier attempts of one call of [`Joiner::enter_cluster`].
struct JoinProgress<'a> {
    applicant: Applicant<'a>,
    /// Whether another node has joined under the id that was reserved for this node.
    refused: bool,
    /// Number of attempts to join under the reserved node id that failed because too few members responded.
    unproven_rounds: usize,
    /// The listed addresses whose last response came from a member of a cluster.
    member_addresses: BTreeSet<String>,
}

impl JoinProgress<'_> {
    fn note_members(&mut self, round: &DiscoveryRound) {
        for (address, id) in &round.nodes_by_address {
            let Some(id) = id else { continue };
            if matches!(round.nodes.get(id), Some((_, Phase::Member { .. }))) {
                self.member_addresses.insert(address.clone());
            } else {
                self.member_addresses.remove(address);
            }
        }
    }
}

impl Joiner {
    pub(crate) fn new(
        local: Arc<LocalNode>,
        invitations: Arc<Invitations>,
        claims: Arc<Claims>,
        config: &Config,
    ) -> Self {
        let creator = Creator::new(Arc::clone(&local), claims);
        let problem = JoinProblem::new(config.join.clone());
        Self { local, invitations, creator, problem }
    }

    /// Waits until this node belongs to a cluster. The caller has stopped the replica.
    ///
    /// - A node that is a member already, or has promised to join a new cluster, ignores the settings.
    /// - With `expect`, the node creates a cluster together with the nodes at `addresses`.
    /// - Without `expect`, it joins the cluster of these nodes.
    /// - Without addresses, it creates a cluster of one node. With `wait`, it waits instead until a member
    ///   adds it.
    pub(crate) async fn enter_cluster(
        &self,
        addresses: &[String],
        expect: Option<usize>,
        wait: bool,
    ) -> Result<JoinedCluster, OpenError> {
        self.invitations.accept_pending()?;
        let applicant = Applicant::new(&self.local, &self.problem, addresses);
        let mut progress = JoinProgress {
            applicant,
            refused: false,
            unproven_rounds: 0,
            member_addresses: BTreeSet::new(),
        };
        self.problem.clear();
        loop {
            let mut phase_changes = self.local.identity.subscribe();
            let phase = self.local.identity.phase();
            let pause = match &phase {
                Phase::Member { cluster, initial_members } => {
                    return Ok(JoinedCluster {
                        cluster: *cluster,
                        members: initial_members.clone(),
                    });
                }
                Phase::Removed { cluster } => {
                    let error = removed_error(&self.local.member().name, *cluster);
                    let hint = error.hint.unwrap_or_default();
                    return Err(OpenError::Removed(format!("{}; {hint}", error.detail)));
                }
                Phase::Rejoining { cluster, addresses: known } => {
                    // The lists usually overlap, and each request to a silent member costs a timeout.
                    let only_listed = addresses.iter().filter(|address| !known.contains(address));
                    let all = known.iter().chain(only_listed);
                    progress.applicant.request_join(all, Some(*cluster), &phase).await?;
                    PAUSE
                }
                // Without the setting `expect`, this node creates no new cluster. It only finds out whether
                // another node has created the cluster that this node has promised to join.
                Phase::Promised { .. } => {
                    let expect = expect.unwrap_or(usize::MAX);
                    self.try_create_or_join(addresses, expect, &mut progress).await?;
                    CREATE_PAUSE
                }
                Phase::Fresh => match expect {
                    Some(expect) => {
                        self.try_create_or_join(addresses, expect, &mut progress).await?;
                        CREATE_PAUSE
                    }
                    None if !addresses.is_empty() => {
                        progress.applicant.request_join(addresses.iter(), None, &phase).await?;
                        PAUSE
                    }
                    None if !wait => {
                        wait_for_former_peers(&self.local).await;
                        self.creator.create_single_node_cluster()?;
                        continue;
                    }
                    None => FOREVER,
                },
            };
            // The pause ends early if another node has added this node to a cluster, or has asked it to
            // create one.
            drop(tokio::time::timeout(pause, phase_changes.changed()).await);
        }
    }

    /// Contacts all listed nodes once, and then creates a cluster, joins one or waits.
    async fn try_create_or_join(
        &self,
        addresses: &[String],
        expect: usize,
        progress: &mut JoinProgress<'_>,
    ) -> Result<(), OpenError> {
        let round = contact_listed_nodes(&self.local, addresses).await;
        progress.note_members(&round);
        let (local, nodes) = (self.local.member().id, &round.nodes);
        let others = other_clusters(nodes, local);
        let fresh = nodes.get(&local).is_some_and(|(_, phase)| *phase == Phase::Fresh);
        if fresh && created_cluster_with(nodes, local).is_none() {
            check_unique_names(nodes, local)?;
            if let Some(&only) = others.first().filter(|_| others.len() == 1) {
                return self.join_existing(&round, only, expect, progress).await;
            }
            // Nodes that wait, such as removed members, must not replace a cluster whose members only restart.
            if others.is_empty()
                && let Some(address) = progress.member_addresses.first()
            {
                self.publish_problem(&format!(
                    "a cluster exists, but its member at {address} no longer responds; start that \
                     member, or restart this node to create a new, empty cluster"
                ));
                return Ok(());
            }
            self.publish_problem(&describe_connected_nodes(&round, expect, &others));
            if !others.is_empty() {
                return Ok(());
            }
        }
        self.creator.continue_creation(&round, expect).await?;
        if let Some(text) = promise::describe_missing_nodes(&round, &self.local.identity.phase()) {
            self.publish_problem(&text);
        }
        Ok(())
    }

    fn publish_problem(&self, text: &str) {
        if let Some(text) = self.problem.publish(text) {
            tracing::info!(target: LOG_TARGET, "{text}");
        }
    }

    /// Joins an existing cluster under the id that it has reserved for this node, or as a new member.
    async fn join_existing(
        &self,
        round: &DiscoveryRound,
        cluster: ClusterId,
        expect: usize,
        progress: &mut JoinProgress<'_>,
    ) -> Result<(), OpenError> {
        // Fewer nodes than listed can create a cluster (`expect`) only at its first start.
        if expect < round.nodes_by_address.len()
            && !progress.refused
            && let Some(id) = round.reserved(cluster, self.local.member().id)
        {
            match claim_id(&self.local, round, cluster, id).await? {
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
        progress.applicant.request_join(addresses.iter(), Some(cluster), &Phase::Fresh).await
    }
}

/// Returns an error if two new nodes have the same name.
fn check_unique_names(nodes: &Nodes, local: NodeId) -> Result<(), OpenError> {
    let new = || nodes.values().filter(|(_, phase)| *phase == Phase::Fresh);
    let Some((own, _)) = nodes.get(&local) else { return Ok(()) };
    match new().find(|(other, _)| other.id != local && other.name == own.name) {
        Some((other, _)) => Err(OpenError::Identity(format!(
            "this node ({}) and the node at {} are both called {}: give each node its own {Name}",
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

/// Counts and names the running nodes. `expect` is only a minimum, so more nodes can run.
fn describe_running(names: &[&str], expect: usize) -> String {
    let count = names.len();
    let names = names.join(", ");
    if count > expect {
        return format!("{count} nodes run ({names}), and the cluster needs {expect} of them");
    }
    format!("{count} of {expect} expected nodes run ({names})")
}

/// Describes which nodes are connected, which ones are missing, and what the operator can do.
fn describe_connected_nodes(round: &DiscoveryRound, expect: usize, others: &[ClusterId]) -> String {
    if others.len() > 1 {
        let ids: Vec<String> = others.iter().map(ClusterId::to_string).collect();
        return format!(
            "the nodes of the {JoinList} belong to different clusters ({}); list only nodes of \
             the cluster that this node should join",
            ids.join(", ")
        );
    }
    let names: Vec<&str> = round.nodes.values().map(|(member, _)| member.name.as_str()).collect();
    let mut text = describe_running(&names, expect);
    for (reason, addresses) in &round.wrong_addresses {
        text.push_str(&format!(
            "; wrong addresses in the {JoinList}: {}: {reason}",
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
    for error in silent.iter().filter_map(|address| remex_tls::dns::find_problem(address)) {
        text.push_str(&format!("; {error}"));
    }
    if !silent.is_empty() {
        let silent = silent.join(", ");
        text.push_str(&format!("; start the nodes at {silent} with the same {JoinList}"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_of_running_nodes_matches_their_names() {
        assert_eq!(describe_running(&["a"], 2), "1 of 2 expected nodes run (a)");
        assert_eq!(
            describe_running(&["a", "b", "c"], 2),
            "3 nodes run (a, b, c), and the cluster needs 2 of them"
        );
    }
}
