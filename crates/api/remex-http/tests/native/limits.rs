//! Tests of the limits that protect the clients of a node from each other.

#![expect(clippy::unwrap_used, reason = "a test panics at an unexpected result")]

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::Router;
use axum::routing::get;
use bytes::Bytes;
use http_body::{Body, Frame};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use remex_http::mount::{Availability, Protocol};
use remex_model::{Error, ErrorCode, Limits};
use remex_testkit::wait;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

use crate::client::{Client, encode_request};
use crate::server::Server;

/// Size of a response body that is larger than the buffers of the operating system for one
/// connection, in bytes.
const BODY_BYTES: usize = 32 * 1024 * 1024;

/// A write that ignores `Retry-After`. The server delays it for half of its timeout.
const EARLY_RETRY: &str = "PUT /v1/kv/a HTTP/1.1\nRemex-Timeout-Ms: 5000";

/// A protocol with a very long response.
static PROTOCOL: Protocol = Protocol {
    name: "test",
    availability: Availability::ClientPort,
    routes: || Router::new().route("/long", get(async || Bytes::from(vec![b'x'; BODY_BYTES]))),
    route_of: |_path| None,
    unescaped: None,
    example: |url| format!("curl {url}/long"),
};

#[tokio::test]
async fn client_that_does_not_read_loses_its_connection_to_one_that_reads() {
    let server = Server::start_with(|config| {
        config.protocols.push(&PROTOCOL);
        config.options.memory_bytes_max = BODY_BYTES;
    })
    .await;
    let mut greedy = server.connect().await;
    greedy.send(&encode_request("GET /long HTTP/1.1", b"")).await;
    assert_eq!(greedy.head().await.unwrap().status(), 200);
    let mut other = server.connect().await;
    let response = other.request("GET /long HTTP/1.1", b"").await;
    assert_eq!((response.status(), response.body.len()), (200, BODY_BYTES));
    assert!(greedy.read_to_end().await < BODY_BYTES);
}

#[tokio::test]
async fn client_with_full_http_2_window_loses_its_connection() {
    let server = Server::start_with(|config| {
        config.protocols.push(&PROTOCOL);
        config.options.memory_bytes_max = BODY_BYTES;
    })
    .await;
    let stream = TcpStream::connect(("127.0.0.1", server.port)).await.unwrap();
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.initial_stream_window_size(1024);
    let (mut sender, connection) = builder.handshake(TokioIo::new(stream)).await.unwrap();
    let connection = tokio::spawn(connection);
    let request = http::Request::get("http://localhost/long").body(String::new()).unwrap();
    let unread = sender.send_request(request).await.unwrap();
    assert_eq!(unread.status(), 200);
    let mut other = server.connect().await;
    assert_eq!(other.request("GET /v1/kv HTTP/1.1", b"").await.status(), 200);
    drop(connection.await.unwrap());
}

#[tokio::test]
async fn diffs_and_searches_leave_memory_to_other_requests() {
    for target in ["/v1/diff?prefix=a&from=1", "/v1/history?diff", "/v1/kv?q=a&values"] {
        let server = Server::start().await;
        server.fake.hold(true);
        let mut clients = Vec::new();
        for _ in 0..40 {
            let mut client = server.connect().await;
            client.send(&encode_request(&format!("GET {target} HTTP/1.1"), b"")).await;
            clients.push(client);
        }
        server.wait_for_calls(4).await;
        assert_eq!(
            server.connect().await.request("GET /metrics HTTP/1.1", b"").await.status(),
            200
        );
        assert_eq!(server.fake.calls(), 4, "{target}");
    }
}

#[tokio::test]
async fn slow_download_of_snapshot_is_not_interrupted_by_other_clients() {
    let server =
        Server::start_with(|config| config.options.memory_bytes_max = BODY_BYTES / 4).await;
    server.fake.state().cluster.snapshot = vec![b'x'; BODY_BYTES];
    let mut slow = server.connect().await;
    slow.send(&encode_request("GET /v1/snapshot HTTP/1.1", b"")).await;
    assert_eq!(slow.head().await.unwrap().status(), 200);
    let mut other = server.connect().await;
    assert_eq!(other.request("GET /v1/kv HTTP/1.1", b"").await.status(), 200);
    assert_eq!(slow.read(BODY_BYTES).await.unwrap(), BODY_BYTES);
}

#[tokio::test]
async fn delete_of_range_stops_if_client_disconnects() {
    let server = Server::start().await;
    server.fake.hold(true);
    let mut client = server.connect().await;
    client.send(&encode_request("DELETE /v1/kv?prefix=a HTTP/1.1", b"")).await;
    server.wait_for_calls(1).await;
    drop(client);
    let mut other = server.connect().await;
    // The server closes the connection only after it has stopped the request.
    wait::until_async("a closed connection", async || {
        let metrics = other.request("GET /metrics HTTP/1.1", b"").await;
        metrics.text().contains("\nremex_http_connections 1\n")
    })
    .await;
}

