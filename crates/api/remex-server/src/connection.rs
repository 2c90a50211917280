//! A client connection: its protocol and its idle timeout.
//!
//! HTTP/1.1 and HTTP/2 with prior knowledge share the port. The header timeout of hyper is not used: it costs two
//! timer operations for each request, starts only after the protocol is known, and ignores clients that do not
//! read. Instead the server checks the [`Activity`] of each connection periodically.

use std::error::Error;
use std::fmt;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioExecutor;
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::Watcher;
use remex_model::auth::Name;
use remex_ops::refused_connections::Cause;
use remex_tls::{Kind, Stream, Verified};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::dispatch::Dispatch;
use crate::limits::activity::{Activity, Admission};
use crate::limits::memory::STREAM_WINDOW_BYTES;
use crate::limits::streams::WRITE_BYTES_MAX;
use crate::log_target::CONNECTION;
use crate::request::credentials::Client;
use crate::server::Server;
use crate::traffic::Counted;
use crate::transport::batched::{Batched, YIELDS};
use crate::transport::client_stream::ClientStream;
use crate::transport::request_lines::RequestLines;

/// Maximum size of a request head. The longest allowed key, fully percent-encoded, has 48 KiB.
const HEAD_BYTES_MAX: usize = 128 * 1024;

// HTTP/1.1 has one limit for the buffers of both directions.
const _: () = assert!(HEAD_BYTES_MAX == WRITE_BYTES_MAX);

/// Number of bytes that [`NonHttpProtocol::matches`] gets at most.
const FIRST_BYTES: usize = 32;

/// Pause between two checks of a connection whose first bytes do not show its protocol.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// Maximum number of concurrent requests on an HTTP/2 connection. A gRPC client sends all requests and watches of its program
/// over one connection.
const REQUESTS_MAX: u32 = 4096;

/// Time between the checks of an idle connection after its `GOAWAY`. A request that was already on its way is still served.
const CLOSE_PAUSE: Duration = Duration::from_secs(1);

/// Time for sending `GOAWAY` on a connection whose place a new client needs.
const EVICTION_TIME: Duration = Duration::from_millis(20);

/// A protocol other than HTTP on the same port.
pub trait NonHttpProtocol: fmt::Debug + Send + Sync + 'static {
    /// Returns whether a connection with these first bytes uses this protocol. `None` if more bytes are needed
    /// to decide; 32 bytes must be enough.
    fn matches(&self, first: &[u8]) -> Option<bool>;
    /// Accepts a connection. No byte of it has been read.
    fn accept(&self, stream: TcpStream);
}

/// Serves the connections of one listener.
#[derive(Debug)]
pub(crate) struct Acceptor {
    dispatch: Arc<Dispatch>,
    non_http: Option<Arc<dyn NonHttpProtocol>>,
    /// See [`Protocol::unescaped`](crate::Protocol::unescaped).
    unescaped: Arc<[&'static [u8]]>,
    builder: Builder<TokioExecutor>,
    /// Timeout for the first request.
    head_timeout: Duration,
    idle_timeout: Duration,
}

impl Acceptor {
    pub(crate) fn new(dispatch: Dispatch, non_http: Option<Arc<dyn NonHttpProtocol>>) -> Self {
        let options = &dispatch.server.options;
        let mut builder = Builder::new(TokioExecutor::new());
        builder.http1().max_buf_size(HEAD_BYTES_MAX);
        let window_bytes = u32::try_from(STREAM_WINDOW_BYTES).expect("the window is small");
        builder
            .http2()
            .max_concurrent_streams(REQUESTS_MAX)
            .initial_stream_window_size(window_bytes)
            // With a smaller window, the bodies of requests that wait for memory would block those that have memory.
            .initial_connection_window_size(REQUESTS_MAX * window_bytes)
            // A client may cancel all its requests at once.
            .max_pending_accept_reset_streams(REQUESTS_MAX as usize)
            .max_send_buf_size(WRITE_BYTES_MAX)
            .max_header_list_size(u32::try_from(HEAD_BYTES_MAX).unwrap_or(u32::MAX));
        Self {
            builder,
            head_timeout: Duration::from_millis(options.head_timeout_ms),
            idle_timeout: Duration::from_millis(options.idle_timeout_ms),
            non_http,
            unescaped: dispatch.protocols.unescaped(),
            dispatch: Arc::new(dispatch),
        }
    }

