//! Memory for request bodies and responses.
//!
//! A client that sends large request bodies slowly, or that does not read the responses, would fill the memory of the
//! node. So each request first reserves memory, from a budget for its connection and from one for the whole server.
//! Requests over the budget wait in the order of their arrival. If the server's budget stays exhausted, the server
//! closes the connection that blocks the most memory ([`OpenConnections`](super::connections::OpenConnections)).

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use axum::body::{Body, HttpBody};
use axum::response::Response;
use bytes::Bytes;
use futures_util::FutureExt;
use http::request::Parts;
use http_body::{Frame, SizeHint};
use remex_input::memory;
use remex_model::{Error, ErrorCode, Metric};
use tokio::sync::{Mutex, Notify, OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::{timeout, timeout_at};

use super::activity::Activity;
use super::budget::Budget;
use super::shares::{Share, Shares};
use crate::traffic::Counted;

/// Time that a request waits for memory before the server closes a slow connection. The time starts again after each
/// closed connection.
const EXHAUSTED_MAX: Duration = Duration::from_millis(100);

/// Maximum number of requests that wait for memory of the server. The server rejects further requests at once.
const WAITING_MAX: u64 = 4096;

/// Maximum number of bytes of a request body that a client may send on HTTP/2 before the server reads them.
pub(crate) const STREAM_WINDOW_BYTES: usize = 128 * 1024;

/// Maximum size of the bodies that clients can send while their requests wait for the memory of their connection. The server
/// rejects further requests that would wait for it.
const UNREAD_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Maximum memory for the short heads of all HTTP/2 requests in progress, in bytes. Streams cannot use all
/// of this memory, because their number is limited. HTTP/1.1 needs no such limit: a connection has one head at a time.
const SHORT_HEADS_BYTES_MAX: usize = 224 * 1024 * 1024;

/// Like [`SHORT_HEADS_BYTES_MAX`], for heads that need more memory than [`SHORT_HEAD_BYTES_MAX`].
const LONG_HEADS_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Maximum memory of one short head, in bytes. It includes [`REQUEST_BYTES`].
const SHORT_HEAD_BYTES_MAX: usize = 16 * 1024;

/// Memory of an HTTP/2 request without its target and its headers, in bytes.
const REQUEST_BYTES: usize = 8 * 1024;

/// Memory of a header without its name and value, in bytes.
const HEADER_BYTES: usize = 128;

/// The memory budget of one server.
#[derive(Debug)]
pub(crate) struct RequestMemory {
    budget: Budget,
    /// One permit for each free byte of [`SHORT_HEADS_BYTES_MAX`].
    short_heads: Arc<Semaphore>,
    /// One permit for each free byte of [`LONG_HEADS_BYTES_MAX`].
    long_heads: Arc<Semaphore>,
    /// See [`UNREAD_BYTES_MAX`].
    unread: Budget,
    /// Number of requests that wait for memory.
    waiting: AtomicU64,
    /// Notified when a request has waited for [`EXHAUSTED_MAX`].
    exhausted: Notify,
    shares: Shares,
    /// Streams wait for memory one at a time, so that a request never waits behind thousands of them.
    pub(super) stream_turn: Mutex<()>,
}

impl RequestMemory {
    pub(crate) fn new(max: usize) -> Self {
        Self {
            budget: Budget::new(max),
            short_heads: Arc::new(Semaphore::new(SHORT_HEADS_BYTES_MAX)),
            long_heads: Arc::new(Semaphore::new(memory::scale(LONG_HEADS_BYTES_MAX))),
            unread: Budget::new(memory::scale(UNREAD_BYTES_MAX)),
            waiting: AtomicU64::new(0),
            exhausted: Notify::new(),
            shares: Shares::default(),
            stream_turn: Mutex::default(),
        }
    }

    pub(crate) fn is_mostly_free(&self) -> bool {
        self.budget.reserved() <= self.budget.max as usize / 2
    }

    /// Returns the budget for a new connection.
    pub(crate) fn of_connection(&self) -> Budget {
        Budget::new(self.budget.max as usize / 8)
    }

    /// Returns the metric for the memory of responses that clients have not read yet.
    pub(crate) fn metric(&self) -> Metric {
        #[expect(clippy::cast_precision_loss, reason = "there are fewer than 2^53 bytes of memory")]
        let bytes = self.budget.reserved() as f64;
        let help = "Memory reserved for request bodies and for responses.";
        Metric::gauge("remex_http_reserved_bytes", help, bytes)
    }

    /// Waits until a request has waited too long for memory of the server.
    pub(crate) async fn exhausted(&self) {
        self.exhausted.notified().await;
    }

    /// Reserves memory for the head of an HTTP/2 request. Never waits, because the head is in memory already.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] if the memory is in use.
    pub(crate) fn reserve_head(&self, head: &Parts) -> Result<OwnedSemaphorePermit, Error> {
        let target_bytes = head.uri.path_and_query().map_or(0, |it| it.as_str().len())
            + head.uri.authority().map_or(0, |it| it.as_str().len());
        let headers = head.headers.iter();
        let header_bytes: usize =
            headers.map(|(name, value)| HEADER_BYTES + name.as_str().len() + value.len()).sum();
        let bytes = REQUEST_BYTES + target_bytes + header_bytes;
        let heads =
            if bytes <= SHORT_HEAD_BYTES_MAX { &self.short_heads } else { &self.long_heads };
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
        Arc::clone(heads).try_acquire_many_owned(permits).map_err(|_no_permits| {
            let detail = format!(
                "this request needs {bytes} bytes for its headers, but other HTTP/2 requests use that memory"
            );
            Error::new(ErrorCode::Overloaded, detail)
                .hint("send fewer requests at the same time, or use HTTP/1.1")
                .retry_after(1_000)
        })
    }

    /// Reserves memory for the body and the response of a request on this connection.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] if too many requests wait for memory, or if the memory is not available until the
    /// deadline.
    pub(crate) async fn reserve(
        self: &Arc<Self>,
        connection: &Arc<Activity>,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Reservation, Error> {
        if let Some(own) = connection.memory.try_take(bytes)
            && let Some(shared) = self.budget.try_take(bytes)
        {
            return Ok(self.reservation(connection, own, shared));
        }
        // Requests rarely wait. The box keeps the future of all other requests small.
        Box::pin(self.wait(connection, bytes, deadline)).await
    }

    pub(super) fn size_of(&self, share: Share) -> usize {
        share.size(self.budget.max) as usize
    }

    /// Waits until a request fits into its share. Meanwhile, the node must buffer up to `unread_bytes` of its body.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] if the share is in use until the deadline.
    pub(crate) async fn take_share(
        &self,
        share: Share,
        bytes: usize,
        unread_bytes: usize,
        deadline: Instant,
    ) -> Result<OwnedSemaphorePermit, Error> {
        let mut taken = pin!(self.shares.take(share, self.budget.max, bytes));
        if let Some(permit) = taken.as_mut().now_or_never() {
            return Ok(permit);
        }
        let _unread =
            self.unread.try_take(unread_bytes.min(STREAM_WINDOW_BYTES)).ok_or_else(exhausted)?;
        timeout_at(deadline.into(), taken).await.map_err(|_elapsed| share.refusal())
    }

    /// Returns a reservation of no memory, which can [grow](Reservation::try_grow).
    pub(crate) fn empty(self: &Arc<Self>, connection: &Arc<Activity>) -> Reservation {
        let (memory, connection) = (Arc::clone(self), Arc::clone(connection));
        Reservation {
            memory,
            connection,
            own_bytes: 0,
            shared_bytes: 0,
            shares: Vec::new(),
            has_response: false,
        }
    }

    async fn wait(
        self: &Arc<Self>,
        connection: &Arc<Activity>,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Reservation, Error> {
        let reserved = async {
            let own = match connection.memory.try_take(bytes) {
                Some(own) => own,
                None => {
                    let _unread = self
                        .unread
                        .try_take(bytes.min(STREAM_WINDOW_BYTES))
                        .ok_or_else(exhausted)?;
                    connection.memory.take(bytes).await
                }
            };
            // A request counts only after it has the memory of its connection. Otherwise, a few connections could reach
            // the limit for waiting requests.
            if self.waiting.load(Ordering::Relaxed) >= WAITING_MAX {
                return Err(exhausted());
            }
            let _waiting = Counted::new(&self.waiting);
            let mut shared = pin!(self.budget.take(bytes));
            loop {
                match timeout(EXHAUSTED_MAX, &mut shared).await {
                    Ok(shared) => return Ok(self.reservation(connection, own, shared)),
                    Err(_elapsed) => self.exhausted.notify_one(),
                }
            }
        };
        timeout_at(deadline.into(), reserved).await.unwrap_or_else(|_elapsed| Err(exhausted()))
    }

    fn reservation(
        self: &Arc<Self>,
        connection: &Arc<Activity>,
        own: SemaphorePermit<'_>,
        shared: SemaphorePermit<'_>,
    ) -> Reservation {
        connection.record_reservation();
        let mut reservation = self.empty(connection);
        (reservation.own_bytes, reservation.shared_bytes) =
            (own.num_permits(), shared.num_permits());
        own.forget();
        shared.forget();
        reservation
    }
}

fn exhausted() -> Error {
    let detail = "the requests in progress use all memory for request bodies and responses";
    Error::new(ErrorCode::Overloaded, detail)
        .hint("read the earlier responses, and send fewer requests at the same time")
        .retry_after(1_000)
}

/// Reserved memory. Drop it to release the memory.
#[derive(Debug)]
pub struct Reservation {
    memory: Arc<RequestMemory>,
    connection: Arc<Activity>,
    /// Bytes from the budget of the connection.
    own_bytes: usize,
    /// Bytes from the budget of the server.
    shared_bytes: usize,
    /// The shares that the request has until its response begins.
    pub(super) shares: Vec<OwnedSemaphorePermit>,
    has_response: bool,
}

impl Reservation {
    /// Increases the reservation to this size if the memory is free. Returns whether the reservation has this size now.
    pub fn try_grow(&mut self, bytes: usize) -> bool {
        let (own, shared) = (&self.connection.memory, &self.memory.budget);
        let Some(own) = own.try_grow(self.own_bytes, bytes) else { return false };
        let Some(shared) = shared.try_grow(self.shared_bytes, bytes) else { return false };
        self.own_bytes += own.num_permits();
        self.shared_bytes += shared.num_permits();
        own.forget();
        shared.forget();
        true
    }

    /// Keeps the memory of these bytes reserved until the HTTP library has sent them.
    pub fn hold(mut self, data: Bytes) -> Bytes {
        self.begin_response(data.len());
        Bytes::from_owner(ReservedBytes { data, _reservation: self })
    }

    /// Keeps the memory reserved until the HTTP library has sent the bytes that the body has now. A stream produces its further
    /// bytes only when the client reads.
    pub(crate) fn attach(mut self, response: Response) -> Response {
        let bytes_left = usize::try_from(response.body().size_hint().lower()).unwrap_or(usize::MAX);
        if bytes_left == 0 {
            return response;
        }
        self.begin_response(bytes_left);
        let reservation = Some(Arc::new(self));
        response.map(|body| Body::new(ReservedBody { body, reservation, bytes_left }))
    }

    /// Keeps this much memory reserved until the HTTP library has sent the body.
    pub fn hold_body(mut self, body: Body, bytes: usize) -> Body {
        self.begin_response(bytes);
        Body::new(ReservedBody { body, reservation: Some(Arc::new(self)), bytes_left: usize::MAX })
    }

    fn begin_response(&mut self, bytes: usize) {
        self.resize(bytes);
        self.shares.clear();
        self.has_response = true;
        self.connection.begin_response();
    }

    fn resize(&mut self, bytes: usize) {
        self.own_bytes = self.connection.memory.resize(self.own_bytes, bytes);
        self.shared_bytes = self.memory.budget.resize(self.shared_bytes, bytes);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
        if self.has_response {
            self.connection.end_response();
        }
    }
}

/// A response body. Its memory stays reserved until `bytes_left` more bytes are sent, or all of them.
#[derive(Debug)]
struct ReservedBody {
    body: Body,
    reservation: Option<Arc<Reservation>>,
    bytes_left: usize,
}

impl HttpBody for ReservedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let reserve = |data: Bytes| {
            self.bytes_left = self.bytes_left.saturating_sub(data.len());
            let reservation = match self.bytes_left {
                0 => self.reservation.take(),
                _ => self.reservation.clone(),
            };
            Bytes::from_owner(ReservedBytes { data, _reservation: reservation })
        };
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(reserve))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A part of a response body.
pub(crate) struct ReservedBytes<R> {
    pub(crate) data: Bytes,
    pub(crate) _reservation: R,
}

impl<R> AsRef<[u8]> for ReservedBytes<R> {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}
