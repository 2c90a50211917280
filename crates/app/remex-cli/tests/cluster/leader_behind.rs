//! Reads on a leader that does not know yet of a write which a follower has acknowledged.

use std::time::{Duration, Instant};

use remex_testkit::cluster::{Cluster, PeerNetwork, Plan};

use crate::cluster::{binary, get, put};

#[test]
fn leader_catches_up_for_default_reads_revisions_and_imitated_systems() {
    let plan = Plan::new(binary(), 3, &["--dialect", "tailfeather"]);
    let mut cluster = Cluster::prepare(&plan).unwrap();
    let network = PeerNetwork::attach(&mut cluster).unwrap();
    for node in cluster.nodes_mut() {
        node.start().unwrap();
    }
    cluster.wait_ready().unwrap();
    let position = cluster.wait_leader().unwrap();
    for offset in [1, 2] {
        network.delay((position + offset) % 3, position, Duration::from_millis(100));
    }
    let leader = &cluster.nodes()[position];
    let follower = &cluster.nodes()[(position + 1) % 3];

    put(follower, "k", "111");
    assert_eq!(get(leader, "k"), "111");
    put(follower, "k", "222");
    assert_eq!(leader.get("/v1/kv/k?rev=3&consistency=stale").unwrap().text(), "222");
    put(follower, "k", "in the history");
    let history = leader.get("/v1/history/k?to=4&consistency=stale").unwrap().text();
    assert!(history.contains("in the history"), "{history}");
    put(follower, "k", "in the diff");
    let diff = leader.get("/v1/diff?key=k&to=5&consistency=stale").unwrap().text();
    assert!(diff.contains("in the diff"), "{diff}");

    let began = Instant::now();
    put(follower, "k", "333");
    let read = leader.get("/tailfeather/key-val/read?key=k").unwrap().text();
    // This read may be stale if its node no longer leads, or has waited for a second.
    let may_be_stale = !read.contains("Leader") || began.elapsed() >= Duration::from_secs(1);
    assert!(read.contains("333") || may_be_stale, "{read}");
}
