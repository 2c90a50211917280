//! Records which disks have lost synced data, and whether the cluster can survive that.
//!
//! A node whose disk was lost, damaged or replaced by a backup must never vote or acknowledge
//! entries again under the same node id. No committed entry is lost while a majority of the voters
//! has intact disks.

use std::collections::{BTreeMap, BTreeSet};

use remex_consensus::{Message, Promise};
use remex_model::{Membership, NodeId};

use super::memberships::has_majority;
use crate::violation::CheckResult;

const NAME: &str = "old_disk_promises";

#[derive(Debug, Default)]
pub(crate) struct LostDisks {
    /// Nodes whose disk has lost synced data.
    lost: BTreeSet<NodeId>,
    /// Nodes whose disk was replaced by an older backup, and the first run of their process after
    /// that.
    old: BTreeMap<NodeId, u64>,
}

impl LostDisks {
    pub(crate) fn lose(&mut self, node: NodeId) {
        self.lost.insert(node);
    }

    /// Records that a node uses an older backup of its disk, starting with this run of its process.
    pub(crate) fn restore_old(&mut self, node: NodeId, run: u64) {
        self.lost.insert(node);
        self.old.insert(node, run);
    }

    pub(crate) fn is_lost(&self, node: NodeId) -> bool {
        self.lost.contains(&node)
    }

    pub(crate) fn is_old(&self, node: NodeId) -> bool {
        self.old.contains_key(&node)
    }

    /// Whether a current member has a lost disk.
    pub(crate) fn any_among(&self, membership: &Membership) -> bool {
        self.lost.iter().any(|&id| membership.get(id).is_some())
    }

    /// Whether an intact majority of the voters remains if this node loses its disk. Counts damaged
    /// learners that the leader may promote as voters.
    pub(crate) fn can_lose(
        &self,
        node: NodeId,
        membership: &Membership,
        damaged: impl Fn(NodeId) -> bool,
    ) -> bool {
        let intact = |id: NodeId| id != node && !damaged(id);
        let (mut voters, mut left) = (0, 0);
        for (member, role) in membership.members() {
            let soon = member.promote && !intact(member.id);
            voters += usize::from(role.is_voter() || soon);
            left += usize::from(role.is_voter() && intact(member.id));
        }
        has_majority(membership, intact) && left * 2 > voters
    }

    /// Checks a message that another node has accepted from `from`.
    pub(crate) fn check_message(&self, from: NodeId, run: u64, message: &Message) -> CheckResult {
        let Message::Raft(raft) = message else { return Ok(()) };
        if self.old.get(&from).is_none_or(|&first| run < first) {
            return Ok(());
        }
        match raft.promise() {
            Promise::Nothing | Promise::Term { .. } => Ok(()),
            promise @ (Promise::Vote { .. } | Promise::Entries { .. }) => Err((
                NAME,
                format!("node {from} uses an outdated disk, but a peer accepted {promise:?}"),
            )),
        }
    }
}
