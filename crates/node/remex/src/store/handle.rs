//! The [`Store`] handle: deadlines and consistency of calls, status, and shutdown.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use remex_model::{
    Admin, Caller, ClusterView, Consistency, Context, Effect, Error, Metric, NodeInfo, NodeRole,
    NodeStatus, Revision, Service,
};
use remex_ops::Call;
use remex_ops::lock::QueueReader;
use remex_ops::patch::PatchQueues;
use tokio::sync::watch;

use super::Builder;
use crate::replica::handle::stopped;
use crate::requests::context::NodeContext;
use crate::unpoisoned::lock;
use crate::{Fatal, Node};

/// Longest duration of the calls of a [`Store`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Deadlines {
    /// Longest duration of calls that read or write data.
    pub(super) data: Duration,
    /// Longest duration of calls that change the membership.
    pub(super) members: Duration,
}

impl Default for Deadlines {
    fn default() -> Self {
        Self { data: Duration::from_secs(5), members: Duration::from_secs(60) }
    }
}

/// A node that runs in this program, and access to the data of its cluster. See the [crate] for an example
/// and the rules.
///
/// Clones are cheap, and all of them use the same node.
#[derive(Clone, Debug)]
pub struct Store {
    pub(super) shared: Arc<Shared>,
    deadlines: Deadlines,
    pub(super) consistency: Consistency,
}

/// The running node, which all clones of a [`Store`] share. The last clone drops the node.
pub(super) struct Shared {
    pub(super) node_context: Arc<NodeContext>,
    pub(super) admin: Arc<dyn Admin>,
    pub(super) lock_queues: QueueReader,
    pub(super) patches: PatchQueues,
    peer_address: SocketAddr,
    /// The running node. `None` after the first call of [`Store::close`].
    node: Mutex<Option<Node>>,
    /// The result of the shutdown. `None` until the shutdown is complete.
    closed: watch::Sender<Option<Result<(), Fatal>>>,
}

impl fmt::Debug for Shared {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Shared")
            .field("directory", &self.node_context.config.data_dir)
            .field("peer_address", &self.peer_address)
            .finish_non_exhaustive()
    }
}

/// The status of a node and of its cluster at one moment.
#[derive(Clone, Debug)]
pub struct Status {
    /// Identity and addresses of the node.
    pub node: NodeInfo,
    /// Role, progress and disk usage of the node.
    pub state: NodeStatus,
    /// The cluster as this node sees it.
    pub cluster: ClusterView,
}

impl Status {
    /// Returns whether this node is the leader.
    pub fn is_leader(&self) -> bool {
        self.state.role == NodeRole::Leader
    }

    /// Returns the name of the leader, if this node knows one.
    pub fn leader(&self) -> Option<&str> {
        let leader = self.cluster.members.iter().find(|member| member.leader)?;
        Some(&leader.name)
    }
}

impl Store {
    /// Returns the settings for a store in this data directory.
    pub fn builder(directory: impl Into<PathBuf>) -> Builder {
        Builder::new(directory.into())
    }

    /// Returns the interface for data requests. The crate `remex-http` needs this interface and
    /// [`Store::admin`] to serve HTTP.
    pub fn service(&self) -> Arc<dyn Service> {
        Arc::clone(&self.shared.node_context) as Arc<dyn Service>
    }

    /// Returns the interface for the status and the administration of the node and its cluster.
    pub fn admin(&self) -> Arc<dyn Admin> {
        Arc::clone(&self.shared.admin)
    }

    pub(super) fn new(node: Node, deadlines: Deadlines) -> Self {
        let shared = Shared {
            node_context: Arc::clone(&node.node_context),
            admin: node.admin(),
            lock_queues: QueueReader::default(),
            patches: PatchQueues::default(),
            peer_address: node.peer_address(),
            node: Mutex::new(Some(node)),
            closed: watch::Sender::new(None),
        };
        Self { shared: Arc::new(shared), deadlines, consistency: Consistency::Linearizable }
    }

