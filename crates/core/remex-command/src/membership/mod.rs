//! The members of a cluster. The membership is part of the replicated state.
//!
//! A [`Membership`] changes only when a node applies a [`MembershipChange`] from the log. The rules are
//! those of joint consensus (Raft thesis §4.3). A change of voters first creates a *joint* membership, which
//! needs the agreement of two majorities: one of the old voters and one of the new voters. A second, empty
//! change ends the joint membership. A change of a learner takes effect at once.
//!
//! A *pending member* stands for a node that has not started yet ([`Member::is_pending`]):
//! - A pending learner reserves its name. It is unknown to consensus. A node with the same name replaces it.
//!   From cluster version 4 on, so does a node that has taken its id.
//! - A pending voter exists if a cluster was created before all of its voters ran. It counts for
//!   every majority from the first log entry. When its node starts, [`MemberChange::Update`] sets
//!   the id of its data directory.

mod creator;
mod encoding;
mod member;
pub(crate) mod name;
mod quorum;
pub(crate) mod version;

use std::collections::{BTreeMap, VecDeque};

use thiserror::Error;

pub use self::quorum::{QuorumView, majority};
use crate::{ClusterVersion, Incarnation, NodeId, ProposalId};

/// Maximum number of removed members that a membership remembers.
const REMOVED_MAX: usize = 256;

/// A member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// Id of the member. The id of a removed member is never used again.
    pub id: NodeId,
    /// Id of the member's data directory. 0 if the node of the member has never started: see [`Member::is_pending`].
    pub incarnation: Incarnation,
    /// Name of the member, unique in the cluster.
    pub name: String,
    /// Address for other nodes, `host:port`.
    pub peer_address: String,
    /// URL for clients. Empty if unknown.
    pub client_url: String,
    /// For a learner: whether the leader promotes it to a voter once it has caught up.
    pub promote: bool,
}

/// The role of a member in decisions. In a joint membership it can differ between the old and the new
/// majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VotingRole {
    /// A member that receives the log, but counts for no majority.
    Learner = 0,
    /// A member that votes. In a joint membership, it counts for the majorities of the old and of
    /// the new voters.
    Voter = 1,
    /// A new voter in a joint membership. It counts only for the majority of the new voters.
    Incoming = 2,
    /// A voter that becomes a learner when the joint membership ends. Until then, it counts only
    /// for the majority of the old voters.
    Demoted = 3,
    /// A voter that is removed when the joint membership ends. Until then, it counts only for the
    /// majority of the old voters.
    Leaving = 4,
}

impl VotingRole {
    /// Returns whether the member counts for the majority of the new voters. Without a joint
    /// membership, there is only one majority.
    pub fn is_voter(self) -> bool {
        matches!(self, Self::Voter | Self::Incoming)
    }

    /// Returns whether the member counts for the majority of the old voters.
    pub fn was_voter(self) -> bool {
        matches!(self, Self::Voter | Self::Demoted | Self::Leaving)
    }
}

/// One step of a [`MembershipChange`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds a learner. The learner replaces a learner with the same name or id whose node has never started.
    Add(Member),
    /// Makes a learner a voter.
    Promote(NodeId),
    /// Makes a voter a learner. A learner stays a learner and is no longer promoted.
    Demote(NodeId),
    /// Removes a member.
    Remove(NodeId),
    /// Changes the name, the addresses or `promote` of a member. The id of its data directory stays, because another
    /// data directory means another member. Only a voter whose node starts for the first time gets such an id.
    Update(Member),
    /// Raises the cluster version. All members must support the new version.
    RaiseVersion(ClusterVersion),
}

/// A log entry that changes the membership. A change without steps ends the joint membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipChange {
    /// Id of the proposal.
    pub id: ProposalId,
    /// The steps of the membership change. Either all of them are applied or none.
    pub changes: Vec<MemberChange>,
}

/// The reason why a change cannot be applied to the membership. All nodes get the same result.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum MembershipError {
    /// The membership is joint. The only possible change is to end the joint membership.
    #[error("another membership change is in progress")]
    Joint,
    /// The membership is not joint, so the joint membership cannot be ended.
    #[error("no membership change is in progress")]
    NotJoint,
    /// The cluster already has a member with this id or name.
    #[error("the cluster already has a member {name} ({id})")]
    Exists {
        /// Id of the existing member.
        id: NodeId,
        /// Name of the existing member.
        name: String,
    },
    /// The cluster has no member with this id.
    #[error("the cluster has no member {0}")]
    NotFound(NodeId),
    /// The member was removed permanently.
    #[error("node {0} was removed from the cluster and cannot join again with this id")]
    Removed(NodeId),
    /// The change would remove or demote the last voter.
    #[error("the cluster would have no voter after this change")]
    NoVoters,
    /// The node of the member has never started, so the member can be neither promoted nor demoted.
    #[error("member {0} has not started yet")]
    NotStarted(NodeId),
    /// The membership change has several steps, but none of them changes a voter.
    #[error("a membership change with several operations must add or remove a voter")]
    TooMany,
}

