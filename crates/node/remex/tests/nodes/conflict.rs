use remex::{Config, Fatal, OpenError};
use remex_model::MemberAction;
use remex_testkit::embedded::Cluster;

use super::membership::alone;
use super::{TEST_TIMEOUT, put, value};

const TRIO: [&str; 3] = ["n1", "n2", "n3"];

/// Runs each node alone for a while. The nodes in `written` get data. Returns the clusters of the nodes.
async fn served_alone(names: &[&'static str], written: &[&str]) -> (Cluster, Vec<String>) {
    let mut cluster = Cluster::new(&TRIO);
    let mut clusters = Vec::new();
    for &name in names {
        cluster.start_with(alone(&cluster, name)).await;
        if written.contains(&name) {
            put(&cluster.service(name), "key", name).await;
        }
        clusters.push(cluster.view(name).id.expect("a cluster").to_string());
        cluster.stop(name).await;
    }
    (cluster, clusters)
}

fn assert_names(text: &str, clusters: &[String]) {
    for part in clusters.iter().map(String::as_str).chain(["--data-dir", "snapshot save"]) {
        assert!(text.contains(part), "no {part} in {text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_with_data_of_two_clusters_refuse_to_serve() {
    let (mut cluster, clusters) = served_alone(&["n1", "n2"], &["n1", "n2"]).await;
    // Node n1 finds no other running cluster, and serves.
    cluster.start("n1").await;
    assert_eq!(value(&cluster.service("n1"), "key").await.as_deref(), Some("n1"));
    let refused = cluster.try_start(cluster.config("n2")).await.unwrap_err();
    assert!(matches!(refused, OpenError::Conflict(_)), "{refused:?}");
    assert_names(&refused.to_string(), &clusters);
    let fatal = tokio::time::timeout(TEST_TIMEOUT, cluster.node("n1").failed()).await.unwrap();
    assert!(matches!(fatal, Fatal::Conflict(_)), "{fatal:?}");
    assert_names(&fatal.to_string(), &clusters);
    cluster.kill("n1");

    // The operator keeps the data of one node and deletes that of the other one.
    std::fs::remove_dir_all(cluster.directory("n2")).unwrap();
    for name in TRIO {
        cluster.start(name).await;
    }
    cluster.until_voters("n2", &TRIO).await;
    assert_eq!(value(&cluster.service("n2"), "key").await.as_deref(), Some("n1"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_writes_joins_conflicting_cluster() {
    for written in [&["n1"][..], &["n2"], &[]] {
        let (mut cluster, _) = served_alone(&["n1", "n2"], written).await;
        for name in TRIO {
            cluster.start(name).await;
        }
        for name in TRIO {
            cluster.until_voters(name, &TRIO).await;
            assert_eq!(
                value(&cluster.service(name), "key").await.as_deref(),
                written.first().copied()
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_of_several_members_continues_and_conflicting_node_stops() {
    let (mut cluster, clusters) = served_alone(&["n3"], &["n3"]).await;
    let without_third = |cluster: &Cluster, name| {
        let join = vec![cluster.address("n1"), cluster.address("n2")];
        Config { join, expect: Some(2), ..cluster.config(name) }
    };
    for name in ["n1", "n2"] {
        cluster.start_with(without_third(&cluster, name)).await;
    }
    put(&cluster.service("n1"), "key", "ours").await;
    for name in ["n1", "n2"] {
        cluster.stop(name).await;
    }
    for name in ["n1", "n2"] {
        cluster.start(name).await;
    }
    put(&cluster.service("n2"), "key", "ours").await;
    let refused = cluster.try_start(cluster.config("n3")).await.unwrap_err();
    assert!(matches!(refused, OpenError::Conflict(_)), "{refused:?}");
    assert_names(&refused.to_string(), &clusters);
    put(&cluster.service("n1"), "key", "still").await;
    assert_eq!(value(&cluster.service("n2"), "key").await.as_deref(), Some("still"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_member_restarts_alone_with_old_join_list() {
    let mut cluster = Cluster::founded(&TRIO).await;
    for gone in ["n2", "n3"] {
        cluster.change("n1", MemberAction::Remove(gone.to_owned())).await.unwrap();
        cluster.node(gone).failed().await;
        cluster.kill(gone);
    }
    cluster.stop("n1").await;
    // An unrelated node uses the address of a removed member.
    cluster
        .start_with(Config { data_dir: cluster.directory("new"), ..alone(&cluster, "n2") })
        .await;
    put(&cluster.service("n2"), "key", "unrelated").await;
    cluster.start("n1").await;
    put(&cluster.service("n1"), "key", "1").await;
    assert_eq!(value(&cluster.service("n2"), "key").await.as_deref(), Some("unrelated"));
}
