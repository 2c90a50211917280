//! Commands that read data directories and files with damaged or malicious content.

use std::fs;
use std::path::Path;

use remex_testkit::cluster::{Signal, TEST_TIMEOUT, new_command};
use rustix::fs::{Mode, OFlags};

use crate::cli::{CommandOutput, launch, remex_command, run};

/// Runs a command and fails the test if the command does not exit within [`TEST_TIMEOUT`].
fn run_within_limit(arguments: &[&str]) -> CommandOutput {
    let (mut process, _logs) = launch(remex_command(arguments));
    let code = process.wait_exit(TEST_TIMEOUT).unwrap().code();
    let (stdout, stderr) = (process.logs().stdout().unwrap(), process.logs().stderr().unwrap());
    CommandOutput { code, stdout, stderr }
}

fn make_pipe(path: &Path) {
    assert!(new_command("mkfifo").arg(path).status().unwrap().success());
}

#[test]
fn named_pipe_instead_of_file_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["identity", "lock", "places", "owner"] {
        let directory = folder.path().join(name);
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("identity"), "remexid\x01").unwrap();
        fs::remove_file(directory.join(name)).ok();
        make_pipe(&directory.join(name));
        let directory = directory.to_str().unwrap();
        let compared = run_within_limit(&["cluster", "compare", directory]);
        assert_eq!(compared.code, Some(8), "{compared:?}");
        for arguments in [
            &["cluster", "recover", "--yes", "--data-dir", directory][..],
            &[
                "serve",
                "--listen",
                "127.0.0.1:0",
                "--peer-listen",
                "127.0.0.1:0",
                "--data-dir",
                directory,
            ],
        ] {
            let output = run_within_limit(arguments);
            assert!(output.code.is_some_and(|code| code != 0), "{arguments:?}: {output:?}");
        }
    }
    let pipe = folder.path().join("pipe");
    make_pipe(&pipe);
    let pipe = pipe.to_str().unwrap();
    let data = folder.path().join("data");
    for arguments in [
        &["snapshot", "verify", pipe][..],
        &["snapshot", "restore", pipe, "--data-dir", data.to_str().unwrap()],
    ] {
        let output = run_within_limit(arguments);
        assert_eq!(output.code, Some(2), "{output:?}");
        assert!(output.stderr.contains("must be a regular file"), "{output:?}");
    }
}

#[test]
fn signal_ends_a_check_that_waits_for_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let pipe = folder.path().join("pipe");
    make_pipe(&pipe);
    let line = "as etcd --check --cert-file pipe --key-file pipe --listen-client-urls https://127.0.0.1:0 \
        --advertise-client-urls https://127.0.0.1:0 --listen-peer-urls http://127.0.0.1:0";
    let mut command = remex_command(&Vec::from_iter(line.split(' ')));
    command.current_dir(folder.path());
    let (mut process, _logs) = launch(command);
    // This succeeds only if the pipe has a reader.
    let open = || {
        rustix::fs::open(&pipe, OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())
    };
    let _writer = process.wait_until("the check reads the pipe", |_| open().ok()).unwrap();
    process.signal(Signal::TERM).unwrap();
    assert!(!process.wait_exit(TEST_TIMEOUT).unwrap().success());
}

/// A report can come from another machine, so its texts must not change the printed table.
#[test]
fn compare_escapes_control_characters_of_reports() {
    let folder = tempfile::tempdir().unwrap();
    let holding = |node: &str, directory: &str, term: u64| {
        serde_json::json!({
            "directory": directory, "cluster_id": "c\u{1b}[2J", "node": node, "node_id": node,
            "last_term": term, "last_index": 1, "commit_index": 1, "revision": 1,
            "voters": [node], "damage": "gone\nrecover n9: /data",
        })
    };
    let long = format!("/{}", "x".repeat(70_000));
    let report = serde_json::json!({
        "recover": null,
        "directories": [
            holding("n1", &long, 1),
            holding("n2\nrecover n8: /data", "/data\r\nrecover n7: /data", 2),
        ],
        "unreadable": [{ "directory": "/d\nrecover n6: /data", "reason": "no\nrecover n5: /data" }],
    });
    let path = folder.path().join("report.json");
    fs::write(&path, report.to_string()).unwrap();
    let output = run(&["cluster", "compare", path.to_str().unwrap()]);
    assert_eq!(output.code, Some(0), "{output:?}");
    assert_eq!(output.stdout.lines().count(), 5, "heading, 3 directories, result: {output:?}");
    let text = format!("{}{}", output.stdout.as_str(), output.stderr);
    assert!(!text.contains(['\u{1b}', '\r']), "{output:?}");
    let recover: Vec<&str> = text.lines().filter(|line| line.starts_with("recover ")).collect();
    assert_eq!(recover.len(), 1, "{output:?}");
    assert!(recover[0].starts_with("recover n2\\nrecover n8"), "{output:?}");
}
