//! The row `meta`: applied index, revision, membership and other global values of the state.
//!
//! Each flush writes this row together with all changed rows. So the applied index always matches
//! the rows in the engine, also after a crash.

use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Engine, EngineError, RowSink};
use remex_model::{Index, Membership, MembershipChange, MembershipError, Revision, Term, Write};

use super::digest::Digest;
use super::history::History;
use crate::error::Fatal;
use crate::layers::rows;

/// The global values of the state. Encoding of the row:
///
/// ```text
/// u8 version = 1, u64 applied index, u64 its term, u64 revision, u64 time in ms, u64 hash,
/// u64 first request, u64 next request, membership (see `remex_model::Membership`),
/// history (see `history`), and only after the first huge value: u8 1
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
    /// Whether the store has ever had a [huge value](remex_model::ClusterVersion::HUGE_VALUES). The limits do not show that,
    /// because they can fall, and differ between nodes.
    pub(crate) has_huge_values: bool,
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

    /// Reads the row when the store is opened. With `founded`, an empty engine gets the row of a new cluster.
    pub(crate) fn open(engine: &impl Engine, founded: Option<Membership>) -> Result<Self, Fatal> {
        match (engine.get(&[rows::META])?, founded) {
            (Some(row), _) => Self::decode(row),
            (None, Some(membership)) => {
                let meta = Self::initial(membership);
                engine.ingest(&mut |sink| meta.fill(sink))?;
                Ok(meta)
            }
            (None, None) => Ok(Self::new()),
        }
    }

    pub(crate) fn fill(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        let mut row = Vec::new();
        self.encode(&mut row);
        sink.put(&[rows::META], &row)
    }

    /// Changes the membership, unless the change is invalid.
    pub(crate) fn change_membership(
        &mut self,
        change: &MembershipChange,
    ) -> Result<(), MembershipError> {
        let changed = self.membership.after(&change.changes);
        let membership = changed.inspect_err(|_| self.digest.invalid_change(change.id.sequence))?;
        assert!(
            membership.version() >= self.membership.version(),
            "the cluster version never decreases"
        );
        assert!(
            !(self.membership.is_joint() && membership.is_joint()),
            "a joint membership ends before the next change"
        );
        self.digest.membership(&membership);
        self.membership = Arc::new(membership);
        Ok(())
    }

    /// Returns the limit for the keys in the ranges that one command compares or deletes.
    pub(crate) fn range_keys_max(&self) -> u64 {
        Write::range_keys_max(self.membership.version())
    }

    /// Makes the current revision the oldest readable one.
    pub(crate) fn drop_history(&mut self) {
        self.history.drop_all(self.revision, self.time_ms);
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
        // Releases before 0.5 refuse a longer row.
        if self.has_huge_values {
            encoder.bool(true);
        }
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
                has_huge_values: decoder.remaining() > 0 && decoder.bool("has huge values")?,
            })
        })
    }
}
