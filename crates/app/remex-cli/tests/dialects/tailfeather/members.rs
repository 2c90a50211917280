//! Requests that list, add and remove members.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};

use remex_testkit::cluster::{TEST_TIMEOUT, ports};
use remex_testkit::http::HttpClient;
use remex_testkit::wait;
use serde_json::{Value, json};

use super::{DOCUMENT, error, follow, read, set, sorted, value};
use crate::dialects::{Sandbox, cluster, send};

fn flock(node: SocketAddr) -> Value {
    let reply = send(node, "GET", "/tailfeather/admin/flock", "");
    assert_eq!(reply.status, 200);
    reply.json().unwrap()
}

fn names(flock: &Value, kind: &str) -> Vec<String> {
    let nodes = flock[kind].as_array().unwrap();
    nodes.iter().map(|node| node["Name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn t3_waiting_node_serves_requests_and_creates_no_cluster() {
    let mut cluster = cluster(1);
    let waiting = cluster.add(&["--wait"]).unwrap();
    cluster.node(waiting).start().unwrap();
    cluster.node(waiting).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    let node = cluster.nodes()[waiting].address();
    let reply = read(node, "ravendb");
    assert_eq!(reply.status, 404);
    assert_eq!(reply.json().unwrap(), json!({"State": "None", "Key": "ravendb", "Missing": true}));
    assert_eq!(error(&set(node, "a", "1"), 412), "No current leader, try again later");
    let flock = send(node, "GET", "/tailfeather/admin/flock", "").json().unwrap();
    assert_eq!((&flock["CurrentLeader"], &flock["AllVotingNodes"]), (&Value::Null, &json!([])));
}

/// Sends all documented requests.
#[test]
fn t20_documented_requests_create_a_cluster_of_three_nodes() {
    let mut cluster = cluster(1);
    let one = cluster.nodes()[0].address();
    let mut others = Vec::new();
    for _ in 0..2 {
        let node = cluster.add(&["--wait"]).unwrap();
        cluster.node(node).start().unwrap();
        cluster.node(node).wait_reply("/livez", |reply| reply.status == 200).unwrap();
        others.push((cluster.nodes()[node].name().to_owned(), cluster.nodes()[node].address()));
    }
    assert_eq!(send(one, "GET", DOCUMENT, "").status, 202);
    assert_eq!(value(one, "ravendb")["Database"], "Sample");
    for (name, node) in &others {
        assert_eq!(read(*node, "ravendb").status, 404, "a waiting node has no keys");
        let invite = format!("/tailfeather/admin/fly-with-us?url=http://{node}&name={name}");
        let reply = send(one, "GET", &invite, "");
        assert_eq!((reply.status, reply.body.len()), (202, 0), "{}", reply.text());
        let reply = wait::until("the value on the new node", || {
            Some(read(*node, "ravendb")).filter(|reply| reply.status == 200)
        });
        let body = reply.json().unwrap();
        assert_eq!(
            (&body["State"], &body["Value"]["Database"]),
            (&json!("Follower"), &json!("Sample"))
        );
        let again = send(one, "GET", &invite, "");
        assert_eq!(again.status, 202, "a repeated invitation succeeds: {}", again.text());
    }
    assert_eq!(names(&flock(one), "AllVotingNodes"), ["n1", "n2", "n3"]);
    // A node that is invited without a name keeps its own name.
    let fourth = cluster.add(&["--wait"]).unwrap();
    cluster.node(fourth).start().unwrap();
    cluster.node(fourth).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    let url = cluster.nodes()[fourth].address();
    let (leader, _) = sorted(&cluster);
    let reply =
        send(leader, "GET", &format!("/tailfeather/admin/fly-with-us?url=http://{url}"), "");
    assert_eq!(reply.status, 202, "{}", reply.text());
    assert_eq!(names(&flock(leader), "AllVotingNodes"), ["n1", "n2", "n3", "n4"]);
}

#[test]
fn t20_node_can_be_invited_before_it_runs() {
    let cluster = cluster(1);
    let one = cluster.nodes()[0].address();
    assert_eq!(set(one, "k", "1").status, 202);
    let later = ports::free_address().unwrap();
    let invite = format!("/tailfeather/admin/fly-with-us?url=http://{later}&name=Later");
    let reply = send(one, "GET", &invite, "");
    assert_eq!(reply.status, 202, "{}", reply.text());
    assert_eq!(names(&flock(one), "PromotableNodes"), ["Later"]);
    assert_eq!(set(one, "k", "2").status, 202, "the cluster does not need the pending member");
    let mut sandbox = Sandbox::new();
    sandbox.start(
        "later",
        &[
            "serve",
            "--wait",
            "--single-port",
            "--name",
            "Later",
            "--data-dir",
            "later",
            "--dialect",
            "tailfeather",
            "--listen",
            &later.to_string(),
        ],
    );
    wait::until("the value on the late node", || {
        let reply =
            HttpClient::new(later, TEST_TIMEOUT).get("/tailfeather/key-val/read?key=k").ok()?;
        (reply.status == 200).then_some(reply)
    });
    wait::until("the vote of the late node", || {
        let reply = send(one, "GET", "/tailfeather/admin/flock", "");
        (names(&reply.json().unwrap(), "AllVotingNodes") == ["Later", "n1"]).then_some(reply)
    });
    assert_eq!(value(later, "k"), 2);
    sandbox.process(0).kill().unwrap();
}

#[test]
fn t20_invalid_invitation_is_rejected() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    for (query, expected) in [
        ("", "`url` is missing"),
        ("url=localhost&name=Two", "HOST:PORT"),
        ("url=https://localhost:9078", "TLS"),
        ("url=http://nowhere.invalid:9078&name=Two", "cannot be found"),
    ] {
        let reply = send(node, "GET", &format!("/tailfeather/admin/fly-with-us?{query}"), "");
        assert!(error(&reply, 400).contains(expected), "{query}");
    }
    // Another HTTP server runs at the first address. The second address accepts connections and never responds.
    let [other, silent] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = [&other, &silent].map(|listener| listener.local_addr().unwrap());
    let other = std::thread::spawn(move || {
        let (mut stream, _) = other.accept().unwrap();
        BufReader::new(&stream).read_line(&mut String::new()).unwrap();
        stream.write_all(b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n").unwrap();
    });
    for address in addresses {
        let invite = format!("/tailfeather/admin/fly-with-us?url=http://{address}&name=Two");
        let reply = send(node, "GET", &invite, "");
        assert!(reply.status >= 400, "{address}: {}", reply.status);
    }
    other.join().unwrap();
    assert_eq!(names(&flock(node), "PromotableNodes"), [""; 0]);
    assert_eq!(names(&flock(node), "AllVotingNodes"), ["n1"]);
}

#[test]
fn t21_fly_away_removes_a_member() {
    let cluster = cluster(3);
    let (leader, others) = sorted(&cluster);
    let name = flock(others[0])["AllVotingNodes"]
        .as_array()
        .unwrap()
        .iter()
        .find(|node| node["Uri"] == format!("http://{}", others[0]))
        .unwrap()["Name"]
        .clone();
    let target = format!("/tailfeather/admin/fly-away?name={}", name.as_str().unwrap());
    // A follower redirects the request.
    let reply = follow(&send(others[1], "GET", &target, ""), "GET", "");
    assert_eq!((reply.status, reply.body.len()), (202, 0), "{}", reply.text());
    let left = names(&flock(leader), "AllVotingNodes");
    assert_eq!(left.len(), 2);
    assert!(!left.iter().any(|left| name == left.as_str()));
    assert_eq!(set(leader, "k", "1").status, 202);
    let text = error(&send(leader, "GET", "/tailfeather/admin/fly-away?name=nobody", ""), 404);
    assert!(text.contains("nobody"), "{text}");
}

#[test]
fn t14_operation_without_a_type_is_an_add() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    let batch = "/tailfeather/key-val/batch?_=1734424101";
    assert_eq!(send(node, "POST", batch, r#"[{"Key":"a","Value":1}]"#).status, 202);
    assert_eq!(value(node, "a"), 1);
    let set = "/tailfeather/key-val/set?key=b&val=2&cache=false";
    assert_eq!(send(node, "GET", set, "").status, 202);
    assert_eq!(value(node, "b"), 2);
}

#[test]
fn t22_flock_lists_the_members_and_the_leader() {
    let cluster = cluster(3);
    let (leader, others) = sorted(&cluster);
    assert_eq!(set(leader, "k", "1").status, 202);
    let of_leader = flock(leader);
    assert_eq!(of_leader["State"], "Leader");
    for key in [
        "CurrentLeader",
        "CurrentTerm",
        "State",
        "CommitIndex",
        "AllVotingNodes",
        "PromotableNodes",
        "NonVotingNodes",
    ] {
        assert!(of_leader.get(key).is_some(), "{key}");
    }
    let of_other = flock(others[0]);
    assert_eq!(
        (&of_other["State"], &of_other["CurrentLeader"]),
        (&json!("Follower"), &of_leader["CurrentLeader"])
    );
    assert_eq!(of_other["CurrentTerm"], of_leader["CurrentTerm"]);
    assert!(of_leader["CommitIndex"].as_u64().unwrap() > 0);
    let leading = of_leader["AllVotingNodes"]
        .as_array()
        .unwrap()
        .iter()
        .find(|node| node["Name"] == of_leader["CurrentLeader"])
        .unwrap()
        .clone();
    assert_eq!(leading["Uri"], format!("http://{leader}"));
    assert_eq!(send(leader, "HEAD", "/tailfeather/admin/flock", "").status, 200);
}
