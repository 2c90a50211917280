//! PLACEHOLDER

use crate::context::Context;
use crate::status::Status;

pub(crate) async fn grant(
    _context: &Context,
    _request: crate::proto::LeaseGrantRequest,
) -> Result<crate::proto::LeaseResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn revoke(
    _context: &Context,
    _request: crate::proto::LeaseId,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn keep_alive(
    _context: &Context,
    _requests: crate::stream::Requests,
    _responses: &crate::stream::Responses,
) -> Result<(), Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn time_to_live(
    _context: &Context,
    _request: crate::proto::LeaseTimeToLiveRequest,
) -> Result<crate::proto::LeaseTimeToLiveResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn leases(
    _context: &Context,
    _request: crate::proto::Empty,
) -> Result<crate::proto::LeaseLeasesResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}
