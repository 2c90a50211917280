//! Compares the states of the members by their hashes.
//!
//! All members have the same state hash after the same entry, because applying is deterministic.
//! Each node stores its hash at every [`EVERY`]th entry as a checkpoint, and sends the newest
//! checkpoint to the others.
//!
//! A node whose hash differs from a majority of the voters has a wrong state, and must not serve
//! it. If no majority has the same hash, the correct state is unknown. Then the nodes report the
//! difference and continue.
//!
//! Only hashes after the *same* entry can be compared. On a busy cluster, the newest hashes of the
//! members are at different entries. So every second message contains the newest hash at a multiple
//! of [`COARSE`] entries. This hash changes rarely, so all members send the same one for a while.

use std::collections::{BTreeMap, VecDeque};

use remex_model::{Index, NodeId};

/// A node stores its state hash after every 64 log entries, as a checkpoint.
const EVERY: u64 = 64;

/// Every second message contains the state hash at a multiple of this number of entries. At the
/// highest write rates, so many entries take some seconds.
const COARSE: u64 = EVERY * 256;

/// Number of its own state hashes that a node keeps. They allow comparison with a member that lags
/// by some seconds.
const KEPT: usize = 4096;

/// Number of state hashes that a node keeps for each other member.
const THEIRS_KEPT: usize = 16;

/// The index of an applied entry, and the state hash after it.
pub type Checkpoint = (Index, u64);

/// Two members have different states after the same entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// The state of this node is wrong: a majority has another state.
    Mine {
        /// The entry after which the states differ.
        index: Index,
        /// The state hash of this node.
        mine: u64,
        /// The state hash of the majority.
        theirs: u64,
    },
    /// The states of this node and another member differ, but no majority confirms either of them.
    Theirs {
        /// The entry after which the states differ.
        index: Index,
        /// The other member.
        member: NodeId,
    },
}

/// State hashes of this node and of the other members, each with its log entry.
#[derive(Debug, Default)]
pub struct Checkpoints {
    mine: VecDeque<Checkpoint>,
    /// Whether the last message to the other members contained the state hash at a multiple of
    /// [`COARSE`] entries.
    sent_coarse: bool,
    theirs: BTreeMap<NodeId, VecDeque<Checkpoint>>,
    /// Members whose state differs from the state of this node, if this was already reported.
    reported: BTreeMap<NodeId, Index>,
}

impl Checkpoints {
    /// Stores the state hash of this node after the entry `index`, if the index is a multiple of
    /// `EVERY`.
    pub fn note(&mut self, index: Index, hash: u64) {
        if index.get().is_multiple_of(EVERY) {
            assert!(
                self.mine.back().is_none_or(|&(last, _)| last < index),
                "checkpoints are stored in the order of their entries"
            );
            keep(&mut self.mine, (index, hash), KEPT);
        }
    }

    /// Returns the state hash for the next message: alternately the newest one, and the newest one
    /// at a multiple of `COARSE` entries.
    pub fn next_to_send(&mut self) -> Option<Checkpoint> {
        let is_coarse = |&&(index, _): &&Checkpoint| index.get().is_multiple_of(COARSE);
        let coarse = self.mine.iter().rfind(is_coarse).filter(|_| !self.sent_coarse);
        self.sent_coarse = coarse.is_some();
        coarse.or(self.mine.back()).copied()
    }

    fn at(&self, index: Index) -> Option<u64> {
        let position = self.mine.binary_search_by_key(&index, |&(index, _)| index).ok()?;
        Some(self.mine[position].1)
    }

    /// Compares the state hash of a member with the hash of this node after the same entry. Reports
    /// each member only once.
    pub fn compare(
        &mut self,
        member: NodeId,
        checkpoint: Checkpoint,
        voters: &[NodeId],
    ) -> Option<Difference> {
        let theirs = self.theirs.entry(member).or_default();
        if !theirs.contains(&checkpoint) {
            keep(theirs, checkpoint, THEIRS_KEPT);
        }
        let (index, theirs) = checkpoint;
        let mine = self.at(index)?;
        if mine == theirs {
            return None;
        }
        let agrees = |known: &VecDeque<Checkpoint>| known.contains(&checkpoint);
        let agree = voters.iter().filter(|voter| self.theirs.get(voter).is_some_and(agrees));
        if 2 * agree.count() > voters.len() {
            return Some(Difference::Mine { index, mine, theirs });
        }
        let first = self.reported.insert(member, index).is_none();
        first.then_some(Difference::Theirs { index, member })
    }
}

/// Adds a state hash to a list, and removes the oldest one if the list is full.
fn keep(known: &mut VecDeque<Checkpoint>, checkpoint: Checkpoint, max: usize) {
    if known.len() == max {
        known.pop_front();
    }
    known.push_back(checkpoint);
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    fn noted() -> Checkpoints {
        let mut checkpoints = Checkpoints::default();
        for index in 1..=EVERY * 3 {
            checkpoints.note(Index(index), 1000 + index);
        }
        checkpoints
    }

    #[test]
    fn equal_states_cause_no_report() {
        let mut checkpoints = noted();
        for _ in 0..2 {
            let newest = (Index(EVERY * 3), 1000 + EVERY * 3);
            assert_eq!(checkpoints.next_to_send(), Some(newest), "no coarse checkpoint exists yet");
        }
        let earlier = (Index(EVERY * 2), 1000 + EVERY * 2);
        assert_eq!(checkpoints.compare(NodeId(2), earlier, &VOTERS), None);
        let ahead = (Index(EVERY * 9), 5);
        assert_eq!(checkpoints.compare(NodeId(2), ahead, &VOTERS), None, "this node lags");
    }

    #[test]
    fn node_with_a_different_state_is_found() {
        let mut checkpoints = noted();
        let other = (Index(EVERY), 7);
        let theirs = Difference::Theirs { index: Index(EVERY), member: NodeId(2) };
        assert_eq!(checkpoints.compare(NodeId(2), other, &VOTERS), Some(theirs));
        assert_eq!(checkpoints.compare(NodeId(2), other, &VOTERS), None, "reported only once");
        let mine = Difference::Mine { index: Index(EVERY), mine: 1000 + EVERY, theirs: 7 };
        assert_eq!(checkpoints.compare(NodeId(3), other, &VOTERS), Some(mine));
    }

    /// Simulates three nodes, of which the third has a wrong state. Between two messages, each node
    /// applies `rate` entries. Returns the number of messages until the third node detects its
    /// wrong state.
    fn messages_until_noticed(rate: u64) -> Option<u64> {
        let mut wrong = Checkpoints::default();
        let mut right = [Checkpoints::default(), Checkpoints::default()];
        let mut applied = 0;
        for message in 0..1000 {
            for sender in 0..2 {
                // The two nodes with the correct state send their hashes at different times.
                for index in applied + 1..=applied + rate / 2 {
                    right[0].note(Index(index), index);
                    right[1].note(Index(index), index);
                    wrong.note(Index(index), index + 1);
                }
                applied += rate / 2;
                let Some(sent) = right[sender].next_to_send() else { continue };
                let member = VOTERS[sender];
                if let Some(Difference::Mine { .. }) = wrong.compare(member, sent, &VOTERS) {
                    return Some(message);
                }
            }
        }
        None
    }

    #[test]
    fn node_with_a_different_state_is_found_on_a_busy_cluster() {
        for rate in [100, 1_000, 5_000, 20_000] {
            let messages = messages_until_noticed(rate).expect("the wrong state is detected");
            assert!(
                messages * rate <= 3 * COARSE + 6 * rate,
                "{rate}: only after {messages} messages"
            );
        }
    }
}
