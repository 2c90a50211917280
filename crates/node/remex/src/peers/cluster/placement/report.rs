//! The message that follows each status message to a peer of release 0.6 or later. Encoding (little-endian):
//!
//! ```text
//! u8 0xf3, u8 is stopping, u64 microseconds of the last sync,
//! u32 round trips, each: u64 member, u64 microseconds
//! u32 backoffs, each: u64 member, u64 serial, u8 doublings
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use remex_model::{DecodeError, Decoder, Encoder, NodeId};

use super::returns::Backoff;
use crate::peers::cluster::micros;

/// The first byte of a [`PlacementReport`].
pub(crate) const PLACEMENT_TAG: u8 = 0xf3;

/// What a member contributes to the choice of a leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PlacementReport {
    pub(super) is_stopping: bool,
    /// How long the last sync of its log took.
    pub(super) last_sync: Duration,
    /// To each peer with which the sender has contact.
    pub(super) round_trips: BTreeMap<NodeId, Duration>,
    pub(super) backoffs: BTreeMap<NodeId, Backoff>,
}

impl PlacementReport {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        encoder.u8(PLACEMENT_TAG);
        encoder.bool(self.is_stopping);
        encoder.u64(micros(self.last_sync));
        encoder.count(self.round_trips.len());
        for (id, round_trip) in &self.round_trips {
            encoder.u64(id.get());
            encoder.u64(micros(*round_trip));
        }
        encoder.count(self.backoffs.len());
        for (id, backoff) in &self.backoffs {
            encoder.u64(id.get());
            encoder.u64(backoff.serial);
            encoder.u8(backoff.doublings);
        }
    }

    /// Ignores further bytes, so that a later release can add fields.
    pub(crate) fn decode(payload: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(payload);
        decoder.version("placement report", &[PLACEMENT_TAG])?;
        let is_stopping = decoder.bool("is stopping")?;
        let last_sync = Duration::from_micros(decoder.u64("last sync")?);
        let round_trips: Vec<_> = decoder.list(16, "number of round trips", |decoder| {
            let id = NodeId(decoder.u64("member")?);
            Ok((id, Duration::from_micros(decoder.u64("round trip")?)))
        })?;
        let backoffs: Vec<_> = decoder.list(17, "number of backoffs", |decoder| {
            let id = NodeId(decoder.u64("member")?);
            Ok((
                id,
                Backoff { serial: decoder.u64("serial")?, doublings: decoder.u8("doublings")? },
            ))
        })?;
        Ok(Self {
            is_stopping,
            last_sync,
            round_trips: round_trips.into_iter().collect(),
            backoffs: backoffs.into_iter().collect(),
        })
    }
}
