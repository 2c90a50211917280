//! Tests of `/v1/watch`, and of reads that wait for a change.

#![expect(clippy::unwrap_used, reason = "a test panics at an unexpected result")]

use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use remex_model::{Command, Key, Revision, Value, Write};
use serde_json::{Value as Json, json};
use tokio::net::TcpStream;

use crate::server::Server;

const NDJSON: (&str, &str) = ("accept", "application/x-ndjson");

/// A response that is read line by line.
pub(crate) struct Stream {
    response: http::Response<Incoming>,
    unread: Vec<u8>,
}

impl Stream {
    pub(crate) async fn open(server: &Server, target: &str, headers: &[(&str, &str)]) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", server.port)).await.unwrap();
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        let mut request = http::Request::get(target).header("host", "localhost");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Empty::<Bytes>::new()).unwrap();
        Self { response: sender.send_request(request).await.unwrap(), unread: Vec::new() }
    }

    fn status(&self) -> u16 {
        self.response.status().as_u16()
    }

    /// Returns the text up to the next occurrence of `end`, without it. `None` at the end of the stream.
    pub(crate) async fn until(&mut self, end: &str) -> Option<String> {
        loop {
            let position = self.unread.windows(end.len()).position(|it| it == end.as_bytes());
            if let Some(position) = position {
                let rest = self.unread.split_off(position + end.len());
                let mut text =
                    String::from_utf8(std::mem::replace(&mut self.unread, rest)).unwrap();
                text.truncate(position);
                return Some(text);
            }
            let frame = self.response.frame().await?.unwrap();
            self.unread.extend_from_slice(&frame.into_data().unwrap());
        }
    }

    /// Returns the next server-sent event.
    async fn event(&mut self) -> Option<String> {
        self.until("\n\n").await
    }

    /// Returns the next line of NDJSON.
    async fn line(&mut self) -> Option<Json> {
        self.until("\n").await.map(|line| serde_json::from_str(&line).unwrap())
    }

    /// Returns type and revision of the next line of NDJSON.
    async fn next(&mut self) -> (String, u64) {
        let line = self.line().await.unwrap();
        (line["type"].as_str().unwrap().to_owned(), line["revision"].as_u64().unwrap())
    }
}

fn put(key: &str, value: &str) -> Write {
    Write::Put { key: key.into(), value: Value::json(Bytes::from(value.to_owned())), lease: 0 }
}

fn delete(key: &str) -> Write {
    Write::Delete { key: key.into() }
}

fn write(server: &Server, writes: Vec<Write>) {
    server.fake.apply(Command { writes, ..Command::default() });
}

#[tokio::test]
async fn watch_sends_changes_as_server_sent_events() {
    let server = Server::start().await;
    write(&server, vec![put("app/a", "1")]);
    let mut stream = Stream::open(&server, "/v1/watch?prefix=app/", &[]).await;
    assert_eq!(stream.response.headers()["content-type"], "text/event-stream");
    assert_eq!(stream.response.headers()["remex-revision"], "2");
    let sync = "id: 2\nevent: sync\ndata: {\"type\":\"sync\",\"revision\":2}";
    assert_eq!(stream.event().await.unwrap(), sync);
    write(&server, vec![put("other", "0")]);
    write(&server, vec![put("app/a", "{\n\"n\": 1.50\n}"), delete("app/b"), put("app/c", "3")]);
    write(&server, vec![delete("app/a")]);
    for event in [
        "event: put\ndata: {\"type\":\"put\",\"key\":\"app/a\",\"value\":{ \"n\": 1.50 },\
         \"json\":true,\"text\":\"{\\n\\\"n\\\": 1.50\\n}\",\
         \"revision\":4,\"create_revision\":2,\"version\":2,\"time\":\"2027-01-15T08:00:04.000Z\",\
         \"more\":true}",
        "id: 4\nevent: put\ndata: {\"type\":\"put\",\"key\":\"app/c\",\"value\":3,\"json\":true,\
         \"revision\":4,\"create_revision\":4,\"version\":1,\"time\":\"2027-01-15T08:00:04.000Z\"}",
        "id: 5\nevent: delete\ndata: {\"type\":\"delete\",\"key\":\"app/a\",\"revision\":5}",
    ] {
        assert_eq!(stream.event().await.unwrap(), event);
    }
}

