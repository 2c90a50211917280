//! A node that serves the API of another store on a separate port.

use std::net::SocketAddr;

use remex_testkit::cluster::ports::free_address;
use remex_testkit::cluster::{Cluster, Node, Plan, TEST_TIMEOUT};
use remex_testkit::http::{HttpClient, Reply};
use remex_testkit::wait;

use crate::dialects::{binary, send};

/// A node with fixed addresses and arguments.
pub(crate) struct DialectNode {
    /// The address at which the node serves the API of another store.
    pub(crate) dialect: SocketAddr,
    /// The address of the native API.
    pub(crate) native: SocketAddr,
    /// The address for peers.
    pub(crate) peer: SocketAddr,
    /// A cluster of only this node, because the tests form larger ones through the API.
    cluster: Cluster,
}

impl DialectNode {
    /// Returns a node without starting it.
    pub(crate) fn new(dialect: &str, name: &str, flags: &[&str]) -> Self {
        let [own_port, native, peer] = [(); 3].map(|()| free_address().unwrap());
        let dialect = format!("{dialect}={own_port}");
        let plan = Plan::new(binary(), 1, &[&["--dialect", &dialect], flags].concat());
        let mut cluster = Cluster::prepare(&plan).unwrap();
        *cluster.node(0) =
            Node::new(name, binary(), cluster.directory(), (native, peer), &plan.arguments);
        Self { dialect: own_port, native, peer, cluster }
    }

    /// Starts a node with its own cluster, and waits until the node is ready.
    pub(crate) fn alone(dialect: &str, name: &str) -> Self {
        let mut dialect_node = Self::new(dialect, name, &[]);
        dialect_node.start();
        dialect_node.wait_ready();
        dialect_node
    }

    /// Starts a cluster of three nodes with the names 1, 2 and 3.
    pub(crate) fn three(dialect: &str) -> [Self; 3] {
        let mut three = ["1", "2", "3"].map(|name| Self::new(dialect, name, &["--expect", "3"]));
        let peers = three.each_ref().map(|dialect_node| dialect_node.peer.to_string()).join(",");
        for dialect_node in &mut three {
            let node = dialect_node.process();
            node.set_flags(&[node.flags(), &[format!("--join={peers}")]].concat());
            dialect_node.start();
        }
        three.iter_mut().for_each(Self::wait_ready);
        three
    }

    /// Gives this node the peer address of another node, which it replaces.
    pub(crate) fn move_to(&mut self, other: &Self) {
        self.peer = other.peer;
        self.cluster.node(0).move_to((self.native, self.peer));
    }

    pub(crate) fn process(&mut self) -> &mut Node {
        self.cluster.node(0)
    }

    pub(crate) fn start(&mut self) {
        self.process().start().unwrap();
    }

    /// Waits until the node exits. Returns the exit code.
    pub(crate) fn wait_exit(&mut self) -> Option<i32> {
        self.process().wait_exit(TEST_TIMEOUT).unwrap().code()
    }

    pub(crate) fn name(&self) -> &str {
        self.cluster.nodes()[0].name()
    }

    pub(crate) fn wait_ready(&mut self) {
        self.process().wait_ready().unwrap();
    }

    pub(crate) fn wait_voters(&self, names: &[&str]) {
        self.cluster.wait_voters(0, names);
    }

    /// Returns a member from the member list of this node.
    pub(crate) fn member(&self, name: &str) -> serde_json::Value {
        let members = send(self.native, "GET", "/v1/cluster/members", "").json().unwrap();
        let members = members["members"].as_array().unwrap();
        members.iter().find(|member| member["name"] == name).cloned().unwrap_or_default()
    }
}

/// Repeats a GET until the response has this status and this body.
pub(crate) fn wait_for(address: SocketAddr, target: &str, status: u16, body: &str) -> Reply {
    wait::until(&format!("{status} {body:?} at {target}"), || {
        let reply = HttpClient::new(address, TEST_TIMEOUT).get(target).ok()?;
        (reply.status == status && reply.text() == body).then_some(reply)
    })
}
