//! The service `Maintenance`, except for snapshots. Every user may read the status and the alarms. The rest needs root.

pub(crate) mod alarm;
mod hash;

use std::time::Duration;

use remex_model::auth::Need;
use remex_model::{MemberRole, MemberView, NodeId, NodeRole};

use crate::api::{CLUSTER_VERSION, VERSION};
use crate::context::Context;
use crate::convert::signed;
use crate::proto::{
    DowngradeInfo, DowngradeRequest, DowngradeResponse, Empty, HeaderResponse, MoveLeaderRequest,
    StatusResponse, downgrade_action,
};
use crate::space;
use crate::status::Status;

pub(crate) use alarm::alarm;
pub(crate) use hash::{hash, hash_kv};

/// A defragmentation copies all data of the node.
const DEFRAGMENT_MAX: Duration = Duration::from_secs(3600);

pub(crate) async fn status(context: &Context, _request: Empty) -> Result<StatusResponse, Status> {
    let node = context.admin().status();
    // A repair or a removal may have begun since the transport has admitted the call.
    let has_no_replica = matches!(node.role, NodeRole::Waiting | NodeRole::Repairing);
    if has_no_replica || context.admin().served_cluster().is_none() {
        return Err(Status::NO_LEADER);
    }
    let no_leader = node.leader.is_none().then(|| Status::NO_LEADER.message().to_owned());
    let alarms = alarm::raised(context).into_iter().map(alarm::to_text);
    // Tools divide by the size.
    let size = context.admin().stored_bytes().max(1);
    Ok(StatusResponse {
        header: context.header(node.revision),
        version: VERSION.to_owned(),
        db_size: signed(size),
        leader: node.leader.map_or(0, NodeId::get),
        raft_index: node.commit_index.get(),
        raft_term: node.term.get(),
        raft_applied_index: node.applied_index.get(),
        errors: no_leader.into_iter().chain(alarms).collect(),
        db_size_in_use: signed(size),
        is_learner: node.role == NodeRole::Learner,
        storage_version: CLUSTER_VERSION.to_owned(),
        db_size_quota: signed(space::limit_bytes(&context.api)),
        downgrade_info: Some(DowngradeInfo::default()),
    })
}

pub(crate) async fn defragment(
    context: &Context,
    _request: Empty,
) -> Result<HeaderResponse, Status> {
    context.call.check_writable()?;
    let deadline = context.call.deadline_in(DEFRAGMENT_MAX);
    context.admin().defragment(&context.call.context_until(deadline)).await?;
    // etcd sends no header, and the tests of its client libraries check that.
    Ok(HeaderResponse { header: None })
}

pub(crate) async fn move_leader(
    context: &Context,
    request: MoveLeaderRequest,
) -> Result<HeaderResponse, Status> {
    context.authorize(Need::Root).await?;
    context.call.check_writable()?;
    let (admin, target) = (context.admin(), NodeId(request.target_id));
    if admin.leader() != Some(admin.id()) {
        return Err(Status::NOT_LEADER);
    }
    let is_target = |member: &MemberView| member.id == target && member.role == MemberRole::Voter;
    if !admin.cluster().members.iter().any(is_target) {
        return Err(Status::BAD_TRANSFEREE);
    }
    if target != admin.id() {
        admin.transfer_leadership(&context.call.context(), Some(target.to_string())).await?;
    }
    Ok(HeaderResponse { header: context.current_header() })
}

/// Refuses every target, because the version of etcd that Remex reports says nothing about its data.
pub(crate) async fn downgrade(
    context: &Context,
    request: DowngradeRequest,
) -> Result<DowngradeResponse, Status> {
    context.authorize(Need::Root).await?;
    let numbers: Result<Vec<u64>, _> = request.version.split('.').map(str::parse).collect();
    Err(match (request.action, numbers.as_deref()) {
        (downgrade_action::CANCEL, _) => Status::NO_DOWNGRADE,
        (_, Ok([_, _] | [_, _, _])) => Status::DOWNGRADE_VERSION_INVALID,
        _ => Status::DOWNGRADE_VERSION_FORMAT,
    })
}
