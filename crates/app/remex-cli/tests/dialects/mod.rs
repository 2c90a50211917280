//! Tests of the APIs and command lines of other stores, which Remex imitates, with real nodes.
//!
//! The tables in `docs/reference/dialects` number the documented behaviors of the other stores. The name of a test
//! begins with the numbers that it covers, for example `t5`. Tests repeat a check until it succeeds or a long deadline
//! passes.

mod access;
mod accounts;
mod across;
mod admission;
mod adopt;
mod adopt_damaged;
mod adopt_members;
mod adopt_prepared;
mod advice;
mod as_commands;
mod as_etcd;
mod as_etcd_addresses;
mod as_etcd_configuration;
mod as_etcd_runbooks;
mod as_hraftd;
mod as_options;
mod as_raft;
mod as_raft_example;
mod as_raftexample;
mod as_tailfeather;
mod bodies;
mod browser;
mod dialect_node;
mod etcd_backups;
mod force_new_cluster;
mod hraftd;
mod huffleraft;
mod raft;
mod raft_example;
mod raftexample;
mod scripts;
mod tailfeather;
mod users;

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::Path;
use std::process::{Command, Stdio};

use remex_testkit::cluster::{Cluster, Logs, Plan, Process, TEST_TIMEOUT, new_command};
use remex_testkit::http::{HttpClient, Reply};
use tempfile::TempDir;

use crate::binary;

/// Starts a cluster whose nodes also serve the API of the store TailFeather.
fn cluster(nodes: usize) -> Cluster {
    Cluster::start(&Plan::new(binary(), nodes, &["--dialect", "tailfeather"])).unwrap()
}

/// Starts a cluster like [`cluster`], with the limits of `remex as tailfeather`.
fn limited_cluster(nodes: usize) -> Cluster {
    let arguments = ["--dialect=tailfeather", "--max-key-chars=128", "--max-value-bytes=16KiB"];
    Cluster::start(&Plan::new(binary(), nodes, &arguments)).unwrap()
}

/// A directory for processes. Dropping it kills the processes.
struct Sandbox {
    processes: Vec<Process>,
    directory: TempDir,
}

impl Sandbox {
    fn new() -> Self {
        Self { processes: Vec::new(), directory: tempfile::tempdir().unwrap() }
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Starts remex in the directory. `label` is the name of its output files.
    fn start(&mut self, label: &str, arguments: &[&str]) -> usize {
        let command = self.command(arguments);
        self.launch(label, command)
    }

    /// Returns a command that runs remex in the directory.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = new_command(binary());
        command.args(arguments).current_dir(self.path()).stdin(Stdio::null());
        command
    }

    fn launch(&mut self, label: &str, command: Command) -> usize {
        let logs = Logs::new(self.path(), label);
        self.processes.push(Process::launch(command, &logs).unwrap());
        self.processes.len() - 1
    }

    fn process(&mut self, number: usize) -> &mut Process {
        &mut self.processes[number]
    }
}

impl Drop for Sandbox {
    /// The logs disappear with the directory, so a failed test prints their ends.
    #[expect(clippy::print_stderr, reason = "the harness shows this output with the failure")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.processes.iter().for_each(|process| eprintln!("{}", process.logs().tail()));
        }
    }
}

/// Returns an address of this machine beyond loopback.
pub(crate) fn own_ip() -> IpAddr {
    // Connecting a UDP socket sends nothing, but selects the address of an interface.
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    socket.connect("198.51.100.1:9").expect("this machine has a network interface");
    socket.local_addr().unwrap().ip()
}

/// Sends a request. `target` can contain characters that are invalid in URLs.
fn send(address: SocketAddr, method: &str, target: &str, body: &str) -> Reply {
    send_with(address, method, target, &[], body)
}

/// Sends a request that may wait for a quorum in vain. The node gives up after half a second.
fn send_briefly(address: SocketAddr, method: &str, target: &str, body: &str) -> Reply {
    send_with(address, method, target, &[("remex-timeout-ms", "500")], body)
}

/// Sends a request with headers.
fn send_with(
    address: SocketAddr,
    method: &str,
    target: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> Reply {
    let mut client = HttpClient::new(address, TEST_TIMEOUT);
    client.request(method, target, headers, body.as_bytes()).unwrap()
}
