//! Converts the result of a transaction to a response body.
#![warn(clippy::wildcard_enum_match_arm)]

use remex_model::{ListResponse, OperationResult, WriteResult, Written};

use super::wire::{KeysBody, OperationResultBody, ResponseBody};
use crate::native::wire::RecordBody;

/// Returns the response body. `None` if `written` is not the result of a transaction of this API.
pub(crate) fn body(written: &Written) -> Option<ResponseBody<'_>> {
    let [WriteResult::Transaction(transaction)] = &written.results[..] else { return None };
    Some(ResponseBody {
        succeeded: transaction.succeeded,
        revision: written.revision.get(),
        results: results(&transaction.results)?,
    })
}

fn results(results: &[OperationResult]) -> Option<Vec<OperationResultBody<'_>>> {
    results.iter().map(result).collect()
}

fn result(result: &OperationResult) -> Option<OperationResultBody<'_>> {
    Some(match result {
        OperationResult::Read(page) => OperationResultBody::Get(keys(page.as_ref())),
        OperationResult::Write(WriteResult::Put { create_revision, version, .. }) => {
            OperationResultBody::Put { create_revision: create_revision.get(), version: *version }
        }
        OperationResult::Write(WriteResult::Deleted { count, .. }) => {
            OperationResultBody::Delete { deleted: *count }
        }
        OperationResult::Write(WriteResult::Transaction(inner)) => OperationResultBody::Txn {
            succeeded: inner.succeeded,
            results: results(&inner.results)?,
        },
        OperationResult::Write(WriteResult::Lease { .. } | WriteResult::Set) => return None,
    })
}

/// Returns the keys of a read. `page` is `None` if the response repeats the response to an earlier request.
fn keys(page: Option<&ListResponse>) -> KeysBody<'_> {
    let Some(page) = page else { return KeysBody { items: Vec::new(), more: true } };
    let items = page.items.iter().map(|item| RecordBody::new(&item.key, &item.record));
    KeysBody { items: items.collect(), more: page.more }
}
