//! Status and membership changes while a voter runs, but takes no log entries.

use std::time::Duration;

use remex_testkit::cluster::Cluster;
use remex_testkit::http::HttpClient;
use remex_testkit::shim::{Shim, SlowDisk};
use remex_testkit::wait;

use crate::cluster::{expect_success, prepare, put, run_on};

/// Starts three nodes, and returns their disks.
pub(super) fn start(shim: &Shim) -> (Cluster, Vec<SlowDisk>) {
    let mut cluster = prepare(3);
    let nodes = cluster.nodes_mut().iter_mut();
    let disks = nodes.map(|node| SlowDisk::attach(shim, node, Duration::ZERO)).collect();
    cluster.nodes_mut().iter_mut().for_each(|node| node.start().unwrap());
    cluster.wait_ready().unwrap();
    (cluster, disks)
}

fn wait_margin(cluster: &Cluster, margin: f64) {
    for node in cluster.nodes() {
        wait::until("quorum margin", || {
            node.metric("remex_quorum_margin", "").unwrap() == Some(margin)
        });
    }
}

#[test]
fn voter_whose_disk_hangs_counts_neither_for_status_nor_for_changes() {
    let shim = Shim::build();
    let (cluster, disks) = start(&shim);
    let first = cluster.wait_leader().unwrap();
    let [leader, healthy, stuck] = [0, 1, 2].map(|offset| &cluster.nodes()[(first + offset) % 3]);
    let disk = &disks[(first + 2) % 3];
    let cause = format!("the disk of {} hangs", stuck.name());
    disk.hang();
    // No node has noticed the disk yet.
    let refused = run_on(leader, &["cluster", "remove", healthy.name()]);
    assert!(refused.code == Some(9) && refused.stderr.contains(stuck.name()), "{refused:?}");
    wait_margin(&cluster, 0.0);
    for node in cluster.nodes() {
        wait::until("cause in the status", || {
            let status = run_on(node, &["status", "-o", "table"]).stdout;
            status.contains("can lose none") && status.contains(&cause)
        });
    }
    for change in
        [["demote", healthy.name()], ["remove", leader.name()], ["transfer", stuck.name()]]
    {
        let refused = run_on(healthy, &[&["cluster"][..], &change].concat());
        assert!(refused.code != Some(0) && refused.stderr.contains(&cause), "{refused:?}");
    }
    disk.resume();
    wait_margin(&cluster, 1.0);
    disk.hang();
    expect_success(run_on(healthy, &["cluster", "remove", stuck.name()]));
    put(healthy, "color", "blue");
}

#[test]
#[ignore = "slow"]
fn change_after_forced_loss_of_quorum_names_what_helps() {
    let shim = Shim::build();
    let (cluster, disks) = start(&shim);
    let first = cluster.wait_leader().unwrap();
    let [leader, healthy, stuck] = [0, 1, 2].map(|offset| &cluster.nodes()[(first + offset) % 3]);
    disks[(first + 2) % 3].hang();
    let remove = |name: &str| format!("/v1/cluster/members/{name}?force=true");
    let mut client = HttpClient::new(leader.address(), Duration::from_secs(5));
    // The removal cannot finish, so the request gets no response in time.
    assert!(client.request("DELETE", &remove(healthy.name()), &[], b"").is_err());
    let refused =
        run_on(leader, &["cluster", "remove", stuck.name(), "--force", "--timeout", "6s"]);
    for part in [&format!("check the disk of {}", stuck.name()), "remex cluster recover --help"] {
        assert!(refused.stderr.contains(part), "{refused:?}");
    }
    disks[(first + 2) % 3].resume();
    put(leader, "color", "blue");
}
