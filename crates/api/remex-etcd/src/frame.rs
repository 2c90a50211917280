//! Messages as bytes: with the prefix of gRPC, or as JSON.
#![warn(clippy::indexing_slicing)]

use std::any::TypeId;

use bytes::{Buf, Bytes};
use futures_util::stream::BoxStream;
use remex_ops::json::Plain;
use serde_json::Value;

use crate::proto::{Message, TxnRequest};
use crate::status::{Code, Status};

/// A gRPC message begins with one byte that says whether it is compressed, and with its length as `u32`, big-endian.
pub(crate) const PREFIX_BYTES: usize = 5;

/// Maximum number of comparisons and operations that the decoder accepts. Each needs two bytes in the request, but about
/// 300 in memory.
const ITEMS_MAX: usize = 66_000;

/// Memory of one decoded item. An object in JSON also needs a map.
pub(crate) const ITEM_BYTES: usize = 300;
const JSON_ITEM_BYTES: usize = 700;

/// Maximum depth of transactions inside of transactions that the decoder accepts.
const DEPTH_MAX: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    Protobuf,
    Json,
}

impl Encoding {
    /// Returns about the size of a message that has this size in gRPC.
    pub(crate) fn bytes(self, grpc_bytes: usize) -> usize {
        match self {
            Self::Protobuf => grpc_bytes,
            Self::Json => grpc_bytes / 2 * 3 + 256,
        }
    }
}

/// The bytes of one request.
#[derive(Clone, Debug)]
pub(crate) struct Encoded {
    pub(crate) encoding: Encoding,
    pub(crate) bytes: Bytes,
}

impl Encoded {
    /// Returns the memory for the items of a transaction or of any JSON. 0 if the decoder refuses their number.
    pub(crate) fn item_bytes(&self) -> usize {
        match self.encoding {
            Encoding::Protobuf => check_items(&self.bytes).unwrap_or(0) * ITEM_BYTES,
            Encoding::Json => check_json_items(&self.bytes).unwrap_or(0) * JSON_ITEM_BYTES,
        }
    }

    pub(crate) fn decode<M: Message>(self) -> Result<M, Status> {
        match self.encoding {
            Encoding::Protobuf => {
                if TypeId::of::<M>() == TypeId::of::<TxnRequest>() {
                    check_items(&self.bytes)?;
                }
                M::decode(self.bytes).map_err(|error| {
                    Status::new(
                        Code::Internal,
                        format!("grpc: error unmarshalling request: {error}"),
                    )
                })
            }
            Encoding::Json => {
                let mut message = M::default();
                let read = message.read_json(&[], &parse_json(&self.bytes)?);
                read.map(|()| message).map_err(|error| Status::new(Code::InvalidArgument, error))
            }
        }
    }
}

/// Parses the JSON of a request. An empty body is a message without fields.
fn parse_json(bytes: &[u8]) -> Result<Value, Status> {
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes).trim_ascii();
    if matches!(bytes, b"" | b"null") {
        return Ok(Value::Object(serde_json::Map::new()));
    }
    check_json_items(bytes)?;
    serde_json::from_slice::<Plain>(bytes).map_err(invalid_json)?;
    serde_json::from_slice(bytes).map_err(invalid_json)
}

/// Returns the number of fields and list items, unless they are too many.
fn check_json_items(json: &[u8]) -> Result<usize, Status> {
    // Keys and values are Base64, so only the structure has these characters.
    let items = json.iter().filter(|byte| matches!(byte, b'{' | b'[' | b',')).count();
    if items > ITEMS_MAX { Err(Status::TOO_MANY_OPERATIONS) } else { Ok(items) }
}

pub(crate) fn invalid_json(error: serde_json::Error) -> Status {
    Status::new(Code::InvalidArgument, format!("the request is not JSON in UTF-8: {error}"))
}

/// Refuses a transaction that would need far more memory than its encoding. Returns the number of its items.
fn check_items(transaction: &[u8]) -> Result<usize, Status> {
    let mut free = ITEMS_MAX;
    count_items(transaction, 0, &mut free).ok_or(Status::TOO_MANY_OPERATIONS)?;
    Ok(ITEMS_MAX - free)
}

/// Subtracts the comparisons and operations from `free`. Returns `None` if they exceed a limit.
fn count_items(transaction: &[u8], depth: usize, free: &mut usize) -> Option<()> {
    for (number, item) in fields(transaction) {
        *free = free.checked_sub(1).filter(|_| depth < DEPTH_MAX)?;
        let inner = fields(item).filter(|&(inner, _)| matches!((number, inner), (2 | 3, 4)));
        for (_, inner) in inner {
            count_items(inner, depth + 1, free)?;
        }
    }
    Some(())
}

