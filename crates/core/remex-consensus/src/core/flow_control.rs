//! Keeps the leader from sending entries twice, or faster than a follower takes them.
//!
//! The Raft library has two modes for each follower. It *probes* with one message at a time until it knows where their logs
//! match, and then it *replicates* with a window of unacknowledged messages. In both modes, each heartbeat response lets it send
//! more entries, in case the earlier ones were lost. On a narrow link they are only late. So this module asks with empty
//! messages instead, which the follower rejects if it has missed something.

use raft::ProgressState;
use raft::eraftpb::{self, MessageType};
use remex_model::NodeId;

use super::Core;
use crate::links::FollowerState;

/// A probe keeps entries up to this size, which saves a round trip after an election.
const PROBE_BYTES_MAX: usize = 1024;

/// Limit for the entries that a follower has not acknowledged. They fit into the queue of its connection.
const WINDOW_BYTES: usize = 8 * 1024 * 1024;

/// With this many messages, one can travel while the follower syncs the other.
const WINDOW_MESSAGES_MIN: usize = 2;

impl Core {
    /// Adapts the window to a message with entries, and removes them if the message is a long probe.
    pub(super) fn limit_append(&mut self, message: &mut eraftpb::Message) {
        let bytes: usize = message.entries.iter().map(|entry| entry.data.len()).sum();
        // The Raft library counts messages, but not their bytes.
        let fitting = (WINDOW_BYTES / bytes.max(1)).max(WINDOW_MESSAGES_MIN);
        let count_max = fitting.min(self.config.inflight_messages_max);
        self.raft.raft.adjust_max_inflight_msgs(message.to, count_max);

        let Some(progress) = self.raft.raft.prs().get(message.to) else { return };
        if progress.state == ProgressState::Probe && bytes > PROBE_BYTES_MAX {
            message.entries.clear();
        }
    }

    /// Starts to replicate if a follower has accepted an empty probe. The Raft library would wait for a new entry.
    pub(super) fn end_empty_probe(&mut self, response: &eraftpb::Message) {
        if response.reject || !self.leads_term(response.term) {
            return;
        }
        let raft = &mut self.raft.raft;
        let Some(progress) = raft.mut_prs().get_mut(response.from) else { return };
        if progress.state == ProgressState::Probe && progress.matched == response.index {
            progress.become_replicate();
            raft.send_append(response.from);
        }
    }

    pub(super) fn handle_heartbeat_response(&mut self, response: eraftpb::Message) {
        if !self.leads_term(response.term) {
            return self.step_raft(response);
        }
        let follower = response.from;
        let state = FollowerState::read_from(&response);
        if let Some(synced) = state.synced {
            self.announcements.record_report(&response, synced);
        }
        let now = self.now;
        let mut has_responded_in_tick = false;
        if let Some(link) = self.link_to(NodeId(follower)) {
            link.follower = state;
            has_responded_in_tick = link.responded_at.replace(now) == Some(now);
        }
        // Each round of reads causes a response, but one question about lost entries per tick is enough.
        if has_responded_in_tick && self.mode_of(follower) == Some(ProgressState::Replicate) {
            return self.step_without_sending(response);
        }
        let Some(empty_append) = self.empty_append_after_full_window(follower) else {
            return self.step_raft(response);
        };
        self.step_without_sending(response);
        self.raft.raft.msgs.push(empty_append);
    }

    /// Lets the Raft library see the heartbeat response of a follower to which it replicates, because that can confirm reads.
    fn step_without_sending(&mut self, response: eraftpb::Message) {
        let follower = response.from;
        // Only in this mode does the library send nothing.
        self.set_mode(follower, ProgressState::Snapshot);
        self.step_raft(response);
        self.set_mode(follower, ProgressState::Replicate);
    }

    /// Returns a message that asks whether all sent entries have arrived, if the window of the follower is full.
    fn empty_append_after_full_window(&self, follower: u64) -> Option<eraftpb::Message> {
        let raft = &self.raft.raft;
        let progress = raft.prs().get(follower)?;
        if progress.state != ProgressState::Replicate || !progress.ins.full() {
            return None;
        }
        // If the log no longer has the next entry, the Raft library must offer a snapshot.
        if progress.next_idx < raft.raft_log.first_index() {
            return None;
        }
        let last_sent = progress.next_idx - 1;
        Some(eraftpb::Message {
            msg_type: MessageType::MsgAppend,
            from: raft.id,
            to: follower,
            term: raft.term,
            index: last_sent,
            log_term: raft.raft_log.term(last_sent).ok()?,
            commit: raft.raft_log.committed,
            ..eraftpb::Message::default()
        })
    }

    pub(super) fn mode_of(&self, follower: u64) -> Option<ProgressState> {
        self.raft.raft.prs().get(follower).map(|progress| progress.state)
    }

    fn set_mode(&mut self, follower: u64, mode: ProgressState) {
        if let Some(progress) = self.raft.raft.mut_prs().get_mut(follower) {
            progress.state = mode;
        }
    }
}
