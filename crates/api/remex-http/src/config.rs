//! Configuration of an HTTP server.

use std::sync::Arc;

use remex_model::{Admin, Service};
use remex_server::{NonHttpProtocol, ServerTls};

use crate::log_control::LogControl;
use crate::mount::Protocol;
use crate::mount::state::PeerLookup;

/// The node that an HTTP server belongs to, and the options of the server.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// Reads and writes the store.
    pub service: Arc<dyn Service>,
    /// Status and administration of the node.
    pub admin: Arc<dyn Admin>,
    /// Changes the log filter. `None` if the log filter cannot be changed at run time.
    pub logs: Option<Arc<dyn LogControl>>,
    /// Looks up the peer address for the client URL of a node. If `None`, the host and port of the client URL count as
    /// the peer address.
    pub peer_lookup: Option<PeerLookup>,
    /// Accepts connections to the client port that are not HTTP.
    pub non_http: Option<Arc<dyn NonHttpProtocol>>,
    /// The protocols that the client port can serve in addition to the native API.
    pub protocols: Vec<&'static Protocol>,
    /// TLS for all listeners. `None` for plain HTTP.
    pub tls: Option<ServerTls>,
    /// Options of the server.
    pub options: Options,
}

impl ServerConfig {
    /// Creates a configuration with default options and without optional parts.
    pub fn new(service: Arc<dyn Service>, admin: Arc<dyn Admin>) -> Self {
        Self {
            service,
            admin,
            logs: None,
            peer_lookup: None,
            non_http: None,
            tls: None,
            protocols: Vec::new(),
            options: Options::default(),
        }
    }
}

/// Options of an HTTP server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Timeout of a request in milliseconds, including its body. The server then responds with status 504.
    pub request_timeout_ms: u64,
    /// Timeout of a membership change in milliseconds. A new voter must first catch up.
    pub change_timeout_ms: u64,
    /// Longest time without progress while a snapshot is created, in milliseconds. Sending the snapshot has no timeout.
    pub snapshot_timeout_ms: u64,
    /// Maximum number of snapshots that are sent at the same time. Each of them uses a thread.
    pub snapshots_max: usize,
    /// Timeout for the first request on a new connection in milliseconds.
    pub head_timeout_ms: u64,
    /// Timeout of an idle connection in milliseconds. A connection is idle if no request is in progress and
    /// the client neither begins one nor reads a response. The connection is closed after one to two timeouts.
    pub idle_timeout_ms: u64,
    /// Time in milliseconds that requests in progress have to complete during a shutdown. The server then
    /// closes their connections.
    pub drain_timeout_ms: u64,
    /// Maximum number of connections without a stream. One address may use half of them. If a further client connects,
    /// the server closes the connection that has been idle for the longest time.
    pub connections_max: usize,
    /// Maximum memory for request bodies and for responses that clients have not read yet, in bytes. One connection may
    /// use an eighth of it.
    pub memory_bytes_max: usize,
    /// Maximum number of streams, such as watches. The server rejects further streams.
    pub streams_max: usize,
    /// Additional host names of this node. A request over loopback must have a known host name.
    pub allow_hosts: Vec<String>,
    /// Protocols whose GET requests may write while users are enabled.
    pub allow_get_writes: Vec<&'static Protocol>,
    /// Protocols that the client port serves only because the settings of the node name them: see
    /// [`Availability::OnRequest`](crate::mount::Availability).
    pub on_request: Vec<&'static Protocol>,
}

impl Default for Options {
    fn default() -> Self {
        let server = remex_server::Options::default();
        Self {
            request_timeout_ms: server.request_timeout_ms,
            change_timeout_ms: 30_000,
            snapshot_timeout_ms: 600_000,
            snapshots_max: 4,
            head_timeout_ms: server.head_timeout_ms,
            idle_timeout_ms: server.idle_timeout_ms,
            drain_timeout_ms: server.drain_timeout_ms,
            connections_max: server.connections_max,
            memory_bytes_max: server.memory_bytes_max,
            streams_max: server.streams_max,
            allow_hosts: Vec::new(),
            allow_get_writes: Vec::new(),
            on_request: Vec::new(),
        }
    }
}
