//! Tests of `remex as tailfeather`, which runs a node with the command line of the store TailFeather.

use std::io::Write;
use std::net::SocketAddr;
use std::process::Stdio;

use remex_testkit::cluster::TEST_TIMEOUT;

use crate::dialects::as_commands::{addresses, assert_printed};
use crate::dialects::{Sandbox, send};

const SET: &str = "/tailfeather/key-val/set?key=ravendb&val=\
                   { 'Url': 'http://live-test.ravendb.net', 'Database': 'Sample' }";
const READ: (&str, &str, &str) = ("GET", "/tailfeather/key-val/read?key=ravendb", "");

const CREATED: &str = "Setup node as the cluster seed, exiting...\n";
const READY: &str = "Ready & processing requests, press ENTER to sop\n";

/// Returns one command line argument that contains several options, as in the documentation of the store TailFeather.
fn line(address: SocketAddr, name: &str) -> String {
    format!("--port={} --DataPath={name} --Name={name}", address.port())
}

fn bootstrap(sandbox: &Sandbox, address: SocketAddr) {
    let port = format!("--port={}", address.port());
    let ended = sandbox.run(&[
        "as",
        "tailfeather",
        &port,
        "--DataPath=One",
        "--Name=One",
        "\u{2013}Bootstrap",
    ]);
    assert_eq!((ended.code, ended.stdout.as_str()), (Some(0), CREATED), "{}", ended.stderr);
    assert_printed(&ended.stderr, "native: ", 1);
}

fn is_sample(reply: &remex_testkit::http::Reply) -> bool {
    reply.status == 200
        && reply.json().unwrap()["Value"]
            == serde_json::json!({"Url": "http://live-test.ravendb.net", "Database": "Sample"})
}

#[test]
fn t2_bootstrap_creates_a_cluster_once_and_exits() {
    let sandbox = &mut Sandbox::new();
    let [address] = addresses();
    bootstrap(sandbox, address);
    let identity = std::fs::read(sandbox.path().join("One/identity")).unwrap();
    bootstrap(sandbox, address);
    assert_eq!(std::fs::read(sandbox.path().join("One/identity")).unwrap(), identity);
    // The node is a cluster of one node.
    let node = sandbox.start("One", &["as", "tailfeather", &line(address, "One")]);
    sandbox.until(node, address, ("GET", SET, ""), |reply| reply.status == 202);
    assert!(is_sample(&send(address, READ.0, READ.1, "")));
    let native = send(address, "GET", "/v1/kv/ravendb", "");
    assert_eq!(native.json().unwrap()["Url"], "http://live-test.ravendb.net");
}

#[test]
fn t2_missing_option_is_reported_with_exit_code_1() {
    let sandbox = Sandbox::new();
    for (words, want) in [
        (&[][..], "-p/--port required option is missing."),
        (&["--port=1", "--Name=x"], "-d/--DataPath required option is missing."),
        (&["--DataPath=x"], "-p/--port required option is missing."),
        (&["--Prot=1"], "Option 'Prot' is unknown."),
    ] {
        let ended = sandbox.run(&[&["as", "tailfeather"], words].concat());
        assert_eq!((ended.code, ended.stdout.as_str()), (Some(1), ""), "{words:?}");
        assert!(ended.stderr.starts_with("error: ") && ended.stderr.contains(want), "{ended:?}");
    }
    assert_eq!(std::fs::read_dir(sandbox.path()).unwrap().count(), 0, "no file is created");
}

#[test]
fn t3_node_without_bootstrap_waits_for_an_invitation() {
    let sandbox = &mut Sandbox::new();
    let [address] = addresses();
    let node = sandbox.start("Two", &["as", "tailfeather", &line(address, "Two")]);
    let flock = ("GET", "/v1/node", "");
    let reply = sandbox.until(node, address, flock, |reply| reply.status == 200);
    assert!(reply.json().unwrap()["cluster_id"].is_null(), "{}", reply.text());
    let reply = send(address, "GET", SET, "");
    assert_eq!(reply.status, 412, "{}", reply.text());
    assert!(sandbox.stderr(node).contains("with --Bootstrap"), "{}", sandbox.stderr(node));
    sandbox.stop(node);
    // A node that waits for an invitation can create its own cluster later, with `-Bootstrap`.
    let port = format!("-p{}", address.port());
    let ended = sandbox.run(&["as", "tailfeather", &port, "-d", "Two", "-n", "Two", "-Bootstrap"]);
    assert_eq!((ended.code, ended.stdout.as_str()), (Some(0), CREATED), "{}", ended.stderr);
    let node = sandbox.start("Two", &["as", "tailfeather", &line(address, "Two")]);
    sandbox.until(node, address, ("GET", SET, ""), |reply| reply.status == 202);
}

