//! Chooses the voter to which a leader transfers its leadership.
//!
//! The leader accepts no writes until its successor has all entries, so the successor must keep up with the log. Among such
//! voters, the host's preference decides, and then the round trip to a majority, which every later request takes.

use std::cmp::Reverse;

use remex_model::{Index, NodeId};

use super::Core;
use crate::Progress;

/// A voter keeps up if it has the entries that the leader had this many ticks ago. Under load, none has the newest ones.
const KEEP_UP_TICKS: usize = 4;

/// The last entry of the log at each of the recent ticks, the oldest first.
#[derive(Debug, Default)]
pub(super) struct RecentEnds([Index; KEEP_UP_TICKS]);

impl RecentEnds {
    pub(super) fn record(&mut self, last: Index) {
        self.0[0] = last;
        self.0.rotate_left(1);
    }
}

impl Core {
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

    /// Returns the entry that a member must have to keep up with this leader.
    pub fn recent_end(&self) -> Index {
        self.recent_ends.0[0]
    }
}
