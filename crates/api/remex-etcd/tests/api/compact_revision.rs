//! Whatever has ended the history, a client can read and watch at the `compact_revision` of a canceled watch.

use std::io::Write;
use std::time::Duration;

use remex_etcd::Status;
use remex_etcd::proto::{
    CompactionRequest, Empty, HashKvRequest, RangeRequest, WatchCreateRequest, event_type, method,
};
use remex_migrate::import::{EtcdSnapshot, Importer, Link};
use remex_testkit::wait::{self, soon};

use crate::cluster::{Cluster, bytes};
use crate::watch::{Stream, all};

/// The revision after [`write_history`], and its events.
const LAST: i64 = 4;
const EVENTS: &[(i32, &str)] = &[(event_type::DELETE, "a"), (event_type::PUT, "b")];

async fn write_history(cluster: &Cluster) {
    cluster.put("a", "1").await;
    cluster.put("b", "1").await;
    let both =
        r#"{"success":[{"request_delete_range":{"key":"YQ=="}},{"request_put":{"key":"Yg=="}}]}"#;
    assert_eq!(cluster.http(0, "POST", "/v3/kv/txn", both).await.status, 200);
}

async fn compact(cluster: &Cluster, revision: i64) -> Result<(), Status> {
    let request = CompactionRequest { revision, physical: true };
    cluster.client(0).await.call(method::COMPACT, &request).await.map(drop)
}

async fn defragment(cluster: &Cluster) {
    cluster.client(0).await.call(method::DEFRAGMENT, &Empty {}).await.unwrap();
}

async fn stored_mark(cluster: &Cluster) -> i64 {
    let client = cluster.client(0).await;
    client.call(method::HASH_KV, &HashKvRequest::default()).await.unwrap().compact_revision
}

/// Checks that the history begins at `mark`, and that it has these events.
async fn assert_mark(cluster: &Cluster, node: usize, mark: i64, expected: &[(i32, &str)]) {
    let client = cluster.client(node).await;
    for (revision, result) in [(mark - 1, Err(Status::COMPACTED)), (mark, Ok(()))] {
        let request = RangeRequest { key: bytes("b"), revision, ..RangeRequest::default() };
        assert_eq!(client.call(method::RANGE, &request).await.map(drop), result);
    }
    let mut stream = Stream::open(&client).await;
    for start in [2, mark - 1] {
        assert_eq!(stream.create_compacted(all(start)).await, mark);
    }
    stream.create(WatchCreateRequest { prev_kv: true, ..all(mark) }).await;
    let (responses, _) = stream.progress().await;
    let mut events = Vec::new();
    for event in responses.iter().flat_map(|it| &it.events) {
        let kv = event.kv.as_ref().unwrap();
        assert_eq!((kv.mod_revision, &event.prev_kv), (mark, &None));
        events.push((event.kind, str::from_utf8(&kv.key).unwrap()));
    }
    assert_eq!(events, expected);
}

/// Copies a snapshot in etcd's format, which is compacted at its revision, to a new cluster.
async fn import(source: &Cluster) -> (Cluster, Importer) {
    let (sender, mut parts) = source.client(0).await.open(method::SNAPSHOT).await.unwrap();
    sender.send_last(&Empty {}).unwrap();
    let mut file = tempfile::tempfile().unwrap();
    while let Some(part) = soon(parts.next()).await.unwrap() {
        file.write_all(&part.blob).unwrap();
    }
    let target = Cluster::start(1).await;
    let link = Link::in_process(target.node(0).service(), target.node(0).admin());
    let snapshot = EtcdSnapshot::read(file).unwrap();
    let importer = Importer::copy(snapshot, link, false, &|_| {}).await.unwrap();
    (target, importer)
}

#[tokio::test(flavor = "multi_thread")]
async fn mark_survives_a_defragmentation_a_restart_and_a_snapshot() {
    let mut cluster = Cluster::start(1).await;
    write_history(&cluster).await;
    compact(&cluster, LAST).await.unwrap();
    defragment(&cluster).await;
    assert_mark(&cluster, 0, LAST, EVENTS).await;
    let deleted = cluster.http(0, "GET", "/v1/kv/a?rev=3", "").await;
    assert_eq!(deleted.status, 410, "the watch does not need the deleted value");
    cluster.reconfigure(0, |_| {}).await;
    assert_mark(&cluster, 0, LAST, EVENTS).await;
    cluster.plan_node();
    cluster.restart(1).await;
    cluster.wait_until_ready(1).await;
    assert_mark(&cluster, 1, LAST, EVENTS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mark_of_auto_compaction_survives_a_restart() {
    let age = Duration::from_millis(50);
    let mut cluster = Cluster::start_with(1, |it| it.space.compaction_age = Some(age)).await;
    write_history(&cluster).await;
    let is_compacted = async || cluster.node(0).admin().status().oldest_revision.get() == 4;
    wait::until_async("a compaction", is_compacted).await;
    assert_mark(&cluster, 0, LAST, EVENTS).await;
    cluster.reconfigure(0, |it| it.space.compaction_age = Some(Duration::from_secs(3600))).await;
    assert_mark(&cluster, 0, LAST, EVENTS).await;
    assert_eq!(stored_mark(&cluster).await, LAST);
    assert_eq!(compact(&cluster, LAST).await, Err(Status::COMPACTED));
}

#[tokio::test(flavor = "multi_thread")]
async fn store_without_history_reports_its_revision() {
    let cluster = Cluster::start_with(1, |it| it.node.history_bytes = 0).await;
    write_history(&cluster).await;
    assert_mark(&cluster, 0, LAST, EVENTS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn import_keeps_the_mark_and_the_changes_of_the_last_revision() {
    let source = Cluster::start(1).await;
    write_history(&source).await;
    let (copy, importer) = import(&source).await;
    assert_mark(&copy, 0, LAST, EVENTS).await;
    assert_eq!(stored_mark(&copy).await, LAST);
    let skipped_to = importer.finish().await.unwrap().revision;
    assert_mark(&copy, 0, LAST, EVENTS).await;

    // As after a restore with `--bump-revision`, the last revision now has no changes.
    let (bumped, _importer) = import(&copy).await;
    assert_mark(&bumped, 0, skipped_to, &[]).await;
    defragment(&bumped).await;
    assert_mark(&bumped, 0, skipped_to, &[]).await;

    // No read is possible at a skipped revision, so the end of the gap counts.
    compact(&copy, LAST + 100).await.unwrap();
    assert_mark(&copy, 0, skipped_to - 1, &[]).await;
}
