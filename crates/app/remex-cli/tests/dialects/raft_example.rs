//! Tests of the API of the store raft-example.

use remex_testkit::http::HttpClient;
use remex_testkit::wait;

use crate::dialects::dialect_node::{DialectNode, wait_for};
use crate::dialects::{TEST_TIMEOUT, send, send_with};

const DIALECT: &str = "raft-example";
const JSON: (&str, &str) = ("Content-Type", "application/json");
const PAIR: &str = r#"{"key": "x", "value": "23"}"#;

#[test]
fn e2_new_node_leads_its_own_cluster_and_keeps_its_keys() {
    let mut first = DialectNode::alone(DIALECT, "node1");
    let second = DialectNode::alone(DIALECT, "node2");
    assert_eq!(send(first.dialect, "POST", "/set", PAIR).status, 200);
    assert_eq!(send(second.dialect, "GET", "/get?key=x", "").text(), "{\"data\":\"\"}\n");
    first.wait_voters(&["node1"]);
    second.wait_voters(&["node2"]);
    first.process().kill().unwrap();
    first.start();
    wait_for(first.dialect, "/get?key=x", 200, "{\"data\":\"23\"}\n");
}

#[test]
fn e3_e6_e9_joined_nodes_share_all_keys() {
    let first = DialectNode::alone(DIALECT, "node1");
    let second = DialectNode::alone(DIALECT, "node2");
    let join = format!("/join?followerAddr=localhost:{}&followerId=node2", second.peer.port());
    let reply = send(first.dialect, "GET", &join, "");
    assert_eq!((reply.status, reply.text().as_str()), (200, ""));
    // After the response, the new node is a voter.
    first.wait_voters(&["node1", "node2"]);
    let reply = send_with(first.dialect, "POST", "/set", &[JSON], PAIR);
    assert_eq!((reply.status, reply.text().as_str()), (200, ""));
    let reply = send(first.dialect, "GET", "/get?key=x", "");
    assert_eq!((reply.status, reply.text().as_str()), (200, "{\"data\":\"23\"}\n"));
    assert_eq!(reply.header("content-type"), Some("application/json"));
    wait_for(second.dialect, "/get?key=x", 200, "{\"data\":\"23\"}\n");
    assert_eq!(send(first.dialect, "GET", &join, "").status, 200, "a member can join again");
    first.wait_voters(&["node1", "node2"]);
}

#[test]
fn e3_join_accepts_a_node_that_is_not_running_yet() {
    let first = DialectNode::alone(DIALECT, "node1");
    let mut second = DialectNode::new(DIALECT, "node2", &[]);
    let join = format!("/join?followerAddr={}&followerId=node2", second.peer);
    assert_eq!(send(first.dialect, "GET", &join, "").status, 200);
    assert_eq!(
        send(first.dialect, "POST", "/set", PAIR).status,
        200,
        "the cluster does not need the new node"
    );
    // The node creates its own cluster first, and then gives up that cluster.
    second.start();
    first.wait_voters(&["node1", "node2"]);
    wait_for(second.dialect, "/get?key=x", 200, "{\"data\":\"23\"}\n");
}

#[test]
fn e4_join_on_a_follower_is_rejected() {
    let nodes = DialectNode::three(DIALECT);
    let join = "/join?followerAddr=localhost:2223&followerId=node4";
    let leads = |node: &DialectNode| {
        let status = send(node.native, "GET", "/v1/status", "").json().unwrap();
        status["role"] == "leader"
    };
    let follower = nodes.iter().find(|&node| !leads(node)).unwrap();
    // A follower returns the same error for valid and for missing parameters.
    for target in [join, "/join"] {
        let reply = send(follower.dialect, "GET", target, "");
        assert_eq!(reply.status, 400, "{}", reply.text());
        assert_eq!(reply.text(), "{\"error\":\"Not the leader\"}\n");
        assert_eq!(reply.header("content-type"), Some("application/json"));
    }
    follower.wait_voters(&["1", "2", "3"]);
}

