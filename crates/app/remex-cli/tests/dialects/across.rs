//! A key that a client writes through one API can be read through all other APIs of the node.

use std::net::SocketAddr;

use remex_testkit::cluster::ports::free_address;
use serde_json::{Value, json};

use crate::dialects::dialect_node::DialectNode;
use crate::dialects::send;

/// The key for tests that compare values.
const KEY: &str = "/app/color";

/// Keys that an API could confuse with paths, numbers or parameters.
const KEYS: &[&str] =
    &["x", "/x", "//x", "/", "app/color", "app/color/", "4", "a b", "ü🪶", "a?b=1&c#d", "a%20b+c"];

/// The APIs that can write a key.
const WRITERS: &[&str] =
    &["native", "tailfeather", "raft", "raft-example", "hraftd", "huffleraft", "raftexample"];

/// A node that serves the native API of Remex and the APIs of all other stores.
pub(crate) struct AllDialects {
    pub(crate) native: SocketAddr,
    pub(crate) raftexample: SocketAddr,
    pub(crate) hraftd: SocketAddr,
    pub(crate) raft_example: SocketAddr,
    _node: DialectNode,
}

impl AllDialects {
    pub(crate) fn start() -> Self {
        let [hraftd, raft_example] = [(); 2].map(|()| free_address().unwrap());
        let more = format!("tailfeather,hraftd={hraftd},raft-example={raft_example}");
        let mut node = DialectNode::new("raftexample", "n1", &["--dialect", &more]);
        node.start();
        node.wait_ready();
        Self { native: node.native, raftexample: node.dialect, hraftd, raft_example, _node: node }
    }

    /// Writes a text through one of the APIs of the node, for example `hraftd`.
    pub(crate) fn write(&self, dialect: &str, key: &str, text: &str) {
        let coded = encoded(key);
        let (address, method, target, body) = match dialect {
            "native" => (self.native, "PUT", format!("/v1/kv/{coded}"), text.to_owned()),
            "tailfeather" => {
                let target = format!("/tailfeather/key-val/set?key={coded}&val={}", encoded(text));
                (self.native, "GET", target, String::new())
            }
            "raft" => {
                let body = json!({"k": key, "v": text}).to_string();
                (self.native, "POST", "/v1/data".to_owned(), body)
            }
            "raft-example" => {
                let body = json!({"key": key, "value": text}).to_string();
                (self.raft_example, "POST", "/set".to_owned(), body)
            }
            "hraftd" => (self.hraftd, "POST", "/key".to_owned(), json!({key: text}).to_string()),
            "huffleraft" => {
                let body = json!({"key": key, "val": text}).to_string();
                (self.hraftd, "POST", "/raft1/key".to_owned(), body)
            }
            "raftexample" => (self.raftexample, "PUT", format!("/{coded}"), text.to_owned()),
            other => panic!("unknown dialect {other}"),
        };
        let reply = send(address, method, &target, &body);
        assert!((200..300).contains(&reply.status), "{dialect} {key} {text}: {}", reply.text());
    }

    /// Reads a key through all APIs that return values as strings.
    fn texts(&self, key: &str) -> [(&'static str, String); 4] {
        let coded = encoded(key);
        let json = |address, target: &str, member: &str| {
            let reply = send(address, "GET", target, "");
            assert_eq!(reply.status, 200, "{target}: {}", reply.text());
            reply.json().unwrap()[member].as_str().unwrap().to_owned()
        };
        [
            ("raft", json(self.native, &format!("/v1/data/{coded}"), "v")),
            ("raft-example", json(self.raft_example, &format!("/get?key={coded}"), "data")),
            ("hraftd", json(self.hraftd, &format!("/key/{coded}"), key)),
            ("raftexample", send(self.raftexample, "GET", &format!("/{coded}"), "").text()),
        ]
    }

    /// Reads a key through the native API.
    pub(crate) fn stored(&self, key: &str) -> String {
        send(self.native, "GET", &format!("/v1/kv/{}", encoded(key)), "").text()
    }

    /// Reads a key through the API of the store TailFeather.
    fn json(&self, key: &str) -> Value {
        let target = format!("/tailfeather/key-val/read?key={}", encoded(key));
        send(self.native, "GET", &target, "").json().unwrap()["Value"].clone()
    }
}

/// Percent-encodes a text, except its slashes.
fn encoded(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte);
    text.bytes()
        .map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

/// A value that is written through the APIs `writers`, and what each kind of API must return for it.
struct Case {
    writers: &'static [&'static str],
    written: &'static str,
    stored: &'static str,
    text: &'static str,
    json: fn() -> Value,
}

const TEXT_WRITERS: &[&str] = &["raft", "raft-example", "hraftd", "huffleraft", "raftexample"];

