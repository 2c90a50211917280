//! Tests of connections: body limits, protocols, timeouts and the shutdown.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::routing::any;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};
use remex_http::mount::{Availability, Protocol};
use remex_http::{Listener, NonHttpProtocol};
use tokio::net::{TcpListener, TcpStream};

use crate::client::{Client, encode_request};
use crate::server::{Server, fake_node};

#[tokio::test]
async fn body_over_limit_is_rejected_and_connection_stays_open() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    for (body, length) in [(vec![b'x'; 16_385], "16385"), (vec![b'x'; 300_000], "300000")] {
        let response = client.request("PUT /v1/kv/a HTTP/1.1", &body).await;
        assert_eq!(response.status(), 413);
        assert_eq!(response.json()["code"], "value_too_large");
        let detail = response.json()["detail"].as_str().unwrap().to_owned();
        assert!(detail.contains(length) && detail.contains("16384"), "{detail}");
        let mut chunked = format!("{:x}\r\n", body.len()).into_bytes();
        chunked.extend_from_slice(&body);
        chunked.extend_from_slice(b"\r\n0\r\n\r\n");
        let response =
            client.request("PUT /v1/kv/a HTTP/1.1\nTransfer-Encoding: chunked", &chunked).await;
        assert_eq!(response.json()["code"], "value_too_large");
        assert!(response.json()["detail"].as_str().unwrap().contains(length));
    }
    assert_eq!(client.request("GET /v1/kv/a HTTP/1.1", b"").await.status(), 404);
    assert_eq!(server.fake.calls(), 1);
}

#[tokio::test]
async fn body_far_over_limit_is_rejected_without_reading() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let head = "POST /v1/batch HTTP/1.1\nContent-Length: 99999999999";
    let response = client.request(head, b"").await;
    assert_eq!(response.status(), 413);
    assert_eq!(response.json()["code"], "request_too_large");
    assert!(response.json()["detail"].as_str().unwrap().contains("99999999999"));
    assert!(client.is_closed().await);
}

#[tokio::test]
async fn server_sends_continue_for_expect_header() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let head = "PUT /v1/kv/a HTTP/1.1\nExpect: 100-continue\nContent-Length: 2";
    client.send(&encode_request(head, b"")).await;
    assert_eq!(client.response(false).await.unwrap().status(), 100);
    client.send(b"42").await;
    assert_eq!(client.response(false).await.unwrap().status(), 201);
}

#[tokio::test]
async fn server_accepts_pipelined_requests() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let mut bytes = encode_request("PUT /v1/kv/a HTTP/1.1", b"1");
    bytes.extend(encode_request("GET /v1/kv/a HTTP/1.1", b""));
    bytes.extend(encode_request("DELETE /v1/kv/a HTTP/1.1", b""));
    client.send(&bytes).await;
    assert_eq!(client.response(false).await.unwrap().status(), 201);
    assert_eq!(client.response(false).await.unwrap().text(), "1");
    assert_eq!(client.response(false).await.unwrap().json()["deleted"], 1);
}

#[tokio::test]
async fn server_accepts_http_2_on_the_same_port() {
    let server = Server::start().await;
    let stream = TcpStream::connect(("127.0.0.1", server.port)).await.unwrap();
    let io = TokioIo::new(stream);
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), io).await.unwrap();
    let connection = tokio::spawn(connection);
    let mut send = async |method: &str, path: &str, body: &'static str| {
        let uri = format!("http://localhost{path}");
        let body: Full<Bytes> = Full::new(Bytes::from(body));
        let request = http::Request::builder().method(method).uri(uri).body(body).unwrap();
        let response = sender.send_request(request).await.unwrap();
        let (parts, body) = response.into_parts();
        (parts, body.collect().await.unwrap().to_bytes())
    };
    let (parts, _) = send("PUT", "/v1/kv/a//../b%2F", "{\"x\":1}").await;
    assert_eq!((parts.status.as_u16(), parts.version), (201, http::Version::HTTP_2));
    let (parts, body) = send("GET", "/v1/kv/a//../b%2F", "").await;
    assert_eq!((parts.status.as_u16(), &body[..]), (200, &b"{\"x\":1}"[..]));
    let (parts, body) = send("HEAD", "/v1/kv/a//../b%2F", "").await;
    assert_eq!((parts.headers["content-length"].to_str().unwrap(), &body[..]), ("7", &b""[..]));
    let (parts, _) = send("POST", "/v1/kv/a", "").await;
    assert_eq!(parts.status, 405);
    connection.abort();
}

