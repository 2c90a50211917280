//! Streams: responses that stay open, such as a watch.
//!
//! - A stream has no idle timeout. Its connection is idle only if the client does not read the sent bytes.
//! - [`Options::streams_max`](crate::Options::streams_max) limits the number of streams. Connections with a stream
//!   do not count for [`Options::connections_max`](crate::Options::connections_max), so that other clients can
//!   connect.
//! - While users are enabled, each user gets only its share of this limit.
//! - The source of a stream produces more bytes only after the client has read most of the earlier ones. So this
//!   process has at most [`UNREAD_BYTES_MAX`] unsent bytes of a stream, and the last part of its source. A source with
//!   long parts must [reserve](crate::PartMemory) their memory.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use remex_model::auth::Identity;
use remex_model::{Error, ErrorCode, Metric};
use remex_ops::pool::Pool;

use super::activity::Activity;
use crate::Connection;

/// Maximum number of unsent bytes of a response before hyper asks the body for more. It applies to an HTTP/1.1
/// connection, and to each request on an HTTP/2 connection. One part of a body may be larger.
pub(crate) const WRITE_BYTES_MAX: usize = 128 * 1024;

/// Maximum size of the parts that the HTTP library gets. It requests the next part when it has less than
/// [`WRITE_BYTES_MAX`] unsent bytes.
pub(super) const PART_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of unsent bytes of a stream in this process.
pub const UNREAD_BYTES_MAX: usize = WRITE_BYTES_MAX + PART_BYTES_MAX;

/// The open streams of one server.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    max: usize,
    open: Mutex<OpenStreams>,
    /// Number of connections with at least one stream.
    connections: AtomicUsize,
}

#[derive(Debug, Default)]
struct OpenStreams {
    total: usize,
    /// Number of streams for the id of each user that has some. 0 stands for all clients without a user.
    by_user: BTreeMap<u64, usize>,
}

impl Streams {
    pub(crate) fn new(max: usize) -> Self {
        Self { max, ..Self::default() }
    }

    /// Returns the metric for the number of open streams.
    pub(crate) fn metric(&self) -> Metric {
        #[expect(clippy::cast_precision_loss, reason = "there are fewer than 2^53 streams")]
        let count = self.lock().total as f64;
        Metric::gauge("remex_http_streams", "Number of open HTTP streams, such as watches.", count)
    }

    /// Returns the number of connections with at least one stream.
    pub(crate) fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }

    /// Opens a stream on the connection of a request. `identity` is its sender while users are enabled.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] if too many streams are open.
    pub(crate) fn open(
        self: &Arc<Self>,
        activity: Option<Arc<Activity>>,
        identity: Option<Identity>,
    ) -> Result<Stream, Error> {
        let user_id = self.count(identity)?;
        if activity.as_ref().is_some_and(|activity| activity.begin_stream()) {
            self.connections.fetch_add(1, Ordering::Relaxed);
        }
        Ok(Stream { streams: Arc::clone(self), user_id, activity })
    }

    /// Counts a new stream if the limits allow it. Returns the id of its user.
    fn count(&self, identity: Option<Identity>) -> Result<u64, Error> {
        let refuse = |detail| {
            Error::new(ErrorCode::Overloaded, detail)
                .hint("close unused streams, or use another node")
                .retry_after(5_000)
        };
        let (max, mut open) = (self.max, self.lock());
        if open.total >= max {
            return Err(refuse(format!(
                "this node already has {max} open streams, which is the limit"
            )));
        }
        let user_id = identity.map_or(0, |identity| identity.user_id);
        if let Some(identity) = identity {
            let own = open.by_user.get(&user_id).copied().unwrap_or_default();
            let places = "watches and waiting requests of this node";
            Pool::new(max, open.total).check_share(&identity, own, places).map_err(refuse)?;
        }
        open.total += 1;
        *open.by_user.entry(user_id).or_default() += 1;
        Ok(user_id)
    }

    fn lock(&self) -> MutexGuard<'_, OpenStreams> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An open stream. Drop it to close the stream.
