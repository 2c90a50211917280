//! `/v1/cluster/join-tokens`, and the expiry of the certificates in other responses.

use axum::Extension;
use axum::extract::{Request, State};
use http::header::CACHE_CONTROL;
use http::{HeaderValue, StatusCode};
use jiff::Timestamp;
use remex_model::{Error, ErrorCode, units};
use remex_ops::Call;
use serde::{Deserialize, Serialize};

use super::backups::{self, BackupSummaryBody};
use super::body;
use super::finding::FindingBody;
use super::mirror::{self, MirrorBody};
use crate::admin::within;
use crate::native::precondition;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::state::{NativeState, Shared};

const HINT: &str = r#"the body is {"ttl":"15m"}, or empty for one hour"#;

const TTL_MAX_S: u32 = 7 * 86_400;

#[derive(Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = NewJoinToken))]
#[serde(deny_unknown_fields)]
pub(super) struct TokenRequest {
    #[cfg_attr(test, schema(examples("15m")))]
    ttl: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct JoinTokenBody {
    expires: String,
    token: String,
}

pub(crate) async fn create_join_token(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let is_pretty = Query::parse(parts.uri.query(), &["pretty"])?.flag("pretty")?;
    let TokenRequest { ttl } = body::json(&call, &parts, body, HINT).await?.unwrap_or_default();
    let ttl = ttl.as_deref().unwrap_or("1h");
    let ttl_s = units::duration(ttl).ok().and_then(|ttl| u32::try_from(ttl.as_secs()).ok());
    let ttl_s = ttl_s.filter(|ttl_s| (1..=TTL_MAX_S).contains(ttl_s)).ok_or_else(|| {
        let detail = format!("`ttl` is `{ttl}`, but must be a time from 1s to 7d");
        Error::new(ErrorCode::BadRequest, detail).hint("use a time such as 15m")
    })?;
    let context = call.context();
    let (token, expires_s) =
        within(context.deadline, shared.admin().create_join_token(&context, ttl_s)).await?;
    let body = JoinTokenBody { expires: time(expires_s), token };
    let mut response = response::json(StatusCode::CREATED, &body, is_pretty);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = CertificateExpiry))]
struct ExpiryBody {
    expires: String,
    ca_expires: String,
    days_left: i64,
}

/// A response with the expiry of the certificates of this node, if the node has TLS, and with the state of the backups and of a mirror.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ClusterState))]
pub(super) struct WithExtras<T> {
    #[serde(flatten)]
    body: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate: Option<ExpiryBody>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<BackupSummaryBody>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<MirrorBody>,
    /// Why the responding node refuses clients. Events have these among their findings instead.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) refusals: Vec<FindingBody>,
}

pub(super) fn with_extras<T>(shared: &NativeState, body: T) -> WithExtras<T> {
    let expiry = shared.server.tls().map(|tls| tls.certificates.expiry());
    let certificate = expiry.map(|expiry| ExpiryBody {
        expires: time(expiry.node_s),
        ca_expires: time(expiry.ca_s),
        days_left: remex_tls::days_until(expiry.node_s.min(expiry.ca_s)),
    });
    WithExtras {
        body,
        certificate,
        backup: backups::summary(shared),
        mirror: mirror::summary(shared),
        refusals: Vec::new(),
    }
}

fn time(time_s: i64) -> String {
    Timestamp::from_second(time_s).unwrap_or(Timestamp::MAX).to_string()
}
