//! Members send each other the time of their clocks, for two reasons:
//!
//! - The leader writes its time into each log entry, and tokens and backups depend on that time. So a leader with a
//!   wrong clock must not take the log far ahead of the majority ([`Cluster::update_clock`]).
//! - Each follower must know the current time of the log ([`Cluster::log_time`]). The entries cannot tell it, because a
//!   quiet cluster has none, and a lagging member applies old ones.
//!
//! A *step* is a sudden jump of a clock, in either direction.
//!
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

/// Only a peer that supports this cluster version understands the frame, so the others do not get it.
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
    /// The time that it would give to a new entry: `own`, but at most `LEAD_MAX` ahead of a majority of the voters.
    entries: Reading,
}

/// The time that a clock has shown at an instant.
#[derive(Clone, Copy, Debug)]
struct Reading {
    time: LogTime,
    /// On the monotonic clock of this node. For the clock of a peer, this is when its frame arrived.
    taken_at: Instant,
}

impl Reading {
    fn now(time: LogTime) -> Self {
        Self { time, taken_at: Instant::now() }
    }

    /// Returns what the clock shows at a later instant, unless it makes a step.
    fn time_at(self, instant: Instant) -> LogTime {
        let passed_ms = millis(instant.saturating_duration_since(self.taken_at));
        LogTime::from_stored_ms(self.time.to_stored_ms().saturating_add(passed_ms))
    }

    /// Returns whether this reading is not what an earlier one predicts, in either direction.
    fn differs_from(self, earlier: Self) -> bool {
        let expected = earlier.time_at(self.taken_at);
        let ahead = self.time.since(expected);
        let behind = expected.since(self.time);
        ahead > TOLERANCE || behind > TOLERANCE
    }

    /// Returns the leader's time at the instant of this reading of the own clock.
    fn leader_time(self, leader: Option<Self>) -> LogTime {
        let Some(leader) = leader else { return self.time };
        let is_recent = self.taken_at.saturating_duration_since(leader.taken_at) < READING_AGE_MAX;
        if is_recent && self.differs_from(leader) {
            return leader.time_at(self.taken_at);
        }
        // The leader's reading includes the delay of the network, so our own is more exact while the two agree.
        self.time
    }
}

impl Cluster {
    /// Stores the time of this node's clock, and returns the time for new entries.
    pub(crate) fn update_clock(&self, own: LogTime) -> LogTime {
        let own = Reading::now(own);
        let entries = Reading { time: self.limit_by_majority(own), taken_at: own.taken_at };
        let before = lock(&self.clock).replace(Clocks { own, entries });
        let has_stepped = before.is_some_and(|before| entries.differs_from(before.entries));
        // The peers must know of a step before they apply an entry with the new time, so this cannot wait for the
        // next status message.
        if has_stepped {
            for peer in self.peers.load().values() {
                self.send_with_clock(peer, Vec::new());
            }
        }
        entries.time
    }

    /// Returns the own time, but at most [`LEAD_MAX`] ahead of a majority of the voters.
    fn limit_by_majority(&self, own: Reading) -> LogTime {
        // Each peer permits the times up to its own clock plus `LEAD_MAX`. The last reading of a silent voter still
        // counts, because a new leader often replaces that voter.
        let mut exceeded_limits = Vec::new();
        for peer in self.peers.load().values() {
            let Some(clocks) = *lock(&peer.clock) else { continue };
            let limit = clocks.own.time_at(own.taken_at + LEAD_MAX);
            if limit < own.time {
                exceeded_limits.push((limit, peer.id));
            }
        }
        // This is the usual case, which needs no look at the membership.
        if exceeded_limits.is_empty() {
            return own.time;
        }
        let membership = self.membership();
        exceeded_limits.retain(|(_, id)| membership.voters().any(|voter| voter == *id));
        exceeded_limits.sort_unstable();
        // The time may exceed the lowest limits, as long as their voters are no majority. The next limit holds.
        let may_exceed = membership.voters().count() / 2;
        match exceeded_limits.get(may_exceed) {
            Some(&(limit, _)) => limit,
            None => own.time,
        }
    }

    /// Returns the time of the log. `entries` is the result of [`Self::update_clock`], and `leader` the last known leader.
    pub(crate) fn log_time(&self, entries: LogTime, leader: Option<NodeId>) -> LogTime {
        let peers = self.peers.load();
        // A node is not its own peer, so the leader itself finds no reading here, and uses `entries`.
        let leader = leader.and_then(|id| peers.get(&id));
        let leader_clocks = leader.and_then(|leader| *lock(&leader.clock));
        Reading::now(entries).leader_time(leader_clocks.map(|clocks| clocks.entries))
    }

    /// Returns how far the wall clock is ahead of `Clocks::own`, which has not yet followed a step forward.
    pub(crate) fn pending_step_ms(&self) -> u64 {
        let Some(clocks) = *lock(&self.clock) else { return 0 };
        let own_ms = clocks.own.time_at(Instant::now()).to_stored_ms();
        millis(WallTime::now().since_1970()).saturating_sub(own_ms)
    }

    /// Sends frames to a peer, together with the time of this node's clock.
    pub(crate) fn send_with_clock(&self, peer: &Peer, mut frames: Vec<u8>) {
        let reads_clocks = peer.info().supports.is_some_and(|supported| supported.newest >= SINCE);
        // The lock is held until the frames are sent. Otherwise, a time from before a step could overtake the new one.
        let clock = lock(&self.clock);
        if reads_clocks && let Some(Clocks { own, entries }) = *clock {
            frame::append(&mut frames, |out| {
                let mut encoder = Encoder::new(out);
                encoder.u8(CLOCK_TAG);
                for reading in [own, entries] {
                    encoder.u64(reading.time_at(Instant::now()).to_stored_ms());
                }
            });
        }
        if frames.is_empty() {
            return;
        }
        peer.sender.send(&frames);
        if !self.is_alive(peer) {
            peer.measurements.undelivered.add();
        }
    }
}

impl Peer {
    /// Stores the time in a frame of this peer.
    pub(crate) fn receive_clock(&self, payload: Bytes) -> Result<(), DecodeError> {
        let mut decoder = Decoder::new(payload);
        decoder.version("clock", &[CLOCK_TAG])?;
        let own = Reading::now(LogTime::from_stored_ms(decoder.u64("own time")?));
        let entries = Reading::now(LogTime::from_stored_ms(decoder.u64("time for entries")?));
        decoder.finish()?;
        *lock(&self.clock) = Some(Clocks { own, entries });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_follows_a_recent_reading_of_the_leader_that_differs() {
        let start = Instant::now();
        let reading = |time_ms, second| Reading {
            time: LogTime::from_stored_ms(time_ms),
            taken_at: start + Duration::from_secs(second),
        };
        for (leader, expected_ms) in [
            (Some(reading(900_000, 58)), 902_000),
            (Some(reading(0, 58)), 2_000),
            (Some(reading(u64::MAX, 58)), u64::MAX),
            (Some(reading(97_900, 58)), 100_000),
            (Some(reading(900_000, 0)), 100_000),
            (None, 100_000),
        ] {
            assert_eq!(reading(100_000, 60).leader_time(leader).to_stored_ms(), expected_ms);
        }
    }
}
