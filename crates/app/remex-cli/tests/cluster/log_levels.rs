//! Log levels of normal operation, and signals from a closed terminal.

#[cfg(target_os = "linux")]
use std::{
    fs::File,
    io::read_to_string,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::Path,
    thread,
};

use remex_testkit::cluster::{Cluster, Node, TEST_TIMEOUT, new_command};
use remex_testkit::wait;
#[cfg(target_os = "linux")]
use remex_testkit::{
    cluster::{Logs, Process, ports},
    http::HttpClient,
};

#[cfg(target_os = "linux")]
use rustix::process::Signal;

#[cfg(target_os = "linux")]
use crate::cluster::binary;
use crate::cluster::{expect_success, get, prepare, put, run_on, start};

/// Returns the log lines above INFO.
fn warnings_and_errors(node: &Node) -> Vec<String> {
    let log = node.logs().stderr().unwrap();
    let alarms = log.lines().filter(|line| !line.contains(" INFO ") && !line.contains(" DEBUG "));
    alarms.map(str::to_owned).collect()
}

fn stop_all(cluster: &mut Cluster) {
    for node in cluster.nodes() {
        node.terminate().unwrap();
    }
    for node in 0..cluster.nodes().len() {
        assert!(cluster.node(node).wait_exit(TEST_TIMEOUT).unwrap().success());
    }
    for node in cluster.nodes() {
        assert_eq!(warnings_and_errors(node), Vec::<String>::new(), "{}", node.name());
    }
}

#[test]
fn normal_start_join_election_and_stop_log_nothing_above_info() {
    let mut cluster = prepare(3);
    for node in 0..3 {
        cluster.node(node).start().unwrap();
        cluster.node(node).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    }
    cluster.wait_ready().unwrap();
    put(&cluster.nodes()[0], "color", "blue");
    let through = cluster.nodes()[1].peer_address().to_string();
    let joining = cluster.add(&["--join", &through]).unwrap();
    let invited = cluster.add(&["--wait"]).unwrap();
    for node in [joining, invited] {
        cluster.node(node).start().unwrap();
        cluster.node(node).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    }
    let peer = cluster.nodes()[invited].peer_address().to_string();
    expect_success(run_on(&cluster.nodes()[0], &["cluster", "add", &peer]));
    cluster.wait_voters(0, &["n1", "n2", "n3", "n4", "n5"]);
    cluster.wait_ready().unwrap();
    // The leader stops gracefully, and another node becomes leader.
    let leader = cluster.wait_leader().unwrap();
    cluster.nodes()[leader].terminate().unwrap();
    assert!(cluster.node(leader).wait_exit(TEST_TIMEOUT).unwrap().success());
    put(&cluster.nodes()[(leader + 1) % 5], "color", "green");
    cluster.node(leader).start().unwrap();
    cluster.wait_ready().unwrap();
    stop_all(&mut cluster);
}

/// A started node reads the settings of the cluster. No client waits for this read.
#[test]
fn stop_does_not_warn_about_requests_of_the_node_itself() {
    let mut cluster = start(3);
    stop_all(&mut cluster);
    let node = cluster.node(0);
    node.start().unwrap();
    wait::until("pending read", || {
        node.metric("remex_proposals_pending", "").is_ok_and(|pending| pending > Some(0.0))
    });
    node.terminate().unwrap();
    assert!(node.wait_exit(TEST_TIMEOUT).unwrap().success());
    let log = node.logs().stderr().unwrap();
    assert!(!log.contains("before all requests are complete"), "{log}");
}

#[test]
#[ignore = "slow"]
fn unreachable_member_is_logged_as_warning_with_address() {
    let mut cluster = start(3);
    let address = cluster.nodes()[2].peer_address().to_string();
    cluster.node(2).kill().unwrap();
    wait::until("warning with the address of the killed node", || {
        let warnings = warnings_and_errors(&cluster.nodes()[0]);
        warnings.iter().any(|line| line.contains("WARN") && line.contains(&address))
    });
}

#[test]
fn waiting_node_prints_next_step_before_it_serves() {
    let mut cluster = prepare(3);
    let invited = cluster.add(&["--wait"]).unwrap();
    for node in [0, invited] {
        cluster.node(node).start().unwrap();
    }
    let has_printed = |cluster: &Cluster, node: usize, text: &str| {
        cluster.nodes()[node].logs().stdout().unwrap().contains(text)
    };
    let others = cluster.nodes()[1].peer_address().to_string();
    wait::until("next step on standard output", || {
        has_printed(&cluster, 0, &others) && has_printed(&cluster, invited, "cluster add")
    });
    assert!(!has_printed(&cluster, 0, "serves") && !has_printed(&cluster, invited, "serves"));
    for node in [1, 2] {
        cluster.node(node).start().unwrap();
    }
    wait::until("address for clients on standard output", || {
        has_printed(&cluster, 0, " serves http://")
    });
    assert!(!has_printed(&cluster, invited, "serves"));
}

