//! Tests of the API of the store hraftd.

use remex_testkit::cluster::wait_for_log_line;
use remex_testkit::http::HttpClient;
use remex_testkit::wait;
use serde_json::json;

use crate::dialects::dialect_node::{DialectNode, wait_for};
use crate::dialects::{TEST_TIMEOUT, send, send_with};

const DIALECT: &str = "hraftd";

/// The exit code of a removed node.
const REMOVED: i32 = 9;

fn newcomer(address: impl ToString, id: &str) -> String {
    json!({"addr": address.to_string(), "id": id}).to_string()
}

/// Starts a cluster of `node0` and `node1`. The request to join has the host name `localhost`.
fn pair() -> (DialectNode, DialectNode) {
    let first = DialectNode::alone(DIALECT, "node0");
    let second = DialectNode::alone(DIALECT, "node1");
    let body = newcomer(format!("localhost:{}", second.peer.port()), "node1");
    let reply = send(first.dialect, "POST", "/join", &body);
    assert_eq!((reply.status, reply.text().as_str()), (200, ""));
    first.wait_voters(&["node0", "node1"]);
    (first, second)
}

#[test]
fn h4_paths_with_a_directory_accept_the_requests_of_huffleraft() {
    let node = DialectNode::alone(DIALECT, "node0");
    let kind = ("Content-Type", "application-type/json");
    let body = r#"{"key":"yes","val":"no"}"#;
    for directory in ["/raft1", "//tmp/raft1", "/./keys"] {
        let target = format!("{directory}/key");
        let reply = send_with(node.dialect, "POST", &target, &[kind], body);
        assert_eq!((reply.status, reply.text().as_str()), (200, ""), "{target}");
        assert_eq!(send(node.native, "GET", "/v1/kv/yes", "").text(), "no");
        assert_eq!(
            send(node.native, "GET", "/v1/kv/key", "").status,
            404,
            "the members `key` and `val` are not keys"
        );
        for _ in 0..2 {
            let reply = send(node.dialect, "DELETE", &format!("{target}/yes"), "");
            assert_eq!((reply.status, reply.text().as_str()), (200, ""), "{target}");
            assert_eq!(send(node.native, "GET", "/v1/kv/yes", "").status, 404);
        }
    }
}