#[test]
fn t4_default_name_is_the_host_name_with_the_port() {
    let sandbox = &mut Sandbox::new();
    let [address] = addresses();
    let port = address.port().to_string();
    let node = sandbox.start("x", &["as", "tailfeather", "-p", &port, "-d", "x"]);
    let reply = sandbox.until(node, address, ("GET", "/v1/node", ""), |reply| reply.status == 200);
    let view = reply.json().unwrap();
    let name = view["name"].as_str().unwrap();
    let machine = name.strip_suffix(&format!(":{port}")).unwrap();
    assert!(!machine.is_empty());
    // The client URL of the node contains the host name of this machine, but only if the name resolves to this machine.
    let url = view["client_url"].as_str().unwrap();
    let urls = [format!("http://{machine}:{port}"), format!("http://127.0.0.1:{port}")];
    assert!(urls.iter().any(|known| known == url), "{url}");
}

#[test]
fn t5_node_prints_that_it_is_ready_and_enter_stops_it() {
    let sandbox = &mut Sandbox::new();
    let [address] = addresses();
    bootstrap(sandbox, address);
    let mut command = sandbox.command(&["as", "tailfeather", &line(address, "One")]);
    command.stdin(Stdio::piped());
    let node = sandbox.launch("One", command);
    sandbox.until(node, address, ("GET", SET, ""), |reply| reply.status == 202);
    assert_eq!(sandbox.process(node).logs().stdout().unwrap(), READY);
    assert_printed(&sandbox.stderr(node), "native: ", 1);
    assert!(!sandbox.stderr(node).contains("--Bootstrap"), "{}", sandbox.stderr(node));
    let mut input = sandbox.process(node).take_input().unwrap();
    input.write_all(b"\n").unwrap();
    let status = sandbox.process(node).wait_exit(TEST_TIMEOUT).unwrap();
    assert_eq!(status.code(), Some(0));

    // The end of standard input does not stop the node.
    let mut command = sandbox.command(&["as", "tailfeather", &line(address, "One")]);
    command.stdin(Stdio::piped());
    let node = sandbox.launch("again", command);
    drop(sandbox.process(node).take_input());
    assert!(is_sample(&sandbox.until(node, address, READ, |reply| reply.status == 200)));
    assert_eq!(sandbox.process(node).exit_status().unwrap(), None);
    sandbox.stop(node);
    let native = sandbox.native(node);
    let node = sandbox.launch("native", native);
    assert!(is_sample(&sandbox.until(node, address, READ, |reply| reply.status == 200)));
}

/// Runs the commands in the documentation of the store TailFeather: create a cluster, start three nodes, write a value,
/// invite two nodes.
#[test]
fn t2_t3_t7_t10_t20_documented_commands_create_a_cluster() {
    let sandbox = &mut Sandbox::new();
    let three: [SocketAddr; 3] = addresses();
    let names = ["One", "Two", "Three"];
    bootstrap(sandbox, three[0]);
    let start = |sandbox: &mut Sandbox, at: usize| {
        sandbox.start(names[at], &["as", "tailfeather", &line(three[at], names[at])])
    };
    let nodes: Vec<usize> = (0..3).map(|at| start(sandbox, at)).collect();
    sandbox.until(nodes[0], three[0], ("GET", SET, ""), |reply| reply.status == 202);
    assert!(is_sample(&send(three[0], READ.0, READ.1, "")));
    for at in [1, 2] {
        let target = format!(
            "/tailfeather/admin/fly-with-us?url=http://localhost:{}&name={}",
            three[at].port(),
            names[at]
        );
        sandbox.until(nodes[0], three[0], ("GET", &target, ""), |reply| reply.status == 202);
        sandbox.until(nodes[at], three[at], READ, is_sample);
    }
    let all = |view: &serde_json::Value| view["AllVotingNodes"].as_array().map(Vec::len) == Some(3);
    let flock = ("GET", "/tailfeather/admin/flock", "");
    sandbox.until(nodes[2], three[2], flock, |reply| {
        reply.status == 200 && reply.json().is_ok_and(|view| all(&view))
    });

    // The nodes restart with the same arguments. Two of three are a majority.
    nodes.iter().for_each(|&node| sandbox.stop(node));
    let again: Vec<usize> = [1, 2].map(|at| start(sandbox, at)).to_vec();
    let set = ("GET", "/tailfeather/key-val/set?key=after&val=42", "");
    for (&node, address) in again.iter().zip([three[1], three[2]]) {
        sandbox.until(node, address, READ, is_sample);
        // A follower redirects the client to the leader.
        sandbox.until(node, address, set, |reply| matches!(reply.status, 202 | 302));
    }
}

#[test]
fn t20_node_invited_without_a_name_keeps_its_own_name() {
    let sandbox = &mut Sandbox::new();
    let [one, two]: [SocketAddr; 2] = addresses();
    bootstrap(sandbox, one);
    let first = sandbox.start("One", &["as", "tailfeather", &line(one, "One")]);
    sandbox.until(first, one, ("GET", SET, ""), |reply| reply.status == 202);
    let port = two.port().to_string();
    let invite = format!("/tailfeather/admin/fly-with-us?url=http://localhost:{port}");
    assert_eq!(send(one, "GET", &invite, "").status, 202);

    let second = sandbox.start("Nn", &["as", "tailfeather", "--port", &port, "--DataPath=Nn"]);
    sandbox.until(second, two, READ, is_sample);
    let name = send(two, "GET", "/v1/node", "").json().unwrap()["name"].clone();
    let members = ("GET", "/v1/cluster/members", "");
    sandbox.until(first, one, members, |reply| {
        let view = reply.json().unwrap();
        let members = view["members"].as_array().unwrap();
        let is_second = |member: &serde_json::Value| member["name"] == name;
        members.len() == 2 && members.iter().any(|it| is_second(it) && it["role"] == "voter")
    });
}

