//! Transactions that can do more than the [`Transaction`] of the log. Each is still one log entry,
//! or none if it only reads.
//!
//! | step | how it is done |
//! |---|---|
//! | a read of an earlier revision | It is read first, because its result cannot change. If it fails, its branch aborts. |
//! | a put that keeps the lease | The lease is read first. If the key has another one by then, the transaction aborts and begins again. |
//! | a read with a sort order, filters or a count | The log entry returns the range, and the [`Query`] selects from it. |
//! | a delete that returns its keys | The log entry reads the range before it deletes it. |
//! | a range with more than one page | It is read afterwards, from the history. |

mod executed;
mod request;

use remex_model::{
    Command, Consistency, Effect, Error, ErrorCode, Failure, Get, KeyRange, Outcome, ReadOptions,
    Revision, Transaction, TransactionResult, Write, WriteResult,
};

pub use executed::{Executed, StepResult};
use request::{Kind, Plan};
pub use request::{Request, Step};

use crate::Call;
use crate::deadline::now;
use crate::range::{self, Query, Selection};

/// Executes a transaction. [`Executed::read_large_ranges`] completes its results.
///
/// `consistency` applies if no branch writes. Revisions below `oldest` count as compacted. `claim` is that of [`range::read`],
/// and is called only before anything is written.
///
/// # Errors
/// Returns the error of `claim`, of the write, or of the first impossible step in the selected branches.
pub async fn execute<E: From<Error>>(
    call: &Call,
    mut request: Request,
    consistency: Consistency,
    oldest: impl Fn() -> Revision,
    claim: impl Fn(usize) -> Result<(), E>,
) -> Result<Executed, E> {
    let (writes, deadline) = (request.any(&Kind::is_write), call.deadline());
    let consistency = if writes { Consistency::Linearizable } else { consistency };
    let page_keys = call.service().limits().list_keys_max;
    let mut omits_values = request.any(&Kind::reads_only_keys);
    loop {
        if request.any(&Kind::needs_preparation) {
            // The box keeps the future of other transactions small.
            Box::pin(prepare(call, &mut request, consistency, &oldest, &claim)).await?;
        }
        if writes {
            let transaction =
                Box::new(request.plan(Plan { writes: true, page_keys, omits_values }));
            let command =
                Command { writes: vec![Write::Transaction(transaction)], ..Command::default() };
            let outcome = match call.write_with(command, request.any(&Kind::needs_record)).await {
                Err(error) if omits_values && may_list_too_many_keys(&error) => {
                    omits_values = false;
                    continue;
                }
                outcome => outcome?,
            };
            if !matches!(outcome, Outcome::Failed { failure: Failure::ABORTED, .. }) {
                let (revision, result) = result_of(outcome)?;
                return Ok(Executed::new(request, result, revision));
            }
        }
        // After an abort, the comparisons show which step has caused it.
        let reads = request.plan(Plan { writes: false, page_keys, omits_values });
        let (revision, result) = match Box::pin(read(call, reads, consistency)).await {
            Err(error) if omits_values && may_list_too_many_keys(&error) => {
                omits_values = false;
                continue;
            }
            read => read?,
        };
        match request.first_failed_read(&result) {
            None if !writes => return Ok(Executed::new(request, result, revision)),
            Some((at, error)) if error.code != ErrorCode::FutureRevision || at > revision => {
                return Err(error.clone().into());
            }
            _ if now() < deadline => {}
            _ => {
                let detail = "other clients kept changing the leases of the keys";
                return Err(Error::new(ErrorCode::Timeout, detail).retry_after(100).into());
            }
        }
    }
}

/// The node can refuse lists without values as too much work. It accepts them with values, because it can then end them early.
fn may_list_too_many_keys(error: &Error) -> bool {
    error.code == ErrorCode::RequestTooLarge && error.effect == Effect::None
}

/// Deletes a range that is too large for a transaction, at several revisions. Returns the last of them, and the number of deleted
/// keys. The previous records are read first, so they lack the writes between that read and the first step. Once the
/// delete has begun, the cluster finishes it without the caller.
///
/// # Errors
/// See [`range::read`] and [`Call::write`].
pub async fn delete_in_steps<E: From<Error>>(
    call: &Call,
    range: KeyRange,
    wants_previous: bool,
    claim: impl Fn(usize) -> Result<(), E>,
) -> Result<(Revision, Selection), E> {
    let (mut selection, all) = (Selection::default(), Query::default());
    if wants_previous {
        let keys = (range.clone(), None);
        (_, selection) = range::read(call, keys, &all, Consistency::Linearizable, claim).await?;
    }
    let written = call.restarted().queue_delete(range).await?;
    let [WriteResult::Deleted { count, .. }] = written.results[..] else {
        return Err(unexpected().into());
    };
    Ok((written.revision, Selection { count, ..selection }))
}

/// Separates the errors of a read that belong to its step from those that end the transaction.
enum ReadError<E> {
    Revision(Error),
    Other(E),
}

impl<E: From<Error>> From<Error> for ReadError<E> {
    fn from(error: Error) -> Self {
        match error.code {
            ErrorCode::Compacted | ErrorCode::FutureRevision => Self::Revision(error),
            _ => Self::Other(error.into()),
        }
    }
}

/// Reads the earlier revisions, and the leases that puts keep.
async fn prepare<E: From<Error>>(
    call: &Call,
    request: &mut Request,
    consistency: Consistency,
    oldest: impl Fn() -> Revision,
    claim: impl Fn(usize) -> Result<(), E>,
) -> Result<(), E> {
    let (call, mut held) = (call.clone().with_follow_up(true), 0);
    for step in request.leaves() {
        match step {
            Kind::PastRead { range, at, query, result } => {
                let claim = |bytes| claim(held + bytes).map_err(ReadError::Other);
                let keys = (range.clone(), Some(*at));
                let read = range::read(&call, keys, query, consistency, claim).await;
                *result = match read {
                    Err(ReadError::Other(error)) => return Err(error),
                    Err(ReadError::Revision(error)) => Err(error),
                    Ok(_) if *at < oldest() => {
                        Err(Error::new(ErrorCode::Compacted, format!("revision {at} is compacted")))
                    }
                    Ok((_, selection)) => Ok(selection),
                };
                held += result.as_ref().map_or(0, |it| range::memory_bytes(&it.items));
            }
            Kind::Put { key, lease, keeps_lease: true, .. } => {
                let get = Get { key: key.clone(), options: ReadOptions::default() };
                *lease = Some(call.get(get, consistency).await?.record.map_or(0, |it| it.lease));
            }
            Kind::Put { .. } | Kind::Read { .. } | Kind::Delete { .. } | Kind::Transaction(_) => {}
        }
    }
    Ok(())
}

async fn read(
    call: &Call,
    transaction: Transaction,
    consistency: Consistency,
) -> Result<(Revision, TransactionResult), Error> {
    result_of(call.read_transaction(transaction, consistency).await?)
}

fn result_of(outcome: Outcome) -> Result<(Revision, TransactionResult), Error> {
    match outcome {
        Outcome::Written(mut written) => match written.results.pop() {
            Some(WriteResult::Transaction(result)) => Ok((written.revision, result)),
            _ => Err(unexpected()),
        },
        Outcome::Failed { failure, .. } => Err(failure.into()),
        Outcome::Refused(_) | Outcome::KeyReused { .. } => Err(unexpected()),
    }
}

fn unexpected() -> Error {
    let detail = "the result of the write does not match its operation";
    Error::new(ErrorCode::Internal, detail).effect_unknown()
}
