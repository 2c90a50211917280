//! `Compact` sets the mark below which etcd clients cannot read. It removes no data: see `Defragment`.
//!
//! Only the mark decides the result. The retention of a node may have dropped the revision already, but nodes differ in
//! that, and the client gets what it has asked for.

use remex_model::auth::Need;
use remex_model::{MaintenanceWrite, Revision};

use crate::context::Context;
use crate::proto::{CompactionRequest, HeaderResponse};
use crate::status::Status;

pub(crate) async fn compact(
    context: &Context,
    request: CompactionRequest,
) -> Result<HeaderResponse, Status> {
    let revision = u64::try_from(request.revision).or(Err(Status::COMPACTED))?;
    // The log does not know the mark of this node's auto-compaction.
    if Some(Revision(revision)) <= context.admin().maintenance().compaction_mark {
        context.authorize(Need::Root).await?;
        return Err(Status::COMPACTED);
    }
    let written = context.call.maintain(MaintenanceWrite::Compact(Revision(revision))).await?;
    Ok(HeaderResponse { header: context.header(written.revision) })
}
