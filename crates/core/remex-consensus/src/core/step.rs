//! Handles the events of the consensus core: ticks, messages of peers, and requests of this node's clients.
//!
//! Raft's own messages go to the Raft library. Two protocols on top of it let every node serve clients:
//!
//! - A follower *forwards* proposals to the leader, which appends them ([`crate::proposals`]).
//! - A follower asks the leader which entry it must apply before a read ([`crate::reads`]).
//!
//! Their messages contain the run id of the follower. The follower numbers its forwards (`batch`) and its read requests
//! (`context`). These numbers begin again after a restart, so without the run id it could take a late response to its earlier run
//! for a current one.
//!
//! An event only queues a proposal or a read. After all events of a turn, [`Core::submit_proposals`] and
//! [`Core::start_read_round`] take all that wait, so that they share one log entry and one round of heartbeats.

use raft::StateRole;
use raft::eraftpb::{self, MessageType};
use remex_command::{EncodedProposal, Proposal};
use remex_model::{BatchBuilder, Index, NodeId, Term};

use super::Core;
use super::shortcuts::Announcement;
use super::validation::Validation;
use crate::proposals::Expired;
use crate::reads::FollowerRead;
use crate::received_forwards::ForwardOutcome;
use crate::{Effect, Event, FetchId, Message, RaftMessage, Role};

/// The content of a [`Message::Forward`].
struct Forward {
    run_id: u64,
    batch: u64,
    term: Term,
    commands: Vec<EncodedProposal>,
}

