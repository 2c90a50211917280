//! Writes the response to `Range` directly from the keys of the store, so that each value is copied once.
//!
//! No key waits for the client before it is written, because it can share its memory with a log entry or a block of the engine.

use bytes::Bytes;
use futures_util::stream::{StreamExt, try_unfold};
use prost::Message;
use prost::encoding::{encode_varint, encoded_len_varint};
use remex_model::Item;
use remex_ops::range::{self, Extent, LongRange, Selection};

use crate::convert::{self, signed};
use crate::frame::{self, Encode, Encoding, PREFIX_BYTES, Reply};
use crate::proto::{Json, RangeResponse, ResponseHeader};
use crate::status::Status;

/// The HTTP library sends one part while it holds the next one and the end of the previous one.
const UNSENT_PARTS_MAX: usize = 3;

/// The tag of the field `kvs`.
const KVS_TAG: u8 = 2 << 3 | 2;

/// The fields of a response other than its keys.
struct Outline {
    /// The fields before the keys.
    start: RangeResponse,
    /// The fields after the keys.
    end: RangeResponse,
    /// Size of the keys in protobuf.
    items_bytes: usize,
}

/// A response that is written at once.
struct Whole {
    outline: Outline,
    items: Vec<Item>,
}

/// A response that is written in parts.
struct Parts {
    encoding: Encoding,
    /// `None` after the last part.
    outline: Option<Outline>,
    /// Number of written keys.
    written: usize,
    range: LongRange,
}

/// Returns the response for keys that are in memory.
pub(super) fn of_selection(header: Option<ResponseHeader>, selection: Selection) -> Reply {
    let Selection { items, more, count, .. } = selection;
    let outline = Outline::new(header, more, count, items.iter().map(item_bytes).sum());
    Reply::Whole(Box::new(Whole { outline, items }))
}

/// Returns the response for keys that are read while they are sent.
pub(super) fn of_long_range(
    header: Option<ResponseHeader>,
    (range, extent): (LongRange, Extent),
    encoding: Encoding,
) -> Reply {
    let outline = Some(Outline::new(header, extent.more, extent.count, extent.encoded_bytes));
    let parts =
        try_unfold(Parts { encoding, outline, written: 0, range }, |mut parts| async move {
            let part = parts.next().await;
            part.map(|part| part.map(|part| (part, parts)))
        });
    let memory_bytes = UNSENT_PARTS_MAX * encoding.bytes(extent.part_bytes_max());
    Reply::Parts { memory_bytes, parts: parts.boxed() }
}

impl Outline {
    fn new(header: Option<ResponseHeader>, more: bool, count: u64, items_bytes: usize) -> Self {
        let start = RangeResponse { header, ..RangeResponse::default() };
        let end = RangeResponse { more, count: signed(count), ..RangeResponse::default() };
        Self { start, end, items_bytes }
    }

    fn message_bytes(&self) -> usize {
        self.start.encoded_len() + self.items_bytes + self.end.encoded_len()
    }

    fn write_start(&self, encoding: Encoding, out: &mut Vec<u8>) {
        match encoding {
            Encoding::Protobuf => {
                frame::write_prefix(self.message_bytes(), out);
                self.start.encode(out).expect("a vector accepts all bytes");
            }
            Encoding::Json => {
                self.start.write_json(&[], out);
                out.pop();
            }
        }
    }

    fn write_end(&self, encoding: Encoding, out: &mut Vec<u8>) {
        match encoding {
            Encoding::Protobuf => self.end.encode(out).expect("a vector accepts all bytes"),
            // JSON omits all fields of an empty range except the header.
            Encoding::Json if self.end.count == 0 => out.push(b'}'),
            Encoding::Json => {
                out.extend((self.items_bytes > 0).then_some(b']'));
                let brace = out.len();
                self.end.write_json(&[], out);
                out[brace] = b',';
            }
        }
    }
}

impl Whole {
    fn write(&self, encoding: Encoding, out: &mut Vec<u8>) {
        self.outline.write_start(encoding, out);
        for (position, item) in self.items.iter().enumerate() {
            write_item(item, position, encoding, out);
        }
        self.outline.write_end(encoding, out);
    }
}

impl Encode for Whole {
    fn grpc_bytes(&self) -> usize {
        PREFIX_BYTES + self.outline.message_bytes()
    }

    fn write_grpc(&self, out: &mut Vec<u8>) {
        self.write(Encoding::Protobuf, out);
    }

    fn write_gateway(&self, out: &mut Vec<u8>) {
        self.write(Encoding::Json, out);
    }
}

