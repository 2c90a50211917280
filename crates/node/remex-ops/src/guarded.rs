//! Writes that are computed from a range of keys, and fail if that range has changed.

use bytes::Bytes;
use remex_input::hint::Hint::IdempotencyKey;
use remex_input::hint::for_http;
use remex_model::auth::Verb;
use remex_model::{
    Consistency, Error, ErrorCode, ExtendedCommand, Guard, Key, KeyRange, Outcome, RequestKey,
    Retry, Write, Written,
};

use crate::Call;

/// An operation reads its keys at most this often while other clients change them.
pub(crate) const ATTEMPTS_MAX: usize = 8;

/// A request that may be the retry of an earlier one.
#[derive(Debug)]
pub(crate) struct Request {
    /// The caller must be allowed to write a part of this range.
    pub(crate) range: KeyRange,
    /// See [`Guard::request`].
    pub(crate) identifier: Bytes,
    pub(crate) key: Option<RequestKey>,
}

impl Request {
    pub(crate) async fn write(
        &self,
        call: &Call,
        mut guard: Guard,
        writes: Vec<Write>,
    ) -> Result<Written, Error> {
        if writes.is_empty() {
            // Every node checks the guard and stores the idempotency key, so a caller that may only read must not send the command.
            call.permitted(Verb::Write, self.range.clone(), Consistency::Stale).await?;
        }
        guard.request = self.identifier.clone();
        match call.write_extended(ExtendedCommand::guarded(guard, writes, self.key.clone())).await?
        {
            Outcome::KeyReused { .. } => {
                let detail = "the idempotency key was already used for another request";
                Err(Error::new(ErrorCode::Conflict, detail).hint(for_http(format!(
                    "use a new {IdempotencyKey} for each write, and the same one for its retries"
                ))))
            }
            outcome => Call::written(outcome),
        }
    }

    /// Returns the result of an earlier attempt, or else the error that has made the request impossible now.
    pub(crate) async fn earlier_attempt(
        &self,
        call: &Call,
        error: Error,
    ) -> Result<Written, Error> {
        if self.key.is_none() || error.retry != Retry::Never {
            return Err(error);
        }
        // This guard never holds, so the command can only get a stored outcome.
        let mut guard = Guard::default();
        (guard.range, guard.keys) = (KeyRange::single(&Key::new(self.range.start.clone())), 2);
        let written = self.write(call, guard, Vec::new()).await;
        written.map_err(|other| if other.retry == Retry::Never { error } else { other })
    }
}
