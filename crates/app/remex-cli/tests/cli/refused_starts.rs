//! Starts that `remex serve` and `remex dev` refuse with one error line and without writing files.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use crate::cli::{CommandOutput, remex_command, run};

/// Checks that a command failed with this exit code, and printed one error line that contains all parts.
#[track_caller]
fn assert_refused(output: &CommandOutput, code: i32, parts: &[&str]) {
    output.expect(code, "");
    assert_eq!(output.stderr.lines().count(), 1, "{}", output.stderr);
    assert!(output.stderr.starts_with("error: "), "{}", output.stderr);
    for part in parts {
        assert!(output.stderr.contains(part), "no {part:?} in {}", output.stderr);
    }
}

fn serve_with_file(directory: &Path, text: &str) -> CommandOutput {
    let file = directory.join("remex.toml");
    fs::write(&file, text).unwrap();
    run(&["serve", "--config", file.to_str().unwrap()])
}

#[test]
fn serve_with_busy_port_writes_no_files() {
    let directory = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let data = directory.path().join("data");
    let output = run(&["serve", "--listen", &address, "--data-dir", data.to_str().unwrap()]);
    assert_refused(&output, 1, &[&address, "in use", "--listen"]);
    assert!(!data.exists());
}

/// Returns the paths and contents of the files in a directory.
fn contents(directory: &Path) -> Vec<(String, Vec<u8>)> {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut contents: Vec<_> =
        entries.map(|path| (path.display().to_string(), fs::read(path).unwrap())).collect();
    contents.sort();
    contents
}

#[test]
fn directory_with_files_of_other_programs_is_refused_unchanged() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().to_str().unwrap();
    for name in ["hosts", "passwd", "fstab", "group", "shadow"] {
        fs::write(directory.path().join(name), name).unwrap();
    }
    let before = contents(directory.path());
    let commands = [
        &["serve", "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0", "--data-dir", path][..],
        &["as", "hraftd", path],
        &["as", "tailfeather", "--port=9079", "--Bootstrap", "--DataPath", path],
    ];
    for command in commands {
        let output = run(command);
        assert_eq!(output.code, Some(9), "{output:?}");
        for part in [path, "fstab, group, hosts, 2 more", "nothing was changed", "remex-data"] {
            assert!(output.stderr.contains(part), "no {part:?} in {}", output.stderr);
        }
        assert_eq!(contents(directory.path()), before);
    }
}

#[test]
fn dev_with_busy_port_starts_no_node() {
    let directory = tempfile::tempdir().unwrap();
    let keep = directory.path().join("keep");
    // The node ports are `--port-base` and higher ports, which must be valid too. So the test needs a lower port.
    let taken = loop {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        if (1025..=65_400).contains(&listener.local_addr().unwrap().port()) {
            break listener;
        }
    };
    let port = taken.local_addr().unwrap().port().to_string();
    let output = run(&["dev", "--port-base", &port, "--keep", keep.to_str().unwrap()]);
    assert_refused(
        &output,
        1,
        &[&format!("port {port} for clients of n1: the port is in use"), "--port-base"],
    );
    assert!(!keep.exists());

    // An existing cluster directory has its ports in `cluster.json`, so the error must not propose `--port-base`.
    let keep = keep.to_str().unwrap();
    assert_eq!(run(&["dev", "--port-base", &port, "--write", keep]).code, Some(0));
    let output = run(&["dev", "--keep", keep]);
    assert_refused(
        &output,
        1,
        &[&format!("cannot open port {port}"), &format!("{keep}/cluster.json")],
    );
    assert!(!output.stderr.contains("--port-base"), "{}", output.stderr);
}

#[test]
fn invalid_config_file_error_names_key() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let name = path.join("remex.toml").display().to_string();
    let output = serve_with_file(path, "data_dir = '/tmp/x'\n");
    assert_refused(&output, 2, &[&name, "'data_dir'", "did you mean 'data-dir'?"]);
    let output = serve_with_file(path, "max-value-bytes = '30MiB'\n");
    assert_refused(&output, 2, &["max-value-bytes in", &name, "'30MiB'", "must be at most"]);
    let output = serve_with_file(path, "listen = \n");
    assert_refused(&output, 2, &[&name, "line 1"]);
    assert_refused(&run(&["serve", "--config", "/nonexistent"]), 2, &["/nonexistent", "--config"]);
}

