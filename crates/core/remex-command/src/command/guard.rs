//! [`Guard`]: the condition that no key of a range has changed.
//!
//! A guarded command is encoded like a command whose only write has the kind 41:
//!
//! ```text
//! u8 41, range, u64 revision, u64 number of keys, bytes request, u32 number of writes, puts and deletes
//! ```

use bytes::Bytes;

use crate::{DecodeError, Decoder, Encoder, KeyRange, Revision, Write};

/// The condition that a range still has exactly the keys and records that it had at a revision.
///
/// A changed or new key has a later revision, and otherwise a deleted key lowers the count. So the condition needs no history,
/// and its size does not depend on the range. If it does not hold, the command fails with
/// [`ErrorCode::RevisionMismatch`](crate::ErrorCode::RevisionMismatch), and its idempotency key stays unused.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Guard {
    /// The range.
    pub range: KeyRange,
    /// The revision at which the writer has read the range.
    pub revision: Revision,
    /// Number of keys in the range at this revision.
    pub keys: u64,
    /// Identifies the request. A command with the same idempotency key and the same identifier is a retry, even if its writes
    /// differ because they were computed from a later state.
    pub request: Bytes,
}

impl Guard {
    /// Maximum work of one revision, in bytes. A replaced key and its value count fully, and a compared one counts half. It is part of
    /// the log format.
    pub const WORK_BYTES_MAX: usize = 20 << 20;

    pub(super) const KIND: u8 = 41;

    pub(super) fn encode(&self, writes: &[Write], encoder: &mut Encoder<'_>) {
        encoder.u8(Self::KIND);
        self.range.encode(encoder);
        encoder.u64(self.revision.get());
        encoder.u64(self.keys);
        encoder.bytes(&self.request);
        encoder.count(writes.len());
        writes.iter().for_each(|write| write.encode(encoder));
    }

    /// Decodes the fields after the kind.
    pub(super) fn decode(decoder: &mut Decoder) -> Result<(Self, Vec<Write>), DecodeError> {
        let guard = Self {
            range: KeyRange::decode(decoder)?,
            revision: Revision(decoder.u64("guarded revision")?),
            keys: decoder.u64("number of guarded keys")?,
            request: decoder.bytes("guarded request")?,
        };
        let writes: Vec<_> =
            decoder.list(3, "number of writes", |decoder| Write::decode(decoder, 0))?;
        match guard.allows(&writes) {
            true => Ok((guard, writes)),
            false => Err(DecodeError::unknown("kind of write", Self::KIND)),
        }
    }

    /// Returns whether the range has few enough keys, and all writes are puts and deletes.
    pub(crate) fn allows(&self, writes: &[Write]) -> bool {
        self.keys <= Write::LARGE_RANGE_KEYS_MAX
            && writes.iter().all(|write| matches!(write, Write::Put { .. } | Write::Delete { .. }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClusterVersion, ExtendedCommand, RequestKey, Value};

    #[test]
    fn guarded_command_can_be_decoded() {
        let (range, revision) = (KeyRange::prefix("a/"), Revision(7));
        let guard = Guard { range, revision, keys: 3, request: "id".into() };
        let put = Write::Put { key: "a/1".into(), value: Value::json("1"), lease: 5 };
        let command = |writes| {
            ExtendedCommand::guarded(guard.clone(), writes, Some(RequestKey::Text("key".into())))
        };
        for command in [vec![put, Write::Delete { key: "a/2".into() }], Vec::new()].map(command) {
            assert_eq!(command.cluster_version(), ClusterVersion::UPDATES);
            assert_eq!(command.to_released(), None);
            let bytes = command.to_bytes();
            assert_eq!(ExtendedCommand::decode(&bytes), Ok(command));
            for end in 0..bytes.len() {
                assert!(ExtendedCommand::decode(&bytes.slice(..end)).is_err(), "{end} bytes");
            }
        }
        let other = command(vec![Write::RevokeLease { lease: 5 }]);
        assert!(ExtendedCommand::decode(&other.to_bytes()).is_err());
    }
}
