//! Configuration of an HTTP server.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use remex_model::{Admin, ResultFuture, Service};
use remex_tls::ClientTls;
use tokio::net::TcpStream;

use crate::protocol::Protocol;
use crate::tls::ServerTls;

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

/// Returns the peer address (`host:port`) of the node that serves clients at a URL.
///
/// # Errors
/// [`NotReady`](remex_model::ErrorCode::NotReady) if no server responds until the deadline. Another code if the
/// server at the URL is not a node.
pub type PeerLookup =
    fn(url: String, tls: Option<ClientTls>, deadline: Instant) -> ResultFuture<'static, String>;

/// A protocol other than HTTP on the same port.
pub trait NonHttpProtocol: fmt::Debug + Send + Sync + 'static {
    /// Returns whether a connection with these first bytes uses this protocol. `None` if more bytes are needed
    /// to decide; 32 bytes must be enough.
    fn matches(&self, first: &[u8]) -> Option<bool>;
    /// Accepts a connection. No byte of it has been read.
    fn accept(&self, stream: TcpStream);
}

/// Reads and changes the log filter of the program.
pub trait LogControl: fmt::Debug + Send + Sync + 'static {
    /// Returns the current filter: a level such as `info`, or levels for single crates such as
    /// `info,remex_http=debug`.
    fn filter(&self) -> String;
    /// Changes the filter.
    ///
    /// # Errors
    /// Returns the reason why the filter is invalid, such as "the log level must be …".
    fn set_filter(&self, filter: &str) -> Result<(), String>;
}

/// Options of an HTTP server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Timeout of a request in milliseconds, including its body. The server then responds with status 504.
    pub request_timeout_ms: u64,
    /// Timeout of a membership change in milliseconds. A new voter must first catch up.
    pub change_timeout_ms: u64,
    /// Timeout for creating a snapshot in milliseconds. Sending the snapshot has no timeout.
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
    /// Additional host names of this node. A request over loopback must have a known host name: see
    /// `layers::access`.
    pub allow_hosts: Vec<String>,
    /// Protocols whose GET requests may write while users are enabled.
    pub allow_get_writes: Vec<&'static Protocol>,
    /// Protocols that the client port serves only because the settings of the node name them: see
    /// [`Availability::OnRequest`](crate::mount::Availability).
    pub on_request: Vec<&'static Protocol>,
}

/// Number of open files that clients cannot use. The node needs them for its data, its peers and health checks.
const RESERVED_FILES: usize = 1024;

impl Options {
    /// Lowers the limits for connections and streams if the process cannot open enough files for them.
    pub(crate) fn limit_to_open_files(&mut self, files_max: u64) {
        let files_max = usize::try_from(files_max).unwrap_or(usize::MAX);
        let for_clients = files_max - RESERVED_FILES.min(files_max / 2);
        if self.connections_max.saturating_add(self.streams_max) <= for_clients {
            return;
        }
        self.streams_max = self.streams_max.min(for_clients / 3 * 2);
        self.connections_max = self.connections_max.min(for_clients - self.streams_max);
        tracing::info!(
            open_files = files_max,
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
            change_timeout_ms: 30_000,
            snapshot_timeout_ms: 600_000,
            snapshots_max: 4,
            head_timeout_ms: 10_000,
            idle_timeout_ms: 60_000,
            drain_timeout_ms: 6_000,
            connections_max: 10_000,
            memory_bytes_max: 256 * 1024 * 1024,
            streams_max: 10_000,
            allow_hosts: Vec::new(),
            allow_get_writes: Vec::new(),
            on_request: Vec::new(),
        }
    }
}
