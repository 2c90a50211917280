//! [`Call`]: the service, the caller and the deadline of a request.
//!
//! The server creates one `Call` for each request, and the handlers of all APIs reach the store through it. Most methods
//! build a [`Context`], call the method of [`Service`] with the same name, and wait for it with [`within`]. So no handler can
//! forget the caller or the deadline.
//!
//! The service should report a timeout itself, because only it knows whether a write was proposed. The timeouts here are the
//! fallback: a late read can be repeated, and a late write has an unknown effect.

use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use remex_input::hint::Hint::IdempotencyKey;
use remex_input::hint::for_http;
use remex_model::auth::Verb;
use remex_model::{
    Caller, ClusterSettings, Command, Consistency, Context, Error, ErrorCode, ExtendedCommand,
    Forecast, Get, GetResponse, KeyRange, LeasePage, List, ListResponse, MaintenanceWrite, Message,
    Outcome, ReadLeases, Revision, SESSION_ID_MIN, Scan, ScanPage, Scanner, Service, Transaction,
    Watch, Watcher, Write, Written,
};

use crate::deadline::{Deadline, now, within};

/// Maximum time for a range delete or a revoke. Deleting a million keys takes less than a minute.
const RANGE_DELETE_MAX: Duration = Duration::from_secs(6 * 60 * 60);

/// Decides whether a request, such as an HTTP GET, may write. The result can change while the request waits.
pub trait WriteCheck: Debug + Send + Sync {
    /// Checks that a write is allowed now.
    ///
    /// # Errors
    /// Returns the refusal for the client.
    fn check(&self) -> Result<(), Error>;
}

/// The access of one request to the store: the service, the caller and the deadline.
///
/// A call owns its parts, so it can move into a task or into the body of a stream. A step that follows a long wait
/// needs a new deadline, which [`Call::restarted`] gives it.
///
/// The methods that read and write return shortly after the deadline, even if the service does not.
#[derive(Clone, Debug)]
pub struct Call {
    service: Arc<dyn Service>,
    caller: Caller,
    deadline: Deadline,
    // These three become the fields of `Context` with the same names.
    address: Option<SocketAddr>,
    request_id: Bytes,
    is_follow_up: bool,
    /// See [`Call::with_write_check`].
    write_check: Option<Arc<dyn WriteCheck>>,
    message: Option<Message>,
}

impl Call {
    /// Returns a call in which each read and each write may take `timeout`.
    pub fn new(service: Arc<dyn Service>, caller: Caller, timeout: Duration) -> Self {
        Self {
            service,
            caller,
            deadline: Deadline::per_call(timeout),
            address: None,
            request_id: Bytes::new(),
            is_follow_up: false,
            write_check: None,
            message: None,
        }
    }

    /// Sets [`Context::address`] and [`Context::request_id`]. An id that is not UTF-8 counts as empty.
    #[must_use]
    pub fn with_client(self, address: Option<SocketAddr>, request_id: Bytes) -> Self {
        Self { address, request_id, ..self }
    }

    /// Starts the timeout at the arrival of the request, so that all its steps share one deadline. No deadline is
    /// later than `client_deadline`, so that a client with a short timeout still learns why its request failed.
    #[must_use]
    pub fn with_arrival(self, arrival: Instant, client_deadline: Option<Instant>) -> Self {
        let deadline = Deadline { start: Some(arrival), client: client_deadline, ..self.deadline };
        Self { deadline, ..self }
    }

    /// Returns the call with another caller.
    #[must_use]
    pub fn with_caller(self, caller: Caller) -> Self {
        Self { caller, ..self }
    }

    /// Sets [`Context::is_follow_up`], so that a request with several steps counts once for a quota.
    #[must_use]
    pub fn with_follow_up(self, is_follow_up: bool) -> Self {
        Self { is_follow_up, ..self }
    }

    /// Returns a call that runs `check` before each write.
    #[must_use]
    pub fn with_write_check(self, check: Arc<dyn WriteCheck>) -> Self {
        Self { write_check: Some(check), ..self }
    }

