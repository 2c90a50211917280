//! `/v1/sessions`: client sessions, in which the cluster applies each numbered write at most once.

use axum::extract::{Request, State};
use http::StatusCode;
use http::request::Parts;
use remex_model::{ClusterVersion, Error, ErrorCode, Write, WriteResult, new_session_id};
use serde::Deserialize;
use serde_json::json;

use super::{Shared, body};
use crate::layers;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::{convert, lease, precondition};
use crate::state::ServerState;

const TTL_DEFAULT: &str = "1m";

const OPEN_HINT: &str = r#"the body is {"ttl":"1m"}, or empty"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a JSON object, or an empty body")]
struct OpenBody {
    ttl: Option<String>,
}

/// Opens a session. Ignores an idempotency key: a late retry must not create an ended session again.
pub(crate) async fn open(State(shared): Shared, request: Request) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["keep_version", "pretty"])?;
    let (keeps_version, is_pretty) = (query.flag("keep_version")?, query.flag("pretty")?);
    let body = body::json::<OpenBody>(&shared, &parts, body, OPEN_HINT).await?;
    let ttl = body.and_then(|body| body.ttl);
    let grant = lease::grant(ttl.as_deref().unwrap_or(TTL_DEFAULT), Some(new_session_id()), None)?;
    if keeps_version {
        check_version(&shared).await?;
    }
    let written = layers::write_all(&shared, vec![grant]).await?;
    let [WriteResult::Lease { lease: id, ttl_ms }] = written.results[..] else {
        return Err(convert::wrong_results(&written));
    };
    let body = json!({ "id": lease::text(id), "ttl_ms": ttl_ms });
    Ok(response::written(StatusCode::CREATED, &body, &written, is_pretty))
}

/// Returns an error if a session would raise the cluster version, which prevents a downgrade.
async fn check_version(shared: &ServerState) -> Result<(), Error> {
    let (version, needed) = (|| shared.admin.cluster().version, ClusterVersion::LEASES);
    if version() >= needed {
        return Ok(());
    }
    // A lagging node knows the current version only after a linearizable read.
    layers::settings(shared).await?;
    let version = version();
    if version >= needed {
        return Ok(());
    }
    let detail =
        format!("sessions need cluster version {needed}, but the cluster has version {version}");
    Err(Error::new(ErrorCode::Conflict, detail)
        .hint("to raise the cluster version, omit `keep_version`"))
}

/// Closes a session. The session may have ended before.
pub(crate) async fn close(State(shared): Shared, parts: Parts) -> HandlerResult {
    precondition::none(&parts.headers)?;
    Query::parse(parts.uri.query(), &[])?;
    let id = parts.uri.path().rsplit('/').next().unwrap_or_default();
    let lease = convert::session_id(id).ok_or_else(|| {
        Error::new(ErrorCode::BadRequest, format!("`{id}` is not the id of a session"))
            .hint("use the id from the response to POST /v1/sessions")
    })?;
    match layers::write_all(&shared, vec![Write::RevokeLease { lease }]).await {
        Err(error) if error.code != ErrorCode::LeaseNotFound => Err(error.into()),
        Ok(_) | Err(_) => Ok(response::empty(StatusCode::NO_CONTENT)),
    }
}
