//! Conditions of a command. The module `codec` describes their encoding.

use bytes::Bytes;

use crate::{ClusterVersion, DecodeError, Decoder, Encoder, Key, Record, Revision};

/// A condition on one key, checked immediately before the writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The key.
    pub key: Key,
    /// The required state of the key.
    pub test: Predicate,
}

/// The state that a [`Condition`] requires of its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Predicate {
    /// The key exists, and its last write has this revision.
    Revision(Revision),
    /// The key exists.
    Exists,
    /// The key does not exist.
    Absent,
    /// The key exists and has this value.
    Value(Bytes),
}

impl Predicate {
    /// Returns whether a key has this state. `record` is `None` if the key does not exist.
    pub fn holds(&self, record: Option<&Record>) -> bool {
        match self {
            Self::Revision(revision) => record.is_some_and(|it| it.mod_revision == *revision),
            Self::Exists => record.is_some(),
            Self::Absent => record.is_none(),
            Self::Value(value) => record.is_some_and(|it| it.value.bytes == *value),
        }
    }
}

impl Condition {
    pub(crate) fn since(&self) -> ClusterVersion {
        ClusterVersion(if matches!(self.test, Predicate::Value(_)) { 2 } else { 1 })
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u8(match self.test {
            Predicate::Revision(_) => 0,
            Predicate::Exists => 1,
            Predicate::Absent => 2,
            Predicate::Value(_) => 3,
        });
        encoder.bytes(self.key.as_bytes());
        match &self.test {
            Predicate::Revision(revision) => encoder.u64(revision.get()),
            Predicate::Value(value) => encoder.bytes(value),
            Predicate::Exists | Predicate::Absent => {}
        }
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let tag = decoder.u8("condition predicate")?;
        let key = Key::new(decoder.bytes("condition key")?);
        let test = match tag {
            0 => Predicate::Revision(Revision(decoder.u64("condition revision")?)),
            1 => Predicate::Exists,
            2 => Predicate::Absent,
            3 => Predicate::Value(decoder.bytes("condition value")?),
            other => return Err(DecodeError::unknown("condition predicate", other)),
        };
        Ok(Self { key, test })
    }
}
