//! Carries out the work that the Raft library returns as `Ready`.
//!
//! The library does no I/O. It collects what must happen in a numbered `Ready`: messages to send, committed entries to apply,
//! and entries and a *hard state* (term, vote and commit index) to write. This module turns each into [`Effect`]s, and does
//! not wait for the disk: the host reports a finished write later, by the number of its `Ready`.
//!
//! What may happen before that write is synced?
//!
//! - A leader sends its entries at once, so that all disks sync at the same time (Raft thesis §10.2.1).
//! - A vote or an acknowledgement is a promise that must survive a crash. Such messages are *held* until the write of their
//!   `Ready`, and all earlier writes, are synced.
//! - Committed entries need not wait, because the library returns only those that this node has synced. The exception
//!   is the entry that *leaves* a joint membership: it waits until its commit index is synced, and so do all later entries.
//!   A removed member exits when it learns of that entry. A voter that forgot the commit in a crash could then wait forever for
//!   the vote of that member.
//!
//! A membership is *joint* during a change of the voters, when both the old and the new voters must reach a majority. The *host* is
//! the node or the simulator, which does the I/O.

use raft::Ready;
use raft::eraftpb::{self, MessageType};
use remex_model::{Batch, Index, NodeId, Term};

use super::membership::is_leave_entry;
use super::{Core, HeldMessages};
use crate::reads::round_of;
use crate::tail::EntriesRequest;
use crate::{Effect, Entry, EntryKind, FetchId, HardState, Message, RaftMessage};

/// Limit for one request for older entries, in bytes. New entries wait while the log reads them.
const FETCH_BYTES: usize = 256 * 1024;

impl Core {
    /// Carries out the work of the Raft library, until no work is left.
    pub(super) fn process_ready(&mut self, effects: &mut Vec<Effect>) {
        while self.raft.has_ready() {
            let ready = self.raft.ready();
            self.carry_out_ready(ready, effects);
            self.note_leadership(effects);
        }
        // Entries may be left from the last slice.
        self.apply(Vec::new(), effects);
        self.request_entries(effects);
        self.finish_read_rounds(effects);
        // This comes last, because the entries that were just applied may be those for which reads wait.
        let sequences = self.reads.take_ready(self.applied);
        if !sequences.is_empty() {
            effects.push(Effect::ReadReady { sequences });
        }
    }

    /// Carries out one `Ready`: first the messages of a leader, then committed entries, then the write.
    fn carry_out_ready(&mut self, mut ready: Ready, effects: &mut Vec<Effect>) {
        let number = ready.number();
        // Only a leader has messages that need not wait for the write.
        let mut messages = ready.take_messages();
        let leave_position = self.position_of_leave(ready.committed_entries());
        // These messages contain the commit index. A removed member exits when it sees that the joint membership has ended,
        // so it must not learn that before this node has synced it.
        let waits_for_leave = leave_position.is_some() || !self.pending_leave.entries.is_empty();
        if !waits_for_leave && !self.leads_unsynced_term(&ready) {
            for message in std::mem::take(&mut messages) {
                self.send_raft(message, effects);
            }
        }
        // A read state reports that a quorum has confirmed a round of reads. Its context is the number of the round.
        for state in ready.take_read_states() {
            if let Some(round) = round_of(&state.request_ctx) {
                self.reads.confirm(round, Index(state.index));
            }
        }
        let committed = ready.take_committed_entries();
        self.apply_or_hold(committed, leave_position, number, effects);

        // The library asks for no sync if only the commit index has changed, but the entry that leaves needs one.
        let must_sync = ready.must_sync() || leave_position.is_some();
        let entries = ready.take_entries();
        messages.extend(ready.take_persisted_messages());
        let hard_state = ready.hs().cloned();
        assert!(
            entries.first().is_none_or(|first| first.index > self.latest_hard_state.commit),
            "a committed entry is never replaced"
        );
        // The library may read the new entries from its store in memory before they are on disk.
        self.raft.mut_store().append(&entries);
        self.raft.advance_append_async(ready);
        let hard_state = self.note_hard_state(hard_state, number, must_sync);

        self.send_heartbeat_responses(&mut messages, effects);
        if must_sync {
            let entries = entries.into_iter().map(Entry::from_raft).collect();
            effects.push(Effect::Persist { number, hard_state, entries });
        }
        self.hold_messages(HeldMessages { number, written: must_sync, since: self.now, messages });
        // No write has ended here, so this sends the messages only if they wait for none.
        self.release_messages(0, effects);
    }

