//! [`PartsBody`]: a single message that is produced while the client reads it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll, ready};

use bytes::Bytes;
use futures_util::stream::BoxStream;
use http_body::Frame;

use super::grpc_response::trailers;
use crate::frame::Encoding;
use crate::rpc_metrics::RpcMetrics;
use crate::status::Status;

/// After an error, the message stays incomplete. gRPC then sends the status, and the gateway aborts the response.
pub(super) struct PartsBody {
    /// `None` after the end.
    pub(super) parts: Option<BoxStream<'static, Result<Bytes, Status>>>,
    pub(super) encoding: Encoding,
    pub(super) metrics: Arc<RpcMetrics>,
}

impl http_body::Body for PartsBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut task::Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(parts) = &mut self.parts else { return Poll::Ready(None) };
        let error = match ready!(parts.as_mut().poll_next(context)) {
            Some(Ok(part)) => {
                self.metrics.sent_bytes.add(part.len());
                return Poll::Ready(Some(Ok(Frame::data(part))));
            }
            Some(Err(error)) => Some(error),
            None => None,
        };
        self.parts = None;
        Poll::Ready(match self.encoding {
            Encoding::Protobuf => Some(Ok(trailers(error.as_ref()))),
            Encoding::Json => error.map(Err),
        })
    }
}
