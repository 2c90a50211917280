//! `/v1/locks/{name}`: locks and elections.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::{Request, State};
use http::StatusCode;
use http::request::Parts;
use remex_model::auth::{Need, Verb};
use remex_model::{Error, ErrorCode, Key, Revision, WriteResult};
use remex_ops::Call;
use remex_ops::lock::{self as ops, Release};

use super::body;
use crate::native::lock::{self, HeldBody, LockBody, LockKeyBody, RequestBody};
use crate::native::query::{Query, invalid};
use crate::native::response::{self, HandlerResult};
use crate::native::state::{NativeState, Shared};
use crate::native::wire::DeleteBody;
use crate::native::{convert, lease, path, precondition};

pub(crate) async fn acquire(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["pretty", "name"])?;
    let is_pretty = query.flag("pretty")?;
    let name = lock::name(path::placeholder(&parts), &query)?;
    // A client that cannot see the holder must not enter the queue.
    shared.server.authorize(&call, Need::Range(Verb::Read, &name.range())).await?;
    let body = body::json::<RequestBody>(&call, &parts, body, lock::HINT).await?;
    let request = body.unwrap_or_default().into_request(name.clone())?;
    // A waiting request ends when its client disconnects, and does not count as a connection.
    let stream = shared.server.open_stream(&parts.extensions)?;
    let shutdown = shutdown(Arc::clone(&shared));
    let result = ops::acquire(&call, &shared.lock_queues, request, shutdown, stream).await?;
    let (key, revision) = lock::granted(&name, result)?;
    let body = HeldBody { name: name.as_str(), key: LockKeyBody::new(&key, None) };
    let mut response = response::json(StatusCode::OK, &body, is_pretty);
    response::add_revision(&mut response, revision);
    Ok(response)
}

pub(crate) async fn get(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &["after", "wait", "pretty", "name"])?;
    let is_pretty = query.flag("pretty")?;
    let name = lock::name(path::placeholder(&parts), &query)?;
    let wait = query.duration("wait", (Duration::ZERO, lock::WAIT_MAX))?;
    let after = Revision(query.number("after")?.unwrap_or(0));
    if wait.is_none()
        && let Some(after) = query.text("after")
    {
        return Err(invalid("after", after, "it also needs `wait`, such as `wait=30s`").into());
    }
    let _stream = wait.map(|_| shared.server.open_stream(&parts.extensions)).transpose()?;
    let wait = wait.unwrap_or_default();
    let shutdown = shutdown(Arc::clone(&shared));
    let (queue, value) =
        ops::wait_for_holder(&call, &shared.lock_queues, &name, after, wait, shutdown).await?;
    let body = LockBody::new(&name, &queue, value.as_ref());
    let mut response = response::json(StatusCode::OK, &body, is_pretty);
    response::add_revision(&mut response, queue.revision());
    Ok(response)
}

pub(crate) async fn release(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["lease", "key", "pretty", "name"])?;
    let is_pretty = query.flag("pretty")?;
    let name = lock::name(path::placeholder(&parts), &query)?;
    let release = match (query.text("lease"), query.text("key")) {
        (Some(lease), None) => Release::Lease(lease::parse(lease)?),
        (None, Some(key)) => Release::Key(Key::from(key)),
        _ => {
            let detail = "the request must have either `lease` or `key`";
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint("use the lease or the key from the response that granted the lock")
                .into());
        }
    };
    let written = ops::release(&call, &name, release).await?;
    let [WriteResult::Deleted { count: deleted, .. }] = written.results[..] else {
        return Err(convert::wrong_results(&written));
    };
    let revision = written.revision.get();
    let body = DeleteBody { deleted, dry_run: false, revision, prev: None, warnings: Vec::new() };
    Ok(response::written(StatusCode::OK, &body, &written, is_pretty))
}

/// Waits until the shutdown begins, and returns the error for the clients that wait.
async fn shutdown(shared: Arc<NativeState>) -> Error {
    shared.server.drained().await;
    Error::new(ErrorCode::Draining, "the node is shutting down")
        .hint("repeat the request on another node")
}
