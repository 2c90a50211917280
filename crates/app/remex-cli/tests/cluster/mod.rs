//! Tests with clusters of real `remex` processes.
//!
//! A failed test keeps the data and logs of its cluster, and prints their path.

mod audit_and_quotas;
mod backups;
#[cfg(feature = "s3")]
mod backups_in_s3;
mod bench;
mod browsing;
mod client;
mod clocks;
mod cluster_creation;
mod configuration;
mod copy;
mod delivery;
mod dev;
mod disk_copies;
mod disk_damage;
pub(crate) mod doctor;
mod documents;
mod dry_run;
mod edit_and_run;
mod etcd_faults;
mod events;
mod exact_values;
mod export;
pub(crate) mod file_modes;
mod first_mistakes;
mod first_start;
mod forget;
mod free_space;
mod history;
mod http;
mod import;
mod joining;
mod json;
mod kill;
mod kube_fold;
mod kube_log;
mod kube_objects;
mod kube_undo;
mod lasting_history;
mod leader_behind;
mod leases;
mod load;
mod local_console;
mod locks;
mod log_levels;
mod long_commands;
mod lost_quorum;
mod many_clients;
mod members;
mod mirror;
mod monitoring;
mod name_servers;
mod narrow_links;
mod nginx;
mod openapi;
mod partitions;
mod preferred_leaders;
mod prometheus;
mod recovery;
mod refusals;
mod refused_connections;
mod restore;
mod revert;
mod revert_backup;
mod rolling_restart;
mod security_accidents;
mod sessions;
mod settings;
mod sharing;
mod shutdown;
mod side_effects;
#[cfg(target_os = "linux")]
mod slow_disks;
mod snapshots;
mod split;
#[cfg(target_os = "linux")]
mod stuck_renewals;
#[cfg(target_os = "linux")]
mod stuck_voters;
mod terminal_width;
mod tls;
mod tls_tools;
mod top;
mod transactions;
mod users;
mod value_rules;
mod version;
mod watch;

use std::fs;
use std::path::Path;
use std::time::Duration;

use remex_client::{Client, Endpoint, Options};
use remex_testkit::cluster::{
    Cluster, CommandOutput, Node, Plan, TEST_TIMEOUT, new_command, wait_for_log_line,
};
use remex_testkit::http::{HttpClient, Reply};
use remex_testkit::wait;

use crate::binary;

/// Starts a cluster and waits until all nodes are ready.
fn start(nodes: usize) -> Cluster {
    let cluster = Cluster::start(&plan(nodes)).unwrap();
    // A ready follower may not have applied an entry of the leader yet. Without a quorum, it would then refuse stale reads too.
    if nodes > 1 {
        for node in cluster.nodes() {
            let applied = || node.metric("remex_applied_index", "").unwrap();
            wait::until("an applied entry of the leader", || applied() > Some(1.0));
        }
    }
    cluster
}

/// Chooses the ports and directories of a cluster, but does not start its nodes.
fn prepare(nodes: usize) -> Cluster {
    Cluster::prepare(&plan(nodes)).unwrap()
}

fn plan(nodes: usize) -> Plan {
    Plan::new(binary(), nodes, &[])
}

/// Small segments and buffers. The leader keeps no log entries for lagging followers, so a follower that misses a few
/// megabytes needs a snapshot.
const SMALL_LIMITS: [&str; 10] = [
    "--segment-bytes",
    "1MiB",
    "--buffer-bytes",
    "256KiB",
    "--log-keep-bytes",
    "0",
    "--max-request-bytes",
    "64KiB",
    "--max-batch-ops",
    "64",
];

fn small_plan(nodes: usize) -> Plan {
    Plan::new(binary(), nodes, &SMALL_LIMITS)
}

/// Starts a cluster with [`SMALL_LIMITS`].
fn start_small(nodes: usize) -> Cluster {
    Cluster::start(&small_plan(nodes)).unwrap()
}

/// The header for a request that must fail at its time limit.
const SHORT_TIMEOUT: (&str, &str) = ("remex-timeout-ms", "1000");

/// Returns a Rust client of these nodes, with the time limit of the harness.
fn rust_client(nodes: &[&Node]) -> Client {
    let endpoints: Vec<String> = nodes.iter().map(|node| node.address().to_string()).collect();
    connect(&endpoints.join(","), TEST_TIMEOUT)
}

/// Like [`Client::connect`], with this time limit for each request.
fn connect(endpoints: &str, timeout: Duration) -> Client {
    let options = Options { timeout, ..Options::default() };
    Client::new(Endpoint::parse_list(endpoints).unwrap(), options).unwrap()
}