#[tokio::test]
async fn client_that_lost_a_part_of_a_revision_gets_the_whole_revision_again() {
    let server = Server::start().await;
    let mut stream = Stream::open(&server, "/v1/watch?prefix=a&initial", &[]).await;
    let id = |event: &str| {
        event.strip_prefix("id: ").map(|rest| rest.lines().next().unwrap().to_owned())
    };
    let last = id(&stream.event().await.unwrap()).unwrap();
    write(&server, vec![put("a/1", "1"), put("a/2", "2")]);
    let first = stream.event().await.unwrap();
    assert_eq!(id(&first), None, "the revision is not complete yet");
    drop(stream);
    let target = "/v1/watch?prefix=a&initial";
    let mut stream = Stream::open(&server, target, &[("last-event-id", &last)]).await;
    assert!(stream.event().await.unwrap().contains("event: sync"));
    assert_eq!(stream.event().await.unwrap(), first);
    let second = stream.event().await.unwrap();
    assert_eq!(id(&second).as_deref(), Some("2"));
    let mut stream = Stream::open(&server, target, &[("last-event-id", "2")]).await;
    assert!(stream.event().await.unwrap().contains("event: sync"));
    write(&server, vec![put("a/3", "3")]);
    assert!(stream.event().await.unwrap().contains("\"a/3\""), "revision 2 is not repeated");
}

#[tokio::test]
async fn watch_selects_keys_types_and_previous_records() {
    let server = Server::start().await;
    let target = "/v1/watch?key=a&prefix=lease/&start=x&end=z&types=delete,expire&prev&from=2";
    let mut stream = Stream::open(&server, target, &[NDJSON]).await;
    assert_eq!(stream.response.headers()["content-type"], "application/x-ndjson");
    assert_eq!(stream.next().await, ("sync".to_owned(), 1));
    write(&server, ["a", "ab", "lease/1", "y", "z"].map(|key| put(key, "7")).into());
    write(&server, vec![delete("ab"), delete("z")]);
    write(&server, vec![delete("a"), delete("lease/1")]);
    write(&server, vec![delete("y")]);
    let time = "2027-01-15T08:00:02.000Z";
    let prev = |key| json!({"key": key, "value": 7, "json": true, "revision": 2, "create_revision": 2, "version": 1, "time": time});
    for expected in [
        json!({"type": "delete", "key": "a", "revision": 4, "prev": prev("a"), "more": true}),
        json!({"type": "expire", "key": "lease/1", "revision": 4, "prev": prev("lease/1")}),
        json!({"type": "delete", "key": "y", "revision": 5, "prev": prev("y")}),
    ] {
        assert_eq!(stream.line().await.unwrap(), expected);
    }
    // The key did not exist before revision 2. Revision 4 has a previous record that is no longer stored.
    server.fake.state().store.compact(Revision(1));
    let mut stream = Stream::open(&server, "/v1/watch?key=a&prev&from=2", &[NDJSON]).await;
    assert_eq!(stream.next().await, ("sync".to_owned(), 1));
    assert_eq!(stream.line().await.unwrap()["prev"], Json::Null);
}

#[tokio::test]
async fn initial_sends_existing_keys_before_sync() {
    let server = Server::start().await;
    let key = |number: usize| format!("a/{number:03}");
    write(&server, (0..200).map(|number| put(&key(number), "1")).collect());
    write(&server, vec![put("b", "1"), put("c", "1")]);
    let target = "/v1/watch?prefix=a/&key=a/007&key=b&initial";
    let mut stream = Stream::open(&server, target, &[NDJSON]).await;
    let mut existing = Vec::new();
    loop {
        let line = stream.line().await.unwrap();
        if line["type"] == "sync" {
            assert_eq!(line["revision"], 3);
            break;
        }
        assert_eq!((&line["type"], &line["more"]), (&json!("put"), &json!(true)));
        existing.push(line["key"].as_str().unwrap().to_owned());
    }
    let expected: Vec<String> = (0..200).map(key).chain(["b".to_owned()]).collect();
    assert_eq!(existing, expected);
    write(&server, vec![delete("b")]);
    assert_eq!(stream.next().await, ("delete".to_owned(), 4));
}

