//! Keeps puts possible while some members have a full disk. The leader is a member with free disk
//! space, if there is one. Followers with a full disk forward puts to it.

use remex_consensus::Role;
use remex_model::NodeId;

use crate::{Replica, Storage};

impl<S: Storage, R> Replica<S, R> {
    /// Returns whether this node must refuse puts, because a disk is full.
    ///
    /// The disk of the leader decides. A follower responds to a put after it has applied the put.
    /// So a follower also refuses puts if its own disk has hardly any space left.
    pub fn refuses_puts(&self) -> bool {
        let leadership = self.core.leadership();
        match leadership.leader {
            Some(_) if leadership.role != Role::Leader => {
                self.is_leader_full() || self.log_is_full || self.space().is_exhausted
            }
            Some(_) | None => self.space().disk.full,
        }
    }

    /// Returns whether this node takes no more entries until disk space is free.
    pub fn waits_for_space(&self) -> bool {
        self.log_is_full || (self.is_blocked() && self.space().disk.full)
    }

    /// Returns whether another node is the leader and its disk is full.
    pub fn is_leader_full(&self) -> bool {
        let leader = self.core.leadership().leader;
        leader.is_some_and(|leader| self.full_peers.get(&leader) == Some(&true))
    }

    /// Returns the best successor with free disk space. Returns `None` on a follower.
    ///
    /// The leader accepts no writes until the next leader has all entries. So a lagging voter is no
    /// successor: its disk may hang, and deletes must still work.
    pub(crate) fn successor_with_space(&self) -> Option<NodeId> {
        let needed = self.core.commit().min(self.core.recent_end());
        self.core.successor(|member| {
            member.matched >= needed && self.full_peers.get(&member.id) == Some(&false)
        })
    }
}
