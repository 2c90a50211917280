//! Commands that run for a long time survive a new token, a new program file, and an outage of the cluster.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use remex_testkit::cluster::{Cluster, Logs, Process, Signal, TEST_TIMEOUT, new_command};
use remex_testkit::wait;
use serde_json::Value;

use super::users::User;
use crate::cluster::{binary, start};

/// Starts a program in the directory of the cluster, with the words of a line as arguments.
fn spawn(cluster: &Cluster, program: &Path, name: &str, line: &str) -> Process {
    let mut command = new_command(program);
    command.env("REMEX_ENDPOINTS", cluster.nodes()[0].address().to_string());
    command.args(line.split(' ')).current_dir(cluster.directory()).stdin(Stdio::null());
    Process::launch(command, &Logs::new(cluster.directory(), name)).unwrap()
}

fn wait_for_output(process: &mut Process, text: &str) {
    process.wait_until(text, |logs| logs.stdout().unwrap().contains(text)).unwrap();
}

fn wait_for_waiter(user: &User<'_>, name: &str) -> Value {
    let waiter =
        || user.send(&format!("GET /v1/locks/{name}")).json().unwrap()["waiters"][0].clone();
    wait::until("waiting client", || !waiter().is_null());
    waiter()
}

#[test]
fn commands_survive_rotation_of_their_token() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let root = User(node, "").auth("enable");
    let root = User(node, &root);
    root.auth("user add ops --role root --no-password");
    let file = cluster.directory().join("token");
    fs::write(&file, root.auth("token create ops")).unwrap();
    let spawn = |name, line| spawn(&cluster, binary(), name, &format!("--token-file token {line}"));
    root.send("PUT /v1/kv/a first");
    let mut watch = spawn("watch", "watch a --initial -o json");
    let mut audit = spawn("audit", "audit --follow");
    let mut observer = spawn("observer", "elect jobs --observe");
    let mut holder = spawn("holder", "lock jobs --ttl 24s -- sleep 600");
    wait_for_output(&mut observer, "process");
    let mut candidate = spawn("candidate", "elect jobs --value next");
    wait_for_waiter(&root, "jobs");
    wait_for_output(&mut watch, "first");
    wait_for_output(&mut audit, "user.add");

    let tokens = root.send("GET /v1/auth/tokens").json().unwrap();
    let old = tokens["tokens"].as_array().unwrap().iter().find(|it| it["user"] == "ops").unwrap();
    let new = root.auth("token create ops");
    fs::write(&file, "").unwrap();
    // The holder cannot renew its lock until the file has the new token, so no process is started in between.
    let revoked = root.send(&format!("DELETE /v1/auth/tokens/{}", old["id"].as_str().unwrap()));
    assert!(revoked.status < 300, "{}", revoked.text());
    root.send("PUT /v1/kv/a second");
    wait::until("refusal", || watch.logs().stderr().unwrap().contains("revoked"));
    fs::write(&file, new).unwrap();

    wait_for_output(&mut watch, "second");
    wait_for_output(&mut audit, "token.revoke");
    let state = root.send("GET /v1/locks/jobs").json().unwrap();
    let lease = format!("GET /v1/leases/{}", state["holder"]["lease"].as_str().unwrap());
    let mut last_ms = u64::MAX;
    wait::until("renewal", || {
        let left_ms = root.send(&lease).json().unwrap()["remaining_ms"].as_u64().unwrap();
        left_ms > std::mem::replace(&mut last_ms, left_ms)
    });
    holder.signal(Signal::TERM).unwrap();
    let status = holder.wait_exit(TEST_TIMEOUT).unwrap();
    assert_eq!(status.code(), Some(143), "{}", holder.logs().tail());
    assert_eq!(holder.logs().stderr().unwrap(), "");
    wait_for_output(&mut candidate, "next");
    wait_for_output(&mut observer, "next");
}

#[test]
#[cfg(target_os = "linux")]
fn lock_runs_command_after_its_program_file_is_removed() {
    let cluster = start(1);
    let user = User(&cluster.nodes()[0], "");
    let holder = user.send(r#"POST /v1/locks/jobs {"ttl":"1h"}"#).json().unwrap();
    // A link needs the same file system. A copy would be open for writing while other tests start processes.
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let program = folder.path().join("remex");
    fs::hard_link(binary(), &program).unwrap();
    let mut waiting = spawn(&cluster, &program, "waiting", "lock jobs --wait 10m -- echo done");
    wait_for_waiter(&user, "jobs");
    fs::remove_file(&program).unwrap();
    user.send(&format!("DELETE /v1/leases/{}", holder["lease"].as_str().unwrap()));
    wait_for_output(&mut waiting, "done");
    assert!(waiting.wait_exit(TEST_TIMEOUT).unwrap().success());
}

#[test]
fn candidate_joins_the_queue_again_after_its_lease_has_expired() {
    let cluster = start(1);
    let user = User(&cluster.nodes()[0], "");
    let holder = user.send(r#"POST /v1/locks/jobs {"ttl":"1h"}"#).json().unwrap();
    let mut candidate = spawn(&cluster, binary(), "candidate", "elect jobs --ttl 5s --value next");
    let first = wait_for_waiter(&user, "jobs");
    candidate.signal(Signal::STOP).unwrap();
    let lease = format!("GET /v1/leases/{}", first["lease"].as_str().unwrap());
    wait::until("end of the lease", || user.send(&lease).status == 404);
    candidate.signal(Signal::CONT).unwrap();
    assert_ne!(wait_for_waiter(&user, "jobs")["lease"], first["lease"]);
    user.send(&format!("DELETE /v1/leases/{}", holder["lease"].as_str().unwrap()));
    wait_for_output(&mut candidate, "next");
}

#[test]
fn timeout_ends_the_wait_for_a_lock_and_a_leadership() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    User(node, "").send(r#"POST /v1/locks/held {"ttl":"1h"}"#);
    let cases = [
        ("--timeout 6s lock held --wait 1h -- true", 4),
        ("--timeout 6s elect held", 4),
        ("--timeout 6s elect free", 0),
    ];
    let start =
        |(line, code)| (spawn(&cluster, binary(), &str::replace(line, ' ', "_"), line), code);
    for (mut process, code) in cases.map(start) {
        let status = process.wait_exit(TEST_TIMEOUT).unwrap();
        assert_eq!(status.code(), Some(code), "{}", process.logs().tail());
    }
    assert!(node.get("/v1/locks/free").unwrap().json().unwrap()["holder"].is_null());
}
