//! PLACEHOLDER

use crate::context::Context;
use crate::status::Status;

pub(crate) async fn snapshot(
    _context: &Context,
    _requests: crate::stream::Requests,
    _responses: &crate::stream::Responses,
) -> Result<(), Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}
