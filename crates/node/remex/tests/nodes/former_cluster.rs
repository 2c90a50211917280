//! A first node without `--join` that has lost its data, and other nodes that only have its address.

use std::time::Duration;

use remex::tls::PeerSecret;
use remex::{Config, Fatal, OpenError, Security};
use remex_testkit::embedded::Cluster;

use super::membership::{alone, joining};
use super::{TEST_TIMEOUT, put, value};

const TRIO: [&str; 3] = ["n1", "n2", "n3"];

/// Returns three stopped members, of which n1 has lost its data.
async fn without_first_disk() -> Cluster {
    let mut cluster = Cluster::new(&["n1", "n2", "n3", "other"]);
    cluster.start_with(alone(&cluster, "n1")).await;
    start_others(&mut cluster).await;
    put(&cluster.service("n1"), "key", "old").await;
    for name in TRIO {
        cluster.until_voters(name, &TRIO).await;
    }
    for name in TRIO {
        cluster.stop(name).await;
    }
    std::fs::remove_dir_all(cluster.directory("n1")).expect("the data of n1 is deleted");
    cluster
}

async fn start_others(cluster: &mut Cluster) {
    for name in ["n2", "n3"] {
        cluster.start_with(joining(cluster, name, "n1")).await;
    }
}

async fn assert_rejoins(cluster: &Cluster) {
    cluster.until_voters("n1", &TRIO).await;
    assert_eq!(value(&cluster.service("n1"), "key").await.as_deref(), Some("old"));
}

async fn assert_keeps_serving(cluster: &mut Cluster, name: &str) {
    put(&cluster.service(name), "key", "new").await;
    start_others(cluster).await;
    put(&cluster.service("n2"), "key", "old").await;
    let failure = tokio::time::timeout(Duration::from_secs(2), cluster.node(name).failed()).await;
    assert!(failure.is_err(), "{failure:?}");
    assert_eq!(value(&cluster.service(name), "key").await.as_deref(), Some("new"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_node_stops_serving_for_one_former_peer_also_after_a_restart() {
    let mut cluster = without_first_disk().await;
    cluster.start_with(alone(&cluster, "n1")).await;
    cluster.start_with(joining(&cluster, "n2", "n1")).await;
    cluster.until("n1", "no cluster", |view| view.id.is_none()).await;
    cluster.stop("n2").await;
    cluster.stop("n1").await;
    cluster.start_with(alone(&cluster, "n1")).await;
    assert_eq!(cluster.view("n1").id, None);
    start_others(&mut cluster).await;
    assert_rejoins(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_peer_secret_rejoins_its_running_cluster() {
    let mut cluster = without_first_disk().await;
    let peer_secret = PeerSecret::new(b"0123456789abcdef").ok();
    let security = Security { peer_secret, ..Security::default() };
    for name in ["n2", "n3", "n1"] {
        cluster.start_with(Config { security: security.clone(), ..alone(&cluster, name) }).await;
    }
    assert_rejoins(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_writes_stops_keeps_them_and_refuses_to_start() {
    let mut cluster = without_first_disk().await;
    cluster.start_with(alone(&cluster, "n1")).await;
    put(&cluster.service("n1"), "key", "new").await;
    cluster.stop("n1").await;
    cluster.start_with(alone(&cluster, "n1")).await;
    cluster.start_with(joining(&cluster, "n2", "n1")).await;
    let fatal = tokio::time::timeout(TEST_TIMEOUT, cluster.node("n1").failed()).await.unwrap();
    assert!(matches!(&fatal, Fatal::Conflict(text) if text.contains("second-cluster")), "{fatal}");
    cluster.kill("n1");
    cluster.stop("n2").await;
    let refused = cluster.try_start(alone(&cluster, "n1")).await.unwrap_err();
    assert!(matches!(refused, OpenError::Conflict(_)), "{refused}");

    std::fs::remove_file(cluster.directory("n1").join("second-cluster")).unwrap();
    cluster.swap_addresses("n1", "other");
    cluster.start_with(alone(&cluster, "n1")).await;
    assert_eq!(value(&cluster.service("n1"), "key").await.as_deref(), Some("new"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_another_name_at_the_address_keeps_serving() {
    let mut cluster = without_first_disk().await;
    cluster.swap_addresses("n1", "other");
    cluster.start_with(alone(&cluster, "other")).await;
    assert_keeps_serving(&mut cluster, "other").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_has_moved_to_the_address_keeps_serving() {
    let mut cluster = without_first_disk().await;
    cluster.swap_addresses("n1", "other");
    cluster.start_with(alone(&cluster, "n1")).await;
    cluster.stop("n1").await;
    cluster.swap_addresses("n1", "other");
    cluster.start_with(alone(&cluster, "n1")).await;
    assert_keeps_serving(&mut cluster, "n1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_with_two_members_keeps_serving() {
    let mut cluster = without_first_disk().await;
    cluster.start_with(alone(&cluster, "n1")).await;
    cluster.start_with(joining(&cluster, "other", "n1")).await;
    cluster.until_voters("n1", &["n1", "other"]).await;
    assert_keeps_serving(&mut cluster, "n1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_without_the_peer_secret_stop_nothing() {
    let mut cluster = without_first_disk().await;
    let mut config = alone(&cluster, "n1");
    config.security.peer_secret = PeerSecret::new(b"0123456789abcdef").ok();
    cluster.start_with(config).await;
    assert_keeps_serving(&mut cluster, "n1").await;
}
