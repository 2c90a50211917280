//! Operation of a node: `/v1/snapshot`, `/metrics` and `/v1/log-level`.

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderName, HeaderValue, StatusCode, Uri};
use remex_input::hint::for_http;
use remex_model::auth::{Need, Verb};
use remex_model::{Error, ErrorCode, KeyRange};
use remex_ops::Call;

use super::body;
use crate::log_control::LogControl;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::snapshot::SnapshotBody;
use crate::native::state::{NativeState, Shared};
use crate::native::wire::LogLevelBody;
use crate::native::{convert, dry_run, exposition, precondition};

/// Header with the digest of the body (RFC 9530).
const REPR_DIGEST: HeaderName = HeaderName::from_static("repr-digest");

const LEVEL_HINT: &str =
    r#"the body is {"level":"debug"}, or a filter as text: info,remex_http=debug"#;

pub(crate) async fn snapshot(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    uri: Uri,
) -> HandlerResult {
    let query = Query::parse(uri.query(), &["consistency", "dry_run", "pretty"])?;
    let (consistency, is_pretty) = (convert::consistency(&query)?, query.flag("pretty")?);
    if query.flag("dry_run")? {
        shared.admin().check_snapshot(&call.context().with(consistency)).await?;
        return Ok(dry_run::respond("send a snapshot".to_owned(), is_pretty));
    }
    let (permit, deadline) = shared.server.begin_snapshot(&call)?;
    let context = call.context_until(deadline).with(consistency);
    let source = shared.server.wait_for_snapshot(&call, shared.admin().snapshot(&context)).await?;
    let name = format!("remex-{}-{}.snapshot", source.cluster_id, source.index);
    let header = |text: String| {
        HeaderValue::try_from(text).expect("ids, numbers and base64 are visible ASCII")
    };
    let headers = [
        (CONTENT_TYPE, HeaderValue::from_static("application/octet-stream")),
        (CONTENT_LENGTH, HeaderValue::from(source.bytes)),
        (CONTENT_DISPOSITION, header(format!("attachment; filename=\"{name}\""))),
        (REPR_DIGEST, header(format!("sha-256=:{}:", STANDARD.encode(source.sha256)))),
    ];
    let mut response = response::empty(StatusCode::OK);
    response.headers_mut().extend(headers);
    response::add_revision(&mut response, source.revision);
    *response.body_mut() = Body::new(SnapshotBody::new(source, permit));
    Ok(response)
}

/// Returns the metrics of the node and of this server.
pub(crate) async fn metrics(State(shared): Shared, uri: Uri) -> HandlerResult {
    Query::parse(uri.query(), &[])?;
    let (node, server) = (shared.admin().metrics(), shared.server.metrics());
    let text = exposition::text(node.iter().chain(&server));
    Ok(response::text(HeaderValue::from_static(exposition::MEDIA_TYPE), text))
}

fn logs(shared: &NativeState) -> Result<&dyn LogControl, Error> {
    shared.logs.as_deref().ok_or_else(|| {
        Error::new(ErrorCode::NotFound, "the log level of this program cannot be changed")
            .hint("set the log level when you start the program")
    })
}

pub(crate) async fn log_level(State(shared): Shared, uri: Uri) -> HandlerResult {
    response::info(&uri, &LogLevelBody { level: logs(&shared)?.filter() })
}

pub(crate) async fn set_log_level(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
    body: Body,
) -> HandlerResult {
    let logs = logs(&shared)?;
    shared.server.authorize(&call, Need::Range(Verb::Admin, &KeyRange::all())).await?;
    precondition::none(&parts.headers)?;
    Query::parse(parts.uri.query(), &["pretty"])?.flag("pretty")?;
    let body = body::bytes(&call, &parts, body).await?;
    let body = body.trim_ascii();
    let level = match body.first() {
        None => return Err(body::missing(LEVEL_HINT)),
        Some(b'{') => body::parse::<LogLevelBody>(body, LEVEL_HINT)?.level,
        Some(b'"') => body::parse::<String>(body, LEVEL_HINT)?,
        Some(_) => String::from_utf8_lossy(body).into_owned(),
    };
    let before = logs.filter();
    logs.set_filter(&level).map_err(|reason| {
        let detail = format!("the log level `{level}` is invalid: {reason}");
        Error::new(ErrorCode::BadRequest, detail).hint(for_http(LEVEL_HINT))
    })?;
    tracing::info!(before, now = logs.filter(), "changed the log level");
    let detail = format!("set the log level of {} to {level}", shared.admin().node().name);
    shared.admin().record_action(&call.context(), "log-level.set", &detail).await;
    response::info(&parts.uri, &LogLevelBody { level: logs.filter() })
}
