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
    let revision = u64::try_from(request.revision).ok().map(Revision);
    // The log does not know the mark of this node's auto-compaction.
    let mark = context.admin().maintenance().compaction_mark;
    let Some(revision) = revision.filter(|revision| Some(*revision) > mark) else {
        context.authorize(Need::Root).await?;
        return Err(Status::COMPACTED);
    };
    let written = context.call.maintain(MaintenanceWrite::Compact(revision)).await?;
    Ok(HeaderResponse { header: context.header(written.revision) })
}
