//! Quorums and the number of reachable voters.

use super::{Membership, VotingRole};
use crate::NodeId;

/// Returns the number of voters that must agree: more than half of them.
pub const fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// The reachable voters compared with the quorum, as one node sees them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumView {
    /// Number of voters.
    pub voters: usize,
    /// Number of voters that are reachable and can take log entries.
    pub reachable: usize,
    /// Number of voters in a quorum.
    pub needed: usize,
}

impl QuorumView {
    /// Returns how many more voters can fail before the quorum is lost. `None` if it is already lost.
    pub fn margin(&self) -> Option<usize> {
        self.reachable.checked_sub(self.needed)
    }

    /// Returns whether the quorum is lost: too few voters are reachable.
    pub fn is_lost(&self) -> bool {
        self.reachable < self.needed
    }

    /// Describes how many voters work. `has_stuck_voter` is true if a voter runs, but takes no log entries.
    pub fn describe_voters(&self, has_stuck_voter: bool) -> String {
        let state = if has_stuck_voter { "can take writes" } else { "reachable" };
        format!("{} of {} voters {state}", self.reachable, self.voters)
    }

    /// Like [`QuorumView::describe_voters`], and adds how many more voters may fail.
    pub fn describe_margin(&self, has_stuck_voter: bool) -> String {
        let label = if self.margin().is_none() { "LOST: " } else { "" };
        format!("{label}{}", self.describe_state(has_stuck_voter))
    }

    /// Like [`QuorumView::describe_margin`], without the label of a lost quorum.
    #[doc(hidden)]
    pub fn describe_state(&self, has_stuck_voter: bool) -> String {
        let state = self.describe_voters(has_stuck_voter);
        match self.margin() {
            None => format!("{state}, {} needed", self.needed),
            Some(0) if self.voters == 1 => format!("{state}; a single node: can lose none"),
            Some(0) => format!("{state}; can lose none"),
            Some(margin) => format!("{state}; can lose {margin} more"),
        }
    }
}

impl Membership {
    /// Compares the reachable voters with the quorum. A joint membership needs two majorities. The result
    /// then describes the majority that can lose fewer voters.
    pub fn quorum(&self, is_reachable: impl Fn(NodeId) -> bool) -> QuorumView {
        let view = |counts: fn(VotingRole) -> bool| {
            let voters = self.with(counts).count();
            let reachable = self.with(counts).filter(|id| is_reachable(*id)).count();
            QuorumView { voters, reachable, needed: majority(voters) }
        };
        let (new, old) = (view(VotingRole::is_voter), view(VotingRole::was_voter));
        // The comparison of `reachable - needed` is rearranged, so that no number is negative.
        if old.reachable + new.needed < new.reachable + old.needed { old } else { new }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Incarnation, Member, MemberChange};

    fn members(count: u64) -> Membership {
        Membership::initial((1..=count).map(|id| Member {
            id: NodeId(id),
            incarnation: Incarnation(id),
            name: format!("n{id}"),
            peer_address: format!("n{id}:7481"),
            client_url: String::new(),
            promote: false,
        }))
    }

    #[test]
    fn quorum_is_lost_without_more_than_half_of_the_voters() {
        for (voters, needed) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)] {
            let view = members(voters).quorum(|id| id.get() <= needed);
            assert_eq!(view.needed as u64, needed);
            assert_eq!((view.margin(), view.is_lost()), (Some(0), false), "{voters}");
            let view = members(voters).quorum(|id| id.get() < needed);
            assert_eq!((view.margin(), view.is_lost()), (None, true), "{voters}");
        }
        assert!(Membership::default().quorum(|_| true).is_lost());
    }

    #[test]
    fn quorum_of_joint_membership_needs_both_majorities() {
        let mut joint = members(3);
        let remove = |id| MemberChange::Remove(NodeId(id));
        joint.apply(&[remove(1), remove(2)]).unwrap();
        let reachable = |ids: &'static [u64]| joint.quorum(|id| ids.contains(&id.get()));
        assert_eq!(reachable(&[1, 2]), QuorumView { voters: 1, reachable: 0, needed: 1 });
        assert_eq!(reachable(&[3]), QuorumView { voters: 3, reachable: 1, needed: 2 });
        assert!(!reachable(&[1, 3]).is_lost());
    }
}
