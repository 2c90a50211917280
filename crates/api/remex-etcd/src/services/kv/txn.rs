//! The RPC `Txn`: if all comparisons hold, it executes the operations of `success`, and otherwise those of `failure`.
//!
//! This module only translates: etcd's request to a [`Request`], which belongs to no API, and its results to etcd's response.
//! Clients must not see a difference to etcd. So an invalid request gets the error that etcd would find first, and odd values,
//! such as a negative revision, have the same effect as there.

use remex_model::{Comparison, Consistency, Field, Relation, Revision};
use remex_ops::transaction::{Request, Step, StepResult};

use super::execute::execute;
use super::{range, write};
use crate::context::Context;
use crate::convert;
use crate::proto::{
    Compare, DeleteRangeResponse, PutResponse, RangeResponse, RequestOp, ResponseHeader,
    ResponseOp, TxnRequest, TxnResponse, compare_result, compare_target,
};
use crate::status::Status;

pub(crate) async fn txn(context: &Context, request: TxnRequest) -> Result<TxnResponse, Status> {
    let operations_max = context.call.service().limits().transaction_operations_max;
    let steps = translate(context, &request, operations_max)?;
    // A branch must not put a key twice, or put and delete it.
    if steps.has_duplicate_key() {
        return Err(Status::DUPLICATE_KEY);
    }
    let (revision, results) = execute(context, steps, consistency(&request)).await?;
    // The first result is that of the transaction itself.
    let mut results = results.into_iter();
    let succeeded = results.next().is_some_and(|result| result.succeeded);
    let responses = responses(&request, succeeded, &mut results);
    Ok(TxnResponse { header: context.header(revision), succeeded, responses })
}

/// A transaction needs no leader if it has only serializable reads, and at least one. *Serializable* is etcd's word for a read
/// from the state of this node, which may be stale.
fn consistency(request: &TxnRequest) -> Consistency {
    let is_serializable = |operation: &RequestOp| {
        operation.request_range.as_ref().is_some_and(|read| read.serializable)
    };
    let is_empty = request.success.is_empty() && request.failure.is_empty();
    if !is_empty && request.success.iter().chain(&request.failure).all(is_serializable) {
        return Consistency::Stale;
    }
    Consistency::Linearizable
}

/// Checks a transaction in the order of etcd, and translates it.
fn translate(
    context: &Context,
    request: &TxnRequest,
    operations_max: usize,
) -> Result<Request, Status> {
    let TxnRequest { compare, success, failure } = request;
    // The limit applies to the longest of the three lists, and an inner transaction gets the limit minus that length.
    let count = compare.len().max(success.len()).max(failure.len());
    let inner_max = operations_max.checked_sub(count).ok_or(Status::TOO_MANY_OPERATIONS)?;
    let branch = |operations: &[RequestOp]| -> Result<Vec<Step>, Status> {
        operations.iter().map(|operation| step(context, operation, inner_max)).collect()
    };
    let comparisons = compare.iter().map(comparison).collect::<Result<_, _>>()?;
    let then = branch(success)?;
    let otherwise = branch(failure)?;
    Ok(Request::new(comparisons, then, otherwise))
}

/// Translates one operation. `operations_max` is the limit for an inner transaction.
fn step(context: &Context, operation: &RequestOp, operations_max: usize) -> Result<Step, Status> {
    match operation {
        RequestOp { request_range: Some(read), .. } => {
            let keys = convert::range(&read.key, &read.range_end);
            // In a transaction, etcd compares a negative revision with that of its last compaction, which is -1 at first.
            // So -1 reads the newest revision (`None`) until the first compaction, before which Remex has the mark 0.
            let at = match read.revision {
                -1 if context.compaction_mark() == Revision(0) => None,
                // The revision 0 is before every history, so the read fails as compacted.
                ..0 => Some(Revision(0)),
                _ => range::revision(read),
            };
            Ok(Step::read(keys, at, range::validate(read)?))
        }
        RequestOp { request_put: Some(put), .. } => write::put_step(put),
        RequestOp { request_delete_range: Some(delete), .. } => write::delete_step(delete),
        RequestOp { request_txn: Some(inner), .. } => {
            translate(context, inner, operations_max).map(Step::transaction)
        }
        // etcd has this error for an operation without a request.
        RequestOp { .. } => Err(Status::KEY_NOT_FOUND),
    }
}