#[test]
fn e5_join_rejects_an_invalid_node() {
    let first = DialectNode::alone(DIALECT, "node1");
    let second = DialectNode::alone(DIALECT, "node2");
    let wrong = format!("/join?followerAddr={}&followerId=node3", second.peer);
    for (target, why) in [
        ("/join", "followerAddr"),
        ("/join?followerAddr=localhost:2223", "followerId"),
        ("/join?followerAddr=localhost&followerId=node2", "HOST:PORT"),
        (wrong.as_str(), "is node2, not node3"),
    ] {
        let reply = send(first.dialect, "GET", target, "");
        assert_eq!(reply.status, 400, "{target}: {}", reply.text());
        assert_eq!(reply.header("content-type"), Some("text/plain; charset=utf-8"));
        let text = reply.text();
        let (first_line, second_line) = text.split_once('\n').unwrap();
        assert_eq!(first_line, "Bad Request", "{target}");
        assert!(second_line.contains(why), "{target}: {second_line}");
    }
    first.wait_voters(&["node1"]);
}

#[test]
fn e5_join_rejects_a_node_with_its_own_keys() {
    let first = DialectNode::alone(DIALECT, "node1");
    let second = DialectNode::alone(DIALECT, "node2");
    assert_eq!(send(second.dialect, "POST", "/set", PAIR).status, 200);
    let join = format!("/join?followerAddr={}&followerId=node2", second.peer);
    let reply = send(first.dialect, "GET", &join, "");
    assert_eq!(reply.status, 400, "{}", reply.text());
    assert_eq!(send(second.dialect, "GET", "/get?key=x", "").text(), "{\"data\":\"23\"}\n");
}

