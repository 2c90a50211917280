//! Tells a slow leader from a useless one. An election helps only if another voter can do better.
//!
//! | observation | result |
//! |---|---|
//! | The leader waits for its disk, and sends [`Message::Busy`]. | The followers start no election for a limited time. |
//! | The followers wait for their disks. | The leader stays. |
//! | A long message is still arriving ([`Message::Receiving`]). | The leader stays, even if its heartbeats are late. |
//! | The log of the leader syncs nothing, while that of a voter does. | The leader hands over to this voter. |
//! | Heartbeats reach a quorum, but entries do not ([`crate::links`]). | The leader resigns. |
//!
//! These rules only decide when an election starts. No read or write relies on them.

use std::collections::BTreeMap;

use raft::ProgressState;
use remex_model::{Index, NodeId, Term};

use super::Core;
use crate::links::{FollowerState, Link};
use crate::{Effect, Message};

/// Election timeouts for which a leader that has resigned is no candidate. It has the longest log, so it would win again.
const ABSTAIN_TIMEOUTS: u64 = 4;

#[derive(Debug, Default)]
pub(super) struct Slowness {
    /// On a leader: the links to the members in this term.
    pub(super) links: BTreeMap<NodeId, Link>,
    /// Ticks since the last Raft message of the leader. Ticks that this node has missed do not count. So an entry that keeps
    /// all members busy causes no election, however long it takes.
    pub(super) leader_silent_ticks: u64,
    /// The tick in which the last write of the log has ended.
    pub(super) synced_at: u64,
    /// On a follower: up to this tick, a long forwarded message counts as still arriving.
    forwards_until: u64,
    abstains_until: u64,
    resignation: Option<(NodeId, Term)>,
}

impl Core {
    /// Returns the last leader that has resigned because entries did not arrive, and its term.
    pub fn resignation(&self) -> Option<(NodeId, Term)> {
        self.slowness.resignation
    }

    /// Handles the sign of life of a member that waits for its disk.
    pub(super) fn handle_busy(&mut self, from: NodeId, term: Term) {
        if term.get() != self.raft.raft.term {
            return;
        }
        if self.is_leader() {
            self.count_for_quorum(from);
            return;
        }
        let ticks_max = self.timeouts_to_ticks(self.config.hung_disk_timeouts);
        if self.follows(from) && self.slowness.leader_silent_ticks < ticks_max {
            self.raft.raft.election_elapsed = 0;
        }
    }

    /// The Raft library ends the leadership unless a quorum is counted in each election timeout.
    fn count_for_quorum(&mut self, member: NodeId) {
        if let Some(progress) = self.raft.raft.mut_prs().get_mut(member.get()) {
            progress.recent_active = true;
        }
    }

    /// Takes the bytes of the leader as a sign of life. In the queue of a router, its heartbeats wait behind them.
    pub(super) fn handle_part(&mut self, from: NodeId) {
        if self.follows(from) {
            self.raft.raft.election_elapsed = 0;
        }
    }

    /// Handles the report that a long message of this node is still arriving.
    pub(super) fn handle_receiving(&mut self, from: NodeId, bytes: u64) {
        if self.follows(from) {
            self.slowness.forwards_until = self.now + self.timeouts_to_ticks(1);
        } else if let Some(link) = self.link_to(from) {
            link.record_part(bytes);
            self.count_for_quorum(from);
        }
    }

    pub(super) fn handle_resignation(&mut self, from: NodeId, term: Term) {
        if self.follows(from) && term.get() == self.raft.raft.term {
            self.slowness.resignation = Some((from, term));
            // As after an exit, the next election need not wait for a timeout.
            self.handle_peer_exit(from);
        }
    }

    /// Returns whether this node leaves the current election to the other voters.
    pub(super) fn abstains(&self) -> bool {
        self.now < self.slowness.abstains_until && self.raft.raft.leader_id == 0
    }

    /// Returns what this node adds to its heartbeat responses.
    pub(super) fn follower_state(&self) -> FollowerState {
        let is_arriving = self.now < self.slowness.forwards_until;
        let forwarded_batch = match is_arriving {
            true => 0,
            false => self.proposals.last_forward(Term(self.raft.raft.term)),
        };
        FollowerState {
            has_synced_all: self.held.is_empty(),
            forwarded_batch,
            run_id: self.config.run_id,
            synced: Some(Index(self.raft.raft.raft_log.persisted)),
        }
    }

