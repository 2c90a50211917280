//! The renewals that one member carries out for another, and their results.
//!
//! ```text
//! renewals  u32 count, each: bytes proposal with its origin
//! results   u32 count, each: u8 kind, u64 revision or 0, u64 ms or 0
//! kind      0 unknown, 1 refused, 2 lease with its time to live, 3 ended lease, 4 token with its expiry
//! ```

use bytes::Bytes;
use remex_model::{DecodeError, Decoder, Encoder, Revision};

/// The result of one renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Renewed {
    /// The member has no result, but another attempt may get one.
    Unknown,
    /// Another attempt would fail too, for example for lack of a permission.
    Refused,
    Lease {
        revision: Revision,
        ttl_ms: u64,
    },
    LeaseEnded {
        revision: Revision,
    },
    Token {
        revision: Revision,
        expires_ms: u64,
    },
}

fn encode_count(count: usize, encoder: &mut Encoder<'_>) {
    encoder.u32(u32::try_from(count).expect("the renewals fit into one frame"));
}

pub(super) fn encode_proposals(proposals: &[Bytes], encoder: &mut Encoder<'_>) {
    encode_count(proposals.len(), encoder);
    for proposal in proposals {
        encoder.bytes(proposal);
    }
}

pub(super) fn decode_proposals(decoder: &mut Decoder) -> Result<Vec<Bytes>, DecodeError> {
    (0..decoder.u32("renewals")?).map(|_| decoder.bytes("renewal")).collect()
}

pub(super) fn encode_results(results: &[Renewed], encoder: &mut Encoder<'_>) {
    encode_count(results.len(), encoder);
    for result in results {
        let (kind, revision, ms) = match *result {
            Renewed::Unknown => (0, Revision(0), 0),
            Renewed::Refused => (1, Revision(0), 0),
            Renewed::Lease { revision, ttl_ms } => (2, revision, ttl_ms),
            Renewed::LeaseEnded { revision } => (3, revision, 0),
            Renewed::Token { revision, expires_ms } => (4, revision, expires_ms),
        };
        encoder.u8(kind);
        encoder.u64(revision.get());
        encoder.u64(ms);
    }
}

pub(super) fn decode_results(decoder: &mut Decoder) -> Result<Vec<Renewed>, DecodeError> {
    (0..decoder.u32("results")?).map(|_| decode_result(decoder)).collect()
}

fn decode_result(decoder: &mut Decoder) -> Result<Renewed, DecodeError> {
    let kind = decoder.u8("result of a renewal")?;
    let revision = Revision(decoder.u64("revision")?);
    let ms = decoder.u64("time")?;
    Ok(match kind {
        0 => Renewed::Unknown,
        1 => Renewed::Refused,
        2 => Renewed::Lease { revision, ttl_ms: ms },
        3 => Renewed::LeaseEnded { revision },
        4 => Renewed::Token { revision, expires_ms: ms },
        other => return Err(DecodeError::unknown("result of a renewal", other)),
    })
}
