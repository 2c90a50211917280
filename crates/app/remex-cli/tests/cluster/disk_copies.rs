//! Nodes that start from an old copy of their data directory, and two nodes that start from the same copy.
//!
//! An old copy lacks votes and log entries that the node had confirmed. Such a node must neither vote nor acknowledge
//! entries.

use std::fs;

use remex_testkit::cluster::ports::free_address;
use remex_testkit::cluster::{Cluster, Node, TEST_TIMEOUT};
use remex_testkit::wait;

use crate::cluster::load::Load;
use crate::cluster::{
    SHORT_TIMEOUT, binary, copy_folder, get, node_id, put, send, start, wait_for_log_line,
};

/// Part of the refusal of a second process, if its copy of the disk has all that the member has acknowledged.
const RUNS_TWICE: &str = "copies of one data directory";
/// Part of the refusal of a process whose copy lacks something. It takes precedence over [`RUNS_TWICE`].
const OLD_COPY: &str = "restored from an old copy";

fn follower(cluster: &Cluster) -> usize {
    let leader = cluster.wait_leader().unwrap();
    (leader + 1) % cluster.nodes().len()
}

/// Replaces the data directory of a stopped node by an old copy.
fn roll_back(node: &Node, copy: &std::path::Path) {
    fs::remove_dir_all(node.data_directory()).unwrap();
    copy_folder(copy, node.data_directory());
}

/// Prepares a node with the name and a copy of the data of a stopped node, at other addresses.
fn copy_node(cluster: &Cluster, original: usize) -> Node {
    let original = &cluster.nodes()[original];
    let directory = cluster.directory().join("copy");
    fs::create_dir(&directory).unwrap();
    let addresses = (free_address().unwrap(), free_address().unwrap());
    let copied_node = Node::new(original.name(), binary(), &directory, addresses, &[]);
    copy_folder(original.data_directory(), copied_node.data_directory());
    copied_node
}

#[test]
#[ignore = "slow"]
fn node_with_old_disk_copy_rejoins_under_load_without_lost_writes() {
    let mut cluster = start(3);
    let load = Load::start(&mut cluster, 4);
    load.keep_full_speed();
    load.wait_writes(50);
    let victim = follower(&cluster);
    let old_id = node_id(&cluster.nodes()[victim]);
    let copy = cluster.directory().join("copy");
    cluster.node(victim).kill().unwrap();
    copy_folder(cluster.nodes()[victim].data_directory(), &copy);
    cluster.node(victim).start().unwrap();
    cluster.node(victim).wait_ready().unwrap();
    load.wait_writes(100);

    cluster.node(victim).kill().unwrap();
    roll_back(&cluster.nodes()[victim], &copy);
    cluster.node(victim).start().unwrap();
    wait_for_log_line(&[&cluster.nodes()[victim]], &["rolled_back"]);
    // The node rejoins under a new node id without help.
    wait::until("new node id", || {
        let node = cluster.nodes()[victim].get("/v1/node");
        node.is_ok_and(|reply| reply.json().is_ok_and(|node| node["id"] != old_id.as_str()))
    });
    cluster.wait_ready().unwrap();
    cluster.wait_voters(victim, &["n1", "n2", "n3"]);
    let repairs = cluster.nodes()[victim].metric("remex_repairs_total", "rolled_back").unwrap();
    assert_eq!(repairs, Some(1.0));
    load.wait_writes(50);
    let counts = load.check_history();
    assert!(counts.kept > 5 && counts.written > 200, "{counts:?}");
}

#[test]
fn node_with_old_disk_copy_neither_acknowledges_nor_votes() {
    check_quorum_with_old_copy(SHORT_TIMEOUT);
}

#[test]
#[ignore = "slow"]
fn node_with_old_disk_copy_does_not_count_for_quorum() {
    check_quorum_with_old_copy(("remex-timeout-ms", "5000"));
}

/// The header `timeout` sets how long each request waits for a quorum that must not form.
fn check_quorum_with_old_copy(timeout: (&str, &str)) {
    let mut cluster = start(3);
    let leader = cluster.wait_leader().unwrap();
    let (old, other) = ((leader + 1) % 3, (leader + 2) % 3);
    put(&cluster.nodes()[leader], "color", "blue");
    let copy = cluster.directory().join("copy");
    cluster.node(old).kill().unwrap();
    copy_folder(cluster.nodes()[old].data_directory(), &copy);
    cluster.node(old).start().unwrap();
    cluster.wait_ready().unwrap();
    // Write "green" while only the leader and the node `old` run. Then give `old` a data directory without this
    // write.
    cluster.node(other).kill().unwrap();
    put(&cluster.nodes()[leader], "color", "green");
    cluster.node(old).kill().unwrap();
    roll_back(&cluster.nodes()[old], &copy);
    cluster.node(old).start().unwrap();
    wait_for_log_line(&[&cluster.nodes()[old]], &["rolled_back"]);
    // Two of three nodes run, but the node with the old disk does not count for the quorum.
    let mut client = cluster.nodes()[leader].client();
    let reply = client.request("PUT", "/v1/kv/color", &[timeout], b"red").unwrap();
    assert!(matches!(reply.status, 503 | 504), "{}: {}", reply.status, reply.text());

    // The node with the old disk must not vote for `other`, which lacks the last write.
    cluster.node(leader).kill().unwrap();
    cluster.node(other).start().unwrap();
    cluster.node(other).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    for _ in 0..3 {
        // This request takes until its time limit, because the node waits for a leader.
        let mut client = cluster.nodes()[other].client();
        let reply = send(&mut client, "GET", "/v1/kv/color", &[timeout]);
        assert_eq!(reply.status, 503, "{}", reply.text());
    }
    cluster.node(leader).start().unwrap();
    cluster.wait_ready().unwrap();
    cluster.wait_voters(leader, &["n1", "n2", "n3"]);
    for node in cluster.nodes() {
        // "red" is possible, too: its write failed with a timeout, but may have been applied later.
        assert!(["green", "red"].contains(&get(node, "color").as_str()));
    }
}

