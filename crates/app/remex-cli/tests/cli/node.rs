//! Commands, logs and metrics of a single real node.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use remex_testkit::cluster::{Logs, Process, TEST_TIMEOUT};
use remex_testkit::http::HttpClient;
use tempfile::TempDir;

use crate::cli::{binary, launch_node, run, run_with_input};

/// A node on a free port. Dropping the value kills the node.
pub(super) struct Node {
    process: Process,
    pub(super) url: String,
    _logs: TempDir,
}

impl Node {
    pub(super) fn start(directory: &Path, arguments: &[&str], variables: &[(&str, &str)]) -> Self {
        let (mut process, _logs) = launch_node(directory, arguments, variables);
        let first_line = |logs: &Logs| Some(logs.stdout().ok()?.split_once('\n')?.0.to_owned());
        let banner = process.wait_until("the banner", first_line).unwrap();
        let url = banner.trim_end().rsplit_once(" serves ").unwrap().1.to_owned();
        run(&["health", "--wait", "-e", &url]).expect(0, &format!("{url} ready\n"));
        Self { process, url, _logs }
    }

    pub(super) fn request(
        &self,
        method: &str,
        path: &str,
        body: impl AsRef<[u8]>,
    ) -> (u16, String) {
        let address = self.url.strip_prefix("http://").unwrap();
        let mut client = HttpClient::new(address.parse().unwrap(), TEST_TIMEOUT);
        let reply = client.request(method, path, &[], body.as_ref()).unwrap();
        (reply.status, reply.text())
    }

    /// Stops the node gracefully and returns its log.
    pub(super) fn stop(mut self) -> String {
        self.process.stop().unwrap();
        self.process.logs().stderr().unwrap()
    }
}

#[test]
fn json_log_lines_have_fields_and_no_values() {
    let directory = tempfile::tempdir().unwrap();
    let arguments = ["--log-format", "json", "--log-level", "trace"];
    let node = Node::start(directory.path(), &arguments, &[]);
    assert_eq!(
        node.request("GET", "/v1/log-level", ""),
        (200, "{\"level\":\"trace\"}\n".to_owned())
    );
    run(&["put", "a", "s3cret", "-e", &node.url]).expect(0, "");
    run(&["put", "a", "\"s3cret\"", "--if-absent", "-e", &node.url]).expect(4, "");
    run(&["get", "a", "-e", &node.url]).expect(0, "s3cret");
    let (status, _) = node.request("POST", "/v1/batch", "[{\"put\":\"s3cret\"}]");
    assert_eq!(status, 400);
    let (status, response) =
        node.request("PUT", "/v1/log-level", "{\"level\":\"info,remex=debug\"}");
    assert_eq!((status, &*response), (200, "{\"level\":\"info,remex=debug\"}\n"));
    let logged = node.stop();
    assert!(logged.lines().count() > 5, "{logged}");
    for line in logged.lines() {
        let object: serde_json::Value = serde_json::from_str(line).unwrap();
        for field in ["timestamp", "level", "target", "message"] {
            assert!(object[field].is_string(), "no {field} in {line}");
        }
    }
    assert!(!logged.contains("s3cret"), "{logged}");
}

#[test]
fn node_metrics_match_reference_page() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/metrics.md");
    let page = fs::read_to_string(page).unwrap();
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` | "));
    let documented: BTreeMap<&str, &str> =
        rows.map(|(name, rest)| (name, rest.split(' ').next().unwrap())).collect();
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), &[], &[]);
    let (status, text) = node.request("GET", "/metrics", "");
    assert_eq!(status, 200);
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    let shown: BTreeMap<&str, &str> = types.collect();
    assert_eq!(shown, documented);
    // Each series must appear only once, and each name needs a `# TYPE` line.
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    let series: BTreeSet<&str> =
        lines.iter().filter_map(|line| Some(line.rsplit_once(' ')?.0)).collect();
    assert_eq!(series.len(), lines.len(), "{text}");
    for line in lines {
        let name = line.split(['{', ' ']).next().unwrap();
        let bare = ["_bucket", "_sum", "_count"].iter().find_map(|end| name.strip_suffix(end));
        let known = |name: &str| shown.contains_key(name);
        assert!(known(name) || bare.is_some_and(known), "{line}");
        assert!(line.rsplit(' ').next().unwrap().parse::<f64>().is_ok(), "{line}");
    }
    node.stop();
}