impl Parts {
    /// Returns the next part. The message is complete only with the last one.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(outline) = &self.outline else { return Ok(None) };
        let (encoding, items) = (self.encoding, self.range.next().await?);
        let mut part = Vec::with_capacity(encoding.bytes(range::memory_bytes(&items)));
        if self.written == 0 {
            outline.write_start(encoding, &mut part);
        }
        for item in &items {
            write_item(item, self.written, encoding, &mut part);
            self.written += 1;
        }
        if items.is_empty() {
            outline.write_end(encoding, &mut part);
            self.outline = None;
        }
        Ok(Some(part.into()))
    }
}

/// A field of `KeyValue`.
enum Field<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// Calls `visit` with the tag and the content of each field of a `KeyValue` that protobuf does not omit.
fn visit_fields(Item { key, record }: &Item, mut visit: impl FnMut(u8, Field<'_>)) {
    let counter = |number| Field::Number(signed(number).cast_unsigned());
    let mut field = |number: u8, field: Field<'_>| match field {
        Field::Number(0) | Field::Bytes([]) => {}
        Field::Number(_) => visit(number << 3, field),
        Field::Bytes(_) => visit(number << 3 | 2, field),
    };
    field(1, Field::Bytes(key.as_bytes()));
    field(2, counter(record.create_revision.get()));
    field(3, counter(record.mod_revision.get()));
    field(4, counter(record.version));
    field(5, Field::Bytes(&record.value.bytes));
    field(6, Field::Number(convert::lease_id(record.lease).cast_unsigned()));
}

/// Returns the size of a field with a content of this length.
fn delimited_bytes(length: usize) -> usize {
    1 + encoded_len_varint(length as u64) + length
}

fn fields_bytes(item: &Item) -> usize {
    let mut sum = 0;
    visit_fields(item, |_, field| match field {
        Field::Number(number) => sum += 1 + encoded_len_varint(number),
        Field::Bytes(bytes) => sum += delimited_bytes(bytes.len()),
    });
    sum
}

/// Returns the size of a key in the protobuf of a response.
pub(super) fn item_bytes(item: &Item) -> usize {
    delimited_bytes(fields_bytes(item))
}

/// Appends the key at this position of a response.
fn write_item(item: &Item, position: usize, encoding: Encoding, out: &mut Vec<u8>) {
    if encoding == Encoding::Json {
        out.extend_from_slice(if position == 0 { br#","kvs":["# } else { b"," });
        return convert::key_value(&item.key, &item.record).write_json(&[], out);
    }
    out.push(KVS_TAG);
    encode_varint(fields_bytes(item) as u64, out);
    visit_fields(item, |tag, field| {
        out.push(tag);
        match field {
            Field::Number(number) => encode_varint(number, out),
            Field::Bytes(bytes) => {
                encode_varint(bytes.len() as u64, out);
                out.extend_from_slice(bytes);
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use remex_model::{Key, Record, Revision, Value};

    use super::*;

    #[test]
    fn response_equals_the_encoding_of_its_message() {
        let item = |size: u64| Item {
            key: Key::new(vec![0xff; usize::try_from(size % 200).unwrap()]),
            record: Record {
                create_revision: Revision(size),
                mod_revision: Revision(u64::MAX - size),
                version: size * size,
                lease: size.wrapping_neg(),
                owner: 1,
                time_ms: 2,
                value: Value::raw(vec![7; usize::try_from(size).unwrap()]),
            },
        };
        let items = Vec::from([0, 1, 127, 128, 16_383, 16_384].map(item));
        let header = Some(ResponseHeader { revision: 5, ..ResponseHeader::default() });
        for (keys, more, count) in [(0, false, 0), (0, false, 6), (1, true, 6), (6, false, 6)] {
            let items = items[..keys].to_vec();
            let kvs = items.iter().map(|it| convert::key_value(&it.key, &it.record)).collect();
            let message = RangeResponse { header: header.clone(), kvs, more, count: signed(count) };
            let bytes = items.iter().map(item_bytes).sum();
            let whole = Whole { outline: Outline::new(header.clone(), more, count, bytes), items };
            let write = |response: &dyn Encode| {
                let (mut grpc, mut gateway) = (Vec::new(), Vec::new());
                response.write_grpc(&mut grpc);
                response.write_gateway(&mut gateway);
                (response.grpc_bytes(), grpc, gateway)
            };
            assert!(write(&whole) == write(&message), "{keys} of {count} keys");
        }
    }
}
