//! [`Server`]: the state that all requests share.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use axum::response::Response;
use http::Extensions;
use http::request::Parts;
use http_body::Body;
use remex_model::auth::{Identity, Need};
use remex_model::{Admin, Caller, Error, ErrorCode, Metric, RefusalCause, Service};
use remex_ops::Call;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use crate::class::SHORT_BYTES_MAX;
use crate::config::{Config, Options};
use crate::limits::activity::{Activity, Admission};
use crate::limits::memory::{RequestMemory, Reservation};
use crate::limits::streams::{Stream, Streams};
use crate::node_headers::NodeHeaders;
use crate::protocol::{MetricSource, Protocol};
use crate::request::incoming::Connection;
use crate::request::permission::Access;
use crate::request_id::RequestIds;
use crate::traffic::Traffic;
use crate::transport::tls::ServerTls;

/// The wait for a snapshot ends this long after its deadline, so that an error with the cause, such as "no leader", comes first.
const CAUSE_DELAY: Duration = Duration::from_millis(500);

/// A substream has no buffers for a connection, so the server allows this number of them for each allowed stream.
const SUBSTREAMS_PER_STREAM: usize = 4;

/// The state that all listeners and protocols of one server share. [`serve`](crate::serve) runs it.
#[derive(Debug)]
pub struct Server {
    pub(crate) service: Arc<dyn Service>,
    pub(crate) admin: Arc<dyn Admin>,
    tls: Option<ServerTls>,
    pub(crate) options: Options,
    pub(crate) traffic: Traffic,
    pub(crate) streams: Arc<Streams>,
    substreams: Arc<Streams>,
    pub(crate) memory: Arc<RequestMemory>,
    pub(crate) request_ids: RequestIds,
    pub(crate) node_headers: NodeHeaders,
    metric_sources: Mutex<Vec<Weak<dyn MetricSource>>>,
    snapshots: Arc<Semaphore>,
    is_draining: AtomicBool,
    drain: Notify,
}

pub(crate) fn has_users(admin: &dyn Admin) -> bool {
    admin.users().is_some_and(|users| users.is_enabled())
}

impl Server {
    /// Creates a server that has no listener yet.
    pub fn new(config: Config) -> Arc<Self> {
        let Config { service, admin, tls, labels, options } = config;
        Arc::new(Self {
            node_headers: NodeHeaders::new(&admin.node()),
            service,
            admin,
            tls,
            traffic: Traffic::new(&labels),
            streams: Arc::new(Streams::new(options.streams_max)),
            substreams: Arc::new(Streams::new(
                options.streams_max.saturating_mul(SUBSTREAMS_PER_STREAM),
            )),
            memory: Arc::new(RequestMemory::new(options.memory_bytes_max)),
            snapshots: Arc::new(Semaphore::new(options.snapshots_max)),
            options,
            request_ids: RequestIds::new(),
            metric_sources: Mutex::default(),
            is_draining: AtomicBool::new(false),
            drain: Notify::new(),
        })
    }

    /// Returns the status and administration of the node.
    pub fn admin(&self) -> &dyn Admin {
        &*self.admin
    }

    /// Returns the TLS of the listeners. `None` for plain HTTP.
    pub fn tls(&self) -> Option<&ServerTls> {
        self.tls.as_ref()
    }

    /// Returns the name with which this node has started, or its id if it has no name.
    pub fn node_name(&self) -> &str {
        self.node_headers.first_name()
    }

    /// Returns the metrics of requests, connections, streams and memory, and those of the protocols.
    pub fn metrics(&self) -> Vec<Metric> {
        let mut metrics = self.traffic.metrics();
        metrics.extend([self.streams.metric(), self.memory.metric()]);
        let sources = self.metric_sources.lock().unwrap_or_else(PoisonError::into_inner).clone();
        metrics.extend(sources.iter().filter_map(Weak::upgrade).flat_map(|it| it.metrics()));
        metrics
    }

    /// Adds metrics for as long as their source exists.
    pub fn add_metrics(&self, source: Weak<impl MetricSource + 'static>) {
        self.metric_sources.lock().unwrap_or_else(PoisonError::into_inner).push(source);
    }

    /// Returns a call that belongs to no request. It has the timeout of a request.
    pub fn call(&self, caller: Caller) -> Call {
        let timeout = Duration::from_millis(self.options.request_timeout_ms);
        Call::new(Arc::clone(&self.service), caller, timeout)
    }

    /// Returns a connection for calls from this process.
    pub fn local_connection(&self) -> Connection {
        let activity = Activity::new(Admission::All, self.memory.of_connection());
        Connection { activity: Arc::new(activity) }
    }

    /// Returns the permit to send a snapshot, and the deadline for creating it.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] if all protocols together already send too many snapshots.
    pub fn begin_snapshot(&self, call: &Call) -> Result<(OwnedSemaphorePermit, Instant), Error> {
        let Ok(permit) = Arc::clone(&self.snapshots).try_acquire_owned() else {
            let max = self.options.snapshots_max;
            let detail = format!("this node already sends {max} snapshots, which is the limit");
            self.service.record_refusal(RefusalCause::Snapshots, &detail);
            return Err(Error::new(ErrorCode::Overloaded, detail)
                .hint("retry later, or use another node")
                .retry_after(5_000));
        };
        Ok((permit, call.deadline_in(Duration::from_millis(self.options.snapshot_timeout_ms))))
    }

