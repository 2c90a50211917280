//! The membership of this node in a cluster. The node creates a cluster together with others ([`create`]),
//! joins an existing one ([`join`]), or is added by a member ([`invitation`]).
//!
//! [`MembershipService`] keeps the identity of the node, and responds to requests of other nodes.
//! [`crate::membership::changes`] adds the functions that change the membership of the whole cluster.

mod certificates;
mod claim;
mod conflict;
mod create;
mod discovery;
mod invitation;
mod join;
mod locate;
mod pristine;
mod promise;
mod replacement;
mod restored;

use std::io;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Instant;

use arc_swap::ArcSwapOption;
use remex_input::option_names::OptionNames;
use remex_model::{ClusterId, Error, ErrorCode, Incarnation, Member, NodeId};
use tokio::runtime::Handle;
use tokio::sync::watch;

use self::invitation::Invitation;
pub(crate) use self::join::removed_error;
use self::pristine::Pristine;
use self::restored::Restored;
use crate::config::timeouts::PeerTimeouts;
use crate::disk::data_directory::Directory;
use crate::disk::identity::{Identity, Phase};
use crate::disk::random;
use crate::peers::cluster::Cluster;
use crate::peers::protocol::client::{RequestError, send_request};
use crate::peers::protocol::handshake::{Handshake, Purpose};
use crate::peers::protocol::request::{PeerRequest, PeerResponse};
use crate::replica::snapshots::SnapshotServer;
use crate::shared::driver_inbox::DriverInbox;
use crate::shared::measurements::Measurements;
use crate::shared::rules::NodeRules;
use crate::unpoisoned::lock;
use crate::{Config, Fatal, OpenError, Security};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_service";

/// The cluster of this node. `members` are its initial members. The list is empty if the node joined later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JoinedCluster {
    pub(crate) cluster: ClusterId,
    pub(crate) members: Vec<Member>,
}

impl JoinedCluster {
    fn of(phase: &Phase) -> Option<Self> {
        let Phase::Member { cluster, initial_members } = phase else { return None };
        Some(Self { cluster: *cluster, members: initial_members.clone() })
    }
}

/// The parts of the running replica that handle connections and requests of other nodes.
#[derive(Debug)]
pub(crate) struct RunningReplica {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) inbox: Arc<DriverInbox>,
    /// The runtime of the driver thread, which receives the messages of the peers.
    pub(crate) runtime: Handle,
    /// Sends snapshots to lagging members.
    pub(crate) snapshot_server: Option<Arc<SnapshotServer>>,
}

/// Creates the reports that other members request.
pub(crate) trait ReportSource: Send + Sync {
    /// Returns the encoded report with the load from the second `since` on, or `None` if `from` is no member.
    fn report_for(&self, from: &Handshake, since: u64) -> Option<bytes::Bytes>;
}

/// Description of a node that responded at an address.
#[derive(Debug)]
pub(crate) struct NodeDescription {
    pub(crate) member: Member,
    pub(crate) phase: Phase,
    /// Whether the node is the only member of a cluster to which nothing was ever written.
    pub(crate) pristine: bool,
    /// Whether the replica of the node runs.
    pub(crate) is_running: bool,
}

impl NodeDescription {
    /// Returns whether the node has no data, so that it can join this cluster.
    pub(crate) fn is_without_data(&self, cluster: ClusterId) -> bool {
        match self.phase {
            Phase::Fresh => true,
            Phase::Member { cluster: node_cluster, .. } => self.pristine && node_cluster != cluster,
            Phase::Promised { .. } | Phase::Removed { .. } | Phase::Rejoining { .. } => false,
        }
    }
}

/// Knows the identity of this node, lets it create or join a cluster, and changes the membership of the
/// cluster.
#[derive(Debug)]
pub(crate) struct MembershipService {
    directory: Arc<Directory>,
    identity: Mutex<Identity>,
    peer_address: String,
    client_url: String,
    /// Peer addresses of the nodes with which this node forms a cluster.
    join: Vec<String>,
    restored: Restored,
    /// The listed node that has last reported data of another cluster, and when it did.
    conflicting: Mutex<Option<(Member, Instant)>>,
    /// Adapts advice to the command line of this node. The caller of the node adapts the errors that stop it.
    pub(crate) option_names: OptionNames,
    pub(crate) timeouts: PeerTimeouts,
    pub(crate) security: Security,
    pub(crate) rules: Arc<NodeRules>,
    pub(crate) measurements: Arc<Measurements>,
    pub(crate) report_source: OnceLock<Weak<dyn ReportSource>>,
    /// The id under which this node has reported that it replaces a member. See [`replacement`].
    reported_replacement: Mutex<Option<NodeId>>,
    /// Whether this process has run without interruption since the cluster was created. Then it knows every
    /// node that has joined under an id that the cluster had reserved for it. See [`claim`].
    ran_since_creation: AtomicBool,
    /// Number of changes to the identity. A change wakes a node that waits to join a cluster.
    phase_changes: watch::Sender<u64>,
    replica: ArcSwapOption<RunningReplica>,
    invited: Mutex<Option<Invitation>>,
    /// Why the node has not joined a cluster yet, and what the operator can do.
    join_problem: ArcSwapOption<String>,
}

