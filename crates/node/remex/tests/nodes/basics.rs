//! Basic reads, writes and restarts of one node and of three nodes.

use std::path::Path;
use std::time::{Duration, Instant};

use remex::{Config, Node, OpenError};
use remex_model::{
    Command, Consistency, Context, ErrorCode, Get, Limits, Outcome, Predicate, ReadOptions,
    Revision, Value,
};
use remex_testkit::embedded::Cluster;
use remex_testkit::wait;

use super::{config, context, get, put, value, write};

const TRIO: [&str; 3] = ["n1", "n2", "n3"];

async fn open(trio: &Cluster, position: usize) -> Node {
    trio.try_start(trio.default_config(TRIO[position])).await.expect("the node opens")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_keeps_acknowledged_writes() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::open(config(folder.path())).await.unwrap();
    let service = node.service();
    assert_eq!(put(&service, "a", "1").await, Revision(2));
    assert_eq!(put(&service, "a", "2").await, Revision(3));
    assert_eq!(value(&service, "a").await.as_deref(), Some("2"));
    let old = ReadOptions { at: Some(Revision(2)), ..ReadOptions::default() };
    assert_eq!(get(&service, "a", old).await.record.unwrap().value.bytes, "1");
    // Dropping the node has the effect of a crash.
    drop(node);

    let node = Node::open(config(folder.path())).await.unwrap();
    let service = node.service();
    assert_eq!(value(&service, "a").await.as_deref(), Some("2"));
    assert_eq!(put(&service, "b", "3").await, Revision(4));
    node.shutdown().await.unwrap();

    let node = Node::open(config(folder.path())).await.unwrap();
    assert_eq!(value(&node.service(), "b").await.as_deref(), Some("3"));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_create_one_cluster_with_equal_data() {
    let trio = Cluster::new(&TRIO);
    let first = open(&trio, 0).await;
    let second = open(&trio, 1).await;
    let third = open(&trio, 2).await;
    let nodes = [first, second, third];
    let services: Vec<_> = nodes.iter().map(Node::service).collect();
    for (position, service) in services.iter().enumerate() {
        put(service, &format!("key{position}"), "x").await;
        for reader in &services {
            let found = value(reader, &format!("key{position}")).await;
            assert_eq!(found.as_deref(), Some("x"));
        }
    }
    let ids: Vec<_> = nodes.iter().map(|node| node.admin().node().cluster_id).collect();
    assert!(ids[0].is_some() && ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_of_three_nodes_serve_and_third_catches_up() {
    let trio = Cluster::new(&TRIO);
    let mut nodes = vec![open(&trio, 0).await, open(&trio, 1).await, open(&trio, 2).await];
    put(&nodes[0].service(), "before", "1").await;
    let leads = |node: &Node| node.admin().leader() == Some(node.admin().node().id);
    let position = wait::until_async("a leader", async || nodes.iter().position(leads)).await;
    drop(nodes.remove(position));
    put(&nodes[0].service(), "during", "2").await;
    put(&nodes[1].service(), "during", "3").await;

    let back = open(&trio, position).await;
    assert_eq!(value(&back.service(), "during").await.as_deref(), Some("3"));
    assert_eq!(value(&back.service(), "before").await.as_deref(), Some("1"));
    // A node without a quorum rejects linearizable reads and writes, but still answers stale reads.
    drop(nodes);
    let service = back.service();
    let soon = Context::until(Instant::now() + Duration::from_millis(300));
    let command = Command::put("after".into(), Value::raw("4"));
    let error = service.write(&soon, command).await.unwrap_err();
    assert!(
        matches!(error.code, ErrorCode::NoLeader | ErrorCode::Timeout),
        "a write without a majority: {error:?}"
    );
    let during = Get { key: "during".into(), options: ReadOptions::default() };
    let found = service.get(&context().with(Consistency::Stale), during).await.unwrap();
    assert!(found.record.is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn condition_is_checked_when_write_is_applied() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::open(config(folder.path())).await.unwrap();
    let service = node.service();
    let create =
        || Command::put("a".into(), Value::raw("1")).only_if("a".into(), Predicate::Absent);
    assert!(matches!(write(&service, create()).await, Ok(Outcome::Written(_))));
    let Ok(Outcome::Refused(refusal)) = write(&service, create()).await else {
        panic!("the second creation must be refused");
    };
    assert_eq!(refusal.current, Some(Revision(2)));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directory_accepts_one_node_with_one_name() {
    let folder = tempfile::tempdir().unwrap();
    let named = |name: &str| Config { name: Some(name.to_owned()), ..config(folder.path()) };
    let node = Node::open(named("n1")).await.unwrap();
    let error = Node::open(named("n1")).await.map(|_| ()).unwrap_err();
    assert!(matches!(error, OpenError::Locked { .. }), "{error}");
    node.shutdown().await.unwrap();
    let error = Node::open(named("n2")).await.map(|_| ()).unwrap_err();
    assert!(matches!(error, OpenError::Identity(_)), "{error}");
    assert!(error.to_string().contains("n1") && error.to_string().contains("n2"), "{error}");
}

#[tokio::test]
async fn contradicting_settings_are_rejected() {
    let folder = tempfile::tempdir().unwrap();
    for config in [
        Config { expect: Some(3), ..config(folder.path()) },
        Config { join: vec!["127.0.0.1:1".to_owned()], wait: true, ..config(folder.path()) },
        Config { heartbeat_ms: 500, ..config(folder.path()) },
        Config { segment_bytes: 64 * 1024, ..config(folder.path()) },
        Config {
            limits: Limits { value_bytes_max: usize::MAX, ..Limits::default() },
            ..config(folder.path())
        },
    ] {
        let error = Node::open(config).await.map(|_| ()).unwrap_err();
        assert!(matches!(error, OpenError::Config(_)), "{error}");
    }
}

fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        std::fs::copy(entry.path(), to.join(entry.file_name()))?;
    }
    Ok(())
}

/// A node without its log, or with an old copy of it, has forgotten votes and acknowledgements. It must not
/// start as if nothing had happened.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_or_old_log_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let node = Node::open(config(folder.path())).await.unwrap();
    put(&node.service(), "a", "1").await;
    node.shutdown().await.unwrap();
    let older = folder.path().join("older");
    copy(&log, &older).unwrap();

    let node = Node::open(config(folder.path())).await.unwrap();
    for _ in 0..5 {
        put(&node.service(), "a", "2").await;
    }
    // The shutdown writes the state to the storage engine. So the state contains entries that the old copy of
    // the log lacks.
    node.shutdown().await.unwrap();
    let newer = folder.path().join("newer");
    copy(&log, &newer).unwrap();

    std::fs::remove_dir_all(&log).unwrap();
    let error = Node::open(config(folder.path())).await.map(|_| ()).unwrap_err();
    assert!(
        matches!(&error, OpenError::Recovery(text) if text.contains("log is missing")),
        "{error}"
    );
    copy(&older, &log).unwrap();
    let error = Node::open(config(folder.path())).await.map(|_| ()).unwrap_err();
    assert!(matches!(&error, OpenError::Recovery(text) if text.contains("lost")), "{error}");

    std::fs::remove_dir_all(&log).unwrap();
    copy(&newer, &log).unwrap();
    let node = Node::open(config(folder.path())).await.unwrap();
    assert_eq!(value(&node.service(), "a").await.as_deref(), Some("2"));
}