/// The members of the cluster, with their roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    version: ClusterVersion,
    members: BTreeMap<NodeId, (Member, VotingRole)>,
    /// Ids and names of the last removed members, oldest first.
    removed: VecDeque<(NodeId, String)>,
}

impl Membership {
    /// Returns the membership of a new cluster. All members are voters.
    pub fn initial(members: impl IntoIterator<Item = Member>) -> Self {
        let voter = |member: Member| (member.id, (member, VotingRole::Voter));
        Self { members: members.into_iter().map(voter).collect(), ..Self::default() }
    }

    /// Returns the cluster version. Every member supports it.
    pub fn version(&self) -> ClusterVersion {
        self.version
    }

    /// Raises the cluster version. It never decreases.
    pub fn raise_version(&mut self, version: ClusterVersion) {
        self.version = self.version.max(version);
    }

    /// Returns whether there are no members. A node has an empty membership until it knows its cluster.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Returns all members with their roles, ordered by id.
    pub fn members(&self) -> impl Iterator<Item = (&Member, VotingRole)> {
        self.members.values().map(|(member, role)| (member, *role))
    }

    /// Returns the number of members.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Returns the member with this id, and its role.
    pub fn get(&self, id: NodeId) -> Option<(&Member, VotingRole)> {
        self.members.get(&id).map(|(member, role)| (member, *role))
    }

    /// Returns the member with this name, and its role.
    pub fn named(&self, name: &str) -> Option<(&Member, VotingRole)> {
        self.members().find(|(member, _)| member.name == name)
    }

