//! Tests of `remex as raft-example`, which runs a node with the command line of the store raft-example.

use std::net::SocketAddr;

use remex_testkit::wait;

use crate::dialects::as_commands::{addresses, assert_printed};
use crate::dialects::{Sandbox, binary, send};

const SET: (&str, &str, &str) = ("POST", "/set", r#"{"key": "x", "value": "23"}"#);
const GET: (&str, &str, &str) = ("GET", "/get?key=x", "");

fn start(sandbox: &mut Sandbox, name: &str, addresses: [SocketAddr; 2]) -> usize {
    start_with(sandbox, name, addresses, &[])
}

/// Starts a node with options of `remex serve`.
fn start_with(
    sandbox: &mut Sandbox,
    name: &str,
    [raft, http]: [SocketAddr; 2],
    options: &[&str],
) -> usize {
    let (raft, http) = (raft.port().to_string(), http.port().to_string());
    let line =
        ["as", "raft-example", "--node-id", name, "--raft-port", &raft, "--http-port", &http];
    sandbox.start(name, &[&line, options].concat())
}

#[test]
fn e1_missing_option_is_reported_with_exit_code_1() {
    let sandbox = Sandbox::new();
    for (words, name) in [
        (&[][..], "--node-id"),
        (&["--node-id=a", "--raft-port", "1", "--http-port", "2"], "--node-id"),
        (&["--node-id", "a", "--http-port", "2"], "--raft-port"),
        (&["--node-id", "a", "--raft-port", "1", "--http-port"], "--http-port"),
    ] {
        let ended = sandbox.run(&[&["as", "raft-example"], words].concat());
        assert_eq!((ended.code, ended.stdout.as_str()), (Some(1), ""), "{words:?}");
        let want = format!(
            "error: Missing required parameter: {name}\nhint: run: {} as raft-example --help\n",
            binary().display()
        );
        assert_eq!(ended.stderr, want);
    }
    assert_eq!(std::fs::read_dir(sandbox.path()).unwrap().count(), 0, "no file is created");
}

/// Runs the commands in the documentation of the store raft-example, and then restarts both nodes.
#[test]
fn e2_e3_e6_e9_documented_commands_work() {
    let sandbox = &mut Sandbox::new();
    let (one, two): ([SocketAddr; 2], [SocketAddr; 2]) = (addresses(), addresses());
    let nodes = [start(sandbox, "node1", one), start(sandbox, "node2", two)];
    // Each node leads its own cluster.
    for (&node, [raft, _]) in nodes.iter().zip([one, two]) {
        sandbox.until(node, raft, ("GET", "/readyz", ""), |reply| reply.status == 200);
    }
    assert_ne!(
        send(one[0], "GET", "/v1/node", "").json().unwrap()["cluster_id"],
        send(two[0], "GET", "/v1/node", "").json().unwrap()["cluster_id"]
    );
    let join = format!("/join?followerAddr=localhost:{}&followerId=node2", two[0].port());
    sandbox.until(nodes[0], one[1], ("GET", &join, ""), |reply| reply.status == 200);
    assert_eq!(send(one[1], SET.0, SET.1, SET.2).status, 200);
    for (&node, [_, http]) in nodes.iter().zip([one, two]) {
        sandbox.until(node, http, GET, |reply| reply.text() == "{\"data\":\"23\"}\n");
    }
    assert!(sandbox.path().join("data/raftnode1").is_dir());
    assert_printed(&sandbox.stderr(nodes[0]), "native: ", 1);

    nodes.iter().for_each(|&node| sandbox.stop(node));
    let nodes = [start(sandbox, "node1", one), start(sandbox, "node2", two)];
    for (&node, [_, http]) in nodes.iter().zip([one, two]) {
        sandbox.until(node, http, GET, |reply| reply.text() == "{\"data\":\"23\"}\n");
        sandbox.until(node, http, SET, |reply| reply.status == 200);
    }
}

/// A node that has lost its data must restart with `--join`, because it does not know the other nodes any more.
#[test]
fn first_node_rejoins_after_its_data_is_lost() {
    let sandbox = &mut Sandbox::new();
    let all: [[SocketAddr; 2]; 3] = std::array::from_fn(|_| addresses());
    let nodes = [0, 1, 2].map(|at| start(sandbox, ["node1", "node2", "node3"][at], all[at]));
    for at in [1, 2] {
        let port = all[at][0].port();
        let join = format!("/join?followerAddr=localhost:{port}&followerId=node{}", at + 1);
        sandbox.until(nodes[0], all[0][1], ("GET", &join, ""), |reply| reply.status == 200);
    }
    // A join also succeeds for a node that has not started yet.
    sandbox.until(nodes[0], all[0][0], ("GET", "/v1/cluster/members", ""), |reply| {
        reply.text().matches(r#""role":"voter""#).count() == 3
    });
    sandbox.until(nodes[0], all[0][1], SET, |reply| reply.status == 200);
    sandbox.stop(nodes[0]);
    std::fs::remove_dir_all(sandbox.path().join("data/raftnode1")).unwrap();
    let other = format!("localhost:{}", all[1][0].port());
    let node = start_with(sandbox, "node1", all[0], &["--join", &other]);
    sandbox.until(node, all[0][1], GET, |reply| reply.text() == "{\"data\":\"23\"}\n");
}

#[test]
fn printed_serve_command_starts_the_same_node() {
    let sandbox = &mut Sandbox::new();
    let [raft, http]: [SocketAddr; 2] = addresses();
    let node = start(sandbox, "node1", [raft, http]);
    sandbox.until(node, http, SET, |reply| reply.status == 200);
    sandbox.stop(node);
    let native = sandbox.native(node);
    let node = sandbox.launch("native", native);
    sandbox.until(node, http, GET, |reply| reply.text() == "{\"data\":\"23\"}\n");
    sandbox.stop(node);

    let (raft, port) = (raft.port().to_string(), http.port().to_string());
    let mut command = sandbox.command(&[
        "as",
        "raft-example",
        "--node-id",
        "node1",
        "--raft-port",
        &raft,
        "--http-port",
        &port,
        "x",
    ]);
    command.env("REMEX_LOG_FORMAT", "json");
    let node = sandbox.launch("json", command);
    sandbox.until(node, http, GET, |reply| reply.status == 200);
    let stderr =
        wait::until("the notes", || Some(sandbox.stderr(node)).filter(|it| it.contains("note: ")));
    let messages: Vec<String> = stderr
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap()["message"].to_string())
        .collect();
    assert!(messages[0].starts_with("\"native: "), "{messages:?}");
    assert_eq!(messages[1], "\"note: raft-example ignores these arguments: x\"");
}
