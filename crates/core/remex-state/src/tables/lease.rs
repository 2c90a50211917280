//! The rows of the table `leases`: one lease, and the lease clock.
//!
//! The row keys are in `layers::rows`. Values, after the version byte:
//!
//! ```text
//! clock   u64 lease clock in ms, u64 term of the last batch, u64 monotonic clock in this batch
//! lease   u64 time to live in ms, u64 end on the lease clock in ms, u8 stage, [u64 owner]
//! stage   0 live, 1 live and ends without keys, 2 expired, 3 partly expired, 4 partly revoked
//! ```

use bytes::Bytes;
use remex_engine::{EngineError, RowSink};
use remex_model::{DecodeError, Encoder, Term};

use crate::error::Fatal;
use crate::layers::rows;

/// Two batches of one leader advance the lease clock by at most this many milliseconds.
pub(super) const STEP_MS_MAX: u64 = 60_000;

/// A lease, as the table `leases` stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    /// Time from a renewal to the end of the lease.
    pub(crate) ttl_ms: u64,
    /// The end of the lease, on the lease clock. After the end: the time at which the next step is due.
    pub(crate) end_ms: u64,
    /// Whether the lease also ends as soon as no key is attached to it.
    pub(crate) ends_without_keys: bool,
    /// The id of the user that has granted the lease, or 0.
    pub(crate) owner: u64,
    pub(crate) stage: Stage,
}

/// Whether a lease has ended. Clients see only live leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Live,
    /// The time of the lease has passed, and it still has all its keys.
    Expired,
    /// The time of the lease has passed, and some of its keys are deleted.
    PartlyExpired,
    /// The lease was revoked, and some of its keys are deleted.
    PartlyRevoked,
}

impl Lease {
    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.ttl_ms);
        encoder.u64(self.end_ms);
        encoder.u8(match self.stage {
            Stage::Live => u8::from(self.ends_without_keys),
            Stage::Expired => 2,
            Stage::PartlyExpired => 3,
            Stage::PartlyRevoked => 4,
        });
        if self.owner != 0 {
            encoder.u64(self.owner);
        }
    }

    pub(crate) fn decode(row: Bytes) -> Result<Self, Fatal> {
        rows::decode_value("leases", row, |decoder| {
            let (ttl_ms, end_ms) = (decoder.u64("time to live")?, decoder.u64("end")?);
            let (stage, ends_without_keys) = match decoder.u8("stage of the lease")? {
                0 => (Stage::Live, false),
                1 => (Stage::Live, true),
                2 => (Stage::Expired, false),
                3 => (Stage::PartlyExpired, false),
                4 => (Stage::PartlyRevoked, false),
                other => return Err(DecodeError::unknown("stage of the lease", other)),
            };
            let owner = if decoder.remaining() > 0 { decoder.u64("owner")? } else { 0 };
            Ok(Self { ttl_ms, end_ms, ends_without_keys, owner, stage })
        })
    }
}

/// The lease clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Clock {
    pub(crate) now_ms: u64,
    /// The term of the last batch, and its monotonic clock.
    pub(crate) last: (Term, u64),
}

impl Clock {
    /// Returns the lease clock when the monotonic clock of the leader of this term has the given value.
    pub(super) fn at(&self, term: Term, steady_ms: u64) -> u64 {
        let (last_term, last_ms) = self.last;
        let passed_ms = if term == last_term { steady_ms.saturating_sub(last_ms) } else { 0 };
        self.now_ms + passed_ms.min(STEP_MS_MAX)
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = rows::value_encoder(out);
        encoder.u64(self.now_ms);
        encoder.u64(self.last.0.get());
        encoder.u64(self.last.1);
    }

    pub(crate) fn decode(row: Bytes) -> Result<Self, Fatal> {
        rows::decode_value("leases", row, |decoder| {
            let now_ms = decoder.u64("lease clock")?;
            let term = Term(decoder.u64("term")?);
            Ok(Self { now_ms, last: (term, decoder.u64("monotonic clock")?) })
        })
    }
}

/// The rows that a flush must write. `None` deletes a lease.
#[derive(Debug)]
pub(super) struct LeaseRows {
    pub(super) clock: Clock,
    pub(super) leases: Vec<(u64, Option<Lease>)>,
}

impl LeaseRows {
    pub(super) fn fill(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        if self.clock != Clock::default() {
            let mut row = Vec::new();
            self.clock.encode(&mut row);
            sink.put(&[rows::LEASES], &row)?;
        }
        let leases =
            self.leases.iter().map(|(id, it)| (rows::numbered_key(rows::LEASES, *id), it.as_ref()));
        rows::fill(leases, Lease::encode, sink)
    }
}
