//! `Compact`, alarms, the status, hashes and the transfer of leadership.

use std::time::Instant;

use futures_util::future::join_all;
use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::{
    AlarmRequest, CompactionRequest, DowngradeRequest, Empty, HashKvRequest, HashKvResponse,
    MoveLeaderRequest, PutRequest, alarm_action, alarm_type, downgrade_action, method,
};
use remex_model::{Context, Revision};
use remex_testkit::wait::{self, TEST_TIMEOUT};

use crate::cluster::Cluster;

/// Returns the revision in the header.
async fn compact(client: &Client, revision: i64) -> Result<i64, Status> {
    let response =
        client.call(method::COMPACT, &CompactionRequest { revision, physical: true }).await?;
    Ok(response.header.unwrap().revision)
}

/// Returns the member and the kind of each alarm in the response.
pub(crate) async fn alarm(
    client: &Client,
    action: i32,
    member_id: u64,
    alarm: i32,
) -> Vec<(u64, i32)> {
    let response =
        client.call(method::ALARM, &AlarmRequest { action, member_id, alarm }).await.unwrap();
    response.alarms.iter().map(|it| (it.member_id, it.alarm)).collect()
}

async fn hash(client: &Client, revision: i64) -> Result<HashKvResponse, Status> {
    client.call(method::HASH_KV, &HashKvRequest { revision }).await
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_mark_only_rises_and_keeps_the_native_history() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    assert_eq!(hash(&client, 0).await.unwrap().compact_revision, -1);
    assert_eq!(compact(&client, -1).await, Err(Status::COMPACTED));
    assert_eq!(compact(&client, 0).await, Ok(1), "etcd accepts 0 as the first mark");
    for value in ["two", "three", "four"] {
        cluster.put("a", value).await;
    }
    assert_eq!(compact(&client, 5).await, Err(Status::FUTURE_REVISION));
    assert_eq!(compact(&client, 3).await, Ok(4), "a compaction takes no revision");

    cluster.stop(0).await;
    cluster.restart(0).await;
    cluster.wait_until_ready(0).await;
    let client = cluster.client(0).await;
    for revision in [0, 2, 3] {
        assert_eq!(compact(&client, revision).await, Err(Status::COMPACTED));
    }
    assert_eq!(hash(&client, 2).await, Err(Status::COMPACTED));
    assert_eq!(hash(&client, 5).await, Err(Status::FUTURE_REVISION));
    let (at_mark, newest) = (hash(&client, 3).await.unwrap(), hash(&client, 0).await.unwrap());
    assert_eq!((at_mark.compact_revision, at_mark.hash_revision, newest.hash_revision), (3, 3, 4));
    assert_ne!(at_mark.hash, newest.hash);
    assert_eq!(client.call(method::HASH, &Empty::default()).await.unwrap().hash, newest.hash);
    assert!(cluster.http(0, "GET", "/v1/kv/a?rev=2", "").await.text().contains("two"));

    let (admin, context) =
        (cluster.node(0).admin(), Context::of_node(Instant::now() + TEST_TIMEOUT));
    let records = admin.read_audit(&context, 1).await.unwrap().records;
    assert_eq!(records.iter().filter(|(_, it)| it.action == "history.compact").count(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn members_agree_on_marks_alarms_hashes_and_the_leader() {
    let cluster = Cluster::start(3).await;
    let clients = join_all((0..3).map(|number| cluster.client(number))).await;
    cluster.put("a", "1").await;
    // A node refuses to raise the cluster version until all members have reported theirs.
    let is_done = async || !compact(&clients[0], 1).await.is_err_and(|it| it != Status::COMPACTED);
    wait::until_async("a compaction", is_done).await;
    join_all((0..3).map(|number| cluster.wait_until_ready(number))).await;
    let results = join_all(clients.iter().map(|client| compact(client, 2))).await;
    assert_eq!(results.iter().filter(|it| **it == Ok(2)).count(), 1, "{results:?}");
    assert_eq!(results.iter().filter(|it| **it == Err(Status::COMPACTED)).count(), 2);

    alarm(&clients[0], alarm_action::ACTIVATE, 7, alarm_type::NOSPACE).await;
    let expected = hash(&clients[0], 2).await.unwrap().hash;
    for (number, client) in clients.iter().enumerate() {
        assert_eq!(
            alarm(client, alarm_action::GET, 0, alarm_type::NONE).await,
            [(7, alarm_type::NOSPACE)]
        );
        assert_eq!(cluster.node(number).admin().maintenance().compaction_mark, Some(Revision(2)));
        assert_eq!(hash(client, 2).await.unwrap().hash, expected);
    }

    let id = |number: usize| cluster.node(number).admin().id().get();
    let leader = clients[0].call(method::STATUS, &Empty::default()).await.unwrap().leader;
    let old = (0..3).find(|number| id(*number) == leader).unwrap();
    let new = (old + 1) % 3;
    let transfer = async |from: usize, target_id| {
        clients[from].call(method::MOVE_LEADER, &MoveLeaderRequest { target_id }).await.map(drop)
    };
    assert_eq!(transfer(new, id(new)).await, Err(Status::NOT_LEADER));
    assert_eq!(transfer(old, 5).await, Err(Status::BAD_TRANSFEREE));
    assert_eq!(transfer(old, id(old)).await, Ok(()));
    assert_eq!(transfer(old, id(new)).await, Ok(()));
    assert_eq!(clients[old].call(method::STATUS, &Empty::default()).await.unwrap().leader, id(new));
}

#[tokio::test(flavor = "multi_thread")]
async fn alarms_show_in_status_and_health_until_they_are_cleared() {
    use alarm_action::{ACTIVATE, DEACTIVATE, GET};
    use alarm_type::{CORRUPT, NONE, NOSPACE};

    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    let health = async |query| cluster.http(0, "GET", &format!("/health{query}"), "").await;
    let status = client.call(method::STATUS, &Empty::default()).await.unwrap();
    assert_eq!(
        (&*status.version, status.leader),
        (remex_etcd::VERSION, status.header.unwrap().member_id)
    );
    assert!(
        status.errors.is_empty() && 0 < status.db_size && status.db_size <= status.db_size_quota
    );

    assert_eq!(alarm(&client, ACTIVATE, 0, NONE).await, []);
    for member in [0, 5, 5] {
        assert_eq!(alarm(&client, ACTIVATE, member, NOSPACE).await, [(member, NOSPACE)]);
    }
    let status = client.call(method::STATUS, &Empty::default()).await.unwrap();
    assert_eq!(status.errors, ["alarm:NOSPACE ", "memberID:5 alarm:NOSPACE "]);
    assert_eq!(health("").await.text(), r#"{"health":"false","reason":"ALARM NOSPACE"}"#);
    assert_eq!(health("?exclude=NOSPACE").await.status, 200);
    for probe in [
        "/livez?exclude=serializable_read",
        "/readyz?verbose&exclude=data_corruption&exclude=leader",
    ] {
        let reply = cluster.http(0, "GET", probe, "").await;
        assert!(reply.status == 200 && !reply.text().contains("leader"), "{}", reply.text());
    }

    alarm(&client, ACTIVATE, 5, CORRUPT).await;
    assert_eq!(alarm(&client, GET, 6, CORRUPT).await, [(5, CORRUPT)]);
    assert_eq!(health("?exclude=NOSPACE").await.status, 503);
    assert_eq!(compact(&client, 1).await, Err(Status::CORRUPT));

    assert_eq!(alarm(&client, DEACTIVATE, 6, NOSPACE).await, []);
    for (member, kind) in alarm(&client, GET, 0, NONE).await {
        assert_eq!(alarm(&client, DEACTIVATE, member, kind).await, [(member, kind)]);
    }
    assert_eq!(health("").await.status, 200);
    assert_eq!(compact(&client, 1).await, Ok(1));

    for (action, version, expected) in [
        (downgrade_action::VALIDATE, "x", Status::DOWNGRADE_VERSION_FORMAT),
        (downgrade_action::ENABLE, "3.5", Status::DOWNGRADE_VERSION_INVALID),
        (downgrade_action::CANCEL, "", Status::NO_DOWNGRADE),
    ] {
        let request = DowngradeRequest { action, version: version.to_owned() };
        assert_eq!(client.call(method::DOWNGRADE, &request).await, Err(expected));
    }
}

/// Overwrites one key with 16 KiB that cannot be compressed. Returns the revision.
async fn put_large(client: &Client) -> Result<i64, Status> {
    let value = std::iter::repeat_with(|| fastrand::u8(..)).take(16 << 10).collect();
    let request = PutRequest { key: "a".into(), value, ..PutRequest::default() };
    Ok(client.call(method::PUT, &request).await?.header.unwrap().revision)
}

#[tokio::test(flavor = "multi_thread")]
async fn defragmentation_frees_the_compacted_history() {
    let mut cluster = Cluster::start(1).await;
    let (client, admin) = (cluster.client(0).await, cluster.node(0).admin());
    let size = async || client.call(method::STATUS, &Empty::default()).await.unwrap().db_size;
    for _ in 0..20 {
        put_large(&client).await.unwrap();
    }
    assert!(size().await > 256 << 10);

    let oldest = admin.revision();
    compact(&client, oldest.get().cast_signed()).await.unwrap();
    assert!(client.call(method::DEFRAGMENT, &Empty::default()).await.unwrap().header.is_none());
    assert!(size().await < 64 << 10);
    assert_eq!(cluster.http(0, "GET", "/v1/kv/a?rev=2", "").await.status, 410);

    drop(admin);
    cluster.stop(0).await;
    cluster.restart(0).await;
    cluster.wait_until_ready(0).await;
    assert_eq!(cluster.node(0).admin().status().oldest_revision, oldest);
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_of_the_cluster_version_names_its_cause() {
    let mut cluster = Cluster::start(3).await;
    // After its restart, n0 does not know which versions n2 supports.
    cluster.stop(2).await;
    cluster.stop(0).await;
    cluster.restart(0).await;
    cluster.wait_until_ready(0).await;
    let client = cluster.client(0).await;
    let names_cause =
        async || compact(&client, 1).await.unwrap_err().message().contains("n2 has not reported");
    wait::until_async("the cause", names_cause).await;
}
