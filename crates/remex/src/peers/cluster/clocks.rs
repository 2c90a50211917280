//! Members send each other the time that they would give to a new entry, so that each one knows the clock of the leader.
//!
//! The entries cannot tell a follower this time, because a quiet cluster has none, and a lagging member applies old ones.
//! The frame is `u8 0xf2, u64 milliseconds since 1970`.

use std::time::{Duration, Instant};

use bytes::Bytes;
use remex_model::{ClusterVersion, DecodeError, Decoder, Encoder, LogTime, NodeId};

use super::{Cluster, Peer};
use crate::config::timeouts::millis;
use crate::peers::protocol::frame;
use crate::unpoisoned::lock;

/// The first byte of the frame. No other message starts with it.
pub(crate) const CLOCK_TAG: u8 = 0xf2;

/// A peer reads the frame if it supports this version.
const SINCE: ClusterVersion = ClusterVersion(7);

/// A smaller difference between two readings may come from the delay of a message.
const TOLERANCE: Duration = Duration::from_millis(500);

/// A node uses the clock of a silent leader for this time, which bridges an election.
const READING_AGE_MAX: Duration = Duration::from_secs(30);

/// The time that a clock has shown at an instant.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading(LogTime, Instant);

impl Reading {
    fn time_at(self, now: Instant) -> LogTime {
        let passed_ms = millis(now.saturating_duration_since(self.1));
        LogTime::from_stored_ms(self.0.to_stored_ms().saturating_add(passed_ms))
    }

    fn differs_from(self, earlier: Self) -> bool {
        let expected = earlier.time_at(self.1);
        self.0.since(expected).max(expected.since(self.0)) > TOLERANCE
    }

    /// Returns the time of the leader's clock at this reading of the own clock, which is more exact if the two agree.
    fn follow(self, leader: Option<Self>) -> LogTime {
        let recent = leader.filter(|it| self.1.saturating_duration_since(it.1) < READING_AGE_MAX);
        recent.filter(|it| self.differs_from(*it)).unwrap_or(self).time_at(self.1)
    }
}

impl Cluster {
    /// Stores the time of this node's clock, and returns the time of the log. `leader` is the last known leader.
    pub(crate) fn update_clock(&self, own: LogTime, leader: Option<NodeId>) -> LogTime {
        let (own, peers) = (Reading(own, Instant::now()), self.peers.load());
        let before = lock(&self.clock).replace(own);
        // The peers must know of a step before they apply an entry with the new time.
        if before.is_some_and(|before| own.differs_from(before)) {
            peers.values().for_each(|peer| self.send_with_clock(peer, Vec::new()));
        }
        own.follow(leader.and_then(|id| *lock(&peers.get(&id)?.clock)))
    }

    /// Sends frames to a peer, together with the time of this node's clock.
    pub(crate) fn send_with_clock(&self, peer: &Peer, mut frames: Vec<u8>) {
        let reads_clocks = peer.info().supports.is_some_and(|it| it.newest >= SINCE);
        // The lock keeps a time from before a step from overtaking the new one.
        let clock = lock(&self.clock);
        if let Some(reading) = clock.filter(|_| reads_clocks) {
            frame::append(&mut frames, |out| {
                let mut encoder = Encoder::new(out);
                encoder.u8(CLOCK_TAG);
                encoder.u64(reading.time_at(Instant::now()).to_stored_ms());
            });
        }
        if !frames.is_empty() {
            peer.sender.send(&frames);
        }
    }
}

impl Peer {
    /// Stores the time in a frame of this peer.
    pub(crate) fn receive_clock(&self, payload: Bytes) -> Result<(), DecodeError> {
        let mut decoder = Decoder::new(payload);
        decoder.version("clock", &[CLOCK_TAG])?;
        let time = LogTime::from_stored_ms(decoder.u64("time")?);
        decoder.finish()?;
        *lock(&self.clock) = Some(Reading(time, Instant::now()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_follows_a_recent_reading_of_the_leader_that_differs() {
        let start = Instant::now();
        let reading = |time_ms, second| {
            Reading(LogTime::from_stored_ms(time_ms), start + Duration::from_secs(second))
        };
        for (leader, expected_ms) in [
            (Some(reading(900_000, 58)), 902_000),
            (Some(reading(0, 58)), 2_000),
            (Some(reading(u64::MAX, 58)), u64::MAX),
            (Some(reading(97_900, 58)), 100_000),
            (Some(reading(900_000, 0)), 100_000),
            (None, 100_000),
        ] {
            assert_eq!(reading(100_000, 60).follow(leader).to_stored_ms(), expected_ms);
        }
    }
}
