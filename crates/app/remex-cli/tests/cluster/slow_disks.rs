//! Clusters whose disks need 3 ms for each sync, like most disks that are attached over a network. One of the disks may hang.
//!
//! With such a disk, a node writes its log in a separate thread. With a faster disk, the node syncs before it continues.

use std::time::Duration;

use remex_testkit::cluster::Cluster;
use remex_testkit::http::HttpClient;
use remex_testkit::shim::{Shim, SlowDisk};
use remex_testkit::wait;

use crate::cluster::load::Load;
use crate::cluster::{kill, prepare, rolling_restart};

const SYNC: Duration = Duration::from_millis(3);

struct SlowCluster {
    cluster: Cluster,
    disks: Vec<SlowDisk>,
    /// The library that delays the calls. Each start of a node loads it.
    _shim: Shim,
}

/// Starts three nodes with delayed syncs.
fn start_slow() -> SlowCluster {
    let shim = Shim::build();
    let mut cluster = prepare(3);
    let disks =
        cluster.nodes_mut().iter_mut().map(|node| SlowDisk::attach(&shim, node, SYNC)).collect();
    for node in cluster.nodes_mut() {
        node.start().unwrap();
    }
    cluster.wait_ready().unwrap();
    SlowCluster { cluster, disks, _shim: shim }
}

#[test]
#[ignore = "slow"]
fn nodes_with_slow_disks_keep_every_acknowledged_write() {
    let SlowCluster { mut cluster, disks: _disks, _shim } = start_slow();
    kill::kill_nodes_under_load(&mut cluster, 10);
}

#[test]
#[ignore = "slow"]
fn rolling_restart_with_slow_disks_fails_no_request() {
    let SlowCluster { mut cluster, disks: _disks, _shim } = start_slow();
    rolling_restart::restart_under_load(
        &mut cluster,
        &[crate::cluster::binary()],
        rolling_restart::FULL_LOAD,
    );
}

#[test]
fn cluster_serves_while_the_disk_of_its_leader_hangs() {
    hang_disks(&[Victim::Leader], 2, 10, false);
}

#[test]
#[ignore = "slow"]
fn cluster_serves_while_any_disk_hangs() {
    hang_disks(&[Victim::Leader, Victim::Follower], 6, 300, true);
}

enum Victim {
    Leader,
    Follower,
}

/// Lets one disk after the other hang, while each other node must acknowledge `writes`. Without a leader, or with a full
/// queue, no write succeeds.
fn hang_disks(victims: &[Victim], clients: u64, writes: u64, is_long: bool) {
    let SlowCluster { mut cluster, disks, _shim } = start_slow();
    let load = Load::start(&mut cluster, clients);
    if is_long {
        load.keep_full_speed();
    }
    load.wait_writes(writes);
    for victim in victims {
        let leader = cluster.wait_leader().unwrap();
        let victim = match victim {
            Victim::Leader => leader,
            Victim::Follower => (leader + 1) % 3,
        };
        disks[victim].hang();
        for other in (0..3).filter(|node| *node != victim) {
            load.use_nodes(&[other]);
            load.wait_writes(writes);
        }
        // The node with the hanging disk must not believe that it still leads.
        wait::until("other leader", || {
            let status = cluster.nodes()[victim].get("/v1/status").unwrap().json().unwrap();
            status["role"] != "leader"
        });
        wait::until("failed readiness check", || {
            cluster.nodes()[victim].get("/readyz/disk").unwrap().status == 503
        });
        disks[victim].resume();
        // The node catches up and serves again.
        load.use_nodes(&[victim]);
        load.wait_writes(writes);
        load.use_nodes(&[0, 1, 2]);
    }
    cluster.wait_ready().unwrap();
    load.check_history();
}

#[test]
fn node_is_not_ready_while_it_waits_for_its_engine() {
    let shim = Shim::build();
    let mut cluster = prepare(1);
    let node = cluster.node(0);
    let disk = SlowDisk::attach_to(&shim, node, SYNC, "/engine");
    node.set_flags(&["--buffer-bytes=96KiB".to_owned()]);
    node.start().unwrap();
    node.wait_ready().unwrap();
    disk.hang();
    wait::until("failed readiness check", || {
        // The put gets no response once the write buffers are full.
        let mut client = HttpClient::new(node.address(), Duration::from_millis(500));
        drop(client.request("PUT", "/v1/kv/a", &[], &[b'v'; 16 * 1024]));
        node.get("/readyz/disk").unwrap().status == 503
    });
    disk.resume();
    node.wait_ready().unwrap();
}

#[test]
fn node_serves_a_few_requests_while_its_engine_writes_the_list_of_tables() {
    serve_while_the_list_of_tables_hangs(15);
}

#[test]
#[ignore = "slow"]
fn node_serves_while_its_engine_writes_the_list_of_tables() {
    serve_while_the_list_of_tables_hangs(100);
}

fn serve_while_the_list_of_tables_hangs(rounds: usize) {
    let shim = Shim::build();
    let mut cluster = prepare(1);
    let node = cluster.node(0);
    // The storage library holds the lock on its tables while it writes the file `v<n>`.
    let disk = SlowDisk::attach_to(&shim, node, SYNC, "/engine/v");
    node.set_flags(&["--buffer-bytes=1MiB".to_owned()]);
    node.start().unwrap();
    node.wait_ready().unwrap();
    let files = |folder| std::fs::read_dir(node.data_directory().join(folder)).unwrap().count();
    let tables = || files("engine/tables");
    // The first compaction leaves `current`, `tables` and one list. If it hung, the flush would not begin.
    wait::until("first compaction", || files("engine") == 3);
    let put = |key: usize, bytes: usize| {
        let path = format!("/v1/kv/{key}");
        let response = node.client().request("PUT", &path, &[], &vec![b'v'; bytes]).unwrap();
        assert_eq!(response.status, 201);
    };
    let tables_before = tables();
    disk.hang();
    (0..80).for_each(|key| put(key, 16 * 1024));
    wait::until("flush", || tables() > tables_before);
    for key in 80..80 + rounds {
        put(key, 1);
        for (path, status) in [("/v1/kv/missing", 404), ("/v1/kv?limit=1", 200), ("/metrics", 200)]
        {
            assert_eq!(node.get(path).unwrap().status, status);
        }
    }
    disk.resume();
}
