//! `/v1/kube/undo` gives objects of Kubernetes their earlier state, and `/v1/kube/manifests` leaves that to `kubectl`.

pub(in crate::native::routes) mod request;
pub(in crate::native::routes) mod response;

use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::{Request, State};
use http::StatusCode;
use http::request::Parts;
use remex_input::hint::Reader;
use remex_kube::undo::{Action, Extract, Plan, Target, Undo, Writer};
use remex_kube::{Part, Selection};
use remex_model::auth::{Need, Verb};
use remex_model::{Consistency, Error, ErrorCode, KeyRange};
use remex_ops::{Call, compute};

use self::request::UndoRequest;
use self::response::{ManifestsBody, UndoBody};
use crate::native::query::Query;
use crate::native::response::{HandlerResult, json};
use crate::native::routes::body;
use crate::native::state::{NativeState, Shared};
use crate::native::{media, precondition};

/// Time limit for a body, which can have the objects of a backup.
const UPLOAD_MAX: Duration = Duration::from_secs(60);

pub(crate) async fn execute(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    // The task completes the undo even if the client disconnects.
    let responding = Box::pin(async move { respond(&shared, &call, request).await });
    let task = tokio::spawn(Reader::current().scope(responding));
    task.await.map_err(|error| {
        let code = if error.is_panic() { ErrorCode::Internal } else { ErrorCode::Draining };
        Error::new(code, format!("the undo was stopped: {error}")).effect_unknown()
    })?
}

async fn respond(shared: &NativeState, call: &Call, request: Request) -> HandlerResult {
    // The head keeps the shares and the memory of this job until the function returns.
    let (parts, body) = request.into_parts();
    let is_pretty = check_head(&parts)?;
    let request = read_request(call, &parts, body).await?;
    // The upload must not shorten the time for the work.
    let call = &call.restarted();
    let plan = make_plan(call, &request, Verb::Write).await?;
    // A dry run checks the permissions too, so that it does not promise what the undo cannot do.
    let keys = Vec::from_iter(plan.keys().iter().map(KeyRange::single));
    shared.server.authorize(call, Need::Ranges(Verb::Write, &keys)).await?;
    if request.is_check {
        let missing = Box::pin(plan.find_missing(call)).await?;
        let mut body = UndoBody::preview(&plan, &[]);
        body.add_missing(&missing);
        return Ok(json(StatusCode::OK, &body, is_pretty));
    }
    let differences = plan.differences().await?;
    if request.is_dry_run || plan.changes.is_empty() {
        return Ok(json(StatusCode::OK, &UndoBody::preview(&plan, &differences), is_pretty));
    }
    call.check_writable()?;
    let writer = Box::pin(Writer::prepare(call, &plan)).await?;
    // The record comes first, so that an interrupted undo has one too.
    shared
        .admin()
        .record_action(&call.context(), "kube.undo", &describe(&request.undo, &plan))
        .await;
    let before = writer.before();
    let written = Box::pin(writer.write()).await?;
    let missing = Box::pin(plan.find_missing(call)).await.map_err(Error::effect_unknown)?;
    let mut body = UndoBody::preview(&plan, &differences);
    body.add_missing(&missing);
    body.add_result(&plan, &written, before, matches!(request.undo.target, Target::Entry { .. }));
    Ok(json(StatusCode::OK, &body, is_pretty))
}

pub(crate) async fn manifests(Extension(call): Extension<Call>, request: Request) -> HandlerResult {
    let (parts, body) = request.into_parts();
    let is_pretty = check_head(&parts)?;
    let mut request = read_request(&call, &parts, body).await?;
    request.undo.options.is_for_kubectl = true;
    let call = &call.restarted();
    let plan = make_plan(call, &request, Verb::Read).await?;
    let manifests = Box::pin(plan.manifests(request.shows_secrets)).await?;
    Ok(json(StatusCode::OK, &ManifestsBody::new(&plan, &manifests), is_pretty))
}

