//! Membership changes.
//!
//! A change is a log entry. All nodes apply it at the same index by the same rule
//! ([`remex_model::Membership::after`]). Each node also checks that the Raft library gets the same
//! membership. An invalid change has no effect on any node.
//!
//! A change of the voters takes two log entries. The first one starts a joint membership, in which
//! a majority of the old voters and a majority of the new voters must agree. The second one ends it.
//!
//! # Why a change may take effect when it is applied
//!
//! In the Raft thesis, a membership change takes effect when its log entry is appended. Here it
//! takes effect when the entry is applied. This has one danger: a majority of the old voters may not
//! know that the joint membership is committed, and elect a second leader. `RethinkDB` lost data in
//! this way. Two rules prevent it:
//! 1. The leader proposes the second entry only after it has applied the first. Each message with
//!    the second entry contains the commit index of the first, and both are synced in one write. So
//!    a node with the second entry knows that the first is committed, even after a restart. It
//!    applies the first entry before it starts an election.
//! 2. A majority of the old voters has the second entry once it is committed. So the old voters
//!    never elect a node without the second entry.
//!
//! # Why the remaining voters can elect a leader
//!
//! A removed node exits as soon as it knows that the joint membership has ended. The remaining
//! voters must then be able to elect a leader without the removed node, even after a crash of all
//! nodes. For example, one of two voters is removed, and the other voter restarts without knowing
//! it. Then the restarted voter would wait forever for the vote of the removed node.
//!
//! Before a node applies the entry that ends a joint membership, it syncs the commit index of this
//! entry. Until then, it does not report the commit to other nodes ([`PendingLeave`]).
//!
//! A leader that loses its vote commits no more entries. It sends all entries to a remaining voter
//! and transfers its leadership to this voter ([`Core::acknowledge_without_commit`]). The new
//! leader completes the change.

use std::sync::Arc;

use raft::ProgressState;
use raft::eraftpb::{self, MessageType};
use remex_model::{Member, MemberChange, MembershipChange, NodeId, ProposalId, VotingRole};

use super::Core;
use crate::conf::{conf_change, is_same_membership};
use crate::entry::payload;
use crate::{ChangeRefusal, CoreBug, Effect, EntryKind};

/// The leader promotes a learner that lacks at most this many committed entries.
const PROMOTE_LAG_ENTRIES: u64 = 16;

/// The id of changes that the leader proposes itself, without a client.
const NO_CLIENT: ProposalId = ProposalId::new(0, 0);

/// Committed entries that wait for a write. The first one leaves a joint membership. It is applied
/// after the commit index is synced.
#[derive(Debug, Default)]
pub(super) struct PendingLeave {
    pub(super) entries: Vec<eraftpb::Entry>,
    /// The entries are applied after the write with this number is synced.
    pub(super) write_number: u64,
    /// The commit index that was synced when this run started.
    pub(super) initial_commit: u64,
}

/// Returns whether an entry leaves a joint membership. False for an entry that cannot be decoded.
pub(super) fn is_leave_entry(entry: &eraftpb::Entry) -> bool {
    EntryKind::of_raft(entry) == EntryKind::Membership
        && MembershipChange::decode(payload(entry).clone())
            .is_ok_and(|change| change.changes.is_empty())
}

impl Core {
    /// Proposes a change for a client.
    pub(super) fn handle_change(
        &mut self,
        sequence: u64,
        changes: &[MemberChange],
        force: bool,
    ) -> Result<(), ChangeRefusal> {
        if !self.is_leader() {
            return Err(ChangeRefusal::NotLeader);
        }
        if self.is_changing() || self.raft.raft.lead_transferee.is_some() {
            return Err(ChangeRefusal::InProgress);
        }
        if let Some(id) = changes.iter().find_map(|change| self.find_outdated_update(change))
            && self.config.bug != Some(CoreBug::OutdatedUpdateAccepted)
        {
            return Err(ChangeRefusal::Outdated(id));
        }
        let id = ProposalId::new(self.config.run_id, sequence);
        self.propose_change(id, changes, force)
    }

