//! Finds the handler of a request.
//!
//! Requests for one key are most of the traffic, so they bypass the router of axum. This saves a fifth of the
//! instructions of such a request.
//!
//! The functions here return futures, but are not `async`. Each `async fn` would store the request again, and with many
//! connections this memory is not in the processor cache.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::Request as AnyRequest;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::FutureExt;
use http::header::CONNECTION;
use http::{HeaderValue, Method, Request, StatusCode, Version};
use hyper::body::{Body, Incoming};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use remex_model::auth::Need;
use remex_model::{Error, ErrorCode, Retry};
use tokio::sync::OwnedSemaphorePermit;

use crate::activity::{Activity, RequestInProgress};
use crate::connections::Admission;
use crate::layers::{CheckedRequest, Client, CurrentRequest, Exchange, Problem};
use crate::memory::RequestBody;
use crate::native::Handler;
use crate::protocol::{Availability, Protocol};
use crate::state::ServerState;
use crate::traffic::{Arrival, Route};
use crate::{layers, native};

/// Memory for the response to a listing or a transaction. It has at most 4 MiB of values, and their JSON is usually longer.
const PAGE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Memory for the response to a write of one key.
const WRITTEN_BYTES_MAX: usize = 1024;

/// An HTTP/1.1 connection has one request at a time. If its body and its response are not longer than this, the request
/// needs no reserved memory. This is the default limit for values.
const SHORT_BYTES_MAX: usize = 16 * 1024;

/// The server reads up to 8 KiB at once, so a body of this length usually arrives together with the head.
const SHORT_BODY_BYTES_MAX: u64 = 4 * 1024;

/// Returns the routes of one protocol, or of the client port for `None`. They do not include the access checks and the
/// headers that all responses have.
pub(crate) fn routes(shared: &Arc<ServerState>, only: Option<&'static Protocol>) -> Router {
    let routes_of = |protocol: &Protocol| (protocol.routes)().with_state(Arc::clone(shared));
    if let Some(protocol) = only {
        return routes_of(protocol);
    }
    on_client_port(shared).fold(Router::new(), |router, protocol| {
        let routes = routes_of(protocol);
        let is_served = shared.serves(protocol);
        router.merge(if is_served { routes } else { not_served(protocol.name, routes) })
    })
}

/// Returns the protocols that the client port can serve.
fn on_client_port(shared: &ServerState) -> impl Iterator<Item = &'static Protocol> {
    let protocols = shared.protocols.iter().copied();
    protocols.filter(|protocol| protocol.availability != Availability::OwnPort)
}

/// Replaces the handlers of a protocol that is turned off. Its routes respond with status 404, and the hint has the
/// option that turns the protocol on.
fn not_served(name: &'static str, routes: Router) -> Router {
    let respond = move |_request: AnyRequest, _next: Next| async move {
        let detail = format!("this node does not serve the API of {name}");
        let hint = format!("start the node with --dialect {name}");
        Problem::new(StatusCode::NOT_FOUND, Error::new(ErrorCode::NotFound, detail).hint(hint))
            .into_response()
    };
    routes.layer(from_fn(respond))
}

/// Returns the route of a request to the client port.
pub(crate) fn route_of(shared: &ServerState, path: &str) -> Route {
    on_client_port(shared).find_map(|protocol| (protocol.route_of)(path)).unwrap_or(Route::Other)
}

/// Returns the protocol of a request to the client port.
pub(crate) fn protocol_of(shared: &ServerState, path: &str) -> &'static Protocol {
    on_client_port(shared)
        .find(|protocol| (protocol.route_of)(path).is_some())
        .unwrap_or(&native::PROTOCOL)
}

/// Responds to the requests of one listener.
#[derive(Debug)]
pub(crate) struct Dispatch {
    pub(crate) shared: Arc<ServerState>,
    /// The only protocol of the listener. `None` for the client port.
    only: Option<&'static Protocol>,
    /// See [`Protocol::unescaped`].
    pub(crate) unescaped: Arc<[&'static [u8]]>,
    routes: Router,
}

impl Dispatch {
    pub(crate) fn new(shared: Arc<ServerState>, only: Option<&'static Protocol>) -> Self {
        let unescaped = match only {
            Some(protocol) => protocol.unescaped.into_iter().collect(),
            None => {
                let served = on_client_port(&shared).filter(|protocol| shared.serves(protocol));
                served.filter_map(|protocol| protocol.unescaped).collect()
            }
        };
        Self { unescaped, routes: routes(&shared, only), shared, only }
    }

