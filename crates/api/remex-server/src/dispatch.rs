//! Admits a request, and finds its handler. Every request of every protocol passes through [`Dispatch::respond`]:
//!
//! 1. The protocols classify the head. The [`Class`] says what the request needs, so the server need not know any path.
//! 2. The [`Exchange`] checks the head and the credentials, and creates the [`Call`] with the caller and the deadline.
//! 3. The request is *admitted*: it passes the checks and waits in [`Gates`], before its body uses any memory.
//! 4. The handler runs, and the exchange completes and counts its response.
//!
//! A protocol can serve its most frequent requests on a *fast path*, without the router of axum. This saves a fifth of the
//! instructions of a short request.
//!
//! The functions here return futures, but are not `async`. Each `async fn` would store the request again, and with many
//! connections this memory is not in the processor cache.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::response::Response;
use futures_util::FutureExt;
use http::header::CONNECTION;
use http::request::Parts;
use http::{HeaderValue, Request, Version};
use hyper::body::{Body, Incoming};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use remex_model::{Error, ErrorCode, RefusalCause};
use remex_ops::Call;
use tokio::sync::OwnedSemaphorePermit;

use crate::class::{Class, SHORT_BYTES_MAX};
use crate::limits::activity::{Activity, Admission, RequestInProgress};
use crate::limits::demand::Demand;
use crate::limits::memory::Reservation;
use crate::protocol::{Conventions, Handler};
use crate::protocols::Protocols;
use crate::request::body::discard_refused;
use crate::request::credentials::Client;
use crate::request::exchange::{CheckedRequest, Exchange};
use crate::request::incoming::RequestBody;
use crate::server::Server;
use crate::traffic::Arrival;

/// The server reads up to 8 KiB at once, so a body of this length usually arrives together with the head.
const SHORT_BODY_BYTES_MAX: u64 = 4 * 1024;

/// Responds to the requests of one listener.
#[derive(Debug)]
pub(crate) struct Dispatch {
    pub(crate) server: Arc<Server>,
    pub(crate) protocols: Protocols,
    /// Whether the listener has no TLS, although the server has certificates.
    pub(crate) is_plain: bool,
    /// Whether a listener with TLS also accepts clients without it.
    pub(crate) is_mixed: bool,
    /// If set, the listener serves only these paths and those below them, and needs no credentials.
    pub(crate) public_paths: Option<&'static [&'static str]>,
    /// A path that needs no credentials on a listener that serves all paths.
    pub(crate) open_path: Option<&'static str>,
    routes: Router,
}

/// What the head of a request says about its handling.
#[derive(Clone, Copy, Debug)]
struct Plan {
    /// Position of the protocol in [`Dispatch::protocols`].
    protocol: usize,
    class: Class,
    /// The memory that the body or the response can use. 0 if the request needs no reservation.
    memory_bytes: usize,
    arrival: Instant,
}

/// What a request must pass before its handler runs, in this order.
#[derive(Clone, Copy, Debug)]
struct Gates {
    /// The client was told to pause after an overload, and has not waited. The server waits for it.
    is_early: bool,
    /// The caller's access must be checked. This precedes all limits, so that a caller without it takes nothing from others.
    needs_user: bool,
    /// The node had no free connection, so this one accepts only health checks.
    is_refused: bool,
    /// The body may be long, and is not read before the store can take another write.
    needs_capacity: bool,
    /// Memory must be reserved for the body or the response.
    needs_memory: bool,
}

impl Gates {
    fn of(plan: &Plan, needs_user: bool, body: &RequestBody, connection: &Activity) -> Self {
        let class = &plan.class;
        let is_http2 = connection.is_http2();
        let may_be_long =
            body.size_hint().upper().is_none_or(|length| length > SHORT_BODY_BYTES_MAX);
        let needs_capacity = class.waits_for_capacity && may_be_long;
        // One HTTP/2 connection can serve many callers, so one rejection must not delay all their requests.
        let must_keep_pause = needs_capacity || (class.uses_queue && !is_http2);
        // An HTTP/1.1 connection has one request at a time, so the limit of connections bounds the memory of short ones.
        // That no longer holds if the client leaves earlier responses unread.
        let skips_reservation = class.skips_small_reservation
            && plan.memory_bytes <= SHORT_BYTES_MAX
            && !is_http2
            && !connection.is_blocked();
        Self {
            is_early: must_keep_pause && plan.arrival < connection.paused_until(),
            needs_user,
            is_refused: connection.admission == Admission::HealthChecks && !class.is_health_check,
            needs_capacity,
            needs_memory: plan.memory_bytes > 0 && !skips_reservation,
        }
    }