#[tokio::test]
async fn compacted_watch_ends_with_oldest_revision() {
    let server = Server::start().await;
    let mut stream = Stream::open(&server, "/v1/watch?key=a&from=100", &[NDJSON]).await;
    assert_eq!(stream.next().await, ("sync".to_owned(), 99));
    for _ in 0..5 {
        write(&server, vec![put("a", "1")]);
    }
    server.fake.state().store.compact(Revision(100));
    let compacted = stream.line().await.unwrap();
    assert_eq!(
        (&compacted["type"], &compacted["oldest_revision"]),
        (&json!("compacted"), &json!(101))
    );
    assert_eq!(stream.line().await, None);

    server.fake.state().store.compact(Revision(4));
    let rejected = Stream::open(&server, "/v1/watch?key=a&from=4", &[NDJSON]).await;
    assert_eq!(rejected.status(), 410);
    let mut accepted = Stream::open(&server, "/v1/watch?key=a&from=5", &[NDJSON]).await;
    assert_eq!(accepted.next().await, ("sync".to_owned(), 4));
    assert_eq!(accepted.next().await, ("put".to_owned(), 5));
}

#[tokio::test]
async fn shutdown_ends_watch_with_goodbye() {
    let mut server = Server::start().await;
    let mut stream = Stream::open(&server, "/v1/watch?key=a", &[]).await;
    stream.event().await.unwrap();
    write(&server, vec![put("a", "1")]);
    stream.event().await.unwrap();
    server.begin_shutdown();
    let goodbye = stream.event().await.unwrap();
    assert!(goodbye.starts_with("id: 2\nevent: goodbye\n"), "{goodbye}");
    assert_eq!(stream.event().await, None);
    server.ended().await;
}

#[tokio::test]
async fn idle_watch_sends_progress_until_node_has_no_leader() {
    let server = Server::start().await;
    let mut stream = Stream::open(&server, "/v1/watch?key=a&heartbeat=100ms", &[NDJSON]).await;
    assert_eq!(stream.next().await, ("sync".to_owned(), 1));
    write(&server, vec![put("b", "1")]);
    assert_eq!(stream.next().await, ("progress".to_owned(), 2));
    server.fake.state().cluster.leader = None;
    let mut line = stream.line().await.unwrap();
    while line["type"] == "progress" {
        line = stream.line().await.unwrap();
    }
    assert_eq!((&line["type"], &line["code"]), (&json!("goodbye"), &json!("no_leader")));
    assert_eq!(stream.line().await, None);
}

#[tokio::test]
async fn equal_watches_share_encoded_events() {
    let server = Server::start().await;
    let mut streams = Vec::new();
    for _ in 0..20 {
        let mut stream = Stream::open(&server, "/v1/watch?prefix=a&prev", &[NDJSON]).await;
        stream.line().await.unwrap();
        streams.push(stream);
    }
    let before = server.fake.calls();
    write(&server, vec![put("a", "1")]);
    let mut lines = Vec::new();
    for stream in &mut streams {
        lines.push(stream.line().await.unwrap());
    }
    assert_eq!(lines[0]["prev"], Json::Null);
    assert!(lines.iter().all(|line| *line == lines[0]));
    // This test has one thread. The server reads the previous record only when it encodes the event.
    assert_eq!(server.fake.calls(), before + 1);
}

#[tokio::test]
async fn watches_have_their_own_limit() {
    let server = Server::start_with(|config| {
        config.options.connections_max = 1;
        config.options.streams_max = 2;
    })
    .await;
    let mut watch = Stream::open(&server, "/v1/watch", &[]).await;
    watch.event().await.unwrap();
    let calls = server.fake.calls();
    let waiting = Stream::open(&server, "/v1/kv/a?wait=600s", &[]);
    let others = async {
        // The request that waits for a change has read the key, and opened a watch.
        server.wait_for_calls(calls + 2).await;
        let refused = Stream::open(&server, "/v1/watch", &[]).await;
        assert_eq!(refused.status(), 429);
        drop(refused);
        let mut other = server.connect().await;
        assert_eq!(other.request("GET /v1/node HTTP/1.1", b"").await.status(), 200);
    };
    tokio::select! {
        biased;
        _ = waiting => panic!("the key has not changed"),
        () = others => {}
    }
}

