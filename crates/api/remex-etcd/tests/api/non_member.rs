//! A node responds only from the state of its cluster.

use remex_etcd::Code;
use remex_etcd::proto::{Empty, HealthCheckRequest, WatchRequest, method};
use remex_model::{MemberAction, MemberRole};
use remex_testkit::embedded::context;
use remex_testkit::wait::{self, soon};

use crate::cluster::Cluster;
use crate::watch::all;

/// Sends the requests that need no leader to `n1`.
async fn assert_serves_nothing(cluster: &Cluster) {
    for (path, body) in [
        ("maintenance/status", "{}"),
        ("maintenance/hash", "{}"),
        ("maintenance/alarm", r#"{"action":"DEACTIVATE"}"#),
        ("maintenance/snapshot", "{}"),
        ("cluster/member/list", "{}"),
        ("auth/status", "{}"),
        ("lease/leases", "{}"),
        ("kv/range", r#"{"key":"YQ==","serializable":true}"#),
        ("kv/txn", "{}"),
        ("watch", r#"{"create_request":{"key":"YQ=="}}"#),
    ] {
        let reply = cluster.http(1, "POST", &format!("/v3/{path}"), body).await;
        assert_eq!(reply.status, 503, "{path}: {}", reply.text());
    }
    for path in [
        "/health?serializable=true",
        "/v1/kv/a?consistency=stale",
        "/v1/watch?prefix=a",
        "/v1/cluster/members",
        "/v1/cluster/members/n1",
        "/v1/settings",
        "/v1/auth/status",
        "/v1/backups",
    ] {
        let reply = cluster.http(1, "GET", path, "").await;
        assert_eq!(reply.status, 503, "{path}: {}", reply.text());
    }
    let client = cluster.client(1).await;
    let health = client.call(method::HEALTH_CHECK, &HealthCheckRequest::default()).await;
    assert_eq!(health.unwrap_err().code(), Code::Unavailable);
}

/// Returns the cluster id and the revision in the status of a node.
async fn status(cluster: &Cluster, number: usize) -> Option<(u64, i64)> {
    let response = cluster.client(number).await.call(method::STATUS, &Empty {}).await;
    let header = response.ok()?.header?;
    Some((header.cluster_id, header.revision))
}

async fn change(cluster: &Cluster, action: MemberAction) {
    cluster.node(0).admin().change_members(&context(), action.into()).await.unwrap();
}

/// Adds `n1`, and waits until it is a voter with the status of `n0`.
async fn invite(cluster: &Cluster) {
    let peer_address = cluster.node(1).peer_address().to_string();
    let role = MemberRole::Voter;
    change(cluster, MemberAction::Add { peer_address, name: None, role, allow_pending: false })
        .await;
    let has_joined = async || {
        let view = cluster.node(0).admin().cluster();
        let is_voter = view.quorum.voters == 2 && !view.changing;
        is_voter && status(cluster, 1).await == status(cluster, 0).await
    };
    wait::until_async("the new member", has_joined).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_serves_nothing_before_its_join_and_after_its_removal() {
    let mut cluster = Cluster::start(1).await;
    cluster.put("a", "1").await;
    cluster.plan_node();
    let config = cluster.config(1);
    config.join.clear();
    config.wait = true;
    config.wait_after_removal = true;
    cluster.restart(1).await;
    assert_serves_nothing(&cluster).await;

    invite(&cluster).await;
    let (mut sender, mut receiver) = cluster.client(1).await.open(method::WATCH).await.unwrap();
    sender.send(&WatchRequest { create_request: Some(all(2)), ..Default::default() }).unwrap();
    assert!(soon(receiver.next()).await.unwrap().unwrap().created);
    assert_eq!(soon(receiver.next()).await.unwrap().unwrap().events.len(), 1);
    change(&cluster, MemberAction::Remove("n1".to_owned())).await;
    assert_eq!(soon(receiver.next()).await.unwrap_err().code(), Code::Unavailable);
    assert_serves_nothing(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_has_left_its_own_empty_cluster_reports_the_new_id() {
    let mut cluster = Cluster::start(1).await;
    cluster.plan_node();
    cluster.config(1).join.clear();
    cluster.restart(1).await;
    cluster.wait_until_ready(1).await;
    assert_ne!(status(&cluster, 1).await.unwrap(), status(&cluster, 0).await.unwrap());
    invite(&cluster).await;
}