    /// Returns a handle whose calls take at most `timeout`.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        let deadlines = Deadlines { data: timeout, members: timeout };
        Self { deadlines, ..self.clone() }
    }

    /// Returns a handle whose reads use only the data of this node. They need no leader and do not wait for
    /// one. The data may be old, but it is always the state of one revision.
    #[must_use]
    pub fn stale(&self) -> Self {
        Self { consistency: Consistency::Stale, ..self.clone() }
    }

    /// Returns the address at which this node listens for other nodes, with the port that was chosen if
    /// [`Builder::listen`] has port 0.
    pub fn peer_address(&self) -> SocketAddr {
        self.shared.peer_address
    }

    /// Returns the newest revision that this node has applied. Other nodes may have applied newer ones.
    pub fn revision(&self) -> Revision {
        self.shared.node_context.status.revision()
    }

    /// Returns the status of the node and of its cluster. Contacts no other node.
    pub fn status(&self) -> Status {
        let admin = &self.shared.admin;
        Status { node: admin.node(), state: admin.status(), cluster: admin.cluster() }
    }

    /// Returns the metrics of the node. `docs/reference/metrics.md` lists them. The meaning of a name never
    /// changes.
    pub fn metrics(&self) -> Vec<Metric> {
        self.shared.admin.metrics()
    }

    /// Waits until the node belongs to a cluster with a leader and has applied all writes that were
    /// acknowledged before the call.
    ///
    /// # Errors
    /// Returns [`crate::ErrorCode::NotReady`] or [`crate::ErrorCode::NoLeader`] if the deadline passes first.
    pub async fn ready(&self) -> Result<(), Error> {
        let requests = &self.shared.node_context.requests;
        let context = self.context().with(Consistency::Linearizable);
        // A node that waits until a member adds it rejects all requests at once. So this function first waits
        // until the node has joined a cluster. If that takes too long, the request below returns the reason.
        drop(requests.wait(&context, requests.next_replica(), || stopped(Effect::None)).await);
        requests.check_open()?;
        requests.wait_readable(&context, None).await.map(drop)
    }

    /// Waits until the node fails, and returns the reason. Reasons are a failing disk, damaged data that no
    /// other member can replace, and removal from the cluster. No acknowledged write is lost. Never returns
    /// if the store was closed before.
    pub async fn failed(&self) -> Fatal {
        self.shared.node_context.status.failed().await
    }

    /// Shuts the node down, for all clones of the handle. The node rejects new requests, transfers
    /// leadership, completes pending requests, writes all data to disk, and releases port and directory. That
    /// takes a few seconds, or longer if a compaction runs on a slow disk.
    ///
    /// The shutdown continues if the returned future is dropped. Further calls
    /// wait for the same shutdown.
    ///
    /// # Errors
    /// Returns an error if the node failed before or during the shutdown.
    ///
    /// # Panics
    /// Panics if it is called outside of a tokio runtime.
    pub async fn close(&self) -> Result<(), Fatal> {
        let node = lock(&self.shared.node).take();
        let mut closed = self.shared.closed.subscribe();
        if let Some(node) = node {
            let closing = tokio::spawn(node.shutdown_and_wait());
            let shared = Arc::clone(&self.shared);
            drop(tokio::spawn(async move {
                let ended = closing.await;
                let ended = ended.unwrap_or_else(|error| Err(Fatal::Failed(error.to_string())));
                shared.closed.send_replace(Some(ended));
            }));
        }
        let ended = closed.wait_for(Option::is_some).await.ok().and_then(|ended| ended.clone());
        ended.expect("this handle keeps the sender alive")
    }

    /// Returns deadline and consistency for a call that reads or writes data.
    pub(super) fn context(&self) -> Context<'static> {
        Context::of_node(after(self.deadlines.data)).with(self.consistency)
    }

    /// Returns the deadline for a call that changes the membership.
    pub(super) fn members_context(&self) -> Context<'static> {
        Context::of_node(after(self.deadlines.members))
    }

    /// Returns the call for an operation of several steps, each of which has the time limit of this handle.
    pub(super) fn call(&self) -> Call {
        Call::new(self.service(), Caller::Node, self.deadlines.data)
    }
}

/// Returns the time at which `timeout` has passed. Longer timeouts than a year count as a year, because an
/// [`Instant`] can overflow.
fn after(timeout: Duration) -> Instant {
    const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);
    Instant::now() + timeout.min(YEAR)
}
