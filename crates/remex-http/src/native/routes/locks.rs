//! `/v1/locks/{name}`: locks and elections.

use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use http::StatusCode;
use http::request::Parts;
use remex_model::auth::{Need, Verb};
use remex_model::{Consistency, Error, ErrorCode, Key, Revision, Write, WriteResult};

use super::{Shared, body};
use crate::layers;
use crate::native::lock::{self, HeldBody, LockBody, LockKeyBody, LockName, RequestBody};
use crate::native::query::{Query, invalid};
use crate::native::response::{self, HandlerResult};
use crate::native::wire::DeleteBody;
use crate::native::{convert, lease, precondition};

pub(crate) async fn acquire(State(shared): Shared, request: Request) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let is_pretty = Query::parse(parts.uri.query(), &["pretty"])?.flag("pretty")?;
    let name = LockName::from_path(parts.uri.path())?;
    let body = body::json::<RequestBody>(&shared, &parts, body, lock::HINT).await?;
    let request = body.unwrap_or_default().into_request(name.clone())?;
    // A client that cannot see the holder must not enter the queue.
    layers::authorize(&shared, Need::Range(Verb::Read, &name.range())).await?;
    // A waiting request ends when its client disconnects, and does not count as a connection.
    let stream = shared.open_stream(&parts.extensions)?;
    let (key, revision) = lock::acquire(&shared, request, stream).await?;
    let body = HeldBody { name: name.as_str(), key: LockKeyBody::new(&key, None) };
    let mut response = response::json(StatusCode::OK, &body, is_pretty);
    response::add_revision(&mut response, revision);
    Ok(response)
}

pub(crate) async fn get(State(shared): Shared, parts: Parts) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &["after", "wait", "pretty"])?;
    let is_pretty = query.flag("pretty")?;
    let name = LockName::from_path(parts.uri.path())?;
    let wait = query.duration("wait", (Duration::ZERO, lock::WAIT_MAX))?;
    let after = Revision(query.number("after")?.unwrap_or(0));
    if wait.is_none()
        && let Some(after) = query.text("after")
    {
        return Err(invalid("after", after, "it also needs `wait`, such as `wait=30s`").into());
    }
    let _stream = wait.map(|_| shared.open_stream(&parts.extensions)).transpose()?;
    let end = layers::limit_deadline(Instant::now() + wait.unwrap_or_default());
    let queue = lock::wait_for_holder(&shared, &name, after, end).await?;
    let value = lock::holder_value(&shared, &queue).await?;
    let body = LockBody::new(&name, &queue, value.as_ref());
    let mut response = response::json(StatusCode::OK, &body, is_pretty);
    response::add_revision(&mut response, queue.revision);
    Ok(response)
}

pub(crate) async fn release(State(shared): Shared, parts: Parts) -> HandlerResult {
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["lease", "key", "pretty"])?;
    let is_pretty = query.flag("pretty")?;
    let name = LockName::from_path(parts.uri.path())?;
    let (key, lease) = match (query.text("lease"), query.text("key")) {
        (Some(lease), None) => {
            let lease = lease::parse(lease)?;
            (name.key(lease), Some(lease))
        }
        (None, Some(key)) => (Key::from(key), None),
        _ => {
            let detail = "the request must have either `lease` or `key`";
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint("use the lease or the key from the response that granted the lock")
                .into());
        }
    };
    let found = layers::get(&shared, key.clone(), Consistency::Linearizable).await?;
    if !found.record.is_some_and(|record| name.has(&key, &record)) {
        let key = String::from_utf8_lossy(key.as_bytes());
        let detail = format!("the lock `{}` has no key `{key}`", name.as_str());
        return Err(Error::new(ErrorCode::KeyNotFound, detail)
            .hint("the lock was released before, or its lease has expired")
            .into());
    }
    let write = match lease {
        Some(lease) => Write::RevokeLease { lease },
        None => Write::Delete { key },
    };
    let written = layers::write_all(&shared, vec![write]).await?;
    let [WriteResult::Deleted { count: deleted, .. }] = written.results[..] else {
        return Err(convert::wrong_results(&written));
    };
    let revision = written.revision.get();
    let body = DeleteBody { deleted, dry_run: false, revision, prev: None };
    Ok(response::written(StatusCode::OK, &body, &written, is_pretty))
}
