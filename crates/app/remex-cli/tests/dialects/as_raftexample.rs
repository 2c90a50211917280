//! Tests of `remex as raftexample`, which runs a node with the command line of the store raftexample.

use std::net::SocketAddr;

use crate::dialects::as_commands::{addresses, assert_printed};
use crate::dialects::{Sandbox, send};

/// The addresses of the nodes in a Procfile.
struct Procfile {
    peers: Vec<SocketAddr>,
    clients: Vec<SocketAddr>,
}

impl Procfile {
    fn new(nodes: usize) -> Self {
        let some = || (0..nodes).map(|_| addresses::<1>()[0]).collect();
        Self { peers: some(), clients: some() }
    }

    /// Starts node `id` with the first `known` nodes in `--cluster`.
    fn start(&self, sandbox: &mut Sandbox, id: usize, known: usize, more: &[&str]) -> usize {
        let urls: Vec<String> =
            self.peers[..known].iter().map(|address| format!("http://{address}")).collect();
        let (text, cluster) = (id.to_string(), urls.join(","));
        let port = self.clients[id - 1].port().to_string();
        let line = ["as", "raftexample", "--id", &text, "--cluster", &cluster, "--port", &port];
        sandbox.start(&format!("raftexample{id}"), &[&line, more].concat())
    }

    fn client(&self, id: usize) -> SocketAddr {
        self.clients[id - 1]
    }
}

#[test]
fn r8_invalid_arguments_have_the_exit_codes_of_the_program() {
    let sandbox = Sandbox::new();
    for (words, code, want) in [
        (
            &["--id", "4", "--cluster", "http://a:1,http://a:2"][..],
            1,
            "-id 4 is not one of the 2 nodes",
        ),
        (&["--id", "x"], 2, "invalid value \"x\" for flag -id: parse error\nUsage of raftexample:"),
        (&["--cluster", "a:1"], 1, "-cluster: 'a:1' is invalid: a URL must be"),
    ] {
        let ended = sandbox.run(&[&["as", "raftexample"], words].concat());
        assert_eq!((ended.code, ended.stdout.as_str()), (Some(code), ""), "{words:?}");
        assert!(ended.stderr.contains(want), "{}", ended.stderr);
    }
}

#[test]
fn r8_single_node_serves_at_once_and_uses_the_documented_directories() {
    let sandbox = &mut Sandbox::new();
    let procfile = Procfile::new(1);
    let node = procfile.start(sandbox, 1, 1, &[]);
    let put = ("PUT", "/my-key", "hello");
    sandbox.until(node, procfile.client(1), put, |reply| reply.status == 204);
    assert_eq!(send(procfile.client(1), "GET", "/my-key", "").text(), "hello");
    for folder in ["raftexample-1", "raftexample-1-snap"] {
        assert!(sandbox.path().join(folder).is_dir(), "{folder}");
    }
    assert_printed(&sandbox.stderr(node), "native: ", 1);
    sandbox.stop(node);
    let node = procfile.start(sandbox, 1, 1, &[]);
    let get = ("GET", "/my-key", "");
    sandbox.until(node, procfile.client(1), get, |reply| reply.text() == "hello");
    sandbox.stop(node);
    // The printed command of remex serve starts the same node.
    let native = sandbox.native(node);
    let node = sandbox.launch("native", native);
    sandbox.until(node, procfile.client(1), get, |reply| reply.text() == "hello");
}

