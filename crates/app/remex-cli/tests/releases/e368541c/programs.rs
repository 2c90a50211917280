// Written by `cargo xtask freeze programs`.

mod readme_1 {
async fn main() -> Result<(), Box<dyn std::error::Error>> {
let store = remex::Store::builder("data").open().await?;
store.put("greeting", "hello").await?;
println!("{:?}", store.get("greeting").await?);
store.close().await?;
Ok(())
}
}

mod remex_client_src_lib_1 {
async fn example() -> Result<(), remex_client::Error> {
use remex_client::{Client, Put};

let client = Client::connect("127.0.0.1:7480,127.0.0.1:7490")?;
let written = client.put("app/config", r#"{"replicas": 3}"#, &Put::new()).await?;
let entry = client.get("app/config").await?.expect("it was just written");
assert_eq!(entry.revision, written.revision);
// Compare and set: only if nobody else wrote in between.
let put = Put::new().if_revision(entry.revision);
client.put("app/config", r#"{"replicas": 5}"#, &put).await?;
Ok(())
}
}

// Upgrade step: the example `null_server` implements `Service` and `Admin`. After the steps for
// these traits, it is the example of the same name in the next release.

mod remex_examples_five_nodes_1 {
//! Five nodes in one process, the walk of huffleraft's example: a node alone, joins through several
//! members, a hundred writes and a delete through one that does not lead, and two nodes that die.
//! `cargo run --example five_nodes -p remex`. Says what it does, and checks what it says.
#![expect(clippy::print_stdout, reason = "an example says what it does")]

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

    println!("nodes 1 and 2 die");
    drop(nodes.drain(..2));
    let (node_3, node_5) = (&nodes[0], &nodes[2]);
    node_5.put("after", "two of five are gone").await?;
    let found = node_3.get("after").await?.expect("it was acknowledged");
    println!("the rest goes on: {:?}, led by {:?}", found.text(), node_3.status().leader());
    assert_eq!(found.text(), Some("two of five are gone"));
    assert_eq!(node_3.list("key-").await?.entries.len(), 99);

    println!("another one dies: two of five are no majority");
    drop(nodes.remove(0));
    let patience = std::time::Duration::from_secs(2);
    let error = nodes[0].within(patience).put("lost", "?").await.expect_err("no majority");
    println!("a write says so instead of hanging: {error}");
    assert!(matches!(error.code, ErrorCode::NoLeader | ErrorCode::Timeout), "{error}");
    let stale = nodes[0].stale().get("after").await?.expect("every member has it");
    println!("what is there can still be read: {:?}", stale.text());
    Ok(())
}

/// Node 1 is a cluster of its own; the others wait to be taken in.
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

/// Joins work through any member.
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

/// Node 3 forwards to the leader, whoever that is. What is applied is followed on node 4.
async fn write_through_node_3(nodes: &[Store]) -> Result<(), Box<dyn Error>> {
    let (node_3, node_4) = (&nodes[2], &nodes[3]);
    let mut changes = node_4.changes(node_3.revision().next());
    for number in 0..100 {
        node_3.put(format!("key-{number}"), format!("value-{number}")).await?;
    }
    let deleted = node_3.delete("key-0").await?;
    let previous = deleted.previous.expect("the key was there");
    println!("100 sets and a delete through node 3; key-0 was {:?}", previous.text());
    let mut last = None;
    for _ in 0..101 {
        last = changes.next().await.transpose()?;
    }
    let last = last.expect("node 4 is open");
    println!("node 4 saw all of them; the last: {:?}", last.changes);
    assert_eq!(last.revision, deleted.revision);
    assert!(last.changes[0].value().is_none());
    Ok(())
}

async fn read_everywhere(nodes: &[Store]) -> Result<(), Box<dyn Error>> {
    for node in nodes {
        assert_eq!(node.get("key-0").await?, None);
        for number in 1..100 {
            let entry = node.get(format!("key-{number}")).await?.expect("it was put");
            assert_eq!(entry.text(), Some(format!("value-{number}").as_str()));
        }
    }
    println!("all five nodes agree on 99 keys");
    Ok(())
}
}

mod remex_examples_ten_lines_1 {
//! A replicated store inside a program: `cargo run --example ten_lines -p remex`.
#![expect(clippy::print_stdout, reason = "an example says what it does")]

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?; // A program that keeps its data names a directory of its own.
    let store = remex::Store::builder(directory.path()).open().await?;
    store.put("greeting", "hello").await?;
    store.put_json("limits", &[("requests", 100), ("seconds", 60)]).await?;
    let greeting = store.get("greeting").await?.expect("it was just put");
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
let entry = store.get("greeting").await?.expect("it was just put");
assert_eq!(entry.text(), Some("hello"));

// Only if nobody wrote it since; and typed, as JSON.
store.put_if_revision("greeting", "hi", entry.revision).await?;
store.put_json("limits", &[10, 20]).await?;
assert_eq!(store.get_json("limits").await?, Some([10, 20]));

// Everything that is applied, in order, from the beginning or from any revision on.
let mut changes = store.changes(remex::Revision(0));
let first = changes.next().await.expect("the store is open")?;
assert_eq!(first.changes[0].key().as_text(), Some("greeting"));

// Another node becomes a member, through any node of the cluster.
let other_directory = tempfile::tempdir()?;
let other_directory = other_directory.path();
let other = Store::builder(other_directory).name("n2").wait().open().await?;
store.join(other.peer_address().to_string()).await?;
assert_eq!(other.get("greeting").await?.expect("it is everywhere").text(), Some("hi"));

other.close().await?;
store.close().await?;
Ok(())
}
}

