//! Tests of the API of the store raftexample.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};

use remex_testkit::http::HttpClient;
use remex_testkit::wait;

use crate::dialects::dialect_node::{DialectNode, wait_for};
use crate::dialects::{TEST_TIMEOUT, send};

const DIALECT: &str = "raftexample";

/// The exit code of a removed node.
const REMOVED: i32 = 9;

#[test]
fn r1_put_responds_after_the_commit() {
    let node = DialectNode::alone(DIALECT, "1");
    let reply = send(node.dialect, "PUT", "/key", "value");
    assert_eq!((reply.status, reply.text().as_str()), (204, ""));
    // The node responds only after the write is applied, so the next read finds the value.
    let reply = send(node.native, "GET", "/v1/kv/key", "");
    assert_eq!((reply.status, reply.text().as_str()), (200, "value"));
    assert_eq!(send(node.dialect, "PUT", "/key", "other").status, 204);
    assert_eq!(send(node.dialect, "GET", "/key", "").text(), "other");
    assert_eq!(send(node.dialect, "PUT", "/empty", "").status, 204);
    let reply = send(node.dialect, "GET", "/empty", "");
    assert_eq!(
        (reply.status, reply.text().as_str()),
        (200, ""),
        "an empty value is not a missing key"
    );
}

#[test]
fn r2_put_rejects_a_key_or_value_over_the_limit() {
    let node = DialectNode::alone(DIALECT, "1");
    let large = "v".repeat(1536 * 1024 + 1);
    let key = format!("/{}", "k".repeat(4097));
    for (target, body, why) in [
        ("/key", large.as_str(), "1572865 bytes, the limit is 1572864"),
        (key.as_str(), "value", "4097 characters, the limit is 4096"),
    ] {
        let reply = send(node.dialect, "PUT", target, body);
        assert_eq!(reply.status, 400);
        let text = reply.text();
        let (first, second) = text.split_once('\n').unwrap();
        assert_eq!(first, "Failed on PUT");
        assert!(second.contains(why), "{second}");
        assert_eq!(reply.header("content-type"), Some("text/plain; charset=utf-8"));
        assert_eq!(reply.header("x-content-type-options"), Some("nosniff"));
        assert_eq!(reply.header("retry-after"), None);
        assert_ne!(send(node.dialect, "GET", target, "").status, 200);
    }
}

/// The client closes the connection in the middle of a chunk.
#[test]
fn r2_put_rejects_an_incomplete_body() {
    let node = DialectNode::alone(DIALECT, "1");
    let mut stream = TcpStream::connect(node.dialect).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let request =
        "PUT /key HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\nno\r\n";
    stream.write_all(request.as_bytes()).unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
    assert!(answer.contains("\r\n\r\nFailed on PUT\n"), "{answer}");
    assert_eq!(send(node.dialect, "GET", "/key", "").status, 404);
}

#[test]
fn r3_get_returns_the_bare_value_or_status_404() {
    let node = DialectNode::alone(DIALECT, "1");
    let reply = send(node.dialect, "GET", "/my-key", "");
    assert_eq!(reply.status, 404);
    assert!(reply.text().starts_with("Failed to GET\n"), "{}", reply.text());
    assert_eq!(reply.header("content-type"), Some("text/plain; charset=utf-8"));
    assert_eq!(reply.header("x-content-type-options"), Some("nosniff"));
    assert_eq!(send(node.dialect, "PUT", "/my-key", "hello").status, 204);
    let reply = send(node.dialect, "GET", "/my-key", "");
    assert_eq!((reply.status, reply.text().as_str()), (200, "hello"));
    assert_eq!(reply.header("content-type"), Some("text/plain; charset=utf-8"));
    let bytes = [0xff, 0x00, b'\n'];
    let mut client = HttpClient::new(node.dialect, TEST_TIMEOUT);
    assert_eq!(client.request("PUT", "/bytes", &[], &bytes).unwrap().status, 204);
    let reply = send(node.dialect, "GET", "/bytes", "");
    assert_eq!((reply.status, reply.body.as_slice()), (200, &bytes[..]));
    assert_eq!(reply.header("content-type"), Some("application/octet-stream"));
}