#[tokio::test]
async fn connection_without_complete_head_is_closed() {
    let server = Server::start_with(|config| config.options.head_timeout_ms = 0).await;
    // `P` may begin an HTTP/1.1 request or HTTP/2, so the protocol is still unknown.
    for beginning in [&b""[..], b"P", b"GET /v1/kv/a HTTP/1.1\r\nHost:"] {
        let mut client = server.connect().await;
        client.try_send(beginning).await;
        assert!(client.is_closed().await);
    }
    assert_eq!(server.fake.calls(), 0);
}

#[tokio::test]
async fn idle_connection_is_closed() {
    let server = Server::start_with(|config| {
        config.options.head_timeout_ms = 5_000;
        config.options.idle_timeout_ms = 0;
    });
    let server = server.await;
    let mut client = server.connect().await;
    assert_eq!(client.request("GET /livez HTTP/1.1", b"").await.status(), 200);
    // An incomplete request does not keep the connection open.
    client.send(b"GET /livez HTTP/1.1\r\nHost: loc").await;
    assert!(client.is_closed().await);
}

#[tokio::test]
async fn shutdown_completes_requests_and_closes_idle_connections() {
    let mut server = Server::start().await;
    let mut idle = server.connect().await;
    assert_eq!(idle.request("GET /livez HTTP/1.1", b"").await.header("connection"), None);
    let mut busy = server.connect().await;
    server.fake.hold(true);
    busy.send(&encode_request("PUT /v1/kv/a HTTP/1.1", b"1")).await;
    server.wait_for_calls(1).await;

    server.begin_shutdown();
    assert!(idle.is_closed().await);
    let connected = TcpStream::connect(("127.0.0.1", server.port)).await;
    assert!(connected.is_err(), "the server closes the listener first");
    server.fake.hold(false);
    let response = busy.response(false).await.unwrap();
    assert_eq!((response.status(), response.header("connection")), (201, Some("close")));
    assert!(busy.is_closed().await);
    server.ended().await;
}

/// A protocol that needs four bytes to decide, and then never matches.
#[derive(Debug)]
struct NeverMatches;

impl NonHttpProtocol for NeverMatches {
    fn matches(&self, first: &[u8]) -> Option<bool> {
        (first.len() >= 4).then_some(false)
    }

    fn accept(&self, _stream: TcpStream) {
        unreachable!("the protocol matches no connection");
    }
}

#[tokio::test]
async fn shutdown_closes_connections_with_unknown_protocol() {
    let mut server = Server::start_with(|config| {
        config.non_http = Some(Arc::new(NeverMatches));
        config.options.head_timeout_ms = 3_600_000;
        config.options.drain_timeout_ms = 3_600_000;
    })
    .await;
    let mut silent = server.connect().await;
    let mut begun = server.connect().await;
    begun.send(b"GE").await;
    // The server accepts connections in their order. So when it responds on the third one, it has
    // accepted all three.
    let mut busy = server.connect().await;
    assert_eq!(busy.request("GET /livez HTTP/1.1", b"").await.status(), 200);
    server.begin_shutdown();
    for client in [&mut silent, &mut begun, &mut busy] {
        assert!(client.is_closed().await);
    }
    server.ended().await;
}

/// A protocol that matches every connection, and closes it.
#[derive(Debug)]
struct AlwaysMatches;

impl NonHttpProtocol for AlwaysMatches {
    fn matches(&self, _first: &[u8]) -> Option<bool> {
        Some(true)
    }

    fn accept(&self, stream: TcpStream) {
        drop(stream);
    }
}

/// A protocol for tests, which the server serves on a separate port.
static PROTOCOL: Protocol = Protocol {
    name: "test",
    availability: Availability::OwnPort,
    routes: || Router::new().route("/status", any(async || "fine")),
    route_of: |_path| None,
    unescaped: None,
    example: |url| format!("curl {url}/status"),
};

