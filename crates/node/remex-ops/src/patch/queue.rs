//! [`PatchQueues`]: the requests that wait for a round of their key.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use remex_input::hint::Reader;
use remex_model::auth::Verb;
use remex_model::{
    Consistency, Error, ErrorCode, ExtendedError, Key, KeyRange, Outcome, RefusalCause, Revision,
    Written,
};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

use super::round::{self, Capacity, Waiter, get};
use super::turns::Turns;
use super::{PatchOutcome, PatchRequest};
use crate::json::{Json, Patch, Pointer};
use crate::{Call, within};

/// Maximum number of requests in the queue of a key.
const QUEUED_MAX: usize = 4096;

/// Maximum number of requests in a round.
const ROUND_MAX: usize = 128;

/// The task of a key waits this long for another request, so that its turn also ends for a client that sends one at a time.
const IDLE_MAX: Duration = Duration::from_millis(100);

/// The queues of a node. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct PatchQueues(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    queues: Mutex<HashMap<Key, mpsc::Sender<Waiter>>>,
    capacity: Capacity,
}

/// Keeps callers without a permission out of the queue, and returns the call for the further steps.
async fn admit(call: &Call, key: &Key) -> Result<Call, Error> {
    call.check_writable()?;
    // This read makes the local reads of the rounds linearizable.
    call.get(get(key, None), Consistency::Linearizable).await?;
    call.permitted(Verb::Write, KeyRange::single(key), Consistency::Stale).await?;
    Ok(call.clone().with_follow_up(true))
}

impl PatchQueues {
    /// Patches a key. The caller needs the permissions to read and to write it.
    ///
    /// # Errors
    /// - [`Reason::PatchFailed`](remex_model::Reason::PatchFailed) if the patch does not fit the value.
    /// - [`ErrorCode::KeyNotFound`], except for an increment.
    /// - [`ErrorCode::BadRequest`] or [`ErrorCode::InvalidJson`] if the patch is invalid.
    /// - All errors of a read and of a write.
    pub async fn patch(
        &self,
        call: &Call,
        request: PatchRequest,
    ) -> Result<PatchOutcome, ExtendedError> {
        let (deadline, key) = (call.deadline(), request.key.clone());
        let (call, request) = (admit(call, &key).await?, Arc::new(request));
        let (reply, replied) = oneshot::channel();
        self.enqueue(Waiter {
            call: call.clone(),
            deadline,
            request: Arc::clone(&request),
            reply,
        })?;
        let result = async { replied.await.map_err(|_stopped| call.late_write()) };
        let mut patched = within(deadline, result, || call.late_write()).await??;
        if let (
            Outcome::Written(Written { repeated: true, revision, .. }),
            Patch::Increment(path, _),
        ) = (&patched.outcome, &request.patch)
        {
            patched.number = Some(read_number(&call, &key, path, *revision).await?);
        }
        Ok(patched)
    }

    /// Makes only the checks of [`PatchQueues::patch`].
    ///
    /// # Errors
    /// The error that the patch would have.
    pub async fn check(
        &self,
        call: &Call,
        request: PatchRequest,
    ) -> Result<Outcome, ExtendedError> {
        let call = admit(call, &request.key).await?;
        let check = async { Ok(round::check(&call, request, &self.0.capacity).await) };
        within(call.deadline(), check, || call.late_read()).await?
    }

    fn queues(&self) -> MutexGuard<'_, HashMap<Key, mpsc::Sender<Waiter>>> {
        self.0.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn enqueue(&self, waiter: Waiter) -> Result<(), Error> {
        let (mut queues, key) = (self.queues(), waiter.request.key.clone());
        let first = match queues.get(&key) {
            None => waiter,
            Some(queue) => match queue.try_send(waiter) {
                Ok(()) => return Ok(()),
                // The task has ended with its runtime.
                Err(TrySendError::Closed(waiter)) => waiter,
                Err(TrySendError::Full(waiter)) => {
                    let detail = format!("{QUEUED_MAX} patches already wait for this key");
                    waiter.call.service().record_refusal(RefusalCause::Overloaded, &detail);
                    return Err(Error::new(ErrorCode::Overloaded, detail).retry_after(1_000));
                }
            },
        };
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        queues.insert(key.clone(), sender);
        // The requests of a round share its errors, so all get the words for the first one.
        let serving = Box::pin(self.clone().serve(key, first, receiver));
        drop(tokio::spawn(Reader::current().scope(serving)));
        Ok(())
    }

    /// Runs the rounds of a key until it has no more requests.
    async fn serve(self, key: Key, first: Waiter, mut queue: mpsc::Receiver<Waiter>) {
        let (mut waiters, mut turns) = (vec![first], Turns::default());
        loop {
            let queued = std::iter::from_fn(|| queue.try_recv().ok());
            waiters.extend(queued.take(ROUND_MAX - waiters.len()));
            if !waiters.is_empty() {
                waiters = round::run(&key, waiters, &self.0.capacity, &mut turns).await;
            } else if let Ok(Some(waiter)) = tokio::time::timeout(IDLE_MAX, queue.recv()).await {
                waiters.push(waiter);
            } else {
                let mut queues = self.queues();
                if queue.is_empty() {
                    queues.remove(&key);
                    return;
                }
            }
        }
    }
}

/// Returns the number that an earlier attempt of an increment has written. The stored outcome has only its revision.
async fn read_number(
    call: &Call,
    key: &Key,
    path: &Pointer,
    revision: Revision,
) -> Result<String, ExtendedError> {
    let read = async |at| call.get(get(key, at), Consistency::Stale).await.map(|it| it.record);
    let record = match read(Some(revision)).await {
        Err(error) if error.code == ErrorCode::Compacted => read(None).await,
        other => other,
    };
    if let Some(record) = record.map_err(Error::effect_unknown)?
        && record.mod_revision == revision
        && let Ok(number) = Json::parse(&path.select(record.value).await?.bytes)
    {
        return Ok(number.to_string());
    }
    let detail =
        format!("the increment was applied at revision {revision}, which has left the history");
    let error = Error::new(ErrorCode::Conflict, detail).effect_unknown();
    Err(error.hint("do not repeat the increment; read the key for its current value").into())
}