const CASES: &[Case] = &[
    Case { writers: TEXT_WRITERS, written: "42", stored: "42", text: "42", json: || json!("42") },
    Case {
        writers: &["native", "tailfeather"],
        written: "42",
        stored: "42",
        text: "42",
        json: || json!(42),
    },
    Case {
        writers: TEXT_WRITERS,
        written: "blue",
        stored: "blue",
        text: "blue",
        json: || json!("blue"),
    },
    // Text that looks like JSON stays text.
    Case {
        writers: TEXT_WRITERS,
        written: "{ \"a\": 1.50 }",
        stored: "{ \"a\": 1.50 }",
        text: "{ \"a\": 1.50 }",
        json: || json!("{ \"a\": 1.50 }"),
    },
    Case {
        writers: &["native"],
        written: "{ \"a\": [1, 2] }",
        stored: "{ \"a\": [1, 2] }",
        text: "{\"a\":[1,2]}",
        json: || json!({"a": [1, 2]}),
    },
    Case {
        writers: &["native"],
        written: "\"bl\\u0075e\"",
        stored: "\"bl\\u0075e\"",
        text: "blue",
        json: || json!("blue"),
    },
    Case {
        writers: &["native"],
        written: "not JSON",
        stored: "not JSON",
        text: "not JSON",
        json: || json!("not JSON"),
    },
    Case {
        writers: &["tailfeather"],
        written: "blue",
        stored: "\"blue\"",
        text: "blue",
        json: || json!("blue"),
    },
    Case {
        writers: &["tailfeather"],
        written: "{\"a\":1}",
        stored: "{\"a\":1}",
        text: "{\"a\":1}",
        json: || json!({"a": 1}),
    },
];

#[test]
fn value_written_by_one_dialect_is_read_by_all_others() {
    let node = AllDialects::start();
    for case in CASES {
        for writer in case.writers {
            node.write(writer, KEY, case.written);
            assert_eq!(node.stored(KEY), case.stored, "{writer} {}", case.written);
            for (reader, text) in node.texts(KEY) {
                assert_eq!(text, case.text, "{} by {writer}, read by {reader}", case.written);
            }
            assert_eq!(node.json(KEY), (case.json)(), "{} by {writer}", case.written);
        }
    }
}

#[test]
fn key_has_the_same_name_in_all_dialects() {
    let node = AllDialects::start();
    for writer in WRITERS {
        // Write all keys first: a key that is mistaken for another key would be overwritten.
        for key in KEYS {
            node.write(writer, key, &format!("{key} by {writer}"));
        }
        for key in KEYS {
            let value = format!("{key} by {writer}");
            for (reader, text) in node.texts(key) {
                assert_eq!(text, value, "read by {reader}");
            }
            assert_eq!(node.json(key), json!(value), "read by tailfeather");
            assert!(node.stored(key).contains(&value), "read by native: {}", node.stored(key));
        }
    }
    let listed = send(node.native, "GET", "/v1/kv?keys", "").json().unwrap();
    assert_eq!(listed["count"], KEYS.len(), "{listed}");
}

#[test]
fn key_deleted_by_one_dialect_is_missing_in_all_others() {
    let node = AllDialects::start();
    for (address, method, target) in [
        (node.native, "DELETE", "/v1/kv/%2Fapp%2Fcolor"),
        (node.native, "DELETE", "/v1/data//app/color"),
        (node.native, "GET", "/tailfeather/key-val/del?key=/app/color"),
        (node.raft_example, "POST", "/del?key=/app/color"),
        (node.hraftd, "DELETE", "/key//app/color"),
        (node.hraftd, "DELETE", "/raft1/key//app/color"),
    ] {
        node.write("raftexample", KEY, "blue");
        let reply = send(address, method, target, "");
        assert!((200..300).contains(&reply.status), "{method} {target}: {}", reply.text());
        assert_eq!(send(node.native, "GET", "/v1/kv/%2Fapp%2Fcolor", "").status, 404);
        assert_eq!(send(node.native, "GET", "/v1/data//app/color", "").status, 404);
        assert_eq!(send(node.raftexample, "GET", "//app/color", "").status, 404);
        let reply = send(node.native, "GET", "/tailfeather/key-val/read?key=/app/color", "");
        assert_eq!(reply.status, 404);
        let reply = send(node.raft_example, "GET", "/get?key=/app/color", "");
        assert_eq!(reply.text(), "{\"data\":\"\"}\n");
        let reply = send(node.hraftd, "GET", "/key//app/color", "");
        assert_eq!(reply.json().unwrap(), json!({KEY: ""}));
    }
}

#[test]
fn listener_of_a_dialect_serves_only_that_dialect() {
    let node = AllDialects::start();
    for target in ["/v1/kv/a", "/v1/status", "/metrics", "/readyz", "/"] {
        for address in [node.raft_example, node.hraftd] {
            let reply = send(address, "GET", target, "");
            assert_eq!(reply.status, 404, "{target}");
            assert!(reply.header("remex-served-by").is_some(), "{target}");
        }
    }
    for target in ["/set", "/get?key=a", "/key/a", "/status", "/raft1/key", "/my-key"] {
        let reply = send(node.native, "GET", target, "");
        assert_eq!(reply.status, 404, "{target}");
        assert_eq!(reply.header("content-type"), Some("application/problem+json"), "{target}");
    }
}