    /// Serves a connection until the client closes it, it is idle for too long, or the server ends it. A shutdown waits until
    /// `watcher` is dropped.
    pub(crate) fn serve(
        self: Arc<Self>,
        stream: TcpStream,
        activity: Arc<Activity>,
        watcher: Watcher,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let address = stream.peer_addr().ok().map(|it| (it.ip().to_canonical(), it.port()).into());
        // In a burst of connections, the task can be aborted before it runs.
        if activity.admission == Admission::HealthChecks {
            let reason = "the node or this address has too many connections, so only health checks are served";
            self.record_refused(Cause::Limit, address, reason);
        }
        // An `async fn` would be compiled as part of the crate that calls it, which may not be optimized.
        Box::pin(async move {
            self.serve_stream(stream, address, activity).await;
            drop(watcher);
        })
    }

    async fn serve_stream(
        &self,
        stream: TcpStream,
        address: Option<SocketAddr>,
        activity: Arc<Activity>,
    ) {
        let dispatch = Arc::clone(&self.dispatch);
        let _open = Counted::new(&self.dispatch.server.traffic.connections);
        // A socket without an address is closed, or is a Unix socket, which no browser can reach.
        let over_loopback =
            stream.local_addr().is_ok_and(|address| address.ip().to_canonical().is_loopback());
        let opening = Box::pin(self.open_in_time(stream, address));
        let Some((stream, certificate)) = opening.await else { return };
        let client =
            Client { address, over_loopback, certificate: certificate.as_ref().and_then(user_of) };
        let prefixes = Arc::clone(&self.unescaped);
        let lines = (!prefixes.is_empty()).then(|| RequestLines::new(prefixes, HEAD_BYTES_MAX));
        let client_stream = ClientStream::new(stream, lines, Arc::clone(&activity));
        let client_stream = Batched::new(client_stream, Arc::clone(&activity));
        let request_activity = Arc::clone(&activity);
        let service = service_fn(move |request: Request<Incoming>| {
            Arc::clone(&dispatch).respond(request, &request_activity, &client)
        });
        let connection = self.builder.serve_connection(client_stream, service);
        let mut connection = pin!(connection);
        let (mut drained, mut is_draining) = (pin!(self.dispatch.server.drained()), false);
        let (mut evicted, mut is_closing) = (pin!(activity.eviction.notified()), false);
        let has_certificate = certificate.is_some();
        activity.has_certificate.store(has_certificate, Ordering::Relaxed);
        let mut distrusted = pin!(Verified::distrusted(certificate));
        let mut next_check = pin!(tokio::time::sleep(self.head_timeout));
        loop {
            tokio::select! {
                biased;
                result = &mut connection => {
                    if let Err(error) = result {
                        self.record_error(address, &*error);
                    }
                    return;
                }
                () = &mut distrusted, if has_certificate => {
                    let reason = "the certificate of the client is no longer trusted";
                    return self.record_refused(Cause::Authentication, address, reason);
                }
                () = &mut drained, if !is_draining => {
                    is_draining = true;
                    connection.as_mut().graceful_shutdown();
                }
                () = &mut evicted => {
                    connection.as_mut().graceful_shutdown();
                    return send_goaway(connection).await;
                }
                () = &mut next_check => {
                    if activity.was_idle() {
                        // A client that has stopped reading a response would not read `GOAWAY` either.
                        if is_closing || activity.is_blocked() || activity.has_stream() {
                            tracing::debug!(target: CONNECTION, "closed an idle client connection");
                            return;
                        }
                        is_closing = true;
                        connection.as_mut().graceful_shutdown();
                    }
                    let is_unused = is_closing && activity.idle_since().is_some();
                    let pause = if is_unused { CLOSE_PAUSE } else { self.idle_timeout };
                    next_check.as_mut().reset(tokio::time::Instant::now() + pause);
                }
            }
        }
    }

