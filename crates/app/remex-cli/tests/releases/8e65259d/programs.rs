// Written by `cargo xtask freeze programs`.

mod remex_cli_examples_huffleraft_1 {
//! The example from the documentation of huffleraft (a Go package with a replicated store), written with Remex. Five
//! nodes run in one program, each with an HTTP server. `cargo run -p remex-cli --example huffleraft` runs it. The
//! program checks each response.
#![expect(clippy::print_stdout, reason = "an example says what it does")]

use std::error::Error;
use std::path::Path;

use remex::Store;
use remex_client::{Call, Client, Method, Options};
use remex_dialects::Server;

/// A store with an HTTP server. The Go package huffleraft has a type with the same name and purpose.
struct RaftStore {
    store: Store,
    http: Server,
}

impl RaftStore {
    /// If `alone` is true, the store creates a cluster of one node. Otherwise, it waits until a member of a cluster
    /// adds it.
    async fn start(directory: &Path, name: &str, alone: bool) -> Result<Self, Box<dyn Error>> {
        let builder = Store::builder(directory.join(name)).name(name).listen("127.0.0.1:0");
        let builder = if alone { builder } else { builder.wait() };
        let store = builder.open().await?;
        let dialect = "hraftd".parse()?;
        let http = Server::start("127.0.0.1:0", dialect, store.service(), store.admin()).await?;
        println!("{name}: peers at {}, HTTP at {}", store.peer_address(), http.address());
        Ok(Self { store, http })
    }

