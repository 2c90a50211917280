//! Tests of `remex as hraftd`, which runs a node with the command line of the store hraftd.

use std::net::SocketAddr;

use remex_testkit::cluster::TEST_TIMEOUT;
use serde_json::Value;

use crate::dialects::as_commands::{addresses, assert_printed};
use crate::dialects::{Sandbox, send};

const SET: (&str, &str, &str) = ("POST", "/key", r#"{"user1": "batman"}"#);
const GET: (&str, &str, &str) = ("GET", "/key/user1", "");

/// Starts a node with the flags of hraftd. `join` is the HTTP address of a member.
fn start(
    sandbox: &mut Sandbox,
    id: &str,
    [raft, http]: [SocketAddr; 2],
    join: Option<SocketAddr>,
) -> usize {
    let (raft, http) = (format!("localhost:{}", raft.port()), format!("localhost:{}", http.port()));
    let join = join.map(|first| format!("localhost:{}", first.port())).unwrap_or_default();
    let mut line = vec!["as", "hraftd", "-id", id, "-haddr", &http, "-raddr", &raft];
    if !join.is_empty() {
        line.extend(["-join", &join]);
    }
    sandbox.start(id, &[line.as_slice(), &[id]].concat())
}

fn is_batman(reply: &remex_testkit::http::Reply) -> bool {
    reply.status == 200 && reply.json().unwrap()["user1"] == "batman"
}

#[test]
fn h14_invalid_arguments_have_the_exit_codes_of_hraftd() {
    let sandbox = Sandbox::new();
    for (words, code, want) in [
        (&[][..], 1, "No Raft storage directory specified"),
        (&["-id", "node0"], 1, "No Raft storage directory specified"),
        (&["-port", "1", "d"], 2, "flag provided but not defined: -port\nUsage: hraftd [options]"),
        (&["-id"], 2, "flag needs an argument: -id\n"),
        (&["-inmem=x", "d"], 2, "invalid boolean value \"x\" for -inmem: parse error\n"),
        (&["-haddr", ":12000", "d"], 1, "choose two"),
    ] {
        let ended = sandbox.run(&[&["as", "hraftd"], words].concat());
        assert_eq!((ended.code, ended.stdout.as_str()), (Some(code), ""), "{words:?}");
        assert!(ended.stderr.contains(want), "{}", ended.stderr);
    }
    let help = sandbox.run(&["as", "hraftd", "--help"]);
    assert_eq!((help.code, help.stderr.as_str()), (Some(0), ""));
    assert!(help.stdout.contains("  -raddr string\n"), "{}", help.stdout);
    assert_eq!(std::fs::read_dir(sandbox.path()).unwrap().count(), 0, "no file is created");
}

/// Starts three nodes, two of them with `-join`, and then restarts all with the same arguments.
#[test]
fn h14_nodes_with_join_become_members_and_restart_as_members() {
    let sandbox = &mut Sandbox::new();
    let all: [[SocketAddr; 2]; 3] = std::array::from_fn(|_| addresses());
    let ids = ["node0", "node1", "node2"];
    let first = all[0][1];
    let start_all = |sandbox: &mut Sandbox| {
        let join = [None, Some(first), Some(first)];
        [2, 0, 1].map(|at| (at, start(sandbox, ids[at], all[at], join[at])))
    };
    let nodes = start_all(sandbox);
    sandbox.until(nodes[1].1, first, SET, |reply| reply.status == 200);
    let followers = |reply: &remex_testkit::http::Reply| {
        let view = reply.json().unwrap_or(Value::Null);
        view["followers"].as_array().map_or(0, Vec::len)
    };
    for (at, node) in nodes {
        sandbox.until(node, all[at][1], GET, is_batman);
        let status = ("GET", "/status", "");
        sandbox.until(node, all[at][1], status, |reply| followers(reply) == 2);
        let times = usize::from(at != 0);
        assert_printed(&sandbox.stderr(node), "native: ", 1);
        assert_printed(&sandbox.stderr(node), "then: curl ", times);
    }
    nodes.iter().for_each(|&(_, node)| sandbox.stop(node));
    let members = |address| send(address, "GET", "/v1/cluster/members", "").json().unwrap();
    let nodes = start_all(sandbox);
    for (at, node) in nodes {
        sandbox.until(node, all[at][1], SET, |reply| reply.status == 200);
        sandbox.until(node, all[at][1], GET, is_batman);
    }
    let ids: Vec<String> = members(all[0][0])["members"]
        .as_array()
        .unwrap()
        .iter()
        .map(|member| member["name"].as_str().unwrap().to_owned())
        .collect();
    assert_eq!(ids.len(), 3, "every node is one member: {ids:?}");
}

/// A node that has lost its data must restart with `-join`, because it does not know the other nodes any more.
#[test]
fn h14_first_node_rejoins_after_its_data_is_lost() {
    let sandbox = &mut Sandbox::new();
    let all: [[SocketAddr; 2]; 3] = std::array::from_fn(|_| addresses());
    let (first, second) = (all[0][1], all[1][1]);
    let node0 = start(sandbox, "node0", all[0], None);
    let node1 = start(sandbox, "node1", all[1], Some(first));
    let node2 = start(sandbox, "node2", all[2], Some(first));
    sandbox.until(node0, first, SET, |reply| reply.status == 200);
    let voters = |reply: &remex_testkit::http::Reply| {
        reply.json().is_ok_and(|view| view["quorum"]["voters"] == 3)
    };
    for (node, [raft, _]) in [(node1, all[1]), (node2, all[2])] {
        sandbox.until(node, raft, ("GET", "/v1/cluster", ""), voters);
    }
    sandbox.stop(node0);
    std::fs::remove_dir_all(sandbox.path().join("node0")).unwrap();
    let node0 = start(sandbox, "node0", all[0], Some(second));
    sandbox.until(node0, first, GET, is_batman);
}

/// Two nodes have created their own clusters, and one of them has written a key. Only the node without keys can join
/// another cluster.
#[test]
fn h14_node_with_its_own_keys_does_not_join() {
    let sandbox = &mut Sandbox::new();
    let all: [[SocketAddr; 2]; 3] = std::array::from_fn(|_| addresses());
    let [first, empty, full] = all.map(|[_, http]| http);
    let node0 = start(sandbox, "node0", all[0], None);
    sandbox.until(node0, first, SET, |reply| reply.status == 200);
    let alone = [1, 2].map(|at| start(sandbox, ["", "node1", "node2"][at], all[at], None));
    let own = ("POST", "/key", r#"{"own": "key"}"#);
    sandbox.until(alone[1], full, own, |reply| reply.status == 200);
    let leads = |reply: &remex_testkit::http::Reply| {
        reply.json().is_ok_and(|view| view["leader"]["id"] == "node1")
    };
    sandbox.until(alone[0], empty, ("GET", "/status", ""), leads);
    alone.iter().for_each(|&node| sandbox.stop(node));

    let node1 = start(sandbox, "node1", all[1], Some(first));
    sandbox.until(node1, empty, GET, is_batman);

    let node2 = start(sandbox, "node2", all[2], Some(first));
    let process = sandbox.process(node2);
    let status = process.wait_exit(TEST_TIMEOUT).unwrap();
    let stderr = sandbox.stderr(node2);
    assert_eq!(status.code(), Some(9), "{stderr}");
    assert!(stderr.contains("start it with an empty <raft-data-path> and -join"), "{stderr}");

    // A member can start while the node in `-join` is down.
    sandbox.stop(node1);
    sandbox.stop(node0);
    let node1 = start(sandbox, "node1", all[1], Some(first));
    sandbox.until(node1, empty, ("GET", "/status", ""), |reply| reply.status == 200);
    let node0 = start(sandbox, "node0", all[0], None);
    sandbox.until(node1, empty, SET, |reply| reply.status == 200);
    sandbox.until(node0, first, GET, is_batman);
}

#[test]
fn h14_default_id_is_the_raft_address_and_inmem_has_no_effect() {
    let sandbox = &mut Sandbox::new();
    let [raft, http]: [SocketAddr; 2] = addresses();
    let (raft_text, http_text) = (raft.to_string(), http.to_string());
    let line = ["as", "hraftd", "-inmem", "-haddr", &http_text, "--raddr", &raft_text, "./store"];
    let node = sandbox.start("node", &line);
    sandbox.until(node, http, SET, |reply| reply.status == 200);
    let view = send(raft, "GET", "/v1/node", "").json().unwrap();
    assert_eq!(view["name"], raft_text.as_str());
    assert_printed(&sandbox.stderr(node), "note: -inmem has no effect", 1);
    sandbox.stop(node);
    let node = sandbox.start("node", &line);
    sandbox.until(node, http, GET, is_batman);
    sandbox.stop(node);
    let native = sandbox.native(node);
    let node = sandbox.launch("native", native);
    sandbox.until(node, http, GET, is_batman);
}
