//! A test cluster of several nodes.

use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, thread};

use anyhow::{Context, ensure};
use tempfile::TempDir;

use super::node::Node;
use super::{SECRET, ports};
use crate::history::History;
use crate::wait::{self, Deadline};

/// Settings of a test cluster.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Path of the `remex` program.
    pub binary: PathBuf,
    /// Number of nodes. If there are several, all of them get the same `--join` list and
    /// `--expect`.
    pub nodes: usize,
    /// Additional arguments of `remex serve` for every node.
    pub arguments: Vec<String>,
}

impl Plan {
    /// Returns the plan for a number of nodes with these additional arguments.
    pub fn new(binary: impl Into<PathBuf>, nodes: usize, arguments: &[&str]) -> Self {
        let arguments = arguments.iter().map(|&argument| argument.to_owned()).collect();
        Self { binary: binary.into(), nodes, arguments }
    }
}

/// The nodes of a cluster, and the temporary directory with all their files.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    directory: Option<TempDir>,
    plan: Plan,
    history: Option<Arc<History>>,
}

impl Cluster {
    /// Assigns ports and directories to the nodes, but starts none of them.
    ///
    /// # Errors
    /// Fails if the directory cannot be created, or no port is free.
    pub fn prepare(plan: &Plan) -> anyhow::Result<Self> {
        Self::prepare_in(plan, &std::env::temp_dir())
    }

