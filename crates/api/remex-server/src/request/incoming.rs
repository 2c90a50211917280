//! [`RequestBody`]: the body of a request as it arrives. It ends with an error unless the client has sent all of it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use tokio::time::timeout;

use crate::limits::activity::Activity;
use crate::limits::memory::ReservedBytes;

/// A response waits for its turn at most this long, because the client may not read the earlier response.
const TURN_WAIT_MAX: Duration = Duration::from_millis(50);

/// The connection of a request, for a handler that [reserves](crate::Server::reserve) its own memory.
#[derive(Clone, Debug)]
pub struct Connection {
    pub(crate) activity: Arc<Activity>,
}

impl Connection {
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
    is_waiting: bool,
}

impl RequestBody {
    pub(crate) fn new(body: Incoming, connection: &Arc<Activity>) -> Self {
        let connection = Arc::clone(connection);
        Self { body, connection, has_reserved_memory: false, is_waiting: false }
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
        // The HTTP library passes on all bytes before it reads again. So after the end of the input, no more follow.
        let has_input_ended = self.connection.has_input_ended();
        let frame = Pin::new(&mut self.body).poll_frame(context).map_err(axum::Error::new);
        let is_truncated = match &frame {
            Poll::Pending => has_input_ended,
            // The HTTP library reports a stream that the client has reset with `NO_ERROR` as complete.
            Poll::Ready(None) => self.connection.is_http2() && !self.body.is_end_stream(),
            Poll::Ready(Some(_)) => false,
        };
        self.set_waiting(frame.is_pending() && !is_truncated);
        if is_truncated {
            let error = axum::Error::new("the client has stopped sending before its end");
            return Poll::Ready(Some(Err(error)));
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        self.set_waiting(false);
    }
}
