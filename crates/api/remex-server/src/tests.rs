//! A protocol that shares no convention with any other, on a server with a fake node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use remex_model::auth::{Identity, Name, Need, PasswordHash, Rules, Secret, TokenHash, Users};
use remex_model::{
    Admin, Caller, ClusterView, Command, Context, Error, ErrorCode, Get, GetResponse, HealthCheck,
    Incarnation, LeasePage, Limits, List, ListResponse, MemberRequest, MemberView, Metric, NodeId,
    NodeInfo, NodeStatus, Outcome, ReadLeases, ResultFuture, Service, Settings, SnapshotSource,
    Term, Watch, Watcher,
};
use remex_ops::Call;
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
    let mut config = Config::new(Arc::new(Node), Arc::new(Node));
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
    let server = Server::new(Config::new(Arc::new(Node), Arc::new(Node)));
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

/// A node with enabled users, which knows only the token of [`ada`].
#[derive(Debug)]
struct Node;

/// Implements the methods that the server must not call.
macro_rules! never_called {
    ($(fn $name:ident $(<$a:lifetime>)? ($($argument:ty),*) -> $result:ty;)*) => {$(
        fn $name $(<$a>)? (& $($a)? self, $(_: $argument),*) -> $result {
            unreachable!(stringify!($name))
        }
    )*};
}

impl Service for Node {
    fn limits(&self) -> Arc<Limits> {
        Arc::default()
    }

    never_called! {
        fn get<'a>(&'a Context<'a>, Get) -> ResultFuture<'a, GetResponse>;
        fn list<'a>(&'a Context<'a>, List) -> ResultFuture<'a, ListResponse>;
        fn wait_for_capacity<'a>(&'a Context<'a>) -> ResultFuture<'a, ()>;
        fn leases<'a>(&'a Context<'a>, ReadLeases) -> ResultFuture<'a, LeasePage>;
        fn write<'a>(&'a Context<'a>, Command) -> ResultFuture<'a, Outcome>;
        fn watch<'a>(&'a Context<'a>, Watch) -> ResultFuture<'a, Box<dyn Watcher>>;
        fn settings<'a>(&'a Context<'a>) -> ResultFuture<'a, Arc<Settings>>;
    }
}

impl Admin for Node {
    fn node(&self) -> NodeInfo {
        NodeInfo {
            id: NodeId(1),
            name: "n1".to_owned(),
            incarnation: Incarnation(1),
            cluster_id: None,
            client_url: String::new(),
            peer_address: String::new(),
            version: "",
            host_name: String::new(),
        }
    }

    fn leader(&self) -> Option<NodeId> {
        None
    }

    fn users(&self) -> Option<&dyn Users> {
        Some(self)
    }

    never_called! {
        fn status() -> NodeStatus;
        fn cluster() -> ClusterView;
        fn readiness() -> Vec<HealthCheck>;
        fn liveness() -> Vec<HealthCheck>;
        fn metrics() -> Vec<Metric>;
        fn change_members<'a>(&'a Context<'a>, MemberRequest) -> ResultFuture<'a, MemberView>;
        fn transfer_leadership<'a>(&'a Context<'a>, Option<String>) -> ResultFuture<'a, (NodeId, Term)>;
        fn snapshot<'a>(&'a Context<'a>) -> ResultFuture<'a, SnapshotSource>;
    }
}

impl Users for Node {
    fn is_enabled(&self) -> bool {
        true
    }

    fn authorize<'a>(
        &'a self,
        context: &'a Context<'a>,
        _: Need<'a>,
    ) -> ResultFuture<'a, Identity> {
        let identity = Identity { user: None, user_id: 1, is_unrestricted: false };
        let identity = (context.caller == ada()).then_some(identity);
        Box::pin(async move { identity.ok_or_else(|| context.caller.unauthenticated()) })
    }

    never_called! {
        fn rules() -> Arc<Rules>;
        fn authorize_current<'a>(&'a Context<'a>, Need<'a>) -> ResultFuture<'a, Identity>;
        fn hash_password<'a>(&'a Context<'a>, Secret) -> ResultFuture<'a, PasswordHash>;
        fn check_password<'a>(&'a Context<'a>, Name, Secret) -> ResultFuture<'a, Caller>;
        fn check_recovery<'a>(&'a Context<'a>) -> ResultFuture<'a, Caller>;
        fn new_token() -> Result<Secret, Error>;
    }
}
