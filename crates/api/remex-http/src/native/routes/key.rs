//! `/v1/kv/{key}`: one key. Most requests use this path.
//!
//! Every write parses its request into a [`KeyWrite`], adds its [`Write`], and executes or only checks the resulting command.
//! The handlers decide nothing about the data: the node checks permissions, limits and conditions.
//!
//! For speed, the server usually calls [`handle`] directly, without the router. `get` and `put` are not `async`: they parse the
//! head (method, URL and headers) at once, and return a future that does not keep it. So the HTTP library can reuse its read buffer.

use std::fmt::Display;
use std::future::ready;
use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::response::IntoResponse;
use bytes::Bytes;
use futures_util::FutureExt;
use http::header::ETAG;
use http::request::Parts;
use http::{Method, StatusCode};
use http_body::Body;
use remex_model::{
    Command, Condition, Error, ErrorCode, Key, Limits, Record, RequestKey, Write, WriteResult,
    Written,
};
use remex_ops::Call;
use remex_server::{Connection, Handler};

use super::key_read::KeyRead;
use super::{long_poll, patch, revert};
use crate::conventions::{Problem, entity_tag};
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::state::{NativeState, Shared};
use crate::native::wire::{DeleteBody, KeyBody, PutBody, RecordBody};
use crate::native::{convert, dry_run, idempotency, lease, media, path, precondition};

// The query parameters that each method accepts. `name` has the key if the path is `/v1/kv/-`.
const GET_PARAMETERS: [&str; 10] =
    ["rev", "at", "consistency", "min_revision", "meta", "pretty", "wait", "after", "path", "name"];
const PUT_PARAMETERS: [&str; 7] = ["prev", "ttl", "lease", "pretty", "from_rev", "name", "dry_run"];
const PATCH_PARAMETERS: [&str; 8] =
    ["prev", "ttl", "lease", "pretty", "incr", "path", "name", "dry_run"];

/// Returns the handler of a request for one key. With a `connection`, a read reserves the memory of its response
/// itself, once it knows the size, because most values are far shorter than the limit.
pub(crate) fn handle(
    shared: &Arc<NativeState>,
    call: Call,
    parts: Parts,
    body: impl Body<Data = Bytes, Error: Display> + Send + 'static,
    connection: Option<Connection>,
) -> Handler {
    let parsed = match parts.method {
        Method::PUT => put(call, &parts, body),
        Method::PATCH => Ok(boxed(change(Arc::clone(shared), call, parts, body))),
        Method::DELETE => Ok(boxed(async move { delete(&call, &parts).await })),
        // The only other methods in the table of routes are GET and HEAD.
        _ => get(shared, call, parts, connection),
    };
    match parsed {
        Ok(handler) => handler,
        Err(error) => boxed(ready(Err(error.into()))),
    }
}

/// Handles a request that has come through the router.
pub(super) fn routed(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
    body: axum::body::Body,
) -> Handler {
    handle(&shared, call, parts, body, None)
}

fn boxed(handler: impl Future<Output = HandlerResult> + Send + 'static) -> Handler {
    Box::pin(handler.map(IntoResponse::into_response))
}

fn get(
    shared: &Arc<NativeState>,
    call: Call,
    parts: Parts,
    connection: Option<Connection>,
) -> Result<Handler, Error> {
    let query = Query::parse(parts.uri.query(), &GET_PARAMETERS)?;
    let waits_for_change = query.text("wait").is_some() || query.text("after").is_some();
    if waits_for_change {
        let shared = Arc::clone(shared);
        return Ok(boxed(async move {
            // The query borrows from the head, so it cannot move into the future together with it.
            let query = Query::parse(parts.uri.query(), &GET_PARAMETERS)?;
            long_poll::get(&shared.server, &call, &parts, &query).await
        }));
    }
    let read = KeyRead::parse(&parts, &query)?;
    let Some(connection) = connection else {
        return Ok(boxed(async move { read.respond(&call).await }));
    };
    // The size of the value is unknown before the read. If the memory for it is not free, the server waits and reads again.
    let server = Arc::clone(&shared.server);
    Ok(boxed(async move {
        let respond = || read.respond(&call).map(IntoResponse::into_response);
        Ok(server.read_within_memory(&connection, call.deadline(), respond).await?)
    }))
}