#[test]
fn r9_r10_restarted_node_catches_up() {
    let sandbox = &mut Sandbox::new();
    let procfile = Procfile::new(3);
    let nodes: Vec<usize> = (1..=3).map(|id| procfile.start(sandbox, id, 3, &[])).collect();
    let put = |value| ("PUT", "/key", value);
    sandbox.until(nodes[0], procfile.client(1), put("foo"), |reply| reply.status == 204);
    let get = ("GET", "/key", "");
    for id in 1..=3 {
        sandbox.until(nodes[id - 1], procfile.client(id), get, |reply| reply.text() == "foo");
    }
    // With three voters, the cluster tolerates the loss of a node.
    let members = ("GET", "/v1/cluster/members", "");
    sandbox.until(nodes[0], procfile.peers[0], members, |reply| {
        let view = reply.json().unwrap();
        let roles = view["members"].as_array().into_iter().flatten().map(|one| &one["role"]);
        roles.filter(|role| *role == "voter").count() == 3
    });
    sandbox.process(nodes[1]).kill().unwrap();
    sandbox.until(nodes[0], procfile.client(1), put("bar"), |reply| reply.status == 204);
    sandbox.until(nodes[2], procfile.client(3), get, |reply| reply.text() == "bar");
    let second = procfile.start(sandbox, 2, 3, &[]);
    sandbox.until(second, procfile.client(2), get, |reply| reply.text() == "bar");
}

/// Adds node 4 with the request `POST /4` before it starts, and node 5 with `POST /5` after it has started.
#[test]
fn r5_r8_nodes_can_be_added_before_and_after_their_start() {
    let sandbox = &mut Sandbox::new();
    let procfile = Procfile::new(5);
    let nodes: Vec<usize> = (1..=3).map(|id| procfile.start(sandbox, id, 3, &[])).collect();
    let put = ("PUT", "/key", "before");
    sandbox.until(nodes[0], procfile.client(1), put, |reply| reply.status == 204);
    let url = |id: usize| format!("http://{}", procfile.peers[id - 1]);
    sandbox
        .until(nodes[0], procfile.client(1), ("POST", "/4", &url(4)), |reply| reply.status == 204);
    let fourth = procfile.start(sandbox, 4, 4, &["--join"]);
    let get = ("GET", "/key", "");
    sandbox.until(fourth, procfile.client(4), get, |reply| reply.text() == "before");

    let fifth = procfile.start(sandbox, 5, 5, &["--join"]);
    let node = ("GET", "/v1/node", "");
    let reply = sandbox.until(fifth, procfile.peers[4], node, |reply| reply.status == 200);
    assert!(reply.json().unwrap()["cluster_id"].is_null(), "{}", reply.text());
    sandbox
        .until(nodes[2], procfile.client(3), ("POST", "/5", &url(5)), |reply| reply.status == 204);
    sandbox.until(fifth, procfile.client(5), get, |reply| reply.text() == "before");
    // The added node can restart with the same arguments.
    sandbox.stop(fourth);
    let fourth = procfile.start(sandbox, 4, 4, &["--join"]);
    sandbox
        .until(fourth, procfile.client(4), ("PUT", "/key", "after"), |reply| reply.status == 204);
}

/// The original raftexample permanently rejects the id of a removed node. Remex accepts the id again.
#[test]
fn r6_removed_node_can_be_added_again() {
    let sandbox = &mut Sandbox::new();
    let procfile = Procfile::new(3);
    let nodes: Vec<usize> = (1..=3).map(|id| procfile.start(sandbox, id, 3, &[])).collect();
    let put = ("PUT", "/key", "before");
    sandbox.until(nodes[0], procfile.client(1), put, |reply| reply.status == 204);
    sandbox.until(nodes[2], procfile.client(3), ("GET", "/key", ""), |reply| reply.status == 200);
    sandbox.until(nodes[0], procfile.client(1), ("DELETE", "/3", ""), |reply| reply.status == 204);
    let status = sandbox.process(nodes[2]).wait_exit(remex_testkit::cluster::TEST_TIMEOUT).unwrap();
    assert_eq!(status.code(), Some(9));
    // The message must name the option `--join` of the store raftexample, not an option of `remex serve`.
    let stderr = sandbox.stderr(nodes[2]);
    assert!(stderr.contains("start it with --join and add it"), "{stderr}");

    let url = format!("http://{}", procfile.peers[2]);
    sandbox.until(nodes[0], procfile.client(1), ("POST", "/3", &url), |reply| reply.status == 204);
    let third = procfile.start(sandbox, 3, 3, &["--join"]);
    sandbox.until(third, procfile.client(3), ("GET", "/key", ""), |reply| reply.text() == "before");
}
