//! Requests that only the leader can carry out: changes of the membership and transfers of leadership.

use std::time::{Duration, Instant};

use remex_model::{
    Context, Error, ErrorCode, Member, MemberAction, MemberChange, MemberRole, Membership, NodeId,
    Term, VotingRole,
};

use super::decide::{member_not_found, resolve};
use super::propose::{LeaderError, Proposer};
use super::version::raise_version;
use super::{ChangedMember, role};
use crate::membership::service::{MembershipService, RunningReplica};
use crate::peers::protocol::request::{LeaderRequest, PeerResponse};
use crate::shared::driver_inbox::Input;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_changes::leading";

/// Longest time for one attempt to transfer leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

impl MembershipService {
    /// Carries out a request on the leader.
    pub(super) async fn run_as_leader(
        &self,
        replica: &RunningReplica,
        context: &Context<'_>,
        request: LeaderRequest,
    ) -> Result<PeerResponse, LeaderError> {
        let proposer = Proposer::new(replica, context.deadline);
        match request {
            LeaderRequest::ChangeMembership { action, force } => {
                let (caller, request_id) = (&context.caller, context.request_id);
                tracing::info!(
                    target: LOG_TARGET,
                    ?action, force, %caller, request_id, "changing the membership"
                );
                let (member, role) =
                    self.change_membership(&Proposer { force, ..proposer }, action).await?;
                Ok(PeerResponse::MembershipChanged { member, role })
            }
            LeaderRequest::TransferLeadership { to } => {
                let (leader, term) = transfer_leadership(&proposer, to.as_deref()).await?;
                Ok(PeerResponse::LeadershipTransferred { leader, term })
            }
            LeaderRequest::RaiseVersion(version) => {
                raise_version(&proposer, version).await?;
                Ok(PeerResponse::Accepted)
            }
        }
    }

    async fn change_membership(
        &self,
        proposer: &Proposer<'_>,
        action: MemberAction,
    ) -> Result<ChangedMember, LeaderError> {
        let replica = proposer.replica;
        match action {
            MemberAction::Add { peer_address, name, role, allow_pending } => {
                let (proposer, name) = (Proposer { force: false, ..*proposer }, name.as_deref());
                self.add_node_at(&proposer, &peer_address, name, role, allow_pending).await
            }
            MemberAction::Remove(name) => {
                let (member, part) = find(replica, &name)?;
                give_up_leadership(proposer, member.id, part).await?;
                proposer.propose(vec![MemberChange::Remove(member.id)]).await?;
                proposer.wait_for_membership(|now| now.get(member.id).is_none()).await?;
                Ok((member, role(part)))
            }
            MemberAction::Demote(name) => {
                let (known, part) = find(replica, &name)?;
                let member = Member { promote: false, ..known.clone() };
                if part.is_voter() {
                    give_up_leadership(proposer, member.id, part).await?;
                    proposer.propose(vec![MemberChange::Demote(member.id)]).await?;
                } else if known.promote {
                    proposer.propose(vec![MemberChange::Update(member.clone())]).await?;
                }
                let is_learner = |now: &Membership| {
                    now.get(member.id).is_none_or(|(_, part)| part == VotingRole::Learner)
                };
                proposer.wait_for_membership(is_learner).await?;
                Ok((member, MemberRole::Learner))
            }
            MemberAction::Promote(name) => promote(proposer, &name).await,
        }
    }
}

/// Allows the leader to promote a learner, and waits until the learner is a voter.
async fn promote(proposer: &Proposer<'_>, name: &str) -> Result<ChangedMember, LeaderError> {
    let (member, part) = find(proposer.replica, name)?;
    if !part.is_voter() && !member.promote {
        let changes = vec![MemberChange::Update(Member { promote: true, ..member.clone() })];
        proposer.propose(changes).await?;
    }
    let member = Member { promote: true, ..member };
    if member.is_pending() {
        // The node of this member has not started. The member becomes a voter after its node has started and
        // caught up.
        return Ok((member, MemberRole::Learner));
    }
    let done = proposer.wait_for_membership(|membership| {
        membership.get(member.id).is_none_or(|(_, part)| part == VotingRole::Voter)
    });
    let membership = done.await.map_err(|error| match error {
        LeaderError::Error(error) if error.code == ErrorCode::Timeout => {
            let detail = format!("{} has not caught up yet", member.name);
            let hint = "the member becomes a voter automatically once it has caught up; to check, \
                        run: remex status";
            let error = Error::new(ErrorCode::Timeout, detail).hint(hint).effect_unknown();
            LeaderError::Error(error)
        }
        other => other,
    })?;
    match membership.get(member.id) {
        Some(_) => Ok((member, MemberRole::Voter)),
        None => Err(member_not_found(&membership, &member.name).into()),
    }
}

