//! Operation of a node: `/v1/snapshot`, `/metrics` and `/v1/log-level`.

use axum::Extension;
use axum::body::Body;
use axum::extract::{Request, State};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, StatusCode, Uri};
use remex_model::auth::{Need, Verb};
use remex_model::{Error, ErrorCode, KeyRange};
use remex_ops::Call;

use super::body;
use crate::admin::within;
use crate::conventions::Problem;
use crate::log_control::LogControl;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::snapshot::SnapshotBody;
use crate::native::state::{NativeState, Shared};
use crate::native::wire::LogLevelBody;
use crate::native::{convert, exposition, precondition};

/// Header with the digest of the body (RFC 9530).
const REPR_DIGEST: HeaderName = HeaderName::from_static("repr-digest");

const LEVEL_HINT: &str =
    r#"the body is {"level":"debug"}, or a filter as text: info,remex_http=debug"#;

pub(crate) async fn snapshot(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    uri: Uri,
) -> HandlerResult {
    let consistency = convert::consistency(&Query::parse(uri.query(), &["consistency"])?)?;
    let (permit, deadline) = shared.server.begin_snapshot(&call)?;
    let context = call.context_until(deadline).with(consistency);
    let source = within(deadline, shared.admin().snapshot(&context)).await?;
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

pub(crate) async fn log_level(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    request: Request,
) -> HandlerResult {
    let Some(logs) = &shared.logs else {
        let detail = "the log level of this program cannot be changed";
        return Err(Error::new(ErrorCode::NotFound, detail)
            .hint("set the log level when you start the program")
            .into());
    };
    let (parts, body) = request.into_parts();
    match parts.method {
        Method::GET | Method::HEAD => {}
        Method::PUT => set_log_level(&shared, &call, &**logs, &parts, body).await?,
        _ => return response::other_method(&parts.method, "GET, HEAD, PUT, OPTIONS"),
    }
    response::info(&parts.uri, &LogLevelBody { level: logs.filter() })
}

async fn set_log_level(
    shared: &NativeState,
    call: &Call,
    logs: &dyn LogControl,
    parts: &Parts,
    body: Body,
) -> Result<(), Problem> {
    shared.server.authorize(call, Need::Range(Verb::Admin, &KeyRange::all())).await?;
    precondition::none(&parts.headers)?;
    Query::parse(parts.uri.query(), &["pretty"])?.flag("pretty")?;
    let body = body::bytes(call, parts, body).await?;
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
        Error::new(ErrorCode::BadRequest, detail).hint(LEVEL_HINT)
    })?;
    tracing::info!(before, now = logs.filter(), "changed the log level");
    let detail = format!("set the log level of {} to {level}", shared.admin().node().name);
    shared.admin().record_action(&call.context(), "log-level.set", &detail).await;
    Ok(())
}
