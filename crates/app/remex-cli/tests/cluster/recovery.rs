//! `remex cluster compare` and `remex cluster recover` after a lost quorum.

use std::fs;
use std::io::Read;
use std::path::Path;
use std::process::Stdio;
use std::thread;

use remex_testkit::cluster::{Cluster, Node, Plan, new_command};
use remex_testkit::wait;

use crate::cluster::{binary, expect_success, get, put, run, start};

fn data_directory(node: &Node) -> String {
    node.data_directory().display().to_string()
}

fn last_log_index(node: &Node) -> f64 {
    node.metric("remex_log_last_index", "").ok().flatten().unwrap_or(0.0)
}

/// Returns the paths and contents of all files below a directory.
fn files(directory: &Path) -> Vec<(String, Vec<u8>)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(self::files(&path));
        } else {
            files.push((path.display().to_string(), fs::read(path).unwrap()));
        }
    }
    files.sort();
    files
}

#[test]
fn recover_requires_newest_term_not_longest_log() {
    // With this election timeout, the first node keeps leading after its followers have stopped.
    let arguments = ["--election-timeout", "600s"].map(str::to_owned).into();
    let mut cluster = Cluster::start(&Plan { arguments, ..super::plan(1) }).unwrap();
    let (isolated_leader, join) = (0, cluster.nodes()[0].peer_address().to_string());
    let others = [(); 2].map(|()| cluster.add(&["--join", &join]).unwrap());
    others.into_iter().for_each(|other| cluster.node(other).start().unwrap());
    (0..3).for_each(|node| cluster.wait_voters(node, &["n1", "n2", "n3"]));
    put(&cluster.nodes()[0], "color", "blue");
    for other in others {
        cluster.node(other).kill().unwrap();
        cluster.node(other).set_flags(&[]);
    }
    // The leader without followers still appends log entries, but cannot commit them.
    let begin = last_log_index(&cluster.nodes()[isolated_leader]);
    thread::scope(|scope| {
        let node = &cluster.nodes()[isolated_leader];
        let mut sent = 0.0;
        wait::until("uncommitted log entries", || {
            sent += 1.0;
            let mut client = node.client();
            let target = format!("/v1/kv/never/{sent}");
            scope.spawn(move || client.request("PUT", &target, &[], b"acknowledged"));
            last_log_index(node) >= begin + 8.0
        });
        node.kill_process().unwrap();
    });
    cluster.node(isolated_leader).kill().unwrap();

    for other in others {
        cluster.node(other).start().unwrap();
    }
    for other in others {
        cluster.node(other).wait_ready().unwrap();
    }
    put(&cluster.nodes()[others[0]], "color", "green");
    let longest_log = data_directory(&cluster.nodes()[isolated_leader]);
    let refused = run(&["cluster", "recover", "--data-dir", &longest_log, "--yes"]);
    assert_eq!(refused.code, Some(9), "{refused:?}");
    assert!(refused.stderr.contains("is not lost"), "{refused:?}");
    for other in others {
        cluster.node(other).kill().unwrap();
    }

    let before = files(cluster.directory());
    let newest_term = data_directory(&cluster.nodes()[others[1]]);
    let report: serde_json::Value = serde_json::from_str(&expect_success(run(&[
        "cluster",
        "compare",
        &longest_log,
        &newest_term,
        "-o",
        "json",
    ])))
    .unwrap();
    let found = |position: usize, name: &str| report["directories"][position][name].as_u64();
    assert!(found(0, "last_index") > found(1, "last_index"), "{report}");
    assert!(found(0, "last_term") < found(1, "last_term"), "{report}");
    let named =
        expect_success(run(&["cluster", "compare", &longest_log, &newest_term, "-o", "value"]));
    assert_eq!(named.trim(), newest_term);
    assert!(before == files(cluster.directory()), "a directory was changed");

    expect_success(run(&["cluster", "recover", "--data-dir", &newest_term, "--yes"]));
    cluster.node(others[1]).start().unwrap();
    cluster.node(others[1]).wait_ready().unwrap();
    assert_eq!(get(&cluster.nodes()[others[1]], "color"), "green");
    // The recovery of a second node must fail, because it would create a second cluster.
    let second = run(&["cluster", "recover", "--data-dir", &longest_log, "--yes"]);
    assert_eq!(second.code, Some(9), "{second:?}");
    assert!(second.stderr.contains("recovered already"), "{second:?}");
}

#[test]
fn recover_refuses_single_node_without_force() {
    let mut cluster = start(1);
    put(&cluster.nodes()[0], "color", "blue");
    cluster.node(0).kill().unwrap();
    let directory = data_directory(&cluster.nodes()[0]);
    let recover = ["cluster", "recover", "--data-dir", &directory, "--yes"];
    let refused = run(&recover);
    assert_eq!(refused.code, Some(9), "{refused:?}");
    assert!(refused.stderr.contains("only voter"), "{refused:?}");
    expect_success(run(&[&recover[..], &["--force"]].concat()));
    cluster.node(0).start().unwrap();
    cluster.node(0).wait_ready().unwrap();
    assert_eq!(get(&cluster.nodes()[0], "color"), "blue");
}

#[test]
fn ctrl_c_at_confirmation_exits_and_changes_nothing() {
    let mut cluster = start(3);
    put(&cluster.nodes()[0], "color", "blue");
    for node in 0..3 {
        cluster.node(node).kill().unwrap();
    }
    let directory = cluster.nodes()[0].data_directory().to_owned();
    let mut command = new_command(binary());
    command.args(["cluster", "recover", "--data-dir"]).arg(&directory);
    let piped = command.stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut command_process = piped.spawn().unwrap();
    let (mut stderr, mut text) = (command_process.stderr.take().unwrap(), Vec::new());
    while !text.ends_with(b"to continue: ") {
        let mut byte = [0];
        assert_eq!(stderr.read(&mut byte).unwrap(), 1, "{}", String::from_utf8_lossy(&text));
        text.extend(byte);
    }
    let before = files(&directory);
    let pid = command_process.id().to_string();
    assert!(new_command("kill").args(["-INT", &pid]).status().unwrap().success());
    // `wait` closes the standard input of the process, which would also end the command. So the input is taken out
    // before.
    let open_input = command_process.stdin.take();
    assert_eq!(command_process.wait().unwrap().code(), Some(130));
    drop(open_input);
    assert_eq!(files(&directory), before);
}
