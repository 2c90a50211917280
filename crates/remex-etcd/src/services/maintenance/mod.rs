//! PLACEHOLDER

use crate::context::Context;
use crate::status::Status;

pub(crate) async fn alarm(
    _context: &Context,
    _request: crate::proto::AlarmRequest,
) -> Result<crate::proto::AlarmResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn status(
    _context: &Context,
    _request: crate::proto::Empty,
) -> Result<crate::proto::StatusResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn defragment(
    _context: &Context,
    _request: crate::proto::Empty,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn hash(
    _context: &Context,
    _request: crate::proto::Empty,
) -> Result<crate::proto::HashResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn hash_kv(
    _context: &Context,
    _request: crate::proto::HashKvRequest,
) -> Result<crate::proto::HashKvResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn move_leader(
    _context: &Context,
    _request: crate::proto::MoveLeaderRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn downgrade(
    _context: &Context,
    _request: crate::proto::DowngradeRequest,
) -> Result<crate::proto::DowngradeResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}