#[test]
#[ignore = "slow"]
fn two_nodes_with_the_same_disk_never_both_serve() {
    let mut cluster = start(3);
    let load = Load::start(&mut cluster, 4);
    load.keep_full_speed();
    load.wait_writes(50);
    let victim = follower(&cluster);
    // The cluster may accept the copied node instead of the original one. Then the original node would not respond to clients.
    let others: Vec<usize> = (0..3).filter(|node| *node != victim).collect();
    load.use_nodes(&others);
    cluster.node(victim).kill().unwrap();
    let mut copied_node = copy_node(&cluster, victim);
    cluster.node(victim).start().unwrap();
    copied_node.start().unwrap();
    // The reason depends on whether the first process has acknowledged a write before the second one connects.
    // The next two tests force one reason each.
    let has_refused = |node: &&Node| {
        let log = node.logs().stderr().unwrap();
        log.contains(RUNS_TWICE) || log.contains(OLD_COPY)
    };
    wait::until("the refusal of one process", || {
        let mut nodes = cluster.nodes().iter().chain([&copied_node]);
        nodes.find(has_refused).ok_or_else(|| cluster.log_tails())
    });
    load.wait_writes(200);
    // The cluster accepts the copied node or the original node, whichever connects first, but never both.
    let is_ready = |node: &Node| node.get("/readyz").is_ok_and(|reply| reply.status == 200);
    assert!(
        !(is_ready(&cluster.nodes()[victim]) && is_ready(&copied_node)),
        "both nodes are ready"
    );
    copied_node.kill().unwrap();
    cluster.node(victim).kill().unwrap();
    // If the cluster had accepted the copied node, the data of the original node is now outdated and must be
    // repaired.
    cluster.node(victim).start().unwrap();
    cluster.wait_ready().unwrap();
    cluster.wait_voters(victim, &["n1", "n2", "n3"]);
    load.wait_writes(50);
    let counts = load.check_history();
    assert!(counts.written > 250, "{counts:?}");
}

#[test]
fn current_copy_of_a_running_member_is_refused_as_a_second_process() {
    // Two of four nodes have no quorum. So nothing is committed, and the copy stays current however late it starts.
    let mut cluster = start(4);
    cluster.nodes_mut().iter_mut().for_each(|node| node.kill().unwrap());
    let (witness, original) = (0, 1);
    let mut copied_node = copy_node(&cluster, original);
    cluster.node(witness).start().unwrap();
    cluster.node(original).start().unwrap();
    copied_node.start().unwrap();
    let nodes = [&cluster.nodes()[witness], &cluster.nodes()[original], &copied_node];
    wait_for_log_line(&nodes, &["n2 runs twice", RUNS_TWICE]);
}

#[test]
fn old_copy_of_a_running_member_gives_up_its_id_and_stays_out() {
    let mut cluster = start(3);
    let original = follower(&cluster);
    let id = node_id(&cluster.nodes()[original]);
    cluster.node(original).kill().unwrap();
    let mut copied_node = copy_node(&cluster, original);
    cluster.node(original).start().unwrap();
    cluster.wait_ready().unwrap();
    put(&cluster.nodes()[original], "color", "blue");

    // The copy finds this address in its data as well.
    let listed = cluster.nodes()[(original + 1) % 3].peer_address().to_string();
    copied_node.set_flags(&["--join".to_owned(), listed.clone()]);
    copied_node.start().unwrap();
    wait_for_log_line(&[&copied_node], &[OLD_COPY]);
    wait_for_log_line(&[&copied_node], &["has the same name", "another --name"]);
    let log = copied_node.logs().stderr().unwrap();
    for line in log.lines() {
        let refusals = line.matches(&format!("{listed}: refused")).count();
        assert!(refusals <= 1, "a member was asked twice: {line}");
    }

    assert_ne!(node_id(&copied_node), id);
    assert_eq!(copied_node.get("/readyz").unwrap().status, 503);
    assert_eq!(node_id(&cluster.nodes()[original]), id);
    assert_eq!(get(&cluster.nodes()[original], "color"), "blue");
}

#[test]
#[ignore = "slow"]
fn cluster_restored_from_old_copies_serves_the_old_state() {
    let mut cluster = start(3);
    put(&cluster.nodes()[0], "color", "blue");
    let copies = cluster.directory().join("copies");
    for node in cluster.nodes_mut() {
        node.terminate().unwrap();
        node.wait_exit(TEST_TIMEOUT).unwrap();
    }
    for node in cluster.nodes() {
        copy_folder(node.data_directory(), &copies.join(node.name()));
    }
    cluster.nodes_mut().iter_mut().for_each(|node| node.start().unwrap());
    cluster.wait_ready().unwrap();
    put(&cluster.nodes()[0], "color", "green");
    // All nodes must stop before the first one restarts. Otherwise, a running node would still have the later write
    // and send it to the others.
    cluster.nodes_mut().iter_mut().for_each(|node| node.kill().unwrap());
    for node in cluster.nodes_mut() {
        roll_back(node, &copies.join(node.name()));
        node.start().unwrap();
    }
    // Old copies have replaced the data of all nodes. No node has the later write any more, so the cluster accepts the
    // old state.
    cluster.wait_ready().unwrap();
    assert_eq!(get(&cluster.nodes()[1], "color"), "blue");
}
