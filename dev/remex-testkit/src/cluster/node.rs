//! A process of `remex serve` and its directory.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::Signal;

use super::process::{Logs, Process, new_command};
use crate::http::{Failure, HttpClient, Reply};
use crate::wait::{self, TEST_TIMEOUT};

/// A node of a test cluster. It may be stopped.
#[derive(Debug)]
pub struct Node {
    name: String,
    binary: PathBuf,
    /// Arguments for name, directory and addresses.
    arguments: Vec<String>,
    /// Additional arguments, which a test can change between two starts.
    flags: Vec<String>,
    variables: Vec<(String, String)>,
    data_directory: PathBuf,
    address: SocketAddr,
    peer_address: SocketAddr,
    logs: Logs,
    process: Option<Process>,
}

impl Node {
    /// Creates a node without starting it. The data is in `directory/NAME`, and the logs are next
    /// to it. `addresses` are the addresses for clients and for peers.
    pub fn new(
        name: &str,
        binary: &Path,
        directory: &Path,
        addresses: (SocketAddr, SocketAddr),
        flags: &[String],
    ) -> Self {
        let (address, peer_address) = addresses;
        let data_directory = directory.join(name);
        let mut arguments = vec!["serve".to_owned()];
        let data = data_directory.display().to_string();
        for (flag, value) in [
            ("--name", name.to_owned()),
            ("--data-dir", data),
            ("--listen", address.to_string()),
            ("--peer-listen", peer_address.to_string()),
        ] {
            arguments.extend([flag.to_owned(), value]);
        }
        Self {
            name: name.to_owned(),
            binary: binary.to_owned(),
            arguments,
            flags: flags.to_vec(),
            variables: Vec::new(),
            data_directory,
            address,
            peer_address,
            logs: Logs::new(directory, name),
            process: None,
        }
    }

    /// Uses another program for the next start.
    pub fn set_binary(&mut self, binary: &Path) {
        binary.clone_into(&mut self.binary);
    }

    /// Returns the name of the node.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the address for peers.
    pub fn peer_address(&self) -> SocketAddr {
        self.peer_address
    }

    /// Returns the data directory.
    pub fn data_directory(&self) -> &Path {
        &self.data_directory
    }

    /// Returns the logs of all runs.
    pub fn logs(&self) -> &Logs {
        &self.logs
    }

    /// Returns whether the node was started. A node that crashed counts as started until a method notices its exit.
    pub fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// Returns whether the node was started and is not paused, so that a request to it would not hang.
    pub fn is_awake(&self) -> bool {
        self.process.as_ref().is_some_and(|process| !process.is_paused())
    }

    /// Returns the process id if the node runs.
    pub fn process_id(&self) -> Option<u32> {
        self.process.as_ref().map(Process::id)
    }

    /// Returns the additional arguments of `remex serve`.
    pub fn flags(&self) -> &[String] {
        &self.flags
    }

    /// Replaces the additional arguments of `remex serve` for the next start.
    pub fn set_flags(&mut self, flags: &[String]) {
        self.flags = flags.to_vec();
    }

    /// Sets environment variables for the next start.
    pub fn set_variables(&mut self, variables: Vec<(String, String)>) {
        self.variables = variables;
    }

    /// Changes the addresses for the next start.
    pub fn move_to(&mut self, addresses: (SocketAddr, SocketAddr)) {
        let old = [self.address.to_string(), self.peer_address.to_string()];
        let new = [addresses.0.to_string(), addresses.1.to_string()];
        for argument in &mut self.arguments {
            for (old, new) in old.iter().zip(&new) {
                if argument == old {
                    argument.clone_from(new);
                }
            }
        }
        (self.address, self.peer_address) = addresses;
    }

    /// Starts the process without waiting until it accepts requests.
    ///
    /// # Errors
    /// Fails if the node runs already, or the process cannot be started.
    pub fn start(&mut self) -> anyhow::Result<()> {
        self.serve(new_command(&self.binary))
    }

    fn serve(&mut self, mut command: Command) -> anyhow::Result<()> {
        command.args(&self.arguments).args(&self.flags);
        self.launch(command)
    }

    /// Starts the node with a complete command line, which must make it listen on its addresses.
    ///
    /// # Errors
    /// See [`Node::start`].
    pub fn launch(&mut self, mut command: Command) -> anyhow::Result<()> {
        ensure!(self.process.is_none(), "{} runs already", self.name);
        command.envs(self.variables.iter().map(|(name, value)| (name, value))).stdin(Stdio::null());
        self.process = Some(Process::launch(command, &self.logs)?);
        Ok(())
    }

    /// Starts the node with a maximum file size (`ulimit -f`). A write beyond the limit fails.
    ///
    /// # Errors
    /// See [`Node::start`].
    pub fn start_with_file_limit(&mut self, kib: u32) -> anyhow::Result<()> {
        // The unit of `ulimit -f` is 512 bytes in a POSIX shell.
        self.start_after(&format!("ulimit -c 0; ulimit -f {}", 2 * kib))
    }

    /// Starts the node from a shell that runs these commands first.
    ///
    /// # Errors
    /// See [`Node::start`].
    pub fn start_after(&mut self, commands: &str) -> anyhow::Result<()> {
        let script = format!("{commands}; exec \"$0\" \"$@\"");
        let mut shell = new_command("/bin/sh");
        shell.args(["-c", &script]).arg(&self.binary);
        self.serve(shell)
    }

