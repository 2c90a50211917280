//! `--first-start` creates a cluster before all of its nodes run. Nodes with data of different clusters must not share
//! one `--join` list.

use std::thread;
use std::time::Duration;

use remex_testkit::cluster::{Cluster, TEST_TIMEOUT};
use remex_testkit::wait;

use crate::cluster::{cluster_id, get, prepare, put, run};

const NAMES: [&str; 3] = ["n1", "n2", "n3"];

/// Returns the peer addresses of all nodes as the value of `--join`.
fn join_list(cluster: &Cluster) -> String {
    let nodes = cluster.nodes().iter();
    nodes.map(|node| node.peer_address().to_string()).collect::<Vec<_>>().join(",")
}

/// Prepares three nodes with `--first-start`, which creates the cluster when two of them are connected.
fn prepare_first_start() -> Cluster {
    let mut cluster = prepare(3);
    let flags = ["--join".to_owned(), join_list(&cluster), "--first-start".to_owned()];
    for node in 0..3 {
        cluster.node(node).set_flags(&flags);
    }
    cluster
}

#[test]
fn first_write_survives_leader_failure_before_third_node_starts() {
    kill_leader_after_first_write([1, 0, 2], [0, 100]);
}

#[test]
#[ignore = "slow"]
fn first_write_survives_leader_failure_for_any_start_order() {
    for (order, pauses_ms) in [
        ([0, 1, 2], [1000, 1000]),
        ([0, 2, 1], [1000, 0]),
        ([1, 0, 2], [0, 1000]),
        ([1, 2, 0], [3000, 3000]),
        ([2, 0, 1], [0, 0]),
        ([2, 1, 0], [2000, 500]),
    ] {
        kill_leader_after_first_write(order, pauses_ms);
    }
}

/// The nodes start with pauses, like nodes that an operator starts by hand. After the first acknowledged write, the
/// leader is killed.
fn kill_leader_after_first_write(order: [usize; 3], pauses_ms: [u64; 2]) {
    let mut cluster = prepare_first_start();
    let [first, second, third] = order;
    cluster.node(first).start().unwrap();
    thread::sleep(Duration::from_millis(pauses_ms[0]));
    cluster.node(second).start().unwrap();
    let third_starts_before_write = pauses_ms[1] == 0;
    if third_starts_before_write {
        cluster.node(third).start().unwrap();
    }
    cluster.node(first).wait_ready().unwrap();
    put(&cluster.nodes()[first], "color", "blue");
    let leader = cluster.leader().unwrap_or(first);
    cluster.node(leader).kill().unwrap();
    if !third_starts_before_write {
        thread::sleep(Duration::from_millis(pauses_ms[1]));
        cluster.node(third).start().unwrap();
    }
    for node in order.into_iter().filter(|node| *node != leader) {
        cluster.node(node).wait_ready().unwrap();
        assert_eq!(get(&cluster.nodes()[node], "color"), "blue");
        put(&cluster.nodes()[node], "color", "blue");
    }
    cluster.node(leader).start().unwrap();
    cluster.wait_voters(leader, &NAMES);
}

#[test]
fn expect_below_number_of_join_addresses_is_refused() {
    let arguments = ["serve", "--join", "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3", "--expect", "2"];
    let output = run(&arguments);
    assert_eq!(output.code, Some(2), "{output:?}");
    for part in ["lost their disks", "--expect 3", "--first-start"] {
        assert!(output.stderr.contains(part), "no {part:?} in {output:?}");
    }
}

/// Starts two nodes as separate clusters, writes different data to each, and stops them. Returns their cluster ids.
fn create_two_clusters() -> (Cluster, [String; 2]) {
    let mut cluster = prepare(3);
    let flags = [0, 1].map(|node| {
        let flags =
            ["--join".to_owned(), join_list(&cluster), "--expect".to_owned(), "3".to_owned()];
        cluster.node(node).set_flags(&[]);
        cluster.node(node).start().unwrap();
        cluster.node(node).wait_ready().unwrap();
        put(&cluster.nodes()[node], "color", &format!("of {node}"));
        flags
    });
    let ids = [0, 1].map(|node| cluster_id(&cluster.nodes()[node]));
    for (node, flags) in flags.iter().enumerate() {
        cluster.node(node).kill().unwrap();
        cluster.node(node).set_flags(flags);
    }
    (cluster, ids)
}

#[test]
fn nodes_of_different_clusters_exit_when_they_share_a_join_list() {
    for at_once in [true, false] {
        let (mut cluster, ids) = create_two_clusters();
        cluster.node(0).start().unwrap();
        if !at_once {
            cluster.node(0).wait_ready().unwrap();
        }
        cluster.node(1).start().unwrap();
        for node in [0, 1] {
            let status = cluster.node(node).wait_exit(TEST_TIMEOUT).unwrap();
            let log = cluster.nodes()[node].logs().stderr().unwrap();
            assert_eq!(status.code(), Some(9), "{log}");
            let last = log.lines().last().unwrap_or_default();
            assert!(ids.iter().all(|id| last.contains(id)) && last.contains("--data-dir"), "{log}");
        }
        // Without the data of n2, both other nodes join the cluster of n1.
        std::fs::remove_dir_all(cluster.nodes()[1].data_directory()).unwrap();
        for node in 0..3 {
            cluster.node(node).start().unwrap();
        }
        wait::until("common cluster of all nodes", || {
            cluster
                .nodes()
                .iter()
                .all(|node| node.get("/v1/kv/color").is_ok_and(|reply| reply.text() == "of 0"))
        });
    }
}
