//! The order of admission in all APIs: the permission, then the memory, and only then the body.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::method;
use remex_testkit::cluster::TEST_TIMEOUT;
use remex_testkit::wait;
use serde_json::{Value, json};

use crate::dialects::across::AllDialects;
use crate::dialects::users::enable;
use crate::dialects::{send, send_with};

/// A long body, which every RPC still accepts.
const LENGTH: u32 = 60_000;

/// The operations and RPCs that need no permission. All others must refuse a user who has none.
const FOR_EVERY_USER: &str = "\
    check_access check_liveness check_readiness diagnose_cluster explain_error get_auth_status get_cluster get_console \
    get_console_file get_lease get_log_level get_member get_metrics get_node get_openapi get_setting get_status get_version \
    list_errors list_leases list_members list_paths list_settings list_tokens login recover_root redirect_to_console \
    revoke_token run_readiness_check set_password watch_cluster whoami \
    ALARM AUTHENTICATE AUTH_STATUS HEALTH_CHECK HEALTH_WATCH LEASE_LEASES LEASE_TIME_TO_LIVE MEMBER_LIST ROLE_GET STATUS \
    USER_GET WATCH";

/// A node with users. The texts are values of the header `Authorization`.
struct Node {
    ports: AllDialects,
    root: String,
}

impl Node {
    fn start() -> Self {
        let ports = AllDialects::start();
        Self { root: enable(ports.native), ports }
    }

    fn post(&self, user: &str, path: &str, body: &Value) -> remex_testkit::http::Reply {
        send_with(self.ports.native, "POST", path, &[("authorization", user)], &body.to_string())
    }

    /// Adds a user with permissions for the prefix `app/`.
    fn add_user(&self, name: &str, verbs: &[&str]) -> String {
        let post = |path: &str, body: Value| {
            let reply = self.post(&self.root, &format!("/v1/auth/{path}"), &body);
            reply.require(|it| it.status < 300).unwrap().json().unwrap()
        };
        post("roles", json!({"name": name}));
        for verb in verbs {
            post(&format!("roles/{name}/grant"), json!({"verb": verb, "prefix": "app/"}));
        }
        post("users", json!({"name": name, "roles": [name]}));
        format!("Bearer {}", post("tokens", json!({"user": name}))["token"].as_str().unwrap())
    }

    fn reserved_bytes(&self) -> u32 {
        let headers = [("authorization", self.root.as_str())];
        let text = send_with(self.ports.native, "GET", "/metrics", &headers, "").text();
        let value = text.lines().find_map(|it| it.strip_prefix("remex_http_reserved_bytes "));
        value.unwrap().parse().unwrap()
    }

    /// Returns the requests that have values in their body, and how many times its length they need at least.
    fn writes(&self) -> [(SocketAddr, &'static str, u32); 13] {
        let ports = &self.ports;
        [
            (ports.native, "PUT /v1/kv/app/a", 1),
            (ports.native, "PATCH /v1/kv/app/a", 3),
            (ports.native, "PATCH /v1/kv/app/a?wait=1s", 3),
            (ports.native, "POST /v1/batch", 3),
            (ports.native, "POST /v1/kube/undo", 3),
            (ports.native, "POST /v3/kv/put", 3),
            (ports.native, "POST /v1/data", 3),
            (ports.native, "POST /tailfeather/key-val/batch", 3),
            (ports.hraftd, "POST /key", 3),
            (ports.hraftd, "POST /directory/key", 3),
            (ports.raft_example, "POST /set", 3),
            (ports.raft_example, "GET /set", 3),
            (ports.raftexample, "PUT /app/a", 1),
        ]
    }
}

/// Sends only the head of a request, and returns the first status. That is 100 if the node begins to read the body.
fn announce(address: SocketAddr, user: &str, request: &str, length: u32) -> (u16, TcpStream) {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let head = format!(
        "{request} HTTP/1.1\r\nhost: localhost\r\nauthorization: {user}\r\nexpect: 100-continue\r\n\
         content-length: {length}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).unwrap();
    (read_status(&mut stream), stream)
}

fn read_status(stream: &mut TcpStream) -> u16 {
    let mut start = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut start).unwrap();
    str::from_utf8(&start[9..]).unwrap().parse().unwrap()
}

/// Sends only the length of a gRPC message, and returns the error.
async fn announce_rpc(address: SocketAddr, user: &str, path: &'static str) -> Option<Status> {
    let client = Client::connect(&address.to_string(), None).await.unwrap();
    let mut rpc = method::PUT;
    rpc.path = path;
    let client = client.with_metadata("authorization", user).unwrap();
    let (mut sender, mut receiver) = client.open(rpc).await.unwrap();
    // A stream can be refused already.
    sender.send_bytes([&[0], &LENGTH.to_be_bytes()[..]].concat().into(), false).ok();
    wait::soon(receiver.next()).await.err()
}

#[test]
fn every_route_and_rpc_checks_the_permission_and_reserves_memory_before_it_reads() {
    let node = Node::start();
    let native = node.ports.native;
    let guest = node.add_user("guest", &[]);
    let needs_permission = |id: &str| FOR_EVERY_USER.split(' ').all(|it| it != id);

    let document = send(native, "GET", "/openapi.json", "").json().unwrap();
    for (pattern, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let request = format!("{} {}", method.to_uppercase(), pattern.replace(['{', '}'], ""));
            let (status, _) = announce(native, &guest, &request, LENGTH);
            let id = operation["operationId"].as_str().unwrap();
            assert_eq!(status == 403, needs_permission(id), "{request}: {status}");
        }
    }

