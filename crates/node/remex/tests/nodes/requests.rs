//! Requests to nodes that cannot handle them alone.

use std::time::{Duration, Instant};

use bytes::Bytes;
use remex::Config;
use remex_model::{
    ClusterVersion, Command, Context, Effect, Error, ErrorCode, Get, Limits, MemberAction,
    MemberRole, NodeRole, Outcome, Predicate, ReadOptions, Value,
};
use remex_testkit::embedded::Cluster;
use remex_testkit::wait;

use super::membership::{alone, joining, waiting};
use super::{TEST_TIMEOUT, context, leader_and_follower, put, value, write};

/// The leader has lost its quorum, but does not notice it for minutes because of a long election timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarded_request_fails_after_forward_timeout() {
    let mut cluster = Cluster::new(&["n1", "n2", "n3"]);
    let slow = |config| Config { election_timeout_ms: 600_000, ..config };
    let hasty = |config| Config { forward_timeout_ms: Some(500), ..slow(config) };
    cluster.start_with(slow(alone(&cluster, "n1"))).await;
    cluster.start_with(slow(joining(&cluster, "n2", "n1"))).await;
    cluster.until_voters("n1", &["n1", "n2"]).await;
    cluster.start_with(hasty(waiting(&cluster, "n3"))).await;
    let action = MemberAction::Add {
        peer_address: cluster.address("n3"),
        name: None,
        role: MemberRole::Learner,
        allow_pending: false,
    };
    cluster.change("n1", action).await.unwrap();
    let learner = cluster.service("n3");
    cluster.until("n3", "following", |view| view.leader.is_some()).await;

    cluster.kill("n2");
    let given_up = |error: Error, effect| {
        assert_eq!((error.code, error.effect), (ErrorCode::Timeout, effect), "{error:?}");
        assert!(error.detail.contains("n1") && error.detail.contains("500 ms"), "{error:?}");
    };
    let begin = Instant::now();
    let command = Command::put("key".into(), Value::raw("1"));
    given_up(write(&learner, command).await.unwrap_err(), Effect::Unknown);
    let get = Get { key: "key".into(), options: ReadOptions::default() };
    given_up(learner.get(&context(), get).await.unwrap_err(), Effect::None);
    assert!(begin.elapsed() < TEST_TIMEOUT, "the requests waited until their own deadlines");

    cluster.start_with(slow(joining(&cluster, "n2", "n1"))).await;
    let command = Command::put("key".into(), Value::raw("2"));
    wait::until_async("a write", async || write(&learner, command.clone()).await).await;
    assert_eq!(value(&cluster.service("n1"), "key").await.as_deref(), Some("2"));
}

/// The leader has lost its quorum, but does not notice it for minutes because of a long election timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_rejects_request_that_waits_too_long_for_earlier_ones() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    let config = |config| Config {
        election_timeout_ms: 600_000,
        limits: Limits { value_bytes_max: Limits::VALUE_BYTES_CEILING, ..Limits::default() },
        segment_bytes: 8 * 1024 * 1024,
        ..config
    };
    cluster.start_with(config(alone(&cluster, "n1"))).await;
    cluster.start_with(config(joining(&cluster, "n2", "n1"))).await;
    cluster.until_voters("n1", &["n1", "n2"]).await;
    cluster.kill("n2");
    let service = cluster.service("n1");
    let large =
        |key: &str| Command::put(key.into(), Value::raw(vec![b'x'; Limits::VALUE_BYTES_CEILING]));
    let rejected_later = async {
        let soon = Context::until(Instant::now() + Duration::from_millis(100));
        let error = service.write(&soon, large("rejected")).await.unwrap_err();
        assert_eq!((error.code, error.effect), (ErrorCode::Overloaded, Effect::None), "{error:?}");
        cluster.start_with(config(joining(&cluster, "n2", "n1"))).await;
    };
    let (first, ()) = tokio::join!(write(&service, large("first")), rejected_later);
    first.unwrap();
    assert_eq!(value(&service, "rejected").await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_node_rejects_requests_with_command_to_add_it() {
    let mut cluster = Cluster::new(&["n1", "n2", "n3"]);
    cluster.start_with(waiting(&cluster, "n2")).await;
    let service = cluster.service("n2");
    let command = Command::put("key".into(), Value::raw("1"));
    let error = write(&service, command).await.unwrap_err();
    assert_eq!((error.code, error.effect), (ErrorCode::NotReady, Effect::None));
    let hint = error.hint.unwrap();
    let invitation = format!("remex cluster add {}", cluster.address("n2"));
    assert!(hint.contains(&invitation), "{hint}");

    // Requests to a node that is joining a cluster wait until it has joined.
    cluster.start_with(joining(&cluster, "n3", "n1")).await;
    assert_eq!(cluster.node("n3").admin().status().role, NodeRole::Waiting);
    let service = cluster.service("n3");
    let held = tokio::spawn(async move { put(&service, "held", "3").await });
    cluster.start_with(alone(&cluster, "n1")).await;
    held.await.unwrap();
    assert_eq!(value(&cluster.service("n1"), "held").await.as_deref(), Some("3"));

    // After the invitation, requests wait until the node has joined.
    let action = MemberAction::Add {
        peer_address: cluster.address("n2"),
        name: None,
        role: MemberRole::Voter,
        allow_pending: false,
    };
    cluster.change("n1", action).await.unwrap();
    put(&cluster.service("n2"), "key", "2").await;
    cluster.until_voters("n2", &["n1", "n2", "n3"]).await;
}

/// Returns a cluster that keeps version 1 until a request needs more. A leader that has started without data stores the
/// first settings after a second, which raises the version. So each node restarts as soon as it has a key.
async fn cluster_at_first_version() -> Cluster {
    let names = ["n1", "n2", "n3"];
    wait::until_async("a cluster without settings", async || {
        let mut cluster = Cluster::new(&names);
        for name in names {
            let config =
                if name == "n1" { alone(&cluster, name) } else { joining(&cluster, name, "n1") };
            cluster.start_with(config.clone()).await;
            put(&cluster.service(name), "restarts", name).await;
            cluster.stop(name).await;
            cluster.start_with(config).await;
        }
        cluster.until_voters("n1", &names).await;
        put(&cluster.service("n1"), "restarts", "done").await;
        (cluster.view("n1").version == ClusterVersion::FIRST).then_some(cluster)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_that_needs_newer_cluster_version_raises_it() {
    let cluster = cluster_at_first_version().await;
    let (_, follower) = leader_and_follower(&cluster).await;
    let service = cluster.service(follower);
    write(&service, Command::put("key".into(), Value::raw("old"))).await.unwrap();
    assert_eq!(cluster.view(follower).version, ClusterVersion::FIRST, "nothing needed more");

    let replace = |value: &'static str| {
        let test = Predicate::Value(Bytes::from_static(value.as_bytes()));
        write(&service, Command::put("key".into(), Value::raw("new")).only_if("key".into(), test))
    };
    assert!(matches!(replace("old").await.unwrap(), Outcome::Written(_)));
    assert!(matches!(replace("old").await.unwrap(), Outcome::Refused(_)));
    for name in ["n1", "n2", "n3"] {
        cluster.until(name, "version 2", |view| view.version == ClusterVersion(2)).await;
        assert_eq!(value(&cluster.service(name), "key").await.as_deref(), Some("new"));
    }
}
