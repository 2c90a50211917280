//! A client connection: its protocol and its idle timeout.
//!
//! HTTP/1.1 and HTTP/2 with prior knowledge share the port. The header timeout of hyper is not used: it costs two
//! timer operations for each request, starts only after the protocol is known, and ignores clients that do not
//! read. Instead the server checks the [`Activity`] of each connection periodically.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioExecutor;
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::Watcher;
use remex_model::auth::Name;
use remex_tls::{Kind, Stream, Verified};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::activity::Activity;
use crate::client_stream::ClientStream;
use crate::config::{NonHttpProtocol, Options};
use crate::dispatch::Dispatch;
use crate::layers::Client;
use crate::request_lines::RequestLines;
use crate::state::ServerState;
use crate::traffic::Counted;

/// Maximum size of a request head. The longest allowed key, fully percent-encoded, has 48 KiB.
const HEAD_BYTES_MAX: usize = 128 * 1024;

/// Maximum number of unsent bytes of a response before hyper asks the body for more. It applies to an HTTP/1.1
/// connection, and to each request on an HTTP/2 connection. One part of a body may be larger.
pub(crate) const WRITE_BYTES_MAX: usize = HEAD_BYTES_MAX;

/// Number of bytes that [`NonHttpProtocol::matches`] gets at most.
const FIRST_BYTES: usize = 32;

/// Pause between two checks of a connection whose first bytes do not show its protocol.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// Maximum number of concurrent requests on an HTTP/2 connection.
const REQUESTS_MAX: u32 = 256;

/// Maximum number of bytes of a request body that a client may send on HTTP/2 before the server reads them. A connection
/// may have twice as many, for all its requests.
const STREAM_WINDOW_BYTES: u32 = 64 * 1024;

/// Settings for all connections.
#[derive(Debug)]
pub(crate) struct Connections {
    builder: Builder<TokioExecutor>,
    /// Timeout for the first request.
    head_timeout: Duration,
    idle_timeout: Duration,
}

impl Connections {
    pub(crate) fn new(options: &Options) -> Self {
        let mut builder = Builder::new(TokioExecutor::new());
        builder.http1().max_buf_size(HEAD_BYTES_MAX);
        builder
            .http2()
            .max_concurrent_streams(REQUESTS_MAX)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(2 * STREAM_WINDOW_BYTES)
            .max_send_buf_size(WRITE_BYTES_MAX)
            .max_header_list_size(u32::try_from(HEAD_BYTES_MAX).unwrap_or(u32::MAX));
        Self {
            builder,
            head_timeout: Duration::from_millis(options.head_timeout_ms),
            idle_timeout: Duration::from_millis(options.idle_timeout_ms),
        }
    }

    /// Serves a connection until the client closes it, it is idle for too long, or `watcher` ends it during a
    /// shutdown.
    pub(crate) async fn serve(
        &self,
        stream: TcpStream,
        dispatch: Arc<Dispatch>,
        activity: Arc<Activity>,
        watcher: Watcher,
    ) {
        let shared = Arc::clone(&dispatch.shared);
        let _open = Counted::new(&shared.traffic.connections);
        // If the socket has no address, the client has already closed the connection.
        let over_loopback =
            stream.local_addr().is_ok_and(|address| address.ip().to_canonical().is_loopback());
        let address = stream.peer_addr().ok();
        let opening = timeout(self.head_timeout, open(stream, &dispatch));
        let Ok(Some((stream, certificate))) = Box::pin(opening).await else {
            tracing::debug!("closed a client connection before its first request");
            return;
        };
        let client = Client { address, certificate: certificate.as_ref().and_then(user_of) };
        let prefixes = Arc::clone(&dispatch.unescaped);
        let lines = (!prefixes.is_empty()).then(|| RequestLines::new(prefixes, HEAD_BYTES_MAX));
        let client_stream = ClientStream::new(stream, lines, Arc::clone(&activity));
        let request_activity = Arc::clone(&activity);
        let service = service_fn(move |request: Request<Incoming>| {
            Arc::clone(&dispatch).respond(request, &request_activity, over_loopback, &client)
        });
        let connection = self.builder.serve_connection(client_stream, service);
        let mut connection = pin!(watcher.watch(connection));
        let has_certificate = certificate.is_some();
        let mut distrusted = pin!(Verified::distrusted(certificate));
        let mut next_check = pin!(tokio::time::sleep(self.head_timeout));
        loop {
            tokio::select! {
                biased;
                result = &mut connection => {
                    if let Err(error) = result {
                        tracing::debug!(error, "client connection ended with an error");
                    }
                    return;
                }
                () = &mut distrusted, if has_certificate => {
                    tracing::debug!("closed the connection of a client whose certificate is no longer trusted");
                    return;
                }
                () = &mut next_check => {
                    if activity.was_idle() {
                        tracing::debug!("closed an idle client connection");
                        return;
                    }
                    next_check.as_mut().reset(tokio::time::Instant::now() + self.idle_timeout);
                }
            }
        }
    }
}

/// Returns the user in a client certificate. The certificate of a node names no user.
fn user_of(certificate: &Verified) -> Option<Name> {
    Name::new(&certificate.subject.name).ok().filter(|_| certificate.subject.kind == Kind::Client)
}

/// Returns the stream of an HTTP connection, and the certificate of its client. Returns `None` if the connection has
/// another protocol, or its TLS handshake fails.
async fn open(mut socket: TcpStream, dispatch: &Dispatch) -> Option<(Stream, Option<Verified>)> {
    let shared = &dispatch.shared;
    // Only the client port accepts connections that are not HTTP.
    if let Some(non_http) = shared.non_http.as_ref().filter(|_| dispatch.is_client_port()) {
        socket = detect(socket, &**non_http, shared).await?;
    }
    let Some(tls) = &shared.tls else { return Some((socket.into(), None)) };
    let accepted = tokio::select! {
        accepted = tls.accept(socket) => accepted,
        () = shared.drained() => return None,
    };
    accepted.inspect_err(|error| tracing::debug!(%error, "TLS handshake with a client failed")).ok()
}

/// Detects the protocol of a connection without reading from it. Returns an HTTP connection. Returns `None` if
/// `non_http` has accepted the connection, or if the connection or the server ends first.
async fn detect(
    stream: TcpStream,
    non_http: &dyn NonHttpProtocol,
    shared: &ServerState,
) -> Option<TcpStream> {
    let mut first = [0; FIRST_BYTES];
    let mut seen = 0;
    loop {
        let peeked = tokio::select! {
            biased;
            peeked = stream.peek(&mut first) => peeked,
            () = shared.drained() => return None,
        };
        let length = match peeked {
            Ok(0) => return None,
            Ok(length) => length,
            Err(error) => {
                tracing::debug!(%error, "client connection ended with an error");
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
            None if length == seen && shared.is_draining() => return None,
            None if length == seen => tokio::time::sleep(FIRST_PAUSE).await,
            None => seen = length,
        }
    }
}