    /// Like [`open`], with the time limit for the first request.
    async fn open_in_time(
        &self,
        socket: TcpStream,
        address: Option<SocketAddr>,
    ) -> Option<(Stream, Option<Verified>)> {
        let opening = open(socket, address, &self.dispatch, self.non_http.as_deref());
        timeout(self.head_timeout, opening).await.unwrap_or_else(|_elapsed| {
            self.record_refused(Cause::Timeout, address, "the client sent no handshake in time");
            None
        })
    }

    fn record_error(&self, address: Option<SocketAddr>, error: &(dyn Error + 'static)) {
        if error.downcast_ref().is_some_and(hyper::Error::is_parse) {
            let reason =
                format!("the request is not valid HTTP, or is TLS on a port without it: {error}");
            self.record_refused(Cause::Protocol, address, &reason);
        } else {
            tracing::debug!(target: CONNECTION, error, "client connection ended with an error");
        }
    }

    fn record_refused(&self, cause: Cause, address: Option<SocketAddr>, reason: &str) {
        self.dispatch.server.traffic.record_refused(cause, address, reason);
    }
}

/// Runs a closing connection briefly. The time counts only after the turns for which [`Batched`] delays a write.
async fn send_goaway(connection: impl Future) {
    let limit = async {
        for _ in 0..=YIELDS {
            tokio::task::yield_now().await;
        }
        tokio::time::sleep(EVICTION_TIME).await;
    };
    tokio::select! {
        biased;
        _ = connection => {}
        () = limit => {}
    }
}

/// Returns the user in a client certificate. The certificate of a node names no user.
fn user_of(certificate: &Verified) -> Option<Name> {
    Name::new(&certificate.subject.name).ok().filter(|_| certificate.subject.kind == Kind::Client)
}

/// Returns the stream of an HTTP connection, and the certificate of its client. Returns `None` if the connection has
/// another protocol, or its TLS handshake fails.
async fn open(
    mut socket: TcpStream,
    address: Option<SocketAddr>,
    dispatch: &Dispatch,
    non_http: Option<&dyn NonHttpProtocol>,
) -> Option<(Stream, Option<Verified>)> {
    let server = &dispatch.server;
    if let Some(non_http) = non_http {
        socket = detect(socket, non_http, server).await?;
    }
    let Some(tls) = server.tls().filter(|_| !dispatch.is_plain) else {
        return Some((socket.into(), None));
    };
    let conventions = dispatch.protocols.default_conventions();
    let report =
        |reason: &str| server.traffic.record_refused(Cause::Authentication, address, reason);
    tokio::select! {
        accepted = tls.accept(socket, dispatch.is_mixed, conventions, report) => accepted,
        () = server.drained() => None,
    }
}

/// Detects the protocol of a connection without reading from it. Returns an HTTP connection. Returns `None` if
/// `non_http` has accepted the connection, or if the connection or the server ends first.
async fn detect(
    stream: TcpStream,
    non_http: &dyn NonHttpProtocol,
    server: &Server,
) -> Option<TcpStream> {
    let mut first = [0; FIRST_BYTES];
    let mut seen = 0;
    loop {
        let peeked = tokio::select! {
            biased;
            peeked = stream.peek(&mut first) => peeked,
            () = server.drained() => return None,
        };
        let length = match peeked {
            Ok(0) => return None,
            Ok(length) => length,
            Err(error) => {
                tracing::debug!(target: CONNECTION, %error, "client connection ended with an error");
                return None;
            }
        };
        match non_http.matches(&first[..length]) {
            Some(true) => {
                non_http.accept(stream);
                return None;
            }
            Some(false) => return Some(stream),
            None if length == FIRST_BYTES => return Some(stream),
            // `peek` returns at once while the socket has unread bytes, so wait for more with a pause.
            None if length == seen && server.is_draining() => return None,
            None if length == seen => tokio::time::sleep(FIRST_PAUSE).await,
            None => seen = length,
        }
    }
}
