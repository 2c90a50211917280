//! `/v1/kv/{key}`: one key. Most requests use this path.

use std::fmt::Display;

use bytes::Bytes;
use http::header::ETAG;
use http::request::Parts;
use http::{Method, Request, StatusCode};
use http_body::Body;
use remex_model::{
    Command, Error, ErrorCode, Get, Key, Limits, Record, Revision, Write, WriteResult, Written,
};

use super::long_poll;
use crate::layers::{self, Problem, entity_tag};
use crate::native::lease::{self, KeyLease};
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::wire::{DeleteBody, KeyBody, PutBody, RecordBody};
use crate::native::{convert, media, path, precondition};
use crate::state::ServerState;

const PUT_PARAMETERS: [&str; 4] = ["prev", "ttl", "lease", "pretty"];

/// Handles a request for one key.
pub(crate) async fn handle(
    shared: &ServerState,
    request: Request<impl Body<Data = Bytes, Error: Display> + Send>,
) -> HandlerResult {
    let (parts, body) = request.into_parts();
    match parts.method {
        Method::GET | Method::HEAD => get(shared, &parts).await,
        Method::PUT => put(shared, &parts, body).await,
        Method::PATCH => Box::pin(set_lease(shared, &parts, body)).await,
        Method::DELETE => delete(shared, &parts).await,
        _ => response::other_method(&parts.method, "GET, HEAD, PUT, PATCH, DELETE, OPTIONS"),
    }
}

async fn get(shared: &ServerState, parts: &Parts) -> HandlerResult {
    let known = ["rev", "consistency", "min_revision", "meta", "pretty", "wait", "after"];
    let query = Query::parse(parts.uri.query(), &known)?;
    if query.text("wait").is_some() || query.text("after").is_some() {
        return Box::pin(long_poll::get(shared, parts, &query)).await;
    }
    read(shared, parts, &query).await
}

/// Responds with the value of a key.
pub(super) async fn read(shared: &ServerState, parts: &Parts, query: &Query<'_>) -> HandlerResult {
    let (is_meta, is_pretty) = (query.flag("meta")?, query.flag("pretty")?);
    let (options, consistency) = (convert::read_options(query)?, convert::consistency(query)?);
    let key = path::key(parts.uri.path())?;
    let get = Get { key: key.clone(), options };
    let found = layers::read_key(shared, get, consistency).await?;
    let Some(record) = found.record else {
        return Err(missing(&key, options.at).store_revision(found.revision));
    };
    let mut response = if precondition::client_has(&parts.headers, record.mod_revision) {
        response::empty(StatusCode::NOT_MODIFIED)
    } else if is_meta {
        response::json(StatusCode::OK, &RecordBody::new(&key, &record), is_pretty)
    } else {
        response::value(&record.value, is_pretty)
    };
    response::add_revision(&mut response, found.revision);
    response::add_metadata(response.headers_mut(), &record);
    Ok(response)
}

fn missing(key: &Key, at: Option<Revision>) -> Problem {
    let key = String::from_utf8_lossy(key.as_bytes());
    let detail = match at {
        None => format!("the key `{key}` does not exist"),
        Some(revision) => format!("the key `{key}` did not exist at revision {revision}"),
    };
    Error::new(ErrorCode::KeyNotFound, detail).into()
}

async fn put(
    shared: &ServerState,
    parts: &Parts,
    body: impl Body<Data = Bytes, Error: Display>,
) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &PUT_PARAMETERS)?;
    let key = path::key(parts.uri.path())?;
    let media = media::of(&parts.headers)?;
    let bytes_max = shared.service.limits().value_bytes_max;
    let too_large = |length| Limits::value_too_large(length, bytes_max);
    let body = layers::read(body, bytes_max, shared.deadline(), too_large).await?;
    let value = convert::value(media, body)?;
    let lease = lease::of_key(&query, &parts.headers)?;
    let lease = lease.unwrap_or_default();
    let write = Write::Put { key: key.clone(), value, lease: lease.id };
    put_record(shared, parts, &query, &key, (lease, write)).await
}

