//! Describes changes of the members and of the leader.

use remex_model::{
    Admin, Error, MemberAction, MemberRequest, MemberRole, MemberView, NodeId, QuorumView,
};
use remex_ops::Call;

use super::words::counted;
use crate::native::wire::DryRunBody;

pub(in crate::native) async fn change(
    admin: &dyn Admin,
    call: &Call,
    request: MemberRequest,
) -> Result<DryRunBody, Error> {
    call.check_writable()?;
    let (member, quorum) = admin.check_member_change(&call.context(), request.clone()).await?;
    let MemberView { name, id, leader, .. } = member;
    let (role, is_voter) = (member.role.as_str(), member.role == MemberRole::Voter);
    let (action, loses_vote) = match request.action {
        MemberAction::Remove(_) => {
            (format!("remove the {role} {name} ({id}) permanently, and stop its node"), is_voter)
        }
        MemberAction::Promote(_) if !is_voter => {
            (format!("make {name} a voter once it has caught up"), false)
        }
        MemberAction::Demote(_) if is_voter => (format!("make {name} a learner"), true),
        _ => (format!("keep {name} a {role}"), false),
    };
    let would = [
        (loses_vote && leader).then(|| format!("transfer leadership from {name} to another voter")),
        Some(action),
        loses_vote.then(|| describe(quorum)),
    ];
    let would: Vec<String> = would.into_iter().flatten().collect();
    Ok(DryRunBody { quorum: Some(quorum.into()), ..would.into() })
}

fn describe(quorum: QuorumView) -> String {
    let (voters, QuorumView { reachable, needed, .. }) =
        (counted(quorum.voters as u64, "voter"), quorum);
    match quorum.margin() {
        Some(0) => format!("leave {voters}, and the next failure would stop all writes"),
        Some(margin) => format!("leave {voters}, of which {margin} more could fail"),
        None => format!(
            "stop all writes: only {reachable} of {voters} could take writes, and a quorum needs {needed}"
        ),
    }
}

pub(in crate::native) async fn transfer(
    admin: &dyn Admin,
    call: &Call,
    to: Option<String>,
) -> Result<String, Error> {
    let successors = admin.check_transfer(&call.context(), to).await?;
    let mut members = admin.cluster().members;
    members.retain(|member| successors.contains(&member.id));
    if let [MemberView { name, leader: true, .. }] = &members[..] {
        return Ok(format!("keep {name} the leader"));
    }
    let names: Vec<String> = members.into_iter().map(|member| member.name).collect();
    let mut would = format!("transfer leadership to {}", names.join(" or "));
    if successors.iter().all(|id| leads_temporarily(admin, *id)) {
        would.push_str(", until it returns to a preferred leader");
    }
    Ok(would)
}

/// Returns whether the setting `preferred-leaders` would take the leadership from this member again.
pub(in crate::native) fn leads_temporarily(admin: &dyn Admin, member: NodeId) -> bool {
    let preferred = admin.preferred_leaders();
    !preferred.is_empty() && !preferred.contains(&member)
}