#[tokio::test]
async fn read_waits_until_key_changes() {
    let server = Server::start().await;
    write(&server, vec![put("a", "1")]);
    let mut client = server.connect().await;
    // The key has already changed after revision 1.
    let response = client.request("GET /v1/kv/a?wait=600s&after=1 HTTP/1.1", b"").await;
    assert_eq!((response.status(), response.text()), (200, "1"));

    let calls = server.fake.calls();
    let write_later = async {
        // The request has read the key, and opened a watch.
        server.wait_for_calls(calls + 2).await;
        write(&server, vec![put("b", "1")]);
        write(&server, vec![put("a", "2")]);
    };
    let waiting =
        client.request("GET /v1/kv/a?wait=600s&after=2 HTTP/1.1\nremex-timeout-ms: 1000", b"");
    let (response, ()) = tokio::join!(waiting, write_later);
    assert_eq!((response.status(), response.text()), (200, "2"));
    assert_eq!(response.header("etag"), Some("\"4\""));

    // Nothing has changed, so the node responds when the time is over.
    let request = "GET /v1/kv/a?wait=10ms&after=4 HTTP/1.1\nif-none-match: \"4\"";
    assert_eq!(client.request(request, b"").await.status(), 304);
    write(&server, vec![delete("a")]);
    let deleted = client.request("GET /v1/kv/a?wait=600s&after=4 HTTP/1.1", b"").await;
    assert_eq!((deleted.status(), deleted.header("remex-revision")), (404, Some("5")));
    server.fake.state().store.compact(Revision(5));
    let deleted = client.request("GET /v1/kv/a?wait=600s&after=4 HTTP/1.1", b"").await;
    assert_eq!(deleted.status(), 404);
}

#[tokio::test]
async fn large_revision_arrives_in_parts_with_one_id() {
    let server = Server::start().await;
    let mut stream = Stream::open(&server, "/v1/watch", &[]).await;
    stream.event().await.unwrap();
    let value = format!("\"{}\"", "v".repeat(10_000));
    let keys: Vec<Key> = (0..100).map(|number| Key::from(&*format!("k{number:03}"))).collect();
    write(&server, keys.iter().map(|key| put(key.as_text().unwrap(), &value)).collect());
    for key in &keys {
        let event = stream.event().await.unwrap();
        assert!(event.contains(&format!("\"key\":\"{}\"", key.as_text().unwrap())));
        assert_eq!(event.starts_with("id: 2\n"), key == &keys[99]);
    }
}

#[tokio::test]
async fn documented_commands_are_valid_requests() {
    let server = Server::start().await;
    write(&server, vec![put("app/config", "1")]);
    write(&server, vec![put("app/config", "2")]);
    let page = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = std::fs::read_to_string(page.join("../../../docs/reference/http-api.md")).unwrap();
    let commands = page.lines().filter(|line| {
        line.starts_with("$ curl") && (line.contains("/v1/watch") || line.contains("wait="))
    });
    let mut count = 0;
    for command in commands {
        // The arguments in quotes are the URL, and one header after `-H`.
        let quoted: Vec<&str> = command.split('\'').skip(1).step_by(2).collect();
        let target = quoted[0].strip_prefix("localhost:7480").unwrap();
        let headers: Vec<_> = quoted[1..].iter().filter_map(|it| it.split_once(": ")).collect();
        let mut stream = Stream::open(&server, target, &headers).await;
        assert_eq!(stream.status(), 200, "{command}");
        assert!(stream.response.frame().await.unwrap().is_ok(), "{command}");
        count += 1;
    }
    assert_eq!(count, 5, "the page has a command for each kind of request");
}
