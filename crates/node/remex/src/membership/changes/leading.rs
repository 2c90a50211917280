//! Requests that only the leader can carry out: changes of the membership and transfers of leadership.

use std::time::{Duration, Instant};

use remex_model::{
    Context, Error, ErrorCode, Member, MemberAction, MemberChange, MemberRole, Membership, NodeId,
    Retry, Term, VotingRole,
};

use super::add::Admission;
use super::decide::{member_not_found, resolve};
use super::pending::check_address;
use super::promotion::promote_if_ready;
use super::propose::{LeaderError, Proposer};
use super::version::raise_version;
use super::{ChangedMember, PAUSE, role};
use crate::membership::local::{LocalNode, RunningReplica};
use crate::peers::cluster::{Cluster, Obstacle};
use crate::peers::no_leader::lost_quorum;
use crate::peers::protocol::request::LeaderRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::shared::driver_inbox::Input;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_changes::leading";

/// Longest time for one attempt to transfer leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Carries out a request on the leader.
pub(super) async fn run_as_leader(
    local: &LocalNode,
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
            let changed = change_membership(local, &Proposer { force, ..proposer }, action).await;
            let (member, role) = changed.map_err(|error| explain_blocked(replica, error))?;
            Ok(PeerResponse::MembershipChanged { member, role })
        }
        LeaderRequest::Move { id, address } => {
            let (member, role) = move_member(&proposer, id, address).await?;
            Ok(PeerResponse::MembershipChanged { member, role })
        }
        LeaderRequest::PromoteIfReady(id) => {
            let (member, role) = promote_if_ready(&proposer, id).await?;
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
    local: &LocalNode,
    proposer: &Proposer<'_>,
    action: MemberAction,
) -> Result<ChangedMember, LeaderError> {
    let replica = proposer.replica;
    match action {
        MemberAction::Add { peer_address, name, role, allow_pending } => {
            let (proposer, name) = (Proposer { force: false, ..*proposer }, name.as_deref());
            Admission::new(local, proposer)
                .add_node_at(&peer_address, name, role, allow_pending)
                .await
        }
        MemberAction::Remove(name) => {
            let (member, part) = find(&replica.cluster, &name)?;
            take_vote(proposer, member.id, MemberChange::Remove(member.id)).await?;
            proposer.wait_for_membership(|now| now.get(member.id).is_none()).await?;
            Ok((member, role(part)))
        }
        MemberAction::Demote(name) => {
            let (known, part) = find(&replica.cluster, &name)?;
            let member = Member { promote: false, ..known.clone() };
            if part.is_voter() {
                take_vote(proposer, member.id, MemberChange::Demote(member.id)).await?;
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

/// Names the cause if a change does not finish, or must wait for another one, because the quorum is lost. No
/// entry can be committed then, not even the removal of the voter that causes the loss.
fn explain_blocked(replica: &RunningReplica, error: LeaderError) -> LeaderError {
    let LeaderError::Error(error) = error else { return error };
    let is_blocked = matches!(error.code, ErrorCode::ChangeInProgress | ErrorCode::Timeout);
    let Some(problem) = lost_quorum(&replica.cluster).filter(|_| is_blocked) else {
        return error.into();
    };
    let detail = format!("{}; {}", error.detail, problem.detail);
    let hint =
        format!("no change is possible without a quorum, also with --force; {}", problem.hint);
    // A client that retries would hide the advice until its deadline.
    let retry = if error.code == ErrorCode::Timeout { error.retry } else { Retry::Never };
    Error { detail, retry, ..error }.hint(hint).into()
}

/// Stores a new peer address of a member.
async fn move_member(
    proposer: &Proposer<'_>,
    id: NodeId,
    address: String,
) -> Result<ChangedMember, LeaderError> {
    check_address(&address)?;
    let membership = proposer.replica.cluster.membership();
    let (known, part) =
        membership.get(id).ok_or_else(|| member_not_found(&membership, &id.to_string()))?;
    let mut others = membership.members().map(|(member, _)| member);
    if let Some(other) = others.find(|it| it.id != id && it.peer_address == address) {
        let detail = format!("{address} is the address of the member {}", other.name);
        return Err(Error::new(ErrorCode::MemberExists, detail).into());
    }
    // A member whose name is not known yet is named after its address.
    let name = match known.name.strip_suffix(&known.peer_address) {
        Some(scheme) if known.is_pending() => format!("{scheme}{address}"),
        _ => known.name.clone(),
    };
    let member = Member { name, peer_address: address, ..known.clone() };
    member.check_texts()?;
    proposer.propose(vec![MemberChange::Update(member.clone())]).await?;
    Ok((member, role(part)))
}

/// Allows the leader to promote a learner, and waits until the learner is a voter.
async fn promote(proposer: &Proposer<'_>, name: &str) -> Result<ChangedMember, LeaderError> {
    let (member, part) = find(&proposer.replica.cluster, name)?;
    let obstacle = || proposer.replica.cluster.obstacle(member.id).filter(|_| !part.is_voter());
    check_promotion(&proposer.replica.cluster, &member, part, proposer.force)?;
    if !part.is_voter() && !member.promote {
        let changes = vec![MemberChange::Update(Member { promote: true, ..member.clone() })];
        proposer.propose(changes).await?;
    }
    let member = Member { promote: true, ..member.clone() };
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
            let cause = obstacle().map(|it| format!(": {}", it.detail)).unwrap_or_default();
            let detail = format!("{} has not caught up yet{cause}", member.name);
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

/// Proposes a change that removes or demotes a member. If the member is this node, transfers leadership to another
/// voter instead. The next leader then continues the request.
async fn take_vote(
    proposer: &Proposer<'_>,
    id: NodeId,
    change: MemberChange,
) -> Result<(), LeaderError> {
    let cluster = &proposer.replica.cluster;
    let local = cluster.local_member.id;
    if id != local || cluster.membership().voters().all(|voter| voter == local) {
        return proposer.propose(vec![change]).await.map(drop);
    }
    proposer.check_quorum(&[change]).await?;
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
    let to = find_wanted_leader(&replica.cluster, to)?;
    let leadership = replica.cluster.status.values().leadership;
    if to == Some(local) {
        return Ok((local, leadership.term));
    }
    // The leader accepts no writes during a transfer. A node that has just started needs a moment to connect.
    let until = deadline.min(Instant::now() + TRANSFER_TIMEOUT);
    while let Err(error) = find_successors(&replica.cluster, local, to) {
        if Instant::now() + PAUSE >= until {
            return Err(error.into());
        }
        tokio::time::sleep(PAUSE).await;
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

/// Checks that the disk of a learner allows it to vote.
pub(super) fn check_promotion(
    cluster: &Cluster,
    member: &Member,
    part: VotingRole,
    force: bool,
) -> Result<(), Error> {
    match cluster.obstacle(member.id) {
        Some(it) if it.cause.concerns_disk() && !part.is_voter() && !force => {
            Err(unfit(&member.name, "a voter", &it))
        }
        _ => Ok(()),
    }
}

/// Returns the voter that a transfer names. Without a name, checks that the cluster has a second voter.
pub(super) fn find_wanted_leader(
    cluster: &Cluster,
    name: Option<&str>,
) -> Result<Option<NodeId>, Error> {
    match name.map(|name| find(cluster, name)).transpose()? {
        Some((member, part)) if part.is_voter() => Ok(Some(member.id)),
        Some((Member { name, .. }, _)) => {
            let detail = format!("{name} is a learner, so it cannot become the leader");
            let hint = format!("promote this member first: remex cluster promote {name}");
            Err(Error::new(ErrorCode::Conflict, detail).hint(hint))
        }
        None if cluster.membership().voters().any(|voter| Some(voter) != cluster.leader()) => {
            Ok(None)
        }
        None => {
            let detail = "the cluster has no other voter that could become the leader";
            Err(Error::new(ErrorCode::Conflict, detail).hint("add or promote another member first"))
        }
    }
}

/// Returns the voter `to`, or all voters except the leader, but only those that take entries. Fails if none does.
pub(super) fn find_successors(
    cluster: &Cluster,
    leader: NodeId,
    to: Option<NodeId>,
) -> Result<Vec<NodeId>, Error> {
    let membership = cluster.membership();
    let wanted = membership.voters().filter(|id| *id != leader && to.is_none_or(|to| to == *id));
    let (fit, others): (Vec<_>, Vec<_>) = wanted.partition(|id| cluster.takes_entries(*id));
    match others.into_iter().find_map(|id| Some((id, cluster.obstacle(id)?))) {
        Some((id, obstacle)) if fit.is_empty() => {
            Err(unfit(&cluster.name(id), "the leader", &obstacle))
        }
        _ => Ok(fit),
    }
}

/// Returns the error for a member that cannot get a role because it takes no entries.
fn unfit(name: &str, role: &str, obstacle: &Obstacle) -> Error {
    let detail = format!("{name} cannot become {role}: {}", obstacle.detail);
    Error::new(ErrorCode::Conflict, detail).hint(obstacle.cause.hint(name))
}

pub(super) fn find(cluster: &Cluster, name: &str) -> Result<(Member, VotingRole), Error> {
    let membership = cluster.membership();
    match resolve(&membership, name).or_else(|| find_started_member(cluster, &membership, name)) {
        Some((member, part)) => Ok((member.clone(), part)),
        None => Err(member_not_found(&membership, name)),
    }
}

/// Finds a member by the name that its node reports. For a short time after the first start of the node, the
/// membership has only its address.
fn find_started_member<'a>(
    cluster: &Cluster,
    membership: &'a Membership,
    name: &str,
) -> Option<(&'a Member, VotingRole)> {
    membership.members().find(|(member, _)| member.is_pending() && cluster.name(member.id) == name)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use remex_consensus::Marks;
    use remex_model::{ClusterId, Incarnation};

    use super::*;
    use crate::Security;
    use crate::shared::samples::member;

    #[test]
    fn started_members_are_found_by_name_before_the_membership_has_it() {
        let pending = |id| {
            let name = member(id).peer_address;
            Member { incarnation: Incarnation(0), name, ..member(id) }
        };
        let (status, marks) = (Arc::default(), Marks::default());
        let cluster = Cluster::new(ClusterId(9), member(1), 1, status, marks, Security::default());
        cluster.update(&Arc::new(Membership::initial([1, 2, 3].map(pending))));
        cluster.add_claims(&[member(2)]);
        let found = |name| find(&cluster, name).map(|(it, _)| it.id).map_err(|error| error.code);
        assert_eq!(found("n1"), Ok(NodeId(1)), "the leader itself");
        assert_eq!(found("n2"), Ok(NodeId(2)), "a peer that is not connected");
        assert_eq!(found("n3"), Err(ErrorCode::MemberNotFound), "a node that has never started");
    }
}
