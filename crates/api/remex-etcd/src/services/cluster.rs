//! The service `Cluster`: lists and changes the members.
//!
//! Remex adds every member as a learner, and promotes it once it has caught up. So a member that was added as a voter is
//! reported as one, but cannot endanger the quorum while its node does not run.

use std::time::{Duration, Instant};

use remex_input::address::{Address, Scheme};
use remex_model::auth::Need;
use remex_model::{Consistency, ErrorCode, MemberAction, MemberRole, MemberView, NodeId, majority};
use tokio::time::timeout;

use crate::context::Context;
use crate::proto::{
    Member, MemberAddRequest, MemberAddResponse, MemberId, MemberListRequest, MemberUpdateRequest,
    MembersResponse,
};
use crate::status::Status;

/// How long a change waits for a node that has just started and takes no entries yet.
const START_WAIT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(20);

/// While users are enabled, a caller without credentials sees only this node by default, as in `/v1/node`. Patroni up to 4.1.0
/// lists the members before it logs in.
pub(crate) async fn list(
    context: &Context,
    request: MemberListRequest,
) -> Result<MembersResponse, Status> {
    let is_stranger = context.is_stranger();
    if !is_stranger {
        if !context.may_probe() {
            context.authorize(Need::User).await?;
        }
        if request.linearizable {
            context.catch_up(Consistency::Linearizable).await?;
        }
    }
    let mut cluster = context.admin().cluster();
    let sees_all = !is_stranger || context.api.options.has_public_members;
    cluster.members.retain(|member| sees_all || member.id == context.admin().id());
    // A node that has not joined yet must not make clients drop their other endpoints.
    cluster.id.ok_or(Status::NO_LEADER)?;
    Ok(response(context, cluster.members))
}

pub(crate) async fn add(
    context: &Context,
    request: MemberAddRequest,
) -> Result<MemberAddResponse, Status> {
    let (scheme, peer_address) = parse_urls(&request.peer_urls)?;
    let mut members = members_before_change(context).await?;
    let options = &context.api.options;
    if members.iter().any(|member| member.peer_address == peer_address) {
        return Err(Status::PEER_URLS_EXIST);
    }
    if options.checks_new_members {
        check_voters(context, &members, request.is_learner).await?;
    }
    let learners = members.iter().filter(|member| is_learner(member)).count();
    if request.is_learner && learners >= options.learners_max {
        return Err(Status::TOO_MANY_LEARNERS);
    }
    let role = if request.is_learner { MemberRole::Learner } else { MemberRole::Voter };
    let name = Some(format!("{scheme}://{peer_address}"));
    let action = MemberAction::Add { peer_address, name, role, allow_pending: true };
    let added = change(context, action).await?;
    let member = Some(member(context, added.clone()));
    members.push(added);
    let MembersResponse { header, members } = response(context, members);
    Ok(MemberAddResponse { header, member, members })
}

pub(crate) async fn remove(
    context: &Context,
    request: MemberId,
) -> Result<MembersResponse, Status> {
    let mut members = members_before_change(context).await?;
    let removed = take(&mut members, request.id)?;
    match change(context, MemberAction::Remove(removed.id.to_string())).await {
        Ok(_) => Ok(response(context, members)),
        Err(status)
            if status.cause() == Some(ErrorCode::WouldLoseQuorum)
                && has_lost_voter(context, &members) =>
        {
            Err(Status::UNHEALTHY)
        }
        Err(status) => Err(status),
    }
}

pub(crate) async fn update(
    context: &Context,
    request: MemberUpdateRequest,
) -> Result<MembersResponse, Status> {
    let (_, address) = parse_urls(&request.peer_urls)?;
    let mut members = members_before_change(context).await?;
    let id = take(&mut members, request.id)?.id;
    members.push(context.admin().move_member(&context.call.context(), id, address).await?);
    context.catch_up(Consistency::Linearizable).await?;
    Ok(response(context, members))
}

pub(crate) async fn promote(
    context: &Context,
    request: MemberId,
) -> Result<MembersResponse, Status> {
    let mut members = members_before_change(context).await?;
    let learner = take(&mut members, request.id)?;
    if !is_learner(&learner) {
        return Err(Status::NOT_A_LEARNER);
    }
    if learner.pending {
        return Err(Status::LEARNER_NOT_READY);
    }
    let promoted = context.admin().promote_if_ready(&context.call.context(), learner.id).await;
    members.push(promoted.map_err(|error| match error.code {
        ErrorCode::Conflict | ErrorCode::WouldLoseQuorum => Status::LEARNER_NOT_READY,
        _ => error.into(),
    })?);
    wait_for_change(context).await;
    Ok(response(context, members))
}

