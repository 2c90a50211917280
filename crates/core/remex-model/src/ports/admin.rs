//! The trait [`Admin`]: status, metrics and administration of a node and its cluster.

use std::fmt;

use super::service::no_dry_runs;
use crate::audit::AuditPage;
use crate::auth::Users;
use crate::backup::BackupAdmin;
use crate::monitor::{Diagnosis, Finding, Observer};
use crate::quota::QuotaUsage;
use crate::{
    ClusterId, ClusterProblem, ClusterVersion, Context, DiskUsage, HealthCheck, Incarnation, Index,
    Maintenance, Metric, NodeId, QuorumView, ResultFuture, Revision, SnapshotSource, Term,
};

/// Status and administration of a node and its cluster. Methods that return no future read from
/// memory and never block.
pub trait Admin: fmt::Debug + Send + Sync + 'static {
    /// Returns the identity and the addresses of this node.
    fn node(&self) -> NodeInfo;
    /// Returns the current state of this node.
    fn status(&self) -> NodeStatus;
    /// Returns the leader that this node knows, as in [`Admin::status`]. Every HTTP response names the
    /// leader, so an implementation should override this method if it has a cheaper way.
    fn leader(&self) -> Option<NodeId> {
        self.status().leader
    }
    /// Returns the id of [`Admin::node`]. Like [`Admin::leader`], it is needed for many responses.
    fn id(&self) -> NodeId {
        self.node().id
    }
    /// Returns the term of [`Admin::status`]. Like [`Admin::leader`], it is needed for many responses.
    fn term(&self) -> Term {
        self.status().term
    }
    /// Returns the revision of [`Admin::status`]. Like [`Admin::leader`], it is needed for many responses.
    fn revision(&self) -> Revision {
        self.status().revision
    }
    /// Returns whether this node is a member that gets no vote without a request. Like [`Admin::leader`], it is needed for many requests.
    fn is_learner(&self) -> bool {
        self.status().role == NodeRole::Learner
    }
    /// Returns the cluster whose state this node has. `None` before it has joined and received the state, during a repair,
    /// and after its removal. Like [`Admin::leader`], it is needed for many requests.
    #[doc(hidden)]
    fn served_cluster(&self) -> Option<ClusterId> {
        self.node().cluster_id
    }
    /// Returns the compaction mark and the alarms. They are never older than the result of an earlier read on this node.
    fn maintenance(&self) -> Maintenance {
        Maintenance::default()
    }
    /// Returns the size of the keys and their history on this node, on disk and in memory. It excludes the log. A node with
    /// a quota returns their size before compression.
    fn stored_bytes(&self) -> u64 {
        let engine = self.status().engine;
        engine.disk_bytes + engine.buffer_bytes
    }
    /// Returns the size of the current keys and values before compression. Only a node with a quota counts them.
    fn live_bytes(&self) -> Option<u64> {
        None
    }
    /// Drops the history of this node before the compaction mark, and rewrites its data without the deleted and the expired
    /// values. Reads and writes continue meanwhile. By default, it does nothing.
    ///
    /// # Errors
    /// [`crate::ErrorCode::NoSpace`] if the disk has no space for the copy. The caller needs the role root.
    fn defragment<'a>(&'a self, _context: &'a Context<'a>) -> ResultFuture<'a, ()> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Returns the users of the cluster. `None` if the implementation has no users.
    fn users(&self) -> Option<&dyn Users> {
        None
    }
    /// Returns the backups of the cluster. `None` if the implementation makes no backups.
    fn backups(&self) -> Option<&dyn BackupAdmin> {
        None
    }
    #[doc(hidden)]
    fn unpacker(&self) -> Option<&dyn crate::container::Unpacker> {
        None
    }
    /// Returns the cluster as this node sees it.
    fn cluster(&self) -> ClusterView;
    /// Returns the Git commit of the program that this node or another member runs. By default, it is unknown.
    fn program_commit(&self, _node: NodeId) -> Option<String> {
        None
    }
    /// Returns the round trips of a member. By default, they are unknown.
    #[doc(hidden)]
    fn round_trips(&self, _member: NodeId) -> crate::RoundTrips {
        crate::RoundTrips::default()
    }
    /// Returns the voters that the setting `preferred-leaders` names.
    #[doc(hidden)]
    fn preferred_leaders(&self) -> Vec<NodeId> {
        Vec::new()
    }
    /// Returns why members cannot take log entries, and what restores a lost quorum. By default, the list is empty.
    fn problems(&self) -> Vec<ClusterProblem> {
        Vec::new()
    }
    /// Returns whether a member takes log entries. A member with a full disk does so while its reserve lasts.
    fn takes_entries(&self, member: NodeId) -> bool {
        self.problems().iter().all(|problem| problem.member != Some(member))
    }
    /// Returns whether the process of a member has just sent a message to this node, even if it takes no entries.
    fn has_contact(&self, member: NodeId) -> bool {
        self.takes_entries(member)
    }
    /// Returns why this node refuses clients, apart from [`Admin::problems`]. Every user may see the result.
    fn refusals(&self) -> Vec<Finding> {
        Vec::new()
    }
    /// Returns the highest version to which a request to this node has raised the cluster, unless the release that has
    /// created the cluster supports it. Like [`Admin::leader`], it is needed for many requests.
    fn raised_version(&self) -> Option<ClusterVersion> {
        None
    }
    /// Opens a stream of the state and the load of all members. It needs no quorum, and outlasts the deadline.
    ///
    /// # Errors
    /// [`crate::ErrorCode::Unauthenticated`]. By default, [`crate::ErrorCode::NotFound`].
    fn observe(&self, _context: &Context<'_>) -> Result<Box<dyn Observer>, crate::Error> {
        Err(crate::Error::new(crate::ErrorCode::NotFound, "this node does not observe its cluster"))
    }

    /// Checks all members for problems. It needs no quorum, and takes up to 6 seconds. Some checks need the role root.
    ///
    /// # Errors
    /// Like [`Admin::observe`].
    fn diagnose<'a>(&'a self, _context: &'a Context<'a>) -> ResultFuture<'a, Diagnosis> {
        let error = crate::Error::new(crate::ErrorCode::NotFound, "this node makes no checks");
        Box::pin(std::future::ready(Err(error)))
    }

    /// Returns the checks behind `/readyz`. The node accepts requests if all of them pass.
    fn readiness(&self) -> Vec<HealthCheck>;
    /// Returns the checks behind `/livez`. A supervisor should restart the process if one of them fails.
    fn liveness(&self) -> Vec<HealthCheck>;
    /// Returns the metrics of this node. The meaning of a metric name never changes.
    /// `docs/reference/metrics.md` lists the names.
    fn metrics(&self) -> Vec<Metric>;
    /// Changes the membership and waits until the change has taken effect. Works on every node: the
    /// leader makes the change. Returns the member after the change, or as it was if it was removed.
    ///
    /// # Errors
    /// [`crate::ErrorCode::MemberNotFound`], [`crate::ErrorCode::MemberExists`],
    /// [`crate::ErrorCode::OtherCluster`], [`crate::ErrorCode::ChangeInProgress`],
    /// [`crate::ErrorCode::WouldLoseQuorum`], and every error of a write.
    fn change_members<'a>(
        &'a self,
        context: &'a Context<'a>,
        request: MemberRequest,
    ) -> ResultFuture<'a, MemberView>;
    /// Changes the address at which the other members contact a member. The address holds until the node of the member
    /// connects again, and announces its own.
    ///
    /// # Errors
    /// Like [`Admin::change_members`].
    fn move_member<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _id: NodeId,
        _peer_address: String,
    ) -> ResultFuture<'a, MemberView> {
        let error = crate::Error::new(crate::ErrorCode::Conflict, "this node cannot move members");
        Box::pin(std::future::ready(Err(error)))
    }
    /// Makes a learner a voter if it has caught up. Unlike [`Admin::change_members`], it schedules no later promotion.
    ///
    /// # Errors
    /// [`crate::ErrorCode::Conflict`] if the learner lags, and the errors of [`Admin::change_members`].
    fn promote_if_ready<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _id: NodeId,
    ) -> ResultFuture<'a, MemberView> {
        let error =
            crate::Error::new(crate::ErrorCode::Conflict, "this node cannot check learners");
        Box::pin(std::future::ready(Err(error)))
    }
    /// Transfers leadership to the voter with this name or id, or else to a preferred leader or the voter
    /// nearest to a majority. Returns the new leader and its term once that voter leads.
    ///
    /// # Errors
    /// [`crate::ErrorCode::MemberNotFound`]; [`crate::ErrorCode::Conflict`] if the member cannot lead;
    /// [`crate::ErrorCode::Timeout`] if it did not become the leader in time.
    fn transfer_leadership<'a>(
        &'a self,
        context: &'a Context<'a>,
        to: Option<String>,
    ) -> ResultFuture<'a, (NodeId, Term)>;
    /// Makes only the checks of [`Admin::change_members`], for an existing member. Returns this member as it is now, and the
    /// quorum after the change.
    ///
    /// # Errors
    /// The error that the change would have. The default refuses every request.
    fn check_member_change<'a>(
        &'a self,
        _: &'a Context<'a>,
        _: MemberRequest,
    ) -> ResultFuture<'a, (MemberView, QuorumView)> {
        no_dry_runs()
    }
    /// Makes only the checks of [`Admin::transfer_leadership`]. Returns the voters that could become the leader.
    ///
    /// # Errors
    /// The error that the transfer would have. The default refuses every request.
    fn check_transfer<'a>(
        &'a self,
        _: &'a Context<'a>,
        _to: Option<String>,
    ) -> ResultFuture<'a, Vec<NodeId>> {
        no_dry_runs()
    }
    /// Checks only that the caller could get an [`Admin::snapshot`].
    ///
    /// # Errors
    /// Every error of a read. The default refuses every request.
    fn check_snapshot<'a>(&'a self, _: &'a Context<'a>) -> ResultFuture<'a, ()> {
        no_dry_runs()
    }
    /// Creates a token with which new nodes get their certificates. Returns the secret token, and its expiry in
    /// seconds since 1970.
    ///
    /// # Errors
    /// [`crate::ErrorCode::Conflict`] without TLS; [`crate::ErrorCode::NotReady`] if no running member has the key of
    /// the CA.
    fn create_join_token<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _ttl_s: u32,
    ) -> ResultFuture<'a, (String, i64)> {
        let error = crate::Error::new(crate::ErrorCode::Conflict, "this node has no TLS");
        Box::pin(std::future::ready(Err(error)))
    }
    /// Returns the next records of the audit log, starting at a sequence number. By default, the log is empty.
    ///
    /// # Errors
    /// Every error of a read. The caller needs the role root.
    fn read_audit<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _from: u64,
    ) -> ResultFuture<'a, AuditPage> {
        Box::pin(std::future::ready(Ok(AuditPage::default())))
    }
    /// Adds an action to the audit log that an API has authorized and carried out by itself.
    fn record_action<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _action: &'a str,
        _detail: &'a str,
    ) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(std::future::ready(()))
    }
    /// Returns all quotas with their usage. By default, the list is empty.
    ///
    /// # Errors
    /// Every error of a read. The caller needs the role root.
    fn quotas<'a>(&'a self, _context: &'a Context<'a>) -> ResultFuture<'a, Vec<QuotaUsage>> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }
    /// Takes a snapshot of the whole state. Any node can start from it. Writes continue meanwhile.
    /// A linearizable snapshot contains every write that was acknowledged before the call. A stale one
    /// contains what this node has applied, and needs no leader.
    ///
    /// # Errors
    /// Every error of a linearizable read, and [`crate::ErrorCode::NoSpace`].
    fn snapshot<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, SnapshotSource>;
}

