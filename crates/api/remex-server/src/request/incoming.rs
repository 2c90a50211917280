//! [`RequestBody`]: the body of a request as it arrives. It ends with an error unless the client has sent all of it.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use http::header::EXPECT;
use http::request::Parts;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::time::{timeout, timeout_at};

use super::body::discard;
use crate::class::SHORT_BYTES_MAX;
use crate::limits::activity::Activity;
use crate::limits::memory::ReservedBytes;

/// A response waits for its turn at most this long, because the client may not read the earlier response.
const TURN_WAIT_MAX: Duration = Duration::from_millis(50);

/// Time for which a client may continue to send a long body after the refusal.
const LINGER_MAX: Duration = Duration::from_secs(10);

/// The connection of a request, for a handler that [reserves](crate::Server::reserve) its own memory.
#[derive(Clone, Debug)]
pub struct Connection {
    pub(crate) activity: Arc<Activity>,
}

impl Connection {
    /// Returns whether the client has shown a trusted certificate, even if it names no user.
    pub fn has_certificate(&self) -> bool {
        self.activity.has_certificate.load(Ordering::Relaxed)
    }

    /// Creates a long response after the earlier ones on this connection are sent, or after a short wait.
    ///
    /// HTTP/2 would mix their frames. All responses would then end late, and the client would need memory for all of them.
    pub async fn in_turn(&self, create: impl FnOnce() -> Bytes) -> Bytes {
        let turn = timeout(TURN_WAIT_MAX, Arc::clone(&self.activity.turn).acquire_owned()).await;
        Bytes::from_owner(ReservedBytes { data: create(), _reservation: turn })
    }
}

/// The body of a request.
#[derive(Debug)]
pub struct RequestBody {
    body: Incoming,
    connection: Arc<Activity>,
    /// Whether the connection must record that the server waits for the client to send more.
    has_reserved_memory: bool,
    /// Size of the data that was read into the reserved memory.
    received_bytes: usize,
    is_waiting: bool,
    /// Whether the client sends nothing before the response `100 Continue`, which the first read causes.
    awaits_continue: bool,
    /// The result of [`RequestBody::find_length`], until the handler reads it.
    start: Option<Box<Start>>,
}

/// The first bytes of a body without an announced length.
#[derive(Debug)]
struct Start {
    data: Result<Bytes, axum::Error>,
    is_whole: bool,
}

impl RequestBody {
    pub(crate) fn new(head: &Parts, body: Incoming, connection: &Arc<Activity>) -> Self {
        let connection = Arc::clone(connection);
        let awaits_continue = head.headers.contains_key(EXPECT);
        Self {
            body,
            connection,
            has_reserved_memory: false,
            received_bytes: 0,
            is_waiting: false,
            awaits_continue,
            start: None,
        }
    }

    /// Returns the length of the body, if it is announced or short. Some clients send every body in chunks, and would otherwise
    /// reserve memory for the longest one. An HTTP/1.1 connection needs no reservation for [`SHORT_BYTES_MAX`].
    pub async fn find_length(&mut self, deadline: Instant) -> Option<u64> {
        if self.size_hint().exact().is_none() && !self.connection.is_http2() {
            self.start = Some(Box::new(Box::pin(self.read_start(deadline)).await));
        }
        self.size_hint().exact()
    }

    async fn read_start(&mut self, deadline: Instant) -> Start {
        let mut data = BytesMut::new();
        while data.len() <= SHORT_BYTES_MAX {
            match timeout_at(deadline.into(), self.frame()).await {
                Ok(Some(Ok(frame))) => {
                    data.extend_from_slice(&frame.into_data().unwrap_or_default())
                }
                Ok(Some(Err(error))) => return Start { data: Err(error), is_whole: false },
                Ok(None) => return Start { data: Ok(data.freeze()), is_whole: true },
                // The handler reports the timeout.
                Err(_elapsed) => break,
            }
        }
        Start { data: Ok(data.freeze()), is_whole: false }
    }

    /// Discards the body of a refused request, because closing a socket with unread input could destroy the response. The
    /// response does not wait for a long body on HTTP/1.1.
    pub async fn refuse(mut self, deadline: Instant) {
        if self.awaits_continue {
            return;
        }
        let is_short = self.size_hint().upper().is_some_and(|it| it <= SHORT_BYTES_MAX as u64);
        // Only an HTTP/1.1 connection is limited to one such task.
        if is_short || self.connection.is_http2() {
            return discard(self, deadline).await;
        }
        tokio::spawn(timeout(
            LINGER_MAX,
            async move { while let Some(Ok(_)) = self.frame().await {} },
        ));
    }

    /// Returns the connection of the request.
    pub fn connection(&self) -> Connection {
        Connection { activity: Arc::clone(&self.connection) }
    }

    /// Records that memory is reserved for the rest of the body. If other requests lack memory while the client does not send
    /// the body, the server closes the connection.
    pub fn set_reserved_memory(&mut self) {
        self.is_waiting &= self.has_reserved_memory;
        self.has_reserved_memory = true;
    }

    fn set_waiting(&mut self, is_waiting: bool) {
        if self.has_reserved_memory && is_waiting != self.is_waiting {
            self.connection.set_body_waiting(is_waiting);
        }
        self.is_waiting = is_waiting;
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        self.awaits_continue = false;
        if let Some(start) = self.start.take() {
            return Poll::Ready(Some(start.data.map(Frame::data)));
        }
        // The HTTP library passes on all bytes before it reads again. So after the end of the input, no more follow.
        let has_input_ended = self.connection.has_input_ended();
        let frame = Pin::new(&mut self.body).poll_frame(context).map_err(axum::Error::new);
        let is_truncated = match &frame {
            Poll::Pending => has_input_ended,
            // The HTTP library reports a stream that the client has reset with `NO_ERROR` as complete.
            Poll::Ready(None) => self.connection.is_http2() && !self.body.is_end_stream(),
            Poll::Ready(Some(_)) => false,
        };
        if let Poll::Ready(Some(Ok(frame))) = &frame
            && self.has_reserved_memory
        {
            let bytes = frame.data_ref().map_or(0, Bytes::len);
            self.connection.record_body(self.received_bytes, bytes);
            self.received_bytes += bytes;
        }
        self.set_waiting(frame.is_pending() && !is_truncated);
        if is_truncated {
            let error = axum::Error::new("the client has stopped sending before its end");
            return Poll::Ready(Some(Err(error)));
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.start.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        match self.start.as_deref() {
            Some(Start { data: Ok(data), is_whole: true }) => {
                SizeHint::with_exact(data.len() as u64)
            }
            _ => self.body.size_hint(),
        }
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        self.set_waiting(false);
    }
}
