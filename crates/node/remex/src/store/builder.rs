//! The settings of a store, and how it is opened.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use remex_model::Limits;
use remex_tls::{NodeTls, PeerSecret};

use super::Store;
use super::handle::Deadlines;
use crate::{Config, Node, OpenError, Protection, SecurityOptions};

/// Settings of a node. All of them are optional. By default, [`Builder::open`] creates a cluster of one
/// node in an empty directory, and starts the existing node in any other one.
///
/// Error messages use the names of the server's command-line options. `--data-dir` means the directory,
/// and `--peer-listen` means [`Builder::listen`]. Every other option is a method of the same name or a
/// field of [`Config`].
#[derive(Debug)]
#[must_use = "the builder does nothing before the call of `open`"]
pub struct Builder {
    config: Config,
    listen: Option<String>,
    security: SecurityOptions,
    pub(super) deadlines: Deadlines,
}

impl Builder {
    pub(super) fn new(directory: PathBuf) -> Self {
        let (config, security) = (Config::new(directory), SecurityOptions::default());
        Self { config, listen: None, security, deadlines: Deadlines::default() }
    }

    /// Sets the name of the node. The default is the host name. Nodes of one cluster that run on the same
    /// host need different names. The name of a node never changes after its first start.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.config.name = Some(name.into());
        self
    }

    /// Sets the address at which other nodes connect, as `host:port`. A node needs no other port. The
    /// default is any free port on the loopback interface, which suits a cluster of one node. Other nodes
    /// need a fixed port, so that they find each other again after all of them were stopped.
    pub fn listen(mut self, address: impl Into<String>) -> Self {
        self.listen = Some(address.into());
        self
    }

    /// Sets the address that this node announces to other nodes, as `host:port`. It is needed if the node
    /// is behind a proxy or listens on all interfaces.
    pub fn advertise(mut self, address: impl Into<String>) -> Self {
        self.config.peer_advertise = Some(address.into());
        self
    }

    /// Sets the peer addresses of nodes whose cluster this node joins. The setting has no effect once the
    /// node is a member, so a program can use it at every start.
    pub fn join<A: Into<String>>(mut self, addresses: impl IntoIterator<Item = A>) -> Self {
        self.config.join = addresses.into_iter().map(Into::into).collect();
        self
    }

    /// Makes the nodes of the [`Builder::join`] list create a cluster together, once this many of them are
    /// connected. If a cluster exists, the node joins it instead. All nodes need the same list and number.
    /// They can start in any order.
    pub fn expect(mut self, nodes: usize) -> Self {
        self.config.expect = Some(nodes);
        self
    }

    /// Makes a node with an empty directory wait until a member adds it with [`Store::join`]. Without this
    /// setting it creates or joins a cluster.
    pub fn wait(mut self) -> Self {
        self.config.wait = true;
        self
    }

    /// Encrypts the connections to other nodes, and refuses nodes without a certificate of a trusted CA. The
    /// default name of the node becomes the name in its certificate.
    pub fn tls(mut self, tls: Arc<NodeTls>) -> Self {
        self.config.security.tls = Some(tls);
        self
    }

    /// Refuses nodes that do not know this secret. The connections are not encrypted.
    pub fn peer_secret(mut self, secret: PeerSecret) -> Self {
        self.config.security.peer_secret = Some(secret);
        self
    }

    /// Permits a start without a protection that the node had at its last start. Without this call,
    /// [`Builder::open`] refuses such a start. Later starts do not need it.
    pub fn drop_security(mut self, protection: Protection) -> Self {
        self.security.dropped.push(protection);
        self
    }

    /// Sets the limits for keys, values and batches.
    pub fn limits(mut self, limits: Limits) -> Self {
        self.config.limits = limits;
        self
    }

    /// Sets the deadline of calls that read or write data. The default is 5 s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.deadlines.data = timeout;
        self
    }

    /// Changes settings of the node for which this builder has no method.
    pub fn config(mut self, change: impl FnOnce(&mut Config)) -> Self {
        change(&mut self.config);
        self
    }

    /// Starts the node. Creates the directory if it does not exist. Returns once the node listens for other
    /// nodes. It may not have joined a cluster or found a leader by then. [`Store::ready`] and all other
    /// calls wait for that until their deadline.
    ///
    /// Must be called within a tokio runtime with `enable_all`. The node's tasks run there until the store
    /// is closed or dropped.
    ///
    /// # Errors
    /// Returns an error if the settings contradict each other, if the directory is in use or cannot be
    /// recovered, or if the node cannot listen on the address. The message is one line that ends with a
    /// solution.
    pub async fn open(self) -> Result<Store, OpenError> {
        let Self { mut config, listen, security, deadlines } = self;
        if let Some(listen) = listen {
            let found = remex_tls::dns::resolve(&listen).await.map_err(|error| {
                OpenError::Config(format!(
                    "cannot listen on `{listen}`: {error}; use host:port, for example 127.0.0.1:7481"
                ))
            })?;
            config.peer_listen = *found.first().expect("a resolved host has an address");
        }
        let node = Node::open_with(config, &security).await?;
        Ok(Store::new(node, deadlines))
    }
}
