//! PLACEHOLDER

use crate::context::Context;
use crate::status::Status;

pub(crate) async fn lock(
    _context: &Context,
    _request: crate::proto::LockRequest,
) -> Result<crate::proto::LockResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn unlock(
    _context: &Context,
    _request: crate::proto::UnlockRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}