/// Runs a client command with this node as its endpoint.
fn run_on(node: &Node, arguments: &[&str]) -> CommandOutput {
    let endpoint = format!("http://{}", node.address());
    run(&[arguments, &["--endpoint", &endpoint]].concat())
}

/// Runs the program `remex` until it exits.
fn run(arguments: &[&str]) -> CommandOutput {
    new_command(binary()).args(arguments).output().unwrap().into()
}

/// Returns the standard output of a command that must succeed.
fn expect_success(output: CommandOutput) -> String {
    assert_eq!(output.code, Some(0), "{output:?}");
    output.stdout
}

/// Waits until a new cluster has stored its first settings. It then has the cluster version for sessions.
pub(crate) fn wait_for_settings(node: &Node) {
    wait::until("first settings", || node.get("/v1/settings/max-key-chars").unwrap().status == 200);
}

/// Raises the cluster version to that of value files, without a new revision. A backup at a time of day needs the same one.
pub(crate) fn enable_value_files(node: &Node) {
    wait_for_settings(node);
    let folder = node.data_directory().with_extension("backups");
    expect_success(backups::backup(
        node,
        &format!("schedule --to {} --at 03:00", folder.display()),
    ));
    backups::wait_for_state(node, "ok");
    let reply = send(&mut node.client(), "DELETE", "/v1/backups/schedule", &[]);
    assert!(reply.status < 300, "{}", reply.text());
}

/// Makes a node flush its changes and rewrite its engine.
fn defragment(node: &Node) {
    let mut client = node.client();
    let reply = client.request("POST", "/v3/maintenance/defragment", &[], b"{}").unwrap();
    assert_eq!(reply.status, 200, "{}", reply.text());
}

/// Kills all nodes, starts them again, and waits until they are ready.
fn restart_all(cluster: &mut Cluster) {
    cluster.nodes_mut().iter_mut().for_each(|node| node.kill().unwrap());
    cluster.nodes_mut().iter_mut().for_each(|node| node.start().unwrap());
    cluster.wait_ready().unwrap();
}

fn node_id(node: &Node) -> String {
    text_at(&node.get("/v1/node").unwrap(), "/id")
}

/// Writes 7.5 MB through a node, and waits until the node has removed old log segments.
fn write_filler_keys(node: &Node) {
    let value = "v".repeat(15_000);
    let mut client = node.client();
    let to_put = |number| format!(r#"{{"put":{{"key":"filler/{number:04}","text":"{value}"}}}}"#);
    let puts: Vec<String> = (0..FILLER_KEYS).map(to_put).collect();
    // A request costs more than its bytes. Four values fit into a request of `SMALL_LIMITS`.
    for batch in puts.chunks(4) {
        let body = format!("[{}]", batch.join(","));
        let reply = client.request("POST", "/v1/batch", &[], body.as_bytes()).unwrap();
        assert_eq!(reply.status, 200, "{}", reply.text());
    }
    let first = |node: &Node| node.metric("remex_log_first_index", "").unwrap().unwrap_or(0.0);
    wait::until("removed log segments", || first(node) > 25.0);
}

/// Number of keys that [`write_filler_keys`] writes.
const FILLER_KEYS: usize = 500;

/// Copies a directory with its content.
pub(crate) fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_folder(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// Writes a key. The request must succeed.
fn put(node: &Node, key: &str, value: &str) {
    let reply = node.client().request("PUT", &format!("/v1/kv/{key}"), &[], value.as_bytes());
    let reply = reply.unwrap();
    assert!(matches!(reply.status, 200 | 201), "{}: {}", reply.status, reply.text());
}

/// Reads a key. The key must exist.
fn get(node: &Node, key: &str) -> String {
    let reply = node.get(&format!("/v1/kv/{key}")).unwrap();
    assert_eq!(reply.status, 200, "{key}: {}", reply.text());
    reply.text()
}

/// Returns the string at this JSON pointer of a response.
fn text_at(reply: &Reply, pointer: &str) -> String {
    let json = reply.json().unwrap();
    let text = json.pointer(pointer).and_then(|value| value.as_str());
    text.unwrap_or_else(|| panic!("no text at {pointer} in {json}")).to_owned()
}

fn cluster_id(node: &Node) -> String {
    text_at(&node.get("/v1/cluster").unwrap(), "/id")
}

/// Sends a request without a body. Any response status is accepted.
fn send(client: &mut HttpClient, method: &str, target: &str, headers: &[(&str, &str)]) -> Reply {
    client.request(method, target, headers, b"").unwrap()
}
