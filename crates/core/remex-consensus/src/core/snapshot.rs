//! Followers that need entries which the leader has already removed from its log.
//!
//! The leader offers a snapshot: the message contains only its index and term. The follower fetches
//! the data over a separate connection. If the follower does not need the snapshot, it responds
//! with its last entry. Otherwise its node installs a snapshot and starts a new core.
//!
//! The leader repeats its snapshot offer every few ticks, until the follower can continue from the
//! log of the leader.

use raft::eraftpb::{self, MessageType};
use raft::{ProgressState, SnapshotStatus, StateRole};
use remex_model::{Index, NodeId, Term};

use super::Core;
use crate::Effect;

impl Core {
    /// Handles a snapshot offer of the leader.
    pub(super) fn handle_snapshot_offer(
        &mut self,
        from: NodeId,
        mut message: eraftpb::Message,
        effects: &mut Vec<Effect>,
    ) {
        let metadata = message.get_snapshot().get_metadata();
        let (index, term) = (metadata.index, metadata.term);
        let log = &self.raft.raft.raft_log;
        let stale = message.term < self.raft.raft.term;
        if stale
            || index < log.committed
            || (self.has_term_of(index) && log.match_term(index, term))
        {
            // This node already has the last entry of the snapshot, or the offer is outdated. So
            // the Raft library installs nothing and only responds to the leader. It requires a
            // configuration that contains this node.
            let me = self.id().get();
            let metadata = message.mut_snapshot().mut_metadata();
            metadata.mut_conf_state().set_voters(vec![me]);
            self.step_raft(message);
            return;
        }
        // If this node does not know the sender as the leader yet, it ignores the snapshot offer.
        // The leader repeats the offer later.
        if !self.follows(from) {
            return;
        }
        if self.known_to_leader < self.applied {
            // The leader does not know the current log position of this node. With this position,
            // the leader may be able to send log entries instead of a snapshot.
            self.report_position(from);
            return;
        }
        let (index, term) = (Index(index), Term(term));
        effects.push(Effect::NeedSnapshot { index, term, from });
    }

    /// Handles a heartbeat of the leader. The commit index in it is the last entry that this node
    /// has, as far as the leader knows. If the log of this node starts later, the leader is
    /// outdated, for example after a snapshot was installed. Then this node reports its last
    /// applied entry.
    pub(super) fn handle_heartbeat(&mut self, message: eraftpb::Message) {
        let (from, commit) = (NodeId(message.from), message.commit);
        self.step_raft(message);
        if !self.follows(from) {
            return;
        }
        self.known_to_leader = Index(commit);
        if commit + 1 < self.raft.raft.raft_log.first_index() {
            self.report_position(from);
        }
    }

    /// Reports the last applied entry of this node to the leader. Applied entries are synced and
    /// committed, so every later leader has them too.
    fn report_position(&mut self, leader: NodeId) {
        let raft = &mut self.raft.raft;
        let message = eraftpb::Message {
            msg_type: MessageType::MsgAppendResponse,
            from: raft.id,
            to: leader.get(),
            term: raft.term,
            index: raft.raft_log.applied,
            ..eraftpb::Message::default()
        };
        // The Raft library sends this message after the current term is synced.
        raft.msgs.push(message);
    }

    pub(super) fn follows(&self, peer: NodeId) -> bool {
        let raft = &self.raft.raft;
        raft.state == StateRole::Follower && raft.leader_id == peer.get()
    }

    fn has_term_of(&self, index: u64) -> bool {
        let log = &self.raft.raft.raft_log;
        (log.first_index() - 1..=log.last_index()).contains(&index)
    }

    /// Reports snapshots as failed to the Raft library, which would wait for their results forever.
    /// This happens regularly for all followers, and at once for a follower that can continue from
    /// the log.
    pub(super) fn retry_snapshots(&mut self) {
        let again = self.now.is_multiple_of(self.config.snapshot_retry_ticks);
        let first_index = self.raft.raft.raft_log.first_index();
        let needing: Vec<u64> = self
            .membership
            .members()
            .filter_map(|(member, _)| {
                let id = member.id.get();
                let progress = self.raft.raft.prs().get(id)?;
                let served = progress.matched + 1 >= first_index;
                let needs = progress.state == ProgressState::Snapshot && (again || served);
                needs.then_some(id)
            })
            .collect();
        for id in needing {
            self.raft.report_snapshot(id, SnapshotStatus::Failure);
        }
    }

    /// Handles the removal of old entries from the log on disk.
    pub(super) fn handle_trimmed(&mut self, first_index: Index, effects: &mut Vec<Effect>) {
        if first_index > self.applied.next() {
            let applied = self.applied;
            let reason = format!(
                "the log was trimmed to {first_index}, but only entries up to {applied} were applied"
            );
            effects.push(Effect::Fatal { reason });
            return;
        }
        self.raft.mut_store().trim(first_index.get());
    }
}