/// Attaches a key to a lease, or detaches the key. The value stays the same.
async fn set_lease(
    shared: &ServerState,
    parts: &Parts,
    body: impl Body<Data = Bytes, Error: Display>,
) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &PUT_PARAMETERS)?;
    let key = path::key(parts.uri.path())?;
    let has_body = |_| {
        Error::new(ErrorCode::BadRequest, "PATCH changes only the lease of a key, not its value")
            .hint("omit the body; to replace the value, send PUT")
    };
    layers::read(body, 0, shared.deadline(), has_body).await?;
    let lease = lease::of_key(&query, &parts.headers)?;
    let lease = lease.ok_or_else(|| {
        Error::new(ErrorCode::BadRequest, "the request has neither `ttl` nor `lease`")
            .hint("add ?ttl=30s, ?lease=ID, or ?lease=0 to detach the key from its lease")
    })?;
    let write = Write::SetLease { key: key.clone(), lease: lease.id };
    put_record(shared, parts, &query, &key, (lease, write)).await
}

/// Writes a key and its lease.
async fn put_record(
    shared: &ServerState,
    parts: &Parts,
    query: &Query<'_>,
    key: &Key,
    (KeyLease { id: lease, grant }, write): (KeyLease, Write),
) -> HandlerResult {
    let (wants_prev, is_pretty) = (query.flag("prev")?, query.flag("pretty")?);
    let writes = grant.into_iter().chain([write]).collect();
    let written = write_one(shared, parts, key, writes, wants_prev).await?;
    let [granted @ .., WriteResult::Put { create_revision, version, previous }] =
        &written.results[..]
    else {
        return Err(convert::wrong_results(&written));
    };
    let ttl_ms = match granted {
        [WriteResult::Lease { ttl_ms, .. }] => Some(*ttl_ms),
        _ => None,
    };
    let body = PutBody {
        key: KeyBody(key),
        revision: written.revision.get(),
        create_revision: create_revision.get(),
        version: *version,
        lease: (lease != 0).then(|| lease::text(lease)),
        ttl_ms,
        prev: prev(wants_prev, &written, key, previous.as_ref()),
    };
    let status = if *version == 1 { StatusCode::CREATED } else { StatusCode::OK };
    let mut response = response::written(status, &body, &written, is_pretty);
    response.headers_mut().insert(ETAG, entity_tag(written.revision));
    if lease != 0 {
        response::add_lease(response.headers_mut(), lease);
    }
    Ok(response)
}

async fn delete(shared: &ServerState, parts: &Parts) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &["prev", "pretty"])?;
    let (wants_prev, is_pretty) = (query.flag("prev")?, query.flag("pretty")?);
    let key = path::key(parts.uri.path())?;
    let write = Write::Delete { key: key.clone() };
    let written = write_one(shared, parts, &key, vec![write], wants_prev).await?;
    let [WriteResult::Deleted { count, previous }] = &written.results[..] else {
        return Err(convert::wrong_results(&written));
    };
    let body = DeleteBody {
        deleted: *count,
        dry_run: false,
        revision: written.revision.get(),
        prev: prev(wants_prev, &written, &key, previous.as_ref()),
    };
    Ok(response::written(StatusCode::OK, &body, &written, is_pretty))
}

/// Writes one key with the conditions and the idempotency key of the headers.
async fn write_one(
    shared: &ServerState,
    parts: &Parts,
    key: &Key,
    writes: Vec<Write>,
    wants_previous: bool,
) -> Result<Written, Problem> {
    let conditions = precondition::of_write(&parts.headers, key)?;
    let command = Command {
        request_key: convert::request_key(&parts.headers)?,
        conditions: conditions.clone(),
        writes,
        ..Command::default()
    };
    convert::written(layers::write_with(shared, command, wants_previous).await?, &conditions)
}

/// Returns the field `prev` of a response. The outcome of a repeated write has no previous record, so the response then has no
/// such field.
fn prev<'a>(
    is_requested: bool,
    written: &Written,
    key: &'a Key,
    previous: Option<&'a Record>,
) -> Option<Option<RecordBody<'a>>> {
    let is_known = !written.repeated || previous.is_some();
    (is_requested && is_known).then(|| previous.map(|record| RecordBody::new(key, record)))
}
