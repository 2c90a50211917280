//! `/v1/copy` and `/v1/move`: give the values of a key or a prefix new names.

use axum::Extension;
use axum::extract::Request;
use http::StatusCode;
use remex_model::{Error, Revision, Written};
use remex_ops::copy::{self, CopiedKey, CopyKeys};
use remex_ops::{Call, diff};
use serde::{Deserialize, Serialize};

use super::body;
use crate::native::history::readable::Forms;
use crate::native::history::wire::{DifferenceBody, KeyField};
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::wire::KeyBody;
use crate::native::{idempotency, precondition};

const HINT: &str =
    r#"the body is {"from":"old","to":"new"} or {"from":"old/","to":"new/","prefix":true}"#;

/// The keys to copy or to move.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KeysToCopy))]
#[cfg_attr(test, schema(examples(json!({"from": "app/", "to": "staging/", "prefix": true, "dry_run": true}))))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `from` and `to`")]
pub(super) struct CopyBody {
    from: KeyField,
    to: KeyField,
    /// Take all keys that start with `from`, and replace this start with `to`.
    #[serde(default)]
    prefix: bool,
    /// Check the request and return the keys, but write nothing.
    #[serde(default)]
    dry_run: bool,
    /// The `revision` of a dry run. The request fails if one of the keys was written since.
    if_revision: Option<u64>,
}

/// The result of a copy or a move.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Copied))]
pub(super) struct CopiedBody<'a> {
    /// The revision of the write. After a dry run, the revision that was read.
    revision: u64,
    applied: bool,
    /// Number of copied or moved keys.
    count: usize,
    /// Number of `keys` with `replaces`.
    replaced: usize,
    /// Empty in the response to a retry.
    keys: Vec<CopiedKeyBody<'a>>,
    /// Number of `keys` beside the folder `from`, such as `app/devices/1` for `app/dev`.
    siblings: usize,
    /// What happens to locks, to keys with leases, and to siblings.
    warnings: Vec<String>,
    /// How the keys with the new names change. Empty in the response to a retry.
    changes: Vec<DifferenceBody<'a>>,
    /// Whether `changes` lacks keys, because it would be too large.
    truncated: bool,
}

/// The old and the new name of a key.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = CopiedKey))]
struct CopiedKeyBody<'a> {
    from: KeyBody<'a>,
    to: KeyBody<'a>,
    /// Whether a key with the new name is overwritten.
    replaces: bool,
    /// Whether a key with the new name has the same value and lease already.
    equal: bool,
}

impl<'a> From<&'a CopiedKey> for CopiedKeyBody<'a> {
    fn from(key: &'a CopiedKey) -> Self {
        Self {
            from: KeyBody(&key.from),
            to: KeyBody(&key.to),
            replaces: key.replaces,
            equal: key.is_equal,
        }
    }
}

pub(crate) async fn copy_keys(Extension(call): Extension<Call>, request: Request) -> HandlerResult {
    execute(call, request, false).await
}

pub(crate) async fn move_keys(Extension(call): Extension<Call>, request: Request) -> HandlerResult {
    execute(call, request, true).await
}

async fn execute(call: Call, request: Request, is_move: bool) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["lines", "show_secrets", "pretty"])?;
    let forms = Forms::parse(&query)?;
    let is_pretty = query.flag("pretty")?;
    let body: CopyBody = body::parse(&body::writes(&call, &parts, body, "request").await?, HINT)?;
    let keys = CopyKeys {
        from: body.from.into_key()?,
        to: body.to.into_key()?,
        is_prefix: body.prefix,
        is_move,
        is_dry_run: body.dry_run,
        if_revision: body.if_revision.map(Revision),
    };
    let request_key = idempotency::request_key(&parts.headers)?;
    let copied = Box::pin(copy::copy(&call, &keys, request_key)).await?;
    let changed_keys = copied.changes.len();
    // The keys may be written by now, so a failure must not claim the opposite.
    let changes = diff::describe(copied.changes).await.map_err(Error::effect_unknown)?;
    let changes = forms.add_to(changes).await.map_err(Error::effect_unknown)?;
    let body = CopiedBody {
        revision: copied.revision.get(),
        applied: !keys.is_dry_run,
        count: copied.count,
        replaced: copied.keys.iter().filter(|key| key.replaces).count(),
        keys: copied.keys.iter().map(CopiedKeyBody::from).collect(),
        siblings: copied.effects.siblings(),
        warnings: copied.effects.warnings(),
        changes: changes.iter().map(DifferenceBody::from).collect(),
        truncated: changes.len() < changed_keys,
    };
    let written =
        Written { revision: copied.revision, results: Vec::new(), repeated: copied.is_repeated };
    Ok(response::written(StatusCode::OK, &body, &written, is_pretty))
}
