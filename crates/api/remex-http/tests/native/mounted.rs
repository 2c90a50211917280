//! A protocol with its own conventions, on the same port as the native API.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use remex_model::{Error, Limits};
use remex_server::{Class, Conventions, Protocol};
use tokio::net::TcpListener;

use crate::client::Client;
use crate::server::fake_node;

#[derive(Debug)]
struct Ping;

impl Protocol for Ping {
    fn name(&self) -> &'static str {
        "ping"
    }

    fn classify(&self, head: &Parts, limits: &Limits) -> Option<Class> {
        (head.uri.path() == "/ping").then(|| Class::new("ping", limits))
    }

    fn conventions(&self) -> &dyn Conventions {
        self
    }

    fn routes(&self) -> Router {
        Router::new().route("/ping", get(async || "pong"))
    }
}

impl Conventions for Ping {
    fn token<'a>(&self, _headers: &'a HeaderMap) -> Option<&'a [u8]> {
        None
    }

    fn timeout(&self, _headers: &HeaderMap) -> Result<Option<Duration>, Error> {
        Ok(None)
    }

    fn refuse(&self, error: Error) -> Response {
        (StatusCode::IM_A_TEAPOT, error.code.as_str()).into_response()
    }
}

#[tokio::test]
async fn each_protocol_of_a_port_keeps_its_conventions() {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = socket.local_addr().unwrap().port();
    let server = tokio::spawn(remex_http::serve_with(
        [socket.into()],
        fake_node().1,
        |_server| vec![Arc::new(Ping)],
        std::future::pending(),
    ));
    let mut client = Client::connect(port).await;
    let response = client.request("GET /ping HTTP/1.1\nRemex-Timeout-Ms: soon", b"").await;
    assert_eq!((response.status(), response.text()), (200, "pong"));
    let response = client.request("GET /ping HTTP/1.1\nSec-Fetch-Site: cross-site", b"").await;
    assert_eq!((response.status(), response.text()), (418, "denied"));
    let response = client.request("GET /v1/kv/a HTTP/1.1\nSec-Fetch-Site: cross-site", b"").await;
    assert_eq!((response.status(), response.json()["code"].as_str()), (403, Some("denied")));
    server.abort();
}
