//! One round: computes the values for the waiting requests of a key, and proposes them without a wait in between.
//!
//! The first put requires the revision that was read, and each further put requires the value of the put before it. So a put
//! that is refused, denied or overtaken only sends the later requests to the next round.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use remex_input::hint::Hint::IdempotencyKey;
use remex_input::hint::for_http;
use remex_input::memory;
use remex_model::{
    Base, Command, Consistency, Error, ErrorCode, ExtendedCommand, ExtendedError, Failure, Get,
    GetResponse, Key, Outcome, ReadOptions, Reason, Refusal, Revision, Value, Write, Written,
};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};

use super::turns::Turns;
use super::{PatchOutcome, PatchRequest};
use crate::Call;
use crate::compute::compute;
use crate::deadline::now;
use crate::json::NewValue;

/// A round takes no further request after its values have this size.
const ROUND_BYTES: usize = 1 << 20;
/// A round takes no further request after it has computed for this time.
const ROUND_TIME: Duration = Duration::from_millis(50);
/// Maximum number of rounds of a node that compute at the same time. Each can need about 100 MiB for a long list.
const COMPUTING_MAX: usize = 4;
/// Maximum size of the proposed values of all rounds of a node.
const PROPOSED_BYTES_MAX: u32 = 64 << 20;

/// Limits the processor time and the memory of all rounds. A short patch can have a long result.
#[derive(Debug)]
pub(super) struct Capacity {
    computing: Semaphore,
    proposed_bytes: Semaphore,
}

impl Default for Capacity {
    fn default() -> Self {
        let proposed_bytes = Semaphore::new(PROPOSED_BYTES_MAX as usize);
        Self { computing: Semaphore::new(memory::scale(COMPUTING_MAX)), proposed_bytes }
    }
}

/// A request without a result.
#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) call: Call,
    pub(super) deadline: Instant,
    pub(super) request: Arc<PatchRequest>,
    pub(super) reply: oneshot::Sender<Result<PatchOutcome, ExtendedError>>,
}

/// What a round does for a request.
#[derive(Debug)]
enum Step {
    Put(Base, NewValue),
    /// The request fails on the stored value, with an error or because of a condition.
    Fail(Result<Outcome, ExtendedError>),
}

/// A step with the fingerprint of its request. `None` leaves the request for the next round.
type Planned = Option<(u64, Step)>;

/// How a request has left a round.
enum Progress {
    Waits(Waiter),
    Refused(Waiter),
    Wrote(Revision),
    Ended,
}

/// Runs a round. Returns the requests that need another one, in their order.
pub(super) async fn run(
    key: &Key,
    waiters: Vec<Waiter>,
    capacity: &Capacity,
    turns: &mut Turns,
) -> Vec<Waiter> {
    let computing = capacity.computing.acquire().await;
    let (start, mut waiters) = (now(), remove_late(waiters));
    let Some(first) = waiters.first() else { return waiters };
    let (found, plan) = match prepare(key, &first.call, &waiters).await {
        Ok(prepared) => prepared,
        Err(error) => {
            waiters.remove(0).end(Err(error.into()));
            return waiters;
        }
    };
    let memory = capacity.reserve(&plan).await;
    drop(computing);
    let (read, lease) = found.record.map_or((None, 0), |it| (Some(it.mod_revision), it.lease));
    let attempts = waiters.into_iter().zip(plan).map(|(it, step)| it.attempt(step, lease));
    let (mut remaining, mut written) = (Vec::new(), None);
    for progress in join_all(attempts).await {
        match progress {
            Progress::Waits(waiter) => remaining.push(waiter),
            Progress::Refused(waiter) => {
                turns.note_conflict();
                remaining.push(waiter);
            }
            Progress::Wrote(revision) => written = written.max(Some(revision)),
            Progress::Ended => {}
        }
    }
    drop(memory);
    let pause = written.map(|written| turns.pause_after(read, written, (start, now())));
    if let Some(pause) = pause.filter(|pause| !pause.is_zero()) {
        tokio::time::sleep(pause).await;
    }
    remaining
}

/// Plans a round with one request, and checks its put without proposing it.
pub(super) async fn check(
    call: &Call,
    request: PatchRequest,
    capacity: &Capacity,
) -> Result<Outcome, ExtendedError> {
    let (computing, key) = (capacity.computing.acquire().await, request.key.clone());
    let found = call.get(get(&key, None), Consistency::Stale).await?;
    let bytes_max = call.service().limits().value_bytes_max;
    let mut plan = compute(move || plan(&found, &[Arc::new(request)], bytes_max)).await?;
    let _memory = capacity.reserve(&plan).await;
    drop(computing);
    match plan.pop().flatten().expect("a round plans its first request").1 {
        Step::Fail(failure) => failure,
        Step::Put(_, new) => {
            let writes = vec![Write::Put { key, value: Value::json(new.bytes), lease: 0 }];
            let command = Command { writes, ..Command::default() };
            Ok(call.check_write(command.into(), false).await?.outcome)
        }
    }
}

pub(super) fn get(key: &Key, at: Option<Revision>) -> Get {
    Get { key: key.clone(), options: ReadOptions { min_revision: None, at } }
}

/// Ends the requests whose callers no longer wait.
fn remove_late(mut waiters: Vec<Waiter>) -> Vec<Waiter> {
    for waiter in waiters.extract_if(.., |it| it.reply.is_closed() || it.deadline <= now()) {
        let detail = "the patch was not applied in time, because the key or the node is busy";
        let error = Error::new(ErrorCode::Timeout, detail).hint("retry the patch");
        waiter.end(Err(error.retry_after(1_000).into()));
    }
    waiters
}

