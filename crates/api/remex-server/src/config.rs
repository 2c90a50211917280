//! Configuration of a server.

use std::sync::Arc;

use remex_input::memory;
use remex_input::open_files::FileBudget;
use remex_model::{Admin, Service};

use crate::log_target::CONFIG;
use crate::transport::tls::ServerTls;

/// The node that a server belongs to, and the options of the server.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// Reads and writes the store.
    pub service: Arc<dyn Service>,
    /// Status and administration of the node.
    pub admin: Arc<dyn Admin>,
    /// TLS for all listeners. `None` for plain HTTP.
    pub tls: Option<ServerTls>,
    /// The metrics list these [labels](crate::Class::label) first, and others in the order of their first request.
    pub labels: Vec<&'static str>,
    /// Timeouts and limits.
    pub options: Options,
}

impl Config {
    /// Creates a configuration with default options and without TLS.
    pub fn new(service: Arc<dyn Service>, admin: Arc<dyn Admin>) -> Self {
        Self { service, admin, tls: None, labels: Vec::new(), options: Options::default() }
    }
}

/// Timeouts and limits of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// Timeout of a request, including its body.
    pub request_timeout_ms: u64,
    /// Timeout for the first request on a new connection.
    pub head_timeout_ms: u64,
    /// A connection is closed after it has been idle for one to two times this long.
    pub idle_timeout_ms: u64,
    /// Time that requests in progress have to complete during a shutdown.
    pub drain_timeout_ms: u64,
    /// Maximum number of connections without a stream. One address may use half of them.
    pub connections_max: usize,
    /// Maximum memory for request bodies and unread responses. One connection may use an eighth of it.
    pub memory_bytes_max: usize,
    /// Maximum number of [streams](crate::Server::open_stream).
    pub streams_max: usize,
    /// Maximum number of [snapshots](crate::Server::begin_snapshot) that are sent at the same time.
    pub snapshots_max: usize,
    /// Longest time without progress while a snapshot is created. Sending it has no timeout.
    pub snapshot_timeout_ms: u64,
    /// Additional host names of this node. A request over loopback must have a known host name.
    pub allow_hosts: Vec<String>,
    /// Names of the protocols whose GET requests may write while users are enabled.
    pub allow_get_writes: Vec<&'static str>,
}

impl Options {
    /// Lowers the limits for connections and streams if the process cannot open enough files for them.
    pub fn limit_to_open_files(&mut self) {
        let FileBudget { limit, clients: for_clients, .. } = FileBudget::of_process();
        if self.connections_max.saturating_add(self.streams_max) <= for_clients {
            return;
        }
        self.streams_max = self.streams_max.min(for_clients / 3 * 2);
        self.connections_max = self.connections_max.min(for_clients - self.streams_max);
        tracing::info!(
            target: CONFIG,
            open_files = limit,
            connections = self.connections_max,
            watches = self.streams_max,
            "this node accepts fewer connections than usual, because its limit for open files (`ulimit -n`) is low"
        );
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            request_timeout_ms: 5_000,
            head_timeout_ms: 10_000,
            idle_timeout_ms: 60_000,
            drain_timeout_ms: 6_000,
            connections_max: 10_000,
            memory_bytes_max: memory::scale(256 * 1024 * 1024),
            streams_max: 10_000,
            snapshots_max: 4,
            snapshot_timeout_ms: 600_000,
            allow_hosts: Vec::new(),
            allow_get_writes: Vec::new(),
        }
    }
}
