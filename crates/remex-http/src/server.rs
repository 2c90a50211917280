//! The server: its listeners, the accept loop, and the shutdown.

use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use hyper_util::server::graceful::GracefulShutdown;
use rustix::net::sockopt;
use rustix::process::{Resource, getrlimit};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

use crate::activity::Activity;
use crate::config::ServerConfig;
use crate::connection::Connections;
use crate::connections::OpenConnections;
use crate::dispatch::Dispatch;
use crate::protocol::Protocol;
use crate::state::ServerState;

/// Pause after a failed accept, for example without a free file descriptor.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Maximum number of connections that the server has not accepted yet. The operating system may have a lower limit.
const BACKLOG: i32 = 4096;

/// TCP keepalive: idle time before the first probe.
const PROBE_AFTER: Duration = Duration::from_secs(60);
/// TCP keepalive: time between two probes.
const PROBE_PAUSE: Duration = Duration::from_secs(10);
/// TCP keepalive: number of unanswered probes that closes the connection.
const PROBES: u32 = 6;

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
    mut config: ServerConfig,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    if let Some(files_max) = getrlimit(Resource::Nofile).current {
        config.options.limit_to_open_files(files_max);
    }
    let shared = Arc::new(ServerState::new(config));
    let mut sockets: Vec<Socket> =
        listeners.into_iter().map(|listener| open(listener, &shared)).collect();
    let settings = Arc::new(Connections::new(&shared.options));
    let graceful = GracefulShutdown::new();
    let mut connections = OpenConnections::new(shared.options.connections_max);
    let mut shutdown = pin!(shutdown);
    let mut paused_until = None;
    loop {
        tokio::select! {
            biased;
            () = &mut shutdown => break,
            Some(()) = connections.ended() => {}
            () = shared.memory.exhausted() => connections.close_slowest_client(),
            (stream, address, dispatch) = accept(&mut sockets, &mut paused_until), if connections.can_accept() => {
                let admission = connections.admit(address, shared.streams.connections());
                let activity = Arc::new(Activity::new(admission, shared.memory.of_connection()));
                let (settings, watcher) = (Arc::clone(&settings), graceful.watcher());
                connections.spawn(address, Arc::clone(&activity), async move {
                    settings.serve(stream, dispatch, activity, watcher).await;
                });
            }
        }
    }
    drop(sockets);
    shared.start_draining();
    let drain_timeout = Duration::from_millis(shared.options.drain_timeout_ms);
    if tokio::time::timeout(drain_timeout, graceful.shutdown()).await.is_err() {
        let count = connections.count();
        tracing::warn!(
            count,
            "closing client connections with unfinished requests, because the time to stop is over"
        );
    }
    connections.close_all().await;
    Ok(())
}

/// A listening socket with the handler of its requests.
type Socket = (TcpListener, Arc<Dispatch>);

fn open(listener: Listener, shared: &Arc<ServerState>) -> Socket {
    let Listener { socket, protocol } = listener;
    if let Err(error) = set_keepalive(&socket) {
        tracing::warn!(%error, "cannot turn on TCP keepalive; streams of disconnected clients may stay open");
    }
    if let Err(error) = rustix::net::listen(&socket, BACKLOG) {
        tracing::warn!(%error, "cannot raise the limit of waiting TCP connections; clients may be refused when many connect at once");
    }
    (socket, Arc::new(Dispatch::new(Arc::clone(shared), protocol)))
}

/// Turns on TCP keepalive, which closes connections of clients that no longer exist. Accepted sockets inherit the
/// settings.
fn set_keepalive(socket: &TcpListener) -> io::Result<()> {
    sockopt::set_tcp_keepidle(socket, PROBE_AFTER)?;
    sockopt::set_tcp_keepintvl(socket, PROBE_PAUSE)?;
    sockopt::set_tcp_keepcnt(socket, PROBES)?;
    sockopt::set_socket_keepalive(socket, true)?;
    Ok(())
}

/// Returns the next connection to any of the sockets. The pause after an error continues if the call is cancelled.
async fn accept(
    sockets: &mut [Socket],
    paused_until: &mut Option<Instant>,
) -> (TcpStream, IpAddr, Arc<Dispatch>) {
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
        let dispatch = Arc::clone(&sockets[position].1);
        // The next call checks the listeners in another order, so that a busy listener does not block the others.
        sockets.rotate_left(position + 1);
        match accepted {
            Ok((stream, peer)) => {
                if let Err(error) = stream.set_nodelay(true) {
                    tracing::debug!(%error, %peer, "cannot set TCP_NODELAY, so small responses may be delayed");
                }
                return (stream, peer.ip().to_canonical(), dispatch);
            }
            Err(error) if is_closed_by_client(&error) => {
                tracing::debug!(%error, "client closed its connection before it was accepted");
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept client connections, retrying");
                *paused_until = Some(Instant::now() + ACCEPT_PAUSE);
            }
        }
    }
}

fn is_closed_by_client(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}
