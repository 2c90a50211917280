//! Links between real processes on which long messages pass slowly, or not at all.

use std::thread;

use remex_testkit::cluster::{Cluster, PeerNetwork};
use remex_testkit::wait;

use crate::cluster::doctor::Doctor;
use crate::cluster::{get, prepare, put};

/// Returns a cluster of three, its network and its leader.
fn start() -> (Cluster, PeerNetwork, usize) {
    let mut cluster = prepare(3);
    let network = PeerNetwork::attach(&mut cluster).unwrap();
    for node in cluster.nodes_mut() {
        node.start().unwrap();
    }
    cluster.wait_ready().unwrap();
    let leader = cluster.wait_leader().unwrap();
    (cluster, network, leader)
}

/// The value needs 4 s for each link, which exceeds all timeouts of the consensus.
#[test]
fn long_value_passes_narrow_links_while_reads_continue() {
    let (cluster, network, leader) = start();
    let follower = &cluster.nodes()[(leader + 1) % 3];
    put(follower, "short", "1");
    network.limit_bandwidth(50_000);
    let value = "v".repeat(200_000);
    thread::scope(|scope| {
        let writer = scope.spawn(|| put(follower, "long", &value));
        wait::until("end of the put", || {
            assert_eq!(get(follower, "short"), "1");
            writer.is_finished()
        });
    });
    assert_eq!(get(&cluster.nodes()[leader], "long"), value);
    Doctor::of(follower).wait(&[]);
}

#[test]
fn leader_whose_entries_do_not_arrive_resigns_and_doctor_says_why() {
    let (cluster, network, leader) = start();
    network.block_long_messages(leader);
    let follower = &cluster.nodes()[(leader + 1) % 3];
    put(follower, "long", &"v".repeat(200_000));
    let finding = Doctor::of(follower).find("leader_resigned");
    assert_eq!(finding.title, format!("n{} has resigned as the leader", leader + 1));
    assert!(finding.detail.contains("heartbeats arrived while log entries did not"), "{finding:?}");
}
