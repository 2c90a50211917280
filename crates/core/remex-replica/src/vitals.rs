//! The status that members send each other once a second.
//!
//! Status messages and the messages of the consensus core use the same connection. The first byte
//! of a frame shows its type. Encoding, version 1 (little-endian):
//!
//! ```text
//! u8 0xf0, u8 version, u8 is leader, u64 sent, u64 echo, u64 held,
//! u64 used, u64 free, u8 full, u8 has checkpoint, u64 index, u64 state hash,
//! marks (encoded by `Marks`), u32 run ids, each: u64 member, u64 run id
//! ```

use bytes::Bytes;
use remex_consensus::Marks;
use remex_model::{DecodeError, Decoder, DiskUsage, Encoder, Index, NodeId};

/// The first byte of a status message. No message of the consensus core starts with it.
pub const VITALS_TAG: u8 = 0xf0;

const VERSION: u8 = 1;

/// The status of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vitals {
    /// Whether the member is the leader.
    pub leads: bool,
    /// Timestamps to measure the round trip.
    pub stamp: Stamp,
    /// The disk with the least free space.
    pub disk: DiskUsage,
    /// A recent log entry, and the state hash after it.
    pub checkpoint: Option<(Index, u64)>,
    /// For each member, the term and entry that it is known to have synced. A member with lower
    /// values has lost data.
    pub marks: Marks,
    /// The connected members, each with the random number of the current run of its process.
    pub run_ids: Vec<(NodeId, u64)>,
}

/// Timestamps to measure the round trip between two members, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stamp {
    /// The time when this message was sent, on the clock of the sender. Never 0.
    pub sent_us: u64,
    /// `sent_us` of the last message from the receiver, on the clock of the receiver. 0 if no
    /// message has arrived.
    pub echo_us: u64,
    /// The time between the arrival of the message in `echo_us` and the sending of this message.
    pub held_us: u64,
}

impl Stamp {
    /// Returns the round trip for a message that arrives at `now_us`. `None` if the message
    /// contains no valid echo.
    pub fn round_trip_us(self, now_us: u64) -> Option<u64> {
        if self.echo_us == 0 {
            return None;
        }
        now_us.checked_sub(self.echo_us)?.checked_sub(self.held_us)
    }
}

impl Vitals {
    /// Appends the message to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        encoder.u8(VITALS_TAG);
        encoder.u8(VERSION);
        encoder.bool(self.leads);
        encoder.u64(self.stamp.sent_us);
        encoder.u64(self.stamp.echo_us);
        encoder.u64(self.stamp.held_us);
        encoder.u64(self.disk.used_bytes);
        encoder.u64(self.disk.free_bytes);
        encoder.bool(self.disk.full);
        let (index, hash) = self.checkpoint.unwrap_or_default();
        encoder.bool(self.checkpoint.is_some());
        encoder.u64(index.get());
        encoder.u64(hash);
        self.marks.encode(&mut encoder);
        encoder.count(self.run_ids.len());
        for (id, run_id) in &self.run_ids {
            encoder.u64(id.get());
            encoder.u64(*run_id);
        }
    }

    /// Decodes a message, including its first byte.
    ///
    /// # Errors
    /// Returns an error if `payload` is not a valid status message.
    pub fn decode(payload: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(payload);
        decoder.version("vitals", &[VITALS_TAG])?;
        decoder.version("version of vitals", &[VERSION])?;
        let leads = decoder.bool("leads")?;
        let stamp = Stamp {
            sent_us: decoder.u64("sent")?,
            echo_us: decoder.u64("echo")?,
            held_us: decoder.u64("held")?,
        };
        let disk = DiskUsage {
            used_bytes: decoder.u64("used")?,
            free_bytes: decoder.u64("free")?,
            full: decoder.bool("full")?,
        };
        let has_checkpoint = decoder.bool("has checkpoint")?;
        let index = Index(decoder.u64("checkpoint")?);
        let hash = decoder.u64("state hash")?;
        let marks = Marks::decode(&mut decoder)?;
        let run_ids = decoder.list(16, "number of run ids", |decoder| {
            Ok((NodeId(decoder.u64("connected member")?), decoder.u64("run id")?))
        })?;
        decoder.finish()?;
        let checkpoint = has_checkpoint.then_some((index, hash));
        Ok(Self { leads, stamp, disk, checkpoint, marks, run_ids })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vitals_round_trip_and_truncated_input_is_rejected() {
        let mut out = vec![1];
        let mut encoder = Encoder::new(&mut out);
        encoder.count(2);
        for number in [2, 3, 40, 5, 3, 41] {
            encoder.u64(number);
        }
        let marks = Marks::decode(&mut Decoder::new(out.into())).unwrap();
        let full = Vitals {
            leads: true,
            stamp: Stamp { sent_us: 10, echo_us: 11, held_us: 12 },
            disk: DiskUsage { used_bytes: 7, free_bytes: 8, full: true },
            checkpoint: Some((Index(64), 0xfeed)),
            marks,
            run_ids: vec![(NodeId(2), 77), (NodeId(5), 78)],
        };
        for vitals in [full, Vitals::default()] {
            let mut out = Vec::new();
            vitals.encode(&mut out);
            let bytes = Bytes::from(out);
            assert_eq!(bytes[0], VITALS_TAG);
            assert_eq!(Vitals::decode(bytes.clone()).unwrap(), vitals);
            for end in 0..bytes.len() {
                assert!(Vitals::decode(bytes.slice(..end)).is_err(), "{vitals:?} cut at {end}");
            }
        }
    }

    #[test]
    fn round_trip_excludes_the_time_at_the_peer() {
        let times = |echo_us, held_us| Stamp { sent_us: 1, echo_us, held_us };
        assert_eq!(times(1000, 400).round_trip_us(1650), Some(250));
        assert_eq!(times(0, 0).round_trip_us(1650), None, "no message has arrived");
        assert_eq!(times(5000, 0).round_trip_us(1650), None, "the echo is from an earlier run");
        assert_eq!(times(1000, 900).round_trip_us(1650), None);
    }
}