#[tokio::test]
async fn only_client_port_accepts_other_protocols() {
    let mut listeners = Vec::new();
    let mut ports = Vec::new();
    for protocol in [None, Some(&PROTOCOL)] {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        ports.push(socket.local_addr().unwrap().port());
        listeners.push(Listener { socket, protocol });
    }
    let mut config = fake_node().1;
    config.non_http = Some(Arc::new(AlwaysMatches));
    let server = tokio::spawn(remex_http::serve(listeners, config, std::future::pending()));
    let mut client = Client::connect(ports[1]).await;
    assert_eq!(client.request("GET /status HTTP/1.1", b"").await.status(), 200);
    let mut client = Client::connect(ports[0]).await;
    client.send(b"not HTTP").await;
    assert!(client.is_closed().await);
    server.abort();
}

#[tokio::test]
async fn shutdown_ends_after_drain_timeout() {
    let mut server = Server::start_with(|config| config.options.drain_timeout_ms = 0).await;
    server.fake.hold(true);
    let mut client = server.connect().await;
    client.send(&encode_request("PUT /v1/kv/a HTTP/1.1", b"1")).await;
    server.wait_for_calls(1).await;
    server.begin_shutdown();
    server.ended().await;
    assert!(client.is_closed().await);
}

#[tokio::test]
async fn request_times_out_if_store_ignores_deadline() {
    let server = Server::start_with(|config| config.options.request_timeout_ms = 0).await;
    server.fake.hold(true);
    let mut client = server.connect().await;
    let write = client.request("DELETE /v1/kv/a HTTP/1.1", b"").await;
    assert_eq!((write.status(), write.json()["outcome"].as_str()), (504, Some("unknown")));
    let read = client.request("GET /v1/kv/a HTTP/1.1", b"").await;
    assert_eq!((read.status(), read.json()["outcome"].as_str()), (504, Some("not_applied")));
    // This client announces a body but does not send it.
    let head = "PUT /v1/kv/a HTTP/1.1\nContent-Length: 2";
    let write = client.request(head, b"").await;
    assert_eq!((write.status(), write.json()["outcome"].as_str()), (504, Some("not_applied")));
}

#[tokio::test]
async fn request_times_out_before_its_client() {
    let hour =
        |config: &mut remex_http::ServerConfig| config.options.request_timeout_ms = 3_600_000;
    let server = Server::start_with(hour).await;
    server.fake.hold(true);
    let mut client = server.connect().await;
    let targets = [
        "GET /v1/kv/a",
        "GET /v1/kv?prefix=a",
        "DELETE /v1/kv/a",
        // A range delete has a much longer timeout.
        "DELETE /v1/kv?prefix=a",
    ];
    for target in targets {
        let response =
            client.request(&format!("{target} HTTP/1.1\nRemex-Timeout-Ms: 0"), b"").await;
        assert_eq!(response.status(), 504, "{target}: {}", response.text());
    }
    let response = client.request("GET /v1/kv/a HTTP/1.1\nRemex-Timeout-Ms: soon", b"").await;
    assert_eq!(response.status(), 400);
    assert!(response.text().contains("Remex-Timeout-Ms"), "{}", response.text());
}

#[tokio::test]
async fn router_responds_like_server() {
    let router = remex_http::router(fake_node().1);
    let service = hyper_util::service::TowerToHyperService::new(router);
    let send = async |method: &str, path: &str, body: &'static str| {
        let body: Full<Bytes> = Full::new(Bytes::from(body));
        let request = http::Request::builder().method(method).uri(path).body(body).unwrap();
        let response: Result<_, Infallible> =
            hyper::service::Service::call(&service, request).await;
        let (parts, body) = response.unwrap().into_parts();
        (parts, body.collect().await.unwrap().to_bytes())
    };
    let (parts, _) = send("PUT", "/v1/kv/a//b/../c", "x").await;
    assert_eq!(
        (parts.status.as_u16(), &parts.headers["remex-served-by"]),
        (201, &"n1".parse().unwrap())
    );
    let (parts, body) = send("GET", "/v1/kv/a//b/../c", "").await;
    assert_eq!((parts.status.as_u16(), &body[..]), (200, &b"x"[..]));
    assert_eq!(parts.headers["remex-leader"], "n2");
    let (parts, body) = send("GET", "/v1/kv/", "").await;
    assert_eq!(parts.headers["content-type"], "application/problem+json");
    assert!(String::from_utf8_lossy(&body).contains("invalid_key"));
}

impl Client {
    /// Sends bytes on a connection that the server may already have closed.
    async fn try_send(&mut self, bytes: &[u8]) {
        self.send_all(bytes).await.ok();
    }
}
