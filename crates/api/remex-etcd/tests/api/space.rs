//! The quota and the auto-compaction.

use std::time::Duration;

use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::{
    DeleteRangeRequest, Empty, PutRequest, RangeRequest, WatchCreateRequest, WatchRequest,
    alarm_action, alarm_type, method,
};
use remex_model::Revision;
use remex_testkit::wait::{self, soon};

use crate::cluster::{Cluster, Settings, bytes};
use crate::maintenance::alarm;

const QUOTA: u64 = 256 << 10;

fn with_quota(settings: &mut Settings) {
    settings.space.quota_bytes = Some(QUOTA);
    settings.node.buffer_bytes = 1 << 20;
}

async fn put(client: &Client, key: &str, value: Vec<u8>) -> Result<(), Status> {
    let request = PutRequest { key: bytes(key), value: value.into(), ..PutRequest::default() };
    client.call(method::PUT, &request).await.map(drop)
}

async fn read_at(client: &Client, revision: i64) -> Result<(), Status> {
    let request = RangeRequest { key: "a".into(), revision, ..RangeRequest::default() };
    client.call(method::RANGE, &request).await.map(drop)
}

async fn alarms(client: &Client) -> Vec<(u64, i32)> {
    alarm(client, alarm_action::GET, 0, alarm_type::NONE).await
}

#[tokio::test(flavor = "multi_thread")]
async fn overwrites_give_up_the_oldest_history_and_stay_within_the_quota() {
    let cluster = Cluster::start_with(1, with_quota).await;
    let (client, admin) = (cluster.client(0).await, cluster.node(0).admin());
    for number in 0..300 {
        let mut value = vec![0; 16 << 10];
        fastrand::fill(&mut value);
        put(&client, ["a", "b", "c"][number % 3], value).await.unwrap();
        let status = client.call(method::STATUS, &Empty::default()).await.unwrap();
        assert!(status.db_size < status.db_size_quota);
    }
    assert_eq!(read_at(&client, 2).await, Err(Status::COMPACTED));
    assert_eq!(read_at(&client, 295).await, Ok(()));
    let is_within_quota = async || admin.status().engine.disk_bytes <= QUOTA;
    wait::until_async("free space", is_within_quota).await;
    let findings = async || cluster.http(0, "GET", "/v1/doctor", "").await.text();
    let is_reported = async || findings().await.contains("to stay within its quota");
    wait::until_async("a finding", is_reported).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_count_before_compression_until_they_are_deleted() {
    let mut cluster = Cluster::start(1).await;
    cluster.put("a", vec![0; 200 << 10]).await;
    cluster.reconfigure(0, with_quota).await;
    let (client, member) = (cluster.client(0).await, cluster.node(0).admin().id().get());
    assert_eq!(put(&client, "b", vec![0; 50 << 10]).await, Ok(()));
    assert_eq!(put(&client, "c", vec![0; 10 << 10]).await, Err(Status::NO_SPACE));
    assert_eq!(alarms(&client).await, [(member, alarm_type::NOSPACE)]);

    let delete = DeleteRangeRequest { key: "a".into(), ..DeleteRangeRequest::default() };
    client.call(method::DELETE_RANGE, &delete).await.unwrap();
    assert_eq!(put(&client, "c", vec![0]).await, Err(Status::NO_SPACE), "the alarm stays");
    alarm(&client, alarm_action::DEACTIVATE, member, alarm_type::NOSPACE).await;
    assert_eq!(put(&client, "c", vec![0; 200 << 10]).await, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
async fn transaction_needs_the_space_of_its_larger_branch() {
    let cluster = Cluster::start_with(1, with_quota).await;
    let value = "A".repeat(200 << 10);
    let [a, b] = ["YQ==", "Yg=="]
        .map(|key| format!(r#"{{"request_put":{{"key":"{key}","value":"{value}"}}}}"#));
    let send = async |body: String| cluster.http(0, "POST", "/v3/kv/txn", &body).await.status;
    assert_eq!(send(format!(r#"{{"success":[{a}],"failure":[{b}]}}"#)).await, 200);
    assert_eq!(
        send(format!(r#"{{"success":[{{"request_txn":{{"success":[{b}]}}}}]}}"#)).await,
        429
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn member_raises_the_alarm_for_puts_through_another_member() {
    let mut cluster = Cluster::start(3).await;
    cluster.reconfigure(1, with_quota).await;
    cluster.wait_until_ready(0).await;
    let client = cluster.client(0).await;
    put(&client, "a", vec![0; 300 << 10]).await.unwrap();
    let expected = [(cluster.node(1).admin().id().get(), alarm_type::NOSPACE)];
    let has_alarms = async || alarms(&client).await == expected;
    wait::until_async("the alarms", has_alarms).await;
    assert_eq!(put(&client, "b", vec![0]).await, Err(Status::NO_SPACE));
}

#[tokio::test(flavor = "multi_thread")]
async fn auto_compaction_that_a_restart_adds_needs_no_write() {
    let mut cluster = Cluster::start(1).await;
    for _revision in 2..=10 {
        cluster.put("a", "1").await;
    }
    for (spared, mark) in [(4, 6), (0, 10)] {
        let change = |settings: &mut Settings| {
            settings.space.compaction_age = Some(Duration::from_millis(50));
            settings.space.spared_revisions = spared;
        };
        cluster.reconfigure(0, change).await;
        let client = cluster.client(0).await;
        let is_compacted = async || read_at(&client, mark - 1).await == Err(Status::COMPACTED);
        wait::until_async("a compaction", is_compacted).await;
        assert_eq!(read_at(&client, mark).await, Ok(()));
        let oldest = cluster.node(0).admin().status().oldest_revision;
        assert_eq!(oldest, Revision(mark.cast_unsigned()));

        let (mut sender, mut receiver) = client.open(method::WATCH).await.unwrap();
        let watch =
            WatchCreateRequest { key: "a".into(), start_revision: mark, ..Default::default() };
        sender.send(&WatchRequest { create_request: Some(watch), ..Default::default() }).unwrap();
        assert!(soon(receiver.next()).await.unwrap().unwrap().created);
        assert!(!soon(receiver.next()).await.unwrap().unwrap().events.is_empty());
    }
}
