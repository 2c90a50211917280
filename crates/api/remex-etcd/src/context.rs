//! [`Context`]: what the function of an RPC knows about its request.

use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use remex_model::auth::{Need, Verb};
use remex_model::{Admin, AlarmKind, Caller, Consistency, ErrorCode, Key, RefusalCause, Revision};
use remex_ops::Call;
use remex_server::{Connection, Reservation, Stream};

use crate::api::{Api, catch_up};
use crate::frame::Encoding;
use crate::proto::ResponseHeader;
use crate::rpc_metrics::Started;
use crate::space;
use crate::status::{Code, Status};

/// How long a request waits to learn whether an alarm is still raised.
const ALARM_CHECK_MAX: Duration = Duration::from_secs(1);

/// One request, or one stream.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) api: Arc<Api>,
    /// Has the deadline of the request. A stream needs [`Call::restarted`] for each step.
    pub(crate) call: Call,
    pub(crate) connection: Connection,
    pub(crate) encoding: Encoding,
    /// The memory of a request that has a single response.
    memory: Mutex<Option<Reservation>>,
    started: Option<Started>,
}

impl Drop for Context {
    fn drop(&mut self) {
        if let Some(started) = &self.started {
            self.api.rpc_metrics.end(started, &self.call);
        }
    }
}

impl Context {
    pub(crate) fn new(
        api: Arc<Api>,
        call: Call,
        connection: Connection,
        encoding: Encoding,
    ) -> Self {
        Self { api, call, connection, encoding, memory: Mutex::new(None), started: None }
    }

    /// Makes the call end in the metrics when this context is dropped.
    pub(crate) fn counted(mut self, started: Started) -> Self {
        self.started = Some(started);
        self
    }

    /// Returns the result of the call as the client gets it, and keeps its code for the metrics.
    pub(crate) fn conclude<T>(&self, result: Result<T, Status>) -> Result<T, Status> {
        let result = result.map_err(|status| self.explain(status));
        if let Some(started) = &self.started {
            started.code.get_or_init(|| result.as_ref().err().map_or(Code::Ok, Status::code));
        }
        result
    }

    pub(crate) fn admin(&self) -> &dyn Admin {
        self.api.admin()
    }

    /// Returns the header of a response that describes the store at this revision.
    pub(crate) fn header(&self, revision: Revision) -> Option<ResponseHeader> {
        Some(self.api.header(revision))
    }

    /// Returns the header with the newest revision of this node.
    pub(crate) fn current_header(&self) -> Option<ResponseHeader> {
        self.header(self.admin().revision())
    }

    /// Checks a permission. The methods of `Service` and `Admin` that have a context do this themselves.
    pub(crate) async fn authorize(&self, need: Need<'_>) -> Result<(), Status> {
        Ok(self.api.server.authorize(&self.call, need).await?)
    }

    /// Waits until this node can serve a read with this consistency. The caller needs no permission.
    pub(crate) async fn catch_up(&self, consistency: Consistency) -> Result<(), Status> {
        Ok(catch_up(&self.call.clone().with_caller(Caller::Node), consistency).await?)
    }

    /// Keeps the token of `Authenticate` valid until the future is dropped.
    pub(crate) async fn hold_login(&self) -> Infallible {
        self.api.logins.hold(&self.call, self.admin().users()).await
    }

    /// Waits until the timeout of the client has passed, or forever if it has none.
    pub(crate) async fn client_timed_out(&self) -> Status {
        match self.call.client_deadline() {
            Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
            None => std::future::pending().await,
        }
        Status::DEADLINE_EXCEEDED
    }

    /// Returns whether the caller has sent no credentials although users are enabled.
    pub(crate) fn is_stranger(&self) -> bool {
        self.call.context().caller == Caller::Anonymous
            && self.admin().users().is_some_and(|users| users.is_enabled())
    }

    /// Returns whether the certificate of the caller is enough to read the state of the members, even if it names no user.
    pub(crate) fn may_probe(&self) -> bool {
        let has_token = matches!(self.call.context().caller, Caller::Token(_));
        self.api.options.has_own_probes && self.connection.has_certificate() && !has_token
    }

    /// Refuses the request on a learner, as etcd does. Clients then use another member.
    pub(crate) fn check_voter(&self) -> Result<(), Status> {
        if !self.admin().is_learner() {
            return Ok(());
        }
        let status = Status::NOT_FOR_LEARNER;
        self.call.service().record_refusal(RefusalCause::Learner, status.message());
        Err(status)
    }

    /// Like [`Context::check_voter`], for a request that would wait until a starting node has its data. Such a node does not
    /// know yet whether it is a learner.
    pub(crate) async fn confirm_voter(&self) -> Result<(), Status> {
        if !self.api.knows_role.load(Ordering::Relaxed) {
            self.check_voter()?;
            let (cluster, own) = (self.admin().cluster(), self.admin().id());
            if cluster.quorum.voters == 0 || cluster.members.iter().all(|member| member.id != own) {
                Box::pin(self.catch_up(Consistency::Linearizable)).await?;
            }
            self.api.knows_role.store(true, Ordering::Relaxed);
        }
        self.check_voter()
    }

