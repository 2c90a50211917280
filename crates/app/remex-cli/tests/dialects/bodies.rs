//! Every API stores only whole bodies, and serves values so that browsers and caches leave them alone.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};

use remex_testkit::cluster::TEST_TIMEOUT;

use crate::dialects::across::AllDialects;
use crate::dialects::{send, send_with};

#[test]
fn part_of_body_is_refused_by_every_api() {
    let node = AllDialects::start();
    node.write("native", "a", "whole");
    for (address, method, target, body) in [
        (node.raftexample, "PUT", "/a", "part"),
        (node.native, "POST", "/v1/data", r#"{"k":"a","v":"part"}"#),
        (node.native, "POST", "/tailfeather/key-val/batch", r#"[{"Key":"a","Value":1}]"#),
        (node.raft_example, "POST", "/set", r#"{"key":"a","value":"part"}"#),
        (node.hraftd, "POST", "/key", r#"{"a":"part"}"#),
        (node.hraftd, "POST", "/raft1/key", r#"{"key":"a","val":"part"}"#),
    ] {
        for header in [("Content-Range", "bytes 0-3/100"), ("Content-Encoding", "gzip")] {
            let reply = send_with(address, method, target, &[header], body);
            assert_eq!(reply.status, 400, "{target} {header:?}: {}", reply.text());
        }
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        write!(
            stream,
            "{method} {target} HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n{body}"
        )
        .unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.starts_with("HTTP/1.1 400 "), "{target}: {response}");
        assert!(response.contains("stopped sending"), "{target}: {response}");
    }
    assert_eq!(node.stored("a"), "whole");
}

#[test]
fn every_api_serves_values_with_nosniff_and_no_cache() {
    let node = AllDialects::start();
    node.write("native", "a", "<script>");
    for (address, target) in [
        (node.native, "/v1/kv/"),
        (node.native, "/v1/data/"),
        (node.native, "/tailfeather/key-val/read?key="),
        (node.raft_example, "/get?key="),
        (node.hraftd, "/key/"),
        (node.raftexample, "/"),
    ] {
        for key in ["a", "missing"] {
            let reply = send(address, "GET", &format!("{target}{key}"), "");
            let headers = ["x-content-type-options", "cache-control"].map(|it| reply.header(it));
            assert_eq!(headers, [Some("nosniff"), Some("no-cache")], "{target}{key}");
        }
    }
}
