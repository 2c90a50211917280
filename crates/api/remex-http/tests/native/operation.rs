//! Tests of metrics, snapshots, the log level, and the content of the log.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Arc, Mutex};

use remex_http::LogControl;
use remex_testkit::wait;
use tracing_subscriber::fmt::MakeWriter;

use crate::client::encode_request;
use crate::server::Server;

/// Returns the metrics in `docs/reference/metrics.md`: name, type, labels, and the component that has the metric.
fn documented() -> BTreeMap<String, (String, Vec<String>, String)> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/metrics.md");
    let text = std::fs::read_to_string(path).expect("the documentation exists");
    let mut rows = BTreeMap::new();
    for line in text.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
        let [name, kind, labels, from, meaning] = cells[..] else { continue };
        let bare = |text: &str| text.trim_matches('`').to_owned();
        let labels = labels.split(", ").filter(|label| !label.is_empty()).map(bare).collect();
        assert!(!meaning.is_empty(), "{line}");
        let earlier = rows.insert(bare(name), (kind.to_owned(), labels, from.to_owned()));
        assert!(earlier.is_none(), "{name} is documented twice");
    }
    rows
}

#[test]
fn documented_metrics_follow_naming_conventions() {
    let rows = documented();
    assert!(rows.len() > 40, "{}", rows.len());
    for (name, (kind, labels, from)) in rows {
        assert!(["counter", "gauge", "histogram"].contains(&&*kind), "{name}: {kind}");
        assert_eq!(name.ends_with("_total"), kind == "counter", "{name}");
        assert!(kind != "histogram" || name.ends_with("_seconds"), "{name}");
        assert!(["node", "http", "etcd"].contains(&&*from), "{name}: {from}");
        assert!(
            ["remex_", "process_", "etcd_", "grpc_"].iter().any(|it| name.starts_with(it)),
            "{name}"
        );
        let known = [
            "version",
            "commit",
            "build",
            "peer",
            "role",
            "cause",
            "severity",
            "method",
            "route",
            "status",
            "To",
            "From",
            "grpc_code",
            "grpc_method",
            "grpc_service",
            "grpc_type",
            "server_version",
        ];
        assert!(labels.iter().all(|label| known.contains(&&**label)), "{name}: {labels:?}");
    }
}

