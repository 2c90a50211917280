//! `/v1/kv/{key}`: one key. Most requests use this path.
//!
//! The handlers of GET and PUT do not keep the head of their request. So the HTTP library can reuse its read buffer.

use std::fmt::Display;
use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use http::header::{ETAG, IF_NONE_MATCH};
use http::request::Parts;
use http::{HeaderValue, Method, Request, StatusCode};
use http_body::Body;
use remex_model::{
    Command, Condition, Consistency, Error, ErrorCode, Get, Key, Limits, Record, RequestKey,
    Revision, Write, WriteResult, Written,
};

use super::long_poll;
use crate::layers::{self, Problem, entity_tag};
use crate::native::query::Query;
use crate::native::response::{self, Handler, HandlerResult};
use crate::native::wire::{DeleteBody, KeyBody, PutBody, RecordBody};
use crate::native::{convert, lease, media, path, precondition};
use crate::state::ServerState;

const GET_PARAMETERS: [&str; 7] =
    ["rev", "consistency", "min_revision", "meta", "pretty", "wait", "after"];
const PUT_PARAMETERS: [&str; 4] = ["prev", "ttl", "lease", "pretty"];

/// Returns the handler of a request for one key.
pub(crate) fn handle(
    shared: Arc<ServerState>,
    request: Request<impl Body<Data = Bytes, Error: Display> + Send + 'static>,
) -> Handler {
    let (parts, body) = request.into_parts();
    let handler = match parts.method {
        Method::GET | Method::HEAD => get(shared, parts),
        Method::PUT => put(shared, &parts, body),
        _ => return Box::pin(other_method(shared, parts, body)),
    };
    handler.unwrap_or_else(|error| Box::pin(ready(Err(error.into()))))
}

async fn other_method(
    shared: Arc<ServerState>,
    parts: Parts,
    body: impl Body<Data = Bytes, Error: Display>,
) -> HandlerResult {
    match parts.method {
        Method::PATCH => set_lease(&shared, &parts, body).await,
        Method::DELETE => delete(&shared, &parts).await,
        _ => response::other_method(&parts.method, "GET, HEAD, PUT, PATCH, DELETE, OPTIONS"),
    }
}

fn get(shared: Arc<ServerState>, parts: Parts) -> Result<Handler, Error> {
    let query = Query::parse(parts.uri.query(), &GET_PARAMETERS)?;
    if query.text("wait").is_some() || query.text("after").is_some() {
        return Ok(Box::pin(async move {
            let query = Query::parse(parts.uri.query(), &GET_PARAMETERS)?;
            long_poll::get(&shared, &parts, &query).await
        }));
    }
    let read = KeyRead::parse(&parts, &query)?;
    Ok(Box::pin(async move { read.respond(&shared).await }))
}

/// A request for the value of a key.
pub(super) struct KeyRead {
    get: Get,
    consistency: Consistency,
    if_none_match: Vec<HeaderValue>,
    is_meta: bool,
    is_pretty: bool,
}

impl KeyRead {
    pub(super) fn parse(parts: &Parts, query: &Query<'_>) -> Result<Self, Error> {
        let (is_meta, is_pretty) = (query.flag("meta")?, query.flag("pretty")?);
        let (options, consistency) = (convert::read_options(query)?, convert::consistency(query)?);
        let get = Get { key: path::key(parts.uri.path())?, options };
        let if_none_match = parts.headers.get_all(IF_NONE_MATCH).iter().cloned().collect();
        Ok(Self { get, consistency, if_none_match, is_meta, is_pretty })
    }

    pub(super) async fn respond(&self, shared: &ServerState) -> HandlerResult {
        let found = layers::read_key(shared, self.get.clone(), self.consistency).await?;
        let Get { key, options } = &self.get;
        let Some(record) = found.record else {
            return Err(missing(key, options.at).store_revision(found.revision));
        };
        let mut response = if precondition::client_has(&self.if_none_match, record.mod_revision) {
            response::empty(StatusCode::NOT_MODIFIED)
        } else if self.is_meta {
            response::json(StatusCode::OK, &RecordBody::new(key, &record), self.is_pretty)
        } else {
            response::value(&record.value, self.is_pretty)
        };
        response::add_revision(&mut response, found.revision);
        response::add_metadata(response.headers_mut(), &record);
        Ok(response)
    }
}

fn missing(key: &Key, at: Option<Revision>) -> Problem {
    let key = String::from_utf8_lossy(key.as_bytes());
    let detail = match at {
        None => format!("the key `{key}` does not exist"),
        Some(revision) => format!("the key `{key}` did not exist at revision {revision}"),
    };
    Error::new(ErrorCode::KeyNotFound, detail).into()
}

