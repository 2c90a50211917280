//! Health checks. As in etcd, the health service of gRPC reports that the process serves requests, with or without a leader.
//! `/health` also needs a quorum.

use std::future::pending;

use remex_model::Consistency;

use crate::context::Context;
use crate::proto::{HealthCheckRequest, HealthCheckResponse, serving_status};
use crate::services::maintenance::alarm;
use crate::status::{Code, Status};
use crate::stream::{Requests, Responses};

pub(crate) async fn check(
    context: &Context,
    request: HealthCheckRequest,
) -> Result<HealthCheckResponse, Status> {
    match status(context, &request) {
        serving_status::SERVICE_UNKNOWN => Err(Status::fixed(Code::NotFound, "unknown service")),
        status => Ok(HealthCheckResponse { status }),
    }
}

/// Sends the status once. The stream ends when the node stops.
pub(crate) async fn watch(
    context: &Context,
    requests: Requests,
    responses: &Responses,
) -> Result<(), Status> {
    let status = status(context, &requests.first().await?);
    responses.send(&HealthCheckResponse { status }).await;
    pending().await
}

fn status(context: &Context, request: &HealthCheckRequest) -> i32 {
    if !request.service.is_empty() {
        serving_status::SERVICE_UNKNOWN
    } else if context.api.server.is_draining() {
        serving_status::NOT_SERVING
    } else {
        serving_status::SERVING
    }
}

/// Returns why `/health` fails. `excluded` are the names of the alarms that do not count.
pub(crate) async fn problem(
    context: &Context,
    is_serializable: bool,
    excluded: &[&str],
) -> Option<String> {
    let alarms = alarm::raised(context).into_iter();
    if let Some(name) = alarms.map(|it| it.kind.as_str()).find(|name| !excluded.contains(name)) {
        return Some(format!("ALARM {name}"));
    }
    if !is_serializable && context.admin().leader().is_none() {
        return Some("RAFT NO LEADER".to_owned());
    }
    let consistency = if is_serializable { Consistency::Stale } else { Consistency::Linearizable };
    let error = context.catch_up(consistency).await.err()?;
    Some(format!("RANGE ERROR:{}", error.message()))
}