fn put(
    call: Call,
    parts: &Parts,
    body: impl Body<Data = Bytes, Error: Display> + Send + 'static,
) -> Result<Handler, Error> {
    let query = Query::parse(parts.uri.query(), &PUT_PARAMETERS)?;
    let key = path::key(parts.uri.path(), &query)?;
    let from_revision = query.revision("from_rev")?;
    // The errors in `media` and `parsed` wait until the body is read, because an earlier response would close the connection.
    let media = media::of(&parts.headers);
    let mut parsed = KeyWrite::parse(parts, &query, key);
    Ok(boxed(async move {
        let bytes_max = call.service().limits().value_bytes_max;
        let too_large = |length| Limits::value_too_large(length, bytes_max);
        let body = remex_server::read(body, bytes_max, call.deadline(), too_large).await?;
        let request = parsed.as_mut().map_err(|error| error.clone())?;
        let value = match from_revision {
            None => convert::value(media?, body)?,
            // This put restores an earlier value. The box keeps the future of other puts small.
            Some(at) => Box::pin(revert::earlier_value(&call, &request.key, at, &body)).await?,
        };
        // The lease 0 means no lease.
        let lease = request.lease.unwrap_or_default();
        request.writes.push(Write::Put { key: request.key.clone(), value, lease });
        if request.is_dry_run {
            return Box::pin(request.check(&call)).await;
        }
        let written = request.execute(&call).await?;
        request.put_response(&written)
    }))
}

/// Handles PATCH, which changes a part of the value. A request without a patch changes only the lease.
async fn change(
    shared: Arc<NativeState>,
    call: Call,
    parts: Parts,
    body: impl Body<Data = Bytes, Error: Display>,
) -> HandlerResult {
    let bytes_max = call.service().limits().value_bytes_max;
    let too_large = |length| Error {
        detail: format!("the patch has {length} bytes, the limit is {bytes_max}"),
        ..Limits::value_too_large(length, bytes_max)
    };
    let body = remex_server::read(body, bytes_max, call.deadline(), too_large).await?;
    let query = Query::parse(parts.uri.query(), &PATCH_PARAMETERS)?;
    match patch::parse(&parts.headers, &query, body)? {
        Some(patch) => patch::apply(&shared.patches, &call, (&parts, &query), patch).await,
        None => set_lease(&call, &parts, &query).await,
    }
}

/// Attaches a key to a lease, or detaches the key. The value stays the same.
async fn set_lease(call: &Call, parts: &Parts, query: &Query<'_>) -> HandlerResult {
    let key = path::key(parts.uri.path(), query)?;
    let mut request = KeyWrite::parse(parts, query, key)?;
    let lease = request.lease.ok_or_else(|| {
        Error::new(ErrorCode::BadRequest, "the request has neither `ttl` nor `lease`")
            .hint("add ?ttl=30s, ?lease=ID, or ?lease=0 to detach the key from its lease")
    })?;
    request.writes.push(Write::SetLease { key: request.key.clone(), lease });
    if request.is_dry_run {
        return Box::pin(request.check(call)).await;
    }
    let written = request.execute(call).await?;
    request.put_response(&written)
}

async fn delete(call: &Call, parts: &Parts) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &["prev", "pretty", "name", "dry_run"])?;
    let key = path::key(parts.uri.path(), &query)?;
    let mut request = KeyWrite::parse(parts, &query, key)?;
    request.writes.push(Write::Delete { key: request.key.clone() });
    if request.is_dry_run {
        return Box::pin(request.check(call)).await;
    }
    let written = request.execute(call).await?;
    let [WriteResult::Deleted { count, previous }] = &written.results[..] else {
        return Err(convert::wrong_results(&written));
    };
    let body = DeleteBody {
        deleted: *count,
        warnings: Vec::new(),
        dry_run: false,
        revision: written.revision.get(),
        prev: request.prev(&written, previous.as_ref()),
    };
    Ok(response::written(StatusCode::OK, &body, &written, request.is_pretty))
}