    async fn request(&self, method: Method, path: &str, body: &str) -> Result<(), Box<dyn Error>> {
        let endpoint = format!("http://{}", self.http.address()).parse()?;
        let client = Client::new(vec![endpoint], Options::default())?;
        let call = Call::write(method, path).body(body.as_bytes().to_vec());
        client.send(&call).await?;
        println!("{path} {body}: done");
        Ok(())
    }
}

/// Starts five stores, joins them to one cluster, and writes, reads and deletes a key.
pub(crate) async fn walk(directory: &Path) -> Result<(), Box<dyn Error>> {
    let mut stores = vec![RaftStore::start(directory, "raft1", true).await?];
    for name in ["raft2", "raft3", "raft4", "raft5"] {
        stores.push(RaftStore::start(directory, name, false).await?);
    }
    // Any member of the cluster can add a new node.
    for (through, joins) in [(0, 1), (0, 2), (2, 3), (1, 4)] {
        let body = format!(r#"{{"addr":"{}"}}"#, stores[joins].store.peer_address());
        stores[through].request(Method::POST, "/raft/join", &body).await?;
    }
    stores[2].request(Method::POST, "/raft/key", r#"{"key":"yes","val":"no"}"#).await?;
    for RaftStore { store, .. } in &stores {
        let entry = store.get("yes").await?.expect("it was set");
        assert_eq!(entry.text(), Some("no"));
    }
    stores[3].request(Method::DELETE, "/raft/key/yes", "").await?;
    for RaftStore { store, .. } in &stores {
        assert_eq!(store.get("yes").await?, None);
    }
    println!("all five stores agree");
    for RaftStore { store, http } in stores {
        http.stop().await;
        store.close().await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    walk(folder.path()).await
}
}

mod remex_client_src_lib_1 {
async fn example() -> Result<(), remex_client::Error> {
use remex_client::{Client, Put};

let client = Client::connect("127.0.0.1:7480,127.0.0.1:7490")?;
let written = client.put("app/config", r#"{"replicas": 3}"#, &Put::default()).await?;
let entry = client.get("app/config").await?.expect("the key was just written");
assert_eq!(entry.revision, written.revision);
// Compare and set: fails if another client has written the key since.
client.put_if_revision("app/config", r#"{"replicas": 5}"#, entry.revision).await?;
Ok(())
}
}

mod remex_client_src_lib_2 {
async fn example(client: remex_client::Client) -> Result<(), remex_client::Error> {
use remex_client::Watch;

let mut changes = client.watch(Watch::prefix("app/")).await?;
loop {
    let event = changes.next().await?;
    for change in event.changes {
        println!("{} {:?} {}", event.revision, change.kind, change.key);
    }
}
}
}

mod remex_client_src_transaction_1 {
async fn example(client: remex_client::Client) -> Result<(), remex_client::Error> {
use remex_client::{Operations, Transaction};

let transaction = Transaction::new()
    .if_absent("leader")
    .then(Operations::new().put("leader", "me"))
    .otherwise(Operations::new().get("leader"));
let result = client.transaction(&transaction).await?;
if let Some(leader) = result.results[0].items().first() {
    println!("the leader is {:?}", leader.value);
} else if !result.succeeded && result.repeated {
    println!("another client leads; read the key again to get its name");
}
Ok(())
}
}

mod remex_http_examples_null_server_1 {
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
}

mod remex_examples_five_nodes_1 {
//! A cluster of five nodes in one process, like the example of huffleraft. Nodes join through different
//! members, a follower accepts writes, and the cluster survives the loss of two nodes.
//!
//! Run it with `cargo run --example five_nodes -p remex`.
#![expect(clippy::print_stdout, reason = "the example prints its steps")]

use std::error::Error;
use std::path::Path;

use remex::{ErrorCode, Store};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let mut nodes = start(folder.path()).await?;
    join(&nodes).await?;
    write_through_node_3(&nodes).await?;
    read_everywhere(&nodes).await?;

    println!("stopping nodes 1 and 2");
    drop(nodes.drain(..2));
    let (node_3, node_5) = (&nodes[0], &nodes[2]);
    node_5.put("after", "two of five nodes have stopped").await?;
    let found = node_3.get("after").await?.expect("the write was acknowledged");
    println!(
        "the other nodes still work: {:?}, with the leader {:?}",
        found.text(),
        node_3.status().leader()
    );
    assert_eq!(found.text(), Some("two of five nodes have stopped"));
    assert_eq!(node_3.list("key-").await?.entries.len(), 99);

    println!("stopping another node: two of five nodes have no quorum");
    drop(nodes.remove(0));
    let patience = std::time::Duration::from_secs(2);
    let error = nodes[0].with_timeout(patience).put("lost", "?").await.expect_err("no majority");
    println!("a write now fails with an error: {error}");
    assert!(matches!(error.code, ErrorCode::NoLeader | ErrorCode::Timeout), "{error}");
    let stale = nodes[0].stale().get("after").await?.expect("every member has the key");
    println!("stale reads still work: {:?}", stale.text());
    Ok(())
}

/// Starts five nodes. Node 1 creates a cluster of one node, and the others wait until a member adds them.
async fn start(folder: &Path) -> Result<Vec<Store>, Box<dyn Error>> {
    let mut nodes = Vec::new();
    for number in 1..=5 {
        let builder = Store::builder(folder.join(format!("node-{number}")))
            .name(format!("node-{number}"))
            .listen("127.0.0.1:0");
        let builder = if number == 1 { builder } else { builder.wait() };
        let node = builder.open().await?;
        println!("node {number} listens at {}", node.peer_address());
        nodes.push(node);
    }
    Ok(nodes)
}

async fn join(nodes: &[Store]) -> Result<(), Box<dyn Error>> {
    for (through, number) in [(1, 2), (1, 3), (3, 4), (2, 5)] {
        let address = nodes[number - 1].peer_address().to_string();
        let member = nodes[through - 1].join(address).await?;
        println!("{} joined through node {through}", member.name);
    }
    let members = nodes[3].status().cluster.members;
    assert_eq!(members.len(), 5);
    assert!(members.iter().all(|member| member.role == remex::MemberRole::Voter));
    Ok(())
}

/// Writes through node 3 and watches the changes on node 4.
async fn write_through_node_3(nodes: &[Store]) -> Result<(), Box<dyn Error>> {
    let (node_3, node_4) = (&nodes[2], &nodes[3]);
    let mut changes = node_4.changes(node_3.revision().next());
    for number in 0..100 {
        node_3.put(format!("key-{number}"), format!("value-{number}")).await?;
    }
    let deleted = node_3.delete("key-0").await?;
    let previous = deleted.previous.expect("the key existed");
    println!("wrote 100 keys and deleted one through node 3; key-0 was {:?}", previous.text());
    let mut last = None;
    for _ in 0..101 {
        last = changes.next().await.transpose()?;
    }
    let last = last.expect("node 4 is open");
    println!("node 4 has seen all changes; the last one: {:?}", last.changes);
    assert_eq!(last.revision, deleted.revision);
    assert!(last.changes[0].value().is_none());
    Ok(())
}

async fn read_everywhere(nodes: &[Store]) -> Result<(), Box<dyn Error>> {
    for node in nodes {
        assert_eq!(node.get("key-0").await?, None);
        for number in 1..100 {
            let entry = node.get(format!("key-{number}")).await?.expect("the key was set");
            assert_eq!(entry.text(), Some(format!("value-{number}").as_str()));
        }
    }
    println!("all five nodes agree on 99 keys");
    Ok(())
}
}

mod remex_examples_ten_lines_1 {
//! A replicated store inside a program: `cargo run --example ten_lines -p remex`.
#![expect(clippy::print_stdout, reason = "the example prints its steps")]

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?; // A program that keeps its data names a directory of its own.
    let store = remex::Store::builder(directory.path()).open().await?;
    store.put("greeting", "hello").await?;
    store.put_json("limits", &[("requests", 100), ("seconds", 60)]).await?;
    let greeting = store.get("greeting").await?.expect("the key was just set");
    println!("{:?} since revision {}", greeting.text(), greeting.revision);
    for entry in store.list("").await?.entries {
        println!("{:?} = {:?}", entry.key, entry.text());
    }
    Ok(store.close().await?)
}
}

mod remex_src_lib_1 {
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
let directory = tempfile::tempdir()?;
let directory = directory.path();
use remex::Store;

let store = Store::builder(directory).name("n1").listen("127.0.0.1:0").open().await?;
store.put("greeting", "hello").await?;
let entry = store.get("greeting").await?.expect("the key was set");
assert_eq!(entry.text(), Some("hello"));

// Compare-and-set: this write fails if another client has changed the key since.
store.put_if_revision("greeting", "hi", entry.revision).await?;
// Typed values are stored as JSON.
store.put_json("limits", &[10, 20]).await?;
assert_eq!(store.get_json("limits").await?, Some([10, 20]));

// All changes in order, starting with any revision.
let mut changes = store.changes(remex::Revision(0));
let first = changes.next().await.expect("the store is open")?;
assert_eq!(first.changes[0].key().as_text(), Some("greeting"));

// Any member of the cluster can add another node.
let other_directory = tempfile::tempdir()?;
let other_directory = other_directory.path();
let other = Store::builder(other_directory).name("n2").wait().open().await?;
store.join(other.peer_address().to_string()).await?;
assert_eq!(other.get("greeting").await?.expect("the key is replicated").text(), Some("hi"));

other.close().await?;
store.close().await?;
Ok(())
}
}

mod remex_src_store_transaction_1 {
async fn example(store: remex::Store) -> Result<(), remex::Error> {
use remex::{Operations, Transaction};

let transaction = Transaction::new()
    .if_absent("leader")
    .then(Operations::new().put("leader", "me"))
    .otherwise(Operations::new().get("leader"));
let result = store.transaction(transaction).await?;
if !result.succeeded {
    println!("the leader is {:?}", result.results[0].entries()[0].text());
}
Ok(())
}
}

mod docs_how_to_embedding_1 {
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let store = remex::Store::builder("data").open().await?;
    store.put("greeting", "hello").await?;
    let greeting = store.get("greeting").await?.expect("the key was written");
    println!("{:?}, revision {}", greeting.text(), greeting.revision);
    Ok(store.close().await?)
}
}

mod docs_how_to_embedding_2 {
use remex::{OpenError, Store};

async fn one_of_three(host: &str, ip: &str) -> Result<Store, OpenError> {
    let peers = ["10.0.0.1:7481", "10.0.0.2:7481", "10.0.0.3:7481"];
    Store::builder("data").name(host).listen(format!("{ip}:7481")).join(peers).expect(3).open().await
}
}

mod docs_how_to_embedding_3 {
use remex::{Batch, Error, Store};

async fn raise(store: &Store) -> Result<(), Error> {
    let Some(entry) = store.get("limit").await? else { return Ok(()) };
    let limit: u32 = entry.json()?;
    let batch = Batch::new()
        .put("limit", remex::json(&(limit + 1))?)
        .delete("old")
        .if_revision("limit", entry.revision);
    store.batch(batch).await?; // Applies both writes, or neither if the key was changed.
    Ok(())
}
}

mod docs_how_to_embedding_4 {
use remex::{Error, Operations, Store, Transaction};

async fn leader(store: &Store, me: &str) -> Result<String, Error> {
    let transaction = Transaction::new()
        .if_absent("leader")
        .then(Operations::new().put("leader", me))
        .otherwise(Operations::new().get("leader"));
    let result = store.transaction(transaction).await?;
    let owner = result.results[0].entries().first().and_then(|entry| entry.text());
    Ok(owner.unwrap_or(me).to_owned())
}
}

mod docs_how_to_embedding_5 {
use remex::{Change, Error, Revision, Store};

async fn follow(store: &Store) -> Result<(), Error> {
    let mut changes = store.changes(Revision(0));
    while let Some(revision) = changes.next().await {
        for change in revision?.changes {
            match change {
                Change::Put(entry) => println!("{:?} = {:?}", entry.key, entry.text()),
                Change::Delete { key, is_expired: true } => println!("{key:?} has expired"),
                Change::Delete { key, .. } => println!("{key:?} was deleted"),
            }
        }
    }
    Ok(())
}
}

mod docs_how_to_embedding_6 {
use std::time::Duration;

use remex::{Batch, Error, Store};

async fn register(store: &Store) -> Result<(), Error> {
    // The cluster deletes this key after a minute.
    store.put_with_ttl("sessions/7", "active", Duration::from_secs(60)).await?;

    // The store renews this lease until `lease` is dropped.
    let lease = store.keep_lease(Duration::from_secs(10)).await?;
    store.batch(Batch::new().put_leased("workers/1", "ready", lease.id())).await?;
    lease.lost().await; // The cluster may have deleted the key: stop the work.
    Ok(())
}
}

mod docs_how_to_embedding_7 {
use std::time::Duration;

use remex::{Batch, Error, Lock, Store};

async fn lead(store: &Store) -> Result<(), Error> {
    let lock = Lock { wait: Duration::MAX, value: "worker-1".into(), ..Lock::default() };
    let guard = store.lock("leader", lock).await?;
    // This write fails if the lock was lost in the meantime.
    store.batch(Batch::new().put("report", "done").if_revision(guard.key().clone(), guard.revision())).await?;
    guard.release().await
}
}

mod docs_how_to_embedding_8 {
async fn main() -> Result<(), Box<dyn std::error::Error>> {
let store = remex::Store::builder("raft1").name("raft1").listen("127.0.0.1:8730").open().await?;
let http = remex_dialects::Server::start("127.0.0.1:8731", "hraftd".parse()?, store.service(), store.admin()).await?;
Ok(())
}
}

mod docs_how_to_rust_client_1 {
use remex_client::{Client, Condition, Error, json};

#[derive(serde::Serialize, serde::Deserialize)]
struct Config {
    replicas: u32,
}

async fn scale_up() -> Result<(), Error> {
    let client = Client::connect("10.0.0.1:7480,10.0.0.2:7480,10.0.0.3:7480")?;
    client.put_json("app/config", &Config { replicas: 3 }).await?;
    if let Some(entry) = client.get("app/config").await? {
        let config = Config { replicas: entry.parse::<Config>()?.replicas + 1 };
        // This write fails if another client has changed the key since the read.
        client.put_if("app/config", json(&config)?, Condition::Revision(entry.revision)).await?;
    }
    client.close_sessions().await;
    Ok(())
}
}

mod docs_how_to_rust_client_2 {
use futures_util::StreamExt;
use remex_client::{Client, Error, Watch};

async fn follow(client: &Client) -> Result<(), Error> {
    let mut events = client.watch(Watch::prefix("app/")).await?.into_stream();
    while let Some(event) = events.next().await {
        match event {
            Ok(event) => println!("revision {}: {:?}", event.revision, event.changes),
            Err(error) if error.is_transient() => eprintln!("still retrying: {error}"),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
}

mod docs_how_to_rust_client_3 {
use remex_client::{Client, Error};

async fn run(client: &Client) -> Result<(), Error> {
    let mut cache = client.cache("app/", "app-cache.json").await;
    let mut values = cache.values();
    loop {
        let workers: u32 = values.get("app/workers")?.unwrap_or(4);
        println!("{workers} workers, fresh: {}", values.is_fresh());
        values = cache.changed().await;
    }
}
}

mod docs_how_to_rust_client_4 {
use std::time::Duration;

use remex_client::{Client, Error, Lock, Operations, Transaction};

async fn lead(client: &Client) -> Result<(), Error> {
    let lock = Lock { wait: Duration::MAX, value: "worker-1".into(), ..Lock::default() };
    let guard = client.lock("leader", &lock).await?;
    let report = Transaction::new().if_exists(guard.key()).then(Operations::new().put("report", "done"));
    if !client.transaction(&report).await?.succeeded {
        eprintln!("the lock was lost, so nothing was written");
    }
    guard.release().await
}
}