    /// Returns the member if an update changes both its addresses and its `promote`. No request
    /// changes both, so one of them has changed since the update was prepared. A pending member has
    /// no node that reports its address, so an operator can change both.
    fn find_outdated_update(&self, change: &MemberChange) -> Option<NodeId> {
        let MemberChange::Update(new) = change else { return None };
        let (known, _) = self.membership.get(new.id)?;
        let moved = Member { promote: known.promote, ..new.clone() } != *known;
        (!known.is_pending() && moved && new.promote != known.promote).then_some(new.id)
    }

    /// Returns whether a membership change is in progress. An uncommitted change in the log counts
    /// too.
    pub(super) fn is_changing(&self) -> bool {
        self.membership.is_joint() || self.raft.raft.has_pending_conf()
    }

    fn propose_change(
        &mut self,
        id: ProposalId,
        changes: &[MemberChange],
        force: bool,
    ) -> Result<(), ChangeRefusal> {
        assert!(self.is_leader(), "only the leader proposes membership changes");
        assert!(!self.raft.raft.has_pending_conf(), "the leader proposes one change at a time");
        let after = self.membership.after(changes)?;
        if !force && after.is_joint() {
            if !after.get(self.id()).is_some_and(|(_, role)| role.is_voter()) {
                return Err(ChangeRefusal::IsLeader);
            }
            let quorum = after.quorum(|id| self.is_active(id));
            if quorum.is_lost() {
                return Err(ChangeRefusal::would_lose(quorum));
            }
        }
        let context = MembershipChange { id, changes: changes.to_vec() }.encode();
        let change = conf_change(&self.membership, &after);
        let pending = self.raft.raft.pending_conf_index;
        self.raft.propose_conf_change(context, change).map_err(|_dropped| {
            // The Raft library marks a membership change as pending even if it rejects the change.
            // Restore the previous index, or the rejected change would block later changes.
            self.raft.raft.pending_conf_index = pending;
            ChangeRefusal::Busy
        })
    }

    /// Returns whether this node has heard from a member recently.
    pub(super) fn is_active(&self, id: NodeId) -> bool {
        id == self.id() || self.active_peers.is_active(id)
    }

    /// Proposes to leave a joint membership. Each leader does this, even if its predecessor started
    /// the change. A leader that loses its vote transfers its leadership instead.
    pub(super) fn leave_joint_membership(&mut self) {
        if !self.is_leader() || !self.membership.is_joint() {
            return;
        }
        if self.membership.get(self.id()).is_some_and(|(_, role)| role.is_voter()) {
            if !self.raft.raft.has_pending_conf() {
                // If the leader cannot append the proposal now, the next call of `Core::handle`
                // proposes the change again.
                drop(self.propose_change(NO_CLIENT, &[], true));
            }
        } else if self.raft.raft.lead_transferee.is_none() {
            self.transfer_leadership(None);
        }
    }

    /// Returns whether this node is the leader and loses its vote when the joint membership ends.
    pub(super) fn is_leaving_leader(&self) -> bool {
        let loses_vote = |(_, role): (_, VotingRole)| role.was_voter() && !role.is_voter();
        self.is_leader() && self.membership.get(self.id()).is_some_and(loses_vote)
    }