#[test]
fn misspelled_variable_is_logged() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), &[], &[("REMEX_DATADIR", "/nonexistent")]);
    let logged = node.stop();
    let warning = "WARN remex::commands::serve: the variable REMEX_DATADIR is not a setting; did you \
                   mean REMEX_DATA_DIR?";
    assert!(logged.contains(warning), "{logged}");
}

#[test]
fn put_refuses_invalid_json_and_keeps_old_value() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), &[], &[]);
    let good = r#"{"a": 1}"#;
    run(&["put", "k", good, "-e", &node.url]).expect(0, "");
    let broken = "\n { \"a\":";
    let file = directory.path().join("broken.json");
    std::fs::write(&file, broken).unwrap();
    let at_file = format!("@{}", file.display());
    for output in [
        run(&["put", "k", broken, "-e", &node.url]),
        run(&["put", "k", &at_file, "-e", &node.url]),
        run_with_input(&["put", "k", "-", "-e", &node.url], broken.as_bytes()),
    ] {
        output.expect(1, "");
        assert!(output.stderr.contains("at line 2 column 7"), "{output:?}");
        assert!(
            output.stderr.contains("--raw") && !output.stderr.contains("text/plain"),
            "{output:?}"
        );
    }
    let (status, problem) = node.request("PUT", "/v1/kv/k", broken);
    assert_eq!(status, 400, "{problem}");
    assert!(problem.contains("line 2 column 7") && problem.contains("text/plain"), "{problem}");
    run(&["get", "k", "-e", &node.url]).expect(0, good);
    run(&["put", "k", broken, "--raw", "-e", &node.url]).expect(0, "");
    run(&["get", "k", "-e", &node.url]).expect(0, broken);
}

#[test]
fn config_file_can_be_in_data_directory() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("remex.toml"), "name = 'n1'\n").unwrap();
    let arguments = ["--config", "remex.toml", "--data-dir", "."];
    for _ in 0..2 {
        Node::start(directory.path(), &arguments, &[]).stop();
    }
}

#[test]
fn removed_lock_file_does_not_allow_second_process() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), &["--data-dir", "data"], &[]);
    let data = directory.path().join("data");
    fs::remove_file(data.join("lock")).unwrap();
    let ports = ["serve", "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"];
    let second = run(&[&ports[..], &["--data-dir", data.to_str().unwrap()]].concat());
    assert_eq!(second.code, Some(1), "{second:?}");
    assert!(second.stderr.contains("in use by another process"), "{second:?}");
    node.stop();
}

#[test]
fn node_exits_when_its_data_directory_is_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::start(directory.path(), &["--data-dir", "data"], &[]);
    let data = directory.path().join("data");
    fs::rename(&data, directory.path().join("old")).unwrap();
    fs::create_dir(&data).unwrap();
    let status = node.process.wait_exit(TEST_TIMEOUT).unwrap();
    let logged = node.process.logs().stderr().unwrap();
    assert_eq!(status.code(), Some(1), "{logged}");
    assert!(logged.contains("data was moved, removed or unmounted"), "{logged}");
    assert_eq!(fs::read_dir(&data).unwrap().count(), 0);
    let again = Node::start(directory.path(), &["--data-dir", "old"], &[]);
    again.stop();
}

#[test]
fn server_hints_are_printed_as_working_commands() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), &[], &[]);
    let list = format!("hint: list the keys: {} ls -e {}\n", binary().display(), node.url);
    for (arguments, exit, hint) in [
        (&["get", "nokey"][..], 3, &*list),
        (&["get", "nokey", "--rev", "999"], 3, "hint: use an earlier revision\n"),
        (&["cluster", "add", "n4"], 2, "hint: write HOST:PORT with the port for other nodes"),
    ] {
        let output = run(&[arguments, &["-e", &node.url]].concat());
        output.expect(exit, "");
        assert!(output.stderr.contains(hint), "{arguments:?}: {}", output.stderr);
    }
    node.stop();
}

#[test]
fn put_to_peer_port_exits_with_6_and_names_client_port() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), &[], &[]);
    let (_, text) = node.request("GET", "/v1/node", "");
    let about: serde_json::Value = serde_json::from_str(&text).unwrap();
    let output = run(&["put", "a", "1", "-e", about["peer_address"].as_str().unwrap()]);
    output.expect(6, "");
    let hint = format!("hint: send the request to {}\n", node.url);
    assert!(
        output.stderr.contains("port for other nodes") && output.stderr.ends_with(&hint),
        "{output:?}"
    );
    node.stop();
}