    /// Stores messages until their own write and all earlier ones are synced.
    ///
    /// `written` is false if their `Ready` has no write, so that they wait only for the earlier ones.
    fn hold_messages(&mut self, mut held: HeldMessages) {
        assert!(
            self.held.back().is_none_or(|last| last.number < held.number),
            "messages wait in the order of their writes"
        );
        // While the disk of this node hangs, the leader repeats its messages, and each causes a response without a write.
        // Merging these, and storing equal responses once, keeps the queue from growing.
        if !held.written
            && let Some(mut last) = self.held.pop_back_if(|last| !last.written)
        {
            held.messages.retain(|message| !last.messages.contains(message));
            last.messages.append(&mut held.messages);
            held.messages = last.messages;
        }
        self.held.push_back(held);
    }

    /// Sends the held messages in their order, up to the first ones that wait for a later write than `synced`.
    fn release_messages(&mut self, synced: u64, effects: &mut Vec<Effect>) {
        let is_due = |held: &mut HeldMessages| !held.written || held.number <= synced;
        while let Some(held) = self.held.pop_front_if(is_due) {
            // From now on, the entries of this write count for the quorum, and can be applied.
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
        self.has_unsynced_vote() || ready.hs().is_some_and(|state| self.changes_vote(state))
    }

    /// Returns whether a write with a new term or vote is in progress. `unsynced_vote` is its number, or 0 once it is synced.
    fn has_unsynced_vote(&self) -> bool {
        self.unsynced_vote != 0
    }

    /// Returns whether a hard state has another term or vote than the last written one.
    fn changes_vote(&self, state: &eraftpb::HardState) -> bool {
        let written = &self.written_hard_state;
        state.term != written.term || state.vote != written.vote
    }

    /// Stores the latest hard state, and returns it if it must be written now. A new commit index
    /// alone causes no write: if it is too low after a crash, the node learns it from the leader again.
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
            if must_sync && self.changes_vote(&state) {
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
        if self.has_unsynced_vote() {
            // The term itself is not synced yet.
            return;
        }
        let is_response = |message: &mut eraftpb::Message| {
            message.get_msg_type() == MessageType::MsgHeartbeatResponse
        };
        for mut message in messages.extract_if(.., is_response) {
            self.follower_state().write_to(&mut message);
            self.send_raft(message, effects);
        }
    }

    /// Handles the end of a write: sends the messages and applies the entries that waited for it.
    pub(super) fn handle_persisted(&mut self, number: u64, effects: &mut Vec<Effect>) {
        self.slowness.synced_at = self.now;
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
    /// known to be committed when this run started, because their commit index came from the disk.
    fn position_of_leave(&self, committed: &[eraftpb::Entry]) -> Option<usize> {
        committed.iter().position(|entry| {
            entry.index > self.pending_leave.initial_commit && is_leave_entry(entry)
        })
    }

    /// Applies committed entries. An entry that leaves a joint membership waits until its commit
    /// index is synced, and so do all later entries. The module comment explains why.
    fn apply_or_hold(
        &mut self,
        mut committed: Vec<eraftpb::Entry>,
        leave_position: Option<usize>,
        number: u64,
        effects: &mut Vec<Effect>,
    ) {
        if !self.pending_leave.entries.is_empty() {
            // Entries are applied in order, so none may pass those that already wait.
            self.pending_leave.entries.append(&mut committed);
        } else if let Some(at) = leave_position {
            self.pending_leave.entries = committed.split_off(at);
        }
        if leave_position.is_some() {
            self.pending_leave.write_number = number;
        }
        self.apply(committed, effects);
    }

    pub(super) fn send_raft(&mut self, mut message: eraftpb::Message, effects: &mut Vec<Effect>) {
        if !message.entries.is_empty() {
            self.limit_append(&mut message);
        }
        self.send(NodeId(message.to), Message::Raft(RaftMessage(message)), effects);
    }

    /// Queues committed entries, and passes the current slice to the state machine. Updates the proposals and the membership of the core.
    fn apply(&mut self, committed: Vec<eraftpb::Entry>, effects: &mut Vec<Effect>) {
        self.apply_queue.extend(committed);
        let committed = self.apply_queue.take();
        let Some(&eraftpb::Entry { index: last, .. }) = committed.last() else { return };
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
        // The removal ends the replica, so it follows the entries.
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

    /// Requests entries for lagging followers from the disk, because they are no longer in memory.
    fn request_entries(&mut self, effects: &mut Vec<Effect>) {
        for EntriesRequest { low, high, context } in self.raft.mut_store().take_requests() {
            // Followers that need the same first entry share one read. A context tells the library which one waits.
            let fetch = FetchId(low);
            let contexts = self.fetches.entry(fetch).or_default();
            if contexts.is_empty() {
                effects.push(Effect::Fetch {
                    fetch,
                    from: Index(low),
                    to: Index(high),
                    bytes_max: FETCH_BYTES,
                });
            }
            // While the disk hangs, the Raft library requests the same log entries again and again.
            // So the list keeps at most as many contexts as there are members.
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