    // Each line has the name of an RPC, and in quotes its paths in gRPC and in the gateway.
    let source = include_str!("../../../../api/remex-etcd/src/proto/method.rs");
    let lines = source.split_once("\nmethods! {").unwrap().1.lines();
    let rpcs: Vec<_> = lines.filter_map(|line| line.trim().split_once(':')).collect();
    assert!(rpcs.len() > 50, "{rpcs:?}");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for (name, rest) in rpcs.into_iter().filter(|(name, _)| needs_permission(name)) {
        let mut paths = rest.split('"').skip(1).step_by(2);
        let error = runtime.block_on(announce_rpc(native, &guest, paths.next().unwrap()));
        assert_eq!(error, Some(Status::PERMISSION_DENIED), "{name}");
        for path in paths {
            assert_eq!(
                announce(native, &guest, &format!("POST /v3/{path}"), LENGTH).0,
                403,
                "{path}"
            );
        }
    }

    let reader = node.add_user("reader", &["read"]);
    let writer = node.add_user("writer", &["read", "write"]);
    for request in ["PUT /v1/kv/other", "PUT /v1/kv/-?name=other", "POST /v1/forget"] {
        assert_eq!(announce(native, &writer, request, LENGTH).0, 403, "{request}");
    }
    for (address, request, factor) in node.writes() {
        for user in [&guest, &reader] {
            assert_eq!(announce(address, user, request, LENGTH).0, 403, "{request}");
        }
        // On a slow machine, the request can time out before the metric is read.
        wait::until(request, || {
            wait::until("free memory", || node.reserved_bytes() == 0);
            let (status, _open) = announce(address, &writer, request, LENGTH);
            status == 100 && node.reserved_bytes() >= factor * LENGTH
        });
    }
}

#[test]
fn user_with_a_small_permission_cannot_exceed_the_memory_or_block_others() {
    let node = Node::start();
    let native = node.ports.native;
    let user = node.add_user("small", &["read", "write"]);
    let undo = |user: &str, body: Value| node.post(user, "/v1/kube/undo", &body).status;
    let object = json!({"key": "/registry/configmaps/a/b", "base64": "AA==", "create_revision": 1});
    assert_eq!(undo(&user, json!({"namespace": "a", "to": 1, "backup": [object]})), 403);
    assert_eq!(undo(&user, json!({"namespace": "a", "to": vec![0; 600_000]})), 413);
    assert_eq!(node.post(&user, "/v1/revert", &json!({"key": vec![0; 5_000]})).status, 413);

    let (status, _upload) = announce(native, &user, "POST /v1/kube/undo", 96 << 20);
    assert_eq!(status, 100);
    wait::until("the reservation of the upload", || node.reserved_bytes() == 192 << 20);
    assert_eq!(undo(&node.root, json!({"to": 1})), 400);

    // A short body in chunks fits into the rest of the memory, although the longest body of its path would not.
    let mut stream = TcpStream::connect(node.ports.raftexample).unwrap();
    let head = format!("PUT /app/a HTTP/1.1\r\nhost: localhost\r\nauthorization: {user}");
    write!(stream, "{head}\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n1\r\nb\r\n0\r\n\r\n")
        .unwrap();
    assert_eq!(read_status(&mut stream), 204);
    assert_eq!(
        send_with(native, "GET", "/v1/kv/app/a", &[("authorization", &user)], "").text(),
        "ab"
    );
    wait::until("the upload to keep its memory", || node.reserved_bytes() == 192 << 20);

    // A client that sends its whole body before it reads still gets the refusal.
    let headers = [("authorization", user.as_str())];
    assert_eq!(
        send_with(native, "PUT", "/v1/kv/other", &headers, &"x".repeat(20 << 20)).status,
        403
    );
}
