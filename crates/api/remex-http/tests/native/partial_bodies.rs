//! Tests that a part of a value never replaces the value.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::encode_request;
use crate::server::Server;

const WRITES: [&str; 3] = ["PUT /v1/kv/a", "POST /v1/batch", "POST /v1/txn"];

#[tokio::test]
async fn fragment_and_compressed_body_are_refused() {
    let server = Server::start().await;
    for line in WRITES {
        for (headers, body, status) in [
            ("Content-Range: bytes 0-1/9", "{}", 400),
            ("Content-Range: bytes */9", "", 400),
            ("Content-Encoding: identity\nContent-Encoding: gzip", "{}", 415),
            ("Transfer-Encoding: gzip, chunked", "2\r\n{}\r\n0\r\n\r\n", 415),
        ] {
            let head = format!("{line} HTTP/1.1\n{headers}");
            let response = server.connect().await.request(&head, body.as_bytes()).await;
            assert_eq!(response.status(), status, "{head}: {}", response.text());
        }
    }
    assert_eq!(server.fake.calls(), 0);
}

#[tokio::test]
async fn truncated_body_has_status_400() {
    let server = Server::start().await;
    for line in WRITES {
        for (header, body) in [
            ("Content-Length: 9", "{}"),
            ("Content-Length: 9", ""),
            ("Content-Length: 100000", "{}"),
            ("Transfer-Encoding: chunked", "2\r\n{}\r\n"),
        ] {
            let (mut client, head) = (server.connect().await, format!("{line} HTTP/1.1\n{header}"));
            client.send(&encode_request(&head, body.as_bytes())).await;
            client.stream.shutdown().await.unwrap();
            let response = client.response(false).await.unwrap();
            assert_eq!(response.status(), 400, "{head}: {}", response.text());
        }
    }
    assert_eq!(server.fake.calls(), 0);
}

#[tokio::test]
async fn complete_body_before_end_of_input_is_stored() {
    let server = Server::start().await;
    let chunks = format!("{}0\r\n\r\n", "1\r\nx\r\n".repeat(5_000));
    for (header, body) in
        [("Content-Length: 16000", "x".repeat(16_000)), ("Transfer-Encoding: chunked", chunks)]
    {
        let mut client = server.connect().await;
        client
            .send(&encode_request(&format!("PUT /v1/kv/a HTTP/1.1\n{header}"), body.as_bytes()))
            .await;
        client.stream.shutdown().await.unwrap();
        let response = client.response(false).await.unwrap();
        assert!(matches!(response.status(), 200 | 201), "{header}: {}", response.text());
    }
}

#[tokio::test]
async fn http_2_stream_that_is_reset_without_error_stores_nothing() {
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const RESET: u8 = 3;
    const SETTINGS: u8 = 4;
    const END_HEADERS: u8 = 4;
    let frame = |kind: u8, flags: u8, stream: u8, payload: &[u8]| {
        let length = u8::try_from(payload.len()).unwrap();
        [&[0, 0, length, kind, flags, 0, 0, 0, stream], payload].concat()
    };
    let server = Server::start().await;
    let mut stream = TcpStream::connect(("127.0.0.1", server.port)).await.unwrap();
    let request = [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        frame(SETTINGS, 0, 0, b""),
        frame(HEADERS, END_HEADERS, 1, b"\x02\x03PUT\x86\x04\x08/v1/kv/a\x01\x09localhost"),
        frame(DATA, 0, 1, b"half"),
        frame(RESET, 0, 1, &[0; 4]),
    ];
    stream.write_all(&request.concat()).await.unwrap();
    stream.read_u8().await.unwrap();
    let mut client = server.connect().await;
    let is_counted = |line: &str| line.contains("_total{") && line.contains("\"PUT\"");
    while server.fake.calls() == 0
        && !client.request("GET /metrics HTTP/1.1", b"").await.text().lines().any(is_counted)
    {}
    assert_eq!(client.request("GET /v1/kv/a HTTP/1.1", b"").await.status(), 404);
}
