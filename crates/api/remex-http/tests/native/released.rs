//! A protocol that uses only the interface of the first releases: struct literals, and the request in a task-local
//! variable. Do not adapt this protocol to a newer interface.

#![expect(deprecated, reason = "released programs use these items")]
#![expect(clippy::unwrap_used, reason = "a test panics at an unexpected result")]

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, put};
use http::StatusCode;
use remex_http::mount::{self, Availability, CurrentRequest, Protocol, Route, ServerState};
use remex_http::{Options, ServerConfig};
use remex_model::auth::{Need, TokenHash};
use remex_model::{Caller, Consistency, Key, Limits, Value, Write};

use crate::server::Server;

static PROTOCOL: Protocol = Protocol {
    name: "old",
    availability: Availability::OnRequest,
    routes: || {
        Router::new()
            .route("/old/value", put(write).get(read))
            .route("/old/caller", get(caller))
            .route("/old/spawned", get(spawned))
    },
    // The other paths have no route, and still need their request.
    route_of: |path| (path == "/old/value").then_some(Route::Key),
    unescaped: None,
    example: |url| format!("curl {url}/old/value"),
};

async fn write(State(shared): State<Arc<ServerState>>, request: Request) -> StatusCode {
    let too_large = |length| Limits::value_too_large(length, 100);
    let body = mount::read(request.into_body(), 100, shared.deadline(), too_large).await.unwrap();
    mount::authorize(&shared, Need::User).await.unwrap();
    let put = Write::Put { key: Key::from("old"), value: Value::raw(body), lease: 0 };
    mount::write_all(&shared, vec![put]).await.unwrap();
    StatusCode::NO_CONTENT
}

async fn read(State(shared): State<Arc<ServerState>>) -> Response {
    let found = mount::get(&shared, Key::from("old"), Consistency::Linearizable).await.unwrap();
    found.record.map(|record| record.value.bytes).ok_or(StatusCode::NOT_FOUND).into_response()
}

async fn caller(State(shared): State<Arc<ServerState>>) -> String {
    let request = CurrentRequest::get();
    let context = request.context(shared.deadline());
    let has_token = context.caller == Caller::Token(TokenHash::of(b"t"));
    let deadline = context.deadline.max(shared.change_deadline());
    let is_short = deadline <= Instant::now() + Duration::from_secs(1);
    format!("id={} token={has_token} short={is_short}", context.request_id)
}

async fn spawned(shared: State<Arc<ServerState>>) -> String {
    tokio::spawn(caller(shared)).await.unwrap()
}

async fn start(on_request: Vec<&'static Protocol>) -> Server {
    Server::start_with(|config| {
        *config = ServerConfig {
            service: Arc::clone(&config.service),
            admin: Arc::clone(&config.admin),
            logs: None,
            peer_lookup: None,
            non_http: None,
            protocols: vec![&PROTOCOL],
            tls: None,
            options: Options {
                request_timeout_ms: 5_000,
                change_timeout_ms: 30_000,
                snapshot_timeout_ms: 600_000,
                snapshots_max: 4,
                head_timeout_ms: 10_000,
                idle_timeout_ms: 60_000,
                drain_timeout_ms: 6_000,
                connections_max: 10_000,
                memory_bytes_max: 256 * 1024 * 1024,
                streams_max: 10_000,
                allow_hosts: Vec::new(),
                allow_get_writes: Vec::new(),
                on_request,
            },
        };
    })
    .await
}

#[tokio::test]
async fn released_protocol_finds_its_request() {
    let server = start(vec![&PROTOCOL]).await;
    let mut client = server.connect().await;
    let headers = "HTTP/1.1\nRequest-Id: r1\nAuthorization: Bearer t\nRemex-Timeout-Ms: 1000";
    let response = client.request(&format!("GET /old/caller {headers}"), b"").await;
    assert_eq!(response.text(), "id=r1 token=true short=true");
    let response = client.request(&format!("GET /old/spawned {headers}"), b"").await;
    assert_eq!(response.text(), "id= token=false short=false");
}

#[tokio::test]
async fn released_protocol_reads_and_writes() {
    let server = start(vec![&PROTOCOL]).await;
    let mut client = server.connect().await;
    let missing = client.request("GET /old/value HTTP/1.1", b"").await;
    assert_eq!((missing.status(), missing.json()["code"].as_str()), (404, Some("not_found")));
    let written = client.request("PUT /old/value HTTP/1.1\nRequest-Id: r2", b"v").await;
    assert_eq!((written.status(), server.fake.state().request_id.as_str()), (204, "r2"));
    assert_eq!(client.request("GET /old/value HTTP/1.1", b"").await.text(), "v");
    let other = client.request("POST /old/value HTTP/1.1", b"").await;
    assert_eq!((other.status(), other.header("allow")), (405, Some("PUT,GET,HEAD")));
    let metrics = client.request("GET /metrics HTTP/1.1", b"").await;
    let count = "remex_http_requests_total{method=\"PUT\",route=\"key\",status=\"2xx\"} 1";
    assert!(metrics.text().contains(count), "{}", metrics.text());
}

#[tokio::test]
async fn released_protocol_is_off_until_the_options_name_it() {
    let server = start(Vec::new()).await;
    let response = server.connect().await.request("GET /old/value HTTP/1.1", b"").await;
    assert_eq!(response.status(), 404);
    assert_eq!(response.json()["hint"], "start the node with --dialect old");
}
