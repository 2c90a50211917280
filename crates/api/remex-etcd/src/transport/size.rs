//! The limit of gRPC for the size of a request, as etcd sets it.

use remex_model::SettingId;

use crate::context::Context;
use crate::frame::{self, Encoded, Encoding};
use crate::proto::Message;
use crate::status::Status;

/// By default, etcd reads messages up to this size.
pub(super) const ETCD_MESSAGE_BYTES: usize = 2 * 1024 * 1024;

/// etcd reads this much more than its limit for requests. A longer message gets the error of gRPC instead of that of etcd.
const OVERHEAD_BYTES: usize = 512 * 1024;

/// Returns the size of the longest message with values.
pub(super) fn message_limit(context: &Context) -> usize {
    match context.call.service().limits().request_bytes_max {
        max if max as u64 == SettingId::REQUEST_BYTES.default_value() => ETCD_MESSAGE_BYTES,
        max => max + OVERHEAD_BYTES,
    }
}

/// Decodes a request. The gateway of etcd forwards it with gRPC, so the same limit applies to both.
pub(super) fn decode<M: Message>(context: &Context, request: Encoded) -> Result<M, Status> {
    let message: M = request.decode()?;
    if context.encoding == Encoding::Json && message.encoded_len() > message_limit(context) {
        return Err(frame::too_long(message.encoded_len(), message_limit(context)));
    }
    Ok(message)
}
