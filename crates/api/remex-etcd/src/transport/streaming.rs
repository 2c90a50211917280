//! Runs an RPC that has a stream of responses.

use std::fmt;
use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};

use axum::body::Body;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body::Frame;
use remex_server::{RequestBody, Stream};

use super::admit;
use super::table::{Rpc, Streaming};
use crate::context::Context;
use crate::rpc_metrics::RpcMetrics;
use crate::status::Status;
use crate::stream::{Requests, Responses};

/// As in etcd, a stream that needs a leader ends after this number of election timeouts without one. A normal election is
/// shorter.
const LEADERLESS_TIMEOUTS_MAX: u32 = 3;

/// Returns the last frame of a response for the result of its function.
pub(super) type End = fn(Result<(), Status>) -> Option<Frame<Bytes>>;

/// A function that runs, and its messages.
pub(super) struct Running {
    /// `None` after the function has returned.
    function: Option<BoxFuture<'static, Result<(), Status>>>,
    /// The result of the function, until it is sent.
    result: Option<Result<(), Status>>,
    responses: Arc<Responses>,
    /// Bytes that were taken from `responses`, but not sent.
    next: Option<Bytes>,
    end: End,
    metrics: Arc<RpcMetrics>,
}

impl fmt::Debug for Running {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Running").field("result", &self.result).finish_non_exhaustive()
    }
}

/// Checks a request, and counts it as a stream.
pub(super) async fn open(
    context: &Context,
    rpc: &Rpc,
    needs_leader: bool,
) -> Result<Stream, Status> {
    let opened = async {
        admit(context, rpc, needs_leader).await?;
        rpc.check_access(context).await?;
        let stream = context.api.server.open_stream_on(&context.connection, &context.call);
        stream.map_err(|error| Status::resumable(&error))
    };
    opened.await.or_else(|status| context.conclude(Err(status)))
}

impl Running {
    pub(super) fn new(
        context: Context,
        (rpc, function): (&'static Rpc, Streaming),
        body: RequestBody,
        needs_leader: bool,
        end: End,
    ) -> Self {
        let (server, connection) = (Arc::clone(&context.api.server), context.connection.clone());
        let encoding = context.encoding;
        let responses = Arc::new(Responses::new(server, connection, encoding));
        let shared = Arc::clone(&responses);
        let metrics = Arc::clone(&context.api.rpc_metrics);
        let requests = Requests::new(body, encoding, Arc::clone(&metrics));
        let function = async move {
            let result = tokio::select! {
                biased;
                never = context.hold_login() => match never {},
                result = function(&context, requests, &shared) => result,
                status = context.client_timed_out() => Err(status),
                () = context.api.server.drained() => Err(Status::STOPPED),
                () = leader_lost(&context, rpc, needs_leader) => Err(Status::NO_LEADER),
            };
            context.conclude(result)
        };
        Self {
            function: Some(Box::pin(function)),
            result: None,
            responses,
            next: None,
            end,
            metrics,
        }
    }

    /// Waits for the first message.
    ///
    /// # Errors
    /// Returns the error of a function that fails before it has sent a message.
    pub(super) async fn begin(&mut self) -> Result<(), Status> {
        poll_fn(|context| self.poll_next(context)).await;
        let is_failed = |result: &mut Result<(), Status>| result.is_err() && self.next.is_none();
        self.result.take_if(is_failed).unwrap_or(Ok(()))
    }

    pub(super) fn into_body(self, stream: Stream) -> Body {
        stream.body(Body::new(self))
    }

    /// Runs the function until `next` has bytes, or no more will follow.
    fn poll_next(&mut self, context: &mut task::Context<'_>) -> Poll<()> {
        self.next = self.next.take().or_else(|| self.responses.take());
        if let (None, Some(function)) = (&self.next, &mut self.function) {
            if let Poll::Ready(result) = function.as_mut().poll(context) {
                (self.function, self.result) = (None, Some(result));
            }
            self.next = self.responses.take();
        }
        if self.next.is_none() && self.function.is_some() { Poll::Pending } else { Poll::Ready(()) }
    }
}

impl http_body::Body for Running {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut task::Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        task::ready!(self.poll_next(context));
        self.metrics.sent_bytes.add(self.next.as_ref().map_or(0, Bytes::len));
        let end = self.end;
        let frame = self.next.take().map(Frame::data).or_else(|| self.result.take().and_then(end));
        Poll::Ready(frame.map(Ok))
    }
}

async fn leader_lost(context: &Context, rpc: &Rpc, needs_leader: bool) {
    if !needs_leader {
        return pending().await;
    }
    let mut timeouts = 0;
    while timeouts < LEADERLESS_TIMEOUTS_MAX {
        tokio::time::sleep(context.api.options.election_timeout).await;
        timeouts = if rpc.lacks_leader(context) { timeouts + 1 } else { 0 };
    }
}
