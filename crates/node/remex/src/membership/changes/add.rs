//! Adds a node to the cluster: after an invitation, after its own request, or before it starts.

use std::time::{Duration, Instant};

use remex_input::hint::NodeOption::PeerAdvertise;
use remex_model::{
    Error, ErrorCode, Member, MemberChange, MemberRole, Membership, NodeId, VotingRole,
};
use remex_replica::JoinPlan;

use super::decide::{check_invitable, plan_join};
use super::naming::offer_name;
use super::pending::{add_pending_member, check_address, is_unreachable};
use super::propose::{LeaderError, Proposer};
use super::reservation::{add_as, find_reservation, is_url_of};
use super::{ChangedMember, PAUSE};
use crate::membership::local::{LocalNode, NodeDescription};
use crate::membership::replacement::announce_replacement;
use crate::peers::protocol::client::{self, InviteError, RequestError};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_changes::add";

/// Longest time to wait until a removed node has learned of its removal.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns whether a node has refused to join the cluster for a reason that a retry cannot change.
fn is_final(error: &Error) -> bool {
    matches!(error.code, ErrorCode::Conflict | ErrorCode::OtherCluster)
}

/// Adds one node on the leader.
pub(super) struct Admission<'a> {
    local: &'a LocalNode,
    proposer: Proposer<'a>,
}

impl<'a> Admission<'a> {
    pub(super) fn new(local: &'a LocalNode, proposer: Proposer<'a>) -> Self {
        Self { local, proposer }
    }

    /// Invites the node at an address. If no node responds there, adds a member whose node can start later,
    /// if that is allowed.
    pub(super) async fn add_node_at(
        &self,
        address: &str,
        name: Option<&str>,
        role: MemberRole,
        allow_pending: bool,
    ) -> Result<ChangedMember, LeaderError> {
        if allow_pending {
            check_address(address)?;
            // The node starts later, and an address that drops packets must not delay the response.
            if let Some(url) = name.filter(|name| is_url_of(name, address)) {
                return add_pending_member(&self.proposer, address, url, role).await;
            }
        }
        match (self.describe_node_after_removal(address).await, name) {
            (Ok(found), _) => self.invite(found, name, role).await,
            (Err(error), Some(name)) if allow_pending && is_unreachable(&error.source) => {
                add_pending_member(&self.proposer, address, name, role).await
            }
            (Err(_), None) if allow_pending => {
                let detail = format!(
                    "no node responds at {address}, and the request has no name for a node that \
                     starts later"
                );
                let hint = "add the name of the node to the request, or start the node first";
                Err(Error::new(ErrorCode::BadRequest, detail).hint(hint).into())
            }
            (Err(error), _) => {
                let detail = format!("no node responds at {address}: {error}");
                let hint = "check that this is the address at which the node listens for other \
                    nodes, and that it runs";
                Err(Error::new(ErrorCode::NotReady, detail).hint(hint).retry_after(1000).into())
            }
        }
    }