    /// Waits for the creation of a snapshot, as long as it makes progress.
    ///
    /// # Errors
    /// The error of `creation`, or [`ErrorCode::Timeout`].
    #[doc(hidden)]
    pub async fn wait_for_snapshot<T>(
        &self,
        call: &Call,
        creation: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let mut creation = std::pin::pin!(creation);
        let progress = || self.admin.unpacker().map(|node| node.progress());
        let limit = Duration::from_millis(self.options.snapshot_timeout_ms);
        loop {
            let before = progress();
            let deadline = call.deadline_in(limit) + CAUSE_DELAY;
            if let Ok(result) = tokio::time::timeout_at(deadline.into(), &mut creation).await {
                return result;
            }
            if progress() == before {
                return Err(Error::new(
                    ErrorCode::Timeout,
                    "the node did not create the snapshot in time",
                )
                .retry_after(1000));
            }
        }
    }

    /// Checks a permission of the caller. Methods of `Service` and `Admin` with a context do this themselves.
    ///
    /// # Errors
    /// See [`Rules::authorize`](remex_model::auth::Rules::authorize).
    pub async fn authorize(&self, call: &Call, need: Need<'_>) -> Result<(), Error> {
        let Some(users) = self.admin.users() else { return Ok(()) };
        users.authorize(&call.context(), need).await.map(drop)
    }

    /// Checks what can be checked without the body of a request.
    pub(crate) async fn check_access(
        &self,
        call: &Call,
        access: Access,
        protocol: &dyn Protocol,
        head: &Parts,
    ) -> Result<(), Error> {
        let Some(users) = self.admin.users() else { return Ok(()) };
        access.check(users, call, protocol.key(head)).await
    }

    /// Returns whether requests need credentials.
    pub(crate) fn has_users(&self) -> bool {
        has_users(&*self.admin)
    }

    /// Opens a stream: a response without an idle timeout. `request` are the extensions of the request. Use a
    /// stream too for a response that waits for an event.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] if too many streams are open, in total or
    /// by the same user.
    pub fn open_stream(&self, request: &Extensions) -> Result<Stream, Error> {
        self.open(&self.streams, request.get().cloned(), request.get())
    }

    /// Opens a stream for a [fast path](crate::Protocol::fast_path), which has no extensions.
    ///
    /// # Errors
    /// See [`Server::open_stream`].
    pub fn open_stream_on(&self, connection: &Connection, call: &Call) -> Result<Stream, Error> {
        self.open(&self.streams, Some(Arc::clone(&connection.activity)), Some(call))
    }

    /// Counts one of several watches that share a stream.
    ///
    /// # Errors
    /// See [`Server::open_stream`].
    pub fn open_substream(&self, call: &Call) -> Result<Stream, Error> {
        self.open(&self.substreams, None, Some(call))
    }

    fn open(
        &self,
        streams: &Arc<Streams>,
        activity: Option<Arc<Activity>>,
        call: Option<&Call>,
    ) -> Result<Stream, Error> {
        let opened = streams.open(activity, call.and_then(|call| self.identify(call)));
        opened.map_err(|error| self.record_refusal(RefusalCause::Streams, error))
    }

    /// Returns the sender of an authorized request, or `None` while users are disabled.
    pub(crate) fn identify(&self, call: &Call) -> Option<Identity> {
        let users = self.admin.users().filter(|users| users.is_enabled())?;
        // The request is authorized, so the time at which its token expires does not matter.
        Some(users.rules().identify(&call.context().caller, 0))
    }

    /// Records a refusal for the operators, and returns its error.
    pub(crate) fn record_refusal(&self, cause: RefusalCause, error: Error) -> Error {
        self.service.record_refusal(cause, &error.detail);
        error
    }

    /// Returns [`Options::memory_bytes_max`].
    pub fn memory_bytes_max(&self) -> usize {
        self.options.memory_bytes_max
    }

    /// Returns whether at least half of the memory for requests is free, so that one may take more to save work.
    pub fn has_spare_memory(&self) -> bool {
        self.memory.is_mostly_free()
    }

    /// Reserves memory for a request whose class has no [`Class::memory`](crate::Class::memory). The request must not have
    /// another reservation, because it could wait for its own memory.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] if the memory is not free until the deadline.
    pub async fn reserve(
        &self,
        connection: &Connection,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Reservation, Error> {
        let reserved = self.memory.reserve(&connection.activity, bytes, deadline).await;
        reserved.map_err(|error| self.record_refusal(RefusalCause::Memory, error))
    }

    /// Creates the response to a read, and reserves only the memory that this response needs. If the memory is not free, drops
    /// the response, waits, and reads again.
    ///
    /// # Errors
    /// See [`Server::reserve`].
    pub async fn read_within_memory<F: Future<Output = Response>>(
        &self,
        connection: &Connection,
        deadline: Instant,
        read: impl Fn() -> F,
    ) -> Result<Response, Error> {
        let mut reserved: Option<Reservation> = None;
        loop {
            let response = read().await;
            let bytes = usize::try_from(response.body().size_hint().lower()).unwrap_or(usize::MAX);
            if bytes <= SHORT_BYTES_MAX
                && !connection.activity.is_http2()
                && !connection.activity.is_blocked()
            {
                return Ok(response);
            }
            let mut memory =
                reserved.take().unwrap_or_else(|| self.memory.empty(&connection.activity));
            if memory.try_grow(bytes) {
                return Ok(memory.attach(response));
            }
            drop((memory, response));
            reserved = Some(Box::pin(self.reserve(connection, bytes, deadline)).await?);
        }
    }

    /// Begins the shutdown.
    pub(crate) fn start_draining(&self) {
        self.is_draining.store(true, Ordering::Relaxed);
        self.drain.notify_waiters();
    }

    /// Waits until the shutdown begins. Streams then have [`Options::drain_timeout_ms`] to end.
    pub async fn drained(&self) {
        let drain = self.drain.notified();
        if !self.is_draining() {
            drain.await;
        }
    }

    /// Returns whether the shutdown has begun.
    pub fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }
}
