//! This node as other nodes see it. All other parts of the layer build on it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use remex_model::{ClusterId, Error, ErrorCode, Member};
use tokio::runtime::Handle;

use super::changes::naming::is_unnamed;
use super::identity::StoredIdentity;
use super::pristine::Pristine;
use crate::config::timeouts::PeerTimeouts;
use crate::disk::data_directory::Directory;
use crate::disk::first_peer;
use crate::disk::identity::{Identity, Phase};
use crate::peers::cluster::Cluster;
use crate::peers::protocol::client::{RequestError, send_request};
use crate::peers::protocol::handshake::{Handshake, Purpose};
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::replica::snapshots::SnapshotServer;
use crate::shared::driver_inbox::DriverInbox;
use crate::{Config, Security};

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

/// The identity and the addresses of this node, and the replica that currently runs under them.
#[derive(Debug)]
pub(crate) struct LocalNode {
    pub(crate) identity: StoredIdentity,
    pub(super) directory: Arc<Directory>,
    pub(super) peer_address: String,
    client_url: String,
    /// Whether an invitation may name this node.
    pub(super) is_unnamed: bool,
    pub(crate) timeouts: PeerTimeouts,
    pub(crate) security: Security,
    replica: ArcSwapOption<RunningReplica>,
}

impl LocalNode {
    pub(crate) fn new(
        directory: Arc<Directory>,
        identity: Identity,
        peer_address: String,
        config: &Config,
    ) -> Self {
        Self {
            identity: StoredIdentity::new(Arc::clone(&directory), identity),
            directory,
            peer_address,
            client_url: config.client_url.clone(),
            is_unnamed: is_unnamed(config),
            timeouts: PeerTimeouts::of(config),
            security: config.security.clone(),
            replica: ArcSwapOption::empty(),
        }
    }

    /// Returns the ids, name and addresses of this node.
    pub(crate) fn member(&self) -> Member {
        self.member_with(&self.identity.lock())
    }

    fn member_with(&self, identity: &Identity) -> Member {
        identity.member(self.peer_address.clone(), self.client_url.clone())
    }

    /// Lets peers connect to a replica that has started.
    pub(crate) fn set_running(&self, replica: RunningReplica) {
        // A claim is stored under this lock, so it is either in the list or finds the running replica.
        let identity = self.identity.lock();
        replica.cluster.add_claims(&identity.claims);
        self.connect_to_first_peer(&replica.cluster);
        self.replica.store(Some(Arc::new(replica)));
    }

    /// Gives a node that does not know the membership yet its [`first_peer`].
    pub(super) fn connect_to_first_peer(&self, cluster: &Cluster) {
        let Some(peer) = first_peer::read(&self.directory, cluster.id) else { return };
        if cluster.membership().is_empty() {
            cluster.add_provisional(&peer);
        } else {
            // A file that remains has no effect.
            drop(first_peer::remove(&self.directory));
        }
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

    pub(crate) fn require_replica(&self) -> Result<Arc<RunningReplica>, Error> {
        self.running_replica().ok_or_else(|| {
            Error::new(ErrorCode::NotReady, "this node is not part of a cluster, or is starting")
                .hint(
                    "send the request to a member of the cluster; to list the members, run: remex \
                     cluster members",
                )
                .retry_after(1000)
        })
    }

    /// Returns the handshake for a connection that carries one request.
    pub(crate) fn handshake(&self) -> Handshake {
        if let Some(replica) = self.running_replica() {
            return Handshake { purpose: Purpose::Ask, ..replica.cluster.handshake() };
        }
        let identity = self.identity.lock();
        Handshake::idle(identity.phase.cluster(), self.member_with(&identity))
    }

    /// Sends a request to a member, and checks that the response comes from that member.
    pub(super) async fn send(
        &self,
        to: &Member,
        request: &PeerRequest,
        limit: Duration,
    ) -> Result<PeerResponse, RequestError> {
        let (handshake, address) = (self.handshake(), &to.peer_address);
        Ok(send_request(&self.security, &handshake, address, Some(to), request, limit).await?.1)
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
                let is_running = remote.run_id != 0;
                Ok(NodeDescription { member, phase, pristine, is_running })
            }
            _ => {
                let source = io::Error::other("the node did not respond with its name and state");
                Err(RequestError { sent: true, source })
            }
        }
    }

    /// Returns the description of this node.
    pub(crate) async fn describe(&self) -> PeerResponse {
        let pristine = match self.running_replica() {
            Some(replica) => Pristine::find(&replica.cluster.status).await == Pristine::Yes,
            None => false,
        };
        PeerResponse::Description { member: self.member(), phase: self.identity.phase(), pristine }
    }
}
