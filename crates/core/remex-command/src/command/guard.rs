//! [`Guard`]: the condition that no key of a range has changed.
//!
//! Its encoding is `range, u64 revision, u64 number of keys, bytes request`.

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

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        self.range.encode(encoder);
        encoder.u64(self.revision.get());
        encoder.u64(self.keys);
        encoder.bytes(&self.request);
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self {
            range: KeyRange::decode(decoder)?,
            revision: Revision(decoder.u64("guarded revision")?),
            keys: decoder.u64("number of guarded keys")?,
            request: decoder.bytes("guarded request")?,
        })
    }

    /// Returns whether the range has few enough keys, and all writes are puts and deletes.
    pub(crate) fn allows(&self, writes: &[Write]) -> bool {
        self.keys <= Write::LARGE_RANGE_KEYS_MAX
            && writes.iter().all(|write| matches!(write, Write::Put { .. } | Write::Delete { .. }))
    }
}
