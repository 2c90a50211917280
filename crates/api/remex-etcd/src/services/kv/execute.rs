//! Executes a transaction within the quota and the memory of the node, for `Txn` and for writes that need a transaction.
//!
//! A response must reserve its memory with a *claim*, which succeeds only if the memory is free at once. If it fails,
//! the transport waits for memory and runs the whole RPC again, which is safe only until something is written. So after the
//! write, this module repeats only the reads.

use remex_model::{Consistency, Revision};
use remex_ops::transaction::{self, Request, StepResult};

use super::range;
use crate::context::Context;
use crate::status::{Code, Status};

/// Returns the revision after a transaction, and its [results](transaction::Executed::into_results).
pub(super) async fn execute(
    context: &Context,
    request: Request,
    consistency: Consistency,
) -> Result<(Revision, Vec<StepResult>), Status> {
    // Only puts count for etcd's quota, so that a full store can still delete keys.
    if let Some(bytes) = request.put_bytes() {
        context.check_space(bytes, || request.put_keys()).await?;
    }
    let call = &context.call;
    let claim = |bytes| range::claim(context, bytes);
    // Clients of etcd must not read before their last compaction, even if the node still has that history. The mark is the
    // revision of the last `Compact`, or 0 before the first one.
    let oldest = || context.compaction_mark().max(Revision(1));
    let executed = transaction::execute(call, request, consistency, oldest, claim).await?;
    let revision = executed.revision();
    if !executed.has_large_ranges() {
        return Ok((revision, executed.into_results(Vec::new())));
    }

    // A read in a log entry returns at most one page, so that it cannot delay other entries. Larger ranges are read now from the
    // history. `repeat` waits for memory and reads again if a claim fails, and `restarted` gives each wait the full timeout.
    let read = || executed.read_large_ranges(call, claim);
    let large_ranges = Box::pin(context.repeat(&call.restarted(), read)).await;
    match large_ranges {
        Ok(large_ranges) => Ok((revision, executed.into_results(large_ranges))),
        Err(status) if executed.has_changes() => Err(applied_without_response(revision, &status)),
        Err(status) => Err(status),
    }
}

/// Returns the error for a read that has failed after the write. The status `cause` would tell the client that nothing was written.
fn applied_without_response(revision: Revision, cause: &Status) -> Status {
    let message = format!(
        "the request was applied at revision {revision}, but the keys of its response cannot be read: {}",
        cause.message()
    );
    Status::new(Code::Unknown, message)
}