fn put(
    shared: Arc<ServerState>,
    parts: &Parts,
    body: impl Body<Data = Bytes, Error: Display> + Send + 'static,
) -> Result<Handler, Error> {
    let query = Query::parse(parts.uri.query(), &PUT_PARAMETERS)?;
    let key = path::key(parts.uri.path())?;
    let media = media::of(&parts.headers)?;
    let mut parsed = KeyWrite::parse(parts, &query, key);
    Ok(Box::pin(async move {
        let bytes_max = shared.service.limits().value_bytes_max;
        let too_large = |length| Limits::value_too_large(length, bytes_max);
        let body = layers::read(body, bytes_max, shared.deadline(), too_large).await?;
        let value = convert::value(media, body)?;
        // An error before the end of the body would close the connection.
        let request = parsed.as_mut().map_err(|error| error.clone())?;
        let lease = request.lease.unwrap_or_default();
        request.writes.push(Write::Put { key: request.key.clone(), value, lease });
        let written = request.execute(&shared).await?;
        request.put_response(&written)
    }))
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
    let mut request = KeyWrite::parse(parts, &query, key)?;
    let lease = request.lease.ok_or_else(|| {
        Error::new(ErrorCode::BadRequest, "the request has neither `ttl` nor `lease`")
            .hint("add ?ttl=30s, ?lease=ID, or ?lease=0 to detach the key from its lease")
    })?;
    request.writes.push(Write::SetLease { key: request.key.clone(), lease });
    let written = request.execute(shared).await?;
    request.put_response(&written)
}

async fn delete(shared: &ServerState, parts: &Parts) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &["prev", "pretty"])?;
    let mut request = KeyWrite::parse(parts, &query, path::key(parts.uri.path())?)?;
    request.writes.push(Write::Delete { key: request.key.clone() });
    let written = request.execute(shared).await?;
    let [WriteResult::Deleted { count, previous }] = &written.results[..] else {
        return Err(convert::wrong_results(&written));
    };
    let body = DeleteBody {
        deleted: *count,
        dry_run: false,
        revision: written.revision.get(),
        prev: request.prev(&written, previous.as_ref()),
    };
    Ok(response::written(StatusCode::OK, &body, &written, request.is_pretty))
}

/// A request that writes one key.
struct KeyWrite {
    key: Key,
    lease: Option<u64>,
    /// Begins with the creation of the lease for `ttl`. The handler adds the write of the key.
    writes: Vec<Write>,
    conditions: Vec<Condition>,
    request_key: Option<RequestKey>,
    wants_prev: bool,
    is_pretty: bool,
}

impl KeyWrite {
    fn parse(parts: &Parts, query: &Query<'_>, key: Key) -> Result<Self, Error> {
        let lease = lease::of_key(query, &parts.headers)?;
        Ok(Self {
            lease: lease.as_ref().map(|lease| lease.id),
            writes: lease.and_then(|lease| lease.grant).into_iter().collect(),
            wants_prev: query.flag("prev")?,
            is_pretty: query.flag("pretty")?,
            conditions: precondition::of_write(&parts.headers, &key)?,
            request_key: convert::request_key(&parts.headers)?,
            key,
        })
    }

    async fn execute(&mut self, shared: &ServerState) -> Result<Written, Problem> {
        let command = Command {
            request_key: self.request_key.take(),
            conditions: self.conditions.clone(),
            writes: std::mem::take(&mut self.writes),
            ..Command::default()
        };
        convert::written(
            layers::write_with(shared, command, self.wants_prev).await?,
            &self.conditions,
        )
    }

    fn put_response(&self, written: &Written) -> HandlerResult {
        let lease = self.lease.unwrap_or_default();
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
            lease: (lease != 0).then(|| lease::text(lease)),
            ttl_ms,
            prev: self.prev(written, previous.as_ref()),
        };
        let status = if *version == 1 { StatusCode::CREATED } else { StatusCode::OK };
        let mut response = response::written(status, &body, written, self.is_pretty);
        response.headers_mut().insert(ETAG, entity_tag(written.revision));
        if lease != 0 {
            response::add_lease(response.headers_mut(), lease);
        }
        Ok(response)
    }

    /// Returns the field `prev` of a response. The outcome of a repeated write has no previous record, so the response then
    /// has no such field.
    fn prev<'a>(
        &'a self,
        written: &Written,
        previous: Option<&'a Record>,
    ) -> Option<Option<RecordBody<'a>>> {
        let is_known = !written.repeated || previous.is_some();
        (self.wants_prev && is_known)
            .then(|| previous.map(|record| RecordBody::new(&self.key, record)))
    }
}