/// Returns the number and the content of each field. A field that is a number has no content. The iteration ends where the
/// decoder will fail.
fn fields(mut message: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    std::iter::from_fn(move || {
        let tag = prost::decode_length_delimiter(&mut message).ok()?;
        let length = match tag & 7 {
            0 => prost::decode_length_delimiter(&mut message).map(|_| 0).ok()?,
            1 => 8,
            2 => prost::decode_length_delimiter(&mut message).ok()?,
            // The start and the end of a group.
            3 | 4 => 0,
            5 => 4,
            _ => return None,
        };
        let (content, rest) = message.split_at_checked(length)?;
        message = rest;
        Some((tag >> 3, content))
    })
}

/// Returns the length in the prefix of a gRPC message. `None` if the prefix is incomplete.
pub(crate) fn message_length(mut bytes: &[u8], bytes_max: usize) -> Result<Option<usize>, Status> {
    let (Ok(is_compressed), Ok(length)) = (bytes.try_get_u8(), bytes.try_get_u32()) else {
        return Ok(None);
    };
    if is_compressed != 0 {
        return Err(Status::fixed(
            Code::Unimplemented,
            "grpc: compressed messages are not supported",
        ));
    }
    let length = length as usize;
    if length > bytes_max { Err(too_long(length, bytes_max)) } else { Ok(Some(length)) }
}

pub(crate) fn too_long(length: usize, bytes_max: usize) -> Status {
    let message = format!("grpc: received message larger than max ({length} vs. {bytes_max})");
    Status::new(Code::ResourceExhausted, message)
}

/// Appends the prefix of a gRPC message with this length.
pub(crate) fn write_prefix(length: usize, out: &mut Vec<u8>) {
    out.push(0);
    out.extend_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
}

/// The response of an RPC that has a single message.
pub(crate) enum Reply {
    Whole(Box<dyn Encode>),
    /// The encoded message, in parts that are produced while the client reads. An error leaves the message incomplete.
    Parts {
        /// The memory that the response needs at most.
        memory_bytes: usize,
        parts: BoxStream<'static, Result<Bytes, Status>>,
    },
}

/// A message of any type that can be sent.
pub(crate) trait Encode: Send + Sync {
    /// Returns the length with the prefix of gRPC.
    fn grpc_bytes(&self) -> usize;
    /// Appends the prefix of gRPC and the message.
    fn write_grpc(&self, out: &mut Vec<u8>);
    fn write_gateway(&self, out: &mut Vec<u8>);
}

impl<M: Message> Encode for M {
    fn grpc_bytes(&self) -> usize {
        PREFIX_BYTES + self.encoded_len()
    }

    fn write_grpc(&self, out: &mut Vec<u8>) {
        let length = self.encoded_len();
        out.reserve(PREFIX_BYTES + length);
        write_prefix(length, out);
        self.encode(out).expect("a vector accepts all bytes");
    }

    fn write_gateway(&self, out: &mut Vec<u8>) {
        self.write_json(&[], out);
    }
}

#[cfg(test)]
#[expect(clippy::indexing_slicing, reason = "a test may panic")]
mod tests {
    use fastrand::Rng;
    use prost::Message as _;

    use super::*;
    use crate::proto::*;

    fn bytes(random: &mut Rng) -> Bytes {
        (0..random.usize(..5)).map(|_| random.u8(..)).collect()
    }

    fn transaction(random: &mut Rng, depth: usize) -> TxnRequest {
        let compare = |random: &mut Rng| Compare {
            target: random.i32(-1..7),
            key: bytes(random),
            lease: random.i64(..),
            range_end: bytes(random),
            ..Compare::default()
        };
        let operation = |random: &mut Rng| RequestOp {
            request_put: random.bool().then(|| PutRequest {
                value: bytes(random),
                prev_kv: random.bool(),
                ..PutRequest::default()
            }),
            request_range: random
                .bool()
                .then(|| RangeRequest { sort_order: random.i32(0..3), ..RangeRequest::default() }),
            request_txn: (depth > 0 && random.bool()).then(|| transaction(random, depth - 1)),
            request_delete_range: None,
        };
        TxnRequest {
            compare: (0..random.usize(..3)).map(|_| compare(random)).collect(),
            success: (0..random.usize(..3)).map(|_| operation(random)).collect(),
            failure: (0..random.usize(..3)).map(|_| operation(random)).collect(),
        }
    }

    fn items(transaction: &TxnRequest) -> usize {
        let operations = transaction.success.iter().chain(&transaction.failure);
        transaction.compare.len()
            + operations.map(|it| 1 + it.request_txn.as_ref().map_or(0, items)).sum::<usize>()
    }

    fn encode(message: &impl Message, encoding: Encoding) -> Vec<u8> {
        let mut out = Vec::new();
        match encoding {
            Encoding::Protobuf => message.encode(&mut out).unwrap(),
            Encoding::Json => message.write_gateway(&mut out),
        }
        out
    }

