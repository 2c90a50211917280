//! The RPCs `Put` and `DeleteRange`, and their rules for the writes in a transaction.

use remex_model::{
    Command, Consistency, Error, ErrorCode, Item, Key, Outcome, ReadLeases, Revision, Write,
    WriteResult,
};
use remex_ops::range::Selection;
use remex_ops::transaction::{self, Request, Step};

use super::execute::execute;
use super::range;
use crate::context::Context;
use crate::convert;
use crate::proto::{DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse};
use crate::status::Status;

pub(crate) async fn put(context: &Context, request: PutRequest) -> Result<PutResponse, Status> {
    if request.ignore_value || request.ignore_lease || request.key.is_empty() {
        // The box keeps the future of an ordinary put small.
        return Box::pin(put_partly(context, request)).await;
    }
    let bytes = request.key.len() + request.value.len();
    context.check_space(bytes, || vec![Key::new(request.key.clone())]).await?;
    let (key, value) = (Key::new(request.key), convert::value(request.value));
    let wanted = request.prev_kv.then(|| key.clone());
    let put = Write::Put { key, value, lease: convert::lease(request.lease) };
    let (revision, selection) = write_key(context, put, wanted).await?;
    Ok(PutResponse { header: context.header(revision), ..put_response(selection) })
}

/// Executes a put that keeps the value or the lease of its key.
async fn put_partly(context: &Context, request: PutRequest) -> Result<PutResponse, Status> {
    match single_step(context, put_step(&request)?).await {
        Ok((revision, selection)) => {
            Ok(PutResponse { header: context.header(revision), ..put_response(selection) })
        }
        // etcd checks the lease before the key.
        Err(status) if status.cause() == Some(ErrorCode::KeyNotFound) && request.lease != 0 => {
            let read =
                ReadLeases::One { lease: convert::lease(request.lease), after: None, limit: 0 };
            let found = context.call.leases(read, Consistency::Stale).await?;
            Err(if found.leases.is_empty() { Status::LEASE_NOT_FOUND } else { status })
        }
        Err(status) => Err(status),
    }
}

pub(crate) async fn delete_range(
    context: &Context,
    request: DeleteRangeRequest,
) -> Result<DeleteRangeResponse, Status> {
    let (step, keys) = (delete_step(&request)?, convert::range(&request.key, &request.range_end));
    let (revision, selection) = match keys.as_key() {
        Some(key) => {
            let wanted = request.prev_kv.then(|| key.clone());
            write_key(context, Write::Delete { key }, wanted).await?
        }
        None => match single_step(context, step).await {
            Err(status) if status.cause() == Some(ErrorCode::RequestTooLarge) => {
                let claim = |bytes| range::claim(context, bytes);
                transaction::delete_in_steps(&context.call, keys, request.prev_kv, claim).await?
            }
            result => result?,
        },
    };
    Ok(DeleteRangeResponse { header: context.header(revision), ..delete_response(selection) })
}

/// Checks a put.
pub(super) fn put_step(request: &PutRequest) -> Result<Step, Status> {
    let PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease } = request.clone();
    if key.is_empty() {
        return Err(Status::EMPTY_KEY);
    }
    if ignore_value && !value.is_empty() {
        return Err(Status::VALUE_PROVIDED);
    }
    if ignore_lease && lease != 0 {
        return Err(Status::LEASE_PROVIDED);
    }
    let value = (!ignore_value).then(|| convert::value(value));
    Ok(Step::put(Key::new(key), value, (!ignore_lease).then(|| convert::lease(lease)), prev_kv))
}

/// Checks a delete.
pub(super) fn delete_step(request: &DeleteRangeRequest) -> Result<Step, Status> {
    match request.key.is_empty() {
        true => Err(Status::EMPTY_KEY),
        false => {
            Ok(Step::delete(convert::range(&request.key, &request.range_end), request.prev_kv))
        }
    }
}

/// Returns a response without a header.
pub(super) fn put_response(previous: Selection) -> PutResponse {
    PutResponse { header: None, prev_kv: range::response(previous).kvs.pop() }
}

/// Returns a response without a header.
pub(super) fn delete_response(previous: Selection) -> DeleteRangeResponse {
    let previous = range::response(previous);
    DeleteRangeResponse { header: None, deleted: previous.count, prev_kvs: previous.kvs }
}

/// Puts or deletes one key. `wanted` is this key if the client needs its previous record.
async fn write_key(
    context: &Context,
    write: Write,
    wanted: Option<Key>,
) -> Result<(Revision, Selection), Status> {
    let command = Command { writes: vec![write], ..Command::default() };
    let mut written = match context.call.write_with(command, wanted.is_some()).await? {
        Outcome::Written(written) => written,
        Outcome::Failed { failure, .. } => return Err(Error::from(failure).into()),
        Outcome::Refused(_) | Outcome::KeyReused { .. } => return Err(Status::unexpected_result()),
    };
    let (count, previous) = match written.results.pop() {
        Some(WriteResult::Put { previous, .. }) => (1, previous),
        Some(WriteResult::Deleted { count, previous }) => (count, previous),
        _ => return Err(Status::unexpected_result()),
    };
    let mut selection = Selection::default();
    selection.count = count;
    selection.items.extend(wanted.zip(previous).map(|(key, record)| Item { key, record }));
    Ok((written.revision, selection))
}

/// Executes a write as a transaction.
async fn single_step(context: &Context, step: Step) -> Result<(Revision, Selection), Status> {
    let request = Request::new(Vec::new(), vec![step], Vec::new());
    let (revision, mut results) = execute(context, request, Consistency::Linearizable).await?;
    Ok((revision, results.pop().unwrap_or_default().selection))
}
