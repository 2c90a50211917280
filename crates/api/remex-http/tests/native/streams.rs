//! Tests of streams over HTTP/1.1 and HTTP/2. The streams belong to a protocol that this file defines.

#![expect(clippy::unwrap_used, reason = "a test panics at an unexpected result")]

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use http::{StatusCode, Version};
use http_body::Frame;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use remex_http::ServerConfig;
use remex_http::mount::{Availability, Protocol, Route, ServerState, final_response};
use remex_testkit::wait;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{Receiver, channel};

use crate::server::Server;

const VERSIONS: [Version; 2] = [Version::HTTP_11, Version::HTTP_2];

/// Total size of the response that the test server sends for `/flood/{number}`, in bytes.
const FLOOD_BYTES: usize = 64 * 1024 * 1024;
/// A size in bytes that is larger than all buffers of a connection together.
const BUFFERS_BYTES: usize = 32 * 1024 * 1024;

/// The API of the test server: `/events` sends one line at the start and one at the shutdown. `/flood/{number}` sends
/// as fast as the client reads.
static PROTOCOL: Protocol = Protocol {
    name: "test",
    availability: Availability::ClientPort,
    routes: || Router::new().route("/events", get(events)).route("/flood/{number}", get(flood)),
    route_of: |path| (path == "/events").then_some(Route::Other),
    unescaped: None,
    example: |url| format!("curl -N {url}/events"),
};

async fn events(State(shared): State<Arc<ServerState>>, request: Request) -> Response {
    let stream = match shared.open_stream(request.extensions()) {
        Ok(stream) => stream,
        Err(error) => {
            return final_response((StatusCode::TOO_MANY_REQUESTS, error.detail).into_response());
        }
    };
    let (sender, lines) = channel(1);
    tokio::spawn(async move {
        for line in ["begin\n", "end\n"] {
            if sender.send(line).await.is_err() {
                // The client has disconnected.
                return;
            }
            shared.drained().await;
        }
    });
    stream.body(Body::new(Lines(lines))).into_response()
}

struct Lines(Receiver<&'static str>);

impl http_body::Body for Lines {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        self.0.poll_recv(context).map(|line| line.map(|line| Ok(Frame::data(line.into()))))
    }
}

/// State of the `/flood/{number}` responses: one for each test and HTTP version.
static FLOODS: [Flood; 4] = [const { Flood::new() }; 4];

struct Flood {
    sent: AtomicUsize,
    is_over: AtomicBool,
}

impl Flood {
    const fn new() -> Self {
        Self { sent: AtomicUsize::new(0), is_over: AtomicBool::new(false) }
    }

    fn sent(&self) -> usize {
        self.sent.load(Ordering::Relaxed)
    }
}

async fn flood(
    State(shared): State<Arc<ServerState>>,
    Path(number): Path<usize>,
    request: Request,
) -> Response {
    let stream = shared.open_stream(request.extensions()).unwrap();
    stream.body(Body::new(Source(&FLOODS[number]))).into_response()
}

struct Source(&'static Flood);

impl http_body::Body for Source {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        _context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        static CHUNK: [u8; 256 * 1024] = [b'x'; 256 * 1024];
        if self.0.sent() == FLOOD_BYTES {
            return Poll::Ready(None);
        }
        self.0.sent.fetch_add(CHUNK.len(), Ordering::Relaxed);
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_static(&CHUNK)))))
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        self.0.is_over.store(true, Ordering::Relaxed);
    }
}

async fn serve(change: impl FnOnce(&mut ServerConfig)) -> Server {
    Server::start_with(|config| {
        config.protocols.push(&PROTOCOL);
        change(config);
    })
    .await
}