/// A request to change the membership.
#[derive(Clone, Debug)]
pub struct MemberRequest {
    /// The change.
    pub action: MemberAction,
    /// Whether to make the change even if the reachable voters have no quorum afterwards. Writes then
    /// fail until enough members are reachable again.
    pub force: bool,
}

impl From<MemberAction> for MemberRequest {
    /// Creates a request that fails if the reachable voters would have no quorum afterwards.
    fn from(action: MemberAction) -> Self {
        Self { action, force: false }
    }
}

/// One change of the membership. Members are given by name or id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberAction {
    /// Adds the node at this peer address. The node must not belong to a cluster yet, or be the only
    /// member of a cluster without writes. Adding a member again changes nothing. Adding a pending
    /// member again changes only its address.
    Add {
        /// Peer address of the node, `host:port`.
        peer_address: String,
        /// The name that the node must have. `None` accepts every name.
        name: Option<String>,
        /// The role of the node after it has caught up.
        role: MemberRole,
        /// Whether to add the member even if no node responds at the address. A node that starts there later becomes
        /// this member. Requires `name`. If the name is the address as a URL, such as `http://host:port`, the node can
        /// have any name, and gets the id of the pending member.
        allow_pending: bool,
    },
    /// Removes a member permanently. A leader transfers leadership first.
    Remove(String),
    /// Makes a learner a voter, after the learner has caught up.
    Promote(String),
    /// Makes a voter a learner permanently. A leader transfers leadership first.
    Demote(String),
}

