//! Tests of the API of the store TailFeather.

mod client;
mod leader;
mod members;
mod paths;
mod read;
mod set;
mod write;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;

use remex_testkit::cluster::{Cluster, TEST_TIMEOUT};
use remex_testkit::http::Reply;
use serde_json::Value;

use crate::dialects::send;

/// A request from the documentation of the store TailFeather. Its spaces and braces are not valid
/// in a URL.
const DOCUMENT: &str = "/tailfeather/key-val/set?key=ravendb&val={ 'Url': 'http://live-test.ravendb.net', 'Database': 'Sample' }";

fn set(node: SocketAddr, key: &str, val: &str) -> Reply {
    send(node, "GET", &format!("/tailfeather/key-val/set?key={key}&val={val}"), "")
}

fn read(node: SocketAddr, key: &str) -> Reply {
    send(node, "GET", &format!("/tailfeather/key-val/read?key={key}"), "")
}

/// Returns the newest value of a key, which must exist.
#[track_caller]
fn value(node: SocketAddr, key: &str) -> Value {
    let reply = read(node, &format!("{key}&mode=quorum"));
    assert_eq!(reply.status, 200, "{key}: {}", reply.text());
    reply.json().unwrap()["Value"].clone()
}

/// Checks the status of an error response, and returns its text.
#[track_caller]
fn error(reply: &Reply, status: u16) -> String {
    assert_eq!(reply.status, status, "{}", reply.text());
    assert_eq!(reply.header("content-type"), Some("application/json; charset=utf-8"));
    reply.json().unwrap()["Error"].as_str().unwrap().to_owned()
}

/// Returns the address of the leader and the addresses of the other nodes.
fn sorted(cluster: &Cluster) -> (SocketAddr, Vec<SocketAddr>) {
    let leader = cluster.wait_leader().unwrap();
    let (leading, others): (Vec<_>, Vec<_>) =
        cluster.nodes().iter().enumerate().partition(|(number, _)| *number == leader);
    (leading[0].1.address(), others.into_iter().map(|(_, node)| node.address()).collect())
}

/// Follows a redirect as `curl -L` does: with GET after 302, and with the same method after 307.
fn follow(reply: &Reply, method: &str, body: &str) -> Reply {
    let location = reply.header("location").unwrap().strip_prefix("http://").unwrap();
    let (address, target) = location.split_at(location.find('/').unwrap());
    let node = address.parse().unwrap();
    match reply.status {
        302 => send(node, if method == "HEAD" { method } else { "GET" }, target, ""),
        307 => send(node, method, target, body),
        other => panic!("{other} is not a redirect: {}", reply.text()),
    }
}

/// Sends text in several parts, and reads until the node closes the connection.
fn raw(node: SocketAddr, pieces: &[&str]) -> String {
    let mut stream = TcpStream::connect(node).unwrap();
    stream.set_nodelay(true).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    for piece in pieces {
        stream.write_all(piece.as_bytes()).unwrap();
        thread::yield_now();
    }
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}
