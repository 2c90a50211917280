//! Network partitions between real processes. Some of them only stop one direction. The nodes with a connected majority must
//! serve while the partition lasts.

use remex_testkit::cluster::PeerNetwork;

use crate::cluster::load::Load;
use crate::cluster::prepare;

const LEADER: usize = 0;
const FIRST: usize = 1;
const SECOND: usize = 2;

/// A partition of the leader and its two followers.
struct Partition {
    name: &'static str,
    /// Connections that pass no data on: the node that opens them, and the other node.
    cuts: &'static [(usize, usize)],
    /// The nodes that must serve.
    serving: &'static [usize],
}

const PARTITIONS: [Partition; 7] = [
    Partition {
        name: "the leader reaches no follower",
        cuts: &[(LEADER, FIRST), (LEADER, SECOND)],
        serving: &[FIRST, SECOND],
    },
    Partition {
        name: "no follower reaches the leader",
        cuts: &[(FIRST, LEADER), (SECOND, LEADER)],
        serving: &[FIRST, SECOND],
    },
    Partition {
        name: "the leader does not reach one follower",
        cuts: &[(LEADER, FIRST)],
        serving: &[LEADER, SECOND],
    },
    Partition {
        name: "one follower does not reach the leader",
        cuts: &[(FIRST, LEADER)],
        serving: &[LEADER, SECOND],
    },
    Partition {
        name: "one follower reaches no other node",
        cuts: &[(FIRST, LEADER), (FIRST, SECOND)],
        serving: &[LEADER, SECOND],
    },
    Partition {
        name: "only the leader connects the followers",
        cuts: &[(FIRST, SECOND), (SECOND, FIRST)],
        serving: &[LEADER, FIRST, SECOND],
    },
    Partition {
        name: "only one follower connects the other nodes",
        cuts: &[(LEADER, FIRST), (FIRST, LEADER)],
        serving: &[SECOND],
    },
];

#[test]
fn connected_majority_serves_without_its_leader_or_a_follower() {
    serve_during(&PARTITIONS[1..3], 2, 5, false);
}

#[test]
#[ignore = "slow"]
fn connected_majority_serves_during_every_partition() {
    serve_during(&PARTITIONS, 6, 40, true);
}

/// Each node with a majority must acknowledge `writes` during a partition, and all nodes after it.
#[expect(clippy::print_stdout, reason = "the test harness shows the output of a failed test")]
fn serve_during(partitions: &[Partition], clients: u64, writes: u64, is_long: bool) {
    let mut cluster = prepare(3);
    let network = PeerNetwork::attach(&mut cluster).unwrap();
    for node in cluster.nodes_mut() {
        node.start().unwrap();
    }
    cluster.wait_ready().unwrap();
    let load = Load::start(&mut cluster, clients);
    if is_long {
        load.keep_full_speed();
    }
    for partition in partitions {
        let leader = cluster.wait_leader().unwrap();
        let node = |role: usize| (leader + role) % 3;
        for (from, to) in partition.cuts {
            network.cut(node(*from), node(*to));
        }
        println!("{}; the leader was n{}", partition.name, leader + 1);
        for role in partition.serving {
            load.use_nodes(&[node(*role)]);
            load.wait_writes(writes);
        }
        network.heal();
        for healed in 0..3 {
            load.use_nodes(&[healed]);
            load.wait_writes(writes);
        }
        load.use_nodes(&[0, 1, 2]);
    }
    load.check_history();
}
