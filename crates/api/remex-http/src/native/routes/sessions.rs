//! `/v1/sessions`: client sessions, in which the cluster applies each numbered write at most once.

use axum::Extension;
use axum::extract::{Request, State};
use http::StatusCode;
use http::request::Parts;
use remex_input::hint::for_http;
use remex_model::{Admin, ClusterVersion, Error, ErrorCode, Write, WriteResult, new_session_id};
use remex_ops::Call;
use serde::{Deserialize, Serialize};

use super::body;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::state::Shared;
use crate::native::{convert, idempotency, lease, path, precondition};

const TTL_DEFAULT: &str = "1m";

const OPEN_HINT: &str = r#"the body is {"ttl":"1m"}, or empty"#;

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = NewSession))]
#[serde(deny_unknown_fields, expecting = "a JSON object, or an empty body")]
pub(super) struct OpenBody {
    #[cfg_attr(test, schema(examples("1m")))]
    ttl: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct SessionBody {
    id: String,
    ttl_ms: u64,
}

/// Opens a session. Ignores an idempotency key: a late retry must not create an ended session again.
pub(crate) async fn open(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["keep_version", "pretty"])?;
    let (keeps_version, is_pretty) = (query.flag("keep_version")?, query.flag("pretty")?);
    let body = body::json::<OpenBody>(&call, &parts, body, OPEN_HINT).await?;
    let ttl = body.and_then(|body| body.ttl);
    let grant = lease::grant(ttl.as_deref().unwrap_or(TTL_DEFAULT), Some(new_session_id()), None)?;
    if keeps_version {
        check_version(shared.admin(), &call).await?;
    }
    let written = call.write_all(vec![grant]).await?;
    let [WriteResult::Lease { lease: id, ttl_ms }] = written.results[..] else {
        return Err(convert::wrong_results(&written));
    };
    let body = SessionBody { id: lease::text(id), ttl_ms };
    Ok(response::written(StatusCode::CREATED, &body, &written, is_pretty))
}

/// Returns an error if a session would raise the cluster version, which prevents a downgrade.
async fn check_version(admin: &dyn Admin, call: &Call) -> Result<(), Error> {
    let (version, needed) = (|| admin.cluster().version, ClusterVersion::LEASES);
    if version() >= needed {
        return Ok(());
    }
    // A lagging node knows the current version only after a linearizable read.
    call.settings().await?;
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
pub(crate) async fn close(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    precondition::none(&parts.headers)?;
    Query::parse(parts.uri.query(), &[])?;
    let id = path::placeholder(&parts);
    let lease = idempotency::session_id(id).ok_or_else(|| {
        Error::new(ErrorCode::BadRequest, format!("`{id}` is not the id of a session"))
            .hint(for_http("use the id from the response to POST /v1/sessions"))
    })?;
    match call.write_all(vec![Write::RevokeLease { lease }]).await {
        Err(error) if error.code != ErrorCode::LeaseNotFound => Err(error.into()),
        Ok(_) | Err(_) => Ok(response::empty(StatusCode::NO_CONTENT)),
    }
}