    /// Returns the link to a member, if this node is the leader.
    pub(super) fn link_to(&mut self, member: NodeId) -> Option<&mut Link> {
        if !self.is_leader() || self.membership.get(member).is_none() {
            return None;
        }
        Some(self.slowness.links.entry(member).or_default())
    }

    pub(super) fn has_stalled_link(&self, member: NodeId) -> bool {
        let Some(link) = self.slowness.links.get(&member) else { return false };
        let ticks_max = self.timeouts_to_ticks(self.config.stalled_link_timeouts);
        link.stalled_ticks() >= ticks_max && self.active_peers.is_active(member)
    }

    /// Counts a tick of the leader, and gives up the leadership if another voter can do better.
    pub(super) fn check_progress(&mut self, effects: &mut Vec<Effect>) {
        self.tick_links();
        if self.is_cut_off() {
            self.resign(effects);
        } else {
            self.transfer_from_hung_disk();
        }
    }

    fn tick_links(&mut self) {
        let raft = &self.raft.raft;
        self.slowness.links.retain(|&member, link| {
            let Some(progress) = raft.prs().get(member.get()) else { return false };
            // A snapshot has its own connection and its own timeouts.
            let needs_snapshot = progress.state == ProgressState::Snapshot
                || progress.next_idx < raft.raft_log.first_index();
            let needs_entries = progress.matched < raft.raft_log.last_index() && !needs_snapshot;
            if self.active_peers.is_active(member) {
                link.tick(progress.matched, needs_entries);
            }
            true
        });
    }

    /// Returns whether this leader has too few working links for a quorum, while the others can elect a leader without it.
    fn is_cut_off(&self) -> bool {
        let own_id = self.id();
        let responds = |id| self.active_peers.is_active(id);
        let works = |id| id == own_id || (responds(id) && !self.has_stalled_link(id));
        self.membership.quorum(works).is_lost() && self.can_others_elect()
    }

    /// Returns whether the voters that this node hears are a quorum without it. They may hear further voters.
    fn can_others_elect(&self) -> bool {
        let responds = |id| id != self.id() && self.active_peers.is_active(id);
        !self.membership.quorum(responds).is_lost()
    }

    /// Ends the leadership. A transfer would never finish, because the successor must first receive all entries.
    fn resign(&mut self, effects: &mut Vec<Effect>) {
        let term = Term(self.raft.raft.term);
        self.raft.raft.become_follower(term.get(), 0);
        self.slowness.abstains_until = self.now + self.timeouts_to_ticks(ABSTAIN_TIMEOUTS);
        self.slowness.resignation = Some((self.id(), term));
        // A heartbeat that followed the notice would make the members follow this node again.
        self.raft.raft.msgs.clear();
        for &member in self.slowness.links.keys() {
            self.send(member, Message::Resigned { term }, effects);
        }
    }

    /// Transfers the leadership if the disk of this node hangs, and another voter has synced more
    /// entries. A leader applies only entries that it has synced, so its clients would get no
    /// responses. It also reads the entries for lagging members from this disk.
    fn transfer_from_hung_disk(&mut self) {
        let Some(oldest) = self.held.front() else { return };
        // The time that a write has spent behind earlier ones was progress.
        let waited_ticks = self.now - oldest.since.max(self.slowness.synced_at);
        let mut timeouts = self.config.hung_disk_timeouts;
        // If the last election was slow and the next one may need this disk too, a handover would only stop the reads again.
        if !self.can_others_elect() {
            timeouts = timeouts.saturating_add(self.backoff.added_timeouts);
        }
        let hangs = waited_ticks >= self.timeouts_to_ticks(timeouts);
        // The Raft library gives each attempt one election timeout.
        let is_due = hangs && waited_ticks.is_multiple_of(self.timeouts_to_ticks(1));
        let persisted = Index(self.raft.raft.raft_log.persisted);
        if is_due && let Some(successor) = self.successor(|member| member.matched > persisted) {
            self.transfer_leadership(Some(successor));
        }
    }

    pub(super) fn timeouts_to_ticks(&self, election_timeouts: u64) -> u64 {
        election_timeouts.saturating_mul(self.config.election_ticks as u64)
    }
}