#[test]
fn h4_invalid_requests_have_the_statuses_of_huffleraft() {
    let node = DialectNode::alone(DIALECT, "node0");
    let large = json!({"key": "a", "val": "v".repeat(1536 * 1024 + 1)}).to_string();
    for (method, target, body, status) in [
        ("POST", "/raft1/key", "", 400),
        ("POST", "/raft1/key", "{", 400),
        ("POST", "/raft1/key", r#"{"key":"","val":"no"}"#, 400),
        ("POST", "/raft1/key", r#"{"key":"a"}"#, 400),
        ("POST", "/raft1/key", r#"{"key":"a","val":1}"#, 400),
        ("POST", "/raft1/key", &large, 400),
        ("DELETE", "/raft1/key", "", 400),
        ("DELETE", "/raft1/key/", "", 400),
        ("GET", "/raft1/key/a", "", 405),
        ("PUT", "/raft1/key", "", 405),
        ("GET", "/raft1/join", "", 405),
        ("POST", "/raft1/join", "", 400),
        ("POST", "/raft1/join", "{}", 400),
        ("POST", "/raft1/join", r#"{"addr":"127.0.0.1:1"}"#, 500),
        ("POST", "/raft1/other", "", 404),
        ("GET", "/", "", 404),
    ] {
        let reply = send(node.dialect, method, target, body);
        assert_eq!(reply.status, status, "{method} {target} {body:.40}: {}", reply.text());
        assert!(!reply.text().is_empty(), "{method} {target}: an error has a text");
        assert_eq!(reply.header("allow").is_some(), status == 405, "{method} {target}");
    }
    let keys = send(node.native, "GET", "/v1/kv?keys", "").json().unwrap();
    assert_eq!(keys["count"], 0);
    node.wait_voters(&["node0"]);
}

#[test]
fn h4_join_in_a_directory_needs_only_an_address() {
    let first = DialectNode::alone(DIALECT, "node0");
    let second = DialectNode::alone(DIALECT, "node1");
    let body = json!({"addr": second.peer.to_string()}).to_string();
    for _ in 0..2 {
        assert_eq!(send(first.dialect, "POST", "/raft1/join", &body).status, 200);
        first.wait_voters(&["node0", "node1"]);
    }
    let third = DialectNode::alone(DIALECT, "node2");
    let body = json!({"addr": third.peer.to_string()}).to_string();
    assert_eq!(
        send(second.dialect, "POST", "/raft2/join", &body).status,
        200,
        "every member accepts a join"
    );
    second.wait_voters(&["node0", "node1", "node2"]);
}

#[test]
fn h4_h10_write_without_a_leader_is_an_error_with_retry_after() {
    let mut node = DialectNode::new(DIALECT, "node0", &["--wait", "--request-timeout", "300ms"]);
    node.start();
    for (target, body, status) in [
        ("/raft1/key", r#"{"key":"a","val":"1"}"#, 400),
        ("/key", r#"{"a":"1"}"#, 500),
        ("/join", r#"{"addr":"127.0.0.1:1","id":"node1"}"#, 500),
    ] {
        let reply = wait::until("an answer", || {
            HttpClient::new(node.dialect, TEST_TIMEOUT)
                .request("POST", target, &[], body.as_bytes())
                .ok()
        });
        assert_eq!(reply.status, status, "{target}: {}", reply.text());
        assert!(reply.header("retry-after").is_some(), "{target}: {:?}", reply.headers);
    }
}

#[test]
fn h5_h11_get_of_a_missing_key_returns_an_empty_text() {
    let node = DialectNode::alone(DIALECT, "node0");
    let reply = send(node.dialect, "GET", "/key/user1", "");
    assert_eq!((reply.status, reply.text().trim_end()), (200, r#"{"user1":""}"#));
    assert_eq!(send(node.dialect, "POST", "/key", r#"{"user1": "batman"}"#).status, 200);
    for target in ["/key/user1", "/key/%75ser1", "/key/user1?consistency=linearizable"] {
        let reply = send(node.dialect, "GET", target, "");
        assert_eq!((reply.status, reply.text().trim_end()), (200, r#"{"user1":"batman"}"#));
        assert_eq!(reply.header("content-type"), Some("application/json"));
    }
    for target in ["/key", "/key/", "/key/%00", "/key/user1?consistency=strong"] {
        let reply = send(node.dialect, "GET", target, "");
        assert_eq!(reply.status, 400, "{target}");
        assert!(!reply.text().is_empty(), "{target}");
    }
}

/// The original hraftd also logs values. Remex must not, because values can be secret.
#[test]
fn h9_debug_log_has_keys_but_no_values() {
    let mut node = DialectNode::new(DIALECT, "node0", &["--log-level", "info,remex::writes=debug"]);
    node.start();
    node.wait_ready();
    let body = r#"{"yes": "planted-secret", "no": "planted-secret"}"#;
    assert_eq!(send(node.dialect, "POST", "/key", body).status, 200);
    let body = r#"{"key": "maybe", "val": "planted-secret"}"#;
    assert_eq!(send(node.dialect, "POST", "/raft1/key", body).status, 200);
    assert_eq!(send(node.dialect, "DELETE", "/key/no", "").status, 200);
    assert_eq!(send(node.native, "PUT", "/v1/kv/any/api", "planted-secret").status, 201);
    // The log line of a write can appear after the response, so the test repeats this check.
    for line in [
        "set key=\"yes\"",
        "set key=\"no\"",
        "set key=\"maybe\"",
        "deleted key=\"no\"",
        "set key=\"any/api\"",
    ] {
        wait_for_log_line(&[node.process()], &[line]);
    }
    let log = node.process().logs().stderr().unwrap();
    assert!(!log.contains("planted-secret"), "{log}");
}

#[test]
fn h10_pairs_of_one_request_are_written_atomically() {
    let node = DialectNode::alone(DIALECT, "node0");
    let revision =
        || send(node.native, "GET", "/v1/status", "").json().unwrap()["revision"].as_u64().unwrap();
    let before = revision();
    let body = r#"{"user1": "batman", "user2": "robin", "a/b c": "{\"x\": 1}", "user1": "joker"}"#;
    let reply = send(node.dialect, "POST", "/key", body);
    assert_eq!((reply.status, reply.text().as_str()), (200, ""));
    assert_eq!(revision(), before + 1);
    for (target, pair) in [
        ("/key/user1", json!({"user1": "joker"})),
        ("/key/user2", json!({"user2": "robin"})),
        ("/key/a/b%20c", json!({"a/b c": "{\"x\": 1}"})),
    ] {
        assert_eq!(send(node.dialect, "GET", target, "").json().unwrap(), pair);
    }
    assert_eq!(
        send(node.dialect, "POST", "/key", "{}").status,
        200,
        "a request without pairs succeeds"
    );
    assert_eq!(revision(), before + 1);
}

#[test]
fn h10_invalid_pair_rejects_the_whole_request() {
    let node = DialectNode::alone(DIALECT, "node0");
    let large = json!({"a": "1", "b": "v".repeat(1536 * 1024 + 1)}).to_string();
    let long = json!({"a": "1", "k".repeat(4097): "2"}).to_string();
    for body in [
        "",
        "user1=batman",
        "[]",
        r#"{"a":"1","b":2}"#,
        r#"{"a":"1","b":null}"#,
        r#"{"a":"1","b":{"c":"d"}}"#,
        r#"{"a":"1","":"2"}"#,
        r#"{"a":"1"}{"b":"2"}"#,
        &large,
        &long,
    ] {
        let reply = send(node.dialect, "POST", "/key", body);
        assert_eq!(reply.status, 400, "{body:.40}: {}", reply.text());
        assert_eq!(reply.header("content-type"), Some("text/plain; charset=utf-8"));
    }
    let keys = send(node.native, "GET", "/v1/kv?keys", "").json().unwrap();
    assert_eq!(keys["count"], 0);
}

/// In the original hraftd, only the leader accepts writes.
#[test]
fn h10_h11_every_node_accepts_and_returns_writes() {
    let (first, second) = pair();
    for (writer, value) in [(&first, "batman"), (&second, "robin")] {
        let body = json!({"user1": value}).to_string();
        assert_eq!(send(writer.dialect, "POST", "/key", &body).status, 200);
        let shown = format!("{{\"user1\":\"{value}\"}}\n");
        wait_for(first.dialect, "/key/user1", 200, &shown);
        wait_for(second.dialect, "/key/user1", 200, &shown);
    }
}

#[test]
fn h11_delete_removes_a_key_and_unknown_methods_have_status_405() {
    let node = DialectNode::alone(DIALECT, "node0");
    assert_eq!(send(node.dialect, "POST", "/key", r#"{"a/b": "1"}"#).status, 200);
    for _ in 0..2 {
        let reply = send(node.dialect, "DELETE", "/key/a/b", "");
        assert_eq!((reply.status, reply.text().as_str()), (200, ""));
        assert_eq!(send(node.dialect, "GET", "/key/a/b", "").text(), "{\"a/b\":\"\"}\n");
    }
    for target in ["/key", "/key/"] {
        assert_eq!(send(node.dialect, "DELETE", target, "").status, 400, "{target}");
    }
    for (method, target, allow) in [
        ("PUT", "/key/a", "GET, POST, DELETE"),
        ("HEAD", "/key/a", "GET, POST, DELETE"),
        ("GET", "/join", "POST"),
        ("POST", "/status", "GET"),
    ] {
        let reply = send(node.dialect, method, target, "");
        assert_eq!((reply.status, reply.header("allow")), (405, Some(allow)), "{method} {target}");
    }
    assert_eq!(send(node.dialect, "GET", "/other", "").status, 404);
}

#[test]
fn h12_repeated_join_changes_nothing() {
    let (first, second) = pair();
    let before = first.member("node1");
    for address in [second.peer.to_string(), format!("localhost:{}", second.peer.port())] {
        let reply = send(first.dialect, "POST", "/join", &newcomer(&address, "node1"));
        assert_eq!(reply.status, 200, "{address}: {}", reply.text());
    }
    first.wait_voters(&["node0", "node1"]);
    assert_eq!(first.member("node1")["id"], before["id"]);
    assert_eq!(
        send(second.dialect, "POST", "/key", r#"{"a": "1"}"#).status,
        200,
        "the member still runs"
    );
}

#[test]
fn h12_malformed_join_has_status_400() {
    let node = DialectNode::alone(DIALECT, "node0");
    let long = newcomer("h".repeat(5_000), "node1");
    for body in [
        "",
        "[]",
        "{}",
        r#"{"addr":"localhost:12001"}"#,
        r#"{"id":"node1"}"#,
        r#"{"addr":"localhost:12001","id":"node1","x":"y"}"#,
        r#"{"addr":"localhost:12001","id":1}"#,
        r#"{"addr":"localhost:12001","id":""}"#,
        r#"{"addr":"localhost","id":"node1"}"#,
        &long,
    ] {
        let reply = send(node.dialect, "POST", "/join", body);
        assert_eq!(reply.status, 400, "{body:.60}: {}", reply.text());
    }
    node.wait_voters(&["node0"]);
}

#[test]
fn h12_node_can_join_before_it_runs() {
    let first = DialectNode::alone(DIALECT, "node0");
    let mut second = DialectNode::new(DIALECT, "node1", &[]);
    let reply = send(first.dialect, "POST", "/join", &newcomer(second.peer, "node1"));
    assert_eq!(reply.status, 200, "{}", reply.text());
    assert_eq!(send(first.dialect, "POST", "/key", r#"{"a": "1"}"#).status, 200);
    second.start();
    first.wait_voters(&["node0", "node1"]);
    wait_for(second.dialect, "/key/a", 200, "{\"a\":\"1\"}\n");
}

/// The old member is removed and exits.
#[test]
fn h12_join_with_a_known_id_replaces_the_member() {
    let (first, mut second) = pair();
    let old = first.member("node1");
    let mut third = DialectNode::new(DIALECT, "node1", &[]);
    third.start();
    third.wait_ready();
    let reply = send(first.dialect, "POST", "/join", &newcomer(third.peer, "node1"));
    assert_eq!(reply.status, 200, "{}", reply.text());
    assert_eq!(second.wait_exit(), Some(REMOVED));
    first.wait_voters(&["node0", "node1"]);
    let new = first.member("node1");
    assert_ne!(new["id"], old["id"]);
    assert_eq!(new["peer_address"].as_str().unwrap(), third.peer.to_string());
    assert_eq!(send(third.dialect, "POST", "/key", r#"{"a": "1"}"#).status, 200);
}

/// The old member was the leader, and another node runs at its address now. The other members must not
/// take that node for the leader.
#[test]
fn h12_join_with_a_known_address_replaces_the_member() {
    let mut nodes = Vec::from(DialectNode::three(DIALECT));
    let leads = |node: &DialectNode| {
        send(node.native, "GET", "/v1/status", "").json().unwrap()["role"] == "leader"
    };
    let mut gone = nodes.remove(nodes.iter().position(leads).unwrap());
    let [first, second] = &nodes[..] else { panic!("two nodes remain") };
    let names = ["1", "2", "3"].into_iter().filter(|&name| name != gone.name());
    let voters: Vec<&str> = names.chain(["4"]).collect();
    gone.process().kill().unwrap();
    let mut fourth = DialectNode::new(DIALECT, "4", &[]);
    fourth.move_to(&gone);
    fourth.start();
    fourth.wait_ready();
    let reply = send(first.dialect, "POST", "/join", &newcomer(fourth.peer, "4"));
    assert_eq!(reply.status, 200, "{}", reply.text());
    second.wait_voters(&voters);
    assert_eq!(send(fourth.dialect, "POST", "/key", r#"{"a": "1"}"#).status, 200);
}

#[test]
fn h12_failed_join_removes_no_member() {
    let (first, second) = pair();
    for (body, why) in [
        // The node at this address has another id than the request.
        (newcomer(second.peer, "node7"), "is node1, not node7"),
        (newcomer(first.peer, "node7"), "is node0, not node7"),
        // The request has the id of the node that receives it, and a new address. The node would have to remove
        // itself.
        (newcomer("127.0.0.1:1", "node0"), "does not remove itself"),
        // The request has a new address for the member node1, but no node runs there.
        (newcomer("127.0.0.1:1", "node1"), "no node answers at 127.0.0.1:1"),
    ] {
        let reply = send(first.dialect, "POST", "/join", &body);
        assert_eq!(reply.status, 500, "{body}: {}", reply.text());
        assert!(reply.text().contains(why), "{body}: {}", reply.text());
    }
    first.wait_voters(&["node0", "node1"]);
    assert_eq!(send(first.dialect, "POST", "/key", r#"{"a": "1"}"#).status, 200);
}

#[test]
fn h13_status_names_the_leader_and_its_followers() {
    let (first, second) = pair();
    let node = |dialect_node: &DialectNode, id: &str| json!({"id": id, "address": dialect_node.peer.to_string()});
    let (zero, one) = (node(&first, "node0"), node(&second, "node1"));
    for (asked, me) in [(&first, &zero), (&second, &one)] {
        let expected = json!({"me": me, "leader": zero, "followers": [one]});
        let reply = wait::until("a status with all nodes", || {
            let reply = send(asked.dialect, "GET", "/status", "");
            (reply.json().unwrap() == expected).then_some(reply)
        });
        assert_eq!(reply.status, 200);
        assert_eq!(reply.header("content-type"), Some("application/json"));
        assert!(reply.text().starts_with("{\"me\":{\"id\":"), "{}", reply.text());
    }
}
