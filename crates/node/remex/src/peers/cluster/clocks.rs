//! Members send each other their clocks. So a leader cannot take the log far ahead of the majority, and each follower knows
//! the time of the log.
//!
//! The entries cannot tell a follower this time, because a quiet cluster has none, and a lagging member applies old ones.
//! The frame is `u8 0xf2, u64 own time, u64 time for new entries`, in milliseconds since 1970.

use std::time::{Duration, Instant};

use bytes::Bytes;
use remex_model::{ClusterVersion, DecodeError, Decoder, Encoder, LogTime, NodeId};

use super::{Cluster, Peer};
use crate::config::timeouts::millis;
use crate::peers::protocol::frame;
use crate::shared::clock::WallTime;
use crate::unpoisoned::lock;

/// The first byte of the frame. No other message starts with it.
pub(crate) const CLOCK_TAG: u8 = 0xf2;

/// A peer reads the frame if it supports this version.
const SINCE: ClusterVersion = ClusterVersion(7);

/// A smaller difference between two readings may come from the delay of a message.
const TOLERANCE: Duration = Duration::from_millis(500);

/// A node uses the clock of a silent leader for this time, which bridges an election.
const READING_AGE_MAX: Duration = Duration::from_secs(30);

/// The time of new entries is at most this far ahead of the clocks of a majority of the voters.
const LEAD_MAX: Duration = Duration::from_secs(30);

/// The clocks of one member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clocks {
    /// Its wall clock without sudden jumps, which no other member affects.
    own: Reading,
    /// The time that it would give to a new entry.
    entries: Reading,
}

/// The time that a clock has shown at an instant.
#[derive(Clone, Copy, Debug)]
struct Reading(LogTime, Instant);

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
    /// Stores the time of this node's clock, and returns the time for new entries.
    pub(crate) fn update_clock(&self, own: LogTime) -> LogTime {
        let own = Reading(own, Instant::now());
        let entries = Reading(self.limit_by_majority(own), own.1);
        let before = lock(&self.clock).replace(Clocks { own, entries });
        // The peers must know of a step before they apply an entry with the new time.
        if before.is_some_and(|before| entries.differs_from(before.entries)) {
            self.peers.load().values().for_each(|peer| self.send_with_clock(peer, Vec::new()));
        }
        entries.0
    }

    /// Applies [`LEAD_MAX`]. The last reading of a silent voter still counts, because a new leader often replaces that voter.
    fn limit_by_majority(&self, Reading(own, now): Reading) -> LogTime {
        let peers = self.peers.load();
        let limits = peers.iter().filter_map(|(id, peer)| {
            let clocks = (*lock(&peer.clock))?;
            Some((clocks.own.time_at(now + LEAD_MAX), *id))
        });
        let mut exceeded: Vec<_> = limits.filter(|(limit, _)| *limit < own).collect();
        if exceeded.is_empty() {
            return own;
        }
        let membership = self.membership();
        exceeded.retain(|(_, id)| membership.voters().any(|voter| voter == *id));
        exceeded.sort_unstable();
        exceeded.get(membership.voters().count() / 2).map_or(own, |(limit, _)| *limit)
    }

    /// Returns the time of the log. `entries` is the result of [`Self::update_clock`], and `leader` the last known leader.
    pub(crate) fn log_time(&self, entries: LogTime, leader: Option<NodeId>) -> LogTime {
        let peers = self.peers.load();
        let leader = leader.and_then(|id| *lock(&peers.get(&id)?.clock));
        Reading(entries, Instant::now()).follow(leader.map(|clocks| clocks.entries))
    }

    /// Returns the size of a step forward of the wall clock that this node has not followed yet.
    pub(crate) fn pending_step_ms(&self) -> u64 {
        let Some(clocks) = *lock(&self.clock) else { return 0 };
        let own_ms = clocks.own.time_at(Instant::now()).to_stored_ms();
        millis(WallTime::now().since_1970()).saturating_sub(own_ms)
    }

    /// Sends frames to a peer, together with the time of this node's clock.
    pub(crate) fn send_with_clock(&self, peer: &Peer, mut frames: Vec<u8>) {
        let reads_clocks = peer.info().supports.is_some_and(|it| it.newest >= SINCE);
        // The lock keeps a time from before a step from overtaking the new one.
        let clock = lock(&self.clock);
        if let Some(Clocks { own, entries }) = clock.filter(|_| reads_clocks) {
            frame::append(&mut frames, |out| {
                let mut encoder = Encoder::new(out);
                encoder.u8(CLOCK_TAG);
                for reading in [own, entries] {
                    encoder.u64(reading.time_at(Instant::now()).to_stored_ms());
                }
            });
        }
        if !frames.is_empty() {
            peer.sender.send(&frames);
            if !self.is_alive(peer) {
                peer.measurements.undelivered.add();
            }
        }
    }
}

impl Peer {
    /// Stores the time in a frame of this peer.
    pub(crate) fn receive_clock(&self, payload: Bytes) -> Result<(), DecodeError> {
        let mut decoder = Decoder::new(payload);
        decoder.version("clock", &[CLOCK_TAG])?;
        let mut read = |field| {
            decoder.u64(field).map(|ms| Reading(LogTime::from_stored_ms(ms), Instant::now()))
        };
        let clocks = Clocks { own: read("own time")?, entries: read("time for entries")? };
        decoder.finish()?;
        *lock(&self.clock) = Some(clocks);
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
