//! [`Requests`] and [`Responses`]: the two directions of a stream.
//!
//! The function of a streaming RPC runs only while the HTTP library asks for more bytes of the response, and is dropped when
//! the client disconnects. So it needs no task, and a client that does not read stops only its own stream.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes, BytesMut};
use http_body_util::BodyExt;
use remex_server::{Connection, RequestBody, Reservation, Server};
use serde_json::value::RawValue;

use crate::frame::{self, Encode, Encoded, Encoding, PREFIX_BYTES};
use crate::proto::Message;
use crate::rpc_metrics::RpcMetrics;
use crate::status::{Code, Status};

/// Maximum size of a request without values. It allows two keys of the maximum length in Base64.
pub(crate) const SHORT_REQUEST_BYTES_MAX: usize = 64 * 1024;

/// A stream collects messages up to this size before it waits for the client. A longer message reserves its memory.
const UNSENT_BYTES_MAX: usize = 64 * 1024;

/// Pause after the server has refused memory for a long message.
const MEMORY_PAUSE: Duration = Duration::from_millis(100);

/// The messages of the client.
#[derive(Debug)]
pub(crate) struct Requests {
    body: RequestBody,
    encoding: Encoding,
    buffer: BytesMut,
    has_ended: bool,
    metrics: Arc<RpcMetrics>,
}

impl Requests {
    pub(crate) fn new(body: RequestBody, encoding: Encoding, metrics: Arc<RpcMetrics>) -> Self {
        Self { body, encoding, buffer: BytesMut::new(), has_ended: false, metrics }
    }

    /// Returns the next message, or `None` after the client has closed its direction. The client then still reads the
    /// responses. No message is lost if the caller drops the future.
    pub(crate) async fn next<M: Message>(&mut self) -> Result<Option<M>, Status> {
        loop {
            if let Some(bytes) = take_message(&mut self.buffer, self.encoding)? {
                self.metrics.received_bytes.add(bytes.len());
                return Encoded { encoding: self.encoding, bytes }.decode().map(Some);
            }
            if self.has_ended {
                return if self.buffer.is_empty() {
                    Ok(None)
                } else {
                    Err(incomplete(self.encoding))
                };
            }
            match next_data(&mut self.body).await? {
                Some(data) => self.buffer.extend_from_slice(&data),
                None => self.has_ended = true,
            }
        }
    }

    /// Returns the only request of an RPC that streams its responses. Further input is discarded.
    pub(crate) async fn first<M: Message>(mut self) -> Result<M, Status> {
        match (self.next().await?, self.encoding) {
            (Some(message), _) => Ok(message),
            (None, Encoding::Json) => Ok(M::default()),
            (None, encoding) => Err(incomplete(encoding)),
        }
    }
}

/// Removes the first message from the buffer if it is complete. Returns a copy, because a watch keeps its key for long.
pub(crate) fn take_message(
    buffer: &mut BytesMut,
    encoding: Encoding,
) -> Result<Option<Bytes>, Status> {
    let (start, length) = match encoding {
        Encoding::Protobuf => {
            (PREFIX_BYTES, frame::message_length(buffer, SHORT_REQUEST_BYTES_MAX)?)
        }
        Encoding::Json => (0, json_length(buffer)?),
    };
    let Some(message) = length.and_then(|length| buffer.get(start..start + length)) else {
        return Ok(None);
    };
    let message = Bytes::copy_from_slice(message);
    buffer.advance(start + message.len());
    Ok(Some(message))
}

fn json_length(buffer: &mut BytesMut) -> Result<Option<usize>, Status> {
    let rest = buffer.strip_prefix("\u{feff}".as_bytes()).unwrap_or(buffer).trim_ascii_start();
    let skipped = buffer.len() - rest.len();
    buffer.advance(skipped);
    let mut values = serde_json::Deserializer::from_slice(buffer).into_iter::<&RawValue>();
    let (length, is_complete) = match values.next() {
        Some(Ok(value)) => (value.get().len(), true),
        Some(Err(error)) if !error.is_eof() => return Err(frame::invalid_json(error)),
        Some(Err(_)) | None => (buffer.len(), false),
    };
    if length > SHORT_REQUEST_BYTES_MAX {
        return Err(frame::too_long(length, SHORT_REQUEST_BYTES_MAX));
    }
    Ok(is_complete.then_some(length))
}

