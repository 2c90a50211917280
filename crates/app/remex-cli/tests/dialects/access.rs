//! Tests which requests a node rejects because of their origin, and on which ports a node serves the API of the store
//! TailFeather.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use remex_testkit::cluster::ports::free_address;
use remex_testkit::wait;

use crate::dialects::across::AllDialects;
use crate::dialects::dialect_node::DialectNode;
use crate::dialects::{Sandbox, TEST_TIMEOUT, own_ip, send, send_with};

const SET: &str = "/tailfeather/key-val/set?key=k&val=1";
const READ: &str = "/tailfeather/key-val/read?key=k";

/// Sends a request with the header `Host: {host}`. Returns the response as text.
fn send_for_host(host: &str, node: SocketAddr, method: &str, target: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(node).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let length = body.len();
    let request = format!(
        "{method} {target} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {length}\r\n\
         Connection: close\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// Returns read and write requests for every API that the node serves.
fn requests(node: &AllDialects) -> Vec<(SocketAddr, &'static str, &'static str, &'static str)> {
    vec![
        (node.native, "GET", "/v1/kv/k", ""),
        (node.native, "GET", "/v1/kv?prefix=", ""),
        (node.native, "PUT", "/v1/kv/stolen", "v"),
        (node.native, "DELETE", "/v1/kv/k", ""),
        (node.native, "POST", "/v1/batch", r#"[{"put":{"key":"stolen","value":"v"}}]"#),
        (node.native, "POST", "/v1/cluster/members", r#"{"peer_url":"127.0.0.1:9"}"#),
        (node.native, "GET", "/metrics", ""),
        (node.native, "GET", "/v1/data/k", ""),
        (node.native, "POST", "/v1/data", r#"{"k":"stolen","v":"v"}"#),
        (node.native, "GET", READ, ""),
        (node.native, "GET", "/tailfeather/key-val/set?key=stolen&val=1", ""),
        (node.native, "GET", "/tailfeather/admin/fly-with-us?url=http://127.0.0.1:9", ""),
        (node.native, "POST", "/tailfeather/key-val/batch", r#"[{"Type":"Del","Key":"k"}]"#),
        (node.hraftd, "GET", "/key/k", ""),
        (node.hraftd, "POST", "/key", r#"{"stolen":"v"}"#),
        (node.hraftd, "POST", "/raft1/key", r#"{"key":"stolen","val":"v"}"#),
        (node.hraftd, "POST", "/join", r#"{"addr":"127.0.0.1:9","id":"n2"}"#),
        (node.raft_example, "GET", "/get?key=k", ""),
        (node.raft_example, "GET", "/set", r#"{"key":"stolen","value":"v"}"#),
        (node.raft_example, "GET", "/del?key=k", ""),
        (node.raft_example, "GET", "/join?followerAddr=127.0.0.1:9&followerId=n2", ""),
        (node.raftexample, "GET", "/k", ""),
        (node.raftexample, "PUT", "/stolen", "v"),
        (node.raftexample, "POST", "/4", "http://127.0.0.1:9"),
    ]
}

#[test]
fn request_of_another_site_is_rejected_by_every_api() {
    let node = AllDialects::start();
    node.write("native", "k", "1");
    for (address, method, target, body) in requests(&node) {
        for header in [
            ("Origin", "http://evil.example"),
            ("Origin", "null"),
            ("Sec-Fetch-Site", "cross-site"),
            ("Sec-Fetch-Site", "same-site"),
        ] {
            let reply = send_with(address, method, target, &[header], body);
            assert_eq!(reply.status, 403, "{method} {target} {header:?}: {}", reply.text());
            assert_eq!(reply.json().unwrap()["code"], "denied");
        }
        // DNS rebinding: the host name of the page resolves to this machine.
        let response = send_for_host("evil.test", address, method, target, body);
        assert!(response.starts_with("HTTP/1.1 403 "), "{method} {target}: {response}");
        assert!(response.contains("REMEX_ALLOW_HOST=evil.test"), "{response}");
    }
    let listed = send(node.native, "GET", "/v1/kv?keys", "").json().unwrap();
    assert_eq!((&listed["count"], &listed["items"][0]["key"]), (&1.into(), &"k".into()));
    let members = send(node.native, "GET", "/v1/cluster/members", "").json().unwrap();
    assert_eq!(members["members"].as_array().unwrap().len(), 1, "{members}");

    // These requests are allowed: from a web page of the node itself, from a user who opens the URL, and from
    // programs without a browser.
    let own = format!("http://{}", node.native);
    for headers in [
        &[("Origin", own.as_str()), ("Sec-Fetch-Site", "same-origin")][..],
        &[("Sec-Fetch-Site", "none")],
        &[("Cookie", "session=1")],
        &[],
    ] {
        assert_eq!(send_with(node.native, "GET", SET, headers, "").status, 202, "{headers:?}");
        assert_eq!(send_with(node.native, "PUT", "/v1/kv/k", headers, "2").status, 200);
    }
}

#[test]
#[ignore = "needs a network interface"]
fn dialects_accept_any_host_name_beyond_loopback() {
    let address = SocketAddr::new(own_ip(), free_address().unwrap().port());
    let mut sandbox = Sandbox::new();
    let listen = address.to_string();
    let arguments = ["serve", "--listen", &listen, "--peer-listen", "127.0.0.1:0"];
    let example = format!("tailfeather,raft-example={}:0", address.ip());
    sandbox.start("node", &[&arguments[..], &["--dialect", &example]].concat());
    wait::until("a node that is ready", || {
        TcpStream::connect(address).ok()?;
        Some(send(address, "GET", "/readyz", "")).filter(|reply| reply.status == 200)
    });
    for (method, target) in [("GET", SET), ("GET", READ), ("PUT", "/v1/kv/a"), ("GET", "/v1/kv/a")]
    {
        let response = send_for_host("kv.example.com", address, method, target, "");
        assert!(response.starts_with("HTTP/1.1 20"), "{method} {target}: {response}");
    }
}

/// A proxy on the same machine sends requests with the host name of its clients.
#[test]
fn host_name_in_the_settings_is_accepted_on_loopback() {
    let mut sandbox = Sandbox::new();
    let port = free_address().unwrap().port();
    let port_text = port.to_string();
    let line = ["as", "raft-example", "--node-id", "n1", "--raft-port"];
    let raft_port = free_address().unwrap().port().to_string();
    let mut command =
        sandbox.command(&[&line[..], &[&raft_port, "--http-port", &port_text]].concat());
    command.env("REMEX_ALLOW_HOST", "kv.example.com");
    sandbox.launch("node", command);
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    wait::until("a write", || {
        TcpStream::connect(address).ok()?;
        let reply = send(address, "POST", "/set", r#"{"key":"x","value":"23"}"#);
        Some(reply).filter(|reply| reply.status == 200)
    });
    let get = |host| send_for_host(host, address, "GET", "/get?key=x", "");
    assert!(get("kv.example.com").contains(r#"{"data":"23"}"#));
    assert!(get("n1").contains(r#"{"data":"23"}"#), "a name without a dot is always accepted");
    assert!(get("other.example.com").starts_with("HTTP/1.1 403 "));
}

#[test]
fn tailfeather_is_served_only_if_the_settings_name_it() {
    let node = DialectNode::alone("hraftd", "n1");
    for (method, target) in [("GET", SET), ("GET", READ), ("POST", "/tailfeather/key-val/batch")] {
        let reply = send(node.native, method, target, "");
        assert_eq!(reply.status, 404, "{target}: {}", reply.text());
        let hint = reply.json().unwrap()["hint"].as_str().unwrap().to_owned();
        assert!(hint.contains("--dialect tailfeather"), "{hint}");
    }
    // A node can serve the API of the store TailFeather on a separate port.
    let node = DialectNode::alone("tailfeather", "n2");
    assert_eq!(
        send(node.dialect, "GET", "/tailfeather/key-val/set?key=k&val={ 'a': 1 }", "").status,
        202
    );
    assert_eq!(send(node.native, "GET", "/v1/kv/k", "").text(), r#"{"a":1}"#);
    assert_eq!(send(node.native, "GET", READ, "").status, 404);
    assert_eq!(send(node.dialect, "GET", "/v1/kv/k", "").status, 404);
}

#[test]
fn tailfeather_can_be_enabled_by_a_variable_or_a_file() {
    let mut sandbox = Sandbox::new();
    std::fs::write(sandbox.path().join("remex.toml"), "dialect = ['tailfeather']\n").unwrap();
    for origin in ["variable", "file"] {
        let address = free_address().unwrap();
        let listen = address.to_string();
        let mut command = sandbox.command(&["serve", "--listen", &listen, "--data-dir", origin]);
        command.env("REMEX_PEER_LISTEN", "127.0.0.1:0");
        match origin {
            "variable" => command.env("REMEX_DIALECT", "tailfeather"),
            _ => command.env("REMEX_CONFIG", "remex.toml"),
        };
        sandbox.launch(origin, command);
        wait::until("a write", || {
            TcpStream::connect(address).ok()?;
            Some(send(address, "GET", SET, "")).filter(|reply| reply.status == 202)
        });
    }
}