/// Reads the key, and plans a step for each request.
async fn prepare(
    key: &Key,
    call: &Call,
    waiters: &[Waiter],
) -> Result<(GetResponse, Vec<Planned>), Error> {
    let found = call.get(get(key, None), Consistency::Stale).await?;
    let requests: Vec<_> = waiters.iter().map(|it| Arc::clone(&it.request)).collect();
    let bytes_max = call.service().limits().value_bytes_max;
    let planned = tokio::task::spawn_blocking(move || {
        let steps = plan(&found, &requests, bytes_max);
        (found, steps)
    });
    planned.await.map_err(|error| Error::new(ErrorCode::Internal, error.to_string()))
}

fn plan(found: &GetResponse, requests: &[Arc<PatchRequest>], bytes_max: usize) -> Vec<Planned> {
    let mut value = found.record.as_ref().map(|record| record.value.bytes.clone());
    let (start, mut bytes, mut is_stored) = (Instant::now(), 0, true);
    let plan_one = |(position, request): (usize, &Arc<PatchRequest>)| {
        let is_full = position > 0 && (bytes >= ROUND_BYTES || start.elapsed() >= ROUND_TIME);
        // A condition or a failure counts only for a value that is really stored.
        if is_full || !(is_stored || request.conditions.is_empty()) {
            return None;
        }
        let step = match refusal(request, found) {
            Some(refusal) => Step::Fail(Ok(Outcome::Refused(refusal))),
            None => match request.patch.apply(value.as_deref(), bytes_max) {
                Ok(Some(new)) => {
                    let base = match value.replace(new.bytes.clone()) {
                        Some(previous) if !is_stored => Base::of_value(&previous),
                        _ => Base::of_record(found.record.as_ref()),
                    };
                    (bytes, is_stored) = (bytes + new.bytes.len(), false);
                    Step::Put(base, new)
                }
                _ if !is_stored => return None,
                Ok(None) => {
                    let failure = Failure::KeyNotFound(request.key.clone());
                    Step::Fail(Ok(Outcome::Failed { revision: found.revision, failure }))
                }
                Err(error) => Step::Fail(Err(error)),
            },
        };
        Some((request.request_key.as_ref().map_or(0, |_| request.fingerprint()), step))
    };
    requests.iter().enumerate().map(plan_one).collect()
}

fn refusal(request: &PatchRequest, found: &GetResponse) -> Option<Refusal> {
    let record = found.record.as_ref();
    let condition = request.conditions.iter().position(|it| !it.test.holds(record))?;
    Some(Refusal { revision: found.revision, condition, current: record.map(|it| it.mod_revision) })
}

impl Capacity {
    async fn reserve(&self, plan: &[Planned]) -> Option<SemaphorePermit<'_>> {
        let sizes = plan.iter().flatten().map(|(_, step)| match step {
            Step::Put(_, new) => new.bytes.len(),
            Step::Fail(_) => 0,
        });
        let bytes = u32::try_from(sizes.sum::<usize>()).unwrap_or(u32::MAX);
        self.proposed_bytes.acquire_many(bytes.min(PROPOSED_BYTES_MAX)).await.ok()
    }
}

impl Waiter {
    fn end(self, result: Result<PatchOutcome, ExtendedError>) {
        // The caller may have gone.
        self.reply.send(result).ok();
    }

    async fn attempt(self, planned: Planned, lease: u64) -> Progress {
        let Some((fingerprint, step)) = planned else { return Progress::Waits(self) };
        let (result, number) = match step {
            Step::Fail(failure) => (self.confirm_failure(fingerprint, failure).await, None),
            Step::Put(base, NewValue { bytes, number }) => {
                let PatchRequest { key, request_key, .. } = PatchRequest::clone(&self.request);
                let value = Value::json(bytes);
                let is_from_stored = matches!(base, Base::Absent | Base::Revision(_));
                let command = ExtendedCommand::update(request_key, fingerprint, key, value, base);
                match self.call.write_extended(command).await {
                    Ok(Outcome::Refused(_)) => return Progress::Refused(self),
                    // The value violates a schema, but the cause may be an earlier patch of this round.
                    Err(error) if error.code == ErrorCode::BadRequest && !is_from_stored => {
                        return Progress::Waits(self);
                    }
                    Ok(outcome) if is_stored_failure(&outcome) => (Err(failed_before()), None),
                    result => (result.map_err(ExtendedError::from), number),
                }
            }
        };
        let progress = match &result {
            Ok(Outcome::Written(it)) if !it.repeated => Progress::Wrote(it.revision),
            _ => Progress::Ended,
        };
        self.end(result.map(|outcome| PatchOutcome { outcome, lease, number }));
        progress
    }

    /// A retry can fail because its first attempt was applied, so only the cluster can decide that a request has failed.
    async fn confirm_failure(
        &self,
        fingerprint: u64,
        failure: Result<Outcome, ExtendedError>,
    ) -> Result<Outcome, ExtendedError> {
        let request_key @ Some(_) = self.request.request_key.clone() else { return failure };
        let command = ExtendedCommand::failed_update(request_key, fingerprint);
        let outcome = self.call.write_extended(command).await?;
        if is_stored_failure(&outcome) { failure } else { Ok(outcome) }
    }
}

fn is_stored_failure(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Written(Written { results, .. }) if results.is_empty())
}

fn failed_before() -> ExtendedError {
    Reason::PatchFailed.error("an earlier attempt with the same idempotency key has failed").hint(
        for_http(format!(
            "to apply the patch to the current value, send it with a new {IdempotencyKey}"
        )),
    )
}