    fn are_open(self) -> bool {
        let Self { is_early, needs_user, is_refused, needs_capacity, needs_memory } = self;
        !(is_early || needs_user || is_refused || needs_capacity || needs_memory)
    }
}

impl Dispatch {
    pub(crate) fn new(server: Arc<Server>, protocols: Protocols) -> Self {
        Self {
            routes: protocols.routes(),
            server,
            protocols,
            is_plain: false,
            is_mixed: false,
            public_paths: None,
            open_path: None,
        }
    }

    /// Checks a request, runs its handler, and completes the response.
    pub(crate) fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
        connection: &Arc<Activity>,
        client: &Client,
    ) -> impl Future<Output = Result<Response, Infallible>> + use<> {
        let in_progress = RequestInProgress::begin(connection);
        let (head, body) = request.into_parts();
        if head.version == Version::HTTP_2 {
            connection.record_http2();
        }

        let limits = self.server.service.limits();
        let (protocol, class) = self.protocols.classify(&head, &limits);
        let memory_bytes = class.memory.map_or(0, |memory| memory.bytes(body.size_hint().upper()));
        let arrival = Arrival::now(class.label, &head.method);
        let plan = Plan { protocol, class, memory_bytes, arrival: arrival.time };
        connection.record_request(arrival.time, class.stops_with_client);
        let mounted = self.protocols.get(protocol);
        if mounted.conventions().is_for_programs_only() {
            // Some programs notice a closed connection only when their next request fails.
            connection.keep_open();
        }

        // Errors that arise during this request get their hints in the words of its protocol.
        let reader = mounted.conventions().reader(&head.headers);
        let _entered = reader.enter();
        let exchange = Exchange::new(&self.server, mounted, arrival, &head);
        // The listener can make a path public that its protocol protects.
        let is_open = self.public_paths.is_some() || self.open_path == Some(head.uri.path());
        let class = Class { is_public: class.is_public || is_open, ..class };
        let mut head_memory = None;
        let checked = self.check_path(&head).and_then(|()| {
            head_memory = self.reserve_head(&class, &head)?;
            exchange.check(&self.server, mounted, client, &head, &class)
        });
        let handler = match checked {
            Ok(checked) => self.admit(plan, checked, head, body, connection),
            Err(error) => Box::pin(ready(self.conventions(protocol).refuse(error))),
        };
        let uses_queue = class.uses_queue;
        let responding = handler.map(move |response| {
            // The two guards are dropped here, so that they last as long as the handler.
            drop(head_memory);
            let conventions = self.conventions(protocol);
            // The connection remembers the pause that a rejection asks for: see `Gates::is_early`.
            if uses_queue && let Some(pause) = conventions.retry_pause(&response) {
                in_progress.connection.pause_for(pause);
            }
            drop(in_progress);
            Ok(exchange.finish(&self.server, conventions, response))
        });
        reader.scope(responding)
    }

    fn conventions(&self, protocol: usize) -> &dyn Conventions {
        self.protocols.get(protocol).conventions()
    }

    /// Refuses a path that this listener does not serve.
    fn check_path(&self, head: &Parts) -> Result<(), Error> {
        let Some(paths) = self.public_paths else { return Ok(()) };
        if paths.iter().any(|parent| is_at_or_below(head.uri.path(), parent)) {
            return Ok(());
        }
        let detail = format!("this port serves only {}", paths.join(", "));
        Err(Error::new(ErrorCode::NotFound, detail).hint("send the request to the client port"))
    }

    /// Reserves memory for the head of an HTTP/2 request, of which one connection can have many at a time.
    fn reserve_head(
        &self,
        class: &Class,
        head: &Parts,
    ) -> Result<Option<OwnedSemaphorePermit>, Error> {
        if head.version != Version::HTTP_2 {
            return Ok(None);
        }
        match self.server.memory.reserve_head(head) {
            // A health check must not fail because of other clients.
            Err(_) if class.is_health_check => Ok(None),
            Err(error) => Err(self.server.record_refusal(RefusalCause::Memory, error)),
            Ok(reserved) => Ok(Some(reserved)),
        }
    }

    /// Returns a future that passes the [`Gates`] of a request, and then runs its handler.
    fn admit(
        self: &Arc<Self>,
        plan: Plan,
        CheckedRequest { call, needs_user }: CheckedRequest,
        mut head: Parts,
        body: Incoming,
        connection: &Arc<Activity>,
    ) -> Handler {
        let class = plan.class;
        let mut body = RequestBody::new(&head, body, connection);
        let gates = Gates::of(&plan, needs_user, &body, connection);
        // Most requests have nothing to wait for, and save the allocation of the future below.
        if gates.are_open() {
            return self.handle(&plan, head, body, call, connection);
        }
        let this = Arc::clone(self);
        let connection = Arc::clone(connection);
        Box::pin(async move {
            let server = &this.server;
            let refuse = |error| this.conventions(plan.protocol).refuse(error);
            if gates.is_early {
                wait_for_retry_time(&connection, call.deadline()).await;
            }
            let protocol = this.protocols.get(plan.protocol);
            if gates.needs_user
                && let Err(error) = server.check_access(&call, class.access, protocol, &head).await
            {
                // A refusal discards the body, because closing a socket with unread input could destroy the response.
                Box::pin(body.refuse(call.deadline())).await;
                return refuse(error);
            }
            if gates.is_refused {
                let error = server.record_refusal(RefusalCause::Connections, no_free_connection());
                return closing(refuse(error));
            }
            if gates.needs_capacity
                && let Err(error) = call.service().wait_for_capacity(&call.context()).await
            {
                Box::pin(discard_refused(&head, body, call.deadline())).await;
                return refuse(error);
            }
            if !gates.needs_memory {
                return this.handle(&plan, head, body, call, &connection).await;
            }
            let memory = match this.reserve(&class, &call, &connection, &mut body).await {
                Ok(memory) => memory,
                Err(error) => {
                    // An overloaded node does not wait for the body.
                    Box::pin(body.refuse(Instant::now())).await;
                    return refuse(error);
                }
            };
            if !class.is_job {
                let response = this.handle(&plan, head, body, call, &connection).await;
                return memory.attach(response);
            }
            // A job is a request whose handler can keep much more data than its body, such as an undo. It may continue in a task
            // after its response, and then keeps the reservation, through the head.
            let memory = Arc::new(memory);
            head.extensions.insert(Arc::clone(&memory));
            let response = this.handle(&plan, head, body, call, &connection).await;
            match Arc::into_inner(memory) {
                Some(memory) => memory.attach(response),
                None => response,
            }
        })
    }

    /// Reserves the memory for the decoded body of a request or for its response, within the share of its caller.
    async fn reserve(
        &self,
        class: &Class,
        call: &Call,
        connection: &Arc<Activity>,
        body: &mut RequestBody,
    ) -> Result<Reservation, Error> {
        let length = body.find_length(call.deadline()).await;
        let bytes = class.memory.map_or(0, |memory| memory.bytes(length));
        let length = length.and_then(|length| usize::try_from(length).ok());
        // With HTTP/2, the body may arrive while the request still waits.
        let unread_bytes = if connection.is_http2() { length.unwrap_or(bytes) } else { 0 };
        let demand = Demand { bytes, unread_bytes, computes: class.computes, is_job: class.is_job };
        let memory = demand.reserve(&self.server, call, connection, call.deadline()).await?;
        body.set_reserved_memory();
        Ok(memory)
    }

    /// Returns the handler of a request that may begin.
    fn handle(
        &self,
        plan: &Plan,
        mut head: Parts,
        body: RequestBody,
        call: Call,
        connection: &Arc<Activity>,
    ) -> Handler {
        if plan.class.has_fast_path {
            return self.protocols.get(plan.protocol).fast_path(head, body, call);
        }
        // The router passes only the request, so its extensions carry the rest to the handler.
        head.extensions.insert(Arc::clone(connection));
        head.extensions.insert(call);
        let request = Request::from_parts(head, body);
        let routed = TowerToHyperService::new(self.routes.clone()).call(request);
        Box::pin(routed.map(|Ok(response)| response))
    }
}

/// Returns whether a path is `parent` or below it. `/metricsx` is not below `/metrics`.
fn is_at_or_below(path: &str, parent: &str) -> bool {
    let Some(rest) = path.strip_prefix(parent) else { return false };
    rest.is_empty() || rest.starts_with('/')
}

/// Delays a client that ignores the pause after an overload, because rejected requests need processor time too.
async fn wait_for_retry_time(connection: &Activity, deadline: Instant) {
    let now = Instant::now();
    // The request keeps half of its time.
    let latest = now + (deadline - now) / 2;
    let end = connection.paused_until().min(latest);
    tokio::time::sleep_until(end.into()).await;
}

/// Returns the error for a request on a connection that accepts only health checks.
fn no_free_connection() -> Error {
    let detail =
        "all connections of this node are in use; this connection accepts only health checks";
    Error::new(ErrorCode::Overloaded, detail)
        .hint("close connections that are no longer needed, or use another node")
        .retry_after(1_000)
}

/// Closes the connection after the response.
fn closing(mut response: Response) -> Response {
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}
