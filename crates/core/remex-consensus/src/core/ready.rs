//! Carries out the work that the Raft library returns as `Ready`.

use raft::Ready;
use raft::eraftpb::{self, MessageType};
use remex_model::{Batch, Index, NodeId, Term};

use super::membership::is_leave_entry;
use super::{Core, HeldMessages};
use crate::tail::EntriesRequest;
use crate::{Effect, Entry, EntryKind, FetchId, HardState, Message, RaftMessage};

/// Limit for one request for older entries, in bytes.
const FETCH_BYTES: usize = 1024 * 1024;

/// A longer message has a single large entry.
const LARGE_ENTRY_BYTES: usize = 1024 * 1024;

/// Limit for the large entries that a follower has not acknowledged. They fit into the queue of its connection.
const LARGE_INFLIGHT_BYTES_MAX: usize = 24 * 1024 * 1024;

impl Core {
    /// Carries out the work of the Raft library, until no work is left.
    pub(super) fn process_ready(&mut self, effects: &mut Vec<Effect>) {
        while self.raft.has_ready() {
            let ready = self.raft.ready();
            self.carry_out_ready(ready, effects);
            self.note_leadership(effects);
        }
        self.request_entries(effects);
        let ready = self.reads.take_ready(self.applied);
        if !ready.is_empty() {
            effects.push(Effect::ReadReady { sequences: ready });
        }
    }

    /// Carries out one `Ready`: first the messages of a leader, then committed entries, then
    /// writes. The Raft library returns committed entries only after they are synced, so they
    /// are applied without waiting. Only an entry that leaves a joint membership, and all later
    /// entries, wait until its commit index is synced.
    fn carry_out_ready(&mut self, mut ready: Ready, effects: &mut Vec<Effect>) {
        let mut messages = ready.take_messages();
        let leave_position = self.position_of_leave(ready.committed_entries());
        if !self.leads_unsynced_term(&ready)
            && leave_position.is_none()
            && self.pending_leave.entries.is_empty()
        {
            for message in std::mem::take(&mut messages) {
                self.send_raft(message, effects);
            }
        }
        for state in ready.take_read_states() {
            if let Ok(context) = <[u8; 8]>::try_from(state.request_ctx.as_slice()) {
                self.confirm_reads(u64::from_le_bytes(context), Index(state.index), effects);
            }
        }
        let number = ready.number();
        let committed = ready.take_committed_entries();
        self.apply_or_hold(committed, leave_position, number, effects);
        let must_sync = ready.must_sync() || leave_position.is_some();
        let entries = ready.take_entries();
        messages.extend(ready.take_persisted_messages());
        let hard_state = ready.hs().cloned();
        assert!(
            entries.first().is_none_or(|first| first.index > self.latest_hard_state.commit),
            "a committed entry is never replaced"
        );
        self.raft.mut_store().append(&entries);
        self.raft.advance_append_async(ready);
        let hard_state = self.note_hard_state(hard_state, number, must_sync);

        self.send_heartbeat_responses(&mut messages, effects);
        if must_sync {
            let entries = entries.into_iter().map(Entry::from_raft).collect();
            effects.push(Effect::Persist { number, hard_state, entries });
        }
        self.hold_messages(HeldMessages { number, written: must_sync, since: self.now, messages });
        self.release_messages(0, effects);
    }

    /// Stores messages until all earlier writes are synced. The leader repeats its messages while
    /// the disk of this node hangs, so equal responses are stored only once.
    fn hold_messages(&mut self, mut held: HeldMessages) {
        assert!(
            self.held.back().is_none_or(|last| last.number < held.number),
            "messages wait in the order of their writes"
        );
        if !held.written
            && let Some(mut last) = self.held.pop_back_if(|last| !last.written)
        {
            held.messages.retain(|message| !last.messages.contains(message));
            last.messages.append(&mut held.messages);
            held.messages = last.messages;
        }
        self.held.push_back(held);
    }

    /// Sends the messages that wait for writes up to `synced`.
    fn release_messages(&mut self, synced: u64, effects: &mut Vec<Effect>) {
        let is_due = |held: &mut HeldMessages| !held.written || held.number <= synced;
        while let Some(held) = self.held.pop_front_if(is_due) {
            self.raft.on_persist_ready(held.number);
            for message in held.messages {
                self.send_raft(message, effects);
            }
        }
    }

    /// Returns whether this node is the leader of a term that it has not synced. This happens only
    /// to the only voter, which needs no other votes. Its messages must wait. After a crash it
    /// could become the leader of the same term again, and create other entries than those it had
    /// sent to learners.
    fn leads_unsynced_term(&self, ready: &Ready) -> bool {
        let written = &self.written_hard_state;
        let votes =
            |state: &eraftpb::HardState| (state.term, state.vote) != (written.term, written.vote);
        self.unsynced_vote != 0 || ready.hs().is_some_and(votes)
    }

    /// Stores the latest hard state, and returns it if it must be written now. A new commit index
    /// alone causes no write, because it may be too low after a crash.
    fn note_hard_state(
        &mut self,
        changed: Option<eraftpb::HardState>,
        number: u64,
        must_sync: bool,
    ) -> Option<HardState> {
        if let Some(state) = changed {
            assert_follows(&self.latest_hard_state, &state);
            assert!(
                state.commit <= self.last_index().get(),
                "only entries of the log are committed"
            );
            let written = &self.written_hard_state;
            if must_sync && (state.term, state.vote) != (written.term, written.vote) {
                self.unsynced_vote = number;
            }
            self.latest_hard_state = state;
        }
        if !must_sync || self.latest_hard_state == self.written_hard_state {
            return None;
        }
        self.written_hard_state = self.latest_hard_state.clone();
        Some(HardState::from_raft(&self.latest_hard_state))
    }