    /// Kills the process with SIGKILL, if it runs.
    ///
    /// # Errors
    /// Fails if the process cannot be killed.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        match self.process.take() {
            Some(mut process) => process.kill().with_context(|| format!("killing {}", self.name)),
            None => Ok(()),
        }
    }

    /// Sends SIGKILL without waiting for the exit. The caller must call [`Node::kill`] later.
    ///
    /// # Errors
    /// Fails if the node does not run.
    pub fn kill_process(&self) -> anyhow::Result<()> {
        self.signal(Signal::KILL)
    }

    /// Pauses the process (SIGSTOP).
    ///
    /// # Errors
    /// Fails if the node does not run.
    pub fn pause(&self) -> anyhow::Result<()> {
        self.signal(Signal::STOP)
    }

    /// Resumes the process (SIGCONT).
    ///
    /// # Errors
    /// Fails if the node does not run.
    pub fn resume(&self) -> anyhow::Result<()> {
        self.signal(Signal::CONT)
    }

    /// Asks the process to stop (SIGTERM). [`Node::wait_exit`] waits for its exit.
    ///
    /// # Errors
    /// Fails if the node does not run.
    pub fn terminate(&self) -> anyhow::Result<()> {
        self.signal(Signal::TERM)
    }

    /// Sends a signal.
    ///
    /// # Errors
    /// Fails if the node does not run.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let process = self.process.as_ref().with_context(|| format!("{} is down", self.name))?;
        process.signal(signal).with_context(|| format!("signalling {}", self.name))
    }

    fn running(&mut self) -> anyhow::Result<&mut Process> {
        self.process.as_mut().with_context(|| format!("{} is down", self.name))
    }

    /// Waits until the process has exited.
    ///
    /// # Errors
    /// Fails if the node does not run, or has not exited after `limit`. The process then keeps
    /// running. The error contains its log.
    pub fn wait_exit(&mut self, limit: Duration) -> anyhow::Result<ExitStatus> {
        let status = self.running()?.wait_exit(limit)?;
        self.process = None;
        Ok(status)
    }

    /// Waits until `/readyz` reports that the node accepts requests.
    ///
    /// # Errors
    /// Fails if the node exits, or the time limit [`TEST_TIMEOUT`] passes. The error
    /// contains its log.
    pub fn wait_ready(&mut self) -> anyhow::Result<()> {
        self.wait_reply("/readyz", |reply| reply.status == 200).map(drop)
    }

    /// Repeats a GET request until the response meets a condition, and returns this response.
    ///
    /// # Errors
    /// Fails if the node exits, or the time limit [`TEST_TIMEOUT`] passes. The error
    /// contains the last response and the log.
    pub fn wait_reply(
        &mut self,
        target: &str,
        is_right: impl Fn(&Reply) -> bool,
    ) -> anyhow::Result<Reply> {
        let address = self.address;
        let get = |_: &Logs| HttpClient::new(address, TEST_TIMEOUT).get(target)?.require(&is_right);
        let reply = self.running()?.wait_until(&format!("the expected response to {target}"), get);
        if reply.is_err() && self.running()?.exit_status()?.is_some() {
            self.process = None;
        }
        reply
    }

    /// Returns the sum of all series of a metric whose labels contain `label`, or `None` if there
    /// are none.
    ///
    /// # Errors
    /// Fails if the node does not respond with valid metrics.
    pub fn metric(&self, name: &str, label: &str) -> anyhow::Result<Option<f64>> {
        let reply = self.get("/metrics")?;
        ensure!(reply.status == 200, "/metrics: {}", reply.status);
        let mut sum = None;
        for line in reply.text().lines().filter(|line| !line.starts_with('#')) {
            let (series, number) = line.rsplit_once(' ').context("a metric without a number")?;
            let (known, labels) = series.split_once('{').unwrap_or((series, ""));
            if known == name && labels.contains(label) {
                let number: f64 = number.parse().with_context(|| line.to_owned())?;
                sum = Some(sum.unwrap_or(0.0) + number);
            }
        }
        Ok(sum)
    }

    /// Sends a GET request on a new connection.
    ///
    /// # Errors
    /// Fails if there is no response.
    pub fn get(&self, target: &str) -> Result<Reply, Failure> {
        self.client().get(target)
    }

    /// Returns a new client for this node.
    pub fn client(&self) -> HttpClient {
        HttpClient::new(self.address, TEST_TIMEOUT)
    }
}

/// Waits until any of these nodes has logged a line that contains all parts. A line can appear after a response.
///
/// # Panics
/// Panics after [`TEST_TIMEOUT`], or if a log cannot be read.
pub fn wait_for_log_line(nodes: &[&Node], parts: &[&str]) {
    let has_line = |node: &&Node| {
        let log = node.logs.stderr().expect("the log of a node is readable");
        log.lines().any(|line| parts.iter().all(|part| line.contains(part)))
    };
    let tails = || nodes.iter().map(|node| node.logs.tail()).collect::<String>();
    wait::until(&format!("a log line with {parts:?}"), || {
        nodes.iter().copied().find(has_line).ok_or_else(tails)
    });
}
