//! Nodes that join a cluster with `--join`, `--wait` or `remex cluster add`, and nodes that rejoin after they lost
//! their disk.

use std::fs;

use remex_testkit::cluster::{Cluster, Node, TEST_TIMEOUT};
use remex_testkit::wait;

use crate::cluster::{
    SHORT_TIMEOUT, cluster_id, expect_success, get, node_id, put, run_on, start, start_small,
    text_at, wait_for_log_line, write_filler_keys,
};

/// Returns the URL for clients.
fn url(node: &Node) -> String {
    format!("http://{}", node.address())
}

/// Starts a new node that joins through the peer address of an existing member.
fn join(cluster: &mut Cluster, through: usize) -> usize {
    let address = cluster.nodes()[through].peer_address().to_string();
    let added = cluster.add(&["--join", &address]).unwrap();
    cluster.node(added).start().unwrap();
    added
}

/// Kills a node and deletes its data directory.
fn wipe(cluster: &mut Cluster, node: usize) {
    cluster.node(node).kill().unwrap();
    fs::remove_dir_all(cluster.nodes()[node].data_directory()).unwrap();
}

#[test]
#[ignore = "slow"]
fn node_joins_through_any_member_and_ignores_join_after_restart() {
    let mut cluster = start_small(1);
    put(&cluster.nodes()[0], "color", "blue");
    // The log no longer starts at the first entry, so a new node needs a snapshot.
    write_filler_keys(&cluster.nodes()[0]);
    join(&mut cluster, 0);
    cluster.wait_voters(0, &["n1", "n2"]);
    // A node can join through a follower, and through an address for clients.
    join(&mut cluster, 1);
    cluster.wait_voters(1, &["n1", "n2", "n3"]);
    let address = url(&cluster.nodes()[2]);
    let last = cluster.add(&["--join", &address]).unwrap();
    cluster.node(last).start().unwrap();
    cluster.wait_voters(0, &["n1", "n2", "n3", "n4"]);
    cluster.wait_ready().unwrap();
    let (id, last_id) = (cluster_id(&cluster.nodes()[0]), node_id(&cluster.nodes()[last]));
    for node in cluster.nodes() {
        assert_eq!((get(node, "color").as_str(), cluster_id(node)), ("blue", id.clone()));
    }

    for node in [last, 0, 1, 2] {
        cluster.node(node).kill().unwrap();
        cluster.node(node).start().unwrap();
        cluster.wait_ready().unwrap();
    }
    cluster.wait_voters(last, &["n1", "n2", "n3", "n4"]);
    assert_eq!(node_id(&cluster.nodes()[last]), last_id);
    assert_eq!(get(&cluster.nodes()[last], "color"), "blue");
}

