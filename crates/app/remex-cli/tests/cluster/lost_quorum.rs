//! Client commands when the cluster has no quorum, or when a node hangs.

use std::{fs, thread};

use remex_testkit::wait;

use crate::cluster::{expect_success, run, run_on, start};

const TIMEOUT: [&str; 2] = ["--timeout", "6s"];

#[test]
fn commands_report_lost_quorum_with_next_steps() {
    let mut cluster = start(3);
    crate::cluster::put(&cluster.nodes()[0], "color", "blue");
    for node in [1, 2] {
        cluster.node(node).kill().unwrap();
    }
    let survivor = &cluster.nodes()[0];
    wait::until("lost quorum in the cluster view", || {
        let view = survivor.get("/v1/cluster").unwrap().json().unwrap();
        view["leader"].is_null() && view["quorum"]["reachable"] == 1
    });
    // The error must describe the quorum, not the connection failures of the first and last endpoint.
    let address = |node: usize| cluster.nodes()[node].address().to_string();
    let endpoints = [address(1), address(0), address(2)].join(",");
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("a.snapshot");
    let file = file.to_str().unwrap();
    let cases = [
        (&["get", "color"][..], 6),
        (&["put", "color", "red"], 6),
        (&["ls"], 6),
        (&["del", "color"], 6),
        (&["del", "--prefix", "c", "--yes"], 6),
        (&["cluster", "remove", "n2"], 6),
        (&["cluster", "transfer"], 6),
        (&["snapshot", "save", file], 6),
        (&["status"], 8),
        (&["bench", "put", "--duration", "2s", "--warmup", "0"], 6),
    ];
    let check = |command: &[&str], code| {
        let output = run(&[command, &TIMEOUT, &["--endpoint", &endpoints]].concat());
        assert_eq!(output.code, Some(code), "{command:?}: {output:?}");
        for part in ["quorum lost: 1 of 3 voters", "start n2 or n3", "remex cluster recover --help"]
        {
            assert!(output.stderr.contains(part), "{command:?}: no {part:?} in {}", output.stderr);
        }
        assert!(!output.stderr.contains("refused"), "{command:?}: {}", output.stderr);
    };
    // Most commands wait until their time limit, so they run side by side.
    thread::scope(|scope| {
        for (command, code) in cases {
            scope.spawn(move || check(command, code));
        }
    });
    // With `--consistency stale`, a snapshot of the surviving node needs no quorum.
    expect_success(run_on(survivor, &["snapshot", "save", file, "--consistency", "stale"]));
    expect_success(run(&["snapshot", "verify", file]));
}

#[test]
fn status_names_members_that_run_without_data() {
    let mut cluster = start(3);
    for node in [0, 1] {
        cluster.node(node).kill().unwrap();
        fs::remove_dir_all(cluster.nodes()[node].data_directory()).unwrap();
    }
    for node in [0, 1] {
        cluster.node(node).start().unwrap();
    }
    for node in cluster.nodes() {
        wait::until("hint about cluster recovery", || {
            let status = run_on(node, &["status"]);
            let parts = ["data", "remex cluster recover --help"];
            status.code == Some(8) && parts.iter().all(|part| status.stderr.contains(part))
        });
    }
    // The hint also appears while the node has heard from only one of the two.
    wait::until("both members without data", || {
        let status = run_on(&cluster.nodes()[2], &["status"]);
        status.stderr.contains("n1, n2: running without data; start with the data")
    });
    let read = run_on(&cluster.nodes()[2], &[&["get", "a"][..], &TIMEOUT].concat());
    assert!(read.stderr.contains("n1, n2: running without data; start with the data"), "{read:?}");
}

#[test]
fn hanging_node_does_not_block_commands() {
    let cluster = start(1);
    let hung = &cluster.nodes()[0];
    hung.pause().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("a.snapshot");
    let file = file.to_str().unwrap();
    for command in [&["get", "a"][..], &["status"], &["snapshot", "save", file]] {
        let output = run_on(hung, &[command, &["--timeout", "500ms"]].concat());
        assert_eq!(output.code, Some(6), "{command:?}: {output:?}");
        assert!(output.stderr.contains("no response from"), "{command:?}: {output:?}");
    }
}

#[test]
#[ignore = "slow"]
fn transfer_skips_hanging_node() {
    let cluster = start(3);
    let leader = cluster.wait_leader().unwrap();
    let (hung, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let address = |node: usize| cluster.nodes()[node].address().to_string();
    cluster.nodes()[hung].pause().unwrap();
    // The client must not repeat a transfer, so it sends the request only to a node that responds.
    let endpoints = [address(hung), address(other)].join(",");
    let other = cluster.nodes()[other].name().to_owned();
    let transfer = ["cluster", "transfer", &other, "--timeout", "30s", "--endpoint", &endpoints];
    let printed = expect_success(run(&transfer));
    assert!(printed.starts_with(&format!("{other} is now the leader")), "{printed}");
    cluster.nodes()[hung].resume().unwrap();
}
