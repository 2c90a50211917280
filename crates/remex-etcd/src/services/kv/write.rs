//! `Put`, `DeleteRange` and `Txn`.

use remex_model::{
    Command, Comparison, Error, Field, Key, List, Operation, OperationResult, Outcome, Relation,
    Revision, Transaction, TransactionResult, Write, WriteResult,
};

use crate::context::Context;
use crate::convert;
use crate::proto::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeResponse,
    RequestOp, ResponseOp, TxnRequest, TxnResponse, compare_result, compare_target,
};
use crate::status::Status;

pub(crate) async fn put(context: &Context, request: PutRequest) -> Result<PutResponse, Status> {
    let operation = RequestOp { request_put: Some(request), ..RequestOp::default() };
    Ok(single(context, operation).await?.response_put.unwrap_or_default())
}

pub(crate) async fn delete_range(
    context: &Context,
    request: DeleteRangeRequest,
) -> Result<DeleteRangeResponse, Status> {
    let operation = RequestOp { request_delete_range: Some(request), ..RequestOp::default() };
    Ok(single(context, operation).await?.response_delete_range.unwrap_or_default())
}

async fn single(context: &Context, operation: RequestOp) -> Result<ResponseOp, Status> {
    let request = TxnRequest { success: vec![operation], ..TxnRequest::default() };
    Ok(txn(context, request).await?.responses.pop().unwrap_or_default())
}

pub(crate) async fn txn(context: &Context, request: TxnRequest) -> Result<TxnResponse, Status> {
    let write = Write::Transaction(Box::new(transaction(context, &request)?));
    if write.needs_disk_space() {
        context.check_space().await?;
    }
    let command = Command { writes: vec![write], ..Command::default() };
    let mut written = match context.call.write_with(command, wants_previous(&request)).await? {
        Outcome::Written(written) => written,
        Outcome::Failed { failure, .. } => return Err(Error::from(failure).into()),
        Outcome::Refused(_) | Outcome::KeyReused { .. } => return Err(Status::TIMEOUT),
    };
    match written.results.pop() {
        Some(WriteResult::Transaction(result)) => {
            Ok(response(context, &request, result, written.revision))
        }
        _ => Err(Status::TIMEOUT),
    }
}

fn wants_previous(request: &TxnRequest) -> bool {
    request.success.iter().chain(&request.failure).any(|operation| {
        operation.request_put.as_ref().is_some_and(|put| put.prev_kv)
            || operation.request_delete_range.as_ref().is_some_and(|delete| delete.prev_kv)
            || operation.request_txn.as_ref().is_some_and(wants_previous)
    })
}

fn transaction(context: &Context, request: &TxnRequest) -> Result<Transaction, Status> {
    let branch = |operations: &[RequestOp]| {
        operations.iter().map(|it| operation(context, it)).collect::<Result<_, _>>()
    };
    Ok(Transaction {
        comparisons: request.compare.iter().map(comparison).collect(),
        then: branch(&request.success)?,
        otherwise: branch(&request.failure)?,
    })
}

fn comparison(compare: &Compare) -> Comparison {
    let relation = match compare.result {
        compare_result::EQUAL => Relation::Equal,
        compare_result::GREATER => Relation::Greater,
        compare_result::LESS => Relation::Less,
        _ => Relation::NotEqual,
    };
    let field = match compare.target {
        compare_target::VERSION => Field::Version(compare.version.cast_unsigned()),
        compare_target::CREATE => Field::CreateRevision(compare.create_revision.cast_unsigned()),
        compare_target::MOD => Field::ModRevision(compare.mod_revision.cast_unsigned()),
        compare_target::LEASE => Field::Lease(convert::lease(compare.lease)),
        _ => Field::Value(compare.value.clone()),
    };
    Comparison { range: convert::range(&compare.key, &compare.range_end), relation, field }
}

fn operation(context: &Context, request: &RequestOp) -> Result<Operation, Status> {
    let write = if let Some(range) = &request.request_range {
        let max = context.call.service().limits().list_keys_max;
        let limit = usize::try_from(range.limit).ok().filter(|limit| (1..max).contains(limit));
        return Ok(Operation::Read(List {
            range: convert::range(&range.key, &range.range_end),
            limit: limit.unwrap_or(max),
            keys_only: range.keys_only,
            ..List::default()
        }));
    } else if let Some(put) = &request.request_put {
        let (key, lease) = (Key::new(put.key.clone()), convert::lease(put.lease));
        match put.ignore_value {
            true => Write::SetLease { key, lease },
            false => Write::Put { key, value: convert::value(put.value.clone()), lease },
        }
    } else if let Some(delete) = &request.request_delete_range {
        match delete.range_end.is_empty() {
            true => Write::Delete { key: Key::new(delete.key.clone()) },
            false => Write::DeleteRange { range: convert::range(&delete.key, &delete.range_end) },
        }
    } else {
        let inner = request.request_txn.as_ref().ok_or(Status::KEY_NOT_FOUND)?;
        Write::Transaction(Box::new(transaction(context, inner)?))
    };
    Ok(Operation::Write(write))
}

fn response(
    context: &Context,
    request: &TxnRequest,
    result: TransactionResult,
    revision: Revision,
) -> TxnResponse {
    let requests = if result.succeeded { &request.success } else { &request.failure };
    let responses = requests.iter().zip(result.results).map(|(request, result)| {
        let (header, mut response) = (context.header(revision), ResponseOp::default());
        match result {
            OperationResult::Read(page) => {
                let (items, more) = page.map(|page| (page.items, page.more)).unwrap_or_default();
                let kvs = items.iter().map(|it| convert::key_value(&it.key, &it.record)).collect();
                let count = convert::signed(items.len() as u64);
                response.response_range = Some(RangeResponse { header, kvs, more, count });
            }
            OperationResult::Write(WriteResult::Put { previous, .. }) => {
                let put = request.request_put.as_ref().filter(|put| put.prev_kv);
                let prev_kv = put
                    .zip(previous)
                    .map(|(put, record)| convert::key_value(&Key::new(put.key.clone()), &record));
                response.response_put = Some(PutResponse { header, prev_kv });
            }
            OperationResult::Write(WriteResult::Deleted { count, previous }) => {
                let delete = request.request_delete_range.as_ref().filter(|it| it.prev_kv);
                let previous = delete
                    .zip(previous)
                    .map(|(it, record)| convert::key_value(&Key::new(it.key.clone()), &record));
                let (deleted, prev_kvs) = (convert::signed(count), previous.into_iter().collect());
                response.response_delete_range =
                    Some(DeleteRangeResponse { header, deleted, prev_kvs });
            }
            OperationResult::Write(WriteResult::Transaction(result)) => {
                let inner = request.request_txn.as_ref();
                response.response_txn =
                    inner.map(|inner| self::response(context, inner, result, revision));
            }
            OperationResult::Write(WriteResult::Lease { .. } | WriteResult::Set) => {}
        }
        response
    });
    let responses = responses.collect();
    TxnResponse { header: context.header(revision), succeeded: result.succeeded, responses }
}
