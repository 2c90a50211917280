//! Runs an RPC that has one request and one response, for gRPC and for the JSON gateway.
//!
//! The call is admitted, its message is read, its function runs, and the response is encoded. Most of the code bounds the
//! memory that many clients can use together. Each request has one *reservation* from the server's budget, which must cover
//! first its decoded message and then its response:
//!
//! - `reserve` gives up the current reservation and waits for a new one. So no request blocks memory while it waits.
//! - `claim` enlarges the reservation if the memory is free at once.
//!
//! The *items* of a message are its decoded parts, such as the operations of a transaction. They can need far more memory than
//! their encoding.

use std::sync::Arc;
use std::time::Instant;

use axum::body::{Body, HttpBody};
use bytes::{Bytes, BytesMut};
use remex_model::{ErrorCode, Limits};
use remex_server::RequestBody;
use tokio::time::timeout_at;

use super::parts::PartsBody;
use super::size::{ETCD_MESSAGE_BYTES, message_limit};
use super::table::{Rpc, Unary};
use super::{admit, grpc_response};
use crate::context::Context;
use crate::frame::{self, Encoded, Encoding, PREFIX_BYTES, Reply};
use crate::status::{Code, Status};
use crate::stream::{SHORT_REQUEST_BYTES_MAX, incomplete, next_data};

/// Every request reserves at least this memory, so that most responses need no second reservation.
const RESERVED_BYTES_MIN: usize = 4 * 1024;

/// The JSON gateway keeps a message in this many forms: the body, the parsed JSON, and the decoded bytes.
const JSON_COPIES: usize = 3;

/// A transaction has at most this many times the setting `max-txn-ops` of comparisons and operations, including nested ones.
const NESTED_ITEMS_FACTOR: usize = 4;

/// The estimate for the items of a transaction is at most this many times its length, even if `max-txn-ops` is very high.
const ITEMS_LENGTH_FACTOR: usize = 8;

/// Longer responses of a connection are sent one after another. HTTP/2 would mix their frames, so that all of them end late.
const LONG_RESPONSE_BYTES: usize = 256 * 1024;

/// Runs an RPC, and returns the body of the response, which keeps its memory reserved until it is sent. With `needs_leader`,
/// the client wants a refusal if this node has no leader.
pub(super) async fn run(
    context: &Context,
    (rpc, function): (&Rpc, Unary),
    mut body: RequestBody,
    needs_leader: bool,
) -> Result<Body, Status> {
    let encoding = context.encoding;
    // These checks need no message: the role and the state of this node, the credentials, and the alarm `CORRUPT`.
    if let Err(refusal) = admit(context, rpc, needs_leader).await {
        Box::pin(discard(body, encoding, context.call.deadline())).await;
        return Err(refusal);
    }
    let reading = timeout_at(context.call.deadline().into(), read(context, rpc, &mut body));
    let bytes = match reading.await.unwrap_or(Err(Status::TIMEOUT)) {
        Ok(bytes) => bytes,
        Err(error) => {
            // Discarding can take until the deadline, and needs no memory, so this releases the reservation first.
            context.memory().take();
            Box::pin(discard(body, encoding, context.call.deadline())).await;
            return Err(error);
        }
    };
    drop(body);
    context.api.rpc_metrics.received_bytes.add(bytes.len());

    // A function whose response finds no memory returns before it writes, and runs again after a wait.
    let request = Encoded { encoding, bytes };
    let reply = context.repeat(&context.call, || function(context, request.clone())).await;
    let reply = reply.map_err(|status| explain_long_key(context, &request, status))?;
    respond(context, rpc, reply).await
}

/// etcd has no limit for keys. So if a request with a long key is also too large, the error names only the size, as in etcd.
fn explain_long_key(context: &Context, request: &Encoded, status: Status) -> Status {
    if status.cause() == Some(ErrorCode::KeyTooLong)
        && request.bytes.len() > context.call.service().limits().request_bytes_max
    {
        return Status::REQUEST_TOO_LARGE;
    }
    status
}

