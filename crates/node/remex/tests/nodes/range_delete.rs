//! Deleting and counting ranges of keys that need several steps.

use std::sync::Arc;

use remex::Node;
use remex_model::{
    Command, DeleteStep, ErrorCode, ExtendedCommand, Key, KeyRange, List, ListResponse, Order,
    Outcome, ReadOptions, RequestKey, Revision, Service, Value, Write, WriteResult, Written,
};
use remex_testkit::embedded::Cluster;
use remex_testkit::wait;

use super::{config, context, put, value, write};

/// Number of keys in the test. They do not fit into one atomic delete.
const KEYS: u64 = 10_500;

fn key(number: u64) -> Key {
    format!("k{number:06}").as_str().into()
}

/// Starts the nodes `a`, `b` and `c` with the default limits, which allow large batches.
async fn start_cluster() -> Cluster {
    let names = ["a", "b", "c"];
    let mut cluster = Cluster::new(&names);
    for name in names {
        cluster.start_with(cluster.default_config(name)).await;
    }
    for name in names {
        put(&cluster.service(name), "hello", name).await;
    }
    cluster
}

async fn fill(service: &Arc<dyn Service>) {
    let numbers: Vec<u64> = (0..KEYS).collect();
    for chunk in numbers.chunks(1000) {
        let put = |&number: &u64| Write::Put { key: key(number), value: Value::raw("v"), lease: 0 };
        let command = Command { writes: chunk.iter().map(put).collect(), ..Command::default() };
        write(service, command).await.expect("the write succeeds");
    }
}

/// Deletes all keys that begin with `k`. Returns the number of deleted keys, and whether an earlier attempt
/// had already deleted them.
async fn delete(service: &Arc<dyn Service>, request_key: Option<&'static str>) -> (u64, bool) {
    let command = Command {
        request_key: request_key.map(|key| RequestKey::Text(key.into())),
        writes: vec![Write::DeleteRange { range: KeyRange::prefix("k") }],
        ..Command::default()
    };
    deleted(write(service, command).await.expect("the delete succeeds"))
}

fn deleted(outcome: Outcome) -> (u64, bool) {
    let Outcome::Written(Written { results, repeated, .. }) = outcome else {
        panic!("a delete is not refused");
    };
    let [WriteResult::Deleted { count, .. }] = results[..] else {
        panic!("a delete has one result");
    };
    (count, repeated)
}

async fn list(service: &Arc<dyn Service>, count_max: u64) -> ListResponse {
    let list = List {
        range: KeyRange::prefix("k"),
        after: None,
        limit: 3,
        order: Order::Descending,
        keys_only: false,
        count_max,
        options: ReadOptions::default(),
    };
    service.list(&context(), list).await.expect("the listing succeeds")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retried_range_delete_keeps_newer_writes() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::open(config(folder.path())).await.unwrap();
    let service = node.service();
    fill(&service).await;

    assert_eq!(delete(&service, Some("r1")).await, (KEYS, false));
    put(&service, "k000007", "new").await;
    assert_eq!(delete(&service, Some("r1")).await, (KEYS, true));
    assert_eq!(value(&service, "k000007").await.as_deref(), Some("new"));

    assert_eq!(delete(&service, None).await, (1, false), "another request deletes it");
    assert_eq!(delete(&service, None).await, (0, false));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn other_node_completes_range_delete_and_keeps_newer_writes() {
    let mut cluster = start_cluster().await;
    let service = cluster.service("a");
    fill(&service).await;

    // The node that deletes the keys has stopped after the first 500 keys.
    let through = list(&service, 0).await.revision;
    let step = DeleteStep { range: KeyRange::prefix("k"), through, is_last: false };
    let first_step = Command {
        request_key: Some(RequestKey::Text("r1".into())),
        writes: (0..500).map(|number| Write::Delete { key: key(number) }).collect(),
        delete_step: Some(step),
        ..Command::default()
    };
    assert_eq!(deleted(propose(&service, first_step).await), (500, false));
    put(&service, "k000007", "new").await;
    put(&service, "k010000", "newer").await;
    cluster.kill("a");

    let service = cluster.service("b");
    // One key was overwritten between the first attempt and the retry, so the delete keeps it.
    assert_eq!(delete(&service, Some("r1")).await, (KEYS - 1, false));
    assert_eq!(delete(&cluster.service("c"), Some("r1")).await, (KEYS - 1, true));
    assert_eq!(list(&service, 10).await.count, Some(2));
    assert_eq!(value(&service, "k000007").await.as_deref(), Some("new"));
    assert_eq!(value(&service, "k010000").await.as_deref(), Some("newer"));
}

/// Sends the writes of a command in several steps, whose counts must add up.
async fn propose(service: &Arc<dyn Service>, command: Command) -> Outcome {
    let mut outcome = None;
    for writes in command.writes.chunks(50) {
        let command = Command { writes: writes.to_vec(), ..command.clone() };
        outcome = Some(write(service, command).await.expect("the step succeeds"));
    }
    outcome.expect("there is a write")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_counts_keys_up_to_limit() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::open(config(folder.path())).await.unwrap();
    let service = node.service();
    fill(&service).await;
    let page = list(&service, KEYS).await;
    assert_eq!((page.count, page.items.len(), page.more), (Some(KEYS), 3, true));
    assert_eq!(page.items[0].key, key(KEYS - 1));
    assert_eq!(list(&service, KEYS - 1).await.count, None);
    assert_eq!(list(&service, 0).await.count, None);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn range_delete_with_other_writes_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::open(config(folder.path())).await.unwrap();
    let service = node.service();
    let range = Write::DeleteRange { range: KeyRange::prefix("k") };
    let writes = vec![range, Write::Delete { key: key(1) }];
    let command = Command { writes, ..Command::default() };
    assert_eq!(write(&service, command).await.unwrap_err().code, ErrorCode::BadRequest);
    assert_eq!(list(&service, 0).await.revision, Revision(1));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queued_delete_outlasts_its_client_and_its_node() {
    let mut cluster = start_cluster().await;
    let service = cluster.service("a");
    fill(&service).await;
    let (request, command) = (context(), ExtendedCommand::queued_delete(KeyRange::prefix("k")));
    let has_begun = async || value(&service, "k000000").await.is_none();
    tokio::select! {
        result = service.write_extended(&request, command) => assert_eq!(deleted(result.unwrap()), (KEYS, false)),
        () = wait::until_async("the first step", has_begun) => {}
    }
    cluster.kill("a");

    let service = cluster.service("b");
    put(&service, "k010499", "later").await;
    wait::until_async("the last step", async || list(&service, 10).await.count == Some(1)).await;
    assert_eq!(value(&service, "k010499").await.as_deref(), Some("later"));
}
