//! [`PartReceiver`]: decodes a long response while it arrives.
//!
//! A message of protobuf is a sequence of fields, and each run of whole fields is a valid message too.

use bytes::Buf;
use prost::encoding::{DecodeContext, decode_key, skip_field};

use super::{MESSAGE_BYTES_MAX, Receiver, State, decode};
use crate::frame::{self, PREFIX_BYTES};
use crate::proto::Message;
use crate::status::Status;

/// Some fields of a response.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Part<R> {
    /// The other fields have their defaults.
    pub fields: R,
    /// Whether the response ends here.
    pub is_last: bool,
}

/// The responses of a stream, in parts. It needs memory only for the largest field.
#[derive(Debug)]
pub struct PartReceiver<R> {
    receiver: Receiver<R>,
    /// The length of the rest of a response that has begun.
    unread_bytes: Option<usize>,
}

impl<R: Message> PartReceiver<R> {
    /// Continues with the next response of a stream.
    pub fn new(receiver: Receiver<R>) -> Self {
        Self { receiver, unread_bytes: None }
    }

    /// Like [`Receiver::next`], but returns whenever data has arrived, even if that completes no field.
    ///
    /// # Errors
    /// See [`Receiver::next`].
    pub async fn next(&mut self) -> Result<Option<Part<R>>, Status> {
        if let Some(part) = self.take_fields()? {
            return Ok(Some(part));
        }
        if let State::Ended(result) = &self.receiver.state {
            return result.clone().map(|()| None);
        }
        self.receiver.fill_buffer().await;
        Ok(Some(self.take_fields()?.unwrap_or_default()))
    }

    fn take_fields(&mut self) -> Result<Option<Part<R>>, Status> {
        let buffer = &mut self.receiver.buffer;
        if buffer.len() > MESSAGE_BYTES_MAX {
            return Err(Status::too_large(MESSAGE_BYTES_MAX));
        }
        if self.unread_bytes.is_none()
            && let Some(length) = frame::message_length(buffer, usize::MAX)?
        {
            buffer.advance(PREFIX_BYTES);
            self.unread_bytes = Some(length);
        }
        let Some(unread_bytes) = self.unread_bytes else { return Ok(None) };
        let is_last = buffer.len() >= unread_bytes;
        let bytes = if is_last { unread_bytes } else { length_of_whole_fields(buffer) };
        if bytes == 0 && !is_last {
            return Ok(None);
        }
        self.unread_bytes = if is_last { None } else { Some(unread_bytes - bytes) };
        Ok(Some(Part { fields: decode(buffer.split_to(bytes))?, is_last }))
    }
}

/// An invalid field counts as incomplete. The decoder reports it at the end of the response.
fn length_of_whole_fields(bytes: &[u8]) -> usize {
    let mut rest = bytes;
    let mut length = 0;
    while let Ok((number, kind)) = decode_key(&mut rest)
        && skip_field(kind, number, &mut rest, DecodeContext::default()).is_ok()
    {
        length = bytes.len() - rest.len();
    }
    length
}

#[cfg(test)]
mod tests {
    use std::marker::PhantomData;

    use bytes::BytesMut;

    use super::*;
    use crate::frame::Encode;
    use crate::proto::{KeyValue, RangeResponse};

    #[test]
    fn responses_can_be_cut_anywhere() {
        let kv = |bytes| KeyValue { value: vec![7; bytes].into(), ..KeyValue::default() };
        let sent = [vec![kv(1), kv(300), kv(0)], vec![], vec![kv(2)]];
        let mut wire = Vec::new();
        for kvs in sent.clone() {
            RangeResponse { kvs, ..RangeResponse::default() }.write_grpc(&mut wire);
        }
        for chunk_bytes in 1..=wire.len() {
            let receiver = Receiver {
                state: State::Ended(Ok(())),
                buffer: BytesMut::new(),
                message: PhantomData,
            };
            let mut parts = PartReceiver::<RangeResponse>::new(receiver);
            let mut received = Vec::new();
            let mut kvs = Vec::new();
            for chunk in wire.chunks(chunk_bytes) {
                parts.receiver.buffer.extend_from_slice(chunk);
                while let Some(part) = parts.take_fields().unwrap() {
                    assert!(chunk_bytes > 1 || part.fields.kvs.len() <= 1);
                    kvs.extend(part.fields.kvs);
                    if part.is_last {
                        received.push(std::mem::take(&mut kvs));
                    }
                }
            }
            assert_eq!(received, sent);
        }
    }
}