/// Reserves the memory for a response, and encodes it.
async fn respond(context: &Context, rpc: &Rpc, reply: Reply) -> Result<Body, Status> {
    let encoding = context.encoding;
    let metrics = &context.api.rpc_metrics;
    let bytes = match &reply {
        Reply::Whole(response) => encoding.bytes(response.grpc_bytes()),
        // A large range, which is encoded part by part while it is sent.
        Reply::Parts { memory_bytes, .. } => *memory_bytes,
    };
    if !rpc.is_health_check && context.claim(bytes).is_err() {
        // The request may have written, so it cannot run again, and its error must not look like a refusal. So it
        // waits with a new full timeout, and then fails with a timeout, which leaves open whether it has written.
        let deadline = context.call.restarted().deadline();
        if Box::pin(context.reserve(bytes, deadline)).await.is_err() {
            return Err(Status::TIMEOUT);
        }
    }
    // The reservation moves into the body, because a slow client keeps that in memory long after the call has ended.
    let memory = context.memory().take();
    let response = match reply {
        Reply::Whole(response) => response,
        Reply::Parts { parts, .. } => {
            let body =
                Body::new(PartsBody { parts: Some(parts), encoding, metrics: Arc::clone(metrics) });
            return Ok(match memory {
                Some(memory) => memory.hold_body(body, bytes),
                None => body,
            });
        }
    };
    let encode = move || {
        let mut out = Vec::with_capacity(bytes);
        match encoding {
            Encoding::Protobuf => response.write_grpc(&mut out),
            Encoding::Json => response.write_gateway(&mut out),
        }
        Bytes::from(out)
    };
    let message = if bytes > LONG_RESPONSE_BYTES {
        Box::pin(context.connection.in_turn(encode)).await
    } else {
        encode()
    };
    metrics.sent_bytes.add(message.len());
    let message = match memory {
        Some(memory) => memory.hold(message),
        None => message,
    };
    Ok(match encoding {
        Encoding::Protobuf => grpc_response::single(message),
        Encoding::Json => Body::from(message),
    })
}

/// What is known about a message before memory is reserved for it.
struct Beginning {
    /// The length that the client has announced. A request of the gateway may have none.
    length: Option<usize>,
    /// The bytes of the message that have arrived together with its length.
    data: Bytes,
}

/// Reads the message of the request, after checking its access and reserving its memory.
async fn read(context: &Context, rpc: &Rpc, body: &mut RequestBody) -> Result<Bytes, Status> {
    let encoding = context.encoding;
    let message_bytes_max = message_bytes_max(context, rpc);
    let Beginning { mut length, data } = read_beginning(body, encoding, message_bytes_max).await?;

    // A caller without access must not take memory from others. But a short message needs no more than its refusal would,
    // so the function of the RPC checks its caller, and reports errors in the order of etcd.
    let is_short = length.is_some_and(|length| length <= RESERVED_BYTES_MIN);
    if !is_short {
        rpc.check_access(context).await?;
    }
    // Some clients send even a short body in chunks, and would otherwise reserve memory for the longest one.
    if length.is_none()
        && let Some(found) = body.find_length(context.call.deadline()).await
    {
        length = usize::try_from(found).ok();
    }
    // Only JSON can exceed this, because the length of protobuf was checked. Base64 needs four characters for three bytes.
    let json_bytes_max = message_bytes_max / 2 * 3;
    let bytes_max = length.unwrap_or(json_bytes_max);
    if bytes_max > json_bytes_max {
        return Err(frame::too_long(bytes_max, json_bytes_max));
    }

    // `SHORT_REQUEST_BYTES_MAX` is the limit for a request without values, and far above that of `is_short`.
    let is_long_transaction = rpc.has_items && bytes_max > SHORT_REQUEST_BYTES_MAX;
    let memory = if is_long_transaction && encoding == Encoding::Protobuf {
        MessageMemory::of_long_transaction(bytes_max, &context.call.service().limits())
    } else {
        MessageMemory::estimate(rpc, encoding, bytes_max)
    };
    if !rpc.is_health_check {
        context.reserve(memory.bytes(), context.call.deadline()).await?;
        // From now on, the server closes the connection if the client stalls while other requests lack memory.
        body.set_reserved_memory();
    }
    let bytes = read_rest(body, encoding, Beginning { length, data }, bytes_max).await?;
    let request = Encoded { encoding, bytes };
    memory.add_items(context, rpc, &request).await?;
    Ok(request.bytes)
}

/// Returns the size limit for the message of an RPC, in protobuf.
fn message_bytes_max(context: &Context, rpc: &Rpc) -> usize {
    if rpc.has_values {
        return match context.encoding {
            Encoding::Protobuf => message_limit(context),
            // The size that JSON has in protobuf is known only after decoding, so the exact check follows there.
            Encoding::Json => message_limit(context).max(ETCD_MESSAGE_BYTES),
        };
    }
    // A health check reserves no memory, so it must be tiny.
    if rpc.is_health_check { RESERVED_BYTES_MIN } else { SHORT_REQUEST_BYTES_MAX }
}

