//! Linearizable reads without a clock (Raft §8, `ReadIndex`).
//!
//! The leader notes its commit index, and confirms its leadership with one round of heartbeats.
//! Then all reads of this round may read any state that includes the entry at this index.
//!
//! The leader runs one round at a time, for the reads of its own clients and the read requests of followers. A read that
//! arrives during a round must wait for the next one, because the index of the running round may lack a write that was
//! acknowledged before the read. On a follower, a round is one read request to the leader.
//!
//! So a read first *waits*, then belongs to a *round*, is then *confirmed* with an index, and is *ready* once this node has
//! applied that entry. A sequence number identifies a read, and all times are ticks. Each round has its own number, which the
//! Raft library calls a `context`, so a late response confirms nothing.

use std::collections::BTreeMap;

use remex_model::{Index, NodeId};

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
    sequences: Vec<u64>,
    follower_reads: Vec<FollowerRead>,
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
    round: Option<ReadRound>,
    /// Confirmed reads, by the entry that must be applied before the response.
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
        if !self.follower_reads.contains(&read) {
            self.follower_reads.push(read);
        }
    }

    /// Starts to confirm all waiting reads: on the leader with a round of heartbeats, on a follower
    /// with a request to the leader. Returns the number of the round, or `None` if no read waits or
    /// another round is running.
    pub(crate) fn start_round(&mut self, now: u64) -> Option<u64> {
        if self.round.is_some() || !self.has_waiting() {
            return None;
        }
        self.last_context += 1;
        let context = self.last_context;
        let sequences = std::mem::take(&mut self.waiting);
        let follower_reads = std::mem::take(&mut self.follower_reads);
        self.round = Some(ReadRound { context, sent_at: now, sequences, follower_reads });
        Some(context)
    }

    /// Handles the end of a round of heartbeats, or the response to a read request. The confirmed
    /// reads get a response once the entry `index` is applied. Returns the read requests of
    /// followers that now get a response.
    pub(crate) fn confirm(&mut self, context: u64, index: Index) -> Vec<FollowerRead> {
        let Some(round) = self.round.take_if(|round| round.context == context) else {
            return Vec::new();
        };
        self.confirmed.entry(index).or_default().extend(round.sequences);
        round.follower_reads
    }

    /// Returns the number of items in memory. It falls to 0 once all reads have ended.
    pub(crate) fn unfinished(&self) -> usize {
        let rounds = self.confirmed.len() + usize::from(self.round.is_some());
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

    /// Returns the number of the current round of heartbeats or read request if its last attempt is
    /// at least `retry_ticks` old. A retry keeps its number. With a new number, the follower would
    /// ignore the response to the first attempt, and never read from a leader that is slower than
    /// the retries.
    pub(crate) fn retry(&mut self, now: u64, retry_ticks: u64) -> Option<u64> {
        let round = self.round.as_mut()?;
        if now < round.sent_at + retry_ticks {
            return None;
        }
        round.sent_at = now;
        Some(round.context)
    }

    /// Moves the unconfirmed reads to the next round of heartbeats, because the leader has changed.
    pub(crate) fn restart_round(&mut self) {
        if let Some(round) = self.round.take() {
            // The requests of followers are dropped, because the followers repeat them.
            self.waiting.extend(round.sequences);
        }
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

    #[test]
    fn read_during_a_round_waits_for_the_next_round() {
        let mut reads = Reads::default();
        reads.add(1, 100);
        let first = reads.start_round(0).unwrap();
        reads.add(2, 100);
        assert_eq!(reads.start_round(0), None);
        assert!(reads.confirm(first, Index(5)).is_empty());
        assert_eq!(reads.take_ready(Index(4)), []);
        assert_eq!(reads.take_ready(Index(5)), [1]);
        let second = reads.start_round(0).unwrap();
        reads.confirm(first, Index(9));
        assert_eq!(reads.take_ready(Index(9)), [], "a late response confirms nothing");
        reads.confirm(second, Index(6));
        assert_eq!(reads.take_ready(Index(9)), [2]);
    }

    #[test]
    fn slow_response_confirms_reads_after_a_retry() {
        let mut reads = Reads::default();
        reads.add(1, 100);
        let first = reads.start_round(0).unwrap();
        assert_eq!(reads.retry(2, 3), None);
        assert_eq!(reads.retry(3, 3), Some(first));
        assert_eq!(reads.retry(4, 3), None);
        reads.confirm(first, Index(1));
        assert_eq!(reads.take_ready(Index(1)), [1]);
        assert_eq!(reads.retry(9, 3), None, "no round is running");
    }

    #[test]
    fn new_leader_gets_reads_with_a_new_number() {
        let mut reads = Reads::default();
        reads.add(1, 100);
        let first = reads.start_round(0).unwrap();
        reads.restart_round();
        let second = reads.start_round(1).unwrap();
        assert_ne!(first, second);
        reads.confirm(second, Index(1));
        assert_eq!(reads.take_ready(Index(1)), [1]);
    }

    #[test]
    fn expired_read_gets_no_response() {
        let mut reads = Reads::default();
        reads.add(1, 10);
        let round = reads.start_round(0).unwrap();
        assert_eq!(reads.expire(10), [1]);
        reads.confirm(round, Index(1));
        assert_eq!(reads.take_ready(Index(1)), []);
    }

    #[test]
    fn expired_read_does_not_wait_for_an_entry_that_never_exists() {
        let mut reads = Reads::default();
        reads.add(1, 10);
        let round = reads.start_round(0).unwrap();
        reads.confirm(round, Index(u64::MAX));
        assert_eq!(reads.expire(10), [1]);
        assert_eq!(reads.unfinished(), 0);
    }
}
