//! Transactions: operations that are selected by comparisons and applied at one revision.
//!
//! Encoding (little-endian; see the module `codec` for `bytes` and `range`):
//!
//! ```text
//! transaction: u32 number of comparisons, comparisons, operations of `then`, operations of `otherwise`
//! comparison:  range, u8 relation (0 =, 1 !=, 2 <, 3 >), u8 field, operand
//!     field 0: value, bytes          field 1: JSON value, bytes pointer, bytes JSON text
//!     field 2: create revision, u64  field 3: mod revision, u64
//!     field 4: version, u64          field 5: lease, u64
//! operations:  u32 number of operations, each: u8 0 and a write, or u8 1 and a read
//! read:        range, u32 limit, u8 is descending, u8 keys only, u64 count limit
//! ```

use bytes::Bytes;

use crate::codec::{ABORT, tag};
use crate::{
    DecodeError, Decoder, Encoder, KeyRange, List, ListResponse, Order, Visit, Walk, Write,
    WriteResult,
};

// The kinds of operations in the encoding.
const WRITE: u8 = 0;
const READ: u8 = 1;

/// Operations that depend on the state of some keys. The semantics are those of etcd:
/// - All comparisons, also those of inner transactions, are evaluated before the first operation.
/// - The operations of the selected branch are applied in order. A read sees the writes before it.
/// - If one operation of the selected branch is impossible, nothing is written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    /// Selects the branch. Without comparisons, the branch is [`Transaction::then`].
    pub comparisons: Vec<Comparison>,
    /// The operations that are applied if all comparisons are true.
    pub then: Vec<Operation>,
    /// The operations that are applied if a comparison is false.
    pub otherwise: Vec<Operation>,
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// A write, or an inner transaction.
    Write(Write),
    /// A read of the newest revision. Its options must have their default values.
    Read(List),
}

/// A comparison of a field of one or more keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Comparison {
    /// The comparison must be true for each existing key in this range. In a range without existing keys,
    /// all numbers are 0 and there is no value.
    pub range: KeyRange,
    /// The relation between the field of the key and the operand.
    pub relation: Relation,
    /// The compared field with the operand.
    pub field: Field,
}

/// A relation between two values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// Both are equal.
    Equal,
    /// They differ.
    NotEqual,
    /// The field of the key is smaller than the operand.
    Less,
    /// The field of the key is greater than the operand.
    Greater,
}

/// A field of a key, with the operand of the comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Field {
    /// The value, compared byte by byte. The comparison is false if the key does not exist.
    Value(Bytes),
    /// A JSON value or a part of it. Numbers are compared by their value, texts byte by byte. The comparison is false
    /// if the part does not exist.
    Json {
        /// The part, as a JSON Pointer (RFC 6901). The empty pointer selects the whole value. Text that is not stored
        /// as JSON is then compared as a JSON string.
        pointer: String,
        /// The operand as JSON text.
        operand: Bytes,
    },
    /// Revision of the write that created the key.
    CreateRevision(u64),
    /// Revision of the last write to the key.
    ModRevision(u64),
    /// Number of writes since the creation of the key. 0 means that the key does not exist.
    Version(u64),
    /// Lease of the key.
    Lease(u64),
}

/// The result of a [`Transaction`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionResult {
    /// Whether all comparisons were true.
    pub succeeded: bool,
    /// One result for each operation of the selected branch, in the same order.
    pub results: Vec<OperationResult>,
}

/// The result of one [`Operation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationResult {
    /// Result of a write or an inner transaction.
    Write(WriteResult),
    /// Result of a read. `None` in the stored result of a repeated request.
    Read(Option<ListResponse>),
}

impl Transaction {
    /// Transactions can contain transactions, up to this depth.
    pub const DEPTH_MAX: u32 = 8;

    /// Maximum total size of the values and operands that a transaction compares as JSON. It is part of the log format.
    pub const JSON_BYTES_MAX: usize = 16 << 20;

    /// Returns the operations of both branches.
    pub fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.then.iter().chain(&self.otherwise)
    }

    /// Returns whether no branch contains a write. Such a transaction needs no log entry.
    pub fn is_read_only(&self) -> bool {
        !Walk::new(self).any(|visit| matches!(visit, Visit::Write(_) | Visit::Abort))
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        for (position, visit) in Walk::new(self).enumerate() {
            match visit {
                Visit::Begin(Self { comparisons, then, .. }) => {
                    if position > 0 {
                        encoder.raw(&[WRITE, tag::TRANSACTION]);
                    }
                    encoder.count(comparisons.len());
                    comparisons.iter().for_each(|comparison| comparison.encode(encoder));
                    encoder.count(then.len());
                }
                Visit::Otherwise(transaction) => encoder.count(transaction.otherwise.len()),
                Visit::End => {}
                Visit::Write(write) => {
                    encoder.u8(WRITE);
                    write.encode(encoder);
                }
                Visit::Abort => {
                    encoder.u8(WRITE);
                    ABORT.encode(encoder);
                }
                Visit::Read(List { range, limit, order, keys_only, count_max, .. }) => {
                    encoder.u8(READ);
                    range.encode(encoder);
                    encoder.u32(u32::try_from(*limit).unwrap_or(u32::MAX));
                    encoder.bool(*order == Order::Descending);
                    encoder.bool(*keys_only);
                    encoder.u64(*count_max);
                }
            }
        }
    }

    /// Decodes a transaction that is inside `depth` other transactions.
    pub(crate) fn decode(decoder: &mut Decoder, depth: u32) -> Result<Self, DecodeError> {
        if depth >= Self::DEPTH_MAX {
            return Err(DecodeError::unknown("depth of the transaction", depth));
        }
        let comparisons = decoder.list(8, "number of comparisons", Comparison::decode)?;
        let operation = |decoder: &mut Decoder| Operation::decode(decoder, depth);
        let then = decoder.list(6, "number of operations", operation)?;
        let otherwise = decoder.list(6, "number of operations", operation)?;
        Ok(Self { comparisons, then, otherwise })
    }
}

