//! Tests of `remex as`, which starts a node with the command line of another store. The tests cover limits, additional
//! options of `remex serve`, and the option names in error messages.

use std::fs;
use std::net::SocketAddr;

use remex_model::Limits;
use remex_testkit::wait;

use crate::dialects::as_commands::addresses;
use crate::dialects::{Sandbox, send};

/// Returns the largest key and the largest value. A line feed needs two bytes in JSON.
fn largest() -> (String, String) {
    ("k".repeat(Limits::KEY_CHARS_CEILING), "\n".repeat(Limits::VALUE_BYTES_CEILING))
}

fn ports<const N: usize>(addresses: [SocketAddr; N]) -> [String; N] {
    addresses.map(|address| address.port().to_string())
}

#[test]
fn e6_raft_example_accepts_the_largest_key_and_value() {
    let sandbox = &mut Sandbox::new();
    let all: [[SocketAddr; 2]; 2] = [addresses(), addresses()];
    let nodes = [0, 1].map(|at| {
        let ([raft, http], id) = (ports(all[at]), format!("node{at}"));
        let line =
            ["as", "raft-example", "--node-id", &id, "--raft-port", &raft, "--http-port", &http];
        sandbox.start(&id, &line)
    });
    sandbox.until(nodes[1], all[1][0], ("GET", "/readyz", ""), |reply| reply.status == 200);
    let join = format!("/join?followerAddr=localhost:{}&followerId=node1", all[1][0].port());
    sandbox.until(nodes[0], all[0][1], ("GET", &join, ""), |reply| reply.status == 200);
    let (key, value) = largest();
    let body = serde_json::json!({"key": key, "value": value}).to_string();
    for at in [0, 1] {
        let reply = send(all[at][1], "POST", "/set", &body);
        assert_eq!(reply.status, 200, "{}", reply.text());
    }
    let (get, want) = (format!("/get?key={key}"), serde_json::json!({"data": value}));
    for at in [0, 1] {
        sandbox.until(nodes[at], all[at][1], ("GET", &get, ""), |reply| {
            reply.status == 200 && reply.json().unwrap() == want
        });
    }
}

#[test]
fn h10_hraftd_accepts_the_largest_key_and_value() {
    let sandbox = &mut Sandbox::new();
    let [raft, http]: [SocketAddr; 2] = addresses();
    let (raddr, haddr) = (raft.to_string(), http.to_string());
    let node = sandbox.start("node", &["as", "hraftd", "-raddr", &raddr, "-haddr", &haddr, "./d"]);
    let (key, value) = largest();
    let pair = serde_json::json!({ key.as_str(): value });
    sandbox.until(node, http, ("POST", "/key", &pair.to_string()), |reply| reply.status == 200);
    let reply = send(http, "GET", &format!("/key/{key}"), "");
    assert_eq!(reply.json().unwrap(), pair);
}

#[test]
fn r1_raftexample_accepts_the_largest_key_and_value() {
    let sandbox = &mut Sandbox::new();
    let [peer, http]: [SocketAddr; 2] = addresses();
    let (cluster, port) = (format!("http://{peer}"), http.port().to_string());
    let line = ["as", "raftexample", "--cluster", &cluster, "--port", &port];
    let node = sandbox.start("node", &line);
    let (key, value) = largest();
    let target = format!("/{key}");
    sandbox.until(node, http, ("PUT", &target, &value), |reply| reply.status == 204);
    assert!(send(http, "GET", &target, "").text() == value);
}

/// Writes the cluster file of one node, and returns its command line.
fn raft(sandbox: &Sandbox, [rpc, api]: [SocketAddr; 2]) -> Vec<String> {
    let node = serde_json::json!([{
        "node_id": "node-1", "rpc_url": rpc.to_string(), "api_url": api.to_string()
    }]);
    fs::write(sandbox.path().join("cluster.json"), node.to_string()).unwrap();
    let line = format!(
        "as raft --id=node-1 --api-port={} --rpc-port={} --log-entry-path=log \
         --log-metadata-path=metadata --raft-state-path=state --snapshot-path=snapshot \
         --cluster-config-path=cluster.json",
        api.port(),
        rpc.port()
    );
    line.split_whitespace().map(str::to_owned).collect()
}

fn words(line: &[String]) -> Vec<&str> {
    line.iter().map(String::as_str).collect()
}