#[tokio::test]
async fn metrics_match_documentation_and_count_requests() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    for _ in 0..3 {
        client.request("PUT /v1/kv/planted-key HTTP/1.1", b"1").await;
    }
    client.request("GET /v1/kv/missing HTTP/1.1", b"").await;
    client.request("BREW /v1/planted-path HTTP/1.1", b"").await;
    let _idle = server.connect().await;
    // After a response on this connection, the server has accepted the earlier connection too.
    let mut other = server.connect().await;
    let response = other.request("GET /metrics HTTP/1.1", b"").await;
    assert_eq!(response.header("content-type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    let text = response.text();
    for line in [
        "remex_term 7",
        "remex_http_requests_total{method=\"PUT\",route=\"key\",status=\"2xx\"} 3",
        "remex_http_requests_total{method=\"GET\",route=\"key\",status=\"4xx\"} 1",
        "remex_http_requests_total{method=\"other\",route=\"other\",status=\"4xx\"} 1",
        "remex_http_request_seconds_bucket{route=\"key\",le=\"+Inf\"} 4",
        "remex_http_request_seconds_count{route=\"key\"} 4",
        "remex_http_connections 3",
    ] {
        assert!(text.lines().any(|found| found == line), "no {line:?} in\n{text}");
    }
    assert!(!text.contains("planted"), "a label has a part of a request:\n{text}");

    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let types: BTreeMap<&str, &str> = types.filter_map(|line| line.split_once(' ')).collect();
    let rows = documented();
    for (name, (kind, labels, from)) in &rows {
        assert!(from != "http" || types.contains_key(&**name), "/metrics has no {name}");
        let Some(shown) = types.get(&**name) else { continue };
        assert_eq!(shown, kind, "{name}");
        for line in text.lines().filter(|line| line.starts_with(&format!("{name}{{"))) {
            let used = line.split(['{', ',']).filter_map(|part| part.split_once("=\""));
            let used: Vec<&str> = used.map(|(label, _)| label).collect();
            assert_eq!(&used, labels, "{line}");
        }
    }
    for name in types.keys() {
        assert!(rows.contains_key(*name), "{name} is not in docs/reference/metrics.md");
    }
}

#[tokio::test]
async fn snapshot_arrives_completely_and_disconnect_releases_its_permit() {
    let server = Server::start_with(|config| config.options.snapshots_max = 1).await;
    let bytes: Vec<u8> = (0..9_000_000_u32).map(|n| n.to_le_bytes()[1] ^ 0x5a).collect();
    server.fake.state().cluster.snapshot.clone_from(&bytes);
    let mut client = server.connect().await;
    assert_eq!(client.request("GET /v1/snapshot HTTP/1.1", b"").await.body, bytes);

    // The snapshot is larger than the socket buffers, so the server waits for this client.
    let mut slow = server.connect().await;
    slow.send(&encode_request("GET /v1/snapshot HTTP/1.1", b"")).await;
    slow.head().await.expect("the server sends the head before the body");
    let rejected = client.request("GET /v1/snapshot HTTP/1.1", b"").await;
    assert_eq!((rejected.status(), rejected.header("retry-after")), (429, Some("5")));
    drop(slow);
    let is_free = async || client.request("HEAD /v1/snapshot HTTP/1.1", b"").await.status() != 429;
    wait::until_async("the end of the first snapshot", is_free).await;
    assert_eq!(client.request("GET /v1/snapshot HTTP/1.1", b"").await.body.len(), bytes.len());
}

/// A fake log filter that accepts any word of letters.
#[derive(Debug, Default)]
struct Words(Mutex<String>);

impl LogControl for Words {
    fn filter(&self) -> String {
        self.0.lock().expect("no test panics while it holds the lock").clone()
    }

    fn set_filter(&self, filter: &str) -> Result<(), String> {
        if !filter.chars().all(char::is_alphabetic) {
            return Err("a level must be a word".to_owned());
        }
        *self.0.lock().expect("no test panics while it holds the lock") = filter.to_owned();
        Ok(())
    }
}

#[tokio::test]
async fn log_level_can_be_read_and_changed() {
    let words = Arc::new(Words(Mutex::new("info".to_owned())));
    let logs = Arc::clone(&words);
    let server = Server::start_with(|config| config.logs = Some(logs)).await;
    let mut client = server.connect().await;
    let response = client.request("GET /v1/log-level HTTP/1.1", b"").await;
    assert_eq!(response.text(), "{\"level\":\"info\"}\n");
    for (body, level) in
        [(&b"{\"level\":\"debug\"}"[..], "debug"), (b"\"warn\"", "warn"), (b" trace\n", "trace")]
    {
        let response = client.request("PUT /v1/log-level HTTP/1.1", body).await;
        assert_eq!((response.status(), response.json()["level"].as_str()), (200, Some(level)));
        assert_eq!(words.filter(), level);
    }
    for body in [&b""[..], b"{}", b"{\"level\":7}", b"no word", b"\"x", &[b'x'; 20_000]] {
        let response = client.request("PUT /v1/log-level HTTP/1.1", body).await;
        assert!(matches!(response.status(), 400 | 413), "{}", response.text());
        assert!(response.json()["hint"].is_string());
        assert_eq!(words.filter(), "trace");
    }
    let rejected = client.request("PUT /v1/log-level HTTP/1.1", b"no word").await;
    assert_eq!(
        rejected.json()["detail"],
        "the log level `no word` is invalid: a level must be a word"
    );
}

/// Stores the log in memory.
#[derive(Clone, Default)]
struct LogBuffer(Arc<Mutex<Vec<u8>>>);

impl Write for LogBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("no test panics while it holds the lock").extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for LogBuffer {
    type Writer = Self;

    fn make_writer(&'a self) -> Self {
        self.clone()
    }
}

#[tokio::test]
async fn log_never_has_values() {
    // While only one subscriber exists, `tracing` turns a log line off for all threads if another test reaches it first.
    let off = tracing::level_filters::LevelFilter::OFF;
    let _other = tracing::Dispatch::new(tracing_subscriber::fmt().with_max_level(off).finish());
    let log = LogBuffer::default();
    let lines = tracing_subscriber::fmt()
        .with_max_level(tracing::Level::TRACE)
        .with_writer(log.clone())
        .finish();
    // The tasks of the server run on this thread, so the subscriber gets their log lines.
    let _guard = tracing::subscriber::set_default(lines);
    let server = Server::start().await;
    let mut client = server.connect().await;
    for (head, body) in [
        ("PUT /v1/kv/a HTTP/1.1", "s3cret"),
        ("PUT /v1/kv/a HTTP/1.1\nContent-Type: application/json", "s3cret"),
        ("PUT /v1/kv/a HTTP/1.1\nIf-None-Match: *", "\"s3cret\""),
        ("POST /v1/batch HTTP/1.1", "[{\"put\":{\"key\":\"a\",\"text\":\"s3cret\"}}]"),
        ("POST /v1/batch HTTP/1.1", "[{\"put\":\"s3cret\"}]"),
        ("POST /v1/batch HTTP/1.1", "[{\"s3cret\":1}]"),
        ("POST /v1/batch HTTP/1.1", "[{\"put\":{\"key\":\"a\",\"base64\":\"s3cret\"}}]"),
        ("POST /v1/batch HTTP/1.1", "s3cret"),
        ("POST /v1/txn HTTP/1.1", "{\"then\":[{\"put\":\"s3cret\"}]}"),
        ("POST /v1/txn HTTP/1.1", "{\"if\":[{\"key\":\"a\",\"op\":\"s3cret\"}]}"),
        ("PUT /v1/log-level HTTP/1.1", "s3cret"),
        ("GET /v1/kv/a HTTP/1.1", ""),
        ("GET /v1/kv HTTP/1.1", ""),
    ] {
        client.request(head, body.as_bytes()).await;
    }
    server.fake.fail(remex_model::Error::new(remex_model::ErrorCode::Internal, "a defect"));
    client.request("PUT /v1/kv/a HTTP/1.1", b"s3cret").await;
    let logged = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
    assert!(
        logged.contains("DEBUG") && logged.contains("a defect"),
        "the log is incomplete: {logged}"
    );
    assert!(!logged.contains("s3cret"), "{logged}");
}
