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