/// A request that writes one key.
struct KeyWrite {
    key: Key,
    /// The id from the parameter `lease`, or that of a new lease for the parameter `ttl`. `Some(0)` detaches the key from its lease.
    lease: Option<u64>,
    /// With `ttl`, begins with the creation (grant) of the new lease. The handler adds the write of the key.
    writes: Vec<Write>,
    /// From headers such as `If-Match`.
    conditions: Vec<Condition>,
    /// From the header `Idempotency-Key`.
    request_key: Option<RequestKey>,
    /// Whether the response includes the replaced record.
    wants_prev: bool,
    is_dry_run: bool,
    is_pretty: bool,
}

impl KeyWrite {
    fn parse(parts: &Parts, query: &Query<'_>, key: Key) -> Result<Self, Error> {
        let (lease, grant) = match lease::of_key(query, &parts.headers)? {
            Some(lease) => (Some(lease.id), lease.grant),
            None => (None, None),
        };
        Ok(Self {
            lease,
            writes: Vec::from_iter(grant),
            wants_prev: query.flag("prev")?,
            is_dry_run: query.flag("dry_run")?,
            is_pretty: query.flag("pretty")?,
            conditions: precondition::of_write(&parts.headers, &key)?,
            request_key: idempotency::request_key(&parts.headers)?,
            key,
        })
    }

    /// Moves the writes into a command. The conditions stay, because the response to a refusal describes the failed one.
    fn take_command(&mut self) -> Command {
        Command {
            request_key: self.request_key.take(),
            conditions: self.conditions.clone(),
            writes: std::mem::take(&mut self.writes),
            ..Command::default()
        }
    }

    /// Responds to a dry run.
    async fn check(&mut self, call: &Call) -> HandlerResult {
        let command = self.take_command();
        dry_run::write(call, command.into(), self.wants_prev, self.is_pretty).await
    }

    /// Executes the command. A condition that does not hold becomes an error response here.
    async fn execute(&mut self, call: &Call) -> Result<Written, Problem> {
        let command = self.take_command();
        let outcome = call.write_with(command, self.wants_prev).await?;
        convert::written(outcome, &self.conditions)
    }

    /// Responds to a put, or to a change of the lease, which has the same result.
    fn put_response(&self, written: &Written) -> HandlerResult {
        let lease = self.lease.unwrap_or_default();
        // With `ttl`, the result of the new lease precedes that of the put.
        let [granted @ .., WriteResult::Put { create_revision, version, previous }] =
            &written.results[..]
        else {
            return Err(convert::wrong_results(written));
        };
        let ttl_ms = match granted {
            [WriteResult::Lease { ttl_ms, .. }] => Some(*ttl_ms),
            _ => None,
        };
        let body = PutBody {
            key: KeyBody(&self.key),
            revision: written.revision.get(),
            create_revision: create_revision.get(),
            version: *version,
            lease: if lease == 0 { None } else { Some(lease::text(lease)) },
            ttl_ms,
            prev: self.prev(written, previous.as_ref()),
        };
        // A new key has the version 1.
        let status = if *version == 1 { StatusCode::CREATED } else { StatusCode::OK };
        let mut response = response::written(status, &body, written, self.is_pretty);
        response.headers_mut().insert(ETAG, entity_tag(written.revision));
        if lease != 0 {
            response::add_lease(response.headers_mut(), lease);
        }
        Ok(response)
    }

    /// Returns the field `prev` of a response. `None` omits the field, and `Some(None)` is `null` for a key that did not exist.
    fn prev<'a>(
        &'a self,
        written: &Written,
        previous: Option<&'a Record>,
    ) -> Option<Option<RecordBody<'a>>> {
        // A retry with the same `Idempotency-Key` gets the stored outcome, which has no previous record. So `null` could be wrong.
        let is_unknown = written.repeated && previous.is_none();
        if !self.wants_prev || is_unknown {
            return None;
        }
        Some(previous.map(|record| RecordBody::new(&self.key, record)))
    }
}