#[test]
fn option_overrides_variable_and_variable_overrides_config_file() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("remex.toml");
    fs::write(&file, "expect = 'from the file'\n").unwrap();
    let serve = |flag: Option<&str>, variable: Option<&str>| {
        let mut command = remex_command(&["serve"]);
        command.env("REMEX_CONFIG", &file).current_dir(directory.path());
        if let Some(flag) = flag {
            command.args(["--expect", flag]);
        }
        if let Some(variable) = variable {
            command.env("REMEX_EXPECT", variable);
        }
        CommandOutput::from(command.output().unwrap())
    };
    assert_refused(&serve(None, None), 2, &["expect in ", "'from the file'"]);
    assert_refused(&serve(None, Some("from env")), 2, &["REMEX_EXPECT: 'from env'"]);
    assert_refused(&serve(Some("from flag"), Some("from env")), 2, &["--expect: 'from flag'"]);
}

#[test]
fn overlapping_ports_are_refused_with_remedy() {
    let output = run(&["serve", "--listen", "127.0.0.1:7000", "--peer-listen", "0.0.0.0:7000"]);
    assert_refused(&output, 2, &["--listen and --peer-listen overlap", "--single-port"]);
    let two = ["serve", "--dialect", "hraftd=[::]:7000", "--dialect", "raftexample=0.0.0.0:7000"];
    assert_refused(&run(&two), 2, &["--dialect hraftd and --dialect raftexample", "another port"]);
    let always = ["serve", "--dialect", "raft=127.0.0.1:7000"];
    assert_refused(&run(&always), 2, &["every node always serves the API of raft", "hraftd"]);
    let said = ["serve", "--single-port", "--peer-listen", "127.0.0.1:7000"];
    assert_refused(
        &run(&said),
        2,
        &["--peer-listen is 127.0.0.1:7000", "--single-port", "leave --peer-listen out"],
    );
}

#[test]
fn contradicting_timeouts_error_names_both_values() {
    let arguments = ["serve", "--heartbeat", "300ms"];
    assert_refused(
        &run(&arguments),
        2,
        &["750 ms", "300 ms", "raise --election-timeout or lower --heartbeat"],
    );
    let long_pause = ["serve", "--connect-pause", "2s"];
    assert_refused(&run(&long_pause), 2, &["2000 ms", "1000 ms"]);
    assert_refused(&run(&["serve", "--peer-timeout", "1h"]), 2, &["3600000 ms", "at most"]);
}

#[test]
fn invalid_cluster_file_is_refused_before_files_are_written() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("cluster.json");
    let path = file.to_str().unwrap();
    let serve = |more: &[&str]| {
        let words = ["serve", "--cluster-file", path];
        let mut command = remex_command(&[&words[..], more].concat());
        CommandOutput::from(command.current_dir(directory.path()).output().unwrap())
    };
    assert_refused(&serve(&["--name", "a"]), 2, &["--cluster-file", path, "cannot read"]);
    fs::write(&file, r#"[{"node_id":"a","rpc_url":"localhost:1","api_url":"localhost:2"}]"#)
        .unwrap();
    assert_refused(&serve(&[]), 2, &["add --name"]);
    assert_refused(&serve(&["--name", "b"]), 2, &[path, "no node b", "only a"]);
    fs::write(&file, r#"[{"node_id":"a","rpc_url":"localhost:1"}]"#).unwrap();
    assert_refused(&serve(&["--name", "a"]), 2, &["missing field `api_url`"]);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

#[test]
fn log_dir_with_other_files_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let log_directory = directory.path().join("fast");
    fs::create_dir(&log_directory).unwrap();
    fs::write(log_directory.join("letter"), "dear").unwrap();
    let data = directory.path().join("data");
    let ports = ["--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"];
    let folders =
        ["--data-dir", data.to_str().unwrap(), "--log-dir", log_directory.to_str().unwrap()];
    let output = run(&[&["serve"], &ports[..], &folders[..]].concat());
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    let last = output.stderr.lines().last().unwrap();
    assert!(last.contains("contains letter") && last.contains("use an empty directory"), "{last}");
}
