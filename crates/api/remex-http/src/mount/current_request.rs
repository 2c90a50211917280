//! The deprecated functions that find the [`Call`] of a request in a task-local variable.
//!
//! The variable is set only while the handler runs, so these functions lose the caller in a spawned task and in the body
//! of a stream.
#![expect(deprecated, reason = "the deprecated items refer to each other")]

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Instant;

use axum::Extension;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use remex_model::auth::Need;
use remex_model::{
    Caller, Command, Consistency, Context, Error, Get, GetResponse, Key, MemberRequest, MemberView,
    Outcome, ReadOptions, Write, Written,
};
use remex_ops::Call;

use super::state::ServerState;

tokio::task_local! {
    static CURRENT: Call;
}

/// Runs the handler of a request with its call in the variable.
pub(super) async fn set(
    Extension(call): Extension<Call>,
    request: Request,
    next: Next,
) -> Response {
    CURRENT.scope(call, async { next.run(request).await }).await
}

/// Returns the call of the current request, or an anonymous call outside of a handler.
fn current(shared: &ServerState) -> Call {
    CurrentRequest::get().0.unwrap_or_else(|| shared.server.call(Caller::Anonymous))
}

/// The request that a task responds to.
#[deprecated(
    note = "give the handler the argument `Extension<Call>`, and use `Call::context_until`"
)]
#[derive(Clone, Debug)]
pub struct CurrentRequest(Option<Call>);

// The methods never reach the service of the call, and the rest of it does not change.
impl UnwindSafe for CurrentRequest {}
impl RefUnwindSafe for CurrentRequest {}

impl CurrentRequest {
    /// Returns the request of the current task. A task that a handler has spawned has no request, so its request
    /// id is empty, and its caller is anonymous.
    pub fn get() -> Self {
        Self(CURRENT.try_with(Call::clone).ok())
    }

    /// Returns the request id together with a deadline, for calls of `Service` and `Admin`.
    pub fn context(&self, deadline: Instant) -> Context<'_> {
        self.0.as_ref().map_or(Context::until(deadline), |call| call.context_until(deadline))
    }
}

impl ServerState {
    /// Returns the deadline of the current request.
    #[deprecated(note = "use `Call::deadline`")]
    pub fn deadline(&self) -> Instant {
        current(self).deadline()
    }

    /// Returns the deadline of a membership change that begins now.
    #[deprecated(note = "use `Call::deadline_in` with `ServerState::change_timeout`")]
    pub fn change_deadline(&self) -> Instant {
        current(self).deadline_in(self.change_timeout)
    }
}

/// Checks the current request. Calls of `Service` and `Admin` with a context do not need this check.
///
/// # Errors
/// See [`ServerState::authorize`].
#[deprecated(note = "use `ServerState::authorize`")]
pub async fn authorize(shared: &ServerState, need: Need<'_>) -> Result<(), Error> {
    shared.authorize(&current(shared), need).await
}

/// Reads a key at the newest revision.
///
/// # Errors
/// See [`Call::get`].
#[deprecated(note = "use `Call::get`")]
pub async fn get(
    shared: &ServerState,
    key: Key,
    consistency: Consistency,
) -> Result<GetResponse, Error> {
    current(shared).get(Get { key, options: ReadOptions::default() }, consistency).await
}

/// Executes a command.
///
/// # Errors
/// See [`Call::write`].
#[deprecated(note = "use `Call::write`")]
pub async fn write(shared: &ServerState, command: Command) -> Result<Outcome, Error> {
    current(shared).write(command).await
}

/// Executes writes without conditions.
///
/// # Errors
/// See [`Call::write_all`].
#[deprecated(note = "use `Call::write_all`")]
pub async fn write_all(shared: &ServerState, writes: Vec<Write>) -> Result<Written, Error> {
    current(shared).write_all(writes).await
}

/// Changes the membership.
///
/// # Errors
/// See [`ServerState::change_members`].
#[deprecated(note = "use `ServerState::change_members`")]
pub async fn change_members(
    shared: &ServerState,
    request: impl Into<MemberRequest>,
    deadline: Instant,
) -> Result<MemberView, Error> {
    shared.change_members(&current(shared), request, deadline).await
}