    /// Returns the ids of the voters of the new majority, in order.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> {
        self.with(VotingRole::is_voter)
    }

    /// Returns the ids of the voters of the old majority, in order. Without a joint membership they are the
    /// same as [`Membership::voters`].
    pub fn old_voters(&self) -> impl Iterator<Item = NodeId> {
        self.with(VotingRole::was_voter)
    }

    fn with(&self, has_role: impl Fn(VotingRole) -> bool) -> impl Iterator<Item = NodeId> {
        self.members().filter(move |(_, role)| has_role(*role)).map(|(member, _)| member.id)
    }

    /// Returns whether the membership is joint: decisions need a majority of the old and one of the new
    /// voters.
    pub fn is_joint(&self) -> bool {
        self.members().any(|(_, role)| role.is_voter() != role.was_voter())
    }

    /// Returns whether the node is one of the last 256 members that were removed.
    pub fn was_removed(&self, id: NodeId) -> bool {
        self.removed.iter().any(|(removed, _)| *removed == id)
    }

    /// Returns whether a member with this name is leaving or is one of the last 256 that were removed, and has no successor.
    #[doc(hidden)]
    pub fn is_name_removed(&self, name: &str) -> bool {
        if self.members().any(|(it, role)| it.name == name && role != VotingRole::Leaving) {
            return false;
        }
        self.named(name).is_some() || self.removed.iter().any(|(_, removed)| removed == name)
    }

    /// Applies a change.
    ///
    /// # Errors
    /// Returns an error if the change is not possible. The membership then stays as it was.
    pub fn apply(&mut self, changes: &[MemberChange]) -> Result<(), MembershipError> {
        *self = self.after(changes)?;
        Ok(())
    }

    /// Returns the membership after a change.
    ///
    /// # Errors
    /// Returns an error if the change is not possible.
    pub fn after(&self, changes: &[MemberChange]) -> Result<Self, MembershipError> {
        let mut next = self.clone();
        if changes.is_empty() {
            next.leave_joint()?;
            return Ok(next);
        }
        if self.is_joint() {
            return Err(MembershipError::Joint);
        }
        for change in changes {
            next.step(change)?;
        }
        if next.voters().next().is_none() {
            return Err(MembershipError::NoVoters);
        }
        if changes.len() > 1 && !next.is_joint() {
            return Err(MembershipError::TooMany);
        }
        Ok(next)
    }

    fn step(&mut self, change: &MemberChange) -> Result<(), MembershipError> {
        match change {
            MemberChange::Add(member) => {
                if self.was_removed(member.id) {
                    return Err(MembershipError::Removed(member.id));
                }
                if let Some(pending) = self.pending_learner_replaced_by(member) {
                    self.remove(pending);
                }
                self.check_unique(member, None)?;
                self.members.insert(member.id, (member.clone(), VotingRole::Learner));
            }
            MemberChange::Promote(id) => {
                let (member, role) = self.get_mut(*id)?;
                if member.is_pending() {
                    return Err(MembershipError::NotStarted(*id));
                }
                *role = match *role {
                    VotingRole::Learner => VotingRole::Incoming,
                    VotingRole::Demoted => VotingRole::Voter,
                    other => other,
                };
            }
            MemberChange::Demote(id) => {
                let (member, role) = self.get_mut(*id)?;
                if member.is_pending() && role.was_voter() {
                    return Err(MembershipError::NotStarted(*id));
                }
                *role = match *role {
                    VotingRole::Voter => VotingRole::Demoted,
                    VotingRole::Incoming => VotingRole::Learner,
                    other => other,
                };
                // A demoted member must not keep the flag `promote`, or the leader would make it a voter again.
                member.promote = false;
            }
            MemberChange::Remove(id) => match self.get_mut(*id)? {
                (_, role @ (VotingRole::Voter | VotingRole::Demoted)) => {
                    *role = VotingRole::Leaving
                }
                (_, VotingRole::Leaving) => {}
                (_, VotingRole::Learner | VotingRole::Incoming) => self.remove(*id),
            },
            MemberChange::Update(new) => {
                self.check_unique(new, Some(new.id))?;
                let (member, role) = self.get_mut(new.id)?;
                let is_claimed = member.is_pending() && *role == VotingRole::Voter;
                let incarnation = if is_claimed { new.incarnation } else { member.incarnation };
                *member = Member { incarnation, ..new.clone() };
            }
            MemberChange::RaiseVersion(version) => self.raise_version(*version),
        }
        Ok(())
    }

    /// Returns the pending learner that has the id or the name of `node`, if `node` is a new member that has started.
    fn pending_learner_replaced_by(&self, node: &Member) -> Option<NodeId> {
        let (pending, role) = match self.get(node.id) {
            Some(_) if self.version < ClusterVersion::LARGE_LEASES => return None,
            Some(reserved) => reserved,
            None => self.named(&node.name)?,
        };
        // A voter counts for majorities even before its node has started. So a node with the same name does not replace
        // this voter: an operator must remove the voter.
        let is_replaced = pending.is_pending() && role == VotingRole::Learner && !node.is_pending();
        is_replaced.then_some(pending.id)
    }

    /// Checks that no member except `ignored` has the id or the name of `member`. The name of a member that
    /// is leaving can be used again.
    fn check_unique(
        &self,
        member: &Member,
        ignored: Option<NodeId>,
    ) -> Result<(), MembershipError> {
        let existing = self.members().find(|(other, role)| {
            Some(other.id) != ignored
                && (other.id == member.id
                    || (other.name == member.name && *role != VotingRole::Leaving))
        });
        existing.map_or(Ok(()), |(other, _)| {
            Err(MembershipError::Exists { id: other.id, name: other.name.clone() })
        })
    }

    fn get_mut(&mut self, id: NodeId) -> Result<&mut (Member, VotingRole), MembershipError> {
        self.members.get_mut(&id).ok_or(MembershipError::NotFound(id))
    }

    fn remove(&mut self, id: NodeId) {
        let Some((member, role)) = self.members.remove(&id) else { return };
        // The ids of removed members are stored, so that a node learns of its removal. A learner without a started node
        // has an id that no node ever uses, so this id is not stored.
        if !member.is_pending() || role != VotingRole::Learner {
            self.removed.push_back((id, member.name));
            if self.removed.len() > REMOVED_MAX {
                self.removed.pop_front();
            }
        }
    }

    fn leave_joint(&mut self) -> Result<(), MembershipError> {
        if !self.is_joint() {
            return Err(MembershipError::NotJoint);
        }
        let leaving: Vec<NodeId> = self.with(|role| role == VotingRole::Leaving).collect();
        for id in leaving {
            self.remove(id);
        }
        for (_, role) in self.members.values_mut() {
            *role = if role.is_voter() { VotingRole::Voter } else { VotingRole::Learner };
        }
        Ok(())
    }
}

impl Member {
    /// Returns whether the member stands for a node that has not started yet. The data directory id
    /// of such a member is 0, which no data directory has.
    pub fn is_pending(&self) -> bool {
        self.incarnation == Incarnation(0)
    }
}

#[cfg(test)]
mod tests;