#[derive(Debug)]
pub struct Stream {
    streams: Arc<Streams>,
    user_id: u64,
    /// Activity of the connection. `None` if another server accepted the connection.
    activity: Option<Arc<Activity>>,
}

impl Stream {
    /// Returns the body of the response. The bytes come from `source`.
    pub fn body(self, source: Body) -> Body {
        self.body_after(Bytes::new(), source)
    }

    /// Returns a body that begins with `part`. The memory of the request stays reserved for this part until it is sent.
    pub fn body_after(self, part: Bytes, source: Body) -> Body {
        Body::new(StreamBody { source, part, is_waiting: false, stream: self })
    }

    /// Returns `None` if another server accepted the connection.
    pub fn connection(&self) -> Option<Connection> {
        self.activity.clone().map(|activity| Connection { activity })
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if self.activity.as_ref().is_some_and(|activity| activity.end_stream()) {
            self.streams.connections.fetch_sub(1, Ordering::Relaxed);
        }
        let mut open = self.streams.lock();
        open.total -= 1;
        if let Some(count @ 2..) = open.by_user.remove(&self.user_id) {
            open.by_user.insert(self.user_id, count - 1);
        }
    }
}

/// Splits the bytes of a source into small parts, and records whether the source has nothing to send.
#[derive(Debug)]
struct StreamBody {
    source: Body,
    /// Bytes of the stream that the HTTP library did not get yet.
    part: Bytes,
    /// Whether the source of the stream had nothing to send when it was polled last.
    is_waiting: bool,
    stream: Stream,
}

impl StreamBody {
    fn set_waiting(&mut self, is_waiting: bool) {
        if let Some(activity) = &self.stream.activity
            && is_waiting != self.is_waiting
        {
            activity.set_waiting(is_waiting);
        }
        self.is_waiting = is_waiting;
    }
}

impl http_body::Body for StreamBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = &mut *self;
        if this.part.is_empty() {
            let next = Pin::new(&mut this.source).poll_frame(context);
            this.set_waiting(next.is_pending());
            match ready!(next) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => this.part = data,
                    Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
                },
                end => return Poll::Ready(end),
            }
        }
        let length = this.part.len().min(PART_BYTES_MAX);
        Poll::Ready(Some(Ok(Frame::data(this.part.split_to(length)))))
    }

    fn is_end_stream(&self) -> bool {
        self.part.is_empty() && self.source.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let (rest, source) = (self.part.len() as u64, self.source.size_hint());
        let mut hint = SizeHint::new();
        hint.set_lower(source.lower().saturating_add(rest));
        if let Some(upper) = source.upper().and_then(|upper| upper.checked_add(rest)) {
            hint.set_upper(upper);
        }
        hint
    }
}

impl Drop for StreamBody {
    fn drop(&mut self) {
        self.set_waiting(false);
    }
}

#[cfg(test)]
mod tests {
    use remex_model::auth::Name;

    use super::*;

    #[test]
    fn user_leaves_streams_to_others_but_a_client_without_users_does_not() {
        let streams = Arc::new(Streams::new(10));
        let open = |user_id: Option<u64>| {
            let user = Name::new("ada").ok();
            let identity =
                user_id.map(|user_id| Identity { user, user_id, is_unrestricted: false });
            streams.open(None, identity)
        };
        let open_all = |user_id| std::iter::from_fn(|| open(user_id).ok()).collect::<Vec<_>>();
        assert_eq!(open_all(None).len(), 10);
        let first = open_all(Some(1));
        assert_eq!((first.len(), open_all(Some(2)).len()), (8, 1));
        let detail = open(Some(1)).unwrap_err().detail;
        assert!(detail.starts_with("the user `ada` has 8 of the 10 watches"), "{detail}");
        drop(first);
        assert_eq!(open_all(Some(1)).len(), 8);
    }
}