fn comparison(compare: &Compare) -> Result<Comparison, Status> {
    if compare.key.is_empty() {
        return Err(Status::EMPTY_KEY);
    }
    let (relation, field) = relation_and_field(compare);
    let range = convert::range(&compare.key, &compare.range_end);
    Ok(Comparison { range, relation, field })
}

/// Returns a test that has the same result for every key, because no key has the version `u64::MAX`.
fn constant(is_true: bool) -> (Relation, Field) {
    let relation = if is_true { Relation::NotEqual } else { Relation::Equal };
    (relation, Field::Version(u64::MAX))
}

/// Translates what a comparison tests. etcd accepts unknown relations, unknown fields and negative numbers, which a
/// [`Comparison`] cannot express. They become tests with the same result.
fn relation_and_field(compare: &Compare) -> (Relation, Field) {
    let relation = match compare.result {
        compare_result::EQUAL => Relation::Equal,
        compare_result::GREATER => Relation::Greater,
        compare_result::LESS => Relation::Less,
        compare_result::NOT_EQUAL => Relation::NotEqual,
        // An unknown relation is true, except that the value of a missing key fails every comparison. So this tests
        // whether the key exists.
        _ if compare.target == compare_target::VALUE => {
            return (Relation::Greater, Field::Version(0));
        }
        _ => return constant(true),
    };
    let (field, operand): (fn(u64) -> Field, _) = match compare.target {
        compare_target::VERSION => (Field::Version, compare.version),
        compare_target::CREATE => (Field::CreateRevision, compare.create_revision),
        compare_target::MOD => (Field::ModRevision, compare.mod_revision),
        compare_target::LEASE => (Field::Lease, compare.lease),
        compare_target::VALUE => return (relation, Field::Value(compare.value.clone())),
        // An unknown field is equal to everything.
        _ => return constant(relation == Relation::Equal),
    };
    match u64::try_from(operand) {
        Ok(operand) => (relation, field(operand)),
        // Every stored number is greater than a negative one.
        Err(_negative) => constant(matches!(relation, Relation::Greater | Relation::NotEqual)),
    }
}

/// Returns the responses of the selected branch. `results` has one item for each operation, and an inner transaction is
/// followed by the items of its own branch.
fn responses(
    request: &TxnRequest,
    succeeded: bool,
    results: &mut impl Iterator<Item = StepResult>,
) -> Vec<ResponseOp> {
    let operations = if succeeded { &request.success } else { &request.failure };
    operations.iter().map(|operation| response(operation, results)).collect()
}

fn response(operation: &RequestOp, results: &mut impl Iterator<Item = StepResult>) -> ResponseOp {
    let StepResult { revision, succeeded, selection, .. } = results.next().unwrap_or_default();
    // As in etcd, the header of an operation has only a revision, and that of an inner transaction is empty.
    let revision = convert::signed(revision.get());
    let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
    let mut response = ResponseOp::default();
    if operation.request_range.is_some() {
        response.response_range = Some(RangeResponse { header, ..range::response(selection) });
    } else if operation.request_put.is_some() {
        response.response_put = Some(PutResponse { header, ..write::put_response(selection) });
    } else if operation.request_delete_range.is_some() {
        response.response_delete_range =
            Some(DeleteRangeResponse { header, ..write::delete_response(selection) });
    } else if let Some(inner) = &operation.request_txn {
        let header = Some(ResponseHeader::default());
        let responses = responses(inner, succeeded, results);
        response.response_txn = Some(TxnResponse { header, succeeded, responses });
    }
    response
}