/// Returns the next bytes of a request body.
pub(crate) async fn next_data(body: &mut RequestBody) -> Result<Option<Bytes>, Status> {
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| {
            Status::new(Code::Canceled, format!("cannot read the request: {error}"))
        })?;
        if let Ok(data) = frame.into_data() {
            return Ok(Some(data));
        }
    }
    Ok(None)
}

pub(crate) fn incomplete(encoding: Encoding) -> Status {
    let code = if encoding == Encoding::Json { Code::InvalidArgument } else { Code::Internal };
    Status::fixed(code, "the request ends before the end of its message")
}

/// The messages for the client.
#[derive(Debug)]
pub(crate) struct Responses {
    server: Arc<Server>,
    connection: Connection,
    encoding: Encoding,
    unsent: Mutex<Unsent>,
}

#[derive(Debug, Default)]
struct Unsent {
    parts: VecDeque<Bytes>,
    /// Short gRPC messages that follow `parts`. They become one part.
    short: Vec<u8>,
    bytes: usize,
    senders: Vec<Waker>,
}

impl Responses {
    pub(crate) fn new(server: Arc<Server>, connection: Connection, encoding: Encoding) -> Self {
        Self { server, connection, encoding, unsent: Mutex::default() }
    }

    /// Sends a message. Waits while the client has not read the earlier ones, or while a long message gets no memory. If the
    /// caller drops the future, the message is not sent.
    pub(crate) async fn send(&self, message: &dyn Encode) {
        let memory = self.prepare(message.grpc_bytes()).await;
        self.push(message, memory);
    }

    /// Like [`Responses::send`], but creates the message only after the wait. It has at most `grpc_bytes` in gRPC.
    pub(crate) async fn send_with<M: Encode>(&self, grpc_bytes: usize, create: impl FnOnce() -> M) {
        let memory = self.prepare(grpc_bytes).await;
        self.push(&create(), memory);
    }

    /// Waits until a message can be sent. Returns the memory of a long message.
    pub(crate) async fn prepare(&self, grpc_bytes: usize) -> Option<Reservation> {
        poll_fn(|context| {
            let mut unsent = self.unsent();
            if unsent.bytes < UNSENT_BYTES_MAX {
                return Poll::Ready(());
            }
            if !unsent.senders.iter().any(|sender| sender.will_wake(context.waker())) {
                unsent.senders.push(context.waker().clone());
            }
            Poll::Pending
        })
        .await;
        let bytes = self.encoding.bytes(grpc_bytes);
        if bytes > UNSENT_BYTES_MAX { Some(Box::pin(self.reserve(bytes)).await) } else { None }
    }

    /// Sends a message with the result of [`Responses::prepare`].
    pub(crate) fn push(&self, message: &dyn Encode, memory: Option<Reservation>) {
        let mut unsent = self.unsent();
        let mut part = Vec::new();
        match self.encoding {
            Encoding::Protobuf if memory.is_none() => {
                unsent.bytes += message.grpc_bytes();
                return message.write_grpc(&mut unsent.short);
            }
            Encoding::Protobuf => message.write_grpc(&mut part),
            // Some clients of the gateway parse each chunk of the response by itself.
            Encoding::Json => {
                part.extend_from_slice(br#"{"result":"#);
                message.write_gateway(&mut part);
                part.extend_from_slice(b"}\n");
            }
        }
        unsent.finish_short();
        unsent.bytes += part.len();
        unsent.parts.push_back(match memory {
            Some(memory) => memory.hold(part.into()),
            None => part.into(),
        });
    }

    async fn reserve(&self, bytes: usize) -> Reservation {
        loop {
            let deadline = Instant::now() + Duration::from_secs(60);
            match self.server.reserve(&self.connection, bytes, deadline).await {
                Ok(memory) => return memory,
                Err(_) => tokio::time::sleep(MEMORY_PAUSE).await,
            }
        }
    }

    /// Removes the next bytes for the client.
    pub(crate) fn take(&self) -> Option<Bytes> {
        let mut unsent = self.unsent();
        unsent.finish_short();
        let part = unsent.parts.pop_front()?;
        unsent.bytes -= part.len();
        unsent.senders.drain(..).for_each(Waker::wake);
        Some(part)
    }

    fn unsent(&self) -> MutexGuard<'_, Unsent> {
        self.unsent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Unsent {
    fn finish_short(&mut self) {
        if !self.short.is_empty() {
            self.parts.push_back(std::mem::take(&mut self.short).into());
        }
    }
}