/// Finds the announced length of the message. gRPC has it in a prefix, which may arrive in pieces.
async fn read_beginning(
    body: &mut RequestBody,
    encoding: Encoding,
    bytes_max: usize,
) -> Result<Beginning, Status> {
    if encoding == Encoding::Json {
        let length = body.size_hint().exact();
        let length = length.map(|length| usize::try_from(length).unwrap_or(usize::MAX));
        return Ok(Beginning { length, data: Bytes::new() });
    }
    let mut received = Bytes::new();
    loop {
        if let Some(length) = frame::message_length(&received, bytes_max)? {
            return Ok(Beginning { length: Some(length), data: received.slice(PREFIX_BYTES..) });
        }
        let data = next_data(body).await?.ok_or_else(|| incomplete(encoding))?;
        received = if received.is_empty() { data } else { [received, data].concat().into() };
    }
}

/// Reads the body to its end. `bytes_max` is the announced length if there is one, and otherwise the limit.
async fn read_rest(
    body: &mut RequestBody,
    encoding: Encoding,
    Beginning { length, data }: Beginning,
    bytes_max: usize,
) -> Result<Bytes, Status> {
    let mut message = BytesMut::with_capacity(length.unwrap_or_default());
    let mut next = Some(data);
    while let Some(data) = next {
        if message.len() + data.len() > bytes_max {
            return Err(match length {
                Some(_) => {
                    Status::fixed(Code::Internal, "grpc: the request has more than one message")
                }
                None => frame::too_long(message.len() + data.len(), bytes_max),
            });
        }
        message.extend_from_slice(&data);
        next = if body.is_end_stream() { None } else { next_data(body).await? };
    }
    if length.is_some_and(|length| message.len() < length) {
        return Err(incomplete(encoding));
    }
    Ok(message.freeze())
}

/// The memory of a decoded message, as far as its length shows.
#[derive(Clone, Copy)]
struct MessageMemory {
    /// The message with its keys and values.
    data_bytes: usize,
    /// Enough for the items of a usual message. 0 if it has none.
    item_bytes: usize,
}

impl MessageMemory {
    fn estimate(rpc: &Rpc, encoding: Encoding, length: usize) -> Self {
        let item_bytes = length.max(RESERVED_BYTES_MIN);
        match encoding {
            Encoding::Json => Self { data_bytes: JSON_COPIES * length, item_bytes },
            // The keys and values of protobuf point into the message.
            Encoding::Protobuf if rpc.has_items => Self { data_bytes: length, item_bytes },
            Encoding::Protobuf => Self { data_bytes: length, item_bytes: 0 },
        }
    }

    /// A long message cannot wait for more memory after it is read, because no reservation would cover it during the wait. So this
    /// includes all items that the limits allow.
    fn of_long_transaction(length: usize, limits: &Limits) -> Self {
        let items_max = NESTED_ITEMS_FACTOR * limits.transaction_operations_max;
        let item_bytes = (items_max * frame::ITEM_BYTES).min(ITEMS_LENGTH_FACTOR * length);
        Self { data_bytes: length, item_bytes }
    }

    fn bytes(self) -> usize {
        (self.data_bytes + self.item_bytes).max(RESERVED_BYTES_MIN)
    }

    /// Reserves more memory for a message with unusually many items, before it is decoded.
    async fn add_items(
        self,
        context: &Context,
        rpc: &Rpc,
        request: &Encoded,
    ) -> Result<(), Status> {
        if self.item_bytes == 0 {
            return Ok(());
        }
        let needed = self.data_bytes + request.item_bytes();
        if needed <= self.bytes() {
            return Ok(());
        }
        // `read` has not checked the caller of a short message, which can still have thousands of empty items.
        if needed > SHORT_REQUEST_BYTES_MAX {
            rpc.check_access(context).await?;
        }
        // A request has no reservation while it waits for a larger one, so only a short one may wait.
        if request.bytes.len() > SHORT_REQUEST_BYTES_MAX {
            return context.claim(needed).or(Err(Status::TOO_MANY_REQUESTS));
        }
        Box::pin(context.reserve(needed, context.call.deadline())).await
    }
}

/// Reads the rest of a refused request of the gateway. Closing a socket with unread input could destroy the response.
async fn discard(body: RequestBody, encoding: Encoding, deadline: Instant) {
    if encoding == Encoding::Json {
        body.refuse(deadline).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_transaction_reserves_its_allowed_items_at_once_and_no_more() {
        // 512 empty comparisons.
        let items = Encoded { encoding: Encoding::Protobuf, bytes: b"\x0a\x00".repeat(512).into() };
        for length in [SHORT_REQUEST_BYTES_MAX + 1, 1024 * 1024] {
            let memory = MessageMemory::of_long_transaction(length, &Limits::default());
            assert_eq!(memory.bytes(), length + items.item_bytes());
        }
    }
}
