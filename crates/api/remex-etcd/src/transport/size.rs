//! The limit of gRPC for the size of a request, as etcd sets it.

use remex_model::{Limits, SettingId};

use crate::context::Context;
use crate::frame::{self, Encoded, Encoding};
use crate::proto::Message;
use crate::status::Status;

/// By default, etcd reads messages up to this size.
pub(super) const ETCD_MESSAGE_BYTES: usize = 2 * 1024 * 1024;

/// etcd reads this much more than its limit for requests. A longer message gets the error of gRPC instead of that of etcd.
const OVERHEAD_BYTES: usize = 512 * 1024;

/// Only JSON with a huge value is longer. Many such requests would keep the thread that decodes them from sending heartbeats.
const INLINE_JSON_BYTES_MAX: usize = 4 << 20;

/// Returns the size of the longest message with values.
pub(super) fn message_limit(context: &Context) -> usize {
    let limits = context.call.service().limits();
    let is_default = limits.request_bytes_max as u64 == SettingId::REQUEST_BYTES.default_value()
        && limits.value_bytes_max <= Limits::VALUE_BYTES_CEILING;
    if is_default { ETCD_MESSAGE_BYTES } else { limits.request_bytes_max + OVERHEAD_BYTES }
}

/// Decodes a request. The gateway of etcd forwards it with gRPC, so the same limit applies to both.
pub(super) async fn decode<M: Message>(context: &Context, request: Encoded) -> Result<M, Status> {
    let is_long = request.encoding == Encoding::Json && request.bytes.len() > INLINE_JSON_BYTES_MAX;
    let message: M = match is_long {
        // The box keeps the future of other requests small.
        true => Box::pin(remex_ops::compute(move || request.decode::<M>())).await??,
        false => request.decode()?,
    };
    if context.encoding == Encoding::Json && message.encoded_len() > message_limit(context) {
        return Err(frame::too_long(message.encoded_len(), message_limit(context)));
    }
    Ok(message)
}
