//! [`Update`]: a put whose value a node has computed from the stored value.
//!
//! A [`Replacement`] is encoded as a put of `write`, and `u8 base: 0 absent | 1 revision, u64 | 2 value, 32 bytes SHA-256`.

use sha2::{Digest, Sha256};

use crate::codec::tag;
use crate::{DecodeError, Decoder, Encoder, Key, Record, Revision, Value, Write};

/// One attempt of a request that reads a key and writes a value that depends on it. It differs from a conditional put:
///
/// - The key keeps its lease.
/// - All attempts of a request have the same fingerprint, although their values differ. So a retry on any node gets the
///   stored outcome.
/// - A refusal is not stored for the idempotency key, because another attempt follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Update {
    /// A hash of the request.
    pub fingerprint: u64,
    /// The state of the key that the put requires. `None` if the request has failed: the command then only stores an outcome
    /// without results, so that no delayed attempt is applied.
    pub base: Option<Base>,
}

/// The state of a key from which an [`Update`] was computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Base {
    /// The key does not exist.
    Absent,
    /// The last write of the key has this revision.
    Revision(Revision),
    /// The value has this SHA-256 hash. So an update can follow another update whose revision is not known yet.
    Value([u8; 32]),
}

impl Base {
    /// Returns the base for a value.
    pub fn of_value(bytes: &[u8]) -> Self {
        Self::Value(Sha256::digest(bytes).into())
    }

    /// Returns the base for a stored key.
    pub fn of_record(record: Option<&Record>) -> Self {
        record.map_or(Self::Absent, |record| Self::Revision(record.mod_revision))
    }

    /// Returns whether a key has this state.
    pub fn matches(self, record: Option<&Record>) -> bool {
        match (self, record) {
            (Self::Value(_), Some(record)) => self == Self::of_value(&record.value.bytes),
            _ => self == Self::of_record(record),
        }
    }
}

/// The put of an [`Op::Update`](crate::Op::Update).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    /// The key, which keeps its lease.
    pub key: Key,
    /// The new value.
    pub value: Value,
    /// The state of the key from which the value was computed.
    pub base: Base,
    /// Nodes send 0. Another lease needs a permission, but has no effect.
    pub lease: u64,
}

impl Replacement {
    pub(crate) fn to_write(&self) -> Write {
        Write::Put { key: self.key.clone(), value: self.value.clone(), lease: self.lease }
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        self.to_write().encode(encoder);
        match self.base {
            Base::Absent => encoder.u8(0),
            Base::Revision(revision) => {
                encoder.u8(1);
                encoder.u64(revision.get());
            }
            Base::Value(hash) => {
                encoder.u8(2);
                encoder.raw(&hash);
            }
        }
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let Write::Put { key, value, lease } = Write::decode(decoder, 0)? else {
            return Err(DecodeError::unknown("write of an update", tag::UPDATE));
        };
        let base = match decoder.u8("kind of base")? {
            0 => Base::Absent,
            1 => Base::Revision(Revision(decoder.u64("base revision")?)),
            2 => Base::Value(decoder.array("hash of the base")?),
            other => return Err(DecodeError::unknown("kind of base", other)),
        };
        Ok(Self { key, value, base, lease })
    }
}
