//! Encodes the fields of messages for which Remex has no public type.

use prost::encoding;

pub(crate) fn number(tag: u32, value: u64) -> Vec<u8> {
    let mut field = Vec::new();
    encoding::uint64::encode(tag, &value, &mut field);
    field
}

pub(crate) fn bytes(tag: u32, value: impl Into<Vec<u8>>) -> Vec<u8> {
    let mut field = Vec::new();
    encoding::bytes::encode(tag, &value.into(), &mut field);
    field
}

pub(crate) fn message(tag: u32, fields: &[Vec<u8>]) -> Vec<u8> {
    bytes(tag, fields.concat())
}
