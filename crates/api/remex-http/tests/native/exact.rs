//! Tests that a script with an ordinary JSON parser can recover each stored value, and write it again.

#![expect(clippy::unwrap_used, reason = "a test panics at an unexpected result")]

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_model::{Command, Value};
use serde_json::{Value as Json, json};

use crate::client::Client;
use crate::server::Server;
use crate::watch::Stream;

fn values() -> Vec<Value> {
    let texts = ["blue", "\"blue\"", "", "null", "a\r\nb\n", r#"{"base64":"AP8="}"#];
    let documents = [
        "\"blue\"",
        "\"\"",
        "null",
        " null\n",
        "{\r\n  \"a\": 1\r\n}\r\n",
        "[12345678901234567890123,1.50]",
        r#"{"a":1,"a":2}"#,
        r#""\u00fc""#,
        r#"{"base64":"AP8="}"#,
    ];
    let others = texts.map(Value::raw).into_iter().chain([Value::raw(vec![0, 255])]);
    others.chain(documents.map(Value::json)).collect()
}

/// Follows the rule in the reference of the API.
fn recover(entry: &Json) -> Value {
    let text = |json: &Json| json.as_str().map(str::to_owned);
    let value = &entry["value"];
    match (entry["json"].as_bool().unwrap(), text(value)) {
        (true, _) => Value::json(text(&entry["text"]).unwrap_or_else(|| value.to_string())),
        (false, Some(text)) => Value::raw(text),
        (false, None) => Value::raw(STANDARD.decode(text(&value["base64"]).unwrap()).unwrap()),
    }
}

async fn send(client: &mut Client, line: &str, body: &str) -> Json {
    let response = client.request(&format!("{line} HTTP/1.1"), body.as_bytes()).await;
    assert!(matches!(response.status(), 200 | 201), "{line} {body}: {}", response.text());
    response.json()
}

#[tokio::test]
async fn responses_have_stored_bytes_and_type() {
    let server = Server::start().await;
    let client = &mut server.connect().await;
    for value in values() {
        server.fake.apply(Command::put("a".into(), value.clone()));
        for (line, pointer) in [
            ("GET /v1/kv?prefix=a", "/items/0"),
            ("GET /v1/kv?prefix=a&pretty", "/items/0"),
            ("GET /v1/kv/a?meta", ""),
            ("GET /v1/kv/a?meta&wait=1s&after=1", ""),
            ("PUT /v1/kv/a?prev", "/prev"),
        ] {
            let response = send(client, line, "").await;
            assert_eq!(recover(response.pointer(pointer).unwrap()), value, "{line}: {response}");
        }
    }
}

#[tokio::test]
async fn events_have_stored_bytes_and_type() {
    let server = Server::start().await;
    for value in values() {
        for accept in ["application/x-ndjson", "text/event-stream"] {
            server.fake.apply(Command::put("a".into(), value.clone()));
            let target = "/v1/watch?key=a&initial&prev";
            let mut stream = Stream::open(&server, target, &[("accept", accept)]).await;
            let mut next = async || loop {
                let line = stream.until("\n").await.unwrap();
                if let Ok(event) = serde_json::from_str::<Json>(line.trim_start_matches("data: ")) {
                    return event;
                }
            };
            assert_eq!(recover(&next().await), value);
            assert_eq!(next().await["type"], "sync");
            server.fake.apply(Command::put("a".into(), value.clone()));
            let change = next().await;
            assert_eq!([&recover(&change), &recover(&change["prev"])], [&value; 2], "{change}");
        }
    }
}

#[tokio::test]
async fn batch_writes_entry_of_listing_exactly() {
    let server = Server::start().await;
    let client = &mut server.connect().await;
    for value in values() {
        server.fake.apply(Command::put("a".into(), value.clone()));
        let entry = send(client, "GET /v1/kv/a?meta", "").await;
        let field = if entry["text"].is_null() { "value" } else { "text" };
        let batch = json!([{"put": {"key": "b", "json": entry["json"], field: entry[field]}}]);
        send(client, "POST /v1/batch", &batch.to_string()).await;
        let copy = client.request("GET /v1/kv/b HTTP/1.1", b"").await;
        let json = copy.header("content-type") == Some("application/json");
        assert_eq!(Value { bytes: copy.body.into(), json }, value, "{batch}");
    }
}

#[tokio::test]
async fn put_that_contradicts_field_json_is_refused() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    for (fields, code) in [
        (r#""json":true,"text":"blue""#, "invalid_json"),
        (r#""json":true,"base64":"Iv8i""#, "invalid_json"),
        (r#""json":false,"value":1"#, "bad_request"),
        (r#""json":false,"value":["AP8="]"#, "bad_request"),
        (r#""json":false,"value":{"base64":"AP8=","b":1}"#, "bad_request"),
        (r#""json":true,"value":1,"text":"2""#, "bad_request"),
    ] {
        let batch = format!(r#"[{{"put":{{"key":"a",{fields}}}}}]"#);
        let response = client.request("POST /v1/batch HTTP/1.1", batch.as_bytes()).await;
        assert_eq!(response.json()["code"], code, "{fields}");
    }
    assert_eq!(server.fake.calls(), 0);
}
