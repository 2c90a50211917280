//! PLACEHOLDER

use crate::context::Context;
use crate::status::Status;

pub(crate) async fn compact(
    _context: &Context,
    _request: crate::proto::CompactionRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}
