//! Executes a transaction within the quota and the memory of the node, for `Txn` and for writes that need a transaction.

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
    if let Some(bytes) = request.put_bytes() {
        context.check_space(bytes, || request.put_keys()).await?;
    }
    let (call, claim) = (&context.call, |bytes| range::claim(context, bytes));
    let oldest = || context.compaction_mark().max(Revision(1));
    let executed = transaction::execute(call, request, consistency, oldest, claim).await?;
    let (revision, mut large_ranges) = (executed.revision(), Vec::new());
    if executed.has_large_ranges() {
        // The transport would wait for memory too, but then execute the transaction again.
        let read = || executed.read_large_ranges(call, claim);
        let result = Box::pin(context.repeat(&call.restarted(), read)).await;
        large_ranges = result.map_err(|status| match executed.has_changes() {
            true => applied_without_response(revision, &status),
            false => status,
        })?;
    }
    Ok((revision, executed.into_results(large_ranges)))
}

fn applied_without_response(revision: Revision, cause: &Status) -> Status {
    let message = format!(
        "the request was applied at revision {revision}, but the keys of its response cannot be read: {}",
        cause.message()
    );
    Status::new(Code::Unknown, message)
}
