//! `/v1/leases`: leases and the keys that are attached to them.

use axum::Extension;
use axum::extract::Request;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::LOCATION;
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use remex_input::hint::for_http;
use remex_model::{
    Command, Error, ErrorCode, Failure, Key, Lease, ReadLeases, RequestKey, Write, WriteResult,
    Written,
};
use remex_ops::Call;

use super::body;
use crate::conventions::Problem;
use crate::native::query::{Query, invalid};
use crate::native::response::{self, HandlerResult};
use crate::native::wire::{DeleteBody, GrantBody, KeyBody, LeaseBody, LeaseKeysBody, LeasesBody};
use crate::native::{convert, dry_run, idempotency, lease, path, precondition};

const GRANT_HINT: &str = r#"the body is {"ttl":"30s"}; "id" is optional"#;

const READ_PARAMETERS: [&str; 4] = ["limit", "cursor", "consistency", "pretty"];

pub(crate) async fn list(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &READ_PARAMETERS)?;
    let (is_pretty, consistency) = (query.flag("pretty")?, convert::consistency(&query)?);
    let limit = convert::page_limit(&query, &call.service().limits())?;
    let after = query.text("cursor").map_or(Ok(0), lease::parse)?;
    let page = call.leases(ReadLeases::All { after, limit }, consistency).await?;
    let last = page.leases.last().filter(|_| page.more);
    let next = last.map(|last| lease::text(last.id));
    let items = page.leases.iter().map(|lease| lease_body(lease, None)).collect();
    let body = LeasesBody { revision: page.revision.get(), items, next };
    let mut response = response::json(StatusCode::OK, &body, is_pretty);
    response::add_revision(&mut response, page.revision);
    Ok(response)
}

pub(crate) async fn get(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &READ_PARAMETERS)?;
    let (is_pretty, consistency) = (query.flag("pretty")?, convert::consistency(&query)?);
    let limit = convert::page_limit(&query, &call.service().limits())?;
    let after = query.text("cursor").map(key_after).transpose()?;
    let id = lease::parse(path::placeholder(&parts))?;
    let page = call.leases(ReadLeases::One { lease: id, after, limit }, consistency).await?;
    let Some(lease) = page.leases.first() else {
        let missing = Problem::from(Error::from(Failure::LeaseNotFound(id)));
        return Err(missing.store_revision(page.revision));
    };
    let last = lease.keys.last().filter(|_| page.more);
    let keys = LeaseKeysBody {
        keys: lease.keys.iter().map(KeyBody).collect(),
        next: last.map(|last| URL_SAFE_NO_PAD.encode(last.as_bytes())),
    };
    let mut response = response::json(StatusCode::OK, &lease_body(lease, Some(keys)), is_pretty);
    response::add_revision(&mut response, page.revision);
    Ok(response)
}

/// Parses the cursor of a page of keys.
fn key_after(cursor: &str) -> Result<Key, Error> {
    URL_SAFE_NO_PAD
        .decode(cursor)
        .map(Key::new)
        .map_err(|_undecodable| invalid("cursor", cursor, "it must be `next` of the last page"))
}

fn lease_body<'a>(lease: &Lease, keys: Option<LeaseKeysBody<'a>>) -> LeaseBody<'a> {
    let Lease { id, ttl_ms, remaining_ms, .. } = *lease;
    LeaseBody { id: lease::text(id), ttl_ms, remaining_ms, keys }
}

pub(crate) async fn grant(Extension(call): Extension<Call>, request: Request) -> HandlerResult {
    let (parts, body) = request.into_parts();
    let is_pretty = is_pretty(&parts)?;
    let body = body::json::<GrantBody>(&call, &parts, body, GRANT_HINT).await?;
    let body = body.ok_or_else(|| body::missing(GRANT_HINT))?;
    let id = body.id.as_deref().map(lease::parse).transpose()?;
    if id == Some(0) {
        let detail = "the id of a lease cannot be 0";
        return Err(Error::new(ErrorCode::BadRequest, detail).hint(for_http(GRANT_HINT)).into());
    }
    let request_key = idempotency::request_key(&parts.headers)?;
    let grant = lease::grant(&body.ttl, id, request_key.as_ref())?;
    started(&write(&call, request_key, grant).await?, StatusCode::CREATED, is_pretty)
}

/// Starts the time to live of a lease again. Ignores an idempotency key: the response to a repeated request would
/// not contain the time of the renewal.
pub(crate) async fn keep_alive(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let is_pretty = is_pretty(&parts)?;
    let renew = Write::RenewLease { lease: lease::parse(path::placeholder(&parts))? };
    started(&write(&call, None, renew).await?, StatusCode::OK, is_pretty)
}

pub(crate) async fn revoke(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    precondition::none(&parts.headers)?;
    let (is_dry_run, is_pretty) = dry_run::switches(parts.uri.query())?;
    let revoke = Write::RevokeLease { lease: lease::parse(path::placeholder(&parts))? };
    let request_key = idempotency::request_key(&parts.headers)?;
    let command = Command { request_key, writes: vec![revoke], ..Command::default() };
    if is_dry_run {
        return dry_run::write(&call, command.into(), false, is_pretty).await;
    }
    let written = convert::written(call.write(command).await?, &[])?;
    let [WriteResult::Deleted { count, .. }] = written.results[..] else {
        return Err(convert::wrong_results(&written));
    };
    let revision = written.revision.get();
    let body =
        DeleteBody { deleted: count, dry_run: false, revision, prev: None, warnings: Vec::new() };
    Ok(response::written(StatusCode::OK, &body, &written, is_pretty))
}

fn is_pretty(parts: &Parts) -> Result<bool, Error> {
    precondition::none(&parts.headers)?;
    Query::parse(parts.uri.query(), &["pretty"])?.flag("pretty")
}

async fn write(
    call: &Call,
    request_key: Option<RequestKey>,
    write: Write,
) -> Result<Written, Problem> {
    let command = Command { request_key, writes: vec![write], ..Command::default() };
    convert::written(call.write(command).await?, &[])
}

/// Returns the response with a lease whose time to live has just started.
fn started(written: &Written, status: StatusCode, is_pretty: bool) -> HandlerResult {
    let [WriteResult::Lease { lease: id, ttl_ms }] = written.results[..] else {
        return Err(convert::wrong_results(written));
    };
    let body = LeaseBody { id: lease::text(id), ttl_ms, remaining_ms: ttl_ms, keys: None };
    let mut response = response::written(status, &body, written, is_pretty);
    if status == StatusCode::CREATED {
        let location = HeaderValue::try_from(format!("/v1/leases/{}", lease::text(id)));
        let location = location.expect("an id has hexadecimal digits");
        response.headers_mut().insert(LOCATION, location);
    }
    Ok(response)
}
