//! Gives the fuzz targets in `dev/remex-fuzz` access to private parsers. This is no stable API.

use std::hint::black_box;

use bytes::BytesMut;

use crate::Status;
use crate::frame::{Encoded, Encoding};
use crate::proto::Message;
use crate::stream::take_message;

/// Decodes all complete messages in the body of a request to gRPC or to the JSON gateway.
pub fn decode_body<M: Message>(body: &[u8], is_json: bool) -> Result<Vec<M>, Status> {
    let encoding = if is_json { Encoding::Json } else { Encoding::Protobuf };
    let mut buffer = BytesMut::from(body);
    let mut messages = Vec::new();
    while let Some(bytes) = take_message(&mut buffer, encoding)? {
        let encoded = Encoded { encoding, bytes };
        black_box(encoded.item_bytes());
        messages.push(encoded.decode()?);
    }
    Ok(messages)
}