    /// Returns the oldest revision that etcd clients may read or watch, as far as this node has applied the log: the revision
    /// of the last `Compact`. 0 before the first one. The history may end later, which the store reports itself.
    pub(crate) fn compaction_mark(&self) -> Revision {
        self.admin().maintenance().compaction_mark.unwrap_or_default()
    }

    /// Returns whether an alarm is raised. The operator may just have disarmed it through another member, so this catches up first.
    pub(crate) async fn has_alarm(&self, kind: AlarmKind) -> bool {
        let is_raised = || self.admin().maintenance().has_alarm(kind);
        if !is_raised() {
            return false;
        }
        // Without a quorum, the client still learns of the alarm.
        let catching_up = Box::pin(self.catch_up(Consistency::Linearizable));
        drop(Box::pin(tokio::time::timeout(ALARM_CHECK_MAX, catching_up)).await);
        is_raised()
    }

    /// Refuses a request that adds keys or leases while the alarm `NOSPACE` is raised. Raises the alarm if the keys would
    /// exceed the quota with `bytes` more, and if the caller may write the `keys` of the request.
    pub(crate) async fn check_space(
        &self,
        bytes: usize,
        keys: impl FnOnce() -> Vec<Key>,
    ) -> Result<(), Status> {
        if self.has_alarm(AlarmKind::NoSpace).await {
            return Err(Status::NO_SPACE);
        }
        if space::fits(&self.api, bytes) {
            return Ok(());
        }
        // The store refuses such a request anyway, so it must not stop other clients.
        if bytes > self.call.service().limits().request_bytes_max && space::fits(&self.api, 0) {
            return Ok(());
        }
        for key in keys() {
            Box::pin(self.authorize(Need::Key(Verb::Write, key.as_bytes()))).await?;
        }
        // A lagging member may not have applied the latest deletes.
        Box::pin(self.catch_up(Consistency::Linearizable)).await?;
        if space::fits(&self.api, bytes) {
            return Ok(());
        }
        // The request is refused even if the cluster cannot store the alarm.
        if !Box::pin(space::raise_alarm(&self.api)).await {
            self.call
                .service()
                .record_refusal(RefusalCause::AlarmNoSpace, "the keys exceed the quota");
        }
        Err(Status::NO_SPACE)
    }

    /// Reserves memory for a response of this total size. Call it only while the request has changed nothing.
    ///
    /// # Errors
    /// If the memory is not free, return the error. The transport then waits for the memory, and runs the function of the
    /// RPC again. So a request never waits while it holds data that no reservation covers.
    pub(crate) fn claim(&self, bytes: usize) -> Result<(), Status> {
        let is_reserved = self.memory().as_mut().is_some_and(|memory| memory.try_grow(bytes));
        if is_reserved { Ok(()) } else { Err(Status::needs_memory(bytes)) }
    }

    /// Runs a function until it has enough memory for its response. `call` limits each wait. See [`Context::claim`].
    pub(crate) async fn repeat<T, F: Future<Output = Result<T, Status>>>(
        &self,
        call: &Call,
        function: impl Fn() -> F,
    ) -> Result<T, Status> {
        let mut reserved = 0;
        loop {
            let result = function().await;
            let Some(needed) = result.as_ref().err().and_then(Status::needed_bytes) else {
                return result;
            };
            let bytes_max = self.api.server.memory_bytes_max();
            if needed > bytes_max {
                return Err(Status::too_large(bytes_max));
            }
            // A response that grows page by page does not know its size, so the reservation doubles.
            reserved = needed.max(2 * reserved).min(bytes_max);
            Box::pin(self.reserve(reserved, call.deadline())).await?;
        }
    }

    /// Replaces the reservation of the request.
    pub(crate) async fn reserve(&self, bytes: usize, deadline: Instant) -> Result<(), Status> {
        self.memory().take();
        let memory =
            self.api.server.reserve_for(&self.call, &self.connection, bytes, deadline).await?;
        *self.memory() = Some(memory);
        Ok(())
    }

    /// Counts a request that waits for another client as a stream, until the result is dropped. The limit for streams then
    /// bounds its memory, so that it cannot block other requests.
    pub(crate) fn begin_wait(&self) -> Result<Stream, Status> {
        let stream = self.api.server.open_stream_on(&self.connection, &self.call)?;
        self.memory().take();
        Ok(stream)
    }

    pub(crate) fn memory(&self) -> MutexGuard<'_, Option<Reservation>> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Completes an error whose text depends on the caller or its timeout. The transport does this for the errors that the function of an RPC returns.
    pub(crate) fn explain(&self, status: Status) -> Status {
        if status.code() == Code::Unavailable
            && self.call.client_deadline().is_some_and(|deadline| deadline <= Instant::now())
        {
            return Status::DEADLINE_EXCEEDED;
        }
        match (status.cause(), self.call.context().caller) {
            (Some(ErrorCode::Unauthenticated), Caller::Anonymous) => Status::USER_EMPTY,
            (Some(ErrorCode::Unauthenticated), Caller::Certificate(_)) => Status::PERMISSION_DENIED,
            (Some(ErrorCode::ValueTooLarge | ErrorCode::RequestTooLarge), _) => {
                self.api.log_large_request(&self.call);
                status
            }
            _ => status,
        }
    }
}
