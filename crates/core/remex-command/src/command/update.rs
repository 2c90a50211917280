//! [`Update`]: a put whose value a node has computed from the stored value.
//!
//! It is encoded as the only write of a command:
//!
//! ```text
//! u8 kind = 40, u64 fingerprint
//! u8 0 (the request has failed)
//! | u8 1 (put), a put of `write` without a lease, u8 base: 0 absent | 1 revision, u64 | 2 value, 32 bytes SHA-256
//! ```

use sha2::{Digest, Sha256};

use crate::{DecodeError, Decoder, Encoder, Record, Revision, Write};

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

impl Update {
    pub(crate) const KIND: u8 = 40;

    /// Encodes the update with the writes of its command.
    pub(crate) fn encode(self, writes: &[Write], encoder: &mut Encoder<'_>) {
        encoder.u8(Self::KIND);
        encoder.u64(self.fingerprint);
        encoder.option(writes.first().zip(self.base), |encoder, (put, base)| {
            put.encode(encoder);
            match base {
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
        });
    }

    /// Decodes the fields after the kind. Also returns the writes of the command.
    pub(crate) fn decode(decoder: &mut Decoder) -> Result<(Self, Vec<Write>), DecodeError> {
        let fingerprint = decoder.u64("fingerprint")?;
        if !decoder.bool("has put")? {
            return Ok((Self { fingerprint, base: None }, Vec::new()));
        }
        let put @ Write::Put { .. } = Write::decode(decoder, 0)? else {
            return Err(DecodeError::unknown("write of an update", Self::KIND));
        };
        let base = match decoder.u8("kind of base")? {
            0 => Base::Absent,
            1 => Base::Revision(Revision(decoder.u64("base revision")?)),
            2 => Base::Value(decoder.array("hash of the base")?),
            other => return Err(DecodeError::unknown("kind of base", other)),
        };
        Ok((Self { fingerprint, base: Some(base) }, vec![put]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ExtendedCommand, RequestKey, Value};

    #[test]
    fn update_can_be_decoded() {
        let request_key = || Some(RequestKey::Text("key".into()));
        let put =
            |base| ExtendedCommand::update(request_key(), 7, "a".into(), Value::json("1"), base);
        let puts = [Base::Absent, Base::Revision(Revision(3)), Base::of_value(b"0")].map(put);
        for command in puts.into_iter().chain([ExtendedCommand::failed_update(request_key(), 7)]) {
            assert_eq!((command.cluster_version().0, command.to_released()), (5, None));
            let bytes = command.to_bytes();
            assert_eq!(ExtendedCommand::decode(&bytes), Ok(command));
            for end in 0..bytes.len() {
                assert!(ExtendedCommand::decode(&bytes.slice(..end)).is_err(), "{end} bytes");
            }
        }
    }

    #[test]
    fn encoding_of_update_never_changes() {
        let bytes = ExtendedCommand::update(None, 7, "a".into(), Value::json("1"), Base::Absent);
        let head = [3, 0, 0, 0, 0, 0, 1, 0, 0, 0, 40, 7, 0, 0, 0, 0, 0, 0, 0, 1];
        let put = [1, 1, 0, 0, 0, b'a', 1, 0, 0, 0, b'1', 0, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(bytes.to_bytes(), [&head[..], &put, &[0]].concat());
    }
}