/// Starts the node at this address without a name, and waits until it responds.
fn start_unnamed(sandbox: &mut Sandbox, address: SocketAddr) -> usize {
    let port = address.port().to_string();
    let node = sandbox.start(&port, &["as", "tailfeather", "-p", &port, "-d", "unnamed"]);
    sandbox.until(node, address, ("GET", "/livez", ""), |reply| reply.status == 200);
    node
}

#[test]
fn t20_invitation_names_a_node_without_a_name() {
    let sandbox = &mut Sandbox::new();
    let [one, two, three] = addresses();
    bootstrap(sandbox, one);
    let first = sandbox.start("One", &["as", "tailfeather", &line(one, "One")]);
    let third = sandbox.start("Three", &["as", "tailfeather", &line(three, "Three")]);
    let second = start_unnamed(sandbox, two);
    sandbox.until(first, one, ("GET", SET, ""), |reply| reply.status == 202);
    sandbox.until(third, three, READ, |reply| reply.status == 404);
    let invite = |node: SocketAddr, name: &str| {
        let target = format!("/tailfeather/admin/fly-with-us?url=http://{node}&name={name}");
        send(one, "GET", &target, "").status
    };
    let name = || send(two, "GET", "/v1/node", "").json().unwrap()["name"].clone();
    assert_eq!(invite(three, "Other"), 409);
    assert_eq!(invite(two, "One"), 409);
    assert_ne!(name(), "One");
    assert_eq!(invite(two, "Two"), 202);
    assert_eq!(invite(two, "Other"), 409);
    sandbox.until(second, two, READ, |reply| reply.header("remex-served-by") == Some("Two"));

    sandbox.stop(second);
    let second = start_unnamed(sandbox, two);
    sandbox.until(second, two, READ, is_sample);
    assert_eq!(name(), "Two");
}

#[test]
fn t21_fly_away_finds_a_node_by_its_default_name() {
    let sandbox = &mut Sandbox::new();
    let [one, two] = addresses();
    bootstrap(sandbox, one);
    let first = sandbox.start("One", &["as", "tailfeather", &line(one, "One")]);
    start_unnamed(sandbox, two);
    sandbox.until(first, one, ("GET", SET, ""), |reply| reply.status == 202);
    for host in ["localhost", "127.0.0.1"] {
        let name = format!("{host}:{}", two.port());
        let invite = format!("/tailfeather/admin/fly-with-us?url=http://{name}");
        sandbox.until(first, one, ("GET", &invite, ""), |reply| reply.status == 202);
        let away = format!("/tailfeather/admin/fly-away?name={name}");
        for status in [202, 404] {
            sandbox.until(first, one, ("GET", &away, ""), |reply| reply.status == status);
        }
    }
}

#[test]
fn t21_removed_node_waits_and_can_be_invited_again() {
    let sandbox = &mut Sandbox::new();
    let [one, two]: [SocketAddr; 2] = addresses();
    bootstrap(sandbox, one);
    let first = sandbox.start("One", &["as", "tailfeather", &line(one, "One")]);
    let second = sandbox.start("Two", &["as", "tailfeather", &line(two, "Two")]);
    sandbox.until(first, one, ("GET", SET, ""), |reply| reply.status == 202);
    let invite = format!("/tailfeather/admin/fly-with-us?url=http://{two}&name=Two");
    let away = ("GET", "/tailfeather/admin/fly-away?name=Two", "");
    let invited = |sandbox: &mut Sandbox, node| {
        sandbox.until(first, one, ("GET", &invite, ""), |reply| reply.status == 202);
        sandbox.until(node, two, READ, is_sample);
    };
    let node_id = || send(two, "GET", "/v1/node", "").json().unwrap()["id"].clone();
    sandbox.until(second, two, ("GET", "/v1/node", ""), |reply| reply.status == 200);
    invited(sandbox, second);
    let before = node_id();

    // After its removal, the same process can join the cluster again.
    assert_eq!(send(one, away.0, away.1, "").status, 202);
    invited(sandbox, second);
    assert_ne!(node_id(), before, "a node without its old data has a new node id");
    assert!(sandbox.path().join("Two/set-aside").is_dir(), "the old data is in quarantine");

    // The node can also be invited after a restart.
    assert_eq!(send(one, away.0, away.1, "").status, 202);
    let none = |reply: &remex_testkit::http::Reply| {
        reply.status == 404 && reply.json().unwrap()["State"] == "None"
    };
    sandbox.until(second, two, READ, none);
    sandbox.stop(second);
    let second = sandbox.start("again", &["as", "tailfeather", &line(two, "Two")]);
    sandbox.until(second, two, READ, none);
    invited(sandbox, second);
}
