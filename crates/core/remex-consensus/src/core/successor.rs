//! Chooses the voter to which a leader transfers its leadership.
//!
//! The leader accepts no writes until its successor has all entries, so the successor must keep up with the log. Among such
//! voters, the host's preference decides, and then the round trip to a majority, which every later request takes.

use std::cmp::Reverse;

use remex_model::{Index, NodeId};

use super::Core;
use crate::Progress;

impl Core {
    /// Notes the end of the log at a tick.
    pub(super) fn record_end(&mut self) {
        if self.recent_ends.len() > self.config.election_ticks / 2 {
            self.recent_ends.pop_front();
        }
        self.recent_ends.push_back(self.last_index());
    }

    /// Transfers the leadership to `to`, or to the best successor.
    pub(super) fn transfer_leadership(&mut self, to: Option<NodeId>) {
        // `progress` may be outdated, so the current role is checked too. On a follower, the Raft
        // library would forward the transfer request to the leader.
        if self.is_leader()
            && let Some(successor) = self.successor(|member| to.is_none_or(|to| to == member.id))
        {
            self.raft.transfer_leader(successor.get());
        }
    }

    /// Returns the best of the other reachable voters for which `fits` holds. Returns `None` on a follower.
    pub fn successor(&self, fits: impl Fn(&Progress) -> bool) -> Option<NodeId> {
        let mut candidates = self.progress();
        candidates.retain(|member| member.id != self.id() && member.role.is_voter());
        candidates.retain(|member| member.active && fits(member));
        let merit = |member: &&Progress| {
            let peer = self.peer(member.id);
            let round_trip_us = peer.majority_round_trip_us.unwrap_or(u64::MAX);
            // All voters that keep up are equal in this respect.
            let completeness = member.matched.min(self.recent_end());
            (completeness, peer.is_preferred, Reverse(round_trip_us), member.matched)
        };
        candidates.iter().max_by_key(merit).map(|member| member.id)
    }

    /// Returns the entry that a member must have to keep up: the last one of half an election timeout ago. Under load, none
    /// has the newest entry, and a transfer may take a whole timeout.
    pub fn recent_end(&self) -> Index {
        self.recent_ends.front().copied().unwrap_or(self.last_index())
    }
}
