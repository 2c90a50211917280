//! The health service of gRPC. As in etcd, it reports that the process serves requests, with or without a leader.

use std::future::pending;

use crate::context::Context;
use crate::proto::{HealthCheckRequest, HealthCheckResponse, serving_status};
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
