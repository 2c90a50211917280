// Written by `cargo xtask freeze programs`.

mod remex_cli_examples_huffleraft_1 {
//! The example from the documentation of huffleraft (a Go package with a replicated store), written with Remex. Five
//! nodes run in one program, each with an HTTP server. `cargo run -p remex-cli --example huffleraft` runs it. The
//! program checks each response.
//!
//! | huffleraft | Remex |
//! |---|---|
//! | `NewRaftKV(raftDir, raftAddr, kv, true)`, `rs.Start()` | `Store::builder(dir).listen(addr).open()` |
//! | `NewRaftKV(raftDir, raftAddr, kv, false)` | `Store::builder(dir).listen(addr).wait().open()` |
//! | `rs.Join(addr)` | `store.join(addr)`, on any member |
//! | `rs.Set(k, v)`, `rs.Get(k)`, `rs.Delete(k)` | `store.put(k, v)`, `store.get(k)`, `store.delete(k)` |
//! | `rs.Close()` | `store.close()` |
//!
//! | behavior | in Remex |
//! |---|---|
//! | H1: six calls, no HTTP | same |
//! | H2: the HTTP port is the Raft port + 1 | one port |
//! | H3: every node accepts every call | same, with linearizable reads |
//! | H5: a missing key is an empty value | `None` |
//! | H6: a write without a leader is lost or panics | an error |
//! | H7: every member can add a node | same |
//! | H8: snapshots keep deleted keys | deleted keys stay deleted |
//! | H9: the log shows keys and values | keys at level `debug`, never values |
//! | T16 (TailFeather): an event after each operation | `changes` |
//!
//! To run the tests of one behavior, such as H3, use `cargo test --workspace h3_`.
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

mod remex_src_lib_2 {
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

mod remex_src_lib_3 {
use remex::{Error, Patch, Store};

async fn scale_up(store: &Store) -> Result<(), Error> {
    store.patch("app/config", Patch::merge(r#"{"debug": null}"#)).await?;
    let replicas = store.increment("app/config", "/replicas", 1).await?;
    let port = store.get_path("app/config", "/servers/0/port").await?;
    println!("{replicas} replicas on the port {port:?}");
    Ok(())
}
}

mod remex_src_lib_4 {
use std::time::Duration;

use remex::{Error, Moment, Store};

async fn print_last_hour(store: &Store) -> Result<(), Error> {
    let start = Moment::Ago(Duration::from_secs(3600));
    let mut history = store.history("app/config").from(start);
    while let Some(change) = history.next().await? {
        println!("revision {} by {:?}", change.revision, change.user);
    }
    let mut differences = store.diff_prefix("app/").from(start);
    while let Some(key) = differences.next().await? {
        println!("{:?}: {}", key.key, key.difference.summary);
    }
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

mod docs_how_to_embedding_5 {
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

mod docs_how_to_embedding_6 {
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
use remex_client::{Client, Error, Patch};

async fn scale_up(client: &Client) -> Result<(), Error> {
    client.patch("app/config", &Patch::merge(r#"{"debug": null}"#)).await?;
    let replicas = client.increment("app/config", "/replicas", 1).await?;
    let port = client.get_path("app/config", "/servers/0/port").await?;
    println!("{replicas} replicas on the port {port:?}");
    Ok(())
}
}

mod docs_how_to_rust_client_3 {
use remex_client::{Client, Error};

fn connect() -> Result<Client, Error> {
    Client::connect("10.0.0.1:7480")?.with_token_file("/run/secrets/remex-token")
}
}

mod docs_how_to_rust_client_4 {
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

mod docs_how_to_rust_client_5 {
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

mod docs_how_to_rust_client_6 {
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

mod docs_how_to_rust_client_7 {
use remex_client::{Client, Error, History};

async fn print_changes(client: &Client) -> Result<(), Error> {
    let mut history = History::prefix("app/");
    history.diff = true;
    loop {
        let page = client.history(&history).await?;
        for change in page.items {
            println!("{} {:?} {:?}", change.key, change.user, change.diff.map(|diff| diff.summary));
        }
        history.cursor = page.next;
        if history.cursor.is_none() {
            return Ok(());
        }
    }
}
}

mod docs_how_to_rust_client_8 {
use remex_client::{Client, Error, Revert};

async fn undo(client: &Client) -> Result<(), Error> {
    let revert = Revert::prefix("app/", 41);
    let preview = client.revert(&revert.clone().dry_run()).await?;
    println!("{} keys change", preview.count);
    // Fails if a key has changed since the preview.
    client.revert(&revert.as_previewed(&preview)).await.map(drop)
}
}

mod docs_how_to_rust_client_9 {
use remex_client::{Batch, Client, Error, List};

async fn copy_page(client: &Client) -> Result<(), Error> {
    let mut batch = Batch::new();
    for item in client.list_exact("app/", &List::default()).await?.items {
        let value = item.exact_value().expect("the listing has values");
        batch = batch.put_exact(&format!("copy/{}", item.key), &value);
    }
    client.batch(&batch).await.map(drop)
}
}

mod docs_how_to_rust_client_10 {
use remex_client::{Client, Error, Export, Import};

async fn copy(from: &Client, to: &Client) -> Result<(), Error> {
    let mut export = from.export("app/", &Export::default()).await?;
    while let Some(part) = export.next().await? {
        let lines: Vec<&[u8]> = part.split_inclusive(|byte| *byte == b'\n').collect();
        for batch in lines.chunks(1000) {
            to.import(batch.concat(), &Import::default()).await?;
        }
    }
    Ok(())
}
}
