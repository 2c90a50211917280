//! Elections: when this node becomes a candidate.

use raft::StateRole;
use remex_model::{NodeId, Term};

use super::Core;
use crate::timeout::Rank;

/// An election gets at most 16 timeouts, so that a lost vote cannot delay the next election for longer.
const DOUBLINGS_MAX: u32 = 4;

/// Doubles the time for each further election without a winner. If a needed vote takes longer to sync than the timeout, each
/// election would otherwise end before that vote arrives.
#[derive(Debug, Default)]
pub(super) struct ElectionBackoff {
    /// The term at the last tick.
    term: Option<Term>,
    /// The number of terms that have begun since this node knew a leader.
    elections: u32,
    /// The number of additional timeouts for the election of this term.
    pub(super) added_timeouts: u64,
    /// The election timeout does not run before this tick.
    paused_until: u64,
}

impl Core {
    pub(super) fn tick_election(&mut self) {
        self.update_backoff();
        let waits_for_votes = self.now < self.backoff.paused_until;
        if self.must_sync_before_election() || self.abstains() || waits_for_votes {
            return;
        }
        let timeout = self.election_timeout();
        self.raft.raft.set_randomized_election_timeout(timeout);
        let is_over = self.raft.raft.election_elapsed + 1 >= timeout;
        self.raft.tick();
        if is_over && !self.is_leader() {
            self.remove_leader();
        }
    }

    /// A failed pre-vote begins no term. So a node that is only cut off takes part without a delay when it returns.
    fn update_backoff(&mut self) {
        let term = Term(self.raft.raft.term);
        let previous_term = self.backoff.term.replace(term);
        if previous_term.is_some_and(|previous| previous != term) {
            let added_timeouts = (1 << self.backoff.elections.min(DOUBLINGS_MAX)) - 1;
            self.backoff.added_timeouts = added_timeouts;
            self.backoff.paused_until = self.now + self.timeouts_to_ticks(added_timeouts);
            self.backoff.elections = self.backoff.elections.saturating_add(1);
        }
        if self.raft.raft.leader_id != 0 {
            self.backoff.elections = 0;
            self.backoff.paused_until = 0;
        }
    }

    /// Starts an election at once if this node is the only voter. No other node can be the leader.
    pub(super) fn campaign_as_only_voter(&mut self) {
        let is_follower = self.raft.raft.state == StateRole::Follower;
        if is_follower && self.is_only_voter() && !self.must_sync_before_election() {
            // The Raft library refuses an election while a membership change is not applied. The
            // next call of `Core::handle` tries again.
            drop(self.raft.campaign());
        }
    }

    /// Removes a leader that is silent or has exited. A learner never starts an election, so it
    /// would keep following a dead leader, and send its clients there. A node without a leader
    /// accepts messages of a leader that it does not know yet.
    fn remove_leader(&mut self) {
        let raft = &mut self.raft.raft;
        if raft.state == StateRole::Follower {
            let term = raft.term;
            raft.become_follower(term, 0);
        }
        if self.now < self.short_timeout_until {
            // The Raft library accepts no shorter timeout than `election_ticks`. So this changes
            // the elapsed time instead.
            let soon = self.timeout.short_ticks(Term(self.raft.raft.term), self.rank());
            self.raft.raft.election_elapsed = self.election_timeout().saturating_sub(soon);
        }
    }

    /// Returns whether this node must sync its log before it starts an election. The only voter
    /// wins at once, and the Raft library requires that the log of a new leader is synced.
    pub(super) fn must_sync_before_election(&self) -> bool {
        let raft = &self.raft.raft;
        raft.state != StateRole::Leader
            && self.is_only_voter()
            && raft.raft_log.persisted < raft.raft_log.last_index()
    }

    fn is_only_voter(&self) -> bool {
        let raft = &self.raft.raft;
        raft.promotable() && raft.prs().is_singleton()
    }

    /// Handles the exit of a peer. If the peer was the leader, a short election timeout starts. A
    /// false alarm has no effect: the other nodes refuse the pre-vote (Raft thesis §9.6), and the
    /// next heartbeat makes this node follow the leader again.
    pub(super) fn handle_peer_exit(&mut self, peer: NodeId) {
        self.active_peers.remove(peer);
        if self.raft.raft.leader_id == peer.get() {
            // Other nodes may notice the exit of the leader later, and refuse all votes until then.
            // So the short election timeouts apply for longer than one normal election timeout.
            self.short_timeout_until = self.now + 2 * self.config.election_ticks as u64;
            self.remove_leader();
        }
    }

    pub(super) fn election_timeout(&self) -> usize {
        self.timeout.ticks(Term(self.raft.raft.term), self.rank())
    }

    fn rank(&self) -> Rank {
        let me = self.id();
        Rank {
            before: self.membership.voters().filter(|&id| id < me).count(),
            voters: self.membership.voters().count(),
        }
    }
}