impl Operation {
    fn decode(decoder: &mut Decoder, depth: u32) -> Result<Self, DecodeError> {
        match decoder.u8("kind of operation")? {
            WRITE => Ok(Self::Write(Write::decode(decoder, depth + 1)?)),
            READ => Ok(Self::Read(List {
                range: KeyRange::decode(decoder)?,
                limit: decoder.u32("limit")? as usize,
                order: match decoder.bool("is descending")? {
                    true => Order::Descending,
                    false => Order::Ascending,
                },
                keys_only: decoder.bool("keys only")?,
                count_max: decoder.u64("count limit")?,
                ..List::default()
            })),
            other => Err(DecodeError::unknown("kind of operation", other)),
        }
    }
}

impl Comparison {
    fn encode(&self, encoder: &mut Encoder<'_>) {
        self.range.encode(encoder);
        encoder.u8(match self.relation {
            Relation::Equal => 0,
            Relation::NotEqual => 1,
            Relation::Less => 2,
            Relation::Greater => 3,
        });
        let (tag, number) = match &self.field {
            Field::Value(value) => {
                encoder.u8(0);
                return encoder.bytes(value);
            }
            Field::Json { pointer, operand } => {
                encoder.u8(1);
                encoder.bytes(pointer.as_bytes());
                return encoder.bytes(operand);
            }
            Field::CreateRevision(number) => (2, number),
            Field::ModRevision(number) => (3, number),
            Field::Version(number) => (4, number),
            Field::Lease(number) => (5, number),
        };
        encoder.u8(tag);
        encoder.u64(*number);
    }

    fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let range = KeyRange::decode(decoder)?;
        let relation = match decoder.u8("relation")? {
            0 => Relation::Equal,
            1 => Relation::NotEqual,
            2 => Relation::Less,
            3 => Relation::Greater,
            other => return Err(DecodeError::unknown("relation", other)),
        };
        let field = match decoder.u8("compared field")? {
            0 => Field::Value(decoder.bytes("compared value")?),
            1 => Field::Json {
                pointer: decoder.text("JSON Pointer")?,
                operand: decoder.bytes("compared JSON value")?,
            },
            2 => Field::CreateRevision(decoder.u64("compared create revision")?),
            3 => Field::ModRevision(decoder.u64("compared mod revision")?),
            4 => Field::Version(decoder.u64("compared version")?),
            5 => Field::Lease(decoder.u64("compared lease")?),
            other => return Err(DecodeError::unknown("compared field", other)),
        };
        Ok(Self { range, relation, field })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, Key, Value};

    fn command(transaction: Transaction) -> Command {
        Command { writes: vec![Write::Transaction(Box::new(transaction))], ..Command::default() }
    }

    #[test]
    fn decode_returns_encoded_transaction() {
        let compare =
            |relation, field| Comparison { range: KeyRange::prefix("a/"), relation, field };
        let json = Field::Json { pointer: "/a/0".to_owned(), operand: Bytes::from_static(b"1") };
        let put = Write::Put { key: Key::from("k"), value: Value::json("1"), lease: 7 };
        let read = List {
            range: KeyRange::single(&"k".into()),
            limit: 3,
            order: Order::Descending,
            keys_only: true,
            count_max: 9,
            ..List::default()
        };
        let inner = Transaction { then: vec![Operation::Read(read)], ..Transaction::default() };
        let transaction = Transaction {
            comparisons: vec![
                compare(Relation::Equal, Field::Value(Bytes::from_static(b"x"))),
                compare(Relation::NotEqual, json),
                compare(Relation::Less, Field::CreateRevision(1)),
                compare(Relation::Greater, Field::ModRevision(2)),
                compare(Relation::Equal, Field::Version(3)),
                compare(Relation::Equal, Field::Lease(4)),
            ],
            then: vec![Operation::Write(put)],
            otherwise: vec![Operation::Write(Write::Transaction(Box::new(inner)))],
        };
        let bytes = command(transaction.clone()).to_bytes();
        assert!(bytes.len() <= command(transaction.clone()).to_proposal().capacity());
        assert_eq!(Command::decode(bytes.clone()), Ok(command(transaction)));
        for end in 0..bytes.len() {
            assert!(Command::decode(bytes.slice(..end)).is_err(), "decoded only {end} bytes");
        }
    }

    #[test]
    fn decode_rejects_deeply_nested_transaction() {
        let nested = |depth| {
            (1..depth).fold(Transaction::default(), |inner, _| {
                let inner = Operation::Write(Write::Transaction(Box::new(inner)));
                Transaction { then: vec![inner], ..Transaction::default() }
            })
        };
        assert!(Command::decode(command(nested(Transaction::DEPTH_MAX)).to_bytes()).is_ok());
        assert!(Command::decode(command(nested(Transaction::DEPTH_MAX + 1)).to_bytes()).is_err());
    }
}
