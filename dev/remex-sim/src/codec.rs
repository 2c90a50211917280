//! Decodes messages between nodes.

use std::fmt::Debug;

use bytes::Bytes;
use remex_model::DecodeError;

use crate::violation::BrokenInvariant;

/// Encodes a message, and decodes it as the receiver does.
pub(crate) fn transfer<T: Debug>(
    encode: impl FnOnce(&mut Vec<u8>),
    decode_as: impl Fn(Bytes) -> Result<T, DecodeError>,
) -> Result<T, BrokenInvariant> {
    let mut out = Vec::new();
    encode(&mut out);
    decode(&out.into(), decode_as)
}

/// Decodes a message. Also checks that the decoder refuses the message if a byte is missing or
/// added.
pub(crate) fn decode<T: Debug>(
    bytes: &Bytes,
    decode: impl Fn(Bytes) -> Result<T, DecodeError>,
) -> Result<T, BrokenInvariant> {
    let longer = [&bytes[..], &[0]].concat().into();
    let shorter = bytes.slice(..bytes.len().saturating_sub(1));
    for damaged in [longer, shorter] {
        let decoded = decode(damaged);
        ensure!(decoded.is_err(), "codec", "a damaged message was decoded as {decoded:?}");
    }
    decode(bytes.clone()).map_err(|error| ("codec", error.to_string()))
}