#[test]
fn r4_key_is_the_request_target_after_its_first_slash() {
    let node = DialectNode::alone(DIALECT, "1");
    let keys = [
        ("/", "/"),
        ("/?a=b", "?a=b"),
        ("/a", "a"),
        ("/a?", "a?"),
        ("/a?b=1", "a?b=1"),
        ("/a/", "a/"),
        ("//a", "/a"),
        ("///a", "//a"),
        ("/a/../a", "a/../a"),
        ("/a%20b", "a b"),
        ("/a%2520b", "a%20b"),
        ("/a/b", "a/b"),
        ("/a+b", "a+b"),
        ("/4", "4"),
        ("/v1/kv/a", "v1/kv/a"),
        ("/metrics", "metrics"),
    ];
    for (target, _) in keys {
        assert_eq!(send(node.dialect, "PUT", target, target).status, 204, "{target}");
    }
    for (target, _) in keys {
        assert_eq!(send(node.dialect, "GET", target, "").text(), target, "{target}");
    }
    let listed = send(node.native, "GET", "/v1/kv?keys", "").json().unwrap();
    let listed = listed["items"].as_array().unwrap();
    let mut listed: Vec<_> = listed.iter().map(|item| item["key"].as_str().unwrap()).collect();
    let mut keys = keys.map(|(_, key)| key);
    keys.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, keys);
    // A percent-encoded path names the same key as the plain path.
    for (target, other) in [("//", "/"), ("/%2Fa", "//a"), ("/%61", "/a"), ("/a%3Fb=1", "/a?b=1")] {
        assert_eq!(send(node.dialect, "GET", target, "").text(), other, "{target}");
    }
}

#[test]
fn r5_node_can_be_added_before_it_runs() {
    let first = DialectNode::alone(DIALECT, "1");
    assert_eq!(send(first.dialect, "PUT", "/my-key", "hello").status, 204);
    let mut fourth = DialectNode::new(DIALECT, "4", &["--wait"]);
    let url = format!("http://{}", fourth.peer);
    assert_eq!(send(first.dialect, "POST", "/4", &url).status, 204);
    let member = first.member("4");
    assert_eq!(member["role"], "learner", "{member}");
    // The cluster accepts writes although node 4 has not started yet. A second request to add node
    // 4 changes nothing.
    assert_eq!(send(first.dialect, "PUT", "/my-key", "hello").status, 204);
    assert_eq!(send(first.dialect, "POST", "/0x4", &url).status, 204);
    assert_eq!(first.member("4")["id"], member["id"]);
    fourth.start();
    fourth.wait_ready();
    first.wait_voters(&["1", "4"]);
    wait_for(fourth.dialect, "/my-key", 200, "hello");
    assert_eq!(send(fourth.dialect, "PUT", "/my-key", "there").status, 204);
    wait_for(first.dialect, "/my-key", 200, "there");
}

#[test]
fn r5_post_responds_after_the_node_votes() {
    let first = DialectNode::alone(DIALECT, "1");
    let second = DialectNode::alone(DIALECT, "2");
    let url = format!("http://{}\n", second.peer);
    assert_eq!(send(first.dialect, "POST", "/0b10", &url).status, 204);
    first.wait_voters(&["1", "2"]);
    assert_eq!(send(first.dialect, "PUT", "/my-key", "hello").status, 204);
    wait_for(second.dialect, "/my-key", 200, "hello");
}

#[test]
fn r5_post_rejects_an_invalid_number_or_url() {
    let node = DialectNode::alone(DIALECT, "1");
    let long = format!("http://{}:1", "h".repeat(2_000));
    for (target, body) in [
        ("/four", "http://127.0.0.1:42379"),
        ("/", "http://127.0.0.1:42379"),
        ("/08", "http://127.0.0.1:42379"),
        ("/0", "http://127.0.0.1:42379"),
        ("/4?x", "http://127.0.0.1:42379"),
        ("/4", ""),
        ("/4", "http://127.0.0.1"),
        ("/4", "https://127.0.0.1:42379"),
        ("/4", long.as_str()),
    ] {
        let reply = send(node.dialect, "POST", target, body);
        assert_eq!(reply.status, 400, "{target} {body}");
        assert!(reply.text().starts_with("Failed on POST\n"), "{}", reply.text());
    }
    node.wait_voters(&["1"]);
}

