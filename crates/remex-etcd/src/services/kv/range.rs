//! PLACEHOLDER

use crate::context::Context;
use crate::status::Status;

pub(crate) async fn range(
    _context: &Context,
    _request: crate::proto::RangeRequest,
) -> Result<crate::proto::RangeResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}