#[test]
fn sighup_does_not_stop_node() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let pid = node.process_id().unwrap().to_string();
    for round in ["1", "2"] {
        assert!(new_command("kill").args(["-HUP", &pid]).status().unwrap().success());
        wait::until("log line about SIGHUP", || {
            let log = node.logs().stderr().unwrap();
            log.matches("SIGHUP").count() >= round.parse().unwrap()
        });
        put(node, "round", round);
    }
    assert_eq!(get(node, "round"), "2");
}

/// Starts `remex` in a new terminal. Killing the returned process closes the terminal.
#[cfg(target_os = "linux")]
fn in_terminal(directory: &Path, arguments: &str) -> Process {
    let logs = Logs::new(directory, "terminal");
    let line = format!("echo $$ > pid; exec {} {arguments}", binary().display());
    let script = format!("cd {} && exec script -qc '{line}' /dev/null", directory.display());
    Process::start(Path::new("/bin/sh"), &["-c", &script], &logs).unwrap()
}

#[cfg(target_os = "linux")]
fn is_ready(address: SocketAddr) -> bool {
    let mut client = HttpClient::new(address, TEST_TIMEOUT);
    client.get("/readyz").is_ok_and(|reply| reply.status == 200)
}

/// Sends a signal to the process in the terminal. Returns false if that process has exited.
#[cfg(target_os = "linux")]
fn signal(directory: &Path, name: &str) -> bool {
    let pid = std::fs::read_to_string(directory.join("pid")).unwrap();
    new_command("kill").args([name, pid.trim()]).output().unwrap().status.success()
}

#[test]
#[cfg(target_os = "linux")]
fn node_survives_closed_terminal() {
    let directory = tempfile::tempdir().unwrap();
    let (address, peers) = (ports::free_address().unwrap(), ports::free_address().unwrap());
    let line = format!("serve --data-dir data --listen {address} --peer-listen {peers}");
    let mut terminal = in_terminal(directory.path(), &line);
    wait::until("ready node in a terminal", || is_ready(address));
    terminal.kill().unwrap();
    // Each SIGHUP makes the node write a log line to the closed terminal.
    for _ in 0..3 {
        assert!(signal(directory.path(), "-HUP"));
        wait::until("ready node without a terminal", || is_ready(address));
    }
    assert!(signal(directory.path(), "-TERM"));
    wait::until("exit of the node", || !signal(directory.path(), "-0"));
}

/// The program that reads the log hangs. Before the log had a queue, the node stopped after 64 KiB.
#[test]
#[cfg(target_os = "linux")]
fn node_serves_while_standard_error_is_blocked() {
    let directory = tempfile::tempdir().unwrap();
    let (address, peers) = (ports::free_address().unwrap(), ports::free_address().unwrap());
    let script = format!(
        "cd {} && mkfifo log && exec 3<>log && exec {} serve --log-level debug --data-dir data \
         --listen {address} --peer-listen {peers} 2>&3",
        directory.path().display(),
        binary().display()
    );
    let logs = Logs::new(directory.path(), "node");
    let mut node = Process::start(Path::new("/bin/sh"), &["-c", &script], &logs).unwrap();
    wait::until("ready node", || is_ready(address));
    let mut client = HttpClient::new(address, TEST_TIMEOUT);
    // With this id, the node logs a request in more than 220 bytes. The pipe and the queue hold 320 KiB together.
    let id = "i".repeat(128);
    for _ in 0..2_000 {
        let reply = client.request("GET", "/readyz?unknown", &[("request-id", &id)], b"");
        assert_eq!(reply.unwrap().status, 400);
    }
    let pipe = File::open(directory.path().join("log")).unwrap();
    let reader = thread::spawn(move || read_to_string(pipe).unwrap());
    node.signal(Signal::TERM).unwrap();
    assert!(node.wait_exit(TEST_TIMEOUT).unwrap().success());
    let log = reader.join().unwrap();
    assert!(log.contains("WARN") && log.contains("dropped log lines"), "{log}");
    assert!(log.contains("stopped the node"));
}

/// After the terminal is closed, Ctrl-C can no longer stop `remex dev`. If the process did not exit, it would keep its
/// ports.
#[test]
#[cfg(target_os = "linux")]
fn dev_survives_sighup_but_stops_with_its_terminal() {
    let directory = tempfile::tempdir().unwrap();
    let base = ports::free_address().unwrap().port();
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, base));
    let mut terminal = in_terminal(directory.path(), &format!("dev --nodes 1 --port-base {base}"));
    wait::until("ready cluster in a terminal", || is_ready(address));
    assert!(signal(directory.path(), "-HUP"));
    assert!(is_ready(address));
    terminal.kill().unwrap();
    wait::until("exit of remex dev", || !signal(directory.path(), "-0"));
    wait::until("free port", || TcpListener::bind(address).is_ok());
}
