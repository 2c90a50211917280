//! `/v1/cluster/members` and `/v1/cluster/leader/transfer`: membership changes and transfers of leadership.

use axum::Extension;
use axum::extract::{Request, State};
use http::header::LOCATION;
use http::request::Parts;
use http::{HeaderValue, StatusCode, Uri};
use remex_model::{ClusterView, Error, ErrorCode, MemberAction, MemberRequest, MemberView};
use remex_ops::Call;

use super::body;
use crate::admin;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::state::{NativeState, Shared};
use crate::native::wire::{AddMemberBody, LeaderBody, MemberBody, MembersBody, TransferBody};
use crate::native::{dry_run, membership, path, precondition};

const TRANSFER_HINT: &str = r#"the body is {"to":"n2"}, or empty to let the node choose"#;

/// Returns the cluster of this node. A node that knows no members must not make clients drop their other endpoints.
fn known_cluster(shared: &NativeState) -> Result<ClusterView, Error> {
    let view = shared.admin().cluster();
    if view.id.is_none() || view.members.is_empty() {
        let detail = "this node has not joined a cluster, so it knows no members";
        return Err(Error::new(ErrorCode::NotReady, detail)
            .hint("use another node; to see what this node waits for, run: remex status")
            .retry_after(1000));
    }
    Ok(view)
}

pub(crate) async fn list(State(shared): Shared, uri: Uri) -> HandlerResult {
    let view = known_cluster(&shared)?;
    let members = view.members.into_iter().map(|it| (it, shared.admin()).into()).collect();
    response::info(&uri, &MembersBody { changing: view.changing, members })
}

pub(crate) async fn get(State(shared): Shared, parts: Parts) -> HandlerResult {
    let is_pretty = response::is_pretty(&parts.uri)?;
    let member =
        membership::find(known_cluster(&shared)?, &membership::named(path::placeholder(&parts))?)?;
    Ok(response::json(StatusCode::OK, &MemberBody::from((member, shared.admin())), is_pretty))
}

pub(crate) async fn add(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["force", "pretty"])?;
    let (is_forced, is_pretty) = (query.flag("force")?, query.flag("pretty")?);
    let body = body::json::<AddMemberBody>(&call, &parts, body, membership::ADD_HINT).await?;
    let body = body.ok_or_else(|| body::missing(membership::ADD_HINT))?;
    let request = MemberRequest { action: membership::add(body)?, force: is_forced };
    let member = change(&shared, &call, request).await?;
    let location = HeaderValue::try_from(format!("/v1/cluster/members/{}", member.id));
    let mut response = response::json(
        StatusCode::ACCEPTED,
        &MemberBody::from((member, shared.admin())),
        is_pretty,
    );
    let location = location.expect("an id has hexadecimal digits");
    response.headers_mut().insert(LOCATION, location);
    Ok(response)
}

pub(crate) async fn remove(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
) -> HandlerResult {
    change_one(&shared, &call, &parts, MemberAction::Remove).await
}

pub(crate) async fn promote(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
) -> HandlerResult {
    change_one(&shared, &call, &parts, MemberAction::Promote).await
}

pub(crate) async fn demote(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
) -> HandlerResult {
    change_one(&shared, &call, &parts, MemberAction::Demote).await
}

pub(crate) async fn transfer(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let (is_dry_run, is_pretty) = dry_run::switches(parts.uri.query())?;
    let TransferBody { to } =
        body::json(&call, &parts, body, TRANSFER_HINT).await?.unwrap_or_default();
    if is_dry_run {
        let would = dry_run::members::transfer(shared.admin(), &call, to).await?;
        return Ok(dry_run::respond(would, is_pretty));
    }
    let deadline = call.deadline_in(shared.change_timeout);
    let context = call.context_until(deadline);
    let (id, term) =
        admin::within(deadline, shared.admin().transfer_leadership(&context, to)).await?;
    let members = shared.admin().cluster().members;
    let name = members.into_iter().find(|member| member.id == id).map(|member| member.name);
    let temporary = dry_run::members::leads_temporarily(shared.admin(), id).then_some(true);
    let body = LeaderBody { leader: id.to_string(), name, term: term.get(), temporary };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}

/// Changes the member in the path.
async fn change_one(
    shared: &NativeState,
    call: &Call,
    parts: &Parts,
    action: fn(String) -> MemberAction,
) -> HandlerResult {
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["force", "dry_run", "pretty"])?;
    let (is_forced, is_pretty) = (query.flag("force")?, query.flag("pretty")?);
    let action = action(membership::named(path::placeholder(parts))?);
    let request = MemberRequest { action, force: is_forced };
    if query.flag("dry_run")? {
        let body = dry_run::members::change(shared.admin(), call, request).await?;
        return Ok(dry_run::respond(body, is_pretty));
    }
    let member = change(shared, call, request).await?;
    Ok(response::json(StatusCode::OK, &MemberBody::from((member, shared.admin())), is_pretty))
}

async fn change(
    shared: &NativeState,
    call: &Call,
    request: MemberRequest,
) -> Result<MemberView, Error> {
    admin::change_members(shared.admin(), call, request, call.deadline_in(shared.change_timeout))
        .await
}