    fn decode<M: Message>(encoding: Encoding, bytes: impl Into<Bytes>) -> Result<M, Status> {
        Encoded { encoding, bytes: bytes.into() }.decode()
    }

    /// Checks that a message which the decoder accepts stays the same in both encodings.
    fn check_stable<M: Message + PartialEq + std::fmt::Debug>(
        encoding: Encoding,
        bytes: &[u8],
        seed: u64,
    ) -> Option<M> {
        let message = decode::<M>(encoding, bytes.to_vec()).ok()?;
        for encoding in [Encoding::Protobuf, Encoding::Json] {
            assert_eq!(
                decode::<M>(encoding, encode(&message, encoding)).as_ref(),
                Ok(&message),
                "seed {seed}"
            );
        }
        Some(message)
    }

    #[test]
    fn damaged_messages_are_refused_or_decoded_consistently() {
        let (mut accepted, mut refused) = (0, 0);
        for seed in 0..1_000 {
            let mut random = Rng::with_seed(seed);
            let (original, encoding) = (
                transaction(&mut random, 2),
                [Encoding::Protobuf, Encoding::Json][random.usize(..2)],
            );
            let mut bytes = encode(&original, encoding);
            assert_eq!(check_stable(encoding, &bytes, seed), Some(original), "seed {seed}");
            for _ in 0..random.usize(1..3) {
                let position = random.usize(..=bytes.len());
                let end = random.usize(position..=bytes.len().min(position + 2));
                bytes.splice(position..end, [random.u8(..128)]);
            }
            check_stable::<WatchRequest>(encoding, &bytes, seed);
            check_stable::<MemberAddRequest>(encoding, &bytes, seed);
            check_stable::<UserAddRequest>(encoding, &bytes, seed);
            check_stable::<ProclaimRequest>(encoding, &bytes, seed);
            message_length(&bytes, 100).ok();
            let mut free = ITEMS_MAX;
            count_items(&bytes, 0, &mut free).unwrap();
            let Some(damaged) = check_stable::<TxnRequest>(encoding, &bytes, seed) else {
                refused += 1;
                continue;
            };
            assert!(
                encoding == Encoding::Json || ITEMS_MAX - free >= items(&damaged),
                "seed {seed}"
            );
            accepted += 1;
        }
        assert!(accepted > 50 && refused > 50, "{accepted} accepted, {refused} refused");
    }

    #[test]
    fn transaction_that_is_short_but_needs_much_memory_is_refused_before_it_is_decoded() {
        let wide = TxnRequest {
            compare: vec![Compare::default(); ITEMS_MAX + 1],
            ..TxnRequest::default()
        };
        let nest = |inner| TxnRequest {
            failure: vec![RequestOp { request_txn: Some(inner), ..RequestOp::default() }],
            ..TxnRequest::default()
        };
        for encoding in [Encoding::Protobuf, Encoding::Json] {
            for request in [wide.clone(), nest(wide.clone())] {
                assert_eq!(
                    decode::<TxnRequest>(encoding, encode(&request, encoding)),
                    Err(Status::TOO_MANY_OPERATIONS)
                );
            }
        }
        let deep = (0..100).fold(TxnRequest::default(), |inner, _| nest(inner));
        assert_eq!(
            decode::<TxnRequest>(Encoding::Protobuf, deep.encode_to_vec()),
            Err(Status::TOO_MANY_OPERATIONS)
        );
    }

    #[test]
    fn json_is_read_in_all_forms_that_clients_send() {
        let expected = RangeRequest {
            key: Bytes::from_static(b"\xfb\xff"),
            range_end: "a".into(),
            limit: 5,
            sort_order: 2,
            ..RangeRequest::default()
        };
        let written = r#"{"key":"+/8=","range_end":"YQ==","limit":"5","sort_order":"DESCEND"}"#;
        assert_eq!(encode(&expected, Encoding::Json), written.as_bytes());
        for text in [
            written,
            r#"{"key":"-_8","rangeEnd":"YQ","limit":5,"sortOrder":2,"unknown":[1],"revision":null}"#,
            "\u{feff}{\"key\":\"+/8=\\n\",\r\n\"range_end\":\"YQ==\",\"limit\":5.0,\"sort_order\":\"DESCEND\"}\r\n",
        ] {
            assert_eq!(decode(Encoding::Json, text).as_ref(), Ok(&expected), "{text}");
        }
        assert_eq!(decode(Encoding::Json, ""), Ok(RangeRequest::default()));
        for (text, cause) in [
            (r#"{"key":"a b"}"#, "`key`: expected Base64"),
            (r#"{"limit":1.5}"#, "`limit`: expected a whole"),
            ("[]", "expected an object"),
            ("{", "the request is not JSON"),
        ] {
            let error = decode::<RangeRequest>(Encoding::Json, text).unwrap_err();
            assert!(
                error.code() == Code::InvalidArgument && error.message().starts_with(cause),
                "{error}"
            );
        }
    }
}
