//! Runs an RPC that has one request and one response.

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

/// The gateway keeps a message in this many forms: the body, the parsed JSON, and the decoded bytes.
const JSON_COPIES: usize = 3;

/// A transaction has at most this many times `max-txn-ops` comparisons and operations, including nested ones.
const NESTED_ITEMS_FACTOR: usize = 4;

/// The estimate for the items of a transaction is at most this many times its length, even if `max-txn-ops` is very high.
const ITEMS_LENGTH_FACTOR: usize = 8;

/// Longer responses of a connection are sent one after another.
const LONG_RESPONSE_BYTES: usize = 256 * 1024;

/// Returns the body of the response. It keeps its memory reserved until it is sent.
pub(super) async fn run(
    context: &Context,
    (rpc, function): (&Rpc, Unary),
    mut body: RequestBody,
    needs_leader: bool,
) -> Result<Body, Status> {
    let encoding = context.encoding;
    if let Err(refusal) = admit(context, rpc, needs_leader).await {
        Box::pin(discard(body, encoding, context.call.deadline())).await;
        return Err(refusal);
    }
    let reading =
        timeout_at(context.call.deadline().into(), read(context, rpc, &mut body, encoding));
    let bytes = match reading.await.unwrap_or(Err(Status::TIMEOUT)) {
        Ok(bytes) => bytes,
        Err(error) => {
            context.memory().take();
            Box::pin(discard(body, encoding, context.call.deadline())).await;
            return Err(error);
        }
    };
    drop(body);
    let metrics = &context.api.rpc_metrics;
    metrics.received_bytes.add(bytes.len());
    let request = Encoded { encoding, bytes };
    let reply = context.repeat(&context.call, || function(context, request.clone())).await;
    let reply = reply.map_err(|status| {
        // etcd has no limit for keys, so it names only the size of such a request.
        let is_too_large = status.cause() == Some(ErrorCode::KeyTooLong)
            && request.bytes.len() > context.call.service().limits().request_bytes_max;
        if is_too_large { Status::REQUEST_TOO_LARGE } else { status }
    })?;
    let bytes = match &reply {
        Reply::Whole(response) => encoding.bytes(response.grpc_bytes()),
        Reply::Parts { memory_bytes, .. } => *memory_bytes,
    };
    if !rpc.is_health_check && context.claim(bytes).is_err() {
        // The request may have written, so it cannot run again.
        let reserved = Box::pin(context.reserve(bytes, context.call.restarted().deadline())).await;
        reserved.or(Err(Status::TIMEOUT))?;
    }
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
    let message = match bytes > LONG_RESPONSE_BYTES {
        true => Box::pin(context.connection.in_turn(encode)).await,
        false => encode(),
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

/// Reads the message of the request, after checking its access and reserving its memory.
async fn read(
    context: &Context,
    rpc: &Rpc,
    body: &mut RequestBody,
    encoding: Encoding,
) -> Result<Bytes, Status> {
    let message_bytes_max = match rpc.has_values {
        // The exact size of JSON in protobuf is known only after `decode`.
        true if encoding == Encoding::Json => message_limit(context).max(ETCD_MESSAGE_BYTES),
        true => message_limit(context),
        false if rpc.is_health_check => RESERVED_BYTES_MIN,
        false => SHORT_REQUEST_BYTES_MAX,
    };
    let mut start = Bytes::new();
    let mut length = match encoding {
        Encoding::Protobuf => loop {
            if let Some(length) = frame::message_length(&start, message_bytes_max)? {
                start = start.slice(PREFIX_BYTES..);
                break Some(length);
            }
            let data = next_data(body).await?.ok_or_else(|| incomplete(encoding))?;
            start = if start.is_empty() { data } else { [start, data].concat().into() };
        },
        Encoding::Json => {
            body.size_hint().exact().map(|length| usize::try_from(length).unwrap_or(usize::MAX))
        }
    };
    // Base64 needs four characters for three bytes.
    let json_bytes_max = message_bytes_max / 2 * 3;
    // A short message needs no more memory than a refusal. Its function checks it, and reports errors in the order of etcd.
    if length.is_none_or(|length| length > RESERVED_BYTES_MIN) {
        rpc.check_access(context).await?;
    }
    if length.is_none()
        && let Some(found) = body.find_length(context.call.deadline()).await
    {
        length = usize::try_from(found).ok();
    }
    let bytes_max = length.unwrap_or(json_bytes_max);
    if bytes_max > json_bytes_max {
        return Err(frame::too_long(bytes_max, json_bytes_max));
    }
    let is_long_transaction = rpc.has_items && bytes_max > SHORT_REQUEST_BYTES_MAX;
    let memory = match encoding {
        Encoding::Protobuf if is_long_transaction => {
            MessageMemory::of_long_transaction(bytes_max, &context.call.service().limits())
        }
        _ => MessageMemory::estimate(rpc, encoding, bytes_max),
    };
    if !rpc.is_health_check {
        context.reserve(memory.bytes(), context.call.deadline()).await?;
        body.set_reserved_memory();
    }
    let mut message = BytesMut::with_capacity(length.unwrap_or_default());
    let mut next = Some(start);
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
    let request = Encoded { encoding, bytes: message.freeze() };
    memory.add_items(context, rpc, &request).await?;
    Ok(request.bytes)
}

/// The memory of a decoded message, as far as its length shows.
#[derive(Clone, Copy)]
struct MessageMemory {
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

    /// A long message cannot wait for more memory after it is read, so this includes all items that the limits allow.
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