    /// Handles an acknowledgement on a leader that is losing its vote and must not commit more
    /// entries. So the Raft library sees only acknowledgements of committed entries. When the
    /// chosen successor has all entries, the leader asks it to start an election.
    pub(super) fn acknowledge_without_commit(
        &mut self,
        from: NodeId,
        mut message: eraftpb::Message,
        effects: &mut Vec<Effect>,
    ) {
        if message.reject || message.term != self.raft.raft.term {
            // A message of a later term ends the leadership of this node.
            self.step_raft(message);
            return;
        }
        let log = &self.raft.raft.raft_log;
        let (acknowledged, last) = (message.index, log.last_index());
        message.index = acknowledged.min(log.committed);
        self.step_raft(message);
        self.send_next_entries(from, acknowledged, last);
        if acknowledged == last && self.raft.raft.lead_transferee == Some(from.get()) {
            let lead = eraftpb::Message {
                msg_type: MessageType::MsgTimeoutNow,
                from: self.id().get(),
                to: from.get(),
                term: self.raft.raft.term,
                ..eraftpb::Message::default()
            };
            self.send_raft(lead, effects);
        }
    }

    /// Sends the log entries after `acknowledged` to the member `to`. A leader that is losing its
    /// vote hides acknowledgements of uncommitted entries from the Raft library. So the library
    /// does not send the next entries itself.
    fn send_next_entries(&mut self, to: NodeId, acknowledged: u64, last: u64) {
        let raft = &mut self.raft.raft;
        let Some(progress) = raft.mut_prs().get_mut(to.get()) else { return };
        match progress.state {
            ProgressState::Snapshot => return,
            ProgressState::Probe => progress.become_replicate(),
            ProgressState::Replicate => {}
        }
        progress.ins.free_to(acknowledged);
        progress.next_idx = progress.next_idx.max(acknowledged + 1);
        if progress.next_idx <= last {
            raft.send_append(to.get());
        }
    }

    /// Promotes a learner that has caught up to a voter, one at a time.
    pub(super) fn promote_learner(&mut self) {
        if self.is_changing() {
            return;
        }
        let log = &self.raft.raft.raft_log;
        let (commit, first_index) = (log.committed, log.first_index());
        let ready = self.membership.members().find_map(|(member, role)| {
            if !(member.promote && role == VotingRole::Learner && self.is_active(member.id)) {
                return None;
            }
            let progress = self.raft.raft.prs().get(member.id.get())?;
            let near = progress.matched + PROMOTE_LAG_ENTRIES >= commit;
            let served = progress.matched + 1 >= first_index;
            // In an idle cluster, a learner whose disk hangs is near, but lacks the change that allows its
            // promotion.
            let has_last_change = progress.matched >= self.raft.raft.pending_conf_index;
            let fits =
                near && served && has_last_change && progress.state != ProgressState::Snapshot;
            fits.then_some(member.id)
        });
        if let Some(id) = ready {
            // If the leader cannot promote the learner now, the next tick tries again.
            drop(self.propose_change(NO_CLIENT, &[MemberChange::Promote(id)], false));
        }
    }

    /// Applies a membership change. Returns whether it removed this node.
    pub(super) fn apply_change(
        &mut self,
        entry: &eraftpb::Entry,
        effects: &mut Vec<Effect>,
    ) -> bool {
        self.try_apply_change(entry).unwrap_or_else(|reason| {
            let reason =
                format!("cannot apply the membership change in entry {}: {reason}", entry.index);
            effects.push(Effect::Fatal { reason });
            false
        })
    }

    fn try_apply_change(&mut self, entry: &eraftpb::Entry) -> Result<bool, String> {
        let change = MembershipChange::decode(payload(entry).clone());
        let change = change.map_err(|error| error.to_string())?;
        // An invalid change is invalid on all nodes. The state machine reports the error to the
        // client.
        let Ok(after) = self.membership.after(&change.changes) else { return Ok(false) };
        let found = self
            .raft
            .apply_conf_change(&conf_change(&self.membership, &after))
            .map_err(|error| error.to_string())?;
        if !is_same_membership(found, &after) {
            return Err(format!("the membership in the Raft library differs from {after:?}"));
        }
        let me = self.id();
        let removed = self.membership.get(me).is_some() && after.get(me).is_none();
        self.membership = Arc::new(after);
        debug_assert!(!self.is_leader() || self.raft.raft.promotable(), "a leader is a voter");
        Ok(removed)
    }
}
