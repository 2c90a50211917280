//! Detects nodes with data of different clusters that have the same `--join` list.
//!
//! Nodes with the same `--join` list are meant to form one cluster. If each of them has served alone before,
//! clients get different responses from them. So a node that is the only member of its cluster looks for
//! other clusters at the addresses in `--join`. It does so before it serves its first request, and then every
//! two seconds.
//!
//! - If nothing was ever written to the cluster of this node, this node joins the other cluster.
//! - If both clusters have data, and the `--join` list of the other node contains this node, this node stops
//!   with an error. The operator then decides which data to keep. The other node also stops if it is the only
//!   member of its cluster.
//!
//! A cluster with several members never stops because it has found another cluster. `remex doctor` reports it instead.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use remex_input::hint::Hint::{EmptyData, JoinList};
use remex_model::{ClusterId, ClusterView, Error, ErrorCode, Member};
use remex_replica::{Fatal, Step};

use super::joining::invitation::Invitations;
use super::local::{LocalNode, RunningReplica};
use super::pristine::Pristine;
use super::restored::Restored;
use crate::disk::identity::Phase;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::unpoisoned::lock;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_service::conflict";

/// Interval of the search for other clusters.
const PAUSE: Duration = Duration::from_secs(2);

/// Searches for other clusters, and remembers the last conflict.
#[derive(Debug)]
pub(crate) struct ConflictDetector {
    local: Arc<LocalNode>,
    invitations: Arc<Invitations>,
    restored: Arc<Restored>,
    /// Peer addresses of the nodes with which this node forms a cluster.
    join: Vec<String>,
    /// The listed node that has last reported data of another cluster, and when it did.
    conflicting: Mutex<Option<(Member, Instant)>>,
}

impl ConflictDetector {
    pub(crate) fn new(
        local: Arc<LocalNode>,
        invitations: Arc<Invitations>,
        restored: Arc<Restored>,
        join: Vec<String>,
    ) -> Self {
        Self { local, invitations, restored, join, conflicting: Mutex::default() }
    }

    /// Looks every two seconds for nodes in the `--join` list that have data of another cluster.
    pub(crate) async fn watch(self: Arc<Self>) {
        loop {
            tokio::time::sleep(PAUSE).await;
            if let Some(conflict) = self.find().await {
                self.stop_with_conflict(conflict);
            }
        }
    }

    /// Stops the node with an error.
    fn stop_with_conflict(&self, conflict: String) {
        if let Some(replica) = self.local.running_replica() {
            replica.inbox.end(Step::Fail(Fatal::Conflict(conflict)));
        }
    }

    /// Returns the error message if another node in the `--join` list has data of another cluster.
    pub(crate) async fn find(&self) -> Option<String> {
        let replica = self.local.running_replica().filter(|replica| is_only_member(replica))?;
        let own_cluster = replica.cluster.id;
        for address in self.join.iter().filter(|address| **address != self.local.peer_address) {
            let Ok(found) = self.local.describe_node(address).await else { continue };
            let Phase::Member { cluster: node_cluster, .. } = found.phase else { continue };
            // A node that is still starting looks for other clusters itself before it serves requests.
            if node_cluster == own_cluster || !found.is_running {
                continue;
            }
            if Pristine::find(&replica.cluster.status).await == Pristine::Yes {
                self.invitations.leave_cluster_for(&replica, &found, node_cluster);
                return None;
            }
            if !found.pristine && self.is_listed_by(&found.member, own_cluster).await {
                return Some(self.describe_conflict(own_cluster, &found.member, node_cluster));
            }
        }
        None
    }

    /// Asks another node whether its `--join` list contains this node.
    async fn is_listed_by(&self, other: &Member, own_cluster: ClusterId) -> bool {
        let request = PeerRequest::CompareJoinLists { cluster: own_cluster };
        let limit = self.local.timeouts.invitation;
        let response = self.local.send(other, &request, limit).await;
        matches!(response, Ok(PeerResponse::Accepted))
    }

    /// Handles the question of a node in another cluster: does the `--join` list of this node contain that
    /// node? If it does, and this node is the only member of its cluster, this node stops with an error.
    pub(crate) async fn handle_join_list_comparison(
        &self,
        from: &Handshake,
        node_cluster: ClusterId,
    ) -> Result<PeerResponse, Error> {
        let no = |text: &str| Err(Error::new(ErrorCode::Conflict, text));
        let Some(replica) = self.local.running_replica() else {
            return no("the replica of this node is not running");
        };
        let mut is_listed = false;
        for address in &self.join {
            // The address in the handshake of the other node may be wrong. So this node connects to the
            // addresses in its own `--join` list to find the other node.
            is_listed = is_listed
                || self
                    .local
                    .describe_node(address)
                    .await
                    .is_ok_and(|found| found.member.id == from.node.id);
        }
        if !is_listed || node_cluster == replica.cluster.id {
            return no(&format!("the {JoinList} of this node does not contain the other node"));
        }
        if Pristine::find(&replica.cluster.status).await == Pristine::Yes {
            return no("this node has no data and joins the cluster of the other node");
        }
        if is_only_member(&replica) {
            self.stop_with_conflict(self.describe_conflict(
                replica.cluster.id,
                &from.node,
                node_cluster,
            ));
        } else {
            *lock(&self.conflicting) = Some((from.node.clone(), Instant::now()));
            tracing::warn!(
                target: LOG_TARGET,
                node = %from.node.name, cluster = %node_cluster,
                "a listed node has data of another cluster, for example from a restore, and this \
                 cluster serves without that data; for the next steps, run: remex doctor"
            );
        }
        Ok(PeerResponse::Accepted)
    }

    /// Returns the name of the node that has stopped with data of another cluster, and the choices of the operator. The
    /// conflict ends when the member at the address of that node responds or is removed.
    pub(crate) fn open_conflict(&self, view: &ClusterView) -> Option<(String, String)> {
        let mut conflicting = lock(&self.conflicting);
        let (node, since) = conflicting.as_ref()?;
        let member = (view.members.iter())
            .find(|it| it.peer_address == node.peer_address || it.name == node.name)?;
        if member.last_contact_ms.is_some_and(|ms| Duration::from_millis(ms) < since.elapsed()) {
            *conflicting = None;
            return None;
        }
        Some((node.name.clone(), describe_choices(&node.name)))
    }

    fn describe_conflict(
        &self,
        own_cluster: ClusterId,
        other: &Member,
        node_cluster: ClusterId,
    ) -> String {
        let (own, Member { name, peer_address, .. }) = (self.local.member().name, other);
        let (origin, cause) = match self.restored.is_waiting() {
            true => (
                "was restored from a snapshot as",
                ": the other nodes have started first and created it, or they have the former data \
                 or a second restore, which belongs on one node only",
            ),
            false => ("has data of", ""),
        };
        format!(
            "this node ({own}) {origin} cluster {own_cluster}, but {name} at {peer_address} in \
             its {JoinList} has data of cluster {node_cluster}{cause}; {}; to copy the data of a \
             node before that, run while only its cluster runs: remex snapshot save FILE -e URL",
            describe_choices(&own)
        )
    }
}

fn describe_choices(stopped: &str) -> String {
    format!(
        "to keep the data of {stopped}, stop all other nodes, start {stopped} first, and once it \
         runs, start each of the others with {EmptyData}, which drops their writes; to keep their \
         data instead, start {stopped} with {EmptyData}"
    )
}

fn is_only_member(replica: &RunningReplica) -> bool {
    replica.cluster.membership().len() == 1
}
