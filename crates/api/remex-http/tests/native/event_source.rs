//! Tests that the `EventSource` of a browser gets status 200 after a temporary failure, so that it reconnects.

use remex_model::{Error, ErrorCode};

use crate::server::Server;

const WATCH: &str = "GET /v1/watch?prefix=a HTTP/1.1";
const ACCEPT: &str = "Accept: text/event-stream";

#[tokio::test]
async fn temporary_failure_is_stream_that_keeps_position() {
    use ErrorCode::{Draining, NoLeader, NotReady, Overloaded, RateLimited, Timeout};
    let server = Server::start().await;
    let mut client = server.connect().await;
    for code in [NoLeader, NotReady, Draining, Overloaded, RateLimited, Timeout] {
        for (header, id) in [("", ""), ("\nLast-Event-ID: 1", "id: 1\n")] {
            server.fake.fail(Error::new(code, "test error"));
            let response = client.request(&format!("{WATCH}\n{ACCEPT}{header}"), b"").await;
            assert_eq!(response.status(), 200, "{code}");
            assert_eq!(response.header("content-type"), Some("text/event-stream"));
            let (start, text) =
                (format!("retry: 1000\n{id}event: goodbye\ndata: "), response.text());
            assert!(text.starts_with(&start) && text.ends_with("}\n\n"), "{text}");
            assert!(text.contains(&format!(r#""code":"{code}""#)), "{text}");
        }
    }
}

#[tokio::test]
async fn limits_of_server_are_temporary_failures() {
    let without_streams = Server::start_with(|config| config.options.streams_max = 0).await;
    let without_connections = Server::start_with(|config| config.options.connections_max = 0).await;
    for server in [without_streams, without_connections] {
        assert_eq!(server.connect().await.request(WATCH, b"").await.status(), 429);
        let response = server.connect().await.request(&format!("{WATCH}\n{ACCEPT}"), b"").await;
        assert_eq!(response.status(), 200);
        assert!(response.text().contains(r#""code":"overloaded""#), "{}", response.text());
    }
}

#[tokio::test]
async fn other_clients_and_permanent_failures_keep_their_status() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    for (head, code, status) in [
        (format!("{WATCH}\nAccept: */*"), ErrorCode::NoLeader, 503),
        (format!("{WATCH}\nAccept: application/x-ndjson"), ErrorCode::NoLeader, 503),
        (format!("GET /v1/kv/a HTTP/1.1\n{ACCEPT}"), ErrorCode::NoLeader, 503),
        (format!("{WATCH}\n{ACCEPT}"), ErrorCode::Denied, 403),
        (format!("{WATCH}\n{ACCEPT}"), ErrorCode::Compacted, 410),
    ] {
        server.fake.fail(Error::new(code, "test error"));
        assert_eq!(client.request(&head, b"").await.status(), status, "{head}");
    }
}