#[test]
fn node_exits_if_it_is_removed_before_its_first_connection() {
    let mut cluster = start(1);
    let waiting = cluster.add(&["--wait"]).unwrap();
    cluster.node(waiting).start().unwrap();
    cluster.node(waiting).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    let added = format!(r#"{{"peer_url":"http://{}"}}"#, cluster.nodes()[waiting].peer_address());
    let mut client = cluster.nodes()[0].client();
    for (method, path, body) in [("POST", "", added.as_str()), ("DELETE", "/n2", "")] {
        let path = format!("/v1/cluster/members{path}");
        let reply = client.request(method, &path, &[], body.as_bytes()).unwrap();
        assert!(reply.status < 300, "{}", reply.text());
    }
    assert_eq!(cluster.node(waiting).wait_exit(TEST_TIMEOUT).unwrap().code(), Some(9));
}

#[test]
fn waiting_node_joins_when_it_is_added() {
    let mut cluster = start(1);
    put(&cluster.nodes()[0], "color", "blue");
    let waiting = cluster.add(&["--wait"]).unwrap();
    cluster.node(waiting).start().unwrap();
    cluster.node(waiting).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    let status = cluster.nodes()[waiting].get("/v1/status").unwrap();
    assert_eq!(text_at(&status, "/role"), "waiting");
    let mut client = cluster.nodes()[waiting].client();
    let refused = client.request("PUT", "/v1/kv/a", &[SHORT_TIMEOUT], b"1").unwrap();
    assert_eq!(refused.status, 503, "{}", refused.text());

    let peer = cluster.nodes()[waiting].peer_address().to_string();
    let printed = expect_success(run_on(&cluster.nodes()[0], &["cluster", "add", &peer]));
    assert!(printed.starts_with("n2 "), "{printed}");
    cluster.wait_voters(waiting, &["n1", "n2"]);
    cluster.wait_ready().unwrap();
    assert_eq!(get(&cluster.nodes()[waiting], "color"), "blue");
    // A second `remex cluster add` for the same node changes nothing. The option `--wait` of `remex serve` has no
    // effect when a member restarts.
    expect_success(run_on(&cluster.nodes()[waiting], &["cluster", "add", &peer]));
    cluster.node(waiting).kill().unwrap();
    cluster.node(waiting).start().unwrap();
    cluster.wait_ready().unwrap();
    cluster.wait_voters(waiting, &["n1", "n2"]);
}

#[test]
fn cluster_add_accepts_node_of_empty_cluster_only() {
    let mut cluster = start(1);
    put(&cluster.nodes()[0], "color", "blue");
    for _ in 0..2 {
        let other_cluster = cluster.add(&[]).unwrap();
        cluster.node(other_cluster).start().unwrap();
    }
    cluster.wait_ready().unwrap();
    put(&cluster.nodes()[2], "color", "red");
    let [empty, with_data] = [1, 2].map(|node: usize| url(&cluster.nodes()[node]));

    expect_success(run_on(&cluster.nodes()[0], &["cluster", "add", &empty]));
    cluster.wait_voters(1, &["n1", "n2"]);
    cluster.wait_ready().unwrap();
    assert_eq!(get(&cluster.nodes()[1], "color"), "blue");

    let output = run_on(&cluster.nodes()[0], &["cluster", "add", &with_data]);
    assert_eq!(output.code, Some(1), "{output:?}");
    for node in [0, 2] {
        let id = cluster_id(&cluster.nodes()[node]);
        assert!(output.stderr.contains(&id), "{id} is not named: {}", output.stderr);
    }
    assert!(output.stderr.contains("--data-dir"), "no remedy: {}", output.stderr);
    assert_eq!(get(&cluster.nodes()[2], "color"), "red");
    cluster.wait_voters(0, &["n1", "n2"]);
}

/// Checks that only this node has reported a repair, and only once.
fn assert_repair_was_reported(cluster: &Cluster, wiped: usize) {
    wait_for_log_line(&[&cluster.nodes()[wiped]], &["ERROR", "data of this node is damaged"]);
    for (index, node) in cluster.nodes().iter().enumerate() {
        let repairs = f64::from(u8::from(index == wiped));
        assert_eq!(node.metric("remex_repairs_total", "").unwrap(), Some(repairs));
    }
}

#[test]
fn node_with_lost_disk_rejoins_under_new_id() {
    let mut cluster = start(3);
    let id = cluster_id(&cluster.nodes()[0]);
    let old = node_id(&cluster.nodes()[2]);
    wipe(&mut cluster, 2);
    // The wiped node has no record of this write. If it kept its old node id, it could vote for a leader that lacks the
    // write.
    put(&cluster.nodes()[0], "color", "blue");
    cluster.node(2).start().unwrap();
    cluster.wait_ready().unwrap();
    cluster.wait_voters(0, &["n1", "n2", "n3"]);
    assert_eq!(cluster_id(&cluster.nodes()[2]), id);
    assert_ne!(node_id(&cluster.nodes()[2]), old);
    assert_eq!(get(&cluster.nodes()[2], "color"), "blue");
    assert_repair_was_reported(&cluster, 2);
    // The rejoined node counts for the quorum again.
    cluster.node(0).kill().unwrap();
    put(&cluster.nodes()[2], "color", "green");
}

#[test]
fn node_with_lost_disk_does_not_count_for_quorum() {
    let mut cluster = start(3);
    put(&cluster.nodes()[0], "color", "blue");
    wipe(&mut cluster, 2);
    cluster.node(1).kill().unwrap();
    // Only node 0 has its data. The vote of the wiped node must not create a quorum.
    cluster.node(2).start().unwrap();
    cluster.node(2).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    cluster.node(0).wait_reply("/readyz", |reply| reply.status == 503).unwrap();
    wait_for_log_line(&[&cluster.nodes()[2]], &["join"]);
    for node in [0, 2] {
        let reply = cluster.nodes()[node].get("/readyz").unwrap();
        assert_eq!(reply.status, 503, "{}", reply.text());
    }
    cluster.node(1).start().unwrap();
    cluster.wait_ready().unwrap();
    cluster.wait_voters(2, &["n1", "n2", "n3"]);
    assert_eq!(get(&cluster.nodes()[2], "color"), "blue");
}

#[test]
#[ignore = "slow"]
fn first_node_rejoins_without_addresses_after_disk_loss() {
    let mut cluster = start(1);
    join(&mut cluster, 0);
    join(&mut cluster, 0);
    cluster.wait_voters(0, &["n1", "n2", "n3"]);
    cluster.wait_ready().unwrap();
    put(&cluster.nodes()[0], "color", "blue");
    let (id, old) = (cluster_id(&cluster.nodes()[1]), node_id(&cluster.nodes()[0]));
    wipe(&mut cluster, 0);
    // The first node has no `--join` option, so it creates a new cluster before it finds its old one.
    cluster.node(0).start().unwrap();
    wait::until("first node in its old cluster", || {
        let view = cluster.nodes()[0].get("/v1/cluster").ok().and_then(|reply| reply.json().ok());
        view.is_some_and(|view| view["id"] == id.as_str())
    });
    cluster.wait_voters(0, &["n1", "n2", "n3"]);
    cluster.wait_ready().unwrap();
    assert_ne!(node_id(&cluster.nodes()[0]), old);
    assert_repair_was_reported(&cluster, 0);
    assert_eq!(get(&cluster.nodes()[0], "color"), "blue");
}
