//! Rejects messages that must not reach the Raft library.
//!
//! The Raft library aborts the process if a message violates the rules of Raft, because it assumes
//! a bug of its own. A peer that has lost synced data sends such messages.

use raft::eraftpb::{self, MessageType};
use remex_model::NodeId;

use super::Core;
use crate::marks::{ENTRIES_MISSED_MAX, TERM_STEP_MAX};
use crate::{CoreBug, Effect};

/// What the node does with a received message.
pub(super) enum Validation {
    /// Pass the message to the Raft library.
    Step,
    /// Ignore the message, as if the network had lost it.
    Ignore,
    /// Ignore the message, and return this effect, which stops the node.
    Failure(Effect),
}

impl Core {
    pub(super) fn validate(&self, from: NodeId, message: &eraftpb::Message) -> Validation {
        let raft = &self.raft.raft;
        // The Raft library takes a message without a term for a local one. A new node has term 0,
        // and does not know the term of its cluster.
        if message.term == 0 || (raft.term > 0 && message.term > raft.term + TERM_STEP_MAX) {
            return Validation::Ignore;
        }
        let position = message.commit.max(message.get_snapshot().get_metadata().index);
        if position.saturating_sub(self.last_index().get()) > ENTRIES_MISSED_MAX {
            return Validation::Ignore;
        }
        match (self.validate_type(from, message), message.get_msg_type()) {
            // Only a leader can know that the disk of this node has lost data. While this node has
            // another leader, the message is false or early. A new leader repeats it.
            (
                Validation::Failure(_),
                MessageType::MsgHeartbeat | MessageType::MsgAppend | MessageType::MsgSnapshot,
            ) if raft.leader_id != 0 && raft.leader_id != from.get() => Validation::Ignore,
            (validation, _) => validation,
        }
    }

    fn validate_type(&self, from: NodeId, message: &eraftpb::Message) -> Validation {
        let raft = &self.raft.raft;
        match message.get_msg_type() {
            // Only the node itself may start a leadership transfer. The Raft library of a follower
            // would forward this message to the leader.
            MessageType::MsgTransferLeader => Validation::Ignore,
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote
                if self.is_ineligible_candidate(from) =>
            {
                Validation::Ignore
            }
            MessageType::MsgTimeoutNow
                if raft.leader_id != from.get() || self.must_sync_before_election() =>
            {
                Validation::Ignore
            }
            MessageType::MsgAppendResponse
                if message.term == raft.term && !self.is_possible_response(message) =>
            {
                Validation::Ignore
            }
            _ if message.term < raft.term => Validation::Step,
            MessageType::MsgHeartbeat => self.validate_heartbeat(message),
            MessageType::MsgAppend => self.validate_append(from, message),
            MessageType::MsgSnapshot => self.validate_snapshot(from, message),
            _ => Validation::Step,
        }
    }

    /// Returns whether a candidate cannot be elected: it was removed, or it is unknown although
    /// this node has a leader. Without a leader, the candidate may be a new member that this node
    /// does not know yet. Then its election may be the only possible one.
    fn is_ineligible_candidate(&self, candidate: NodeId) -> bool {
        self.membership.was_removed(candidate)
            || (self.raft.raft.leader_id != 0
                && !self.membership.is_empty()
                && self.membership.get(candidate).is_none())
    }

    /// Checks the commit index in a heartbeat. The leader sends a commit index only up to the
    /// entries that this node has acknowledged as synced. If the log ends earlier, the disk has
    /// lost synced data. Votes of this node could then lose acknowledged writes.
    fn validate_heartbeat(&self, message: &eraftpb::Message) -> Validation {
        let last = self.last_index().get();
        if message.commit <= last {
            return Validation::Step;
        }
        rolled_back(format!(
            "the leader knows that this node has synced entry {}, but the log of this node ends at entry {last}",
            message.commit
        ))
    }

    /// Checks that the entries of a leader match the committed ones. A leader has all committed
    /// entries (Raft §5.4.3).
    fn validate_append(&self, from: NodeId, message: &eraftpb::Message) -> Validation {
        let log = &self.raft.raft.raft_log;
        let commit = log.committed;
        // No entry has the term 0. The Raft library uses this term for entries that do not exist, so it
        // would append after a gap.
        if message.log_term == 0 && message.index > log.last_index() {
            return Validation::Ignore;
        }
        // Terms never decrease along a log.
        if message.index > commit && log.term(commit).is_ok_and(|term| message.log_term < term) {
            return contradiction_error(from, commit);
        }
        let before = std::iter::once((message.index, message.log_term));
        let entries = message.entries.iter().map(|entry| (entry.index, entry.term));
        let committed = before.chain(entries).take_while(|&(index, _)| index <= commit);
        self.validate_committed_entries(from, committed)
    }

    fn validate_snapshot(&self, from: NodeId, message: &eraftpb::Message) -> Validation {
        let metadata = message.get_snapshot().get_metadata();
        let commit = self.raft.raft.raft_log.committed;
        let known = (metadata.index, metadata.term);
        let committed = [known].into_iter().filter(|&(index, _)| index <= commit);
        self.validate_committed_entries(from, committed)
    }

    /// Compares entries of a leader with the committed entries in the log of this node.
    fn validate_committed_entries(
        &self,
        from: NodeId,
        mut entries: impl Iterator<Item = (u64, u64)>,
    ) -> Validation {
        let log = &self.raft.raft.raft_log;
        let known = log.first_index() - 1;
        let differs = |&(index, term): &(u64, u64)| index >= known && !log.match_term(index, term);
        match entries.find(differs) {
            Some((index, _)) => contradiction_error(from, index),
            None => Validation::Step,
        }
    }

    /// Returns whether the positions in a response to this leader exist in its log. A leader has all
    /// committed entries (Raft §5.4.3), and the followers get all other entries from this leader.
    /// So a later position is false. If a quorum has lost committed entries, a follower that still
    /// has them stops when it receives other entries ([`Core::validate_append`]).
    fn is_possible_response(&self, message: &eraftpb::Message) -> bool {
        let last = self.last_index().get();
        self.is_leader()
            && (message.index <= last || self.config.bug == Some(CoreBug::FalseAckBelieved))
            && (!message.reject || message.reject_hint <= last)
    }
}

fn rolled_back(found: String) -> Validation {
    let reason = format!(
        "{found}; the disk of this node was restored from an old copy or has lost synced data"
    );
    Validation::Failure(Effect::RolledBack { reason })
}

fn contradiction_error(from: NodeId, index: u64) -> Validation {
    let reason = format!(
        "leader {from} has another entry {index} than the one that is committed on this node; a \
         majority of the voters has lost synced data, so keep the data directory of this node"
    );
    Validation::Failure(Effect::Fatal { reason })
}