    /// Asks the node at an address for its description. If the node does not know yet that it was removed,
    /// waits until it does. It may then join again.
    async fn describe_node_after_removal(
        &self,
        address: &str,
    ) -> Result<NodeDescription, RequestError> {
        let cluster = &self.proposer.replica.cluster;
        let until = self.proposer.deadline.min(Instant::now() + LEAVE_TIMEOUT);
        loop {
            let found = self.local.describe_node(address).await?;
            let leaves = found.phase.cluster() == Some(cluster.id)
                && cluster.membership().was_removed(found.member.id);
            if !leaves || Instant::now() + PAUSE >= until {
                return Ok(found);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Invites a node. If the request has a `name`, the node must have or take that name.
    pub(super) async fn invite(
        &self,
        mut found: NodeDescription,
        name: Option<&str>,
        role: MemberRole,
    ) -> Result<ChangedMember, LeaderError> {
        let cluster = &self.proposer.replica.cluster;
        let membership = cluster.membership();
        if let Some(name) = name {
            offer_name(self.local, cluster, &mut found, name).await?;
        }
        let NodeDescription { member: found, phase, pristine, .. } = found;
        check_invitable(&membership, cluster.id, &found, &phase, pristine, name)?;
        let limit = self.local.timeouts.invitation;
        let replaces = membership.named(&found.name).is_some();
        let member = Member { promote: role == MemberRole::Voter, ..found };
        let (member, added) = self.add_member(member).await?;
        if !added {
            let part = membership.get(member.id).map_or(VotingRole::Learner, |(_, part)| part);
            return Ok((member, super::role(part)));
        }
        match client::invite(&self.local.security, &cluster.handshake(), cluster.id, &member, limit)
            .await
        {
            Ok(()) => {}
            // If a new node refuses to join, the leader removes it from the membership again. A node that has
            // replaced an old member stays in the membership.
            Err(InviteError::Denied(error)) if is_final(&error) && !replaces => {
                tracing::warn!(
                    target: LOG_TARGET,
                    member = %member.name, reason = %error, "node refused to join the cluster; removing the node from the membership"
                );
                self.proposer.propose(vec![MemberChange::Remove(member.id)]).await?;
                return Err(error.into());
            }
            Err(error) => {
                let reason = error.to_string();
                tracing::warn!(
                    target: LOG_TARGET,
                    member = %member.name, %reason, "new member has not joined yet, still retrying to connect it to the cluster"
                );
            }
        }
        Ok((member, MemberRole::Learner))
    }

    /// Returns the id that was reserved for `node` when the cluster was created without it. The node may
    /// announce another address than the cluster knows. So this function asks each reserved address which
    /// node runs there.
    async fn pending_voter(&self, membership: &Membership, node: &Member) -> Option<NodeId> {
        let pending = membership.members().filter(|(it, part)| it.is_pending() && part.is_voter());
        let claims = self.local.identity.claims();
        for (it, _) in pending {
            let is_claimed =
                claims.iter().any(|claim| claim.id == it.id && claim.name == node.name);
            let is_node = is_claimed
                || match self.local.describe_node(&it.peer_address).await {
                    Ok(found) => found.member.id == node.id,
                    Err(_) => it.peer_address == node.peer_address,
                };
            if is_node {
                return Some(it.id);
            }
        }
        None
    }

    /// Adds a member. It replaces a stopped member with the same name, or the member that was added before
    /// this node started. Returns the member, and false if it was a member before.
    pub(super) async fn add_member(&self, member: Member) -> Result<(Member, bool), LeaderError> {
        let cluster = &self.proposer.replica.cluster;
        let membership = cluster.membership();
        let alive = |id| cluster.may_be_running(id);
        let id = member.id;
        if let Ok(other) = self.local.describe_node(&member.peer_address).await
            && other.member.id != id
        {
            let detail = format!(
                "{} responds at {}, the address of {}",
                other.member.name, member.peer_address, member.name
            );
            let hint = format!("give each node its own {PeerAdvertise}");
            return Err(Error::new(ErrorCode::Conflict, detail).hint(hint).into());
        }
        let reserved = find_reservation(self.local, &membership, &member).await;
        let member = Member { promote: reserved.map_or(member.promote, |it| it.promote), ..member };
        if let Some(reserved) = reserved
            && let Some(member) = add_as(self.local, &self.proposer, reserved.id, &member).await?
        {
            return Ok((member, true));
        }
        let pending = self.pending_voter(&membership, &member).await;
        if let Some(pending) = pending.filter(|pending| alive(*pending)) {
            // A running process uses the address of the new node. It may be the previous process of that
            // node, or another node.
            let detail = format!(
                "node {pending} was still running a moment ago at {}, the address of {}",
                member.peer_address, member.name
            );
            let hint = format!(
                "stop the running node first, or start the new node with another {PeerAdvertise}"
            );
            return Err(Error::new(ErrorCode::MemberExists, detail).hint(hint).into());
        }
        let mut steps = match plan_join(&membership, cluster.id, member.clone(), alive)? {
            JoinPlan::AlreadyMember => Vec::new(),
            JoinPlan::Changes(steps) => steps,
        };
        if let (Some(pending), [only]) = (pending, steps.as_mut_slice())
            && let [MemberChange::Add(_)] = only[..]
        {
            only.insert(0, MemberChange::Remove(pending));
        }
        let added = !steps.is_empty();
        if let Some((old, _)) = membership.named(&member.name).filter(|_| added)
            && !old.is_pending()
        {
            announce_replacement(self.local, cluster.id, old.id, &member).await;
        }
        let mut membership = membership;
        for changes in steps {
            membership = self.proposer.propose(changes).await?;
        }
        match membership.get(id) {
            Some((member, _)) => Ok((member.clone(), added)),
            None => {
                let detail = "the node was removed while it was being added";
                Err(Error::new(ErrorCode::Conflict, detail).into())
            }
        }
    }
}