/// Identity and addresses of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    /// Id of the node.
    pub id: NodeId,
    /// Name of the node.
    pub name: String,
    /// Identity of the node's data directory.
    pub incarnation: Incarnation,
    /// The node's cluster. `None` until the node has created or joined one.
    pub cluster_id: Option<ClusterId>,
    /// URL for clients.
    pub client_url: String,
    /// Address for other nodes, `host:port`.
    pub peer_address: String,
    /// Version of the program.
    pub version: &'static str,
    /// Host name of the machine. Empty if the machine has none.
    pub host_name: String,
}

/// Current role of a node in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    /// The node is not yet a member of a cluster.
    Waiting,
    /// A voter that follows a leader, or waits for one.
    Follower,
    /// A member that follows a leader, but has no vote.
    Learner,
    /// A voter that asks for votes in an election.
    Candidate,
    /// The node leads the cluster.
    Leader,
    /// The node has lost data, and copies the data from other members.
    Repairing,
    /// The node was removed from its cluster.
    Removed,
}

impl NodeRole {
    /// Returns the name of the role in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Follower => "follower",
            Self::Learner => "learner",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
            Self::Repairing => "repairing",
            Self::Removed => "removed",
        }
    }
}

/// Current state of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// Role of the node.
    pub role: NodeRole,
    /// Current Raft term.
    pub term: Term,
    /// The leader that the node knows.
    pub leader: Option<NodeId>,
    /// Last log entry known to be committed.
    pub commit_index: Index,
    /// Last log entry applied to the state.
    pub applied_index: Index,
    /// The store's revision on this node.
    pub revision: Revision,
    /// Oldest revision that can be read.
    pub oldest_revision: Revision,
    /// Milliseconds since the process started.
    pub uptime_ms: u64,
    /// Number of requests without a response yet.
    pub pending: u64,
    /// Size of the log.
    pub log: LogUsage,
    /// Size of the storage engine.
    pub engine: EngineUsage,
    /// Disk space of the node.
    pub disk: DiskUsage,
}