impl MembershipService {
    pub(crate) fn new(
        directory: Arc<Directory>,
        identity: Identity,
        peer_address: String,
        config: &Config,
    ) -> Self {
        Self {
            restored: Restored::new(&directory, config, &peer_address),
            conflicting: Mutex::new(None),
            option_names: OptionNames::default(),
            directory,
            identity: Mutex::new(identity),
            peer_address,
            client_url: config.client_url.clone(),
            join: config.join.clone(),
            timeouts: PeerTimeouts::of(config),
            security: config.security.clone(),
            rules: Arc::default(),
            measurements: Arc::default(),
            report_source: OnceLock::new(),
            reported_replacement: Mutex::new(None),
            ran_since_creation: AtomicBool::new(false),
            phase_changes: watch::Sender::new(0),
            replica: ArcSwapOption::empty(),
            invited: Mutex::new(None),
            join_problem: ArcSwapOption::empty(),
        }
    }

    pub(crate) fn with_option_names(self, option_names: OptionNames) -> Self {
        Self { option_names, ..self }
    }

    /// Returns why the node has not joined a cluster yet.
    pub(crate) fn join_problem(&self) -> Option<Arc<String>> {
        self.join_problem.load_full()
    }

    /// Returns the text as it is published.
    fn set_join_problem(&self, text: &str) -> String {
        let text = self.option_names.translate(text);
        self.join_problem.store(Some(Arc::new(text.clone())));
        text
    }

    /// Returns the ids, name and addresses of this node.
    pub(crate) fn local_member(&self) -> Member {
        self.member(&lock(&self.identity))
    }

    fn member(&self, identity: &Identity) -> Member {
        identity.member(self.peer_address.clone(), self.client_url.clone())
    }

    pub(crate) fn phase(&self) -> Phase {
        lock(&self.identity).phase.clone()
    }

    /// Lets peers connect to a replica that has started.
    pub(crate) fn set_running(&self, replica: RunningReplica) {
        // A claim is stored under this lock, so it is either in the list or finds the running replica.
        let identity = lock(&self.identity);
        replica.cluster.add_claims(&identity.claims);
        self.connect_to_first_peer(&replica.cluster);
        self.replica.store(Some(Arc::new(replica)));
    }

    /// Closes the connections of all peers before the replica stops.
    pub(crate) fn clear_running(&self) {
        if let Some(before) = self.replica.swap(None) {
            before.cluster.close();
        }
    }

    pub(crate) fn running_replica(&self) -> Option<Arc<RunningReplica>> {
        self.replica.load_full()
    }

    /// Returns the handshake for a connection that carries one request.
    pub(crate) fn handshake(&self) -> Handshake {
        if let Some(replica) = self.running_replica() {
            return Handshake { purpose: Purpose::Ask, ..replica.cluster.handshake() };
        }
        let identity = lock(&self.identity);
        Handshake::idle(identity.phase.cluster(), self.member(&identity))
    }

    /// Asks the node at a peer address for its description.
    pub(crate) async fn describe_node(
        &self,
        address: &str,
    ) -> Result<NodeDescription, RequestError> {
        let limit = self.timeouts.request;
        let (remote, reply) = send_request(
            &self.security,
            &self.handshake(),
            address,
            None,
            &PeerRequest::Describe,
            limit,
        )
        .await?;
        match reply {
            PeerResponse::Description { member, phase, pristine }
                if member.name == remote.node.name =>
            {
                let is_running = remote.session != 0;
                Ok(NodeDescription { member, phase, pristine, is_running })
            }
            _ => {
                let source = io::Error::other("the node did not respond with its name and state");
                Err(RequestError { sent: true, source })
            }
        }
    }

