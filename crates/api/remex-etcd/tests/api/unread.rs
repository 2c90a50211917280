//! Listings as JSON keep no memory outside of the budget while their client does not read.

use bytes::Bytes;
use h2::RecvStream;
use h2::client::{Builder, ResponseFuture, SendRequest};
use http::Request;
use remex_testkit::wait::{self, soon};
use tokio::net::TcpStream;

use crate::cluster::Cluster;
use crate::transport::{cluster_with_little_memory, reserved_bytes};

const KIB: usize = 1024;

/// With HTTP/2, the sockets do not buffer what the client has not read.
async fn connect(cluster: &Cluster) -> SendRequest<Bytes> {
    let socket = TcpStream::connect(cluster.address(0)).await.unwrap();
    let handshake = Builder::new().initial_connection_window_size(1 << 30).handshake(socket);
    let (client, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    client
}

/// Reads until the end, or until it has at least this many bytes.
async fn read(body: &mut RecvStream, bytes: usize) -> Vec<u8> {
    let mut text = Vec::new();
    while text.len() < bytes
        && let Some(data) = soon(body.data()).await.transpose().unwrap()
    {
        body.flow_control().release_capacity(data.len()).unwrap();
        text.extend(data);
    }
    text
}

fn range(client: &mut SendRequest<Bytes>, json: &'static str) -> ResponseFuture {
    let request = Request::post("http://localhost/v3/kv/range").body(()).unwrap();
    let (response, mut body) = client.send_request(request, false).unwrap();
    body.send_data(json.into(), true).unwrap();
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn export_reserves_each_part_until_it_is_read() {
    const VALUE_BYTES: usize = 1024 * KIB;
    let cluster = Cluster::start(1).await;
    for key in ["a", "b"] {
        cluster.put(key, "x".repeat(VALUE_BYTES)).await;
    }
    let idle = reserved_bytes(&cluster).await;
    let wait_for_parts = async |parts| {
        let reserved = async || reserved_bytes(&cluster).await.saturating_sub(idle) / VALUE_BYTES;
        wait::until_async("reserved parts", async || reserved().await == parts).await;
    };
    let request = Request::get("http://localhost/v1/kv").header("accept", "application/x-ndjson");
    let mut client = connect(&cluster).await;
    let (response, _) = client.send_request(request.body(()).unwrap(), true).unwrap();
    let mut body = soon(response).await.unwrap().into_body();
    soon(wait_for_parts(1)).await;
    read(&mut body, VALUE_BYTES + 100 * KIB).await;
    soon(wait_for_parts(1)).await;
    assert!(read(&mut body, usize::MAX).await.ends_with(b"\"count\":2}\n"));
    soon(wait_for_parts(0)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn range_keeps_no_keys_while_it_waits_for_the_memory_of_its_json() {
    let cluster = cluster_with_little_memory().await;
    cluster.put("a", vec![7; 1000 * KIB]).await;
    // Beside the response for `a`, the connection has memory for this value, but not for its Base64.
    cluster.put("b", vec![7; 600 * KIB]).await;
    let mut client = connect(&cluster).await;
    let sorted = r#"{"key":"YQ==","sort_target":"MOD"}"#;
    let mut unread = soon(range(&mut client, sorted)).await.unwrap().into_body();
    let waiting = range(&mut client, r#"{"key":"Yg=="}"#);
    for _ in 0..10 {
        cluster.put("c", "this gives the range time to read").await;
    }
    cluster.put("b", "new").await;
    read(&mut unread, usize::MAX).await;
    let json = read(&mut soon(waiting).await.unwrap().into_body(), usize::MAX).await;
    assert!(String::from_utf8(json).unwrap().contains(r#""value":"bmV3""#));
}