    /// Returns a call that stores a message with each revision that it creates.
    #[must_use]
    pub fn with_message(self, message: Option<Message>) -> Self {
        Self { message, ..self }
    }

    /// Returns the call for the steps after a wait: each has the full timeout, and the client's deadline no longer
    /// applies.
    #[must_use]
    pub fn restarted(&self) -> Self {
        self.restarted_with(self.deadline.timeout)
    }

    /// Returns the call like [`Call::restarted`], but with another timeout.
    #[must_use]
    pub fn restarted_with(&self, timeout: Duration) -> Self {
        Self { deadline: Deadline::per_call(timeout), ..self.clone() }
    }

    /// Returns the service, for methods that the call does not wrap.
    pub fn service(&self) -> &dyn Service {
        &*self.service
    }

    /// Returns the deadline of a read or write that begins now.
    pub fn deadline(&self) -> Instant {
        self.deadline.get()
    }

    /// Returns the end of the client's own timeout, if it has one.
    pub fn client_deadline(&self) -> Option<Instant> {
        self.deadline.client
    }

    /// Returns the end of a step that begins now and has its own time limit, such as a wait. It is not later than
    /// the client's deadline.
    pub fn deadline_in(&self, limit: Duration) -> Instant {
        self.deadline.after(now(), limit)
    }

