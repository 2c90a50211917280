//! The connections to an endpoint. They stay open between requests. Each has one request at a time.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use remex_tls::dns;
use tokio::time::timeout;

use crate::names::NameSupport;
use crate::{Endpoint, Outcome, Response};

/// Maximum number of idle connections to an endpoint.
const IDLE_MAX: usize = 32;
/// Maximum size of a response. The largest page of a server with default limits is smaller.
const RESPONSE_BYTES_MAX: usize = 256 * 1024 * 1024;

pub(crate) type Cause = Box<dyn std::error::Error + Send + Sync>;

/// The error of a request without a complete response.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The client did not send the request.
    NotSent(Cause),
    /// The client sent the request, so the server may have received it.
    Lost(Cause),
}

/// A response whose body has not been read yet.
#[derive(Debug)]
pub(crate) struct ResponseHead {
    pub(crate) response: http::Response<Incoming>,
    /// The connection on which the body arrives.
    connection: SendRequest<Full<Bytes>>,
}

/// The connections to one endpoint.
#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) endpoint: Endpoint,
    pub(crate) names: NameSupport,
    connect_timeout: Duration,
    idle: Mutex<Vec<SendRequest<Full<Bytes>>>>,
    /// Whether an address of the endpoint was ever known. Until then, no request can have been sent.
    pub(crate) has_address: AtomicBool,
    /// See [`Client::on_notice`](crate::Client::on_notice).
    pub(crate) show_notice: OnceLock<fn(&str)>,
    /// See [`Client::request_terminal_hints`](crate::Client::request_terminal_hints).
    pub(crate) wants_terminal_hints: AtomicBool,
}

impl Pool {
    pub(crate) fn new(endpoint: Endpoint, connect_timeout: Duration) -> Self {
        Self {
            has_address: AtomicBool::new(!dns::is_name(&endpoint.authority())),
            endpoint,
            names: NameSupport::default(),
            connect_timeout,
            idle: Mutex::default(),
            show_notice: OnceLock::new(),
            wants_terminal_hints: AtomicBool::new(false),
        }
    }

    /// Sends the request and reads the whole response.
    pub(crate) async fn exchange(
        &self,
        request: Request<Full<Bytes>>,
    ) -> Result<Response, Failure> {
        let head = self.begin(request).await?;
        self.finish(head).await
    }

    /// Sends the request and reads the head of the response. If the server has closed an idle connection, the
    /// request is sent on another one, unless a part of it was already sent.
    pub(crate) async fn begin(
        &self,
        mut request: Request<Full<Bytes>>,
    ) -> Result<ResponseHead, Failure> {
        loop {
            let idle = self.take_idle();
            let was_idle = idle.is_some();
            let mut connection = match idle {
                Some(connection) => connection,
                None => self.open().await.map_err(Failure::NotSent)?,
            };
            if was_idle && connection.ready().await.is_err() {
                continue;
            }
            match connection.try_send_request(request).await {
                Ok(response) => {
                    if let Some(show) = self.show_notice.get()
                        && let Some(notice) = response.headers().get("remex-notice")
                    {
                        show(&String::from_utf8_lossy(notice.as_bytes()));
                    }
                    return Ok(ResponseHead { response, connection });
                }
                Err(mut error) => match error.take_message() {
                    Some(unsent) if was_idle => request = unsent,
                    Some(_) => return Err(Failure::NotSent(error.into_error().into())),
                    None => return Err(Failure::Lost(error.into_error().into())),
                },
            }
        }
    }

    async fn open(&self) -> Result<SendRequest<Full<Bytes>>, Cause> {
        let addresses = dns::resolve(&self.endpoint.authority()).await?;
        self.has_address.store(true, Ordering::Relaxed);
        let connecting = async {
            Ok::<_, Cause>(self.endpoint.start(remex_tls::connect_tcp(&*addresses).await?).await?)
        };
        let stream = timeout(self.connect_timeout, connecting).await.map_err(|_elapsed| {
            io::Error::new(
                io::ErrorKind::TimedOut,
                format!("no connection within {:?}", self.connect_timeout),
            )
        })??;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // This task reads and writes the connection until it closes. `try_send_request` returns its errors.
        tokio::spawn(connection);
        Ok(sender)
    }

    /// Opens a connection for a later request. Returns whether the endpoint has accepted it.
    pub(crate) async fn open_idle(&self) -> bool {
        self.open().await.map(|connection| self.keep_idle(connection)).is_ok()
    }

    /// Reads the body of the response, and keeps the connection open.
    pub(crate) async fn finish(&self, head: ResponseHead) -> Result<Response, Failure> {
        let ResponseHead { response, connection } = head;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.map_err(Failure::Lost)?;
        self.keep_idle(connection);
        Ok(Response {
            status: head.status.as_u16(),
            headers: head.headers,
            body: body.to_bytes(),
            endpoint: self.endpoint.to_string(),
            outcome_if_invalid: Outcome::Unknown,
        })
    }

    /// Lets the next requests use new connections.
    pub(crate) fn close_idle(&self) {
        lock(&self.idle).clear();
    }

    fn take_idle(&self) -> Option<SendRequest<Full<Bytes>>> {
        let mut idle = lock(&self.idle);
        std::iter::from_fn(|| idle.pop()).find(|sender| !sender.is_closed())
    }

    fn keep_idle(&self, sender: SendRequest<Full<Bytes>>) {
        let mut idle = lock(&self.idle);
        if idle.len() < IDLE_MAX && !sender.is_closed() {
            idle.push(sender);
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no thread panics while it holds the lock")
}
