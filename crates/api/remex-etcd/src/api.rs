//! [`Api`]: the state that all requests of etcd clients share.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use remex_model::{Admin, Caller, ClusterId, Consistency, Error, Get, ReadOptions, Revision};
use remex_ops::Call;
use remex_ops::auth::SlidingLogins;
use remex_ops::lock::QueueReader;
use remex_ops::watch::Pacing;
use remex_server::Server;

use crate::convert;
use crate::database::WriteDatabase;
use crate::first_leader::FirstLeader;
use crate::proto::ResponseHeader;
use crate::rpc_metrics::RpcMetrics;

/// The version of etcd that Remex reports. Clients select features by it. It is the etcd of the differential test.
pub const VERSION: &str = "3.7.5";

/// The version that etcd reports for the whole cluster and for its storage. It has no patch level.
pub(crate) const CLUSTER_VERSION: &str = "3.7.0";

/// Shortest time between two log lines about requests that are too large.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The settings of a node that only etcd clients notice.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// Time between two notifications of an idle watch that has requested them.
    pub progress_interval: Duration,
    /// Time without use after which a token of `Authenticate` expires.
    pub token_ttl: Duration,
    /// Size of the current keys above which the alarm `NOSPACE` is raised. The node must have the same quota.
    pub quota_bytes: Option<u64>,
    /// The election timeout of the node. The shortest lease and the end of streams without a leader depend on it.
    pub election_timeout: Duration,
    /// Whether the nodes use TLS between each other. It selects the scheme of their peer URLs.
    pub has_peer_tls: bool,
    /// Maximum number of learners that `MemberAdd` allows.
    pub learners_max: usize,
    /// Whether `MemberAdd` refuses a change while members are unreachable or have not started.
    pub checks_new_members: bool,
    /// Whether `MemberList` shows all members to a caller without credentials. `etcdctl --cluster` of 3.5.1 sends none.
    pub has_public_members: bool,
    /// Whether `/livez` and `/readyz` have the checks and the text of etcd, instead of those of the native API. Then, as in etcd,
    /// any trusted certificate may also read the status, the alarms and the members.
    pub has_own_probes: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            // The default of etcd is 10 minutes, but Kubernetes needs 5 seconds.
            progress_interval: Duration::from_secs(5),
            token_ttl: Duration::from_secs(300),
            quota_bytes: None,
            election_timeout: Duration::from_secs(1),
            has_peer_tls: false,
            learners_max: 1,
            checks_new_members: true,
            has_public_members: false,
            has_own_probes: false,
        }
    }
}

/// The API on one node.
#[derive(Debug)]
pub(crate) struct Api {
    pub(crate) server: Arc<Server>,
    pub(crate) options: Options,
    /// `None` for a client in the process, which cannot request a snapshot.
    pub(crate) write_database: Option<WriteDatabase>,
    pub(crate) pacing: Pacing,
    pub(crate) rpc_metrics: Arc<RpcMetrics>,
    pub(crate) logins: Arc<SlidingLogins>,
    pub(crate) lock_queues: QueueReader,
    /// Whether the node has found itself in the membership since its start.
    pub(crate) knows_role: AtomicBool,
    pub(crate) first_leader: FirstLeader,
    large_request_logged_at: Mutex<Option<Instant>>,
}

impl Api {
    pub(crate) fn new(
        server: Arc<Server>,
        options: Options,
        rpcs: usize,
        write_database: Option<WriteDatabase>,
    ) -> Self {
        Self {
            logins: SlidingLogins::new(options.token_ttl),
            server,
            options,
            write_database,
            pacing: Pacing::default(),
            rpc_metrics: RpcMetrics::new(rpcs),
            lock_queues: QueueReader::default(),
            knows_role: AtomicBool::default(),
            first_leader: FirstLeader::default(),
            large_request_logged_at: Mutex::default(),
        }
    }

    pub(crate) fn admin(&self) -> &dyn Admin {
        self.server.admin()
    }

    /// Waits until this node has the state of its cluster. Like etcd, it responds to no call before.
    pub(crate) async fn wait_for_state(&self, call: &Call) -> Result<(), Error> {
        if self.admin().served_cluster().is_some() {
            return Ok(());
        }
        // The box keeps the future of every request small.
        Box::pin(async {
            catch_up(&call.clone().with_caller(Caller::Node), Consistency::Stale).await
        })
        .await
    }

    /// Names the limits in the log, because the client gets only the text of etcd.
    pub(crate) fn log_large_request(&self, call: &Call) {
        let mut logged_at =
            self.large_request_logged_at.lock().unwrap_or_else(PoisonError::into_inner);
        if logged_at.is_some_and(|at| at.elapsed() < LOG_INTERVAL) {
            return;
        }
        *logged_at = Some(Instant::now());
        let limits = call.service().limits();
        tracing::info!(
            client = call.context().address.map(tracing::field::display),
            max_request_bytes = limits.request_bytes_max,
            max_value_bytes = limits.value_bytes_max,
            "refused a request of an etcd client that is too large or replaces too much data; \
             `remex settings` changes the limits"
        );
    }

    /// Returns the header of a response that describes the store at this revision.
    pub(crate) fn header(&self, revision: Revision) -> ResponseHeader {
        // The id can change, because a node without data can leave its cluster for another one.
        let cluster = self.admin().served_cluster().or_else(|| self.admin().node().cluster_id);
        ResponseHeader {
            cluster_id: cluster.map_or(0, ClusterId::get),
            member_id: self.admin().id().get(),
            revision: convert::signed(revision.get()),
            raft_term: self.admin().term().get(),
        }
    }
}

/// Waits until this node can serve a read with this consistency.
pub(crate) async fn catch_up(call: &Call, consistency: Consistency) -> Result<(), Error> {
    let get = Get { key: "health".into(), options: ReadOptions::default() };
    call.get(get, consistency).await.map(drop)
}
