//! Internal to Remex: the server of `remex console`, which passes the requests of a browser to the cluster of a [`Client`].
//!
//! - `guard` decides which requests are the user's own.
//! - `relay` sends them with the credentials of the client, and streams the responses back.
//!
//! Invariants:
//! - Nothing reaches a node, and no body is read, before the guard has admitted the request.
//! - The secret is only in the link. A cookie would also go to the other ports of the host, where other users can listen.
//! - No node learns the secret.

mod guard;
mod relay;

use std::convert::Infallible;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONNECTION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderName, HeaderValue, Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use self::guard::{Guard, START_PAGE};
use crate::{Call, Client, Code, Error, Outcome};

/// A browser opens six connections. Further ones wait until one closes.
const CONNECTIONS_MAX: usize = 256;
/// A connection without a request is closed after this time.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// More than the largest request of the console that a node can accept.
const BODY_BYTES_MAX: usize = 32 << 20;
/// Pause after a failed `accept`, which would otherwise repeat at once while the process has no free file descriptor.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Tells the pages how a command reaches the cluster, so that they never put the secret into a command line.
const COMMAND_OPTIONS: HeaderName = HeaderName::from_static("remex-command-options");

type Body = UnsyncBoxBody<Bytes, hyper::Error>;

/// The console of a cluster on a port of the loopback interface.
#[derive(Debug)]
pub struct LocalConsole {
    listener: TcpListener,
    link: String,
    handler: Arc<Handler>,
}

#[derive(Debug)]
struct Handler {
    guard: Guard,
    client: Client,
    command_options: HeaderValue,
}

impl LocalConsole {
    /// Listens on a port, or on any free one if it is 0. `command_options` select the cluster in a command of `remex`.
    ///
    /// # Errors
    /// Fails if the port is not available, or if the system returns no random numbers.
    pub async fn bind(port: u16, client: Client, command_options: &str) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let random = remex_tls::nonce().map_err(io::Error::other)?;
        let secret: String = random.iter().map(|byte| format!("{byte:02x}")).collect();
        let link = format!("http://{}/{secret}{START_PAGE}", listener.local_addr()?);
        let command_options =
            HeaderValue::try_from(Call::text(command_options)).map_err(io::Error::other)?;
        let handler = Handler { guard: Guard::new(&secret), client, command_options };
        Ok(Self { listener, link, handler: Arc::new(handler) })
    }

    /// Returns the URL for the browser, which contains the secret.
    #[must_use]
    pub fn link(&self) -> &str {
        &self.link
    }

    /// Serves requests until the future is dropped.
    pub async fn serve(self) -> Infallible {
        let free_connections = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        loop {
            let permit = Arc::clone(&free_connections).acquire_owned().await;
            let Ok((socket, _)) = self.listener.accept().await else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let handler = Arc::clone(&self.handler);
            tokio::spawn(async move {
                handler.serve_connection(socket).await;
                drop(permit);
            });
        }
    }
}

impl Handler {
    async fn serve_connection(&self, socket: TcpStream) {
        // The events of a stream are small, and must not wait for the next one.
        socket.set_nodelay(true).ok();
        let service =
            service_fn(|request| async { Ok::<_, Infallible>(self.respond(request).await) });
        let mut server = http1::Builder::new();
        server.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
        // A browser cuts a connection whenever it leaves a page with a stream, so an error needs no report.
        server.serve_connection(TokioIo::new(socket), service).await.ok();
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<Body> {
        let (head, body) = request.into_parts();
        let target = match self.guard.admit(&head) {
            Ok(target) => target,
            Err(reason) => {
                let error =
                    Error::new(Code::from_server("denied".to_owned()), Outcome::NotApplied, reason);
                let error =
                    error.hint("open the link that the running `remex console` has printed");
                return refuse(StatusCode::FORBIDDEN, &error);
            }
        };
        let body = match Limited::new(body, BODY_BYTES_MAX).collect().await {
            Ok(body) => body.to_bytes(),
            Err(cause) => {
                let error = Error::bad_request(format!("cannot read the request: {cause}"));
                return refuse(StatusCode::PAYLOAD_TOO_LARGE, &error);
            }
        };
        let call = Call::write(head.method.clone(), target).body(body);
        let call = if head.method.is_safe() { call.without_effect() } else { call };
        let mut response = match relay::send(&self.client, &call, &head.headers).await {
            Ok(response) => response,
            Err(error) => refuse(StatusCode::BAD_GATEWAY, &error),
        };
        response.headers_mut().insert(COMMAND_OPTIONS, self.command_options.clone());
        response
    }
}

/// Returns an error in the format of a node, which the pages can show, and closes the connection.
fn refuse(status: StatusCode, error: &Error) -> Response<Body> {
    let problem = json!({
        "status": status.as_u16(),
        "code": error.code.as_str(),
        "detail": error.problem.detail,
        "hint": error.problem.hint,
        "outcome": if error.outcome == Outcome::Unknown { "unknown" } else { "not_applied" },
    });
    let body = Full::from(problem.to_string()).map_err(|never| match never {});
    let mut response = Response::new(body.boxed_unsync());
    *response.status_mut() = status;
    for (name, value) in [
        (CONTENT_TYPE, "application/problem+json"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, "no-store"),
        (CONNECTION, "close"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
