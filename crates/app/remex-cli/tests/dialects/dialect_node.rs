//! A node that serves the API of another store on a separate port.

use std::net::SocketAddr;

use remex_testkit::cluster::ports::free_address;
use remex_testkit::cluster::{Signal, TEST_TIMEOUT};
use remex_testkit::http::{HttpClient, Reply};

use crate::dialects::{Sandbox, eventually, send};

/// A node with fixed addresses and arguments.
pub(crate) struct DialectNode {
    /// The address at which the node serves the API of another store.
    pub(crate) dialect: SocketAddr,
    /// The address of the native API.
    pub(crate) native: SocketAddr,
    /// The address for peers.
    pub(crate) peer: SocketAddr,
    name: String,
    dialect_name: String,
    flags: Vec<String>,
    /// The data directory. The log files have the same name.
    directory: String,
    /// The number of the process; `None` before the first start.
    process: Option<usize>,
}

impl DialectNode {
    /// Returns a node without starting it.
    pub(crate) fn new(dialect: &str, name: &str, flags: &[&str]) -> Self {
        let [own_port, native, peer] = [(); 3].map(|()| free_address().unwrap());
        Self {
            dialect: own_port,
            native,
            peer,
            name: name.to_owned(),
            dialect_name: dialect.to_owned(),
            flags: flags.iter().map(|&flag| flag.to_owned()).collect(),
            directory: format!("data-{}", peer.port()),
            process: None,
        }
    }

    /// Starts a node with its own cluster, and waits until the node is ready.
    pub(crate) fn alone(sandbox: &mut Sandbox, dialect: &str, name: &str) -> Self {
        let mut dialect_node = Self::new(dialect, name, &[]);
        dialect_node.start(sandbox);
        dialect_node.wait_ready();
        dialect_node
    }

    /// Starts a cluster of three nodes with the names 1, 2 and 3.
    pub(crate) fn three(sandbox: &mut Sandbox, dialect: &str) -> [Self; 3] {
        let mut three = ["1", "2", "3"].map(|name| Self::new(dialect, name, &["--expect", "3"]));
        let peers = three.each_ref().map(|dialect_node| dialect_node.peer.to_string()).join(",");
        for dialect_node in &mut three {
            dialect_node.flags.extend(["--join".to_owned(), peers.clone()]);
            dialect_node.start(sandbox);
        }
        three.iter().for_each(Self::wait_ready);
        three
    }

    /// Gives this node the peer address of another node, which it replaces.
    pub(crate) fn move_to(&mut self, other: &Self) {
        self.peer = other.peer;
    }

    /// Starts or restarts the node.
    pub(crate) fn start(&mut self, sandbox: &mut Sandbox) {
        let (listen, peer_listen) = (self.native.to_string(), self.peer.to_string());
        let dialect = format!("{}={}", self.dialect_name, self.dialect);
        let mut arguments = vec!["serve", "--name", &self.name, "--data-dir", &self.directory];
        arguments.extend(["--listen", &listen, "--peer-listen", &peer_listen]);
        arguments.extend(["--dialect", &dialect]);
        arguments.extend(self.flags.iter().map(String::as_str));
        self.process = Some(sandbox.start(&self.directory, &arguments));
    }

    /// Kills the node with SIGKILL.
    pub(crate) fn kill(&self, sandbox: &mut Sandbox) {
        let process = sandbox.process(self.process.unwrap());
        process.signal(Signal::KILL).unwrap();
        process.wait_exit(TEST_TIMEOUT).unwrap();
    }

    /// Waits until the node exits. Returns the exit code.
    pub(crate) fn wait_exit(&self, sandbox: &mut Sandbox) -> Option<i32> {
        sandbox.process(self.process.unwrap()).wait_exit(TEST_TIMEOUT).unwrap().code()
    }

    /// Returns the log of the node.
    pub(crate) fn log(&self, sandbox: &mut Sandbox) -> String {
        sandbox.process(self.process.unwrap()).logs().stderr().unwrap()
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Waits until the node is ready.
    pub(crate) fn wait_ready(&self) {
        let ready = || self.get("/readyz").filter(|reply| reply.status == 200);
        eventually("a node that is ready", ready);
    }

    /// Waits until these members are the voters, and the cluster has no other members.
    pub(crate) fn wait_voters(&self, names: &[&str]) {
        eventually(&format!("the voters {names:?}"), || {
            let reply = self.get("/v1/cluster/members").filter(|reply| reply.status == 200)?;
            let members = reply.json().unwrap()["members"].as_array().unwrap().clone();
            let voters = members.iter().filter(|member| member["role"] == "voter");
            let mut seen: Vec<_> = voters.map(|it| it["name"].as_str().unwrap()).collect();
            seen.sort_unstable();
            (seen == names && members.len() == names.len()).then_some(reply.clone())
        });
    }

    /// Returns a member from the member list of this node.
    pub(crate) fn member(&self, name: &str) -> serde_json::Value {
        let members = send(self.native, "GET", "/v1/cluster/members", "").json().unwrap();
        let members = members["members"].as_array().unwrap();
        members.iter().find(|member| member["name"] == name).cloned().unwrap_or_default()
    }

    /// Sends a GET to the native API. Returns `None` if the node does not respond.
    fn get(&self, target: &str) -> Option<Reply> {
        HttpClient::new(self.native, TEST_TIMEOUT).get(target).ok()
    }
}

/// Repeats a GET until the response has this status and this body.
pub(crate) fn wait_for(address: SocketAddr, target: &str, status: u16, body: &str) -> Reply {
    eventually(&format!("{status} {body:?} at {target}"), || {
        let reply = HttpClient::new(address, TEST_TIMEOUT).get(target).ok()?;
        (reply.status == status && reply.text() == body).then_some(reply)
    })
}
