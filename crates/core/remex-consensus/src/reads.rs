//! Linearizable reads without a clock (Raft §8, `ReadIndex`).
//!
//! The leader notes its commit index, and confirms its leadership with one round of heartbeats.
//! Then all reads of this round may read any state that includes the entry at this index.
//!
//! A round serves the reads of the leader's own clients and the read requests of followers. A read that arrives during a
//! round needs a new one, because the index of the running round may lack a write that was acknowledged before the read.
//! Rounds overlap, so the new one need not wait. On a follower, a round is one read request to the leader.
//! `core/shortcuts.rs` explains when the leader responds without heartbeats, and when the index exceeds its commit index.
//!
//! So a read first *waits*, and then belongs to a *round*. The round is *confirmed* with an index, and *finished* once this
//! node knows that the entry is committed. The read is *ready* when the entry is applied. A sequence number identifies a read,
//! and all times are ticks. Each round has its own number, which the Raft library calls a `context`.

use std::collections::{BTreeMap, VecDeque};

use remex_model::{Index, NodeId};

/// Limit for the rounds that run at the same time.
const ROUNDS_MAX: usize = 128;

/// Limit for the read requests of followers that wait for a round.
const FOLLOWER_READS_MAX: usize = 256;

/// A new round starts once it has at least one read for this many in the running rounds. So under any load, about this
/// many rounds are spread over a round trip, and a read waits only for a small part of it.
const ROUNDS_PER_TRIP: usize = 16;

/// Returns the number of the round in the context of a heartbeat.
pub(crate) fn round_of(context: &[u8]) -> Option<u64> {
    context.try_into().ok().map(u64::from_le_bytes)
}

/// A read request of a follower. The response repeats the run id and the number of the follower's round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FollowerRead {
    pub(crate) peer: NodeId,
    pub(crate) run_id: u64,
    pub(crate) context: u64,
}

/// The reads that one round of heartbeats confirms. On a follower, the round is a request to the
/// leader.
#[derive(Debug)]
struct ReadRound {
    context: u64,
    /// The start of the round, or its last retry.
    sent_at: u64,
    /// See [`ConfirmedRound`].
    announced: Index,
    index: Option<Index>,
    sequences: Vec<u64>,
    follower_reads: Vec<FollowerRead>,
}

impl ReadRound {
    fn len(&self) -> usize {
        self.sequences.len() + self.follower_reads.len()
    }
}

/// A round that only waits for a commit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConfirmedRound {
    pub(crate) context: u64,
    /// The lowest index with which the round was confirmed.
    pub(crate) index: Index,
    /// The last entry that this node had announced as the leader when the round began.
    pub(crate) announced: Index,
}

/// The reads of this node's clients. On a leader, also the read requests of followers.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    /// All reads without a response: the tick in which each times out, by sequence.
    pending: BTreeMap<u64, u64>,
    /// Reads of this node's clients that wait for the next round of heartbeats.
    waiting: Vec<u64>,
    /// Read requests of followers that wait for the next round of heartbeats.
    follower_reads: Vec<FollowerRead>,
    /// The running rounds, the oldest first.
    rounds: VecDeque<ReadRound>,
    /// The reads of finished rounds, by the entry that must be applied before the response.
    confirmed: BTreeMap<Index, Vec<u64>>,
    last_context: u64,
}

impl Reads {
    pub(crate) fn add(&mut self, sequence: u64, expires: u64) {
        let before = self.pending.insert(sequence, expires);
        assert!(before.is_none(), "sequences are unique within a run");
        self.waiting.push(sequence);
    }

    /// Adds a read request of a follower, unless an equal one already waits. A retry that arrives later gets a response of its own.
    pub(crate) fn add_follower_read(&mut self, read: FollowerRead) {
        if self.follower_reads.contains(&read) {
            return;
        }
        // While no round ends, followers keep replacing their expired requests. They retry a dropped request.
        if self.follower_reads.len() == FOLLOWER_READS_MAX {
            self.follower_reads.remove(0);
        }
        self.follower_reads.push(read);
    }

