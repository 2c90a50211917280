//! Client sessions of real processes: a retry is applied once, or is refused as too old.

use remex_testkit::cluster::Node;
use remex_testkit::http::Reply;
use remex_testkit::wait;

use crate::cluster::{
    expect_success, restart_all, run_on, send, start, start_small, text_at, wait_for_settings,
    write_filler_keys,
};

fn open(node: &Node, ttl: &str) -> String {
    let body = format!(r#"{{"ttl":"{ttl}"}}"#);
    text_at(&node.client().request("POST", "/v1/sessions", &[], body.as_bytes()).unwrap(), "/id")
}

/// Writes the key `a`. Retries while the cluster has no leader.
fn write(node: &Node, idempotency_key: &str) -> Reply {
    let mut last = None;
    wait::until("response to the write", || {
        let reply =
            send(&mut node.client(), "PUT", "/v1/kv/a", &[("Idempotency-Key", idempotency_key)]);
        last.insert(reply).status < 500
    });
    last.unwrap()
}

fn version(reply: &Reply) -> u64 {
    reply.json().unwrap()["version"].as_u64().unwrap_or_else(|| panic!("{}", reply.text()))
}

fn assert_too_old(reply: &Reply) {
    assert_eq!(
        [text_at(reply, "/code"), text_at(reply, "/outcome")],
        ["request_too_old", "unknown"]
    );
}

fn sessions(node: &Node) -> f64 {
    node.metric("remex_sessions", "").unwrap().unwrap()
}

#[test]
#[ignore = "slow"]
fn retry_is_applied_once_after_snapshot_leader_change_and_restart() {
    let mut cluster = start_small(3);
    wait_for_settings(&cluster.nodes()[0]);
    let leader = cluster.wait_leader().unwrap();
    let lagging = (leader + 1) % 3;
    cluster.node(lagging).kill().unwrap();
    let key = format!("session={}; request=1", open(&cluster.nodes()[leader], "1h"));
    assert_eq!(version(&write(&cluster.nodes()[leader], &key)), 1);
    // The log no longer contains the write, so the lagging node gets its outcome from a snapshot.
    write_filler_keys(&cluster.nodes()[leader]);
    cluster.node(lagging).start().unwrap();
    cluster.wait_ready().unwrap();
    assert_eq!(version(&write(&cluster.nodes()[lagging], &key)), 1);
    let installed = cluster.nodes()[lagging].metric("remex_snapshots_installed_total", "").unwrap();
    assert!(installed >= Some(1.0), "{installed:?}");
    cluster.node(leader).kill().unwrap();
    assert_eq!(version(&write(&cluster.nodes()[lagging], &key)), 1);
    restart_all(&mut cluster);
    cluster.nodes().iter().for_each(|node| assert_eq!(version(&write(node, &key)), 1));
}

#[test]
fn earlier_request_and_ended_session_are_refused_as_too_old() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let (id, short) = (open(node, "1h"), open(node, "2s"));
    let request = |fields: &str| write(node, &format!("session={id}; {fields}"));
    assert_eq!(version(&request("request=2; first=1")), 1);
    assert_eq!(version(&request("request=1")), 2);
    assert_eq!(version(&request("request=3")), 3);
    assert_too_old(&request("request=1"));
    assert_eq!(request(&format!("request={}", u64::MAX)).status, 400);
    for _ in 0..2 {
        assert_eq!(
            send(&mut node.client(), "DELETE", &format!("/v1/sessions/{id}"), &[]).status,
            204
        );
    }
    assert_too_old(&request("request=3"));
    wait::until("end of the short session", || sessions(node) == 0.0);
    assert_too_old(&write(node, &format!("session={short}; request=1")));
    let read = node.get("/v1/kv/a").unwrap();
    assert_eq!(read.header("remex-revision"), Some("4"), "only the three writes have a revision");
}

#[test]
fn session_is_not_usable_as_a_lease() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let id = open(node, "1h");
    assert_eq!(sessions(node), 1.0);
    assert_eq!(expect_success(run_on(node, &["lease", "ls", "-o", "value"])), "");
    for (path, body) in [
        ("/v1/leases", format!(r#"{{"ttl":"1h","id":"{id}"}}"#)),
        ("/v1/txn", format!(r#"{{"then":[{{"put":{{"key":"a","value":1,"lease":"{id}"}}}}]}}"#)),
    ] {
        assert_eq!(node.client().request("POST", path, &[], body.as_bytes()).unwrap().status, 400);
    }
}

#[test]
fn commands_close_their_sessions() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    assert_eq!(send(&mut node.client(), "POST", "/v1/locks/held", &[]).status, 200);
    let labels = r#"method="POST",route="other",status="2xx""#;
    let posts = || node.metric("remex_http_requests_total", labels).unwrap().unwrap_or(0.0);
    for (command, code) in [
        ("put a 1", 0),
        ("put a 1 --if-absent", 4),
        ("touch a --ttl 1h", 0),
        ("del --prefix a --yes", 0),
        ("lease revoke 7", 3),
        ("settings history-age 1h", 0),
        ("lock free -- true", 0),
        ("lock held --wait 1ms -- true", 4),
    ] {
        // With this timeout, a session that is not closed outlives the test.
        let command = format!("-e {} --timeout 1h {command}", node.address());
        let before = posts();
        let output = crate::cluster::run(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(output.code, Some(code), "{command}: {output:?}");
        // `remex lock` also grants a lease, which has the same labels as a session.
        let leases = f64::from(command.contains(" lock "));
        assert!(posts() - before > leases, "{command} has opened no session");
        wait::until(&format!("closed session of {command}"), || sessions(node) == 0.0);
    }
}