#[tokio::test]
async fn new_client_replaces_longest_idle_connection() {
    // Clients with the same address may use two of the four connections.
    let server = Server::start_with(|config| config.options.connections_max = 4).await;
    let mut clients = [server.connect().await, server.connect().await];
    for client in [1, 0] {
        assert_eq!(clients[client].request("GET /v1/kv/a HTTP/1.1", b"").await.status(), 404);
    }
    let mut new = server.connect().await;
    assert_eq!(new.request("GET /v1/kv/a HTTP/1.1", b"").await.status(), 404);
    assert!(clients[1].is_closed().await);
    assert_eq!(clients[0].request("GET /v1/kv/a HTTP/1.1", b"").await.status(), 404);
}

#[tokio::test]
async fn one_address_cannot_use_all_connections() {
    let server = Server::start_with(|config| config.options.connections_max = 2).await;
    let mut from_other_address = connect_from(&server, [127, 0, 0, 2].into()).await;
    assert_eq!(from_other_address.request("GET /v1/kv/a HTTP/1.1", b"").await.status(), 404);
    for _ in 0..10 {
        let mut client = server.connect().await;
        assert_eq!(client.request("GET /v1/kv/a HTTP/1.1", b"").await.status(), 404);
    }
    assert_eq!(from_other_address.request("GET /v1/kv/a HTTP/1.1", b"").await.status(), 404);
}

async fn connect_from(server: &Server, address: IpAddr) -> Client {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((address, 0).into()).unwrap();
    Client::new(socket.connect(([127, 0, 0, 1], server.port).into()).await.unwrap())
}

#[tokio::test]
async fn node_with_busy_connections_accepts_health_checks() {
    let server = Server::start_with(|config| config.options.connections_max = 2).await;
    server.fake.hold(true);
    let mut busy = server.connect().await;
    busy.send(&encode_request("PUT /v1/kv/a HTTP/1.1", b"1")).await;
    server.wait_for_calls(1).await;
    let mut new = server.connect().await;
    assert_eq!(new.request("GET /livez HTTP/1.1", b"").await.status(), 200);
    let refused = new.request("GET /v1/kv/a HTTP/1.1", b"").await;
    assert_eq!((refused.status(), refused.json()["code"].as_str()), (429, Some("overloaded")));
    assert!(new.is_closed().await);
    server.fake.hold(false);
    assert_eq!(busy.response(false).await.unwrap().status(), 201);
}

#[tokio::test]
async fn client_gets_response_after_closing_its_sending_side() {
    let server = Server::start().await;
    for (request, status) in [("PUT /v1/kv/a", 201), ("DELETE /v1/kv?prefix=a", 200)] {
        let mut client = server.connect().await;
        client.send(&encode_request(&format!("{request} HTTP/1.1"), b"")).await;
        client.stream.shutdown().await.unwrap();
        assert_eq!(client.response(false).await.unwrap().status(), status);
        assert!(client.is_closed().await);
    }
}