    /// Starts to confirm all waiting reads: on the leader with a round of heartbeats, on a follower
    /// with a request to the leader. Returns the number of the round, or `None` if no read waits or
    /// enough rounds are running.
    pub(crate) fn start_round(&mut self, now: u64, announced: Index) -> Option<u64> {
        let waiting = self.waiting.len() + self.follower_reads.len();
        let running: usize = self.rounds.iter().map(ReadRound::len).sum();
        if waiting * ROUNDS_PER_TRIP <= running || self.rounds.len() >= ROUNDS_MAX {
            return None;
        }
        self.last_context += 1;
        self.rounds.push_back(ReadRound {
            context: self.last_context,
            sent_at: now,
            announced,
            index: None,
            sequences: std::mem::take(&mut self.waiting),
            follower_reads: std::mem::take(&mut self.follower_reads),
        });
        Some(self.last_context)
    }

    /// Handles a quorum of heartbeat responses, or the response to a read request. It also confirms all earlier rounds,
    /// because their reads began earlier.
    pub(crate) fn confirm(&mut self, context: u64, index: Index) {
        if context > self.last_context {
            return;
        }
        for round in self.rounds.iter_mut().take_while(|round| round.context <= context) {
            round.index = Some(round.index.map_or(index, |known| known.min(index)));
        }
    }

    /// Returns the oldest running round, if it is confirmed.
    pub(crate) fn oldest_confirmed(&self) -> Option<ConfirmedRound> {
        let round = self.rounds.front()?;
        Some(ConfirmedRound {
            context: round.context,
            index: round.index?,
            announced: round.announced,
        })
    }

    /// Ends the oldest round. Its reads get a response once the entry `index` is applied. Returns its requests of followers.
    pub(crate) fn finish_oldest(&mut self, index: Index) -> Vec<FollowerRead> {
        let Some(round) = self.rounds.pop_front() else { return Vec::new() };
        self.confirmed.entry(index).or_default().extend(round.sequences);
        round.follower_reads
    }

    /// Returns the number of items in memory. It falls to 0 once all reads have ended.
    pub(crate) fn unfinished(&self) -> usize {
        let rounds = self.confirmed.len() + self.rounds.len();
        self.pending.len() + self.waiting.len() + self.follower_reads.len() + rounds
    }