impl Core {
    pub(super) fn handle_event(&mut self, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Tick => self.tick(effects),
            Event::MissedTicks { ticks } => self.skip_ticks(ticks),
            Event::Message { from, message } => self.handle_message(from, message, effects),
            Event::Propose { sequence, command, ttl_ticks } => {
                self.proposals.add(sequence, command, self.now + ttl_ticks);
            }
            Event::Read { sequence, ttl_ticks } => self.reads.add(sequence, self.now + ttl_ticks),
            Event::Persisted { number } => self.handle_persisted(number, effects),
            Event::Fetched { fetch, entries } => self.handle_fetched(fetch, &entries),
            Event::PeerExited { peer } => self.handle_peer_exit(peer),
            Event::PartArrived { from } => self.handle_part(from),
            Event::Change { sequence, changes, force } => {
                if let Err(refusal) = self.handle_change(sequence, &changes, force) {
                    effects.push(Effect::ChangeRefused { sequence, refusal });
                }
            }
            Event::Transfer { to } => self.transfer_leadership(to),
            Event::Trimmed { first_index } => self.handle_trimmed(first_index, effects),
        }
    }

    /// Handles a pause of the node. Its ticks count for requests, but not for elections: messages of the leader may still be unread.
    fn skip_ticks(&mut self, ticks: u64) {
        self.now += ticks;
        // On a leader, this sends the heartbeats that are overdue.
        self.raft.ping();
    }

    /// Advances the clock of the core, and handles all timeouts.
    fn tick(&mut self, effects: &mut Vec<Effect>) {
        self.now += 1;
        self.active_peers.tick();
        self.record_end();
        self.slowness.leader_silent_ticks += 1;
        self.tick_election();
        if self.is_leader() {
            self.retry_snapshots();
            self.promote_learner();
            self.check_progress(effects);
        }
        for Expired { sequence, may_be_applied } in self.proposals.tick(self.now) {
            effects.push(Effect::ProposalExpired { sequence, sent: may_be_applied });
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
        let retry_ticks = self.config.retry_ticks;
        let are_short = self.peer(leader).has_protocol_0_6;
        for forward in
            self.proposals.retries(self.leadership.term, self.now, retry_ticks, are_short)
        {
            self.send(leader, forward, effects);
        }
        if let Some(context) = self.reads.retry(self.now, retry_ticks) {
            self.send(leader, self.read_request(leader, context), effects);
        }
    }

    fn handle_message(&mut self, from: NodeId, message: Message, effects: &mut Vec<Effect>) {
        match message {
            Message::Raft(message) => self.handle_raft_message(from, message, effects),
            Message::Forward { run_id, batch, term, commands } => {
                self.handle_forward(from, Forward { run_id, batch, term, commands }, effects);
            }
            Message::ForwardRefused { run_id, batch } => {
                if self.is_response_of_leader(from, run_id) {
                    self.proposals.refuse_forward(batch);
                }
            }
            Message::ReadRequest { run_id, context, term } => {
                self.handle_read_request(
                    FollowerRead { peer: from, run_id, context },
                    term,
                    effects,
                );
            }
            Message::ReadResponse { run_id, context, index } => {
                if self.is_response_of_leader(from, run_id) {
                    self.reads.confirm(context, index);
                }
            }
            Message::Synced { term, index } => {
                self.handle_announcement(from, Announcement { term, index })
            }
            Message::Busy { term } => self.handle_busy(from, term),
            Message::Receiving { bytes } => self.handle_receiving(from, bytes),
            Message::Resigned { term } => self.handle_resignation(from, term),
        }
    }

    /// Returns whether a response comes from the current leader, and belongs to this run. After a false refusal, this node
    /// would propose writes again that the leader has already appended. After a false confirmation, it would read old data.
    fn is_response_of_leader(&self, from: NodeId, run_id: u64) -> bool {
        run_id == self.config.run_id && self.leadership.leader == Some(from)
    }

    fn handle_raft_message(
        &mut self,
        from: NodeId,
        RaftMessage(message): RaftMessage,
        effects: &mut Vec<Effect>,
    ) {
        // `from` is the member at the other end of the connection. The library believes the ids in the message.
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
        // The modules `snapshot`, `flow_control` and `membership` add to the library's handling of some messages.
        match message.get_msg_type() {
            MessageType::MsgSnapshot => self.handle_snapshot_offer(from, message, effects),
            MessageType::MsgHeartbeat => self.handle_heartbeat(message),
            MessageType::MsgHeartbeatResponse => self.handle_heartbeat_response(message),
            MessageType::MsgAppendResponse => self.handle_append_response(from, message, effects),
            _ => self.step_raft(message),
        }
        if self.follows(from) {
            self.slowness.leader_silent_ticks = 0;
        }
    }

    fn handle_append_response(
        &mut self,
        from: NodeId,
        response: eraftpb::Message,
        effects: &mut Vec<Effect>,
    ) {
        self.end_empty_probe(&response);
        // A leader that is losing its vote must commit no more entries, and hands the leadership to a remaining voter.
        if self.is_leaving_leader() {
            return self.acknowledge_without_commit(from, response, effects);
        }
        let earlier_messages = self.raft.raft.msgs.len();
        self.step_raft(response);
        // After a commit, the library sends the new index to all followers, and each of them would respond.
        let mut new_messages = self.raft.raft.msgs.split_off(earlier_messages);
        new_messages.retain(|message| !self.repeats_announcement(message));
        self.raft.raft.msgs.append(&mut new_messages);
    }

    /// Passes a message to the Raft library.
    pub(super) fn step_raft(&mut self, message: eraftpb::Message) {
        // An error means that the message came from an unknown peer or too late. Raft treats it
        // like a lost message.
        drop(self.raft.step(message));
    }

    /// Appends proposals from a follower to the log, if this node is the leader of their term and has
    /// not received the same message before.
    fn handle_forward(&mut self, from: NodeId, forward: Forward, effects: &mut Vec<Effect>) {
        let Forward { run_id, batch, term, commands } = forward;
        // A refusal would be wrong here, because this node may have appended an earlier copy of the message. The follower
        // learns from the log of the next term whether its proposals were lost.
        if !self.leads_term(term.get()) {
            return;
        }
        if let Some(link) = self.link_to(from) {
            link.record_forward(run_id, batch);
        }
        // A copy of a message must get the same outcome as the original, on which the follower may already have acted.
        let outcome = match self.received_forwards.outcome(term, run_id, batch) {
            Some(earlier) => earlier,
            None => {
                let outcome = self.append_forwarded(commands);
                self.received_forwards.store(run_id, batch, outcome);
                outcome
            }
        };
        // A success needs no response, because the follower finds its proposals in the log.
        if outcome == ForwardOutcome::Refused {
            self.send(from, Message::ForwardRefused { run_id, batch }, effects);
        }
    }

    fn append_forwarded(&mut self, mut commands: Vec<EncodedProposal>) -> ForwardOutcome {
        // This is the short retry of a lost message. After the refusal, the follower sends its proposals under a new number.
        if commands.is_empty() {
            return ForwardOutcome::Refused;
        }
        // A committed entry that cannot be decoded would stop all nodes, so invalid commands are dropped here.
        commands.retain(|proposed| Proposal::decode(proposed.command.clone()).is_ok());
        if self.append(&commands) { ForwardOutcome::Appended } else { ForwardOutcome::Refused }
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
                        // The leader is transferring its leadership, or has too many uncommitted entries.
                        self.proposals.return_to_waiting(&proposals);
                        return;
                    }
                }
                (_, Some(leader)) => {
                    let forward = self.proposals.take_for_forward(term, self.now, bytes_max);
                    self.send(leader, forward, effects);
                }
                // The proposals wait until there is a leader, or until they time out.
                (_, None) => return,
            }
        }
    }

    /// Starts a round of heartbeats, or sends a read request to the leader, for all waiting reads.
    pub(super) fn start_read_round(&mut self, effects: &mut Vec<Effect>) {
        if !self.reads.has_waiting() {
            return;
        }
        let announced = self.last_announced();
        if self.leadership.role == Role::Leader {
            // A new leader does not know the commit index of its predecessor before it has
            // committed an entry itself (Raft §8). Until then the Raft library would ignore the
            // read.
            if !self.raft.raft.commit_to_current_term() {
                return;
            }
            let Some(context) = self.reads.start_round(self.now, announced) else { return };
            self.raft.read_index(context.to_le_bytes().to_vec());
        } else if let Some(leader) = self.leadership.leader {
            let Some(context) = self.reads.start_round(self.now, announced) else { return };
            self.send(leader, self.read_request(leader, context), effects);
        }
    }

    /// Passes entries that were read from the disk to the Raft library, which sends them to lagging followers.
    /// Here a context tells the library which follower waits, and is not the number of a read request.
    fn handle_fetched(&mut self, fetch: FetchId, entries: &[crate::Entry]) {
        let Some(contexts) = self.fetches.remove(&fetch) else { return };
        if entries.is_empty() {
            // The log on disk was trimmed. The Raft library repeats its request after the next
            // heartbeat response of the follower, and then learns that the entries are gone.
            return;
        }
        let entries = entries.iter().map(crate::Entry::to_raft).collect();
        self.raft.mut_store().set_fetched(entries);
        for context in contexts {
            self.raft.on_entries_fetched(context);
        }
    }

    /// Ends the confirmed rounds of reads whose index is committed, and responds to the followers in them.
    pub(super) fn finish_read_rounds(&mut self, effects: &mut Vec<Effect>) {
        while let Some(round) = self.reads.oldest_confirmed() {
            let index = self.read_index(round);
            if index > self.commit() {
                return;
            }
            for read in self.reads.finish_oldest(index) {
                self.respond_to_read(read, index, effects);
            }
        }
    }

    pub(super) fn respond_to_read(
        &self,
        read: FollowerRead,
        index: Index,
        effects: &mut Vec<Effect>,
    ) {
        let FollowerRead { peer, run_id, context } = read;
        self.send(peer, Message::ReadResponse { run_id, context, index }, effects);
    }

    /// Asks the Raft library for the role. `self.leadership` follows it only after all events of a turn, and an earlier
    /// event may have ended the leadership.
    pub(super) fn is_leader(&self) -> bool {
        self.raft.raft.state == StateRole::Leader
    }

    pub(super) fn leads_term(&self, term: u64) -> bool {
        self.is_leader() && self.raft.raft.term == term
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
        // The entry carries the time of the leader, so that all nodes end a lease at the same position in the log.
        let mut batch = BatchBuilder::new(self.membership.version(), self.time, bytes);
        for proposed in proposals {
            batch.push(proposed);
        }
        self.raft.propose(Vec::new(), batch.finish()).is_ok()
    }
}