/// Size of the log on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogUsage {
    /// First entry in the log.
    pub first_index: Index,
    /// Last entry that is synced to disk.
    pub last_index: Index,
    /// Size of the log files in bytes.
    pub disk_bytes: u64,
}

/// Size of the storage engine on disk and in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EngineUsage {
    /// Size of the engine's files in bytes.
    pub disk_bytes: u64,
    /// Bytes of changes that are only in memory.
    pub buffer_bytes: u64,
    /// Last log entry whose effect is in the engine's files.
    pub durable_index: Index,
}

/// Role of a member in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRole {
    /// The member counts for the quorum.
    Voter,
    /// The member receives the log, but does not count for the quorum.
    Learner,
}

impl MemberRole {
    /// Returns the name of the role in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Voter => "voter",
            Self::Learner => "learner",
        }
    }
}

/// A member of the cluster as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// Id of the member.
    pub id: NodeId,
    /// Name of the member.
    pub name: String,
    /// Role of the member.
    pub role: MemberRole,
    /// Whether the leader promotes this learner to a voter once it has caught up.
    pub auto_promote: bool,
    /// Whether the member's node has not started yet: see [`crate::Member::is_pending`].
    pub pending: bool,
    /// Whether the member is the leader.
    pub leader: bool,
    /// URL for clients. Empty if unknown.
    pub client_url: String,
    /// Address for other nodes, `host:port`.
    pub peer_address: String,
    /// Version of the member's program. `None` if unknown.
    pub version: Option<String>,
    /// Last log entry that the member is known to have. Only the leader knows it.
    pub match_index: Option<Index>,
    /// Number of log entries that the member still lacks. Only the leader knows it.
    pub lag: Option<u64>,
    /// Milliseconds since the last message from the member. 0 for the node itself, `None` without any
    /// message.
    pub last_contact_ms: Option<u64>,
    /// Disk space that the member reported last.
    pub disk: Option<DiskUsage>,
}

/// The cluster as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterView {
    /// Id of the cluster. `None` until the node has created or joined one.
    pub id: Option<ClusterId>,
    /// The Raft term that the node knows.
    pub term: Term,
    /// The leader that the node knows.
    pub leader: Option<NodeId>,
    /// The cluster version that all members must support.
    pub version: ClusterVersion,
    /// Whether a membership change is in progress.
    pub changing: bool,
    /// Number of voters that can take log entries, compared with the quorum.
    pub quorum: QuorumView,
    /// The members, sorted by name.
    pub members: Vec<MemberView>,
}
