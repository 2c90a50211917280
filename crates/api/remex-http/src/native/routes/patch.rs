//! `PATCH /v1/kv/{key}` with a body or with `incr`: changes a JSON value.

use bytes::Bytes;
use http::header::ETAG;
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use remex_input::hint::for_http;
use remex_model::{Condition, Error, ErrorCode, Predicate, Value, WriteResult};
use remex_ops::Call;
use remex_ops::json::{Patch, Pointer};
use remex_ops::patch::{PatchOutcome, PatchQueues, PatchRequest};
use serde::Serialize;

use crate::conventions::entity_tag;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::value::ValueFields;
use crate::native::wire::{KeyBody, PutBody};
use crate::native::{convert, dry_run, idempotency, lease, media, path, precondition};
use crate::parse::key_text;
use crate::whole_body::check_whole_body;

const MERGE_PATCH: &str = "application/merge-patch+json";
const JSON_PATCH: &str = "application/json-patch+json";

/// Response to a patch or an increment.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = PatchResult))]
pub(crate) struct PatchBody<'a> {
    #[serde(flatten)]
    written: PutBody<'a>,
    /// The number that an increment has written.
    #[serde(flatten)]
    number: Option<ValueFields<'a>>,
}

/// Returns the change of the value that a request describes, or `None` if it changes only the lease.
pub(super) fn parse(
    headers: &HeaderMap,
    query: &Query<'_>,
    body: Bytes,
) -> Result<Option<Patch>, Error> {
    let invalid = |detail: &str, hint: &str| {
        Err(Error::new(ErrorCode::BadRequest, detail).hint(for_http(hint)))
    };
    let (amount, path) = (query.text("incr"), query.text("path"));
    if amount.is_none() && path.is_some() {
        return invalid("the parameter `path` needs `incr`", "add incr=1, or omit the parameter");
    }
    let has_lease = query.text("ttl").or(query.text("lease")).is_some();
    let media_type = media::name(headers);
    let is_patch = [MERGE_PATCH, JSON_PATCH].contains(&&*media_type);
    if amount.is_none() && body.is_empty() && (has_lease || !is_patch) {
        return Ok(None);
    }
    if has_lease || query.text("prev").is_some() {
        let detail = "a patch or an increment does not support `ttl`, `lease` and `prev`";
        return invalid(detail, "the key keeps its lease; to change it, send PATCH without a body");
    }
    if let Some(amount) = amount {
        if !body.is_empty() {
            return invalid("an increment has no body", "omit the body or the parameter `incr`");
        }
        // A plus sign in a query is a space.
        let amount = Some(amount.trim_start()).filter(|it| !it.is_empty()).unwrap_or("1");
        return Ok(Some(Patch::Increment(Pointer::parse(path.unwrap_or(""))?, amount.to_owned())));
    }
    check_whole_body(headers)?;
    match &*media_type {
        MERGE_PATCH => Ok(Some(Patch::Merge(body))),
        JSON_PATCH => Ok(Some(Patch::Operations(body))),
        _ => Err(Error::new(
            ErrorCode::UnsupportedMediaType,
            "the body has no media type of a patch",
        )
        .hint(for_http(format!(
            "send `Content-Type: {MERGE_PATCH}` or `Content-Type: {JSON_PATCH}`"
        )))),
    }
}

pub(super) async fn apply(
    queues: &PatchQueues,
    call: &Call,
    (parts, query): (&Parts, &Query<'_>),
    patch: Patch,
) -> HandlerResult {
    let (key, is_pretty) = (path::any_key(parts.uri.path(), query)?, query.flag("pretty")?);
    let mut conditions = precondition::of_write(&parts.headers, &key)?;
    // This API creates only keys that are text.
    if matches!(patch, Patch::Increment(..)) && key_text(key.as_bytes()).is_err() {
        conditions.push(Condition { key: key.clone(), test: Predicate::Exists });
    }
    let mut request = PatchRequest::new(key.clone(), patch);
    request.conditions.clone_from(&conditions);
    request.request_key = idempotency::request_key(&parts.headers)?;
    if query.flag("dry_run")? {
        convert::written(queues.check(call, request).await?, &conditions)?;
        return Ok(dry_run::respond(format!("patch {}", dry_run::words::quoted(&key)), is_pretty));
    }
    let PatchOutcome { outcome, lease, number, .. } = queues.patch(call, request).await?;
    let written = convert::written(outcome, &conditions)?;
    let [WriteResult::Put { create_revision, version, .. }] = written.results[..] else {
        return Err(convert::wrong_results(&written));
    };
    let number = number.map(Value::json);
    let body = PatchBody {
        written: PutBody {
            key: KeyBody(&key),
            revision: written.revision.get(),
            create_revision: create_revision.get(),
            version,
            lease: (lease != 0).then(|| lease::text(lease)),
            ttl_ms: None,
            prev: None,
        },
        number: number.as_ref().map(ValueFields::from),
    };
    let mut response = response::written(StatusCode::OK, &body, &written, is_pretty);
    response.headers_mut().insert(ETAG, entity_tag(written.revision));
    if lease != 0 {
        response::add_lease(response.headers_mut(), lease);
    }
    Ok(response)
}
