//! The probes of etcd over HTTP: `/health`, `/livez` and `/readyz`, with its checks, its parameters and its texts.
//!
//! The native API has `/livez` and `/readyz` too, with other checks. For example, a learner is ready there, because it serves
//! that whole API. But it refuses most calls of etcd, so a load balancer for those must skip it.

use std::fmt::Write as _;
use std::sync::Arc;

use axum::Router;
use axum::response::{IntoResponse, Response};
use http::header::{ALLOW, CONTENT_TYPE, USER_AGENT, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{Method, StatusCode, Uri};
use percent_encoding::percent_decode_str;
use remex_model::{AlarmKind, Consistency, Limits};
use remex_ops::Call;
use remex_server::{Class, Conventions, Handler, Protocol, RequestBody};
use serde_json::json;

use super::class;
use super::gateway::Gateway;
use crate::api::Api;
use crate::context::Context;
use crate::frame::Encoding;
use crate::services::maintenance::alarm;
use crate::status::Status;

const HEALTH_PATH: &str = "/health";

/// The checks of each other probe. Each also has a path of its own, such as `/readyz/non_learner`.
const PROBES: [(&str, &[Check]); 2] = [
    ("/livez", &[Check::SerializableRead]),
    // A joining member learns that it is a learner only when it has caught up, so that check is the last one.
    (
        "/readyz",
        &[Check::SerializableRead, Check::LinearizableRead, Check::Corruption, Check::NonLearner],
    ),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    SerializableRead,
    LinearizableRead,
    Corruption,
    NonLearner,
}

impl Check {
    fn name(self) -> &'static str {
        match self {
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::Corruption => "data_corruption",
            Self::NonLearner => "non_learner",
        }
    }

    /// Returns whether `exclude=NAME` skips the check. The native API calls its check for a quorum `leader`.
    fn is_called(self, name: &str) -> bool {
        name == self.name() || (self == Self::LinearizableRead && name == "leader")
    }

    /// Returns why the check fails.
    async fn run(self, context: &Context) -> Result<(), String> {
        let admin = context.admin();
        let read = async |consistency| {
            context.catch_up(consistency).await.map_err(|status| status.message().to_owned())
        };
        match self {
            Self::SerializableRead => {
                if let Some(failed) = admin.liveness().into_iter().find(|check| !check.ok) {
                    return Err(failed.detail);
                }
                // A starting member of etcd reads its own database. A node that joins or repairs itself has none yet, and a
                // failed probe would have it killed.
                if context.api.options.has_own_probes && admin.served_cluster().is_none() {
                    return Ok(());
                }
                read(Consistency::Stale).await
            }
            Self::LinearizableRead if admin.leader().is_none() => {
                // These checks say why, and what the operator can do.
                let failed = admin.readiness().into_iter().filter(|check| !check.ok);
                let mut reasons = vec![Status::NO_LEADER.message().to_owned()];
                reasons.extend(failed.map(|check| check.detail));
                Err(reasons.join("; "))
            }
            Self::LinearizableRead => read(Consistency::Linearizable).await,
            Self::Corruption if admin.maintenance().has_alarm(AlarmKind::Corrupt) => {
                Err("alarm activated: CORRUPT".to_owned())
            }
            Self::NonLearner if admin.is_learner() => Err("not supported for learner".to_owned()),
            Self::Corruption | Self::NonLearner => Ok(()),
        }
    }
}

/// The protocol of the probes.
#[derive(Debug)]
pub(super) struct Probes {
    pub(super) api: Arc<Api>,
    /// Gives its format to the refusals of the server.
    pub(super) gateway: Arc<Gateway>,
}

