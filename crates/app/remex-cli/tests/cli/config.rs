//! `remex config check` and `remex config show`.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::cli::node::Node;
use crate::cli::{CommandOutput, remex_command};

const FREE_PORTS: [(&str, &str); 2] =
    [("REMEX_LISTEN", "127.0.0.1:0"), ("REMEX_PEER_LISTEN", "127.0.0.1:0")];

fn run_in(folder: &Path, line: &str) -> CommandOutput {
    let mut command = remex_command(&line.split(' ').collect::<Vec<_>>());
    command.current_dir(folder).envs(FREE_PORTS).output().unwrap().into()
}

#[track_caller]
fn expect_problem(folder: &Path, options: &str, part: &str) {
    let output = run_in(folder, &format!("config check {options}"));
    assert!(output.code == Some(8) && output.stdout.contains(part), "{options}: {output:?}");
    assert!(!format!("{output:?}").contains("rmx_secret"), "{output:?}");
}

#[test]
fn check_takes_the_file_as_an_argument_and_says_if_it_has_none() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("remex.toml"), "lisen = 'a'").unwrap();
    expect_problem(folder.path(), "remex.toml", "did you mean 'listen'?");
    assert!(run_in(folder.path(), "config check").stderr.contains("to check a file"));
}

#[test]
fn show_prints_sources_and_no_secret() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(
        folder.path().join("remex.toml"),
        "name = 'n7'\nheartbeat = '9ms'\npeer-secret-file = 'rmx_secret'",
    )
    .unwrap();
    let mut command =
        remex_command(&["config", "show", "--heartbeat", "50ms", "--token-file", "rmx_secret"]);
    let variables = [
        ("REMEX_CONFIG", "remex.toml"),
        ("REMEX_LOG_LEVEL", "warn"),
        ("REMEX_JOIN_TOKEN", "rmx_secret"),
    ];
    let output: CommandOutput =
        command.current_dir(folder.path()).envs(variables).output().unwrap().into();
    assert!(
        output.code == Some(0)
            && !(output.stdout.to_owned() + &output.stderr).contains("rmx_secret"),
        "{output:?}"
    );
    let shown: Value = serde_json::from_str(&output.stdout).unwrap();
    for (name, value, source) in [
        ("heartbeat", "50ms", "--heartbeat"),
        ("log-level", "warn", "REMEX_LOG_LEVEL"),
        ("name", "n7", "remex.toml"),
        ("max-request-bytes", "2MiB", "default"),
        ("join-token", "(hidden)", "REMEX_JOIN_TOKEN"),
    ] {
        let found =
            shown["settings"].as_array().unwrap().iter().find(|it| it["name"] == name).unwrap();
        assert!(found["value"] == value && found["source"] == source, "{found}");
    }
    let invalid = run_in(folder.path(), "config show --join http://ada:rmx_secret@h");
    assert!(
        invalid.code == Some(2)
            && !(invalid.stdout.to_owned() + &invalid.stderr).contains("rmx_secret"),
        "{invalid:?}"
    );
}

#[test]
fn check_finds_what_stops_a_start_and_creates_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    run_in(path, "cert init tls --node n1 --node n2").expect(0, "");
    fs::write(path.join("bad.toml"), "\nlisten =").unwrap();
    let used = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    for (options, part) in [
        ("--config bad.toml", "line 2"),
        ("--heartbeat 5 --log-format xml", "--log-format"),
        ("--expect 3", "--join"),
        ("--data-dir .", "files of other programs"),
        ("--log-dir bad.toml/log", "is not a directory"),
        ("--audit-file nowhere/audit", "audit file"),
        (&format!("--listen {}", used.local_addr().unwrap()), "the port is in use"),
        ("--tls nowhere", "cert init"),
        ("--name n1 --cacert tls/ca.crt --cert tls/n1.crt --key tls/n2.key", "tls/n2.key"),
        ("--name n1 --cacert tls/ca.crt --cert tls/n2.crt --key tls/n2.key", "common name"),
        ("--name n1 --cacert nowhere --cert tls/n1.crt --key tls/n1.key", "nowhere"),
        ("--require-client-cert", "without TLS"),
        ("--shared-cert", "needs --cert"),
        (
            "--shared-cert --peer-advertise n1.test:1 --cacert tls/ca.crt --cert tls/n1.crt --key tls/n1.key",
            "not valid for n1.test",
        ),
        ("--peer-secret-file rmx_secret", "create a secret"),
        ("--join 127.0.0.1:1 --token-file bad.toml", "join-token"),
    ] {
        expect_problem(path, options, part);
    }
    for line in
        ["config check", "config check --name n1 --tls tls", "config check --name n3 --tls tls"]
    {
        run_in(path, line).expect(0, "the configuration is valid\n");
    }
    assert!(!path.join("remex-data").exists() && !path.join("tls/n3.crt").exists());
}

#[test]
fn check_compares_with_the_data_of_a_running_node() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    fs::write(path.join("secret"), "0123456789abcdef0123").unwrap();
    let node = Node::start(path, &["--name", "n1", "--peer-secret-file", "secret"], &[]);
    let line = format!("config check --peer-secret-file secret --listen {}", node.url);
    run_in(path, &line).expect(0, "the configuration is valid\n");
    expect_problem(path, "--name n1", "--drop-security peer-secret");
    expect_problem(path, "--name n2 --peer-secret-file secret", "belongs to node n1");
}
