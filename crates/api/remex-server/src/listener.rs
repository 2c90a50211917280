//! The listeners of a server, the accept loop, and the shutdown.

use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use hyper_util::server::graceful::GracefulShutdown;
use tokio::net::{TcpListener, TcpStream, UnixListener};
use tokio::time::Instant;

use crate::connection::{Acceptor, NonHttpProtocol};
use crate::dispatch::Dispatch;
use crate::limits::activity::Activity;
use crate::limits::connections::OpenConnections;
use crate::log_target::LISTENER;
use crate::protocols::Protocols;
use crate::server::Server;
use crate::transport::socket::Socket;

/// Pause after a failed accept, for example without a free file descriptor.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Maximum number of connections that the server has not accepted yet. The operating system may have a lower limit.
const BACKLOG: i32 = 4096;

/// A listening socket and its protocols.
#[derive(Debug)]
pub struct Listener {
    socket: Socket,
    protocols: Protocols,
    /// Accepts the connections that are not HTTP.
    pub non_http: Option<Arc<dyn NonHttpProtocol>>,
    /// Whether the socket has no TLS, although the server has certificates.
    pub is_plain: bool,
    /// Whether a socket with TLS also accepts clients without it.
    pub is_mixed: bool,
    /// If set, the socket serves only these paths and those below them, and needs no credentials.
    pub public_paths: Option<&'static [&'static str]>,
    /// A path that needs no credentials on a socket that serves all paths.
    pub open_path: Option<&'static str>,
}

impl Listener {
    /// Creates a listener that accepts only HTTP.
    pub fn new(socket: TcpListener, protocols: Protocols) -> Self {
        Self::with(Socket::Tcp(socket), protocols)
    }

    /// Creates a listener for a Unix socket.
    pub fn unix(socket: UnixListener, protocols: Protocols) -> Self {
        Self::with(Socket::Unix(socket), protocols)
    }

    fn with(socket: Socket, protocols: Protocols) -> Self {
        Self {
            socket,
            protocols,
            non_http: None,
            is_plain: false,
            is_mixed: false,
            public_paths: None,
            open_path: None,
        }
    }
}

/// Serves requests on all `listeners` until `shutdown` is ready. Then the server closes the listeners and the idle
/// connections, and completes the requests in progress. Returns after the last request, or after
/// [`Options::drain_timeout_ms`](crate::Options::drain_timeout_ms).
///
/// Drop the future to close all connections at once. If accepting a connection fails, the server logs a warning and
/// continues.
pub async fn serve(
    server: Arc<Server>,
    listeners: impl IntoIterator<Item = Listener>,
    shutdown: impl Future<Output = ()>,
) {
    let mut sockets: Vec<OpenSocket> =
        listeners.into_iter().map(|listener| open(listener, &server)).collect();
    let graceful = GracefulShutdown::new();
    let mut connections = OpenConnections::new(server.options.connections_max);
    let mut shutdown = pin!(shutdown);
    let mut paused_until = None;
    loop {
        tokio::select! {
            biased;
            () = &mut shutdown => break,
            Some(()) = connections.ended() => {}
            () = server.memory.exhausted() => {
                if connections.close_slowest_client() {
                    let detail = "the node has disconnected a slow client to free its memory";
                    server.service.record_refusal(remex_model::RefusalCause::Memory, detail);
                }
            }
            (stream, address, acceptor) = accept(&mut sockets, &mut paused_until), if connections.can_accept() => {
                let admission = connections.admit(address, server.streams.connections());
                let activity = Arc::new(Activity::new(admission, server.memory.of_connection()));
                let watcher = graceful.watcher();
                let task = acceptor.serve(stream, Arc::clone(&activity), watcher);
                connections.spawn(address, activity, task);
            }
        }
    }
    drop(sockets);
    server.start_draining();
    let drain_timeout = Duration::from_millis(server.options.drain_timeout_ms);
    if tokio::time::timeout(drain_timeout, graceful.shutdown()).await.is_err() {
        let count = connections.count();
        tracing::warn!(
            target: LISTENER,
            count,
            "closing client connections with unfinished requests, because the time to stop is over"
        );
    }
    connections.close_all().await;
}

/// A listening socket with the handler of its connections.
type OpenSocket = (Socket, Arc<Acceptor>);

fn open(listener: Listener, server: &Arc<Server>) -> OpenSocket {
    let Listener { socket, protocols, non_http, is_plain, is_mixed, public_paths, open_path } =
        listener;
    if let Err(error) = rustix::net::listen(&socket, BACKLOG) {
        tracing::warn!(target: LISTENER, %error, "cannot raise the limit of waiting TCP connections; clients may be refused when many connect at once");
    }
    let mut dispatch = Dispatch::new(Arc::clone(server), protocols);
    (dispatch.is_plain, dispatch.is_mixed, dispatch.public_paths) =
        (is_plain, is_mixed, public_paths);
    dispatch.open_path = open_path;
    (socket, Arc::new(Acceptor::new(dispatch, non_http)))
}

/// Returns the next connection to any of the sockets. The pause after an error continues if the call is cancelled.
async fn accept(
    sockets: &mut [OpenSocket],
    paused_until: &mut Option<Instant>,
) -> (TcpStream, IpAddr, Arc<Acceptor>) {
    loop {
        if let Some(end) = *paused_until {
            tokio::time::sleep_until(end).await;
            *paused_until = None;
        }
        let (position, accepted) = poll_fn(|context| {
            for (position, (socket, _)) in sockets.iter().enumerate() {
                if let Poll::Ready(accepted) = socket.poll_accept(context) {
                    return Poll::Ready((position, accepted));
                }
            }
            Poll::Pending
        })
        .await;
        let acceptor = Arc::clone(&sockets[position].1);
        // The next call checks the listeners in another order, so that a busy listener does not block the others.
        sockets.rotate_left(position + 1);
        match accepted {
            Ok((stream, address)) => return (stream, address, acceptor),
            Err(error) if is_closed_by_client(&error) => {
                tracing::debug!(target: LISTENER, %error, "client closed its connection before it was accepted");
            }
            Err(error) => {
                tracing::warn!(target: LISTENER, %error, "cannot accept client connections, retrying");
                *paused_until = Some(Instant::now() + ACCEPT_PAUSE);
            }
        }
    }
}

fn is_closed_by_client(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}