impl Protocol for Probes {
    fn name(&self) -> &'static str {
        self.gateway.name()
    }

    fn classify(&self, head: &Parts, limits: &Limits) -> Option<Class> {
        let path = head.uri.path();
        // `remex health` and `remex status` read the JSON of the native API.
        let agent = head.headers.get(USER_AGENT);
        let is_remex = agent.is_some_and(|agent| agent.as_bytes().starts_with(b"remex-client/"));
        let replaces_native = self.api.options.has_own_probes && !is_remex;
        let is_probe = path == HEALTH_PATH || (replaces_native && !find_checks(path).is_empty());
        if !is_probe {
            return None;
        }
        let mut class = class(None, limits);
        class.label = "health";
        class.is_health_check = true;
        Some(class)
    }

    fn conventions(&self) -> &dyn Conventions {
        self.gateway.conventions()
    }

    fn routes(&self) -> Router {
        Router::new()
    }

    fn fast_path(&self, head: Parts, body: RequestBody, call: Call) -> Handler {
        let context = Context::new(Arc::clone(&self.api), call, body.connection(), Encoding::Json);
        Box::pin(async move {
            if head.method != Method::GET && head.method != Method::HEAD {
                let text = "Method Not Allowed\n";
                return (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "GET")], text).into_response();
            }
            match head.uri.path() {
                HEALTH_PATH => health(&context, &head.uri).await,
                _ => run_checks(&context, &head.uri).await,
            }
        })
    }
}

/// Returns the checks of a path, or none if etcd does not have it.
fn find_checks(path: &str) -> Vec<Check> {
    let mut found = Vec::new();
    for (root, checks) in PROBES {
        let Some(rest) = path.strip_prefix(root) else { continue };
        let is_meant =
            |check: &&Check| rest.is_empty() || rest.strip_prefix('/') == Some(check.name());
        found.extend(checks.iter().filter(is_meant));
    }
    found
}

/// Returns the values of a parameter. Like etcd, the probes ignore all other parameters.
fn find_values(uri: &Uri, name: &str) -> Vec<String> {
    let pairs = uri.query().unwrap_or_default().split('&');
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let values = pairs.filter(|(found, _)| *found == name).map(|(_, value)| value);
    values.map(|value| percent_decode_str(value).decode_utf8_lossy().into_owned()).collect()
}

async fn run_checks(context: &Context, uri: &Uri) -> Response {
    let mut checks = find_checks(uri.path());
    // The path of a single check ignores `exclude`.
    if PROBES.iter().any(|(root, _)| *root == uri.path()) {
        let excluded = find_values(uri, "exclude");
        checks.retain(|check| !excluded.iter().any(|name| check.is_called(name)));
    }
    let mut lines = String::new();
    let mut status = StatusCode::OK;
    for check in checks {
        let name = check.name();
        match check.run(context).await {
            Ok(()) => writeln!(lines, "[+]{name} ok"),
            Err(reason) => {
                status = StatusCode::SERVICE_UNAVAILABLE;
                writeln!(lines, "[-]{name} failed: {reason}")
            }
        }
        .expect("a string accepts any text");
    }
    let text = if status != StatusCode::OK {
        lines + "\n"
    } else if find_values(uri, "verbose").is_empty() {
        "ok\n".to_owned()
    } else {
        lines + "ok\n"
    };
    (status, [(X_CONTENT_TYPE_OPTIONS, "nosniff")], text).into_response()
}

async fn health(context: &Context, uri: &Uri) -> Response {
    let problem = find_problem(context, uri).await;
    let status = if problem.is_some() { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
    let body =
        json!({ "health": problem.is_none().to_string(), "reason": problem.unwrap_or_default() });
    (status, [(CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}

/// Returns why `/health` fails.
async fn find_problem(context: &Context, uri: &Uri) -> Option<String> {
    let excluded = find_values(uri, "exclude");
    let mut alarms = alarm::raised(context).into_iter().map(|alarm| alarm.kind.as_str());
    if let Some(alarm) = alarms.find(|alarm| excluded.iter().all(|name| name != alarm)) {
        return Some(format!("ALARM {alarm}"));
    }
    let is_serializable = find_values(uri, "serializable").first().is_some_and(|it| it == "true");
    if !is_serializable && context.admin().leader().is_none() {
        return Some("RAFT NO LEADER".to_owned());
    }
    let read = if is_serializable { Check::SerializableRead } else { Check::LinearizableRead };
    let reason = read.run(context).await.err()?;
    Some(format!("RANGE ERROR:{reason}"))
}
