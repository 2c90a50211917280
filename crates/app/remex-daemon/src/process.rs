//! What a node expects from the program around it.

use std::sync::Arc;

use remex::{Config, Node};
use remex_tls::NodeTls;

use crate::addresses::Addresses;

/// The signals and the terminal of the process in which a node runs.
pub trait Process {
    /// Waits for the next request to stop. It cancels a start, and cuts a shutdown short.
    fn stop_requested(&mut self) -> impl Future<Output = ()>;

    /// Sets the certificates that SIGHUP reloads.
    fn reload_on_hangup(&mut self, certificates: Option<Arc<NodeTls>>);

    /// Runs while the node accepts requests, and returns when the node should stop.
    fn while_serving(&mut self, serving: Serving<'_>) -> impl Future<Output = ()>;
}

/// A node whose ports are open.
#[derive(Clone, Copy, Debug)]
pub struct Serving<'a> {
    /// It may still wait for its cluster.
    pub node: &'a Node,
    /// The settings, completed with the certificates and the URL for clients.
    pub config: &'a Config,
    /// Where the node listens.
    pub addresses: &'a Addresses,
    /// Whether the node belonged to a cluster before this start.
    pub was_member: bool,
}