    /// Returns whether the listener is the client port.
    pub(crate) fn is_client_port(&self) -> bool {
        self.only.is_none()
    }

    /// Checks a request, runs its handler, and completes the response.
    pub(crate) fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
        connection: &Arc<Activity>,
        over_loopback: bool,
        client: &Client,
    ) -> impl Future<Output = Result<Response, Infallible>> + use<> {
        let in_progress = RequestInProgress::begin(connection);
        let path = request.uri().path();
        let route = match self.only {
            None if native::is_long_poll(request.uri()) => Route::Watch,
            None => route_of(&self.shared, path),
            Some(protocol) => (protocol.route_of)(path).unwrap_or(Route::Other),
        };
        let arrival = Arrival::now(route, request.method(), over_loopback);
        // Snapshots and range deletes can take minutes. They stop if their client disconnects.
        let stops_with_client = route == Route::Snapshot
            || (route == Route::Keys && request.method() == Method::DELETE);
        connection.record_request(arrival.time, stops_with_client);
        let exchange = Exchange::new(&self.shared, arrival, &request);
        let (head, checked) = match self.reserve_head(route, &request) {
            Ok(head) => (head, exchange.check(&self.shared, client, self.only, &request)),
            Err(error) => (None, Err(error.into())),
        };
        let handler = match checked {
            Ok(CheckedRequest { current, needs_user }) => current
                .run(self.handler(route, arrival.time, needs_user, request, connection))
                .left_future(),
            Err(problem) => ready(Err(problem)).right_future(),
        };
        handler.map(move |result| {
            drop(head);
            let response = result.unwrap_or_else(Problem::into_response);
            if uses_queue(route) {
                record_retry_time(&in_progress.0, &response);
            }
            drop(in_progress);
            Ok(exchange.finish(&self.shared, response))
        })
    }

    /// Reserves memory for the head of an HTTP/2 request. A health check must not fail because of other clients.
    fn reserve_head(
        &self,
        route: Route,
        request: &Request<Incoming>,
    ) -> Result<Option<OwnedSemaphorePermit>, Error> {
        if request.version() != Version::HTTP_2 {
            return Ok(None);
        }
        match self.shared.memory.reserve_head(request) {
            Err(_) if route == Route::Health => Ok(None),
            reserved => reserved.map(Some),
        }
    }

    /// Returns the handler of a request, together with the steps that must precede the handler.
    fn handler(
        self: &Arc<Self>,
        route: Route,
        now: Instant,
        needs_user: bool,
        request: Request<Incoming>,
        connection: &Arc<Activity>,
    ) -> Handler {
        let is_refused = connection.admission == Admission::HealthChecks && route != Route::Health;
        let needs_capacity = self.is_client_port() && is_long_write(&request);
        let is_http2 = request.version() == Version::HTTP_2;
        // One HTTP/2 connection can serve many callers, so one rejection must not delay all their requests.
        let is_early =
            (needs_capacity || (uses_queue(route) && !is_http2)) && now < connection.paused_until();
        let bytes = self.memory_bytes(route, &request);
        // A keepalive must not wait for the memory of other clients, or its lease could expire.
        let is_short = (route == Route::Key || native::is_keepalive(request.uri().path()))
            && bytes <= SHORT_BYTES_MAX
            && !is_http2
            && !connection.is_blocked();
        let needs_memory = bytes > 0 && !is_short;
        if !(needs_user || is_refused || is_early || needs_capacity || needs_memory) {
            return self.handle(request, connection);
        }
        let (this, connection) = (Arc::clone(self), Arc::clone(connection));
        Box::pin(async move {
            let shared = &this.shared;
            let admitted = async {
                if is_early {
                    this.wait_for_retry_time(&connection).await;
                }
                if needs_user {
                    layers::authorize(shared, Need::User).await?;
                }
                if needs_capacity && !is_refused {
                    let current = CurrentRequest::get();
                    shared.service.wait_for_capacity(&current.context(shared.deadline())).await?;
                }
                Ok(())
            };
            if let Err(error) = admitted.await {
                return Ok(Box::pin(layers::reject_unread(shared, request, error)).await);
            }
            if is_refused {
                return Ok(no_free_connection());
            }
            if !needs_memory {
                return this.handle(request, &connection).await;
            }
            let reservation =
                shared.memory.reserve(&connection, bytes, || shared.deadline()).await?;
            let request = request.map(|body| RequestBody::new(body, &connection));
            Ok(reservation.attach(this.handle(request, &connection).await.into_response()))
        })
    }

