//! Mounts the protocols of a node on a server.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use remex_ops::lock::QueueReader;
use remex_ops::patch::PatchQueues;
use remex_server::{Protocols, Server};
use tokio::net::{TcpListener, UnixListener};

use crate::config::ServerConfig;
use crate::mount::adapter::Adapter;
use crate::mount::{Availability, Protocol, ServerState};
use crate::native::{Native, NativeState};
use crate::route::Route;

/// A listening socket and its protocol.
#[derive(Debug)]
pub struct Listener {
    /// The socket.
    pub socket: TcpListener,
    /// The only protocol of the socket. `None` for the client port, which serves the native API and the protocols
    /// of [`ServerConfig::protocols`].
    pub protocol: Option<&'static Protocol>,
}

impl From<TcpListener> for Listener {
    /// Creates the listener of the client port.
    fn from(socket: TcpListener) -> Self {
        Self { socket, protocol: None }
    }
}

/// A [`Listener`] with the settings that only [`serve_with`] has.
#[derive(Debug)]
pub struct Port {
    socket: Socket,
    /// See [`remex_server::Listener::is_plain`].
    pub is_plain: bool,
    /// See [`remex_server::Listener::is_mixed`].
    pub is_mixed: bool,
    /// See [`remex_server::Listener::public_paths`].
    pub public_paths: Option<&'static [&'static str]>,
    /// See [`remex_server::Listener::open_path`].
    pub open_path: Option<&'static str>,
}

#[derive(Debug)]
enum Socket {
    Tcp(Listener),
    Unix(UnixListener),
}

impl Port {
    /// Serves the protocols of the client port on a Unix socket.
    pub fn unix(socket: UnixListener) -> Self {
        Self::new(Socket::Unix(socket))
    }

    fn new(socket: Socket) -> Self {
        Self { socket, is_plain: false, is_mixed: false, public_paths: None, open_path: None }
    }
}

impl<L: Into<Listener>> From<L> for Port {
    fn from(listener: L) -> Self {
        Self::new(Socket::Tcp(listener.into()))
    }
}

/// Serves requests on all `listeners` until `shutdown` is ready. Then the server closes the listeners and the idle
/// connections, and completes the requests in progress. Returns after the last request, or after
/// [`Options::drain_timeout_ms`](crate::Options::drain_timeout_ms).
///
/// Drop the future to close all connections at once.
///
/// # Errors
/// The function returns no errors at the moment. If accepting a connection fails, the server logs a warning and
/// continues.
pub async fn serve(
    listeners: impl IntoIterator<Item = Listener>,
    config: ServerConfig,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    serve_with(listeners.into_iter().map(Port::from), config, |_server| Vec::new(), shutdown).await
}

/// Like [`serve`], but the client port also serves the protocols that `protocols` creates. Unlike a [`Protocol`], they
/// have their own credentials, timeouts and error format.
///
/// # Errors
/// See [`serve`].
pub async fn serve_with(
    ports: impl IntoIterator<Item = Port>,
    config: ServerConfig,
    protocols: impl FnOnce(&Arc<Server>) -> Vec<Arc<dyn remex_server::Protocol>>,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    let mut server_config = server_config(&config);
    server_config.options.limit_to_open_files();
    let server = Server::new(server_config);
    let state = server_state(&server, &config);
    let protocols = protocols(&server);
    let versions = protocols.iter().flat_map(|protocol| protocol.versions()).copied().collect();
    let native = Native::new(NativeState { versions, ..native_state(&server, &config) });
    let client_port = client_port(native, &state, &config);
    let client_port = protocols.into_iter().fold(client_port, Protocols::and);
    let mount = |socket| match socket {
        Socket::Unix(socket) => remex_server::Listener::unix(socket, client_port.clone()),
        Socket::Tcp(Listener { socket, protocol: Some(protocol) }) => {
            let adapter = Adapter::on_own_port(protocol, &state);
            remex_server::Listener::new(socket, Protocols::new(Arc::new(adapter)))
        }
        Socket::Tcp(Listener { socket, protocol: None }) => {
            let mut listener = remex_server::Listener::new(socket, client_port.clone());
            listener.non_http.clone_from(&config.non_http);
            listener
        }
    };
    let listeners = ports.into_iter().map(|port| {
        let mut listener = mount(port.socket);
        (listener.is_plain, listener.is_mixed) = (port.is_plain, port.is_mixed);
        (listener.public_paths, listener.open_path) = (port.public_paths, port.open_path);
        listener
    });
    let listeners: Vec<_> = listeners.collect();
    remex_server::serve(server, listeners, shutdown).await;
    Ok(())
}

/// Returns all routes of the client port, including the checks of every request, as one router. Use it to serve Remex
/// in the HTTP server of another program.
///
/// The router does not know whether a connection came over loopback, so it always rejects unknown host names. Add
/// the host names to [`Options::allow_hosts`](crate::Options::allow_hosts).
pub fn router(config: ServerConfig) -> Router {
    let server = Server::new(server_config(&config));
    let native = Native::in_router(native_state(&server, &config));
    let protocols = client_port(native, &server_state(&server, &config), &config);
    remex_server::router(server, protocols)
}

fn client_port(native: Native, state: &Arc<ServerState>, config: &ServerConfig) -> Protocols {
    let others = config.protocols.iter().filter(|it| it.availability != Availability::OwnPort);
    others.fold(Protocols::new(Arc::new(native)), |protocols, protocol| {
        protocols.and(Arc::new(Adapter::on_client_port(protocol, state)))
    })
}

fn server_config(config: &ServerConfig) -> remex_server::Config {
    let mut server =
        remex_server::Config::new(Arc::clone(&config.service), Arc::clone(&config.admin));
    server.tls.clone_from(&config.tls);
    server.labels = Route::ALL.map(Route::label).into();
    let (from, to) = (&config.options, &mut server.options);
    to.request_timeout_ms = from.request_timeout_ms;
    to.head_timeout_ms = from.head_timeout_ms;
    to.idle_timeout_ms = from.idle_timeout_ms;
    to.drain_timeout_ms = from.drain_timeout_ms;
    to.connections_max = from.connections_max;
    to.memory_bytes_max = from.memory_bytes_max;
    to.streams_max = from.streams_max;
    to.snapshots_max = from.snapshots_max;
    to.snapshot_timeout_ms = from.snapshot_timeout_ms;
    to.allow_hosts.clone_from(&from.allow_hosts);
    to.allow_get_writes = names(&from.allow_get_writes);
    server
}

fn server_state(server: &Arc<Server>, config: &ServerConfig) -> Arc<ServerState> {
    Arc::new(ServerState {
        service: Arc::clone(&config.service),
        admin: Arc::clone(&config.admin),
        peer_lookup: config.peer_lookup,
        server: Arc::clone(server),
        change_timeout: Duration::from_millis(config.options.change_timeout_ms),
        protocols: names(&config.protocols),
        on_request: names(&config.options.on_request),
    })
}

fn native_state(server: &Arc<Server>, config: &ServerConfig) -> NativeState {
    NativeState {
        server: Arc::clone(server),
        logs: config.logs.clone(),
        change_timeout: Duration::from_millis(config.options.change_timeout_ms),
        watches: Arc::default(),
        lock_queues: QueueReader::default(),
        patches: PatchQueues::default(),
        versions: BTreeMap::new(),
    }
}

fn names(protocols: &[&Protocol]) -> Vec<&'static str> {
    protocols.iter().map(|protocol| protocol.name).collect()
}
