//! Kills random nodes with SIGKILL while clients write. No acknowledged write may be lost, and the recorded history must
//! be linearizable.

use std::thread;
use std::time::Duration;

use remex_testkit::cluster::Cluster;

use crate::cluster::load::{HistoryCounts, Load};
use crate::cluster::start;

const FEW_KILLS: usize = 3;
const KILLS: usize = 32;

/// Number of writes that must succeed for each kill, so that the next round hits a working cluster.
const WRITES_BETWEEN: u64 = 40;

#[test]
fn three_nodes_keep_every_acknowledged_write_over_a_few_kills() {
    kill_nodes_under_load(&mut start(3), FEW_KILLS);
}

#[test]
#[ignore = "slow"]
fn three_nodes_keep_every_acknowledged_write_over_thirty_kills() {
    kill_nodes_under_load(&mut start(3), KILLS);
}

/// Kills this number of nodes of a cluster while clients write, and checks the history.
pub(crate) fn kill_nodes_under_load(cluster: &mut Cluster, wanted: usize) {
    let mut random = fastrand::Rng::with_seed(3);
    let load = Load::start(cluster, 6);
    load.keep_full_speed();
    let (mut kills, mut leaders_killed) = (0, 0);
    load.wait_writes(WRITES_BETWEEN);
    while needs_another_kill(&load, kills, wanted) {
        let earlier_kills = kills;
        let leader = cluster.wait_leader().unwrap();
        let victims = choose_victims(&mut random, leader, kills);
        leaders_killed += usize::from(victims.contains(&leader));
        for victim in &victims {
            cluster.node(*victim).kill().unwrap();
        }
        kills += victims.len();
        pause(&mut random);
        for victim in &victims {
            restart(cluster, *victim);
        }
        // In one of five rounds, a node is killed again during its recovery.
        if random.u8(0..5) == 0 {
            pause(&mut random);
            cluster.node(victims[0]).kill().unwrap();
            restart(cluster, victims[0]);
            kills += 1;
        }
        (earlier_kills..kills).for_each(|_| load.wait_writes(WRITES_BETWEEN));
    }
    cluster.wait_ready().unwrap();
    assert!(leaders_killed * 7 >= wanted, "only {leaders_killed} of {kills} kills hit a leader");
    assert_enough_requests(&load.check_history(), wanted);
}

/// A few kills can miss all writes in progress, so a short test continues until one has lost its response.
fn needs_another_kill(load: &Load, kills: usize, wanted: usize) -> bool {
    let goal = if load.has_lost_response() { wanted } else { wanted.max(KILLS) };
    kills < goal
}

/// Checks that the history contains enough requests of every kind. The result does not depend on the speed of the
/// machine, because the test waits for writes between kills.
fn assert_enough_requests(counts: &HistoryCounts, kills: usize) {
    let HistoryCounts { kept, found, written, refused, unknown } = *counts;
    assert!(kept > kills / 2 && found > kills * 3 && refused > kills / 2, "{counts:?}");
    assert!(written > kills * 30, "{counts:?}");
    assert!(unknown > 0, "no response was lost: {counts:?}");
}

/// Chooses the nodes to kill: usually one, in every second round the leader. One of eight rounds kills two nodes, and one
/// kills all three.
fn choose_victims(random: &mut fastrand::Rng, leader: usize, kills: usize) -> Vec<usize> {
    let mut victims = vec![0, 1, 2];
    random.shuffle(&mut victims);
    if kills.is_multiple_of(2) {
        victims.retain(|victim| *victim != leader);
        victims.insert(0, leader);
    }
    victims.truncate(match random.u8(0..8) {
        0 => 3,
        1 => 2,
        _ => 1,
    });
    victims
}

#[test]
fn t6_one_node_keeps_every_acknowledged_write_over_a_few_kills() {
    kill_single_node_under_load(FEW_KILLS);
}

#[test]
#[ignore = "slow"]
fn t6_one_node_keeps_every_acknowledged_write_over_thirty_kills() {
    kill_single_node_under_load(KILLS);
}

fn kill_single_node_under_load(wanted: usize) {
    let mut random = fastrand::Rng::with_seed(1);
    let mut cluster = start(1);
    let load = Load::start(&mut cluster, 4);
    load.keep_full_speed();
    let mut kills = 0;
    while needs_another_kill(&load, kills, wanted) {
        kills += 1;
        load.wait_writes(WRITES_BETWEEN);
        cluster.node(0).kill().unwrap();
        restart(&mut cluster, 0);
        if random.u8(0..4) == 0 {
            // The node is killed again during its recovery.
            pause(&mut random);
            cluster.node(0).kill().unwrap();
            restart(&mut cluster, 0);
        }
    }
    load.wait_writes(WRITES_BETWEEN);
    assert_enough_requests(&load.check_history(), wanted);
}

fn restart(cluster: &mut Cluster, node: usize) {
    cluster.node(node).start().unwrap();
}

/// Sleeps for a random time of up to 400 ms, which is about half an election timeout.
fn pause(random: &mut fastrand::Rng) {
    thread::sleep(Duration::from_millis(random.u64(0..400)));
}