/// Transfers leadership to another voter before this node is removed or demoted. The next leader then
/// continues the request.
async fn give_up_leadership(
    proposer: &Proposer<'_>,
    id: NodeId,
    part: VotingRole,
) -> Result<(), LeaderError> {
    let cluster = &proposer.replica.cluster;
    let local = cluster.local_member.id;
    let others = cluster.membership().voters().any(|voter| voter != local);
    if id != local || !part.is_voter() || !others {
        return Ok(());
    }
    tracing::info!(
        target: LOG_TARGET,
        "transferring leadership before this node is removed or demoted"
    );
    transfer_leadership(proposer, None).await?;
    Err(LeaderError::LeaderChanged { may_be_applied: false })
}

/// Transfers leadership, and waits until the other node is the leader.
async fn transfer_leadership(
    proposer: &Proposer<'_>,
    to: Option<&str>,
) -> Result<(NodeId, Term), LeaderError> {
    let Proposer { replica, deadline, .. } = *proposer;
    let local = replica.cluster.local_member.id;
    let to = match to {
        None => None,
        Some(name) => {
            let (member, part) = find(replica, name)?;
            if !part.is_voter() {
                let detail =
                    format!("{} is a learner, so it cannot become the leader", member.name);
                let hint =
                    format!("promote this member first: remex cluster promote {}", member.name);
                return Err(Error::new(ErrorCode::Conflict, detail).hint(hint).into());
            }
            Some(member.id)
        }
    };
    let leadership = replica.cluster.status.values().leadership;
    if to == Some(local) {
        return Ok((local, leadership.term));
    }
    if !replica.cluster.membership().voters().any(|voter| voter != local) {
        let detail = "the cluster has no other voter that could become the leader";
        let hint = "add or promote another member first";
        return Err(Error::new(ErrorCode::Conflict, detail).hint(hint).into());
    }
    let mut statuses = replica.cluster.status.watch_values();
    while Instant::now() < deadline {
        replica.inbox.push(Input::TransferLeadership { to });
        let moved =
            statuses.wait_for(|now| now.leadership.leader.is_some_and(|leader| leader != local));
        let until = deadline.min(Instant::now() + TRANSFER_TIMEOUT);
        match tokio::time::timeout_at(until.into(), moved).await {
            Ok(Ok(now)) => {
                let (leader, term) = (now.leadership.leader.unwrap_or(local), now.leadership.term);
                if to.is_none_or(|to| to == leader) {
                    return Ok((leader, term));
                }
                return Err(LeaderError::LeaderChanged { may_be_applied: false });
            }
            Ok(Err(_closed)) => break,
            Err(_elapsed) => {}
        }
    }
    let detail = match to {
        Some(to) => format!("{} did not become the leader in time", replica.cluster.name(to)),
        None => "no other member became the leader in time".to_owned(),
    };
    Err(Error::new(ErrorCode::Timeout, detail)
        .hint("check whether this member is reachable and has caught up: remex status")
        .retry_after(1000)
        .into())
}

fn find(replica: &RunningReplica, name: &str) -> Result<(Member, VotingRole), Error> {
    let membership = replica.cluster.membership();
    match resolve(&membership, name).or_else(|| find_started_member(replica, &membership, name)) {
        Some((member, part)) => Ok((member.clone(), part)),
        None => Err(member_not_found(&membership, name)),
    }
}

/// Finds a member by the name that its node reports. For a short time after the first start of the node, the
/// membership has only its address.
fn find_started_member<'a>(
    replica: &RunningReplica,
    membership: &'a Membership,
    name: &str,
) -> Option<(&'a Member, VotingRole)> {
    let peers = replica.cluster.peers();
    let reports_name = |member: &Member| {
        let peer = peers.get(&member.id).filter(|peer| peer.is_connected());
        peer.is_some_and(|peer| peer.info().member.name == name)
    };
    membership.members().find(|(member, _)| member.is_pending() && reports_name(member))
}
