//! State that all requests of one server share.

use std::iter::once;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use http::Extensions;
use remex_model::{Admin, Error, Service};
use remex_ops::Call;
use remex_ops::lock::QueueReader;
use remex_tls::ClientTls;
use tokio::sync::{Notify, Semaphore};

use crate::config::{LogControl, NonHttpProtocol, Options, PeerLookup, ServerConfig};
use crate::layers::{CurrentRequest, NodeHeaders, RequestIds, limit_deadline, request_deadline};
use crate::memory::RequestMemory;
use crate::native;
use crate::protocol::{Availability, Protocol};
use crate::streams::{Stream, Streams};
use crate::tls::ServerTls;
use crate::traffic::Traffic;

/// State that all requests of one server share.
#[derive(Debug)]
pub struct ServerState {
    /// Reads and writes the store.
    pub service: Arc<dyn Service>,
    /// Status and administration of the node.
    pub admin: Arc<dyn Admin>,
    pub(crate) logs: Option<Arc<dyn LogControl>>,
    /// See [`ServerConfig::peer_lookup`].
    pub peer_lookup: Option<PeerLookup>,
    pub(crate) non_http: Option<Arc<dyn NonHttpProtocol>>,
    /// The protocols that this server can serve: the native API and [`ServerConfig::protocols`].
    pub(crate) protocols: Vec<&'static Protocol>,
    pub(crate) tls: Option<ServerTls>,
    pub(crate) options: Options,
    pub(crate) traffic: Traffic,
    pub(crate) streams: Arc<Streams>,
    pub(crate) encoded_events: native::EncodedEvents,
    pub(crate) watch_pacing: native::Pacing,
    pub(crate) memory: Arc<RequestMemory>,
    /// One permit for each snapshot that may be sent at the same time.
    pub(crate) snapshots: Arc<Semaphore>,
    pub(crate) lock_queues: QueueReader,
    pub(crate) request_ids: RequestIds,
    pub(crate) node_headers: NodeHeaders,
    is_draining: AtomicBool,
    drain: Notify,
}

impl ServerState {
    pub(crate) fn new(config: ServerConfig) -> Self {
        let ServerConfig { service, admin, logs, peer_lookup, non_http, protocols, tls, options } =
            config;
        Self {
            node_headers: NodeHeaders::new(&admin.node()),
            service,
            admin,
            logs,
            peer_lookup,
            non_http,
            tls,
            protocols: once(&native::PROTOCOL).chain(protocols).collect(),
            traffic: Traffic::default(),
            streams: Arc::new(Streams::new(options.streams_max)),
            encoded_events: native::EncodedEvents::default(),
            watch_pacing: native::Pacing::default(),
            memory: Arc::new(RequestMemory::new(options.memory_bytes_max)),
            snapshots: Arc::new(Semaphore::new(options.snapshots_max)),
            lock_queues: QueueReader::default(),
            options,
            request_ids: RequestIds::new(),
            is_draining: AtomicBool::new(false),
            drain: Notify::new(),
        }
    }

    /// Returns the TLS settings for requests to the client ports of other nodes. `None` if this node has no TLS.
    pub fn client_tls(&self) -> Option<ClientTls> {
        self.tls.as_ref().map(|tls| tls.certificates.client())
    }

    /// Returns the call of the current request. It does not check the method of the request before a write.
    pub(crate) fn call(&self) -> Call {
        let timeout = Duration::from_millis(self.options.request_timeout_ms);
        CurrentRequest::get().into_call(Arc::clone(&self.service), timeout)
    }

    /// Returns the deadline of the current request.
    pub fn deadline(&self) -> Instant {
        request_deadline(Duration::from_millis(self.options.request_timeout_ms))
    }

    /// Returns the deadline of a membership change that begins now.
    pub fn change_deadline(&self) -> Instant {
        deadline_in(self.options.change_timeout_ms)
    }

    /// Returns the deadline for creating a snapshot that is requested now.
    pub(crate) fn snapshot_deadline(&self) -> Instant {
        deadline_in(self.options.snapshot_timeout_ms)
    }

    /// Returns whether requests need credentials.
    pub(crate) fn has_users(&self) -> bool {
        self.admin.users().is_some_and(|users| users.is_enabled())
    }

    /// Returns whether the client port serves a protocol.
    pub fn serves(&self, protocol: &Protocol) -> bool {
        match protocol.availability {
            Availability::ClientPort => self.protocols.contains(&protocol),
            Availability::OnRequest => self.options.on_request.contains(&protocol),
            Availability::OwnPort => false,
        }
    }

    /// Opens a stream: a response without an idle timeout. `request` are the extensions of the request. Use a
    /// stream too for a response that waits for an event.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`](remex_model::ErrorCode::Overloaded) if too many streams are open.
    pub fn open_stream(&self, request: &Extensions) -> Result<Stream, Error> {
        self.streams.open(request)
    }

    /// Begins the shutdown. `/readyz` fails from now on.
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

    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }
}

fn deadline_in(timeout_ms: u64) -> Instant {
    limit_deadline(Instant::now() + Duration::from_millis(timeout_ms))
}
