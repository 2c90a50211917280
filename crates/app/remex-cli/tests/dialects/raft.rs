//! Tests of the API of the key/value store `raft`, which Remex imitates.

use remex_testkit::cluster::{Cluster, Plan};
use remex_testkit::http::Reply;
use remex_testkit::wait;

use crate::dialects::{binary, cluster, send, send_briefly, send_with};

const JSON: (&str, &str) = ("Content-Type", "application/json");

#[test]
fn u1_u2_u3_documented_requests_have_the_documented_responses() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    let reply = send_with(node, "POST", "/v1/data", &[JSON], r#"{"k":"a", "v":"1"}"#);
    assert_eq!((reply.status, reply.text().as_str()), (200, ""));
    let reply = send(node, "GET", "/v1/data/a", "");
    assert_eq!((reply.status, reply.text().as_str()), (200, r#"{"k":"a","v":"1"}"#));
    assert_eq!(reply.header("content-type"), Some("application/json"));
    assert_eq!(send(node, "DELETE", "/v1/data/a", "").status, 200);
    let reply = send(node, "GET", "/v1/data/a", "");
    assert_eq!((reply.status, reply.text().as_str()), (404, ""));
    let reply = send(node, "DELETE", "/v1/data/a", "");
    assert_eq!((reply.status, reply.text().as_str()), (200, ""), "a missing key can be deleted");
}

#[test]
fn u1_write_replaces_the_value_with_any_content_type() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    for (headers, body, shown) in [
        (&[][..], r#"{"k":"a","v":"1"}"#, r#"{"k":"a","v":"1"}"#),
        (&[("Content-Type", "text/plain")], r#"{"V":"2","K":"a"}"#, r#"{"k":"a","v":"2"}"#),
        (&[JSON], r#"{"k":"a","v":" {\"x\": 1} "}"#, r#"{"k":"a","v":" {\"x\": 1} "}"#),
    ] {
        assert_eq!(send_with(node, "POST", "/v1/data", headers, body).status, 200, "{body}");
        assert_eq!(send(node, "GET", "/v1/data/a", "").text(), shown);
    }
}

#[test]
fn u1_invalid_body_has_status_400_and_changes_nothing() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    let before = send(node, "GET", "/v1/status", "").json().unwrap()["revision"].clone();
    let long = format!(r#"{{"k":"{}","v":"1"}}"#, "k".repeat(4097));
    for (body, expected) in [
        ("{\"k\":\"a\"", "EOF"),
        ("a=1", "expected value"),
        (r#"{"k":"a"}"#, "missing field `v`"),
        (r#"{"k":"a","v":1}"#, "invalid type"),
        (r#"{"k":"","v":"1"}"#, "empty"),
        (&long, "4097 characters, the limit is 4096"),
    ] {
        let reply = send_with(node, "POST", "/v1/data", &[JSON], body);
        assert_eq!(reply.status, 400, "{body}: {}", reply.text());
        assert!(reply.text().contains(expected), "{body}: {}", reply.text());
        assert_eq!(reply.header("content-type"), Some("text/plain; charset=utf-8"));
        assert_eq!(reply.header("retry-after"), None);
    }
    let large = format!(r#"{{"k":"a","v":"{}"}}"#, "v".repeat(1536 * 1024 + 1));
    let reply = send(node, "POST", "/v1/data", &large);
    assert_eq!(reply.status, 413);
    assert!(reply.text().contains("1572865 bytes, the limit is 1572864"), "{}", reply.text());
    assert_eq!(send(node, "GET", "/v1/status", "").json().unwrap()["revision"], before);
}

#[test]
fn u2_key_contains_the_slashes_of_the_path() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    for (key, target) in
        [("a/b c", "/v1/data/a/b%20c"), ("/x//", "/v1/data//x//"), ("ü+", "/v1/data/%C3%BC+")]
    {
        let body = serde_json::json!({"k": key, "v": key}).to_string();
        assert_eq!(send(node, "POST", "/v1/data", &body).status, 200);
        assert_eq!(send(node, "GET", target, "").json().unwrap()["v"], key);
        let head = send(node, "HEAD", target, "");
        assert_eq!((head.status, head.body.len()), (200, 0));
        assert_eq!(send(node, "DELETE", target, "").status, 200);
        assert_eq!(send(node, "GET", target, "").status, 404);
    }
    for target in ["/v1/data/", "/v1/data/%zz", "/v1/data/%00"] {
        assert_eq!(send(node, "GET", target, "").status, 400, "{target}");
    }
}

#[test]
fn u2_values_of_other_dialects_are_returned_as_text() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    for (body, shown) in [
        ("plain", "plain"),
        ("\"quoted\"", "quoted"),
        ("{ \"big\": 12345678901234567890 }", r#"{"big":12345678901234567890}"#),
    ] {
        send(node, "PUT", "/v1/kv/x", body);
        assert_eq!(send(node, "GET", "/v1/data/x", "").json().unwrap()["v"], shown);
    }
    send(node, "POST", "/v1/data", r#"{"k":"y","v":"42"}"#);
    let reply = send(node, "GET", "/v1/kv/y", "");
    assert_eq!(reply.text(), "42");
    assert_ne!(
        reply.header("content-type"),
        Some("application/json"),
        "the value is text, not a number"
    );
}

#[test]
fn u5_every_node_returns_the_newest_value() {
    let cluster = cluster(3);
    let nodes: Vec<_> = cluster.nodes().iter().map(|node| node.address()).collect();
    for (number, &writer) in nodes.iter().enumerate() {
        let body = format!(r#"{{"k":"k{number}","v":"{number}"}}"#);
        assert_eq!(send(writer, "POST", "/v1/data?ignored=1", &body).status, 200);
        // Reads are linearizable on every node, so the test does not wait.
        for &reader in &nodes {
            let reply = send(reader, "GET", &format!("/v1/data/k{number}"), "");
            assert_eq!((reply.status, reply.text()), (200, body.clone()));
        }
    }
    assert_eq!(send(nodes[1], "DELETE", "/v1/data/k0", "").status, 200);
    assert_eq!(send(nodes[2], "GET", "/v1/data/k0", "").status, 404);
}

/// The leader is paused. The election timeout is so long that the leader keeps its role.
#[test]
fn u5_forward_timeout_has_status_500() {
    let arguments = ["--election-timeout", "600s"];
    let plan = Plan::new(binary(), 1, &arguments);
    let mut cluster = Cluster::start(&plan).unwrap();
    let join = cluster.nodes()[0].peer_address().to_string();
    let other = cluster.add(&["--join", &join, "--forward-timeout", "500ms"]).unwrap();
    cluster.node(other).start().unwrap();
    cluster.wait_ready().unwrap();
    let follower = cluster.nodes()[other].address();
    // On a busy machine, even a running leader can miss the short limit.
    wait::until("a forwarded write", || {
        send(follower, "POST", "/v1/data", r#"{"k":"a","v":"1"}"#).status == 200
    });
    cluster.nodes()[0].pause().unwrap();
    for (method, target, body, expected) in [
        ("POST", "/v1/data", r#"{"k":"a","v":"2"}"#, "read the key before you try again"),
        ("GET", "/v1/data/a", "", "nothing was changed: try again"),
    ] {
        let reply = send(follower, method, target, body);
        assert_try_again(&reply);
        let text = reply.text();
        assert!(text.contains("forward timeout of 500 ms") && text.contains(expected), "{text}");
    }
    cluster.nodes()[0].resume().unwrap();
    wait::until("a response of the leader", || {
        Some(send(follower, "GET", "/v1/data/a", "")).filter(|reply| reply.status == 200)
    });
}

fn assert_try_again(reply: &Reply) {
    assert_eq!(reply.status, 500, "{}", reply.text());
    assert!(reply.header("retry-after").is_some_and(|seconds| seconds != "0"));
    assert!(reply.text().contains("try again"), "{}", reply.text());
}

#[test]
fn u4_request_without_a_leader_has_status_500() {
    let mut cluster = cluster(3);
    let last = cluster.nodes()[2].address();
    assert_eq!(send(last, "POST", "/v1/data", r#"{"k":"a","v":"1"}"#).status, 200);
    cluster.node(0).kill().unwrap();
    cluster.node(1).kill().unwrap();
    // The node may not have noticed yet that the leader is dead. The status is 500 in any case.
    let reply = send_briefly(last, "POST", "/v1/data", r#"{"k":"a","v":"2"}"#);
    assert_try_again(&reply);
    wait::until("a node that knows no leader", || {
        cluster.nodes()[2].metric("remex_has_leader", "").unwrap() == Some(0.0)
    });
    let reply = send_briefly(last, "GET", "/v1/data/a", "");
    assert_try_again(&reply);
    assert!(reply.text().contains("leader"), "{}", reply.text());
    assert_try_again(&send_briefly(last, "DELETE", "/v1/data/a", ""));
    cluster.node(0).start().unwrap();
    let reply = wait::until("a leader again", || {
        let reply = send(last, "GET", "/v1/data/a", "");
        (reply.status == 200).then_some(reply)
    });
    assert!(reply.text().contains(r#""k":"a""#));
}

#[test]
fn u6_unknown_methods_have_status_405_and_unknown_paths_404() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    for (method, target, allow) in [
        ("GET", "/v1/data", "POST"),
        ("PUT", "/v1/data", "POST"),
        ("DELETE", "/v1/data", "POST"),
        ("POST", "/v1/data/a", "GET, HEAD, DELETE"),
        ("PUT", "/v1/data/a", "GET, HEAD, DELETE"),
    ] {
        let reply = send(node, method, target, "{}");
        assert_eq!(reply.status, 405, "{method} {target}");
        assert_eq!(reply.header("allow"), Some(allow));
    }
    for target in ["/v1/database", "/v2/data", "/v1"] {
        assert_eq!(send(node, "GET", target, "").status, 404, "{target}");
    }
}