    /// Returns the context for a linearizable call of `Service` or `Admin` that begins now.
    pub fn context(&self) -> Context<'_> {
        self.context_until(self.deadline())
    }

    /// Returns the context with another deadline, such as [`Call::deadline_in`].
    pub fn context_until(&self, deadline: Instant) -> Context<'_> {
        Context {
            caller: self.caller,
            address: self.address,
            request_id: str::from_utf8(&self.request_id).unwrap_or_default(),
            is_follow_up: self.is_follow_up,
            ..Context::until(deadline)
        }
    }

    /// Checks that the request may change something. The writes of a call do this themselves.
    ///
    /// # Errors
    /// Returns the refusal of [`Call::with_write_check`].
    pub fn check_writable(&self) -> Result<(), Error> {
        match &self.write_check {
            Some(write_check) => write_check.check(),
            None => Ok(()),
        }
    }

    /// Reads one key.
    ///
    /// # Errors
    /// See [`Service::get`].
    pub async fn get(&self, get: Get, consistency: Consistency) -> Result<GetResponse, Error> {
        let context = self.context().with(consistency);
        within(context.deadline, self.service.get(&context, get), || self.late_read()).await
    }

    /// Reads a page of keys.
    ///
    /// # Errors
    /// See [`Service::list`].
    pub async fn list(&self, list: List, consistency: Consistency) -> Result<ListResponse, Error> {
        let context = self.context().with(consistency);
        within(context.deadline, self.service.list(&context, list), || self.late_read()).await
    }

    /// Returns the parts of a range to which the caller has access.
    #[doc(hidden)]
    pub async fn permitted(
        &self,
        verb: Verb,
        range: KeyRange,
        consistency: Consistency,
    ) -> Result<Vec<KeyRange>, Error> {
        let context = self.context().with(consistency);
        let parts = self.service.permitted(&context, verb, range);
        within(context.deadline, parts, || self.late_read()).await
    }

    /// Opens a scan, which reads the first keys of a range page by page, and also counts all its keys.
    pub(crate) async fn scan(
        &self,
        scan: Scan,
        consistency: Consistency,
    ) -> Result<Box<dyn Scanner>, Error> {
        let context = self.context().with(consistency);
        within(context.deadline, self.service.scan(&context, scan), || self.late_read()).await
    }

    /// Reads a page of a scan. Each page has the full timeout, so only the client limits the time for a large range.
    pub(crate) async fn next_page(&self, scanner: &mut dyn Scanner) -> Result<ScanPage, Error> {
        let deadline = self.deadline_in(self.deadline.timeout);
        within(deadline, scanner.next(), || self.late_read()).await
    }

    /// Reads leases.
    ///
    /// # Errors
    /// See [`Service::leases`].
    pub async fn leases(
        &self,
        read: ReadLeases,
        consistency: Consistency,
    ) -> Result<LeasePage, Error> {
        let context = self.context().with(consistency);
        within(context.deadline, self.service.leases(&context, read), || self.late_read()).await
    }

    /// Reads the settings of the cluster.
    ///
    /// # Errors
    /// See [`Service::cluster_settings`].
    pub async fn settings(&self) -> Result<Arc<ClusterSettings>, Error> {
        let context = self.context();
        within(context.deadline, self.service.cluster_settings(&context), || self.late_read()).await
    }

    /// Checks that a client which has seen this revision can wait for later changes.
    ///
    /// # Errors
    /// See [`Service::check_position`].
    pub fn check_position(&self, position: Revision) -> Result<(), Error> {
        self.service.check_position(position)
    }

    /// Opens a watch. It reports every write that begins after this call, or begins at [`Watch::from`].
    ///
    /// # Errors
    /// See [`Service::watch`].
    pub async fn watch(&self, watch: Watch) -> Result<Box<dyn Watcher>, Error> {
        self.watch_with(watch, Consistency::Linearizable).await
    }

    /// Opens a watch. A stale watch needs no quorum, and misses nothing if it has [`Watch::from`].
    ///
    /// # Errors
    /// See [`Service::watch`].
    pub async fn watch_with(
        &self,
        watch: Watch,
        consistency: Consistency,
    ) -> Result<Box<dyn Watcher>, Error> {
        let context = self.context().with(consistency);
        within(context.deadline, self.service.watch(&context, watch), || self.late_read()).await
    }

    /// Executes a command. A range delete or a revoke may take longer than the deadline, because the deadline applies
    /// to each of its steps.
    ///
    /// # Errors
    /// See [`Service::write`] and [`Call::check_writable`].
    pub fn write(&self, command: Command) -> impl Future<Output = Result<Outcome, Error>> {
        self.write_with(command, false)
    }

    /// Executes a command like [`Call::write`], and sets [`Context::wants_previous`]: whether to return replaced values.
    ///
    /// # Errors
    /// See [`Call::write`].
    pub async fn write_with(
        &self,
        command: Command,
        wants_previous: bool,
    ) -> Result<Outcome, Error> {
        self.check_writable()?;
        let has_steps = may_have_steps(&command);
        let is_read = is_read_only(&command);
        let context = Context { wants_previous, ..self.context() };
        let write = match self.message.clone() {
            None => self.service.write(&context, command),
            message => self
                .service
                .write_extended(&context, ExtendedCommand::from(command).with_message(message)),
        };
        if has_steps {
            return self.wait_for_steps(write).await;
        }
        let late = || if is_read { self.late_read() } else { self.late_write() };
        within(context.deadline, write, late).await
    }

    /// Executes [`ExtendedCommand::queued_delete`].
    pub(crate) async fn queue_delete(&self, range: KeyRange) -> Result<Written, Error> {
        self.check_writable()?;
        let context = self.context();
        let write = self.service.write_extended(&context, ExtendedCommand::queued_delete(range));
        let outcome = self.wait_for_steps(write).await?;
        Self::written(outcome)
    }

    /// Waits for a write in several steps. The service applies the deadline to each of them, so only the client's own timeout
    /// and [`RANGE_DELETE_MAX`] limit the whole.
    async fn wait_for_steps(
        &self,
        write: impl Future<Output = Result<Outcome, Error>>,
    ) -> Result<Outcome, Error> {
        let start = now();
        let end = self.deadline.after(start, RANGE_DELETE_MAX);
        within(end, write, || late_range_delete(end - start)).await
    }

    /// Executes a transaction without writes.
    pub(crate) async fn read_transaction(
        &self,
        transaction: Transaction,
        consistency: Consistency,
    ) -> Result<Outcome, Error> {
        let writes = vec![Write::Transaction(Box::new(transaction))];
        let context = self.context().with(consistency);
        // `Service` has no method for this. The node sees that the command only reads, and creates no log entry.
        let read = self.service.write(&context, Command { writes, ..Command::default() });
        within(context.deadline, read, || self.late_read()).await
    }

    /// Executes a command of any kind, including those that [`Command`] cannot express.
    ///
    /// # Errors
    /// See [`Service::write_extended`] and [`Call::check_writable`].
    pub async fn write_extended(&self, command: ExtendedCommand) -> Result<Outcome, Error> {
        self.check_writable()?;
        let context = self.context();
        let command = command.with_message(self.message.clone());
        let write = self.service.write_extended(&context, command);
        within(context.deadline, write, || self.late_write()).await
    }

    /// Checks a command without executing it. With `wants_previous`, the caller also needs the permission to read replaced values.
    ///
    /// # Errors
    /// See [`Service::check_write`] and [`Call::check_writable`].
    pub async fn check_write(
        &self,
        command: ExtendedCommand,
        wants_previous: bool,
    ) -> Result<Forecast, Error> {
        self.check_writable()?;
        let context = Context { wants_previous, ..self.context() };
        let check = self.service.check_write(&context, command);
        within(context.deadline, check, || self.late_read()).await
    }

    /// Executes writes without conditions.
    ///
    /// # Errors
    /// See [`Call::write`]. A [`Failure`](remex_model::Failure) is an error too.
    pub async fn write_all(&self, writes: Vec<Write>) -> Result<Written, Error> {
        let outcome = self.write(Command { writes, ..Command::default() }).await?;
        Self::written(outcome)
    }

    /// Changes an alarm, or the revision at which clients have compacted the history.
    /// [`Written::results`] is empty if nothing has changed.
    ///
    /// # Errors
    /// See [`Call::write_extended`] and [`Maintenance::apply`](remex_model::Maintenance::apply).
    pub async fn maintain(&self, write: MaintenanceWrite) -> Result<Written, Error> {
        let outcome = self.write_extended(write.into()).await?;
        Self::written(outcome)
    }

    /// Returns the result of a command without conditions and without an idempotency key, for which any other outcome is an
    /// error.
    pub(crate) fn written(outcome: Outcome) -> Result<Written, Error> {
        match outcome {
            Outcome::Written(written) => Ok(written),
            Outcome::Failed { failure, .. } => Err(failure.into()),
            Outcome::Refused(_) | Outcome::KeyReused { .. } => {
                let detail = "the node rejected a write because of a condition, but the write has no \
                              conditions";
                Err(Error::new(ErrorCode::Internal, detail).effect_unknown())
            }
        }
    }

    fn late(&self) -> Error {
        let ms = self.deadline.timeout.as_millis();
        let detail = format!("the node did not complete the request within {ms} ms");
        Error::new(ErrorCode::Timeout, detail)
    }

    /// Returns the error for a read that has missed its deadline.
    pub fn late_read(&self) -> Error {
        self.late().retry_after(1_000)
    }

    pub(crate) fn late_write(&self) -> Error {
        self.late().effect_unknown().hint(for_http(format!(
            "the write may still be applied: read the key, or retry with the same {IdempotencyKey}"
        )))
    }
}

/// Returns whether the node may split a command into several log entries. A revoke deletes the keys of its lease in steps.
/// The ids from `SESSION_ID_MIN` on are sessions, which are leases without keys.
fn may_have_steps(command: &Command) -> bool {
    match command.writes[..] {
        [Write::DeleteRange { .. }] => true,
        [Write::RevokeLease { lease }] => lease < SESSION_ID_MIN,
        _ => false,
    }
}

fn is_read_only(command: &Command) -> bool {
    matches!(&command.writes[..], [Write::Transaction(transaction)] if transaction.is_read_only())
}

fn late_range_delete(limit: Duration) -> Error {
    let ms = limit.as_millis();
    let detail = format!("the delete did not end within {ms} ms; some keys may remain");
    Error::new(ErrorCode::Timeout, detail).effect_unknown().hint(for_http(format!(
        "repeat the delete with the same {IdempotencyKey} to delete the other keys"
    )))
}

#[cfg(test)]
mod tests;
