//! Short requests that delete, replace or read much data.

use std::sync::Arc;

use bytes::Bytes;
use remex::{Config, Node};
use remex_model::{
    ClusterVersion, Command, Comparison, Effect, ErrorCode, Field, Key, KeyRange, Limits, List,
    Operation, Outcome, Relation, RequestKey, Service, Transaction, Value, Watch, Watcher, Write,
    WriteResult,
};

use super::{TEST_TIMEOUT, config, context, write};

/// A node with values of almost 1 MiB under the prefix `k`.
struct Store {
    _folder: tempfile::TempDir,
    node: Node,
    service: Arc<dyn Service>,
}

fn key(number: usize) -> Key {
    format!("k{number:03}").into()
}

fn command(writes: Vec<Write>) -> Command {
    Command { writes, ..Command::default() }
}

fn delete_prefix() -> Write {
    Write::DeleteRange { range: KeyRange::prefix("k") }
}

impl Store {
    async fn new() -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let limits = Limits { value_bytes_max: 1 << 20, ..Limits::default() };
        let node = Node::open(Config { limits, ..config(folder.path()) }).await.expect("it opens");
        Self { _folder: folder, service: node.service(), node }
    }

    async fn fill(&self, count: usize, lease: u64) {
        let value = Value::raw(Bytes::from(vec![7; (1 << 20) - 100]));
        for number in 0..count {
            if lease != 0 {
                self.write(Write::RenewLease { lease }).await;
            }
            self.write(Write::Put { key: key(number), value: value.clone(), lease }).await;
        }
    }

    async fn write(&self, one: Write) -> WriteResult {
        match write(&self.service, command(vec![one])).await {
            Ok(Outcome::Written(mut written)) => written.results.remove(0),
            other => panic!("the write failed: {other:?}"),
        }
    }

    async fn watch(&self) -> Box<dyn Watcher> {
        let watch = Watch { ranges: vec![KeyRange::prefix("k")], from: None };
        self.service.watch(&context(), watch).await.expect("the watch opens")
    }

    /// Returns the number of keys that a write deletes at each revision.
    async fn steps(&self, delete: Write, count: usize) -> Vec<usize> {
        let watcher = self.watch().await;
        let expected = WriteResult::Deleted { count: count as u64, previous: None };
        assert_eq!(self.write(delete).await, expected);
        revisions(watcher, count).await
    }

    fn version(&self) -> ClusterVersion {
        self.node.admin().cluster().version
    }

    async fn stop(self) {
        self.node.shutdown().await.expect("the node stops");
    }
}

/// Returns the number of changes in each revision, until there are `count` together.
async fn revisions(mut watcher: Box<dyn Watcher>, count: usize) -> Vec<usize> {
    let mut sizes = Vec::new();
    while sizes.iter().sum::<usize>() < count {
        let next = tokio::time::timeout(TEST_TIMEOUT, watcher.next()).await.expect("keys remain");
        sizes.push(next.expect("the watch continues").changes.len());
    }
    sizes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prefix_delete_is_atomic_up_to_20_mib_and_has_small_steps_above() {
    let store = Store::new().await;
    store.fill(20, 0).await;
    assert_eq!(store.steps(delete_prefix(), 20).await, [20]);
    store.fill(21, 0).await;
    assert_eq!(store.steps(delete_prefix(), 21).await, [4, 4, 4, 4, 4, 1]);
    store.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_revoke_of_a_large_lease_has_steps_and_raises_the_version() {
    let store = Store::new().await;
    for (count, steps, version) in [
        (19, &[19][..], ClusterVersion::LEASES),
        (22, &[4, 4, 4, 4, 4, 2], ClusterVersion::LARGE_LEASES),
    ] {
        store.write(Write::GrantLease { lease: 1, ttl_ms: 600_000 }).await;
        store.fill(count, 1).await;
        assert_eq!(store.steps(Write::RevokeLease { lease: 1 }, count).await, steps);
        assert_eq!(store.version(), version);
    }
    store.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_lease_expires_in_steps() {
    let store = Store::new().await;
    store.write(Write::GrantLease { lease: 1, ttl_ms: 3_000 }).await;
    store.fill(22, 1).await;
    assert_eq!(revisions(store.watch().await, 22).await, [4, 4, 4, 4, 4, 2]);
    store.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn atomic_writes_of_too_much_stored_data_are_refused() {
    let store = Store::new().await;
    let transaction = |comparisons, then| {
        let transaction = Transaction { comparisons, then, otherwise: Vec::new() };
        command(vec![Write::Transaction(Box::new(transaction))])
    };
    let delete = || vec![Operation::Write(delete_prefix())];
    let request_key = Some(RequestKey::Text("before".into()));
    let earlier = Command { request_key, ..transaction(Vec::new(), delete()) };
    write(&store.service, earlier.clone()).await.unwrap();
    store.fill(21, 0).await;

    let versions =
        |relation| Comparison { range: KeyRange::prefix("k"), relation, field: Field::Version(0) };
    let list = List { range: KeyRange::prefix("k"), limit: 100, ..List::default() };
    let list_keys = Operation::Read(List { keys_only: true, ..list.clone() });
    let overwrite = |number| Write::Put { key: key(number), value: Value::raw("v"), lease: 0 };
    let deletes = |count| command((0..count).map(|it| Write::Delete { key: key(it) }).collect());
    for refused in [
        deletes(21),
        command((0..21).map(overwrite).collect()),
        transaction(Vec::new(), delete()),
        transaction(vec![versions(Relation::Greater); 2], Vec::new()),
        transaction(Vec::new(), vec![list_keys; 4]),
    ] {
        let error = write(&store.service, refused).await.unwrap_err();
        assert_eq!((error.code, error.effect), (ErrorCode::RequestTooLarge, Effect::None));
        assert!(error.detail.contains("20 MiB"), "{error}");
    }
    for accepted in [
        earlier,
        // The comparison is false at the first key, so the delete is not selected.
        transaction(vec![versions(Relation::Equal)], delete()),
        transaction(vec![versions(Relation::Greater)], vec![Operation::Read(list); 4]),
        deletes(20),
    ] {
        assert!(matches!(write(&store.service, accepted).await, Ok(Outcome::Written(_))));
    }
    assert_eq!(store.steps(delete_prefix(), 1).await, [1]);
    store.stop().await;
}
