//! Locks and elections with real processes: clients and nodes are killed while other clients wait.

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use remex_testkit::cluster::{
    Cluster, Logs, Node, Plan, Process, Signal, TEST_TIMEOUT, new_command,
};
use remex_testkit::wait;
use serde_json::Value;

use crate::cluster::{CommandOutput, binary, expect_success, run, start};

/// Starts `remex` with all nodes of the cluster as endpoints. Its output is in the directory of the cluster.
fn spawn(cluster: &Cluster, name: &str, arguments: &[&str]) -> Process {
    spawn_command(new_command(binary()), cluster, name, arguments)
}

fn spawn_command(
    mut command: Command,
    cluster: &Cluster,
    name: &str,
    arguments: &[&str],
) -> Process {
    let endpoints: Vec<String> =
        cluster.nodes().iter().map(|node| node.address().to_string()).collect();
    command.args(["--endpoint", &endpoints.join(",")]).args(arguments).stdin(Stdio::null());
    Process::launch(command, &Logs::new(cluster.directory(), name)).unwrap()
}

/// Runs `remex lock` until it exits.
fn run_lock(node: &Node, arguments: &[&str]) -> CommandOutput {
    let endpoint = node.address().to_string();
    run(&[&["--endpoint", &endpoint, "lock"], arguments].concat())
}

/// Returns the state of a lock.
fn lock_state(node: &Node, name: &str) -> Value {
    let reply = node.get(&format!("/v1/locks/{name}")).unwrap();
    assert_eq!(reply.status, 200, "{}", reply.text());
    reply.json().unwrap()
}

fn waiters(node: &Node, name: &str) -> usize {
    lock_state(node, name)["waiters"].as_array().unwrap().len()
}

fn post(node: &Node, name: &str, headers: &[(&str, &str)], body: &str) -> (u16, Value) {
    let mut client = node.client();
    let reply = client.request("POST", &format!("/v1/locks/{name}"), headers, body.as_bytes());
    let reply = reply.unwrap();
    (reply.status, reply.json().unwrap())
}

/// Sends a request for the lock `jobs` without waiting for the response.
fn begin_post(node: &Node, body: &str) -> TcpStream {
    let mut stream = TcpStream::connect(node.address()).unwrap();
    let head = "POST /v1/locks/jobs HTTP/1.1\r\nHost: h\r\nContent-Length";
    stream.write_all(format!("{head}: {}\r\n\r\n{body}", body.len()).as_bytes()).unwrap();
    stream
}

fn delete(node: &Node, target: &str) -> u16 {
    node.client().request("DELETE", target, &[], b"").unwrap().status
}

/// Waits until the store has no key of a lock and no lease.
fn wait_for_empty_store(node: &Node) {
    let count = |target: &str| {
        let page = node.get(target).unwrap().json().unwrap();
        page["items"].as_array().unwrap().len()
    };
    wait::until("store without keys and leases", || {
        count("/v1/kv?prefix=") == 0 && count("/v1/leases") == 0
    });
}

#[test]
fn second_client_gets_lock_after_release() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let (status, first) = post(node, "jobs", &[], "");
    assert_eq!(status, 200, "{first}");
    let (status, problem) = post(node, "jobs", &[], r#"{"wait":"10ms"}"#);
    assert_eq!((status, &problem["code"]), (409, &"lock_held".into()), "{problem}");
    let lease = first["lease"].as_str().unwrap();
    let detail = problem["detail"].as_str().unwrap();
    assert!(detail.contains(lease), "{detail}");

    let second = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| post(node, "jobs", &[], r#"{"wait":"1m"}"#));
        wait::until("waiting client", || waiters(node, "jobs") == 1);
        assert_eq!(delete(node, &format!("/v1/locks/jobs?lease={lease}")), 200);
        waiting.join().unwrap()
    });
    let state = lock_state(node, "jobs");
    assert_eq!((second.0, &second.1["key"]), (200, &state["holder"]["key"]), "{state}");
    assert!(second.1["revision"].as_u64() > first["revision"].as_u64(), "{first} {second:?}");
    let key = second.1["key"].as_str().unwrap();
    assert_eq!(delete(node, &format!("/v1/locks/other?key={key}")), 404);
    assert_eq!(delete(node, &format!("/v1/locks/jobs?key={key}")), 200);
    assert_eq!(delete(node, &format!("/v1/locks/jobs?key={key}")), 404);
    wait_for_empty_store(node);
}

