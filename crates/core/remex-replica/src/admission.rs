//! Decides which nodes may exchange messages with a replica.

use remex_consensus::{Mark, Marks, RolledBack};
use remex_model::{Incarnation, Index, Membership, NodeId, Term};

/// The identity and log position that a node sends when it connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerClaim {
    /// The id of the node.
    pub id: NodeId,
    /// The random number of the node's data directory.
    pub incarnation: Incarnation,
    /// The newest term that the node has synced.
    pub term: Term,
    /// The last entry in the log of the node.
    pub last_index: Index,
}

/// The reason why two nodes must not exchange messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerRefusal {
    /// The node was removed from the cluster.
    Removed,
    /// The node is not a member.
    NotAMember,
    /// The member with this id has another data directory, with this random number.
    OtherDisk(Incarnation),
    /// The disk of the node has lost synced data.
    RolledBack(RolledBack),
}

/// A node that a peer refuses. The node decides whether it believes the reason.
///
/// If a node was removed or has lost data, its leader refuses the node as well. So if the node
/// still follows another leader, the report of the peer is false or outdated.
#[derive(Clone, Copy, Debug)]
pub struct RefusedNode {
    /// The newest term and the last log entry of the node.
    pub position: Mark,
    /// Whether the node has a leader, which is not the peer.
    pub has_other_leader: bool,
}

impl RefusedNode {
    /// Returns whether the node believes that it was removed from the cluster.
    #[must_use]
    pub fn is_removed(&self) -> bool {
        !self.has_other_leader
    }

    /// Returns whether the node believes that it once had the log position `mark`, and has lost log
    /// entries since.
    #[must_use]
    pub fn has_lost(&self, mark: Mark) -> bool {
        let Mark { term, index } = self.position;
        // A leader of an earlier term may not know what the node has synced since.
        let is_false = self.has_other_leader && mark.term <= term;
        mark.exceeds(term, index) && mark.is_reachable_from(self.position) && !is_false
    }
}

/// What a node needs to know to accept or refuse a peer.
#[derive(Clone, Copy, Debug)]
pub struct Admission<'a> {
    /// The members as of the last applied entry.
    pub membership: &'a Membership,
    /// Whether the node has a leader. Without a leader, it may not know new members yet.
    pub has_leader: bool,
    /// For each member, the term and entry that it is known to have synced. A node with lower
    /// values has lost data.
    pub marks: &'a Marks,
}

impl Admission<'_> {
    /// Accepts or refuses the node `them`. `peer` is the random number that its data directory must
    /// have, if this node knows it. This node can know the number before it has applied the log
    /// entry that adds the other node.
    ///
    /// # Errors
    /// Returns a [`PeerRefusal`] if the two nodes must not exchange messages.
    pub fn check(&self, them: &PeerClaim, peer: Option<Incarnation>) -> Result<(), PeerRefusal> {
        if self.membership.was_removed(them.id) {
            return Err(PeerRefusal::Removed);
        }
        if peer.is_none() && self.has_leader {
            return Err(PeerRefusal::NotAMember);
        }
        let member = self.membership.get(them.id).filter(|(member, _)| !member.is_pending());
        let known = member.map(|(member, _)| member.incarnation).or(peer);
        if let Some(known) = known.filter(|known| *known != them.incarnation) {
            return Err(PeerRefusal::OtherDisk(known));
        }
        self.marks.check(them.id, them.term, them.last_index).map_err(PeerRefusal::RolledBack)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(term: u64, index: u64) -> Mark {
        Mark { term: Term(term), index: Index(index) }
    }

    #[test]
    fn refused_node_believes_only_possible_reports() {
        let node = |has_other_leader| RefusedNode { position: mark(4, 50), has_other_leader };
        let (alone, follower) = (node(false), node(true));
        assert!(alone.is_removed() && !follower.is_removed());
        assert!(!alone.has_lost(mark(4, 50)), "the node has received the entries since");
        for lost in [mark(4, 51), mark(5, 50), mark(5, 1 << 40)] {
            assert!(alone.has_lost(lost), "{lost:?}");
        }
        assert!(!follower.has_lost(mark(4, 51)), "the leader would refuse the node too");
        assert!(follower.has_lost(mark(5, 51)), "the leader is outdated");
        // Old versions of Remex have stored such positions.
        for impossible in [mark(1, 1 << 62), mark(1 << 62, 1)] {
            assert!(!alone.has_lost(impossible), "{impossible:?}");
        }
    }
}
