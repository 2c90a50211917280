//! Calls of `Service` and `Admin` with a deadline.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_model::{
    Command, Consistency, Context, Error, ErrorCode, Get, GetResponse, Key, LeasePage, List,
    ListResponse, MemberRequest, MemberView, Outcome, ReadLeases, ReadOptions, Settings, Watch,
    Watcher, Write, Written,
};

use super::CurrentRequest;
use super::credentials::check_write_method;
use super::current_request::limit_deadline;
use crate::state::ServerState;

/// Time after the deadline until this module ends a call. `Service` and `Admin` should return until the deadline:
/// only they know whether a write was proposed.
const GRACE: Duration = Duration::from_millis(500);

/// Maximum time for a range delete. Deleting a million keys takes less than a minute.
const RANGE_DELETE_MAX: Duration = Duration::from_secs(6 * 60 * 60);

/// Waits for `call` until shortly after the deadline. Then it returns the error that `late` creates.
async fn until<T>(
    deadline: Instant,
    call: impl Future<Output = Result<T, Error>>,
    late: impl FnOnce() -> Error,
) -> Result<T, Error> {
    let result = tokio::time::timeout_at((deadline + GRACE).into(), call).await;
    result.unwrap_or_else(|_elapsed| Err(late()))
}

/// Reads a key at the newest revision.
///
/// # Errors
/// See [`Service::get`](remex_model::Service::get).
pub async fn get(
    shared: &ServerState,
    key: Key,
    consistency: Consistency,
) -> Result<GetResponse, Error> {
    read_key(shared, Get { key, options: ReadOptions::default() }, consistency).await
}

/// Reads a key.
pub(crate) async fn read_key(
    shared: &ServerState,
    get: Get,
    consistency: Consistency,
) -> Result<GetResponse, Error> {
    let (request, deadline) = (CurrentRequest::get(), shared.deadline());
    let context = request.context(deadline).with(consistency);
    let read = shared.service.get(&context, get);
    until(deadline, read, || late(shared).retry_after(1_000)).await
}

/// Reads a page of keys.
pub(crate) async fn list(
    shared: &ServerState,
    list: List,
    consistency: Consistency,
) -> Result<ListResponse, Error> {
    let (request, deadline) = (CurrentRequest::get(), shared.deadline());
    let context = request.context(deadline).with(consistency);
    let read = shared.service.list(&context, list);
    until(deadline, read, || late(shared).retry_after(1_000)).await
}

/// Reads the settings of the cluster.
pub(crate) async fn settings(shared: &ServerState) -> Result<Arc<Settings>, Error> {
    let (request, deadline) = (CurrentRequest::get(), shared.deadline());
    let context = request.context(deadline);
    until(deadline, shared.service.settings(&context), || late(shared).retry_after(1_000)).await
}

/// Opens a watch. It reports every write that begins after this call, or begins at [`Watch::from`].
pub(crate) async fn watch(shared: &ServerState, watch: Watch) -> Result<Box<dyn Watcher>, Error> {
    let (request, deadline) = (CurrentRequest::get(), shared.deadline());
    let context = request.context(deadline);
    until(deadline, shared.service.watch(&context, watch), || late(shared).retry_after(1_000)).await
}

/// Reads leases.
pub(crate) async fn leases(
    shared: &ServerState,
    read: ReadLeases,
    consistency: Consistency,
) -> Result<LeasePage, Error> {
    let (request, deadline) = (CurrentRequest::get(), shared.deadline());
    let context = request.context(deadline).with(consistency);
    let read = shared.service.leases(&context, read);
    until(deadline, read, || late(shared).retry_after(1_000)).await
}

/// Executes a command. A range delete may take longer than the deadline, because the deadline applies to each of
/// its steps.
///
/// # Errors
/// See [`Service::write`](remex_model::Service::write).
pub async fn write(shared: &ServerState, command: Command) -> Result<Outcome, Error> {
    write_with(shared, command, false).await
}

/// Executes a command. See [`Context::wants_previous`].
pub(crate) async fn write_with(
    shared: &ServerState,
    command: Command,
    wants_previous: bool,
) -> Result<Outcome, Error> {
    let is_range_delete = matches!(command.writes[..], [Write::DeleteRange { .. }]);
    let is_read = matches!(&command.writes[..],
        [Write::Transaction(transaction)] if transaction.is_read_only());
    let (request, deadline) = (CurrentRequest::get(), shared.deadline());
    check_write_method(shared, &request)?;
    let context = Context { wants_previous, ..request.context(deadline) };
    let write = shared.service.write(&context, command);
    if is_range_delete {
        let start = Instant::now();
        let end = limit_deadline(start + RANGE_DELETE_MAX);
        return until(end, write, || {
            let ms = (end - start).as_millis();
            let detail = format!("the delete did not end within {ms} ms; some keys may remain");
            Error::new(ErrorCode::Timeout, detail)
                .effect_unknown()
                .hint("repeat the delete with the same Idempotency-Key to delete the other keys")
        })
        .await;
    }
    if is_read {
        return until(deadline, write, || late(shared).retry_after(1_000)).await;
    }
    until(deadline, write, || {
        late(shared).effect_unknown().hint(
            "the write may still be applied: read the key, or retry with the same Idempotency-Key",
        )
    })
    .await
}

/// Executes writes without conditions.
///
/// # Errors
/// See [`Service::write`](remex_model::Service::write).
pub async fn write_all(shared: &ServerState, writes: Vec<Write>) -> Result<Written, Error> {
    match write(shared, Command { writes, ..Command::default() }).await? {
        Outcome::Written(written) => Ok(written),
        Outcome::Failed { failure, .. } => Err(failure.into()),
        Outcome::Refused(_) | Outcome::KeyReused { .. } => {
            let detail = "the node rejected a write because of a condition, but the write has no \
                          conditions";
            Err(Error::new(ErrorCode::Internal, detail).effect_unknown())
        }
    }
}

fn late(shared: &ServerState) -> Error {
    let ms = shared.options.request_timeout_ms;
    Error::new(ErrorCode::Timeout, format!("the node did not complete the request within {ms} ms"))
}

/// Changes the membership.
///
/// # Errors
/// See [`Admin::change_members`](remex_model::Admin::change_members).
pub async fn change_members(
    shared: &ServerState,
    request: impl Into<MemberRequest>,
    deadline: Instant,
) -> Result<MemberView, Error> {
    let current = CurrentRequest::get();
    check_write_method(shared, &current)?;
    let context = current.context(deadline);
    within(deadline, shared.admin.change_members(&context, request.into())).await
}

/// Returns the result of `call`, which is a call of [`Admin`](remex_model::Admin). Waits for the result only until
/// `deadline`.
///
/// # Errors
/// [`ErrorCode::Timeout`] if the call ignores its deadline.
pub async fn within<T>(
    deadline: Instant,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    until(deadline, call, || {
        Error::new(ErrorCode::Timeout, "the node did not complete the change in time")
            .effect_unknown()
            .hint(
                "the change may still be made: check GET /v1/cluster before you repeat the request",
            )
    })
    .await
}