    /// Like [`Cluster::prepare`], with the directory of the cluster in `parent`.
    ///
    /// # Errors
    /// See [`Cluster::prepare`].
    pub fn prepare_in(plan: &Plan, parent: &Path) -> anyhow::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("remex-cluster-")
            .tempdir_in(parent)
            .context("creating a directory for the cluster")?;
        let mut addresses = Vec::new();
        for _ in 0..plan.nodes {
            addresses.push((ports::free_address()?, ports::free_address()?));
        }
        let peers: Vec<String> = addresses.iter().map(|(_, peer)| peer.to_string()).collect();
        let mut arguments = plan.arguments.clone();
        if plan.nodes > 1 {
            arguments.extend(["--join".to_owned(), peers.join(",")]);
            arguments.extend(["--expect".to_owned(), plan.nodes.to_string()]);
        }
        let mut cluster = Self {
            nodes: Vec::new(),
            directory: Some(directory),
            plan: plan.clone(),
            history: None,
        };
        for addresses in addresses {
            cluster.push(addresses, &arguments);
        }
        Ok(cluster)
    }

    fn push(&mut self, addresses: (SocketAddr, SocketAddr), flags: &[String]) {
        let name = format!("n{}", self.nodes.len() + 1);
        let node = Node::new(&name, &self.plan.binary, self.directory(), addresses, flags);
        self.nodes.push(node);
    }

    /// Adds a node with additional arguments, but does not start it. Returns its index.
    ///
    /// # Errors
    /// Fails if no port is free.
    pub fn add(&mut self, flags: &[&str]) -> anyhow::Result<usize> {
        let addresses = (ports::free_address()?, ports::free_address()?);
        let mut arguments = self.plan.arguments.clone();
        arguments.extend(flags.iter().map(|flag| (*flag).to_owned()));
        self.push(addresses, &arguments);
        Ok(self.nodes.len() - 1)
    }

    /// Starts a cluster, and waits until every node accepts requests.
    ///
    /// # Errors
    /// Fails if a node exits, or does not accept requests within [`wait::TEST_TIMEOUT`]. The error
    /// contains the logs.
    pub fn start(plan: &Plan) -> anyhow::Result<Self> {
        let mut cluster = Self::prepare(plan)?;
        cluster.nodes.iter_mut().try_for_each(Node::start)?;
        cluster.wait_ready()?;
        Ok(cluster)
    }

    /// Returns the nodes, starting with `n1`.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Returns the nodes, starting with `n1`.
    pub fn nodes_mut(&mut self) -> &mut [Node] {
        &mut self.nodes
    }

    /// Returns the node with this index, counted from 0.
    ///
    /// # Panics
    /// Panics if the index is too large.
    pub fn node(&mut self, index: usize) -> &mut Node {
        &mut self.nodes[index]
    }

    /// Returns the directory with all files of the nodes.
    ///
    /// # Panics
    /// Never panics, because the directory exists until the cluster is dropped.
    pub fn directory(&self) -> &Path {
        self.directory.as_ref().expect("the directory exists until the cluster is dropped").path()
    }

    /// Writes this history into the directory of the cluster if the test fails.
    pub fn keep_history(&mut self, history: Arc<History>) {
        self.history = Some(history);
    }

    /// Waits until every started node accepts requests.
    ///
    /// # Errors
    /// Fails if a node exits, or does not accept requests within [`wait::TEST_TIMEOUT`]. The error
    /// contains all logs.
    pub fn wait_ready(&mut self) -> anyhow::Result<()> {
        let mut running = self.nodes.iter_mut().filter(|node| node.is_started());
        let outcome = running.try_for_each(Node::wait_ready);
        outcome.with_context(|| self.log_tails())
    }

    /// Returns the node that reports itself as leader with the highest term. Paused nodes are left out.
    pub fn leader(&self) -> Option<usize> {
        let leads = |(index, node): (usize, &Node)| {
            let status = node.get("/v1/status").ok()?.json().ok()?;
            (status["role"] == "leader").then(|| (status["term"].as_u64(), index))
        };
        let leaders = self.nodes.iter().enumerate().filter(|(_, node)| node.is_awake());
        leaders.filter_map(leads).max().map(|(_, index)| index)
    }

    /// Waits until the cluster has a leader.
    ///
    /// # Errors
    /// Fails if no node becomes leader within [`wait::TEST_TIMEOUT`]. The error contains all logs.
    pub fn wait_leader(&self) -> anyhow::Result<usize> {
        Deadline::default()
            .until("a leader", || Ok(self.leader()))
            .with_context(|| self.log_tails())
    }

    /// Waits until a node reports exactly these members, in alphabetical order, all of them voters.
    ///
    /// # Panics
    /// Panics after [`wait::TEST_TIMEOUT`].
    #[track_caller]
    pub fn wait_voters(&self, node: usize, names: &[&str]) {
        wait::until(&format!("the voters {names:?}"), || {
            let view = self.nodes[node].get("/v1/cluster")?.json()?;
            let members = view["members"].as_array().cloned().unwrap_or_default();
            let mut known: Vec<_> = members.iter().filter_map(|it| it["name"].as_str()).collect();
            known.sort_unstable();
            let all_vote = members.iter().all(|member| member["role"] == "voter");
            let is_complete = known == names && all_vote && view["changing"] == false;
            ensure!(is_complete, "{view}\n{}", self.log_tails());
            Ok(())
        });
    }

    /// Returns the last lines of all logs.
    pub fn log_tails(&self) -> String {
        self.nodes.iter().map(|node| node.logs().tail()).collect()
    }

    /// Returns the log files that contain [`SECRET`]. Only values contain this text, and values
    /// must never be logged.
    fn leaks(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.directory()).into_iter().flatten().flatten();
        let is_output = |path: &PathBuf| {
            path.extension().is_some_and(|extension| extension == "stdout" || extension == "stderr")
        };
        let outputs = entries.map(|entry| entry.path()).filter(is_output);
        let leaks = |path: &PathBuf| {
            fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(SECRET))
        };
        outputs.filter(leaks).collect()
    }

    fn keep_directory(&mut self) {
        let Some(directory) = self.directory.take() else { return };
        let path = directory.keep();
        let mut report = format!("data and logs of the failed test: {}\n", path.display());
        if let Some(history) = &self.history
            && let Err(error) = history.write_ndjson(&path.join("history.ndjson"))
        {
            report.push_str(&format!("the history could not be written: {error:#}\n"));
        }
        // An error means that standard error is closed. The test has failed anyway.
        std::io::stderr().write_all(report.as_bytes()).ok();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.nodes.clear();
        if thread::panicking() {
            self.keep_directory();
            return;
        }
        let leaks = self.leaks();
        if !leaks.is_empty() {
            self.keep_directory();
            panic!("the logs {leaks:?} contain values");
        }
    }
}