mod docs_embedding_1 {
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let store = remex::Store::builder("data").open().await?;
    store.put("greeting", "hello").await?;
    store.put_json("limits", &[("requests", 100), ("seconds", 60)]).await?;
    let greeting = store.get("greeting").await?.expect("it was just put");
    println!("{:?} since revision {}", greeting.text(), greeting.revision);
    Ok(store.close().await?)
}
}

mod docs_embedding_2 {
use remex::{OpenError, Store};

async fn one_of_three(host: &str, ip: &str) -> Result<Store, OpenError> {
    let peers = ["10.0.0.1:7481", "10.0.0.2:7481", "10.0.0.3:7481"];
    Store::builder("data").name(host).listen(format!("{ip}:7481")).join(peers).expect(3).open().await
}
}

mod docs_embedding_3 {
use remex::{Batch, Error, Store};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Limits {
    requests: u32,
}

async fn raise(store: &Store) -> Result<(), Error> {
    let mut seen = store.watch("limits").await?; // What happens from here on.
    store.put_json("limits", &Limits { requests: 100 }).await?;
    let limits: Option<Limits> = store.get_json("limits").await?;
    if let (Some(limits), Some(entry)) = (limits, store.get("limits").await?) {
        let raised = remex::json(&Limits { requests: limits.requests + 1 })?;
        let batch = Batch::new().put("limits", raised).delete("old").if_revision("limits", entry.revision);
        let receipt = store.batch(batch).await?; // Both at one revision, or an error and neither.
        println!("revision {}, seen at {}", receipt.revision, seen.next().await.expect("it is open")?.revision);
    }
    Ok(())
}
}

mod docs_embedding_4 {
use remex::{Change, Error, Revision, Store};

async fn follow(store: &Store) -> Result<(), Error> {
    let mut changes = store.changes(Revision(0)); // From the beginning, or from any revision on.
    while let Some(changed) = changes.next().await {
        for change in changed?.changes { // Those of one revision come together.
            match change {
                Change::Put(entry) => println!("{:?} = {:?}", entry.key, entry.text()),
                // Upgrade step: `..` stands for the new field `is_expired`.
                Change::Delete { key, .. } => println!("{key:?} is gone"),
            }
        }
    }
    Ok(())
}
}