/// Returns whether the response should be pretty.
fn check_head(parts: &Parts) -> Result<bool, Error> {
    precondition::none(&parts.headers)?;
    media::of(&parts.headers)?;
    Query::parse(parts.uri.query(), &["pretty"])?.flag("pretty")
}

async fn read_request(call: &Call, parts: &Parts, body: Body) -> Result<UndoRequest, Error> {
    let deadline = call.deadline_in(UPLOAD_MAX);
    let body = remex_server::read(body, body::bytes_max(call, parts), deadline, Extract::too_large)
        .await?;
    compute(move || UndoRequest::parse(body)).await?
}

async fn make_plan(call: &Call, request: &UndoRequest, verb: Verb) -> Result<Plan, Error> {
    // Planning decodes the objects of the backup, so a user whose permissions are for other keys must not get that far.
    let registry = request.undo.target.selector().registry.range();
    call.permitted(verb, registry, Consistency::Linearizable).await?;
    let plan = Box::pin(request.undo.plan(call)).await?;
    // Nodes can differ in their history and their release, and the history shrinks while the user reads the preview.
    if request.if_digest.is_some_and(|digest| digest != plan.digest()) {
        return Err(Error::new(
            ErrorCode::RevisionMismatch,
            "the list of objects is no longer that of the preview",
        )
        .hint("look at the changes again, and repeat the undo"));
    }
    let is_of_entry = matches!(request.undo.target, Target::Entry { .. });
    // Labels or a release narrow a kind down to what the user has meant.
    if request.names_namespace && !is_of_entry && !plan.selection().depends_on_content() {
        plan.selection().parts.iter().try_for_each(refuse_whole_cluster)?;
    }
    Ok(plan)
}

/// A kind without namespaces ignores the namespace of a request. So `undo namespace -n shop` would delete all newer namespaces.
fn refuse_whole_cluster(part: &Part) -> Result<(), Error> {
    let kind = &part.resource;
    let refuse = |detail, hint| Err(Error::new(ErrorCode::BadRequest, detail).hint(hint));
    match &part.name {
        _ if part.is_namespaced => Ok(()),
        None => refuse(
            format!("{kind} are not in a namespace, so the undo would include all of them"),
            "name one object, as KIND/NAME",
        ),
        Some(name) if kind.is("apiextensions.k8s.io", "customresourcedefinitions") => refuse(
            format!("the undo of {name} would include its resources in all namespaces"),
            "omit the namespace, or name the kind of the resources",
        ),
        Some(_) => Ok(()),
    }
}

/// Returns the detail of the audit record.
fn describe(undo: &Undo, plan: &Plan) -> String {
    let objects = match &undo.target {
        Target::Entry { revision, .. } => format!("the entry {revision}"),
        Target::Since { selector, .. } | Target::Backup { selector, .. } => {
            let mut text = describe_selection(plan.selection());
            text.extend(
                selector.labels.as_ref().map(|labels| format!(" with the labels {labels}")),
            );
            text
        }
    };
    let source = if matches!(undo.target, Target::Backup { .. }) { " of a backup" } else { "" };
    let counts = [Action::Restore, Action::Change, Action::Delete].map(|action| {
        let count = plan.changes.iter().filter(|change| change.action() == action).count();
        format!("{} {count}", action.as_str())
    });
    let prefix = plan.selection().registry.prefix();
    format!("undo {objects} under {prefix} to revision {}{source}: {}", plan.to, counts.join(", "))
}

fn describe_selection(selection: &Selection) -> String {
    let describe_part = |part: &Part| match &part.name {
        Some(name) => format!("{}/{name}", part.resource),
        None => part.resource.to_string(),
    };
    let mut text = Vec::from_iter(selection.parts.iter().map(describe_part)).join(",");
    if text.is_empty() {
        text.push_str("all objects");
    }
    let mut namespace = match selection.parts.first() {
        Some(part) => part.namespace.as_ref(),
        None => selection.namespace.as_ref(),
    };
    if let Some(release) = &selection.release {
        text.push_str(&format!(" of the release {}", release.name));
        namespace = release.namespace.as_ref();
    }
    text.extend(namespace.map(|name| format!(" in the namespace {name}")));
    text
}
