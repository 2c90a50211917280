//! What all RPCs share: frames, errors, and the JSON of the gateway.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use remex_etcd::proto::{
    HealthCheckRequest, Json, LeaseId, PutRequest, RangeRequest, method, serving_status,
    sort_target,
};
use remex_etcd::{Code, Status};
use remex_testkit::wait::{self, soon};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster::{Cluster, bytes};

const MIB: usize = 1024 * 1024;

/// Allows values of 1 MiB, and little memory: one connection may use 2 MiB.
pub(crate) async fn cluster_with_little_memory() -> Cluster {
    Cluster::start_with(1, |settings| {
        settings.node.limits.value_bytes_max = MIB;
        settings.http.memory_bytes_max = 16 * MIB;
    })
    .await
}

pub(crate) async fn reserved_bytes(cluster: &Cluster) -> usize {
    let metrics = cluster.http(0, "GET", "/metrics", "").await.text();
    metrics
        .lines()
        .find_map(|line| line.strip_prefix("remex_http_reserved_bytes ")?.parse().ok())
        .expect("the metric exists")
}

#[tokio::test(flavor = "multi_thread")]
async fn health_and_version_are_reported_in_every_form() {
    let cluster = Cluster::start(1).await;
    let (client, request) = (cluster.client(0).await, HealthCheckRequest::default());
    assert_eq!(
        client.call(method::HEALTH_CHECK, &request).await.unwrap().status,
        serving_status::SERVING
    );
    let (sender, mut receiver) = client.open(method::HEALTH_WATCH).await.unwrap();
    sender.send_last(&request).unwrap();
    assert_eq!(soon(receiver.next()).await.unwrap().unwrap().status, serving_status::SERVING);

    assert_eq!(
        cluster.http(0, "GET", "/health", "").await.text(),
        r#"{"health":"true","reason":""}"#
    );
    assert_eq!(cluster.http(0, "POST", "/health", "").await.status, 405);
    let version = cluster.http(0, "GET", "/version", "").await.json().unwrap();
    assert_eq!(
        (&version["etcdserver"], &version["etcdcluster"]),
        (&remex_etcd::VERSION.into(), &"3.7.0".into())
    );
    assert_eq!(version["api"][0], "v1");
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_messages_get_a_status_and_leave_the_connection_open() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    let cases: [(&[u8], Code); 5] = [
        (b"\x01\0\0\0\0", Code::Unimplemented),
        (b"\0\xff\xff\xff\xff", Code::ResourceExhausted),
        (b"\0\0\0\0\x02\xff\xff", Code::Internal),
        (b"\0\0\0\0\x09\x08", Code::Internal),
        (b"\0\0", Code::Internal),
    ];
    for (message, code) in cases {
        let (mut sender, mut receiver) = client.open(method::PUT).await.unwrap();
        sender.send_bytes(Bytes::from_static(message), true).unwrap();
        assert_eq!(soon(receiver.next()).await.unwrap_err().code(), code, "{message:?}");
        let (mut sender, mut receiver) = client.open(method::LEASE_KEEP_ALIVE).await.unwrap();
        sender.send_bytes(Bytes::from_static(message), true).unwrap();
        assert_eq!(soon(receiver.next()).await.unwrap_err().code(), code, "{message:?}");
    }
    for (path, text) in [
        ("/etcdserverpb.KV/Other", "unknown method Other for service etcdserverpb.KV"),
        ("/other.KV/Range", "unknown service other.KV"),
    ] {
        let mut unknown = method::RANGE;
        unknown.path = path;
        let result = client.call(unknown, &RangeRequest::default()).await;
        assert_eq!(result, Err(Status::new(Code::Unimplemented, text)));
    }

    let (mut sender, mut receiver) = client.open(method::PUT).await.unwrap();
    for &byte in b"\0\0\0\0\x03\x0a\x01k" {
        sender.send_bytes(vec![byte].into(), false).unwrap();
    }
    sender.send_bytes(Bytes::new(), true).unwrap();
    assert_eq!(soon(receiver.next()).await.unwrap().unwrap().header.unwrap().revision, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_connection_carries_many_streams_and_large_puts_at_once() {
    let cluster = cluster_with_little_memory().await;
    let client = cluster.client(0).await;
    let mut streams = Vec::new();
    for _ in 0..600 {
        let (sender, mut receiver) = client.open(method::HEALTH_WATCH).await.unwrap();
        sender.send_last(&HealthCheckRequest::default()).unwrap();
        soon(receiver.next()).await.unwrap();
        streams.push(receiver);
    }
    // Most requests wait for memory while their bodies arrive.
    let put =
        PutRequest { key: bytes("large"), value: vec![7; MIB].into(), ..PutRequest::default() };
    let puts = soon(join_all((0..12).map(|_| client.call(method::PUT, &put)))).await;
    assert!(puts.iter().all(Result::is_ok), "{puts:?}");
    drop(streams);
    client.call(method::HEALTH_CHECK, &HealthCheckRequest::default()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_responses_use_only_the_memory_of_their_connection() {
    let cluster = cluster_with_little_memory().await;
    for number in 0..20 {
        cluster.put(&format!("{}{number}", if number < 3 { "a" } else { "b" }), vec![7; MIB]).await;
    }
    let range = |key, end| RangeRequest {
        key: bytes(key),
        range_end: bytes(end),
        ..RangeRequest::default()
    };
    // Each response is longer than the window of the client, so the server must keep it.
    let (greedy, mut unread) = (cluster.client(0).await, Vec::new());
    for _ in 0..10 {
        let (sender, receiver) = greedy.open(method::RANGE).await.unwrap();
        sender.send_last(&range("a", "b")).unwrap();
        unread.push(receiver);
    }
    wait::until_async("kept responses", async || soon(reserved_bytes(&cluster)).await >= 2 * MIB)
        .await;
    let other = cluster.client(0).await;
    assert_eq!(other.call(method::RANGE, &range("a0", "")).await.unwrap().kvs[0].value.len(), MIB);
    assert!(reserved_bytes(&cluster).await < 8 * MIB);
    let responses = soon(join_all(unread.iter_mut().map(|receiver| receiver.next()))).await;
    assert!(responses.into_iter().all(|response| response.unwrap().unwrap().kvs.len() == 3));

    let sorted = RangeRequest { sort_target: sort_target::MOD, ..range("a", "c") };
    let too_long = other.call(method::RANGE, &sorted).await.unwrap_err();
    assert!(
        too_long.code() == Code::ResourceExhausted && too_long.message().contains("in pages"),
        "{too_long}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_requires_a_leader_learns_that_there_is_no_leader() {
    let mut cluster = Cluster::start_with(3, |settings| {
        settings.etcd.election_timeout = Duration::from_millis(200)
    })
    .await;
    let client = cluster.client(0).await.with_metadata("hasleader", "true").unwrap();
    let (mut sender, mut receiver) = client.open(method::LEASE_KEEP_ALIVE).await.unwrap();
    sender.send(&LeaseId { id: 1 }).unwrap();
    soon(receiver.next()).await.unwrap();
    cluster.stop(1).await;
    cluster.stop(2).await;
    assert_eq!(soon(receiver.next()).await, Err(Status::NO_LEADER));
    assert_eq!(client.call(method::LEASE_REVOKE, &LeaseId { id: 1 }).await, Err(Status::NO_LEADER));
    assert_eq!(cluster.http(0, "GET", "/health", "").await.status, 503);
    assert_eq!(cluster.http(0, "GET", "/health?serializable=true", "").await.status, 200);

    // A starting node sends another error, because this one would end the watches that outlast a restart of etcd.
    drop((client, sender, receiver));
    cluster.stop(0).await;
    cluster.restart(0).await;
    let client = cluster.client(0).await.with_metadata("hasleader", "true").unwrap();
    let (sender, mut receiver) = client.open(method::WATCH).await.unwrap();
    let status = soon(receiver.next()).await.unwrap_err();
    assert!(status.code() == Code::Unavailable && status != Status::NO_LEADER, "{status:?}");
    // A client with a password logs in first, and does not ask for a leader then.
    drop((client, sender, receiver));
    cluster.stop(0).await;
    cluster.http_options(0).request_timeout_ms = 200;
    cluster.restart(0).await;
    let login = r#"{"name":"ada","password":"secret"}"#;
    let reply = cluster.http(0, "POST", "/v3/auth/authenticate", login).await;
    assert_eq!(reply.json().unwrap()["message"], status.message());
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_has_the_paths_and_the_errors_of_etcd() {
    let cluster = Cluster::start(1).await;
    let put =
        cluster.http(0, "POST", "/v3beta/kv/put", r#"{"key":"YQ==","value":"eyJuIjogMX0="}"#).await;
    assert_eq!(put.json().unwrap()["header"]["revision"], "2");
    let native = cluster.http(0, "GET", "/v1/kv/a", "").await;
    assert_eq!(
        (native.header("content-type"), &*native.text()),
        (Some("application/json"), r#"{"n": 1}"#)
    );
    let range = cluster
        .http(0, "POST", "/v3/kv/range", r#"{"key":"YQ==","keys_only":true}"#)
        .await
        .json()
        .unwrap();
    assert_eq!(
        range["kvs"],
        json!([{"key": "YQ==", "create_revision": "2", "mod_revision": "2", "version": "1"}])
    );

    let missing = cluster.http(0, "POST", "/v3/kv/lease/revoke", r#"{"ID":9}"#).await;
    let message = "etcdserver: requested lease not found";
    assert_eq!(
        (missing.status, missing.json().unwrap()),
        (404, json!({"error": message, "code": 5, "message": message}))
    );
    for (method, path, body, status) in [
        ("POST", "/v3/kv/nothing", "", 404),
        ("GET", "/v3/kv/range", "", 405),
        ("POST", "/v3/kv/range", "{", 400),
        ("POST", "/v3/lease/keepalive", "[", 400),
        ("POST", "/v3/lease/grant", &" ".repeat(200_000), 429),
    ] {
        assert_eq!(cluster.http(0, method, path, body).await.status, status, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_connection_outlasts_the_idle_timeout() {
    let cluster = Cluster::start_with(1, |it| {
        (it.http.head_timeout_ms, it.http.idle_timeout_ms) = (2_000, 500)
    })
    .await;
    let client = cluster.client(0).await;
    client.call(method::HEALTH_CHECK, &HealthCheckRequest::default()).await.unwrap();
    // The server closes this younger connection because it is idle.
    let mut idle = TcpStream::connect(cluster.address(0)).await.unwrap();
    idle.write_all(b"GET /health HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    soon(idle.read_to_end(&mut Vec::new())).await.unwrap();
    client.call(method::HEALTH_CHECK, &HealthCheckRequest::default()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn lower_limit_for_requests_has_the_errors_of_etcd() {
    let cluster = Cluster::start_with(1, |it| it.node.limits.request_bytes_max = 65_536).await;
    let client = cluster.client(0).await;
    let too_long = "grpc: received message larger than max (600007 vs. 589824)";
    for (length, expected) in [
        (70_000, Status::REQUEST_TOO_LARGE),
        (600_000, Status::new(Code::ResourceExhausted, too_long)),
    ] {
        let put =
            PutRequest { key: bytes("k"), value: vec![7; length].into(), ..PutRequest::default() };
        let mut body = Vec::new();
        put.write_json(&[], &mut body);
        let reply = cluster.http(0, "POST", "/v3/kv/put", str::from_utf8(&body).unwrap()).await;
        assert_eq!(reply.json().unwrap()["message"], expected.message());
        assert_eq!(client.call(method::PUT, &put).await, Err(expected));
    }
    let put = PutRequest { key: vec![b'k'; 70_000].into(), ..PutRequest::default() };
    assert_eq!(client.call(method::PUT, &put).await, Err(Status::REQUEST_TOO_LARGE));
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_ends_calls_and_streams_at_the_timeout_of_the_client() {
    let cluster = Cluster::start(1).await;
    let (lock, late) = (r#"{"name":"YQ=="}"#, "context deadline exceeded");
    for (path, body, timeout, expected) in [
        ("lock/lock", lock, "0S", r#""key":"#),
        ("lock/lock", lock, "200m", late),
        ("watch", r#"{"create_request":{"key":"YQ=="}}"#, "200m", late),
        ("kv/range", r#"{"key":"YQ=="}"#, "1n", late),
        ("kv/range", "", "soon", "invalid grpc-timeout: soon"),
    ] {
        let (mut socket, mut response) =
            (TcpStream::connect(cluster.address(0)).await.unwrap(), String::new());
        let head = format!("POST /v3/{path} HTTP/1.0\r\nGrpc-Timeout: {timeout}");
        let request = format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        socket.write_all(request.as_bytes()).await.unwrap();
        soon(socket.read_to_string(&mut response)).await.unwrap();
        assert!(response.contains(expected), "{head}: {response}");
    }
}

/// Returns the payload of the next HTTP/2 frame of this type.
async fn read_frame(socket: &mut TcpStream, kind: u8) -> Vec<u8> {
    loop {
        let mut head = [0; 9];
        socket.read_exact(&mut head).await.unwrap();
        let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
        socket.read_exact(&mut payload).await.unwrap();
        if head[3] == kind {
            return payload;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connection_ends_with_goaway() {
    const HEADERS: u8 = 1;
    const GOAWAY: u8 = 7;
    // The first connection reaches its timeout, and the second one loses its place to a new client.
    for is_evicted in [false, true] {
        let cluster = Cluster::start_with(1, |it| match is_evicted {
            true => it.http.connections_max = 1,
            false => (it.http.head_timeout_ms, it.http.idle_timeout_ms) = (2_000, 100),
        })
        .await;
        let connect = async || TcpStream::connect(cluster.address(0)).await.unwrap();
        let mut socket = connect().await;
        // The preface, empty settings, and `GET /`.
        let request = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\0\x03\x01\x05\0\0\0\x01\x82\x86\x84";
        socket.write_all(request).await.unwrap();
        soon(read_frame(&mut socket, HEADERS)).await;
        let _other = connect().await;
        assert_eq!(soon(read_frame(&mut socket, GOAWAY)).await[4..], [0; 4], "NO_ERROR");
        soon(socket.read_to_end(&mut Vec::new())).await.unwrap();
    }
}
