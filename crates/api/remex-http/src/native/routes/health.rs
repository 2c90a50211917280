//! `/livez` and `/readyz`: health checks for supervisors and load balancers. They read only from memory, and respond without a
//! leader too.

use axum::extract::State;
use http::request::Parts;
use http::{StatusCode, Uri};
use remex_model::{Error, ErrorCode, HealthCheck, NodeRole};

use crate::conventions::Problem;
use crate::native::path;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::state::{NativeState, Shared};
use crate::native::wire::HealthBody;

/// Names of the readiness checks that the HTTP server makes. The node makes the others.
const DRAINING: &str = "draining";
const MEMBER: &str = "member";

pub(crate) async fn live(State(shared): Shared, uri: Uri) -> HandlerResult {
    respond(&uri, shared.admin().liveness())
}

pub(crate) async fn ready(State(shared): Shared, uri: Uri) -> HandlerResult {
    respond(&uri, readiness(&shared))
}

pub(crate) async fn ready_check(State(shared): Shared, parts: Parts) -> HandlerResult {
    let name = path::placeholder(&parts);
    let mut checks = readiness(&shared);
    let names: Vec<&str> = checks.iter().map(|check| check.name).collect();
    if !names.contains(&name) {
        let error =
            Error::new(ErrorCode::NotFound, format!("the health check `{name}` does not exist"));
        return Err(error.hint(format!("the health checks are {}", names.join(", "))).into());
    }
    checks.retain(|check| check.name == name);
    respond(&parts.uri, checks)
}

fn readiness(shared: &NativeState) -> Vec<HealthCheck> {
    let mut checks = shared.admin().readiness();
    if checks.iter().all(|check| check.name != MEMBER) {
        checks.push(membership(shared.admin().status().role));
    }
    let is_draining = shared.server.is_draining();
    let detail = if is_draining { "this node is shutting down" } else { "accepts connections" };
    checks.push(HealthCheck { name: DRAINING, ok: !is_draining, detail: detail.to_owned() });
    checks
}

/// Returns whether the node can serve requests as a member of its cluster.
fn membership(role: NodeRole) -> HealthCheck {
    let (ok, detail) = match role {
        NodeRole::Follower | NodeRole::Candidate | NodeRole::Leader => (true, "a voter"),
        NodeRole::Learner => (true, "a learner, which does not count for the quorum"),
        NodeRole::Waiting => (false, "not a member of a cluster yet"),
        NodeRole::Repairing => (false, "fetches lost data from other members"),
        NodeRole::Removed => (false, "removed from its cluster; stop this node"),
    };
    HealthCheck { name: MEMBER, ok, detail: detail.to_owned() }
}

fn respond(uri: &Uri, mut checks: Vec<HealthCheck>) -> HandlerResult {
    let query =
        Query::parse_repeatable(uri.query(), &["verbose", "pretty", "exclude"], &["exclude"])?;
    // Unknown names are ignored, because probes that were written for etcd name its checks.
    checks.retain(|check| query.texts("exclude").all(|name| name != check.name));
    let (is_verbose, is_pretty) = (query.flag("verbose")?, query.flag("pretty")?);
    let failed: Vec<&HealthCheck> = checks.iter().filter(|check| !check.ok).collect();
    if failed.is_empty() {
        let checks = if is_verbose { &checks[..] } else { &[] };
        return Ok(response::json(StatusCode::OK, &HealthBody::new(checks), is_pretty));
    }
    let is_draining = failed.iter().any(|check| check.name == DRAINING);
    let code = if is_draining { ErrorCode::Draining } else { ErrorCode::NotReady };
    let details: Vec<String> =
        failed.iter().map(|check| format!("{}: {}", check.name, check.detail)).collect();
    if !is_verbose {
        checks.retain(|check| !check.ok);
    }
    Err(Problem::from(Error::new(code, details.join("; "))).checks(checks))
}
