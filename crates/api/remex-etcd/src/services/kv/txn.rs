//! The RPC `Txn`.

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
    if steps.has_duplicate_key() {
        return Err(Status::DUPLICATE_KEY);
    }
    let (revision, results) = execute(context, steps, consistency(&request)).await?;
    let mut results = results.into_iter();
    let succeeded = results.next().is_some_and(|result| result.succeeded);
    let responses = responses(&request, succeeded, &mut results);
    Ok(TxnResponse { header: context.header(revision), succeeded, responses })
}

/// A transaction needs no leader if it has only serializable reads.
fn consistency(request: &TxnRequest) -> Consistency {
    let mut operations = request.success.iter().chain(&request.failure);
    let is_serializable =
        |it: &RequestOp| it.request_range.as_ref().is_some_and(|read| read.serializable);
    match operations.next().is_some_and(is_serializable) && operations.all(is_serializable) {
        true => Consistency::Stale,
        false => Consistency::Linearizable,
    }
}

/// Checks a transaction in the order of etcd. An inner transaction may have the operations that the outer ones leave.
fn translate(
    context: &Context,
    request: &TxnRequest,
    operations_max: usize,
) -> Result<Request, Status> {
    let TxnRequest { compare, success, failure } = request;
    let count = compare.len().max(success.len()).max(failure.len());
    let left = operations_max.checked_sub(count).ok_or(Status::TOO_MANY_OPERATIONS)?;
    let comparisons = compare.iter().map(comparison).collect::<Result<_, _>>()?;
    let branch = |operations: &[RequestOp]| {
        operations.iter().map(|operation| step(context, operation, left)).collect::<Result<_, _>>()
    };
    Ok(Request::new(comparisons, branch(success)?, branch(failure)?))
}

fn step(context: &Context, operation: &RequestOp, operations_max: usize) -> Result<Step, Status> {
    match operation {
        RequestOp { request_range: Some(read), .. } => {
            let keys = convert::range(&read.key, &read.range_end);
            let at = match read.revision {
                // Here etcd compares a negative revision with that of the last compaction, which is -1 at first.
                -1 if context.compaction_mark() == Revision(0) => None,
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
        RequestOp { .. } => Err(Status::KEY_NOT_FOUND),
    }
}

fn comparison(compare: &Compare) -> Result<Comparison, Status> {
    if compare.key.is_empty() {
        return Err(Status::EMPTY_KEY);
    }
    let (relation, field) = test(compare);
    Ok(Comparison { range: convert::range(&compare.key, &compare.range_end), relation, field })
}

/// In etcd, an unknown relation is always true, and an unknown field is equal to everything.
fn test(compare: &Compare) -> (Relation, Field) {
    // No key has this version.
    let constant = |is_true| {
        (if is_true { Relation::NotEqual } else { Relation::Equal }, Field::Version(u64::MAX))
    };
    let relation = match compare.result {
        compare_result::EQUAL => Relation::Equal,
        compare_result::GREATER => Relation::Greater,
        compare_result::LESS => Relation::Less,
        compare_result::NOT_EQUAL => Relation::NotEqual,
        // The value of a missing key fails every comparison.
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
        _ => return constant(relation == Relation::Equal),
    };
    match u64::try_from(operand) {
        Ok(operand) => (relation, field(operand)),
        Err(_negative) => constant(matches!(relation, Relation::Greater | Relation::NotEqual)),
    }
}

/// Takes the results of the selected branch. The header of an operation has only a revision, that of an inner transaction
/// is empty.
fn responses(
    request: &TxnRequest,
    succeeded: bool,
    results: &mut impl Iterator<Item = StepResult>,
) -> Vec<ResponseOp> {
    let respond = |operation: &RequestOp| {
        let StepResult { revision, succeeded, selection, .. } = results.next().unwrap_or_default();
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
            let (header, responses) =
                (Some(ResponseHeader::default()), responses(inner, succeeded, results));
            response.response_txn = Some(TxnResponse { header, succeeded, responses });
        }
        response
    };
    let operations = if succeeded { &request.success } else { &request.failure };
    operations.iter().map(respond).collect()
}