#[test]
fn e6_set_accepts_any_method_and_any_letter_case() {
    let node = DialectNode::alone(DIALECT, "node1");
    for (method, body, value) in [
        ("POST", PAIR, "23"),
        ("PUT", r#"{"KEY":"x","Value":"24"}"#, "24"),
        ("GET", r#"{"value":"25","key":"y","key":"x"}"#, "25"),
        ("DELETE", r#"{"key":"x","value":"26","more":[1]}"#, "26"),
        ("PATCH", r#"{"key":"x","value":""}"#, ""),
    ] {
        assert_eq!(send(node.dialect, method, "/set", body).status, 200, "{method} {body}");
        for reader in ["GET", "POST", "FROB"] {
            let reply = send(node.dialect, reader, "/get?key=x", "");
            assert_eq!(reply.text(), format!("{{\"data\":\"{value}\"}}\n"));
        }
    }
    let reply = send(node.dialect, "HEAD", "/get?key=x", "");
    assert_eq!((reply.status, reply.text().as_str()), (200, ""));
    let reply = send(node.dialect, "GET", "/", "");
    assert_eq!(reply.status, 404);
    assert!(reply.text().contains("/set, /get, /join"), "{}", reply.text());
}

/// In the original raft-example, only the leader accepts writes.
#[test]
fn e7_every_node_accepts_writes() {
    let nodes = DialectNode::three(DIALECT);
    for (number, node) in nodes.iter().enumerate() {
        let body = format!(r#"{{"key":"x","value":"{number}"}}"#);
        assert_eq!(send(node.dialect, "POST", "/set", &body).status, 200);
        for other in &nodes {
            let shown = format!("{{\"data\":\"{number}\"}}\n");
            wait_for(other.dialect, "/get?key=x", 200, &shown);
            let reply = send(other.dialect, "GET", "/get?key=x&consistency=linearizable", "");
            assert_eq!(reply.text(), shown);
        }
    }
}

#[test]
fn e7_write_without_a_leader_has_status_500_and_retry_after() {
    let mut node = DialectNode::new(DIALECT, "node1", &["--wait", "--request-timeout", "300ms"]);
    node.start();
    let reply = wait::until("a response", || {
        HttpClient::new(node.dialect, TEST_TIMEOUT)
            .request("POST", "/set", &[], PAIR.as_bytes())
            .ok()
    });
    assert_eq!(reply.status, 500, "{}", reply.text());
    assert!(reply.text().starts_with("Internal Server Error\n"), "{}", reply.text());
    assert!(reply.header("retry-after").is_some(), "{:?}", reply.headers);
}

#[test]
fn e8_set_rejects_an_invalid_body_before_the_log() {
    let node = DialectNode::alone(DIALECT, "node1");
    let status = || send(node.native, "GET", "/v1/status", "").json().unwrap();
    let index = || (status()["revision"].clone(), status()["commit_index"].clone());
    // They are the last entry that a new leader appends by itself.
    wait::until("the first settings", || {
        (send(node.native, "GET", "/v1/settings/max-key-chars", "").status == 200).then_some(())
    });
    let before = index();
    let large = format!(r#"{{"key":"x","value":"{}"}}"#, "v".repeat(1536 * 1024 + 1));
    let long = format!(r#"{{"key":"{}","value":"v"}}"#, "k".repeat(4097));
    for body in [
        "",
        "key=x&value=23",
        "{\"key\":\"x\"",
        r#"{"key":"x","value":23}"#,
        r#"{"key":"x","value":{"a":"b"}}"#,
        r#"{"key":["x"],"value":"23"}"#,
        r#"{"key":"","value":"23"}"#,
        r#"{"value":"23"}"#,
        &large,
        &long,
    ] {
        let reply = send(node.dialect, "POST", "/set", body);
        assert_eq!(reply.status, 400, "{body}: {}", reply.text());
        assert!(reply.text().starts_with("Bad Request\n"), "{}", reply.text());
        assert_eq!(reply.header("content-type"), Some("text/plain; charset=utf-8"));
    }
    assert_eq!(index(), before);
}

#[test]
fn e9_get_returns_text_with_the_escapes_of_go() {
    let node = DialectNode::alone(DIALECT, "node1");
    let body = r#"{"key":"a b","value":"<b>\"1\" & 2</b> ü\u2028"}"#;
    assert_eq!(send(node.dialect, "POST", "/set", body).status, 200);
    let shown = r#"{"data":"\u003cb\u003e\"1\" \u0026 2\u003c/b\u003e ü\u2028"}"#;
    for target in ["/get?key=a%20b", "/get?key=a+b&key=x", "/get?other=%zz&key=a+b"] {
        assert_eq!(send(node.dialect, "GET", target, "").text(), format!("{shown}\n"), "{target}");
    }
    for target in ["/get", "/get?key=", "/get?key=%zz", "/get?key=a&consistency=strong"] {
        let reply = send(node.dialect, "GET", target, "");
        assert_eq!(reply.status, 400, "{target}");
        assert!(reply.text().starts_with("Bad Request\n"), "{}", reply.text());
    }
}

#[test]
fn e10_get_of_a_missing_key_returns_an_empty_text() {
    let node = DialectNode::alone(DIALECT, "node1");
    let reply = send(node.dialect, "GET", "/get?key=missing", "");
    assert_eq!((reply.status, reply.text().as_str()), (200, "{\"data\":\"\"}\n"));
}

/// The original raft-example has no path `/del`.
#[test]
fn e11_del_deletes_a_key() {
    let node = DialectNode::alone(DIALECT, "node1");
    assert_eq!(send(node.dialect, "POST", "/set", PAIR).status, 200);
    for _ in 0..2 {
        let reply = send(node.dialect, "POST", "/del?key=x", "");
        assert_eq!((reply.status, reply.text().as_str()), (200, ""));
        assert_eq!(send(node.native, "GET", "/v1/kv/x", "").status, 404);
    }
    assert_eq!(send(node.dialect, "POST", "/del", "").status, 400);
}