    /// Sends the heartbeat responses of a follower. They acknowledge only the term, so they do not
    /// wait for entries that are being synced. The other messages stay in `messages`.
    fn send_heartbeat_responses(
        &mut self,
        messages: &mut Vec<eraftpb::Message>,
        effects: &mut Vec<Effect>,
    ) {
        let is_response = |message: &mut eraftpb::Message| {
            message.get_msg_type() == MessageType::MsgHeartbeatResponse
        };
        if self.unsynced_vote == 0 {
            for message in messages.extract_if(.., is_response) {
                self.send_raft(message, effects);
            }
        }
    }

    /// Handles the end of a write: sends the messages and applies the entries that waited for it.
    pub(super) fn handle_persisted(&mut self, number: u64, effects: &mut Vec<Effect>) {
        if self.unsynced_vote <= number {
            self.unsynced_vote = 0;
        }
        self.release_messages(number, effects);
        if self.pending_leave.write_number <= number {
            let released = std::mem::take(&mut self.pending_leave.entries);
            self.apply(released, effects);
        }
    }

    /// Returns the position of the entry that leaves a joint membership. Ignores entries that were
    /// known to be committed when this run started.
    fn position_of_leave(&self, committed: &[eraftpb::Entry]) -> Option<usize> {
        committed.iter().position(|entry| {
            entry.index > self.pending_leave.initial_commit && is_leave_entry(entry)
        })
    }

    /// Applies committed entries. An entry that leaves a joint membership waits until its commit
    /// index is synced, and so do all later entries. The module `membership` explains why.
    fn apply_or_hold(
        &mut self,
        mut committed: Vec<eraftpb::Entry>,
        leave_position: Option<usize>,
        number: u64,
        effects: &mut Vec<Effect>,
    ) {
        if !self.pending_leave.entries.is_empty() {
            self.pending_leave.entries.append(&mut committed);
        } else if let Some(at) = leave_position {
            self.pending_leave.entries = committed.split_off(at);
        }
        if leave_position.is_some() {
            self.pending_leave.write_number = number;
        }
        self.apply(committed, effects);
    }

    pub(super) fn send_raft(&mut self, message: eraftpb::Message, effects: &mut Vec<Effect>) {
        if !message.entries.is_empty() {
            self.limit_inflight_messages(&message);
        }
        self.send(NodeId(message.to), Message::Raft(RaftMessage(message)), effects);
    }

    /// The Raft library counts unacknowledged messages, but not their bytes. One large entry can exceed the limit of a message,
    /// so its follower gets fewer messages at a time.
    fn limit_inflight_messages(&mut self, message: &eraftpb::Message) {
        let bytes: usize = message.entries.iter().map(|entry| entry.data.len()).sum();
        let mut count_max = self.config.inflight_messages_max;
        if bytes > LARGE_ENTRY_BYTES {
            count_max = count_max.min((LARGE_INFLIGHT_BYTES_MAX / bytes).max(1));
        }
        self.raft.raft.adjust_max_inflight_msgs(message.to, count_max);
    }

    fn apply(&mut self, committed: Vec<eraftpb::Entry>, effects: &mut Vec<Effect>) {
        let Some(last) = committed.last().map(|entry| entry.index) else { return };
        let log = &self.raft.raft.raft_log;
        assert_eq!(
            last,
            self.applied.get() + committed.len() as u64,
            "entries are applied once and without gaps"
        );
        assert!(last <= log.committed, "only committed entries are applied");
        assert!(last <= log.persisted, "only synced entries are applied");
        let mut removed = false;
        for entry in &committed {
            self.proposals.start_term(Term(entry.term));
            match EntryKind::of_raft(entry) {
                EntryKind::Data => self.resolve_proposals(entry),
                EntryKind::Membership => removed |= self.apply_change(entry, effects),
            }
        }
        let entries = committed.into_iter().map(Entry::from_raft).collect();
        effects.push(Effect::Apply { entries });
        if removed {
            effects.push(Effect::Removed);
        }
        self.applied = Index(last);
        self.raft.advance_apply_to(last);
        self.raft.mut_store().applied(last);
    }

    /// Removes the proposals in an entry from the list of unresolved ones. If the batch cannot be decoded,
    /// the state machine reports the error.
    fn resolve_proposals(&mut self, entry: &eraftpb::Entry) {
        if !entry.data.is_empty() {
            Batch::visit_ids(entry.data.clone(), |id| self.proposals.resolve(id)).ok();
        }
    }

    /// Requests older entries that the Raft library needs for lagging followers. Several followers
    /// can share one request.
    fn request_entries(&mut self, effects: &mut Vec<Effect>) {
        for EntriesRequest { low, high, context } in self.raft.mut_store().take_requests() {
            let (fetch, from, to) = (FetchId(low), Index(low), Index(high));
            let contexts = self.fetches.entry(fetch).or_default();
            if contexts.is_empty() {
                effects.push(Effect::Fetch { fetch, from, to, bytes_max: FETCH_BYTES });
            }
            // While the disk hangs, the Raft library requests the same log entries again and again.
            // Requests beyond the number of members are ignored.
            if contexts.len() < self.membership.len() {
                contexts.push(context);
            }
        }
    }
}

/// Asserts that Raft allows the step from one hard state to the next (Raft §5.1 to §5.3).
fn assert_follows(old: &eraftpb::HardState, new: &eraftpb::HardState) {
    assert!(new.term >= old.term, "the term never decreases");
    assert!(
        new.term > old.term || old.vote == 0 || new.vote == old.vote,
        "a node votes at most once in a term"
    );
    assert!(new.commit >= old.commit, "the commit index never decreases");
}
