//! PLACEHOLDER

use crate::context::Context;
use crate::status::Status;

pub(crate) async fn put(
    _context: &Context,
    _request: crate::proto::PutRequest,
) -> Result<crate::proto::PutResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn delete_range(
    _context: &Context,
    _request: crate::proto::DeleteRangeRequest,
) -> Result<crate::proto::DeleteRangeResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn txn(
    _context: &Context,
    _request: crate::proto::TxnRequest,
) -> Result<crate::proto::TxnResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}