#[test]
fn u1_raft_accepts_the_largest_key_and_value_unless_an_option_limits_them() {
    let sandbox = &mut Sandbox::new();
    let all: [SocketAddr; 2] = addresses();
    let api = all[1];
    let line = raft(sandbox, all);
    let node = sandbox.start("node", &words(&line));
    let (key, value) = largest();
    let body = serde_json::json!({"k": key, "v": value}).to_string();
    sandbox.until(node, api, ("POST", "/v1/data", &body), |reply| reply.status == 200);
    assert!(send(api, "GET", &format!("/v1/data/{key}"), "").text() == body);
    sandbox.stop(node);

    // `remex as raft` also accepts the options of `remex serve`, and environment variables. They
    // set only the first limits of a cluster, so the node needs a new data directory.
    let sandbox = &mut Sandbox::new();
    let line = raft(sandbox, all);
    let more = ["--max-value-bytes", "20KiB", "--log-format=json"];
    let mut command = sandbox.command(&[words(&line), more.to_vec()].concat());
    command.env("REMEX_MAX_KEY_CHARS", "200");
    let node = sandbox.launch("limited", command);
    let put = |key: usize, value: usize| {
        serde_json::json!({"k": "k".repeat(key), "v": "v".repeat(value)}).to_string()
    };
    let fits = put(200, 20 * 1024);
    sandbox.until(node, api, ("POST", "/v1/data", &fits), |reply| reply.status == 200);
    for (body, status) in [(put(201, 1), 400), (put(1, 20 * 1024 + 1), 413)] {
        assert_eq!(send(api, "POST", "/v1/data", &body).status, status);
    }
    let lines =
        wait::until("the first line", || Some(sandbox.stderr(node)).filter(|it| !it.is_empty()));
    assert!(lines.lines().all(|line| line.starts_with('{')), "{lines}");
    assert!(lines.contains("--max-value-bytes 20KiB --log-format json"), "{lines}");
}

#[test]
fn t1_tailfeather_has_its_documented_limits_unless_an_option_changes_them() {
    let sandbox = &mut Sandbox::new();
    let [address] = addresses();
    let port = format!("--port={}", address.port());
    let line = ["as", "tailfeather", &port, "--DataPath=One", "--Name=One"];
    assert_eq!(sandbox.run(&[&line[..], &["--Bootstrap"]].concat()).code, Some(0));
    let set = |key: usize, value: usize| {
        let (key, value) = ("k".repeat(key), "v".repeat(value));
        format!("/tailfeather/key-val/set?key={key}&val={value}")
    };
    // The limit for a value includes the quotes of the JSON string.
    let node = sandbox.start("One", &line);
    let fits = set(128, 16 * 1024 - 2);
    sandbox.until(node, address, ("GET", &fits, ""), |reply| reply.status == 202);
    for target in [set(129, 1), set(1, 16 * 1024 - 1)] {
        assert_eq!(send(address, "GET", &target, "").status, 400);
    }
    sandbox.stop(node);
    // Options set only the first limits of a cluster.
    let sandbox = &mut Sandbox::new();
    assert_eq!(sandbox.run(&[&line[..], &["--Bootstrap"]].concat()).code, Some(0));
    let node = sandbox.start("again", &[&line[..], &["--max-value-bytes", "20KiB"]].concat());
    let more = set(1, 20 * 1024 - 2);
    sandbox.until(node, address, ("GET", &more, ""), |reply| reply.status == 202);
}

#[test]
fn c7_messages_have_the_options_of_the_imitated_program() {
    let sandbox = &mut Sandbox::new();
    let [raft, http]: [SocketAddr; 2] = addresses();
    let taken = std::net::TcpListener::bind(("0.0.0.0", http.port())).unwrap();
    let [raft_port, http_port] = ports([raft, http]);
    let (cluster, raddr) = (format!("http://{raft}"), raft.to_string());
    let haddr = format!(":{http_port}");
    for (line, option) in [
        (
            &[
                "raft-example",
                "--node-id",
                "a",
                "--raft-port",
                &raft_port,
                "--http-port",
                &http_port,
            ][..],
            "--http-port",
        ),
        (&["hraftd", "-raddr", &raddr, "-haddr", &haddr, "d"], "-haddr"),
        (&["raftexample", "--cluster", &cluster, "--port", &http_port], "--port"),
        (&["tailfeather", "-p", &http_port, "-d", "d"], "--port"),
    ] {
        let ended = sandbox.run(&[&["as"], line].concat());
        let last = ended.stderr.lines().last().unwrap();
        assert_eq!(ended.code, Some(1), "{}", ended.stderr);
        assert!(last.ends_with(&format!("or change {option}")), "{last}");
    }
    drop(taken);
}