#[test]
fn client_that_stops_waiting_leaves_no_key_and_no_lease() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let (_, holder) = post(node, "jobs", &[], "");
    // The client disconnects.
    let body = r#"{"wait":"10m"}"#;
    let stream = begin_post(node, body);
    wait::until("waiting client", || waiters(node, "jobs") == 1);
    drop(stream);
    wait::until("removed key", || waiters(node, "jobs") == 0);
    // The timeout of the client is shorter than its wait.
    let (status, problem) = post(node, "jobs", &[("Remex-Timeout-Ms", "300")], body);
    assert_eq!(status, 409, "{problem}");
    assert_eq!(waiters(node, "jobs"), 0);
    // The command is interrupted.
    let waiting = spawn(&cluster, "waiting", &["lock", "jobs", "--wait", "10m", "--", "true"]);
    wait::until("waiting client", || waiters(node, "jobs") == 1);
    let mut waiting = waiting;
    waiting.signal(Signal::INT).unwrap();
    assert_eq!(waiting.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(130));
    assert_eq!(waiters(node, "jobs"), 0);
    let lease = holder["lease"].as_str().unwrap();
    assert_eq!(delete(node, &format!("/v1/locks/jobs?lease={lease}")), 200);
    wait_for_empty_store(node);
}

#[test]
fn abandoned_request_keeps_the_key_of_another_request_with_its_lease() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    assert_eq!(post(node, "jobs", &[], r#"{"ttl":"1h"}"#).0, 200);
    node.client().request("POST", "/v1/leases", &[], br#"{"ttl":"1h","id":"2a"}"#).unwrap();
    let body = r#"{"wait":"10m","lease":"2a"}"#;
    let _retry = begin_post(node, body);
    wait::until("waiting client", || waiters(node, "jobs") == 1);
    let before = lock_state(node, "jobs");
    let delayed = begin_post(node, body);
    wait::until("second write", || lock_state(node, "jobs")["revision"] != before["revision"]);
    drop(delayed);
    wait::until("end of the request", || {
        node.metric("remex_http_streams", "").unwrap() == Some(1.0)
    });
    assert_eq!(lock_state(node, "jobs")["waiters"], before["waiters"]);
    // A refused request removes the key, because the lease has never held the lock.
    assert_eq!(post(node, "jobs", &[], r#"{"lease":"2a"}"#).0, 409);
    assert_eq!(waiters(node, "jobs"), 0);
}

#[test]
fn waiting_request_renews_its_lease_according_to_the_granted_time() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    assert_eq!(post(node, "jobs", &[], r#"{"ttl":"1h"}"#).0, 200);
    let index = || node.metric("remex_applied_index", "").unwrap().unwrap();
    let before = index();
    assert_eq!(post(node, "jobs", &[], r#"{"ttl":"0","wait":"500ms"}"#).0, 409);
    let entries = index() - before;
    assert!(entries < 20.0, "{entries} log entries");
}

#[test]
fn waiting_client_keeps_its_place_when_its_node_is_killed() {
    let mut cluster = start(3);
    let (status, holder) = post(&cluster.nodes()[1], "jobs", &[], r#"{"ttl":"10m"}"#);
    assert_eq!(status, 200, "{holder}");
    let script = "echo $REMEX_LOCK_REVISION";
    let mut waiting =
        spawn(&cluster, "waiting", &["lock", "jobs", "--wait", "10m", "--", "sh", "-c", script]);
    wait::until("waiting client", || waiters(&cluster.nodes()[1], "jobs") == 1);
    let place = lock_state(&cluster.nodes()[1], "jobs")["waiters"][0]["revision"].clone();
    // The client uses its first endpoint as long as that endpoint responds.
    cluster.node(0).kill().unwrap();
    cluster.node(1).wait_ready().unwrap();
    let lease = holder["lease"].as_str().unwrap();
    assert_eq!(delete(&cluster.nodes()[1], &format!("/v1/locks/jobs?lease={lease}")), 200);
    assert!(waiting.wait_exit(TEST_TIMEOUT).unwrap().success(), "{}", waiting.logs().tail());
    assert_eq!(waiting.logs().stdout().unwrap(), format!("{place}\n"));
}

#[test]
#[ignore = "slow"]
fn next_client_gets_lock_after_holder_is_killed() {
    let cluster = start(3);
    let node = &cluster.nodes()[0];
    let mut holder =
        spawn(&cluster, "holder", &["lock", "jobs", "--ttl", "8s", "--", "sleep", "600"]);
    wait::until("holder", || !lock_state(node, "jobs")["holder"].is_null());
    let revision = lock_state(node, "jobs")["holder"]["revision"].as_u64().unwrap();
    let refused = run_lock(node, &["jobs", "--", "true"]);
    assert_eq!(refused.code, Some(4), "{refused:?}");
    assert!(refused.stderr.contains(&format!("process {}", holder.id())), "{refused:?}");
    holder.kill().unwrap();
    let next = run_lock(node, &["jobs", "--wait", "1m", "--", "printenv", "REMEX_LOCK_REVISION"]);
    let next: u64 = expect_success(next).trim().parse().unwrap();
    assert!(next > revision, "{next} {revision}");
}

/// The critical section of one client. It fails if another client is in its critical section.
fn critical_section(directory: &Path) -> String {
    let (file, log) = (directory.join("inside"), directory.join("revisions"));
    format!(
        "set -e; mkdir {inside}; echo $REMEX_LOCK_REVISION >> {log}; sleep 0.05; rmdir {inside}",
        inside = file.display(),
        log = log.display()
    )
}

#[test]
fn only_one_client_holds_lock_while_a_leader_is_killed() {
    take_turns_while_leaders_are_killed(2, 1);
}

#[test]
#[ignore = "slow"]
fn only_one_client_holds_lock_while_leaders_are_killed() {
    take_turns_while_leaders_are_killed(5, 3);
}

fn take_turns_while_leaders_are_killed(turns: usize, kills: usize) {
    const CLIENTS: usize = 4;
    let mut cluster = start(3);
    let directory = cluster.directory().to_owned();
    let script = format!(
        "for turn in $(seq {turns}); do {} {} -- sh -c '{}' || exit; done",
        binary().display(),
        "lock counter --wait 10m",
        critical_section(&directory)
    );
    let endpoints: Vec<String> =
        cluster.nodes().iter().map(|node| node.address().to_string()).collect();
    let mut clients: Vec<Process> = (0..CLIENTS)
        .map(|client| {
            let mut shell = new_command("sh");
            shell
                .args(["-c", &script])
                .env("REMEX_ENDPOINTS", endpoints.join(","))
                .stdin(Stdio::null());
            Process::launch(shell, &Logs::new(&directory, &format!("client{client}"))).unwrap()
        })
        .collect();
    let log: PathBuf = directory.join("revisions");
    let revisions = || -> Vec<u64> {
        let text = fs::read_to_string(&log).unwrap_or_default();
        text.lines().map(|line| line.parse().unwrap()).collect()
    };
    for killed in 1..=kills {
        wait::until("critical sections", || revisions().len() >= killed * CLIENTS);
        let leader = cluster.wait_leader().unwrap();
        cluster.node(leader).kill().unwrap();
        cluster.node(leader).start().unwrap();
        cluster.wait_ready().unwrap();
    }
    for client in &mut clients {
        let status = client.wait_exit(TEST_TIMEOUT).unwrap();
        assert!(status.success(), "{status}\n{}", client.logs().tail());
    }
    let revisions = revisions();
    assert_eq!(revisions.len(), CLIENTS * turns);
    assert!(revisions.is_sorted_by(|a, b| a < b), "fencing revisions must rise: {revisions:?}");
}

#[test]
fn command_is_stopped_before_lock_is_lost() {
    let mut cluster = start(1);
    let mut holder = spawn(
        &cluster,
        "holder",
        &[
            "lock",
            "jobs",
            "--ttl",
            "3s",
            "--",
            "sh",
            "-c",
            "trap 'echo stopped' TERM; echo started; while :; do sleep 0.05; done",
        ],
    );
    wait::until("command", || holder.logs().stdout().unwrap() == "started\n");
    // Without a node, the client cannot renew the lock.
    cluster.node(0).kill().unwrap();
    assert_eq!(holder.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(1));
    assert_eq!(holder.logs().stdout().unwrap(), "started\nstopped\n");
    let log = holder.logs().stderr().unwrap();
    assert!(log.contains("the lock could not be renewed"), "{log}");
}

#[test]
fn next_leader_is_elected_after_leader_stops() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let elect = |name: &str| spawn(&cluster, name, &["elect", "scheduler", "--value", name]);
    let observer = spawn(&cluster, "observer", &["elect", "scheduler", "--observe"]);
    let mut first = elect("first");
    wait::until("leader", || observer.logs().stdout().unwrap() == "first\n");
    let mut second = elect("second");
    wait::until("candidate", || waiters(node, "scheduler") == 1);
    assert_eq!(second.logs().stdout().unwrap(), "");
    first.signal(Signal::TERM).unwrap();
    assert_eq!(first.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(0));
    wait::until("next leader", || observer.logs().stdout().unwrap() == "first\nsecond\n");
    wait::until("result of the election", || second.logs().stdout().unwrap() == "second\n");
    second.signal(Signal::INT).unwrap();
    assert_eq!(second.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(0));
    drop(observer);
    wait_for_empty_store(node);
}

#[test]
fn lock_returns_exit_code_of_command_and_forwards_signals() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for (command, code) in [("exit 0", 0), ("exit 7", 7), ("kill -KILL $$", 137)] {
        let output = run_lock(node, &["jobs", "--", "sh", "-c", command]);
        assert_eq!(output.code, Some(code), "{output:?}");
    }
    let missing = run_lock(node, &["jobs", "--", "/nonexistent/command"]);
    assert_eq!(missing.code, Some(127), "{missing:?}");
    assert!(missing.stderr.contains("cannot run /nonexistent/command"), "{missing:?}");
    let script = "trap 'echo signal; exit 3' USR1; echo ready; while :; do sleep 0.05; done";
    let mut process = spawn(&cluster, "signals", &["lock", "jobs", "--", "sh", "-c", script]);
    wait::until("command", || process.logs().stdout().unwrap() == "ready\n");
    process.signal(Signal::USR1).unwrap();
    assert_eq!(process.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(3));
    assert_eq!(process.logs().stdout().unwrap(), "ready\nsignal\n");
    wait_for_empty_store(node);
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn memory_of_waiting_client_does_not_grow_with_queue() {
    const CLIENTS: u32 = 600;
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let peak_kib = || -> u32 {
        let status =
            fs::read_to_string(format!("/proc/{}/status", node.process_id().unwrap())).unwrap();
        status.split_once("VmHWM:").unwrap().1.split_whitespace().next().unwrap().parse().unwrap()
    };
    assert_eq!(post(node, "jobs", &[], r#"{"ttl":"1h"}"#).0, 200);
    let before = peak_kib();
    // A busy machine refuses some of the clients as overloaded, so these come again.
    let mut refused = CLIENTS;
    while refused > 0 {
        let clients: Vec<_> = (0..refused).map(|_| begin_post(node, r#"{"wait":"3s"}"#)).collect();
        let waiting = refused;
        for mut client in clients {
            let mut status = [0; 12];
            std::io::Read::read_exact(&mut client, &mut status).unwrap();
            if &status != b"HTTP/1.1 429" {
                assert_eq!(&status, b"HTTP/1.1 409");
                refused -= 1;
            }
        }
        assert!(refused < waiting, "the node refuses all {waiting} clients");
    }
    let kib = (peak_kib() - before) / CLIENTS;
    // The fixed memory of the node accounts for about 150 KiB. One thread for each client needs over 1,500 KiB.
    assert!(kib < 500, "{kib} KiB for each client");
}

#[test]
#[cfg(target_os = "linux")]
fn all_processes_of_command_end_before_next_holder_starts() {
    let cluster = &start(1);
    // The first lock raises the cluster version. On a terminal, the note about that would mix with the process ids.
    expect_success(run_lock(&cluster.nodes()[0], &["first", "--", "true"]));
    std::thread::scope(|scope| {
        // The program `script` provides a terminal.
        for (shell, option) in [("sh", "-c"), ("script", "-qec")] {
            for signal in [Some(Signal::KILL), Some(Signal::TERM), None] {
                scope.spawn(move || replace_holder(cluster, shell, option, signal));
            }
        }
    });
}

/// Ends the holder of a lock with a signal, or else by revoking its lease. The next holder must not find its worker.
#[cfg(target_os = "linux")]
fn replace_holder(cluster: &Cluster, shell: &str, option: &str, signal: Option<Signal>) {
    let name = format!("{shell}-{}", signal.map_or(0, Signal::as_raw));
    let node = &cluster.nodes()[0];
    // The worker loses its parent, leaves the process group and ignores SIGTERM.
    let work = r#"(setsid sh -c 'trap "" TERM; echo $$; exec sleep 120' &); sleep 120"#;
    let script = format!(r#"echo $$; exec "$PROGRAM" lock {name} --ttl 10s -- sh -c "$WORK""#);
    let mut command = new_command(shell);
    command.args([option, &script, "/dev/null"]).stdin(Stdio::piped());
    command.env("SHELL", "/bin/sh").env("PROGRAM", binary()).env("WORK", work);
    command.env("REMEX_ENDPOINTS", node.address().to_string());
    let logs = Logs::new(cluster.directory(), &name);
    let mut holder = Process::launch(command, &logs).unwrap();
    wait::until("worker", || logs.stdout().unwrap().lines().count() == 2);
    let ids: Vec<i32> =
        logs.stdout().unwrap().lines().map(|id| id.trim().parse().unwrap()).collect();
    if let Some(signal) = signal {
        let id = rustix::process::Pid::from_raw(ids[0]).unwrap();
        rustix::process::kill_process(id, signal).unwrap();
    } else {
        let state = lock_state(node, &name);
        let lease = state["holder"]["lease"].as_str().unwrap();
        assert_eq!(delete(node, &format!("/v1/leases/{lease}")), 200);
        assert_eq!(holder.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(1));
        let output = logs.stdout().unwrap() + &logs.stderr().unwrap();
        assert!(output.contains("revoked") && !output.contains("--ttl"), "{output}");
    }
    let worker = format!("/proc/{}", ids[1]);
    let next = run_lock(node, &[&name, "--wait", "1m", "--", "test", "!", "-e", &worker]);
    assert_eq!(next.code, Some(0), "{shell}, {signal:?}: {next:?}");
}

#[test]
#[ignore = "slow"]
fn lock_waits_for_quorum() {
    // The waits must last longer than the time limit of a request.
    let mut cluster = Cluster::start(&Plan::new(binary(), 2, &["--request-timeout=5s"])).unwrap();
    cluster.node(1).kill().unwrap();
    let lock = |name, wait| {
        let mut command = new_command(binary());
        command.env("REMEX_REQUEST_TIMEOUT", "5s");
        spawn_command(command, &cluster, name, &["lock", name, "--wait", wait, "--", "true"])
    };
    let mut long = lock("long", "10m");
    assert!(!lock("short", "8s").wait_exit(TEST_TIMEOUT).unwrap().success());
    cluster.node(1).start().unwrap();
    assert!(long.wait_exit(TEST_TIMEOUT).unwrap().success(), "{}", long.logs().tail());
}
