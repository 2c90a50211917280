//! Handles the events of the consensus core.

use raft::StateRole;
use raft::eraftpb::{self, MessageType};
use remex_command::{EncodedProposal, Proposal};
use remex_model::{BatchBuilder, Index, NodeId, Term};

use super::Core;
use super::validation::Validation;
use crate::reads::FollowerRead;
use crate::received_forwards::ForwardOutcome;
use crate::{Effect, Event, FetchId, Message, RaftMessage, Role};

impl Core {
    pub(super) fn handle_event(&mut self, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Tick => self.tick(effects),
            Event::MissedTicks { ticks } => self.now += ticks,
            Event::Message { from, message } => self.handle_message(from, message, effects),
            Event::Propose { sequence, command, ttl_ticks } => {
                self.proposals.add(sequence, command, self.now + ttl_ticks);
            }
            Event::Read { sequence, ttl_ticks } => self.reads.add(sequence, self.now + ttl_ticks),
            Event::Persisted { number } => self.handle_persisted(number, effects),
            Event::Fetched { fetch, entries } => self.handle_fetched(fetch, &entries),
            Event::PeerExited { peer } => self.handle_peer_exit(peer),
            Event::Change { sequence, changes, force } => {
                if let Err(refusal) = self.handle_change(sequence, &changes, force) {
                    effects.push(Effect::ChangeRefused { sequence, refusal });
                }
            }
            Event::Transfer { to } => self.transfer_leadership(to),
            Event::Trimmed { first_index } => self.handle_trimmed(first_index, effects),
        }
    }

    fn tick(&mut self, effects: &mut Vec<Effect>) {
        self.now += 1;
        self.active_peers.tick();
        self.tick_election();
        if self.is_leader() {
            self.retry_snapshots();
            self.promote_learner();
            self.transfer_from_hung_disk();
        }
        for (sequence, sent) in self.proposals.tick(self.now) {
            effects.push(Effect::ProposalExpired { sequence, sent });
        }
        for sequence in self.reads.expire(self.now) {
            effects.push(Effect::ReadExpired { sequence });
        }
        self.retry(effects);
    }

    /// Sends proposals and read requests to the leader again if they got no response in time.
    fn retry(&mut self, effects: &mut Vec<Effect>) {
        if self.leadership.role == Role::Leader {
            // The Raft library repeats the heartbeats of a leader.
            return;
        }
        let Some(leader) = self.leadership.leader else { return };
        let (term, retry_ticks) = (self.leadership.term, self.config.retry_ticks);
        for forward in self.proposals.retries(term, self.now, retry_ticks) {
            self.send(leader, forward, effects);
        }
        if let Some(context) = self.reads.retry(self.now, retry_ticks) {
            let run_id = self.config.run_id;
            self.send(leader, Message::ReadRequest { run_id, context }, effects);
        }
    }

    fn handle_message(&mut self, from: NodeId, message: Message, effects: &mut Vec<Effect>) {
        match message {
            Message::Raft(message) => self.handle_raft_message(from, message, effects),
            Message::Forward { run_id, batch, term, commands } => {
                self.handle_forward(from, (run_id, batch), term, commands, effects);
            }
            // Only the leader may refuse proposals. After a false refusal, this node would propose
            // writes again that the leader has already appended.
            Message::ForwardRefused { run_id, batch } => {
                if run_id == self.config.run_id && self.leadership.leader == Some(from) {
                    self.proposals.refuse_forward(batch);
                }
            }
            Message::ReadRequest { run_id, context } => {
                if self.leadership.role == Role::Leader {
                    self.reads.add_follower_read(FollowerRead { peer: from, run_id, context });
                }
            }
            Message::ReadResponse { run_id, context, index } => {
                if run_id == self.config.run_id && self.leadership.leader == Some(from) {
                    self.reads.confirm(context, index);
                }
            }
        }
    }

    fn handle_raft_message(
        &mut self,
        from: NodeId,
        message: RaftMessage,
        effects: &mut Vec<Effect>,
    ) {
        let message = message.0;
        if message.from != from.get() || message.to != self.id().get() {
            return;
        }
        match self.validate(from, &message) {
            Validation::Step => {}
            Validation::Ignore => return,
            Validation::Failure(failure) => {
                effects.push(failure);
                return;
            }
        }
        self.active_peers.record_message(from);
        match message.get_msg_type() {
            MessageType::MsgSnapshot => self.handle_snapshot_offer(from, message, effects),
            MessageType::MsgHeartbeat => self.handle_heartbeat(message),
            MessageType::MsgAppendResponse if self.is_leaving_leader() => {
                self.acknowledge_without_commit(from, message, effects);
            }
            _ => self.step_raft(message),
        }
    }

    /// Passes a message to the Raft library.
    pub(super) fn step_raft(&mut self, message: eraftpb::Message) {
        // An error means that the message came from an unknown peer or too late. Raft treats it
        // like a lost message.
        drop(self.raft.step(message));
    }

    /// Appends proposals from a follower to the log, if this node is the leader of `term` and has
    /// not received the same message before.
    fn handle_forward(
        &mut self,
        from: NodeId,
        (run_id, batch): (u64, u64),
        term: Term,
        mut commands: Vec<EncodedProposal>,
        effects: &mut Vec<Effect>,
    ) {
        // The core reads the role from the Raft library, because an earlier event of this call may
        // have ended the leadership.
        if !self.is_leader() || self.raft.raft.term != term.get() {
            return;
        }
        let outcome = self.received_forwards.outcome(term, run_id, batch).unwrap_or_else(|| {
            // All nodes must be able to decode the entries of the log, so invalid commands are
            // dropped here.
            commands.retain(|proposed| Proposal::decode(proposed.command.clone()).is_ok());
            let outcome = match self.append(&commands) {
                true => ForwardOutcome::Appended,
                false => ForwardOutcome::Refused,
            };
            self.received_forwards.store(run_id, batch, outcome);
            outcome
        });
        if outcome == ForwardOutcome::Refused {
            self.send(from, Message::ForwardRefused { run_id, batch }, effects);
        }
    }

    /// Appends the waiting proposals, or forwards them to the leader.
    pub(super) fn submit_proposals(&mut self, effects: &mut Vec<Effect>) {
        while self.proposals.has_waiting() {
            let term = self.leadership.term;
            let bytes_max = self.config.entry_bytes_max;
            match (self.leadership.role, self.leadership.leader) {
                (Role::Leader, _) => {
                    let proposals = self.proposals.take_for_append(term, bytes_max);
                    if !self.append(&proposals) {
                        self.proposals.return_to_waiting(&proposals);
                        return;
                    }
                }
                (_, Some(leader)) => {
                    let forward = self.proposals.take_for_forward(term, self.now, bytes_max);
                    self.send(leader, forward, effects);
                }
                (_, None) => return,
            }
        }
    }

    /// Starts a round of heartbeats, or sends a read request to the leader, for all waiting reads.
    pub(super) fn start_read_round(&mut self, effects: &mut Vec<Effect>) {
        if !self.reads.has_waiting() {
            return;
        }
        if self.leadership.role == Role::Leader {
            // A new leader does not know the commit index of its predecessor before it has
            // committed an entry itself (Raft §8). Until then the Raft library would ignore the
            // read.
            if self.raft.raft.commit_to_current_term()
                && let Some(context) = self.reads.start_round(self.now)
            {
                self.raft.read_index(context.to_le_bytes().to_vec());
            }
        } else if let Some(leader) = self.leadership.leader
            && let Some(context) = self.reads.start_round(self.now)
        {
            let run_id = self.config.run_id;
            self.send(leader, Message::ReadRequest { run_id, context }, effects);
        }
    }

    fn handle_fetched(&mut self, fetch: FetchId, entries: &[crate::Entry]) {
        let Some(contexts) = self.fetches.remove(&fetch) else { return };
        if entries.is_empty() {
            // The log on disk was trimmed. The Raft library repeats its request after the next
            // heartbeat response of the follower, and gets an error then.
            return;
        }
        let entries = entries.iter().map(crate::Entry::to_raft).collect();
        self.raft.mut_store().set_fetched(entries);
        for context in contexts {
            self.raft.on_entries_fetched(context);
        }
    }

    /// Handles the end of a read round: a quorum has responded to the heartbeats, or the leader to
    /// the read request.
    pub(super) fn confirm_reads(&mut self, context: u64, index: Index, effects: &mut Vec<Effect>) {
        for remote in self.reads.confirm(context, index) {
            let (run_id, context) = (remote.run_id, remote.context);
            self.send(remote.peer, Message::ReadResponse { run_id, context, index }, effects);
        }
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raft.raft.state == StateRole::Leader
    }

    /// Appends proposals to the log of the leader as one batch. Returns false if the log rejects
    /// it.
    fn append(&mut self, proposals: &[EncodedProposal]) -> bool {
        if proposals.is_empty() {
            return true;
        }
        if !self.is_leader() {
            // On a follower, the Raft library would forward the proposal without naming a term. A
            // later leader could then append it a second time.
            return false;
        }
        let bytes = proposals.iter().map(EncodedProposal::encoded_bytes).sum();
        let mut batch = BatchBuilder::new(self.membership.version(), self.time, bytes);
        for proposed in proposals {
            batch.push(proposed);
        }
        self.raft.propose(Vec::new(), batch.finish()).is_ok()
    }
}
