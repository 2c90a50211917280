//! `/v1/revert`: gives a key or a prefix its earlier state.

use axum::Extension;
use axum::extract::Request;
use http::StatusCode;
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, Key, Revision, Value, Written};
use remex_ops::Call;
use remex_ops::revert::{self, Revert, Reverted};
use serde::{Deserialize, Serialize};

use super::body;
use crate::native::history::readable::Forms;
use crate::native::history::wire::{DifferenceBody, KeyField, MomentField};
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::wire::KeyBody;
use crate::native::{idempotency, precondition};

const BODY_HINT: &str =
    r#"the body is {"key":"app/config","to":41} or {"prefix":"app/","to":"10m"}"#;
const STEPS_HINT: &str = r#"add "steps":true to the body, and repeat the request with each `next` as "start"; or use a longer prefix"#;

/// The keys to revert. Exactly one of `key` and `prefix` must be set.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Revert))]
#[cfg_attr(test, schema(examples(json!({"prefix": "app/", "to": "10m", "dry_run": true}))))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `key` or `prefix`, and `to`")]
pub(super) struct RevertRequestBody {
    key: Option<KeyField>,
    prefix: Option<KeyField>,
    to: MomentField,
    /// Only return the changes.
    #[serde(default)]
    dry_run: bool,
    /// The `revision` of a dry run. The request fails if a selected key has changed since.
    if_revision: Option<u64>,
    /// Revert only the keys that fit into one write. The `next` of the response is the `start` of the next step.
    #[serde(default)]
    steps: bool,
    pub(super) start: Option<KeyField>,
}

/// The result of a revert.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Reverted))]
pub(super) struct RevertBody<'a> {
    /// The revision whose state the keys get.
    to: u64,
    /// The revision of the write. Without a write, the revision that was read.
    revision: u64,
    applied: bool,
    /// Number of restored and deleted keys.
    count: usize,
    changes: Vec<DifferenceBody<'a>>,
    /// Whether `changes` has fewer than `count` keys.
    truncated: bool,
    /// What happens to keys with leases.
    warnings: &'a [String],
    /// The `start` of the next step.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<KeyBody<'a>>,
}

impl RevertRequestBody {
    pub(super) fn into_revert(self) -> Result<Revert, Error> {
        let invalid =
            |detail| Err(Error::new(ErrorCode::BadRequest, detail).hint(for_http(BODY_HINT)));
        let to = self.to.into_moment("to")?;
        let mut revert = match (self.key, self.prefix) {
            (Some(key), None) => Revert::key(key.into_key()?, to),
            (None, Some(prefix)) => Revert::prefix(prefix.into_key()?, to),
            _ => return invalid("the body must have either `key` or `prefix`"),
        };
        if self.if_revision == Some(0) {
            return invalid("`if_revision` must be at least 1, which is the first revision");
        }
        if let Some(start) = self.start.map(KeyField::into_key).transpose()? {
            if !self.steps || !revert.range.contains(start.as_bytes()) {
                return invalid("`start` needs `steps`, and must be `next` of the previous step");
            }
            revert.range.start = start.bytes().clone();
        }
        (revert.is_dry_run, revert.in_steps) = (self.dry_run, self.steps);
        revert.if_revision = self.if_revision.map(Revision);
        Ok(revert)
    }
}

pub(crate) async fn execute(Extension(call): Extension<Call>, request: Request) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["lines", "show_secrets", "pretty"])?;
    let (forms, is_pretty) = (Forms::parse(&query)?, query.flag("pretty")?);
    let body = body::writes(&call, &parts, body, "request").await?;
    let revert = body::parse::<RevertRequestBody>(&body, BODY_HINT)?.into_revert()?;
    drop(body);
    let request_key = idempotency::request_key(&parts.headers)?;
    let reverted = Box::pin(revert::revert(&call, &revert, request_key)).await;
    respond(&revert, reverted, forms, is_pretty).await
}

pub(super) async fn respond(
    revert: &Revert,
    reverted: Result<Reverted, Error>,
    forms: Forms,
    is_pretty: bool,
) -> HandlerResult {
    let reverted = reverted.map_err(|error| match error.code {
        ErrorCode::RequestTooLarge if !revert.in_steps => error.hint(for_http(STEPS_HINT)),
        _ => error,
    })?;
    let changes = forms.add_to(reverted.changes).await.map_err(Error::effect_unknown)?;
    let body = RevertBody {
        to: reverted.to.get(),
        revision: reverted.revision.get(),
        applied: reverted.is_applied,
        count: reverted.count,
        changes: changes.iter().map(DifferenceBody::from).collect(),
        truncated: changes.len() < reverted.count,
        warnings: &reverted.warnings,
        next: reverted.next.as_ref().map(KeyBody),
    };
    let (revision, repeated) = (reverted.revision, reverted.is_repeated);
    let written = Written { revision, results: Vec::new(), repeated };
    Ok(response::written(StatusCode::OK, &body, &written, is_pretty))
}

/// Returns the value of a `PUT` with the parameter `from_rev`.
pub(super) async fn earlier_value(
    call: &Call,
    key: &Key,
    revision: Revision,
    body: &[u8],
) -> Result<Value, Error> {
    if !body.is_empty() {
        return Err(Error::new(
            ErrorCode::BadRequest,
            "the request has both a body and `from_rev`",
        )
        .hint(for_http("omit the body, because the value comes from the history")));
    }
    revert::earlier_value(call, key, revision).await.map_err(|error| match error.code {
        ErrorCode::KeyNotFound => error.hint(for_http(
            "to delete the key, send DELETE; GET /v1/history/{key} lists its revisions",
        )),
        _ => error,
    })
}