/// Sends a request on a new connection. The connection stays open as long as the response.
async fn get_stream(server: &Server, version: Version, path: &str) -> http::Response<Incoming> {
    let stream = TcpStream::connect(("127.0.0.1", server.port)).await.unwrap();
    let io = TokioIo::new(stream);
    let request = http::Request::get(format!("http://localhost{path}")).header("host", "localhost");
    let request = request.body(Empty::<Bytes>::new()).unwrap();
    if version == Version::HTTP_2 {
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), io).await.unwrap();
        tokio::spawn(connection);
        sender.send_request(request).await.unwrap()
    } else {
        let (mut sender, connection) = http1::handshake(io).await.unwrap();
        tokio::spawn(connection);
        sender.send_request(request).await.unwrap()
    }
}

/// Returns the next line of a stream. The line is empty at the end of the stream.
async fn line(response: &mut http::Response<Incoming>) -> Bytes {
    let frame = response.frame().await.transpose().unwrap();
    frame.and_then(|frame| frame.into_data().ok()).unwrap_or_default()
}

#[tokio::test]
async fn streams_do_not_count_for_connection_limit() {
    for version in VERSIONS {
        let mut server = serve(|config| {
            config.options.connections_max = 1;
            config.options.streams_max = 3;
            config.options.head_timeout_ms = 500;
            config.options.idle_timeout_ms = 0;
        })
        .await;
        let mut streams = Vec::new();
        for _ in 0..3 {
            let mut stream = get_stream(&server, version, "/events").await;
            assert_eq!(line(&mut stream).await, "begin\n");
            streams.push(stream);
        }
        let rejected = get_stream(&server, version, "/events").await;
        assert_eq!(rejected.status(), StatusCode::TOO_MANY_REQUESTS);
        let detail = rejected.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(detail, "this node already has 3 open streams, which is the limit");

        let mut other = server.connect().await;
        assert_eq!(other.request("GET /livez HTTP/1.1", b"").await.status(), 200);
        let metrics = other.request("GET /metrics HTTP/1.1", b"").await;
        assert!(metrics.text().contains("\nremex_http_streams 3\n"), "{}", metrics.text());
        // The server closes idle connections. When it closes this one, it has also checked the older connections, and
        // kept them open because of their streams.
        assert!(other.is_closed().await);

        drop(streams.pop());
        while get_stream(&server, version, "/events").await.status() != StatusCode::OK {}
        server.begin_shutdown();
        for mut stream in streams {
            assert_eq!(line(&mut stream).await, "end\n");
            assert_eq!(line(&mut stream).await, "");
        }
        server.ended().await;
    }
}

#[tokio::test]
async fn source_waits_for_slow_client() {
    for (version, flood) in VERSIONS.into_iter().zip(0..) {
        let server = serve(|_| ()).await;
        let response = get_stream(&server, version, &format!("/flood/{flood}")).await;
        let flood = &FLOODS[flood];
        // These requests give the server time to read more of the response from its source, although the client does
        // not read it.
        let mut other = server.connect().await;
        for _ in 0..1_000 {
            assert_eq!(other.request("GET /livez HTTP/1.1", b"").await.status(), 200);
        }
        assert!(flood.sent() < BUFFERS_BYTES, "{} unsent bytes", flood.sent());
        let mut body = response.into_body();
        let mut read = 0;
        while let Some(frame) = body.frame().await {
            read += frame.unwrap().into_data().unwrap().len();
        }
        assert_eq!(read, FLOOD_BYTES);
    }
}

#[tokio::test]
async fn stream_is_closed_if_client_stops_reading() {
    for (version, flood) in VERSIONS.into_iter().zip(2..) {
        let server = serve(|config| {
            config.options.head_timeout_ms = 500;
            config.options.idle_timeout_ms = 100;
        })
        .await;
        let response = get_stream(&server, version, &format!("/flood/{flood}")).await;
        let flood = &FLOODS[flood];
        wait::until_async("a closed stream", async || flood.is_over.load(Ordering::Relaxed)).await;
        assert!(flood.sent() < FLOOD_BYTES);
        drop(response);
    }
}
