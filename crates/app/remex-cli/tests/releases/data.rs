//! Starts a node on the data directory and on the snapshot of each release, and repeats the
//! requests whose responses the release has recorded.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use remex_testkit::cluster::{Cluster, Node, Plan, new_command};
use serde_json::{Value, json};

const PROGRAM: &str = env!("CARGO_BIN_EXE_remex");

/// Fields that are not stored: the rest of a time to live, and the id of the responding cluster in
/// an audit record, which is new after a restore.
const VARYING: &[&str] = &["remaining_ms", "cluster"];

/// The releases that had neither backups nor the API of etcd.
const WITHOUT_BACKUPS: [&str; 3] = ["e368541c", "e61fdbbc", "8e65259d"];

/// The releases that could not adopt the directory of etcd.
const WITHOUT_ADOPTION: [&str; 4] = ["e368541c", "e61fdbbc", "8e65259d", "172ec683"];

/// Whether the node belongs to the recorded cluster. A restore creates a new cluster, which has no backup jobs.
#[derive(Clone, Copy, PartialEq)]
enum Identity {
    Same,
    New,
}

#[test]
fn data_directory_of_each_release_opens_whole() {
    for release in releases() {
        check(&release, Identity::Same, |directory| {
            unpack(&release.join("directory.hex"), directory)
        });
    }
}

#[test]
fn snapshot_of_each_release_is_restored_whole() {
    releases()
        .iter()
        .for_each(|release| check_restore(release, "snapshot", &release.join("backup.snapshot")));
}

#[test]
fn backup_and_file_of_etcdctl_are_restored_whole() {
    let is_new = |release: &&PathBuf| !WITHOUT_BACKUPS.iter().any(|old| release.ends_with(old));
    for release in releases().iter().filter(is_new) {
        check_restore(release, "backup", release);
        check_restore(release, "snapshot", &release.join("etcdctl.snapshot"));
    }
}

#[test]
fn adopted_directory_opens_whole() {
    let is_new = |release: &&PathBuf| !WITHOUT_ADOPTION.iter().any(|old| release.ends_with(old));
    for release in releases().iter().filter(is_new) {
        let mut cluster = prepare();
        let node = cluster.node(0);
        unpack(&release.join("adopted.hex"), node.data_directory());
        let client = format!("http://{}", node.address());
        let peer = format!("http://{}", node.peer_address());
        let mut command = new_command(PROGRAM);
        command.args(["as", "etcd", "--name=n1", "--data-dir"]).arg(node.data_directory());
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        node.launch(command).unwrap();
        compare(node, &release.join("adopted.ndjson"), Identity::Same);
        // The directory of etcd was open to other users.
        assert_eq!(node.data_directory().metadata().unwrap().mode() & 0o777, 0o700);
    }
}

fn check_restore(release: &Path, command: &str, source: &Path) {
    check(release, Identity::New, |directory| {
        let mut restore = new_command(PROGRAM);
        restore.args([command, "restore"]).arg(source);
        let output = restore.args(["--name", "n1", "--data-dir"]).arg(directory).output();
        assert!(output.as_ref().unwrap().status.success(), "{source:?}: {output:?}");
    });
}

fn releases() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases");
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let releases: Vec<PathBuf> = paths.filter(|path| path.is_dir()).collect();
    assert!(releases.len() >= 5, "a release is missing: {releases:?}");
    releases
}

/// Starts a node in the data directory that `fill` creates, and compares its responses.
fn check(release: &Path, identity: Identity, fill: impl FnOnce(&Path)) {
    let mut cluster = prepare();
    let node = cluster.node(0);
    fill(node.data_directory());
    node.start().unwrap();
    compare(node, &release.join("responses.ndjson"), identity);
}

fn prepare() -> Cluster {
    Cluster::prepare(&Plan { binary: PROGRAM.into(), nodes: 1, arguments: Vec::new() }).unwrap()
}

/// Repeats the requests of a file, and compares the responses with the recorded ones.
fn compare(node: &mut Node, file: &Path, identity: Identity) {
    node.wait_ready().unwrap();
    let lines = fs::read_to_string(file).unwrap();
    assert!(!lines.is_empty(), "{file:?} has no responses");
    for line in lines.lines() {
        let mut recorded: Value = serde_json::from_str(line).unwrap();
        let is_job = recorded["path"].as_str().unwrap().starts_with("/v1/backups/jobs/");
        if is_job && identity == Identity::New {
            recorded["response"] = json!({"code": "not_found"});
        }
        let response = send(node, &recorded);
        assert!(contains(&response, &recorded["response"]), "{file:?}\n{line}\nnow: {response}");
    }
}

/// Returns the JSON of the response, or a list if it has several JSON lines.
fn send(node: &Node, request: &Value) -> Value {
    let text = |field: &str| request[field].as_str().unwrap();
    let headers = request["headers"].as_object().unwrap().iter();
    let headers: Vec<_> = headers.map(|(name, it)| (name.as_str(), it.as_str().unwrap())).collect();
    let reply =
        node.client().request(text("method"), text("path"), &headers, text("body").as_bytes());
    let body = reply.unwrap().text();
    serde_json::from_str(&body).unwrap_or_else(|_| {
        body.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).collect()
    })
}

/// Returns whether a response has everything that was recorded. Objects may have gained fields.
fn contains(response: &Value, recorded: &Value) -> bool {
    match (response, recorded) {
        (Value::Object(now), Value::Object(then)) => then.iter().all(|(name, then)| {
            now.get(name).is_some_and(|now| VARYING.contains(&name.as_str()) || contains(now, then))
        }),
        (Value::Array(now), Value::Array(then)) => {
            // The audit log grows with the snapshot, the restore and the start.
            let is_audit_log = then.first().is_some_and(|it| it.get("sequence").is_some());
            (now.len() == then.len() || (is_audit_log && now.len() > then.len()))
                && now.iter().zip(then).all(|(now, then)| contains(now, then))
        }
        _ => response == recorded,
    }
}

/// Creates the directory that the lines `folder PATH`, `file PATH LENGTH` and `at OFFSET HEX`
/// describe. All other bytes of its files are zero.
fn unpack(dump: &Path, directory: &Path) {
    fs::create_dir(directory).unwrap();
    let mut file = None;
    for line in fs::read_to_string(dump).unwrap().lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["folder", path] => fs::create_dir(directory.join(path)).unwrap(),
            ["file", path, length] => {
                let created = file.insert(File::create(directory.join(path)).unwrap());
                created.set_len(length.parse().unwrap()).unwrap();
            }
            ["at", offset, hex] => {
                let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
                let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
                file.as_ref().unwrap().write_all_at(&bytes, offset.parse().unwrap()).unwrap();
            }
            _ => panic!("{dump:?} has the line {line:?}"),
        }
    }
}
