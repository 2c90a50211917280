//! Dry runs of changes: the checks of the leader, without its retries and its test entry.
//!
//! They run on the node that receives the request, because the leader reports the obstacles to all members.

use remex_model::{
    Error, ErrorCode, MemberAction, MemberChange, MemberRequest, NodeId, QuorumView, majority,
};

use super::decide::refusal_error;
use super::guard::{check_change, counting};
use super::leading::{check_promotion, find, find_successors, find_wanted_leader};
use super::{ChangedMember, role};
use crate::peers::cluster::Cluster;
use crate::peers::no_leader::no_leader;

/// Returns the member as it is now, and the quorum after the change.
pub(crate) fn check_member_change(
    cluster: &Cluster,
    request: &MemberRequest,
) -> Result<(ChangedMember, QuorumView), Error> {
    let (MemberAction::Remove(name) | MemberAction::Demote(name) | MemberAction::Promote(name)) =
        &request.action
    else {
        return Err(Error::new(ErrorCode::BadRequest, "adding a member has no dry run"));
    };
    let (member, part) = find(cluster, name)?;
    let (mut after, mut new_voter) = (cluster.membership(), None);
    let change = match request.action {
        MemberAction::Remove(_) => Some(MemberChange::Remove(member.id)),
        MemberAction::Demote(_) => part.is_voter().then_some(MemberChange::Demote(member.id)),
        MemberAction::Promote(_) | MemberAction::Add { .. } => {
            check_promotion(cluster, &member, part, request.force)?;
            new_voter = (!part.is_voter()).then_some(member.id);
            None
        }
    };
    if let Some(change) = change {
        after = match request.force {
            true => after.after(&[change]).map_err(|error| refusal_error(&error.into()))?.into(),
            false => check_change(cluster, &[change]).map_err(|(error, _)| error)?.into(),
        };
        if cluster.leader() == Some(member.id) {
            check_transfer(cluster, None)?;
        }
    }
    let counts = counting(&after, |id| cluster.cause(id));
    let all = || after.voters().chain(new_voter);
    let (voters, reachable) = (all().count(), all().filter(|id| counts(*id)).count());
    Ok(((member, role(part)), QuorumView { voters, reachable, needed: majority(voters) }))
}

/// Returns the voters that could become the leader in a transfer.
pub(crate) fn check_transfer(cluster: &Cluster, to: Option<&str>) -> Result<Vec<NodeId>, Error> {
    let leader = cluster.leader().ok_or_else(|| no_leader(cluster))?;
    match find_wanted_leader(cluster, to)? {
        Some(to) if to == leader => Ok(vec![leader]),
        to => Ok(cluster.likely_successors(&find_successors(cluster, leader, to)?)),
    }
}