#[test]
fn r6_delete_removes_a_node_which_then_exits() {
    let [first, second, mut third] = DialectNode::three(DIALECT);
    assert_eq!(send(first.dialect, "PUT", "/3", "a value").status, 204);
    assert_eq!(send(first.dialect, "DELETE", "/3", "").status, 204);
    assert_eq!(third.wait_exit(), Some(REMOVED));
    first.wait_voters(&["1", "2"]);
    assert_eq!(
        send(first.dialect, "GET", "/3", "").text(),
        "a value",
        "DELETE does not delete a key"
    );
    assert_eq!(send(first.dialect, "PUT", "/my-key", "hello").status, 204);
    wait_for(second.dialect, "/my-key", 200, "hello");
    let reply = send(second.dialect, "DELETE", "/0x3", "");
    assert_eq!(reply.status, 204, "a repeated request succeeds: {}", reply.text());
}

/// If the node leads, it transfers its leadership before it responds and exits.
#[test]
fn r6_node_can_remove_itself() {
    let mut nodes = DialectNode::three(DIALECT);
    for number in ["1", "2"] {
        let node = &mut nodes[number.parse::<usize>().unwrap() - 1];
        let reply = send(node.dialect, "DELETE", &format!("/{number}"), "");
        assert_eq!(reply.status, 204, "{number}: {}", reply.text());
        assert_eq!(node.wait_exit(), Some(REMOVED), "{number}");
    }
    nodes[2].wait_voters(&["3"]);
    assert_eq!(send(nodes[2].dialect, "PUT", "/my-key", "hello").status, 204);
}

#[test]
fn r6_delete_rejects_an_invalid_number_and_the_last_node() {
    let node = DialectNode::alone(DIALECT, "1");
    for target in ["/my-key", "/", "/1x", "/1"] {
        let reply = send(node.dialect, "DELETE", target, "");
        assert_eq!(reply.status, 400, "{target}");
        assert!(reply.text().starts_with("Failed on DELETE\n"), "{}", reply.text());
    }
    assert_eq!(send(node.dialect, "PUT", "/my-key", "hello").status, 204);
}

#[test]
fn r7_unknown_methods_have_status_405() {
    let node = DialectNode::alone(DIALECT, "1");
    for method in ["PATCH", "OPTIONS", "TRACE", "HEAD", "FROB"] {
        let reply = send(node.dialect, method, "/my-key", "");
        assert_eq!(reply.status, 405, "{method}");
        assert_eq!(reply.header("allow"), Some("PUT, GET, POST, DELETE"), "{method}");
        let body = if method == "HEAD" { "" } else { "Method not allowed\n" };
        assert!(reply.text().starts_with(body), "{method}: {}", reply.text());
    }
}

#[test]
fn r10_restarted_node_has_the_missed_write() {
    let [first, mut second, third] = DialectNode::three(DIALECT);
    assert_eq!(send(first.dialect, "PUT", "/my-key", "foo").status, 204);
    wait_for(second.dialect, "/my-key", 200, "foo");
    second.process().kill().unwrap();
    assert_eq!(send(first.dialect, "PUT", "/my-key", "bar").status, 204);
    wait_for(third.dialect, "/my-key", 200, "bar");
    second.start();
    wait_for(second.dialect, "/my-key", 200, "bar");
}

#[test]
fn r11_every_member_accepts_writes() {
    let three = DialectNode::three(DIALECT);
    for (number, node) in three.iter().enumerate() {
        let value = number.to_string();
        assert_eq!(send(node.dialect, "PUT", "/my-key", &value).status, 204);
        for other in &three {
            wait_for(other.dialect, "/my-key", 200, &value);
        }
    }
}

#[test]
fn r11_write_without_a_leader_has_status_500() {
    let mut node = DialectNode::new(DIALECT, "1", &["--wait", "--request-timeout", "300ms"]);
    node.start();
    let reply = wait::until("a response", || {
        HttpClient::new(node.dialect, TEST_TIMEOUT).request("PUT", "/my-key", &[], b"hello").ok()
    });
    assert_eq!(reply.status, 500, "{}", reply.text());
    assert!(reply.text().starts_with("Failed on PUT\n"), "{}", reply.text());
    assert!(reply.header("retry-after").is_some(), "{:?}", reply.headers);
}
