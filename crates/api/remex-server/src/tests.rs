//! A protocol that shares no convention with any other, on a server with a fake node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use remex_model::auth::TokenHash;
use remex_model::{Caller, Error, ErrorCode, Limits, Metric};
use remex_ops::Call;
use remex_testkit::fake::Fake;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::{
    Class, Config, Conventions, Handler, Listener, Protocol, Protocols, RequestBody, Server, serve,
};

/// The token is in `Toy-Key` and the timeout in `Toy-Seconds`. A refusal has status 418 and the text `no: CODE`.
#[derive(Debug)]
struct Toy;

impl Protocol for Toy {
    fn name(&self) -> &'static str {
        "toy"
    }

    fn classify(&self, head: &Parts, limits: &Limits) -> Option<Class> {
        let mut class = Class::new("toy", limits);
        class.is_public = head.uri.path() == "/toy/open";
        class.has_fast_path = head.uri.path() == "/toy/fast";
        head.uri.path().starts_with("/toy/").then_some(class)
    }

    fn conventions(&self) -> &dyn Conventions {
        self
    }

    fn routes(&self) -> Router {
        let describe = async |Extension(call): Extension<Call>| describe("routed", &call);
        Router::new().route("/toy/{name}", get(describe))
    }

    fn fast_path(&self, _head: Parts, _body: RequestBody, call: Call) -> Handler {
        Box::pin(async move { describe("fast", &call).into_response() })
    }
}

fn describe(path: &str, call: &Call) -> String {
    let caller = if call.context().caller == ada() { "ada" } else { "stranger" };
    let minutes = (call.deadline() - Instant::now()).as_secs().div_ceil(60);
    format!("{path} for {caller} within {minutes} min")
}

impl Conventions for Toy {
    fn token<'a>(&self, headers: &'a HeaderMap) -> Option<&'a [u8]> {
        headers.get("toy-key").map(|key| key.as_bytes())
    }

    fn timeout(&self, headers: &HeaderMap) -> Result<Option<Duration>, Error> {
        let Some(seconds) = headers.get("toy-seconds") else { return Ok(None) };
        match seconds.to_str().unwrap().parse() {
            Ok(seconds) => Ok(Some(Duration::from_secs(seconds))),
            Err(error) => Err(Error::new(ErrorCode::BadRequest, format!("Toy-Seconds: {error}"))),
        }
    }

    fn refuse(&self, error: Error) -> Response {
        (StatusCode::IM_A_TEAPOT, format!("no: {}", error.code)).into_response()
    }
}

fn ada() -> Caller {
    Caller::Token(TokenHash::of(b"secret"))
}

/// Serves [`Toy`] with a request timeout of ten minutes, and sends one GET request. Returns the status and the body,
/// and the metrics afterwards.
async fn send(path: &str, headers: &str) -> (String, Vec<Metric>) {
    let mut config = config();
    config.options.request_timeout_ms = 600_000;
    let server = Server::new(config);
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let listener = Listener::new(socket, Protocols::new(Arc::new(Toy)));
    let mut response = String::new();
    let client = async {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = format!("GET {path} HTTP/1.0\r\n{headers}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.read_to_string(&mut response).await.unwrap();
    };
    serve(Arc::clone(&server), [listener], client).await;
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (format!("{} {body}", head.split(' ').nth(1).unwrap()), server.metrics())
}

#[tokio::test]
async fn listening_socket_has_no_keepalive() {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let copy = std::os::fd::AsFd::as_fd(&socket).try_clone_to_owned().unwrap();
    let server = Server::new(config());
    serve(server, [Listener::new(socket, Protocols::new(Arc::new(Toy)))], async {}).await;
    assert!(!rustix::net::sockopt::socket_keepalive(copy).unwrap());
}

#[tokio::test]
async fn protocol_chooses_credentials_timeout_and_refusals() {
    for (path, headers, expected) in [
        ("/toy/a", "Toy-Key: secret", "200 routed for ada within 10 min"),
        ("/toy/fast", "Toy-Key: secret", "200 fast for ada within 10 min"),
        ("/toy/open", "Accept: */*", "200 routed for stranger within 10 min"),
        ("/toy/a", "Toy-Key: secret\r\nToy-Seconds: 120", "200 routed for ada within 2 min"),
        ("/toy/fast", "Toy-Key: secret\r\nToy-Seconds: 120", "200 fast for ada within 2 min"),
        ("/toy/open", "Toy-Seconds: 18446744073709551615", "200 routed for stranger within 10 min"),
        ("/toy/open", "Toy-Seconds: soon", "418 no: bad_request"),
        ("/toy/a", "Toy-Key: wrong", "418 no: unauthenticated"),
        ("/toy/fast", "Authorization: Bearer secret", "418 no: unauthenticated"),
        ("/toy/open", "Sec-Fetch-Site: cross-site", "418 no: denied"),
        ("/elsewhere", "Accept: */*", "418 no: unauthenticated"),
        ("/elsewhere", "Toy-Key: secret", "404 "),
    ] {
        assert_eq!(send(path, headers).await.0, expected, "{path} {headers}");
    }
}

#[tokio::test]
async fn protocol_chooses_label_in_metrics() {
    for (path, label) in [("/toy/a", "toy"), ("/elsewhere", "other")] {
        let (_, metrics) = send(path, "Toy-Key: secret").await;
        assert_eq!(metrics[0].series[0].labels[1], ("route", label.to_owned()));
    }
}

/// Returns the configuration for a node that knows no leader and only the token of [`ada`], and that the server must not call.
fn config() -> Config {
    let fake = Arc::new(Fake::default());
    fake.state().only_caller = Some(ada());
    fake.state().cluster.leader = None;
    fake.state().forbids_calls = true;
    Config::new(fake.clone(), fake)
}