    /// Returns whether any reads wait for the next round of heartbeats.
    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty() || !self.follower_reads.is_empty()
    }

    /// Returns the confirmed reads that can get a response now, because all entries up to `applied`
    /// are applied.
    pub(crate) fn take_ready(&mut self, applied: Index) -> Vec<u64> {
        let mut ready = Vec::new();
        while let Some(entry) = self.confirmed.first_entry() {
            if *entry.key() > applied {
                break;
            }
            for sequence in entry.remove() {
                // A read that has timed out during its round already has a response.
                if self.pending.remove(&sequence).is_some() {
                    ready.push(sequence);
                }
            }
        }
        ready
    }

    /// Returns the number of the newest round if its last request is at least `retry_ticks` old. A retry keeps its number.
    /// With a new one, the follower would ignore the response to the first attempt, and never read from a leader that is
    /// slower than the retries.
    pub(crate) fn retry(&mut self, now: u64, retry_ticks: u64) -> Option<u64> {
        let round = self.rounds.back_mut()?;
        if now < round.sent_at + retry_ticks {
            return None;
        }
        round.sent_at = now;
        Some(round.context)
    }

    /// Moves the reads of all running rounds to the next one, because the leader has changed. Even a confirmed round starts
    /// again, because the log of the new leader may end before its index.
    pub(crate) fn restart_rounds(&mut self) {
        // The requests of followers are dropped, because the followers repeat them.
        self.follower_reads.clear();
        self.waiting.extend(self.rounds.drain(..).flat_map(|round| round.sequences));
    }

    /// Removes the reads that have timed out, and returns their sequences.
    pub(crate) fn expire(&mut self, now: u64) -> Vec<u64> {
        let expired = self.pending.extract_if(.., |_, expires| *expires <= now);
        let expired: Vec<u64> = expired.map(|(sequence, _)| sequence).collect();
        if expired.is_empty() {
            return expired;
        }
        // Without a leader, or after a confirmation with an index that never exists, these lists would grow forever.
        let is_pending = |sequence: &u64| self.pending.contains_key(sequence);
        self.waiting.retain(is_pending);
        self.rounds.retain_mut(|round| {
            round.sequences.retain(is_pending);
            // The Raft library keeps an unconfirmed round too, so it still counts for the limit.
            round.len() > 0 || round.index.is_none()
        });
        self.confirmed.retain(|_, sequences| {
            sequences.retain(is_pending);
            !sequences.is_empty()
        });
        debug_assert!(self.waiting.len() <= self.pending.len(), "waiting reads are pending");
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Confirms a round whose index is committed.
    fn finish(reads: &mut Reads, context: u64, index: Index) {
        reads.confirm(context, index);
        while let Some(round) = reads.oldest_confirmed() {
            reads.finish_oldest(round.index);
        }
    }

    #[test]
    fn read_during_a_round_gets_a_round_of_its_own() {
        let mut reads = Reads::default();
        reads.add(1, 100);
        let first = reads.start_round(0, Index(0)).unwrap();
        reads.add(2, 100);
        let second = reads.start_round(0, Index(0)).unwrap();
        finish(&mut reads, first, Index(5));
        assert_eq!(reads.take_ready(Index(4)), []);
        assert_eq!(reads.take_ready(Index(5)), [1]);
        finish(&mut reads, first, Index(9));
        finish(&mut reads, second + 1, Index(9));
        assert_eq!(reads.take_ready(Index(9)), [], "a late or false response confirms nothing");
        finish(&mut reads, second, Index(6));
        assert_eq!(reads.take_ready(Index(9)), [2]);
    }

    #[test]
    fn rounds_are_bounded_and_one_response_confirms_all_earlier_ones() {
        let mut reads = Reads::default();
        for sequence in 0..40_000 {
            reads.add(sequence, 100);
            reads.start_round(0, Index(0));
        }
        assert_eq!(reads.rounds.len(), ROUNDS_MAX);
        let newest = reads.retry(3, 3).unwrap();
        finish(&mut reads, newest, Index(1));
        assert_eq!(reads.take_ready(Index(1)).len() + reads.waiting.len(), 40_000);
    }

    #[test]
    fn requests_of_followers_are_bounded_while_no_round_ends() {
        let mut reads = Reads::default();
        for context in 0..10_000 {
            reads.add_follower_read(FollowerRead { peer: NodeId(2), run_id: 1, context });
            reads.start_round(0, Index(0));
        }
        assert!(reads.unfinished() <= FOLLOWER_READS_MAX + ROUNDS_MAX);
    }

    #[test]
    fn slow_response_confirms_reads_after_a_retry() {
        let mut reads = Reads::default();
        reads.add(1, 100);
        let first = reads.start_round(0, Index(0)).unwrap();
        assert_eq!(reads.retry(2, 3), None);
        assert_eq!(reads.retry(3, 3), Some(first));
        assert_eq!(reads.retry(4, 3), None);
        finish(&mut reads, first, Index(1));
        assert_eq!(reads.take_ready(Index(1)), [1]);
        assert_eq!(reads.retry(9, 3), None, "no round is running");
    }

    #[test]
    fn new_leader_gets_reads_with_a_new_number() {
        let mut reads = Reads::default();
        reads.add(1, 100);
        let first = reads.start_round(0, Index(0)).unwrap();
        reads.confirm(first, Index(7));
        reads.restart_rounds();
        let second = reads.start_round(1, Index(0)).unwrap();
        assert_ne!(first, second);
        finish(&mut reads, second, Index(1));
        assert_eq!(reads.take_ready(Index(1)), [1]);
    }

    #[test]
    fn expired_read_gets_no_response() {
        let mut reads = Reads::default();
        reads.add(1, 10);
        let round = reads.start_round(0, Index(0)).unwrap();
        assert_eq!(reads.expire(10), [1]);
        finish(&mut reads, round, Index(1));
        assert_eq!(reads.take_ready(Index(1)), []);
    }

    #[test]
    fn expired_read_does_not_wait_for_an_entry_that_never_exists() {
        let mut reads = Reads::default();
        reads.add(1, 10);
        let round = reads.start_round(0, Index(0)).unwrap();
        reads.confirm(round, Index(u64::MAX));
        assert_eq!(reads.expire(10), [1]);
        assert_eq!(reads.unfinished(), 0);
    }
}
