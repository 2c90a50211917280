//! Transactions that can do more than the [`Transaction`] of the log, as those of etcd can. Each is still one log entry,
//! or none if it only reads.
//!
//! A [`Request`] consists of comparisons, which select one of two *branches*, and of the *steps* in each branch: reads, writes
//! and inner transactions. [`execute`] first reads what some steps need, then translates the request to a transaction of the
//! log, and finally builds the results of the steps in [`Executed`]:
//!
//! | step | how it is done |
//! |---|---|
//! | a read of an earlier revision | It is read first, because its result cannot change. If it fails, its branch aborts. |
//! | a put that keeps the lease | The lease is read first. If the key has another one by then, the transaction aborts and begins again. |
//! | a read with a sort order, filters or a count | The log entry returns the range, and the [`Query`] selects from it. |
//! | a delete that returns its keys | The log entry reads the range before it deletes it. |
//! | a range with more than one page | It is read afterwards, from the history. |
//!
//! An *abort* is an operation that fails the transaction if its branch is selected, so that nothing is written.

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
/// `consistency` applies if no branch writes. Revisions below `oldest` count as compacted, because clients of etcd must not read
/// before their last compaction. `claim` reserves memory for the keys that are read, as in [`range::read`]. It is called only
/// before anything is written, so the caller may begin again if it fails.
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
    let writes = request.any(&Kind::is_write);
    let deadline = call.deadline();
    let consistency = if writes { Consistency::Linearizable } else { consistency };
    let page_keys = call.service().limits().list_keys_max;
    let mut omits_values = request.any(&Kind::reads_only_keys);
    // A round that does not return has written nothing, so the next one cannot apply the request twice.
    loop {
        if request.any(&Kind::needs_preparation) {
            // The box keeps the future of other transactions small.
            Box::pin(prepare(call, &mut request, consistency, &oldest, &claim)).await?;
        }
        if writes {
            let transaction = request.plan(Plan { writes: true, page_keys, omits_values });
            let command = command_of(transaction);
            let wants_previous = request.any(&Kind::needs_record);
            match call.write_with(command, wants_previous).await {
                // The read below finds the cause of the abort.
                Ok(Outcome::Failed { failure: Failure::ABORTED, .. }) => {}
                Ok(outcome) => {
                    let (revision, result) = result_of(outcome)?;
                    return Ok(Executed::new(request, result, revision));
                }
                Err(error) if omits_values && may_list_too_many_keys(&error) => {
                    omits_values = false;
                    continue;
                }
                Err(error) => return Err(error.into()),
            }
        }

        // The request only reads, or it has aborted. An abort does not name its step, but the same transaction without its
        // writes shows which branches are selected.
        let reads = request.plan(Plan { writes: false, page_keys, omits_values });
        let (revision, result) = match Box::pin(read(call, reads, consistency)).await {
            Ok(read) => read,
            Err(error) if omits_values && may_list_too_many_keys(&error) => {
                omits_values = false;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        match request.first_failed_read(&result) {
            // The revision did not exist yet during the preparation, but it does now.
            Some((at, error)) if error.code == ErrorCode::FutureRevision && at <= revision => {}
            Some((_, error)) => return Err(error.clone().into()),
            // No selected read has failed, so the lease of a key or the selected branch has changed in between.
            None if writes => {}
            None => return Ok(Executed::new(request, result, revision)),
        }
        if now() >= deadline {
            let detail = "other clients kept changing the leases of the keys";
            return Err(Error::new(ErrorCode::Timeout, detail).retry_after(100).into());
        }
    }
}

fn command_of(transaction: Transaction) -> Command {
    Command { writes: vec![Write::Transaction(Box::new(transaction))], ..Command::default() }
}

/// The node can refuse lists without values as too much work. It accepts them with values, because it can then end them early.
fn may_list_too_many_keys(error: &Error) -> bool {
    error.code == ErrorCode::RequestTooLarge && error.effect == Effect::None
}

/// Deletes a range that is too large for a transaction, at several revisions. Returns the last of them, and the number of deleted
/// keys. The previous records are read first, so they lack the writes between that read and the first revision. Once the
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
    let mut selection = Selection::default();
    if wants_previous {
        // `None` reads the newest revision.
        let keys = (range.clone(), None);
        let all = Query::default();
        (_, selection) = range::read(call, keys, &all, Consistency::Linearizable, claim).await?;
    }
    // The read may have used up the deadline.
    let written = call.restarted().queue_delete(range).await?;
    let [WriteResult::Deleted { count, .. }] = written.results[..] else {
        return Err(unexpected().into());
    };
    Ok((written.revision, Selection { count, ..selection }))
}

/// Separates the errors of a read that belong to its step from those that end the transaction.
enum ReadError<E> {
    /// The revision is not readable. That matters only if the branch of the read is selected.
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

/// Reads the earlier revisions, and the leases that puts keep, and stores them in their steps. It does so for all branches,
/// because the comparisons have not been made yet.
async fn prepare<E: From<Error>>(
    call: &Call,
    request: &mut Request,
    consistency: Consistency,
    oldest: impl Fn() -> Revision,
    claim: impl Fn(usize) -> Result<(), E>,
) -> Result<(), E> {
    // The transaction itself counts for the quota of the caller, and these reads do not.
    let call = call.clone().with_follow_up(true);
    let mut held_bytes = 0;
    for step in request.leaves() {
        match step {
            Kind::PastRead { range, at, query, result } => {
                // `claim` takes the total, which includes the results of the earlier reads.
                let claim = |bytes| claim(held_bytes + bytes).map_err(ReadError::Other);
                let keys = (range.clone(), Some(*at));
                let read = range::read(&call, keys, query, consistency, claim).await;
                *result = match read {
                    Err(ReadError::Other(error)) => return Err(error),
                    Err(ReadError::Revision(error)) => Err(error),
                    // The store can have more history than the caller may show.
                    Ok(_) if *at < oldest() => {
                        Err(Error::new(ErrorCode::Compacted, format!("revision {at} is compacted")))
                    }
                    Ok((_, selection)) => Ok(selection),
                };
                if let Ok(selection) = result {
                    held_bytes += range::memory_bytes(&selection.items);
                }
            }
            Kind::Put { key, lease, keeps_lease: true, .. } => {
                let get = Get { key: key.clone(), options: ReadOptions::default() };
                let stored = call.get(get, consistency).await?;
                // A missing key has no lease. If it is still missing when the put is applied, the transaction fails.
                *lease = Some(stored.record.map_or(0, |record| record.lease));
            }
            Kind::Put { .. } | Kind::Read { .. } | Kind::Delete { .. } | Kind::Transaction(_) => {}
        }
    }
    Ok(())
}

/// Executes a transaction without writes.
async fn read(
    call: &Call,
    transaction: Transaction,
    consistency: Consistency,
) -> Result<(Revision, TransactionResult), Error> {
    let outcome = call.read_transaction(transaction, consistency).await?;
    result_of(outcome)
}

/// Returns the revision after a transaction, and its result.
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