#[tokio::test]
async fn client_that_stops_sending_loses_its_connection_to_one_that_sends() {
    const BATCH_BYTES: usize = 60 * 1024;
    let server = Server::start_with(|config| config.options.memory_bytes_max = BATCH_BYTES).await;
    let batch = [br#"[{"put":{"key":"a","value":"1"}}]"#, &vec![b' '; BATCH_BYTES][..]].concat();
    let batch = &batch[..BATCH_BYTES];
    let mut stalled = server.connect().await;
    let request = encode_request("POST /v1/batch HTTP/1.1\nExpect: 100-continue", batch);
    stalled.send(&request[..request.len() - 1]).await;
    assert_eq!(stalled.head().await.unwrap().status(), 100, "the server waits for the body");
    let mut other = server.connect().await;
    assert_eq!(other.request("POST /v1/batch HTTP/1.1", batch).await.status(), 200);
    assert!(stalled.is_closed().await);
}

#[tokio::test]
async fn full_store_rejects_long_write_without_reading_its_body() {
    let server = Server::start().await;
    server.fake.state().is_full = true;
    for request in ["PUT /v1/kv/a", "POST /v1/batch", "POST /v1/txn"] {
        let mut client = server.connect().await;
        let head = format!("{request} HTTP/1.1\nExpect: 100-continue\nContent-Length: 16384");
        client.send(&encode_request(&head, b"")).await;
        // A server that wants to read the body responds with status 100 first.
        let response = client.response(false).await.unwrap();
        assert_eq!((response.status(), response.header("retry-after")), (429, Some("3600")));
        assert_eq!(response.json()["outcome"], "not_applied");
    }
    assert_eq!(server.fake.calls(), 0);
}

#[tokio::test]
async fn connection_stays_open_after_rejected_long_write() {
    let server = Server::start().await;
    server.fake.state().is_full = true;
    let mut client = server.connect().await;
    let long = vec![b'x'; 16 * 1024];
    assert_eq!(client.request("PUT /v1/kv/a HTTP/1.1", &long).await.status(), 429);
    // A short write waits only in the queue of the store, so clients with long values cannot block it.
    assert_eq!(client.request(EARLY_RETRY, b"1").await.status(), 201);
}

#[tokio::test]
async fn client_that_ignores_retry_after_waits_longer_than_others() {
    let server = Server::start().await;
    server.fake.state().is_full = true;
    let mut hasty = server.connect().await;
    let long = vec![b'x'; 16 * 1024];
    assert_eq!(hasty.request("PUT /v1/kv/a HTTP/1.1", &long).await.status(), 429);
    server.fake.state().is_full = false;
    hasty.send(&encode_request(EARLY_RETRY, &long)).await;
    let mut other = server.connect().await;
    assert_eq!(other.request("PUT /v1/kv/a HTTP/1.1", &long).await.status(), 201, "it is first");
    assert_eq!(hasty.response(false).await.unwrap().status(), 200);
}

#[tokio::test]
async fn early_retry_of_short_write_waits_too() {
    let server = Server::start().await;
    let (mut hasty, mut other) = (server.connect().await, server.connect().await);
    server.fake.state().failure =
        Some(Error::new(ErrorCode::Overloaded, "full").retry_after(3_600_000));
    assert_eq!(hasty.request("PUT /v1/kv/a HTTP/1.1", b"1").await.status(), 429);
    server.fake.state().failure = None;
    hasty.send(&encode_request(EARLY_RETRY, b"1")).await;
    assert_eq!(other.request("GET /livez HTTP/1.1", b"").await.status(), 200);
    assert_eq!(other.request("PUT /v1/kv/a HTTP/1.1", b"2").await.status(), 201, "it is first");
    assert_eq!(hasty.response(false).await.unwrap().status(), 200);
}

#[tokio::test]
async fn client_gets_response_to_rejected_batch_of_maximum_size() {
    let server = Server::start().await;
    server.fake.state().is_full = true;
    let mut client = server.connect().await;
    let batch = vec![b' '; Limits::REQUEST_BYTES_CEILING];
    assert_eq!(client.request("POST /v1/batch HTTP/1.1", &batch).await.status(), 429);
}

/// A request body that never arrives.
struct Stalled;

impl Body for Stalled {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        _context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Pending
    }
}

#[tokio::test]
async fn stalled_requests_on_http_2_connection_use_eighth_of_memory() {
    // The memory of the longest batch after decoding.
    const EIGHTH: usize = 512 * 1024;
    let server = Server::start_with(|config| config.options.memory_bytes_max = 8 * EIGHTH).await;
    let stream = TcpStream::connect(("127.0.0.1", server.port)).await.unwrap();
    let (mut sender, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    let connection = tokio::spawn(connection);
    let mut send = |method: &str, path: &str| {
        let uri = format!("http://localhost{path}");
        let request = http::Request::builder().method(method).uri(uri).body(Stalled).unwrap();
        tokio::spawn(sender.send_request(request))
    };
    let stalled: Vec<_> = (0..20).map(|_| send("POST", "/v1/batch")).collect();
    // The server accepts requests in their order, and a health check needs no memory.
    assert_eq!(send("GET", "/livez").await.unwrap().unwrap().status(), 200);

    let mut other = server.connect().await;
    let metrics = other.request("GET /metrics HTTP/1.1", b"").await;
    let reserved = metrics
        .text()
        .lines()
        .find_map(|line| line.strip_prefix("remex_http_reserved_bytes ")?.parse::<usize>().ok());
    assert_eq!(reserved, Some(EIGHTH));
    let batch = [br#"[{"put":{"key":"a","value":"1"}}]"#, &vec![b' '; 32 * 1024][..]].concat();
    assert_eq!(other.request("POST /v1/batch HTTP/1.1", &batch).await.status(), 200);
    assert!(stalled.iter().all(|request| !request.is_finished()));
    connection.abort();
}

#[tokio::test]
async fn http_2_requests_with_many_headers_cannot_use_all_memory() {
    let server = Server::start().await;
    server.fake.hold(true);
    let stream = TcpStream::connect(("127.0.0.1", server.port)).await.unwrap();
    let (mut sender, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let get = |path: &str, headers: usize| {
        let request = http::Request::get(format!("http://localhost{path}"));
        let request = (0..headers).fold(request, |request, _| request.header("x", ""));
        request.body(String::new()).unwrap()
    };
    // The headers of these requests need about 37 MiB, and long heads may use 32 MiB.
    let send = |_| sender.send_request(get("/v1/kv/a?wait=10m", 3_000));
    let mut responses: JoinSet<_> = (0..100).map(send).collect();
    assert_eq!(responses.join_next().await.unwrap().unwrap().unwrap().status(), 429);
    assert_eq!(sender.send_request(get("/v1/status", 10)).await.unwrap().status(), 200);
}