#[test]
fn c7_conflicting_options_are_rejected() {
    let sandbox = &mut Sandbox::new();
    let [raft, http]: [SocketAddr; 2] = addresses();
    let [raft_port, http_port] = ports([raft, http]);
    let again = format!("raft-example=127.0.0.1:{http_port}");
    let three = "http://127.0.0.1:1,http://127.0.0.1:2,http://127.0.0.1:3";
    let tailfeather = ["tailfeather", "-p", &http_port, "-d", "d"];
    let example =
        ["raft-example", "--node-id", "a", "--raft-port", &raft_port, "--http-port", &http_port];
    let hraftd = ["hraftd", "-id", "n0", "d"];
    let joining = ["hraftd", "-id", "n0", "-join", ":11000", "d"];
    let raftexample = ["raftexample", "--id", "1", "--cluster", three, "--port", &http_port];
    let peer = ["--peer-listen", "127.0.0.1:4"];
    for (line, more, want) in [
        (&tailfeather[..], &["--expect", "3"][..], "leave --expect out"),
        (&tailfeather, &["--join", "a:1", "--expect", "3"], "leave --join out"),
        (&joining, &["--expect", "3"], "leave --expect out"),
        (&hraftd, &["--expect", "3"], "leave --expect out"),
        (&raftexample, &["--wait"], "leave --wait out"),
        (&tailfeather, &peer, "leave --peer-listen out"),
        (&example, &peer, "leave --peer-listen out"),
        (&hraftd, &peer, "leave --peer-listen out"),
        (&raftexample, &peer, "leave --peer-listen out"),
        (&example, &["--dialect", &again], "--http-port and a second address for the same dialect"),
    ] {
        // The last argument of hraftd is a directory, so the options of remex serve precede it.
        let ended = sandbox.run(&[&["as", line[0]], more, &line[1..]].concat());
        let last = ended.stderr.lines().last().unwrap();
        assert!(ended.code != Some(0) && last.contains(want), "{line:?} {more:?}: {last}");
    }
}

#[test]
fn u12_ports_must_match_the_cluster_file() {
    let sandbox = &mut Sandbox::new();
    let all: [SocketAddr; 2] = addresses();
    let line = raft(sandbox, all);
    let [rpc, api] = ports(all);
    for (option, port, address) in [("--rpc-port", &rpc, all[0]), ("--api-port", &api, all[1])] {
        let (right, wrong) = (format!("{option}={port}"), format!("{option}=1"));
        let line: Vec<String> = line.iter().map(|word| word.replace(&right, &wrong)).collect();
        let ended = sandbox.run(&words(&line));
        assert_eq!(ended.code, Some(1), "{}", ended.stderr);
        for part in ["port 1 ", &address.to_string(), "cluster.json"] {
            assert!(ended.stderr.contains(part), "no {part:?} in {}", ended.stderr);
        }
    }
    // The port may differ from the cluster file if `--advertise` has the address in the file. A container with a
    // mapped port needs this.
    let [other]: [SocketAddr; 1] = addresses();
    let (right, mapped) = (format!("--api-port={api}"), format!("--api-port={}", other.port()));
    let mut line: Vec<String> = line.iter().map(|word| word.replace(&right, &mapped)).collect();
    line.extend(["--advertise".to_owned(), format!("http://{}", all[1])]);
    let node = sandbox.start("mapped", &words(&line));
    sandbox.until(node, other, ("GET", "/readyz", ""), |reply| reply.status == 200);
}

#[test]
fn link_with_the_name_of_a_system_is_that_system() {
    let sandbox = Sandbox::new();
    for (name, option) in [
        ("raft", "-raft-state-path"),
        ("raft-example", "--raft-port"),
        ("raftexample", "-cluster"),
        ("hraftd", "-raddr"),
        ("TailFeather.exe", "--DataPath"),
        ("TailFeather", "--DataPath"),
        ("raft-remex", "watch"),
    ] {
        let link = sandbox.path().join(name);
        std::os::unix::fs::symlink(crate::binary(), &link).unwrap();
        let output = remex_testkit::cluster::new_command(&link).arg("--help").output().unwrap();
        assert!(String::from_utf8(output.stdout).unwrap().contains(option), "{name}");
    }
}
