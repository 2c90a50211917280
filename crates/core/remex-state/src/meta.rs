//! The row `meta`: applied index, revision, membership and other global values of the state.
//!
//! Each flush writes this row together with all changed rows. So the applied index always matches
//! the rows in the engine, also after a crash.

use std::sync::Arc;

use bytes::Bytes;
use remex_model::{Index, Membership, Revision, Term};

use crate::digest::Digest;
use crate::error::Fatal;
use crate::history::History;
use crate::rows;
use crate::settings::PrefixLimits;

/// The global values of the state. Encoding of the row:
///
/// ```text
/// u8 version = 1, u64 applied index, u64 its term, u64 revision, u64 time in ms, u64 hash,
/// u64 first request, u64 next request, membership (see `remex_model::Membership`),
/// history (see `history`)
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Meta {
    /// The last applied entry.
    pub(crate) applied: Index,
    pub(crate) term: Term,
    pub(crate) revision: Revision,
    /// The time of the last batch, in milliseconds since 1970. It goes back only after a clock was
    /// corrected.
    pub(crate) time_ms: u64,
    pub(crate) digest: Digest,
    /// Numbers of the oldest row in the table `requests`, and of the next row.
    pub(crate) requests: (u64, u64),
    /// The membership after the last applied entry.
    pub(crate) membership: Arc<Membership>,
    pub(crate) history: History,
}

impl Meta {
    /// Returns the values of an empty store. Its revision is 1, as in etcd.
    pub(crate) fn new() -> Self {
        let revision = Revision(1);
        Self { revision, history: History::new(revision), ..Self::default() }
    }

    /// Returns the values of a new cluster. The initial membership is the state at index 1,
    /// although the log does not contain this entry.
    pub(crate) fn initial(membership: Membership) -> Self {
        let mut digest = Digest::default();
        digest.membership(&membership);
        let membership = Arc::new(membership);
        Self { applied: Index(1), term: Term(1), digest, membership, ..Self::new() }
    }

    /// Makes the current revision the oldest readable one.
    pub(crate) fn drop_history(&mut self) {
        self.history.drop_all(self.revision, self.time_ms);
    }

    /// Returns whether a row contains expired history or an expired idempotency key.
    pub(crate) fn drops(&self, row: &[u8], prefixes: &PrefixLimits) -> bool {
        rows::is_expired(row, self.history.oldest(), self.requests.0, prefixes)
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = rows::value_encoder(out);
        encoder.u64(self.applied.get());
        encoder.u64(self.term.get());
        encoder.u64(self.revision.get());
        encoder.u64(self.time_ms);
        encoder.u64(self.digest.0);
        encoder.u64(self.requests.0);
        encoder.u64(self.requests.1);
        self.membership.encode(&mut encoder);
        self.history.encode(&mut encoder);
    }

    pub(crate) fn decode(row: Bytes) -> Result<Self, Fatal> {
        rows::decode_value("meta", row, |decoder| {
            Ok(Self {
                applied: Index(decoder.u64("applied index")?),
                term: Term(decoder.u64("applied term")?),
                revision: Revision(decoder.u64("revision")?),
                time_ms: decoder.u64("time")?,
                digest: Digest(decoder.u64("hash")?),
                requests: (decoder.u64("first request")?, decoder.u64("next request")?),
                membership: Arc::new(Membership::decode(decoder)?),
                history: History::decode(decoder)?,
            })
        })
    }
}