    pub(crate) fn has_log(&self) -> bool {
        lock(&self.identity).has_log
    }

    /// Stores in the identity file that the log exists.
    pub(crate) fn record_log(&self) -> Result<(), OpenError> {
        let mut identity = lock(&self.identity);
        if identity.has_log {
            return Ok(());
        }
        let next = Identity { has_log: true, ..identity.clone() };
        self.write(&mut identity, next)
    }

    /// Returns the cluster of this node.
    pub(crate) fn joined_cluster(&self) -> Option<JoinedCluster> {
        JoinedCluster::of(&lock(&self.identity).phase)
    }

    /// Replaces the identity of this node, first on disk and then in memory.
    fn write(&self, identity: &mut Identity, next: Identity) -> Result<(), OpenError> {
        self.directory.write_identity(&next)?;
        *identity = next;
        self.phase_changes.send_modify(|phase_changes| *phase_changes += 1);
        Ok(())
    }

    fn set_phase(&self, identity: &mut Identity, phase: Phase) -> Result<(), OpenError> {
        let mut next = identity.clone();
        if phase.any_cluster() != next.phase.any_cluster() {
            // The field `claims` lists nodes of the cluster that this node has left.
            next.claims.clear();
        }
        self.write(identity, Identity { phase, ..next })
    }

    /// Changes the relation of this node to a cluster from `from` to `to`. Returns false if it is no longer
    /// `from`, because the request of another node has changed it.
    fn set_phase_if(&self, from: &Phase, to: Phase) -> Result<bool, OpenError> {
        let mut identity = lock(&self.identity);
        if identity.phase != *from {
            return Ok(false);
        }
        self.set_phase(&mut identity, to).map(|()| true)
    }

    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        lock(&self.identity).phase.cluster()
    }

    pub(crate) fn create_single_node_cluster(&self) -> Result<JoinedCluster, OpenError> {
        let cluster = ClusterId(random::id()?);
        let members = vec![self.local_member()];
        let mut identity = lock(&self.identity);
        self.set_phase(&mut identity, Phase::Member { cluster, initial_members: members.clone() })?;
        Ok(JoinedCluster { cluster, members })
    }

    /// Stores that the node was removed from its cluster. Returns the reason why the node stops.
    pub(crate) fn removed(&self, reason: &str) -> Fatal {
        let mut identity = lock(&self.identity);
        let stored = match identity.phase.cluster() {
            Some(cluster) => self.set_phase(&mut identity, Phase::Removed { cluster }),
            None => Ok(()),
        };
        match stored {
            Ok(()) => Fatal::Removed(format!("{reason}; {REJOIN}")),
            Err(error) => Fatal::Failed(error.to_string()),
        }
    }

    /// Gives the node a new node id, and its data directory a new random number. A removed node needs them to
    /// join a cluster again. So does a node without its log, because it has forgotten its votes. The old log
    /// and engine move to quarantine when the node joins.
    pub(crate) fn reset_identity(&self, phase: Phase) -> Result<(), OpenError> {
        let mut identity = lock(&self.identity);
        let next = Identity::new(identity.name.clone(), phase)?;
        self.write(&mut identity, next)
    }

    /// Returns the description of this node.
    pub(crate) async fn describe(&self) -> PeerResponse {
        let pristine = match self.running_replica() {
            Some(replica) => Pristine::find(&replica.cluster.status).await == Pristine::Yes,
            None => false,
        };
        PeerResponse::Description { member: self.local_member(), phase: self.phase(), pristine }
    }
}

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

pub(crate) fn internal_error(error: OpenError) -> Error {
    Error::new(ErrorCode::Internal, error.to_string())
}

/// Returns the error for a node that cannot join a cluster because it has data of another one.
pub(crate) fn other_cluster_error(name: &str, node_cluster: ClusterId, other: ClusterId) -> Error {
    let detail = format!(
        "{name} belongs to cluster {node_cluster} and holds its data, so it cannot become a member \
         of cluster {other}"
    );
    Error::new(ErrorCode::OtherCluster, detail).hint(format!(
        "if the data of cluster {node_cluster} is not needed, stop {name} and start it with an \
         empty --data-dir and --wait; otherwise save it before you stop {name}: remex snapshot \
         save FILE"
    ))
}

/// Tells how a removed node can join a cluster again.
pub(crate) const REJOIN: &str = "to let this node join again, start it with an empty --data-dir \
    and --join, or start it with --wait and add it as a new member";

#[cfg(test)]
mod tests;
