//! `/v1/forget`: erases the earlier values of a key.

use axum::Extension;
use axum::extract::Request;
use http::StatusCode;
use remex_ops::{Call, forget};
use serde::{Deserialize, Serialize};

use super::body;
use crate::native::history::wire::KeyField;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::wire::KeyBody;

const HINT: &str = r#"the body is {"key":"app/password"}, with "dry_run":true to change nothing"#;

/// Request body of `POST /v1/forget`.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KeyToForget))]
#[cfg_attr(test, schema(examples(json!({"key": "app/password", "dry_run": true}))))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `key`")]
pub(super) struct ForgetBody {
    key: KeyField,
    /// Check and count, but erase nothing.
    #[serde(default)]
    dry_run: bool,
}

/// The earlier values that a request has erased, or would erase.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Forgotten))]
pub(super) struct ForgottenBody<'a> {
    key: KeyBody<'a>,
    /// False after a dry run.
    applied: bool,
    /// The revision from which on the key is readable.
    oldest_revision: u64,
    /// Number of earlier values in the history.
    values: usize,
    /// Whether the history had further values that were not counted.
    more: bool,
    /// Whether the key has a current value, which stays.
    exists: bool,
}

pub(crate) async fn erase(Extension(call): Extension<Call>, request: Request) -> HandlerResult {
    let (parts, body) = request.into_parts();
    let is_pretty = Query::parse(parts.uri.query(), &["pretty"])?.flag("pretty")?;
    let body = body::writes(&call, &parts, body, "request").await?;
    let ForgetBody { key, dry_run } = body::parse(&body, HINT)?;
    let key = key.into_key()?;
    let forgotten = match dry_run {
        true => forget::preview(&call, &key).await?,
        false => forget::forget(&call, &key).await?,
    };
    let body = ForgottenBody {
        key: KeyBody(&key),
        applied: !dry_run,
        oldest_revision: forgotten.oldest_revision.get(),
        values: forgotten.values,
        more: forgotten.has_more,
        exists: forgotten.exists,
    };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}