async fn members_before_change(context: &Context) -> Result<Vec<MemberView>, Status> {
    context.authorize(Need::Root).await?;
    context.catch_up(Consistency::Linearizable).await?;
    Ok(context.admin().cluster().members)
}

/// Changes the membership. Afterwards, the list of this node contains the change.
async fn change(context: &Context, action: MemberAction) -> Result<MemberView, Status> {
    let member = context.admin().change_members(&context.call.context(), action.into()).await?;
    if member.id != context.admin().id() {
        wait_for_change(context).await;
    }
    Ok(member)
}

/// Lets this node apply a committed change. The client must learn of its success even if that takes too long.
async fn wait_for_change(context: &Context) {
    timeout(half_the_time(context), context.catch_up(Consistency::Linearizable)).await.ok();
}

fn half_the_time(context: &Context) -> Duration {
    context.call.deadline().saturating_duration_since(Instant::now()) / 2
}

fn take(members: &mut Vec<MemberView>, id: u64) -> Result<MemberView, Status> {
    let position = members.iter().position(|member| member.id == NodeId(id));
    Ok(members.remove(position.ok_or(Status::MEMBER_NOT_FOUND)?))
}

/// Checks the URLs of a member. Returns the scheme and the address of the first one, because a member has one address.
fn parse_urls(urls: &[String]) -> Result<(&'static str, String), Status> {
    let parse = |url: &String| {
        let Address { scheme, host, port } = Address::parse(url).ok()?;
        let scheme = if scheme? == Scheme::Https { "https" } else { "http" };
        Some((scheme, format!("{host}:{}", port?)))
    };
    let parsed: Option<Vec<_>> = urls.iter().map(parse).collect();
    parsed.and_then(|urls| urls.into_iter().next()).ok_or(Status::MEMBER_URLS_INVALID)
}

/// Refuses a new member as etcd does: if the voters that have started would have no quorum, or if one of them takes no entries.
async fn check_voters(
    context: &Context,
    members: &[MemberView],
    adds_learner: bool,
) -> Result<(), Status> {
    let voters = || members.iter().filter(|member| !is_learner(member));
    let (count, started) = (voters().count(), voters().filter(|member| !member.pending).count());
    // A cluster of one member could never grow otherwise.
    if !adds_learner && count > 1 && started < majority(count + 1) {
        return Err(Status::NOT_ENOUGH_STARTED);
    }
    let is_healthy = holds_soon(context, || !has_lost_voter(context, members)).await;
    if is_healthy { Ok(()) } else { Err(Status::UNHEALTHY) }
}

fn is_learner(member: &MemberView) -> bool {
    member.role == MemberRole::Learner && !member.auto_promote
}

fn has_lost_voter(context: &Context, members: &[MemberView]) -> bool {
    let mut voters = members.iter().filter(|it| it.role == MemberRole::Voter && !it.pending);
    voters.any(|voter| !context.admin().takes_entries(voter.id))
}

/// Waits for a condition for at most [`START_WAIT`], and leaves half of the request's time for the response.
async fn holds_soon(context: &Context, holds: impl Fn() -> bool) -> bool {
    let start = Instant::now();
    let limit = START_WAIT.min(half_the_time(context));
    while !holds() {
        if start.elapsed() >= limit {
            return false;
        }
        tokio::time::sleep(PAUSE).await;
    }
    true
}

fn response(context: &Context, mut members: Vec<MemberView>) -> MembersResponse {
    members.sort_by_key(|member| member.id);
    let members = members.into_iter().map(|view| member(context, view)).collect();
    // The header of etcd has no revision here.
    MembersResponse { header: context.header(remex_model::Revision(0)), members }
}

fn member(context: &Context, view: MemberView) -> Member {
    let scheme = if context.api.options.has_peer_tls { "https" } else { "http" };
    // A member that a client of etcd has added has its URL as its name until it starts.
    let peer_url = match view.name.split_once("://") {
        Some(_) if view.pending => view.name.clone(),
        _ => format!("{scheme}://{}", view.peer_address),
    };
    Member {
        id: view.id.get(),
        is_learner: is_learner(&view),
        name: if view.pending { String::new() } else { view.name },
        peer_urls: vec![peer_url],
        client_urls: Some(view.client_url).into_iter().filter(|url| !url.is_empty()).collect(),
    }
}
