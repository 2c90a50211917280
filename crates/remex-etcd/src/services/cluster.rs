//! PLACEHOLDER

use crate::context::Context;
use crate::status::Status;

pub(crate) async fn add(
    _context: &Context,
    _request: crate::proto::MemberAddRequest,
) -> Result<crate::proto::MemberAddResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn remove(
    _context: &Context,
    _request: crate::proto::MemberId,
) -> Result<crate::proto::MembersResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn update(
    _context: &Context,
    _request: crate::proto::MemberUpdateRequest,
) -> Result<crate::proto::MembersResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn list(
    _context: &Context,
    _request: crate::proto::MemberListRequest,
) -> Result<crate::proto::MembersResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn promote(
    _context: &Context,
    _request: crate::proto::MemberId,
) -> Result<crate::proto::MembersResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}
