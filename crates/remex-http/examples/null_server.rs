//! The native API with a store that does nothing. It shows the cost of the HTTP server alone.
//!
//! Run `cargo run --release -p remex-http --example null_server -- [PORT] [WORKERS] [hop]`, and send requests to
//! `/v1/kv/{key}` with any load generator. Every put creates a key, and every get returns the same 256 bytes. With the
//! argument `hop`, another task sends each response, as in a real store.

use std::error::Error as StdError;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use remex_http::ServerConfig;
use remex_model::{
    Admin, ClusterView, Command, Context, DiskUsage, EngineUsage, Error, ErrorCode, Get,
    GetResponse, HealthCheck, Incarnation, Index, LeasePage, Limits, List, ListResponse, LogUsage,
    MemberRequest, MemberView, Metric, NodeId, NodeInfo, NodeRole, NodeStatus, Outcome, QuorumView,
    ReadLeases, Record, ResultFuture, Revision, Service, Settings, SnapshotSource, Term, Value,
    Watch, Watcher, WriteResult, Written,
};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A store that does nothing.
#[derive(Debug)]
struct Null {
    limits: Arc<Limits>,
    revision: AtomicU64,
    value: Value,
    /// Whether another task sends each response, as in a real store.
    hops: bool,
}

impl Null {
    fn respond<T: Send + 'static>(&self, response: T) -> ResultFuture<'_, T> {
        Box::pin(async move {
            if !self.hops {
                return Ok(response);
            }
            let (sender, receiver) = oneshot::channel();
            tokio::spawn(async move { sender.send(response).is_ok() });
            receiver.await.map_err(|error| Error::new(ErrorCode::Internal, error.to_string()))
        })
    }
}

impl Service for Null {
    fn get<'a>(&'a self, _context: &'a Context<'a>, _get: Get) -> ResultFuture<'a, GetResponse> {
        let revision = Revision(self.revision.load(Ordering::Relaxed));
        let record = Record {
            create_revision: revision,
            mod_revision: revision,
            version: 1,
            lease: 0,
            owner: 0,
            time_ms: 0,
            value: self.value.clone(),
        };
        self.respond(GetResponse { revision, record: Some(record) })
    }

    fn list<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _list: List,
    ) -> ResultFuture<'a, ListResponse> {
        Box::pin(async { Err(Error::new(ErrorCode::Internal, "the null store has no listings")) })
    }

    fn wait_for_capacity<'a>(&'a self, _context: &'a Context<'a>) -> ResultFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn leases<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _read: ReadLeases,
    ) -> ResultFuture<'a, LeasePage> {
        Box::pin(async { Err(Error::new(ErrorCode::Internal, "the null store has no leases")) })
    }

    fn write<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _command: Command,
    ) -> ResultFuture<'a, Outcome> {
        let revision = Revision(self.revision.fetch_add(1, Ordering::Relaxed));
        let put = WriteResult::Put { create_revision: revision, version: 1, previous: None };
        self.respond(Outcome::Written(Written { revision, results: vec![put], repeated: false }))
    }

    fn watch<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _watch: Watch,
    ) -> ResultFuture<'a, Box<dyn Watcher>> {
        Box::pin(async { Err(Error::new(ErrorCode::Internal, "the null store cannot be watched")) })
    }

    fn settings<'a>(&'a self, _: &'a Context<'a>) -> ResultFuture<'a, Arc<Settings>> {
        Box::pin(async { Ok(Arc::default()) })
    }

    fn limits(&self) -> Arc<Limits> {
        Arc::clone(&self.limits)
    }
}

impl Admin for Null {
    fn node(&self) -> NodeInfo {
        NodeInfo {
            id: NodeId(1),
            name: "null".to_owned(),
            incarnation: Incarnation(1),
            cluster_id: None,
            client_url: String::new(),
            peer_address: String::new(),
            version: env!("CARGO_PKG_VERSION"),
            host_name: String::new(),
        }
    }

    fn status(&self) -> NodeStatus {
        NodeStatus {
            role: NodeRole::Leader,
            term: Term(1),
            leader: Some(NodeId(1)),
            commit_index: Index(1),
            applied_index: Index(1),
            revision: Revision(self.revision.load(Ordering::Relaxed)),
            oldest_revision: Revision(1),
            uptime_ms: 0,
            pending: 0,
            log: LogUsage::default(),
            engine: EngineUsage::default(),
            disk: DiskUsage::default(),
        }
    }

    fn cluster(&self) -> ClusterView {
        ClusterView {
            id: None,
            term: Term(1),
            leader: Some(NodeId(1)),
            version: remex_model::ClusterVersion::FIRST,
            changing: false,
            quorum: QuorumView { voters: 1, reachable: 1, needed: 1 },
            members: vec![remex_model::MemberView {
                id: NodeId(1),
                name: "null".to_owned(),
                role: remex_model::MemberRole::Voter,
                auto_promote: false,
                pending: false,
                leader: true,
                client_url: String::new(),
                peer_address: String::new(),
                version: None,
                match_index: None,
                lag: None,
                last_contact_ms: None,
                disk: None,
            }],
        }
    }

    fn readiness(&self) -> Vec<HealthCheck> {
        Vec::new()
    }

    fn liveness(&self) -> Vec<HealthCheck> {
        Vec::new()
    }

    fn metrics(&self) -> Vec<Metric> {
        Vec::new()
    }

    fn change_members<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _request: MemberRequest,
    ) -> ResultFuture<'a, MemberView> {
        Box::pin(std::future::ready(Err(no_cluster())))
    }

    fn transfer_leadership<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _to: Option<String>,
    ) -> ResultFuture<'a, (NodeId, Term)> {
        Box::pin(std::future::ready(Err(no_cluster())))
    }

    fn snapshot<'a>(&'a self, _context: &'a Context<'a>) -> ResultFuture<'a, SnapshotSource> {
        Box::pin(std::future::ready(Err(no_cluster())))
    }
}

fn no_cluster() -> Error {
    Error::new(ErrorCode::Internal, "the null store has no cluster")
}

fn main() -> Result<(), Box<dyn StdError>> {
    let mut arguments = std::env::args().skip(1);
    let port: u16 = arguments.next().map_or(Ok(7480), |text| text.parse())?;
    let workers: usize = arguments.next().map_or(Ok(1), |text| text.parse())?;
    let hops = arguments.next().as_deref() == Some("hop");
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(workers).enable_all().build()?;
    runtime.block_on(async {
        let null = Arc::new(Null {
            limits: Arc::default(),
            revision: AtomicU64::new(1),
            value: Value::raw(vec![b'v'; 256]),
            hops,
        });
        let service = Arc::clone(&null);
        let config = ServerConfig::new(service, null);
        let listener = TcpListener::bind(("127.0.0.1", port)).await?;
        remex_http::serve([listener.into()], config, std::future::pending()).await?;
        Ok(())
    })
}
