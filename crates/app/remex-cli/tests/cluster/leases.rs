//! Leases of real processes: they end in time, but never early, and survive failures of nodes.

use remex_testkit::cluster::{Cluster, Node};
use remex_testkit::wait;

use crate::cluster::{SHORT_TIMEOUT, expect_success, get, put, run_on, start, text_at};

/// The remaining time of a lease can increase by this much after a change of the leader.
const LOST_MS: u64 = 1_500;

/// Grants a lease through any node, and attaches a key to it.
fn grant(cluster: &Cluster, ttl: &str, key: &str) -> String {
    let body = format!("{{\"ttl\":\"{ttl}\"}}");
    let reply = cluster.nodes()[0].client().request("POST", "/v1/leases", &[], body.as_bytes());
    let id = text_at(&reply.unwrap(), "/id");
    put(&cluster.nodes()[1], &format!("{key}?lease={id}"), "leased");
    id
}

fn exists(node: &Node, key: &str) -> bool {
    match node.get(&format!("/v1/kv/{key}")).unwrap().status {
        200 => true,
        404 => false,
        other => panic!("the read of {key} has the status {other}"),
    }
}

/// Returns the remaining time of a lease. `None` if there is no response, for example during an election.
fn remaining_ms(node: &Node, lease: &str) -> Option<u64> {
    let reply = node.get(&format!("/v1/leases/{lease}")).ok()?;
    reply.json().ok()?["remaining_ms"].as_u64()
}

#[test]
fn leased_keys_are_deleted_on_all_nodes_after_their_time() {
    let cluster = start(3);
    let long = grant(&cluster, "1h", "long");
    grant(&cluster, "6s", "short");
    for (number, node) in cluster.nodes().iter().enumerate() {
        // The second put gives the key another lease, which lasts longer.
        put(node, &format!("renewed-{number}?ttl=5s"), "1");
        put(node, &format!("renewed-{number}?ttl=1h"), "2");
        // The end of this key shows that the first lease above has ended too.
        put(node, &format!("own-{number}?ttl=5s"), "1");
    }
    for node in cluster.nodes() {
        for key in ["short", "own-0", "own-1", "own-2"] {
            wait::until("end of the lease", || !exists(node, key));
        }
        assert_eq!(get(node, "long"), "leased");
        (0..3).for_each(|number| assert_eq!(get(node, &format!("renewed-{number}")), "2"));
    }
    // Each remaining lease has a key.
    let listed = expect_success(run_on(&cluster.nodes()[2], &["lease", "ls", "-o", "value"]));
    assert_eq!(listed.lines().count(), 4, "{listed}");
    let keys = expect_success(run_on(&cluster.nodes()[2], &["lease", "ls", &long, "-o", "value"]));
    assert_eq!(keys, "long\n");
}

#[test]
#[ignore = "slow"]
fn remaining_time_survives_killed_leader_and_restart_of_all_nodes() {
    let mut cluster = start(3);
    let lease = grant(&cluster, "20s", "a");
    let node = |cluster: &Cluster| cluster.wait_leader().unwrap();
    // Otherwise the remaining time could not show whether the whole time to live has started again.
    let mut before_ms = 20_000;
    wait::until("lower remaining time", || {
        before_ms = remaining_ms(&cluster.nodes()[0], &lease).unwrap();
        before_ms < 12_000
    });

    let leader = node(&cluster);
    cluster.node(leader).kill().unwrap();
    let other = (leader + 1) % 3;
    let mut after_ms = None;
    wait::until("new leader", || {
        after_ms = remaining_ms(&cluster.nodes()[other], &lease);
        after_ms.is_some()
    });
    assert!(after_ms.unwrap() <= before_ms + LOST_MS, "{after_ms:?} ms after {before_ms} ms");

    (0..3).filter(|&node| node != leader).for_each(|node| cluster.node(node).kill().unwrap());
    (0..3).for_each(|node| cluster.node(node).start().unwrap());
    cluster.wait_ready().unwrap();
    let restarted_ms = remaining_ms(&cluster.nodes()[leader], &lease).unwrap();
    assert!(restarted_ms <= before_ms + LOST_MS, "{restarted_ms} ms after {before_ms} ms");
    wait::until("end of the lease", || !exists(&cluster.nodes()[0], "a"));
}

#[test]
#[ignore = "slow"]
fn paused_leader_ends_no_renewed_lease() {
    let cluster = start(3);
    let (renewed, other) = (grant(&cluster, "10s", "renewed"), grant(&cluster, "10s", "other"));
    let old = cluster.wait_leader().unwrap();
    cluster.nodes()[old].pause().unwrap();
    let node = &cluster.nodes()[(old + 1) % 3];
    let keepalive = format!("/v1/leases/{renewed}/keepalive");
    let renew = || {
        let reply = node.client().request("POST", &keepalive, &[SHORT_TIMEOUT], b"").unwrap();
        assert!(matches!(reply.status, 200 | 503 | 504), "{}", reply.text());
    };
    // The other lease shows when the time to live has passed without a renewal.
    wait::until("end of the other lease", || {
        renew();
        remaining_ms(node, &other).is_none() && node.get("/v1/kv/other").unwrap().status == 404
    });
    cluster.nodes()[old].resume().unwrap();
    for node in cluster.nodes() {
        wait::until("key of the renewed lease", || {
            renew();
            node.get("/v1/kv/renewed").is_ok_and(|reply| reply.status == 200)
        });
        assert!(!exists(node, "other"));
    }
}

#[test]
#[ignore = "slow"]
fn node_without_quorum_ends_no_lease() {
    let mut cluster = start(3);
    let leader = cluster.wait_leader().unwrap();
    put(&cluster.nodes()[leader], "a?ttl=4s", "1");
    (0..3).filter(|&node| node != leader).for_each(|node| cluster.node(node).kill().unwrap());
    // These writes fail after their time limits, which are longer than the time to live.
    for _ in 0..2 {
        let node = &cluster.nodes()[leader];
        let headers = [("Remex-Timeout-Ms", "3000")];
        let reply = node.client().request("PUT", "/v1/kv/b", &headers, b"1").unwrap();
        assert!(matches!(reply.status, 503 | 504), "{}", reply.text());
    }
    let stale = cluster.nodes()[leader].get("/v1/kv/a?consistency=stale").unwrap();
    assert_eq!(stale.status, 200, "{}", stale.text());

    (0..3).filter(|&node| node != leader).for_each(|node| cluster.node(node).start().unwrap());
    cluster.wait_ready().unwrap();
    wait::until("end of the lease", || !exists(&cluster.nodes()[leader], "a"));
}

#[test]
fn lease_is_zero_or_hexadecimal_text_up_to_highest_id() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for (lease, expected) in [("0", r#""succeeded":true"#), ("42", "in quotes")] {
        let body = format!(r#"{{"if":[{{"key":"a","lease":{lease}}}]}}"#);
        let reply = node.client().request("POST", "/v1/txn", &[], body.as_bytes()).unwrap();
        assert!(reply.text().contains(expected), "{}", reply.text());
    }
    let reply = node.get("/v1/leases/ffffffffffffffff").unwrap();
    assert!(reply.text().contains("the highest id is 7fffffffffffffff"), "{}", reply.text());
}