    /// Delays a client that ignores the header `Retry-After`, because rejected requests need processor time too.
    async fn wait_for_retry_time(&self, connection: &Activity) {
        let now = Instant::now();
        let end = connection.paused_until().min(now + (self.shared.deadline() - now) / 2);
        tokio::time::sleep_until(end.into()).await;
    }

    /// Returns how much memory the body or the response of a request can use. 0 means that the request needs no
    /// reservation.
    fn memory_bytes(&self, route: Route, request: &Request<Incoming>) -> usize {
        let limits = self.shared.service.limits();
        let response_bytes = match route {
            // A health check must not fail because of other clients. The server reads a snapshot from the disk only as
            // fast as the client reads the response.
            Route::Health | Route::Snapshot => return 0,
            // A watch encodes its events only as fast as the client reads, and the number of streams is limited.
            Route::Watch => return 0,
            // The bodies are short, and the number of waiting requests is limited.
            Route::Lock => return 0,
            Route::Keys | Route::Transaction => PAGE_BYTES_MAX,
            // Without a query, the response to a write contains no value.
            Route::Key if request.method() != Method::GET && request.uri().query().is_none() => {
                WRITTEN_BYTES_MAX
            }
            Route::Key | Route::Batch | Route::Cluster | Route::Node | Route::Other => {
                limits.value_bytes_max
            }
        };
        let body_bytes = match request.body().size_hint().upper() {
            Some(length) => {
                usize::try_from(length).unwrap_or(usize::MAX).min(limits.request_bytes_max)
            }
            None if route == Route::Key => limits.value_bytes_max,
            None => limits.request_bytes_max,
        };
        response_bytes.max(body_bytes)
    }

    /// Returns the handler of a request that may begin.
    fn handle<B>(&self, mut request: Request<B>, connection: &Arc<Activity>) -> Handler
    where
        B: Body<Data = Bytes, Error = hyper::Error> + Send + 'static,
    {
        if self.is_client_port()
            && native::is_key(request.uri().path())
            && !native::is_long_poll(request.uri())
        {
            return native::handle_key(Arc::clone(&self.shared), request);
        }
        request.extensions_mut().insert(Arc::clone(connection));
        let routed = TowerToHyperService::new(self.routes.clone()).call(request);
        Box::pin(routed.map(|Ok(response)| Ok(response)))
    }
}

/// Returns whether a request of the native API writes keys, and its body has not yet arrived together with the head.
/// Other protocols have their own error formats, so their handlers read the body first.
fn is_long_write(request: &Request<Incoming>) -> bool {
    request.body().size_hint().upper().is_none_or(|length| length > SHORT_BODY_BYTES_MAX)
        && (native::PROTOCOL.route_of)(request.uri().path()).is_some_and(uses_queue)
}

/// Returns whether requests of this route can overload the request queue of the store.
fn uses_queue(route: Route) -> bool {
    matches!(route, Route::Key | Route::Batch | Route::Transaction)
}

/// Records when the client may retry, if the response reports an overload.
fn record_retry_time(connection: &Activity, response: &Response) {
    if let Some(error) = response.extensions().get::<Problem>().map(Problem::error)
        && let (ErrorCode::Overloaded, Retry::After { pause_ms }) = (error.code, error.retry)
    {
        connection.pause_until(Instant::now() + Duration::from_millis(pause_ms));
    }
}

/// Returns the response to a request on a connection that accepts only health checks.
fn no_free_connection() -> Response {
    let detail =
        "all connections of this node are in use; this connection accepts only health checks";
    let error = Error::new(ErrorCode::Overloaded, detail)
        .hint("close connections that are no longer needed, or use another node")
        .retry_after(1_000);
    let mut response = Problem::from(error).into_response();
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}
