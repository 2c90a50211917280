//! PLACEHOLDER

use crate::context::Context;
use crate::status::Status;

pub(crate) async fn campaign(
    _context: &Context,
    _request: crate::proto::CampaignRequest,
) -> Result<crate::proto::CampaignResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn proclaim(
    _context: &Context,
    _request: crate::proto::ProclaimRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn leader(
    _context: &Context,
    _request: crate::proto::LeaderRequest,
) -> Result<crate::proto::LeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn observe(
    _context: &Context,
    _requests: crate::stream::Requests,
    _responses: &crate::stream::Responses,
) -> Result<(), Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn resign(
    _context: &Context,
    _request: crate::proto::ResignRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}
