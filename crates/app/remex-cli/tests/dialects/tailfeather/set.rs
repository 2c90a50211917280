//! Requests that set keys, also with characters that are invalid in URLs.

use remex_testkit::cluster::TEST_TIMEOUT;
use remex_testkit::http::HttpClient;
use serde_json::json;

use super::{DOCUMENT, error, raw, read, set, value};
use crate::dialects::{cluster, limited_cluster, send};

#[test]
fn t1_set_rejects_a_key_or_value_over_the_limit() {
    let cluster = limited_cluster(1);
    let node = cluster.nodes()[0].address();
    let key = "k".repeat(128);
    assert_eq!(set(node, &key, "1").status, 202);
    assert!(
        error(&set(node, &format!("{key}k"), "1"), 400)
            .contains("129 characters, the limit is 128")
    );
    assert!(error(&read(node, &format!("{key}k")), 400).contains("128"));
    // A value can have at most 16 KiB of JSON, including the two quotes of a string.
    assert_eq!(set(node, "v", &"v".repeat(16 * 1024 - 2)).status, 202);
    let text = error(&set(node, "v", &"v".repeat(16 * 1024 - 1)), 400);
    assert!(text.contains("16385 bytes, the limit is 16384"), "{text}");
    assert!(error(&set(node, "", "1"), 400).contains("empty"));
    assert!(error(&set(node, "a%00", "1"), 400).contains("control character"));
}

#[test]
fn t7_unescaped_object_is_stored_as_json() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    let reply = send(node, "GET", DOCUMENT, "");
    assert_eq!((reply.status, reply.text().as_str()), (202, ""));
    let want = json!({"Url": "http://live-test.ravendb.net", "Database": "Sample"});
    assert_eq!(value(node, "ravendb"), want);
    let native = send(node, "GET", "/v1/kv/ravendb", "");
    assert_eq!(native.text(), r#"{"Url":"http://live-test.ravendb.net","Database":"Sample"}"#);
    assert_eq!(native.header("content-type"), Some("application/json"));
    // A browser percent-encodes the spaces and braces in a URL.
    let escaped = DOCUMENT.replace(' ', "%20").replace('{', "%7B").replace('}', "%7D");
    assert_eq!(send(node, "GET", &escaped.replace("ravendb&", "escaped&"), "").status, 202);
    assert_eq!(value(node, "escaped"), want);
}

#[test]
fn t7_unescaped_values_are_stored_completely() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    for (typed, stored) in [
        ("{ a: 1, /* two */ 'b': [1,2,], }", json!({"a": 1, "b": [1, 2]})),
        ("grüße \"von\" <hier> | #1 ^`\\", json!("grüße \"von\" <hier> | #1 ^`\\")),
        ("{'x': 0xFF, 'y': NaN}", json!({"x": 255, "y": "NaN"})),
        ("'2014-11-22T00:00:00'", json!("2014-11-22T00:00:00")),
        ("1+1 100% a%26b=c", json!("1 1 100% a&b=c")),
    ] {
        assert_eq!(set(node, "typed", typed).status, 202, "{typed}");
        assert_eq!(value(node, "typed"), stored, "{typed}");
    }
    // An ampersand ends the value. The rest is an unknown parameter, which is ignored.
    assert_eq!(set(node, "typed", "x&y").status, 202);
    assert_eq!(value(node, "typed"), json!("x"));
}

#[test]
fn t7_unescaped_request_line_can_arrive_in_parts() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    let close = "Connection: close\r\n\r\n";
    let line = format!("GET {DOCUMENT} HTTP/1.1\r\nHost: localhost\r\n");
    let pieces: Vec<String> = format!("{line}{close}").chars().map(String::from).collect();
    let pieces: Vec<&str> = pieces.iter().map(String::as_str).collect();
    assert!(raw(node, &pieces).starts_with("HTTP/1.1 202 Accepted\r\n"));
    assert_eq!(value(node, "ravendb")["Database"], "Sample");
    // Three requests are sent before the first response.
    let answer = raw(node, &[&format!("{line}\r\n{line}\r\n{line}{close}")]);
    assert_eq!(answer.matches("HTTP/1.1 202 Accepted").count(), 3, "{answer}");
    // After a request with a body, an unescaped request line is rejected.
    let post = "POST /tailfeather/key-val/batch HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n[]";
    let answer = raw(node, &[post, &line, close]);
    assert!(answer.starts_with("HTTP/1.1 202 Accepted"), "{answer}");
    assert!(answer.contains("HTTP/1.1 400 Bad Request"), "{answer}");
    let answer = raw(node, &["GET /v1/kv/a b HTTP/1.1\r\nHost: localhost\r\n", close]);
    assert!(answer.starts_with("HTTP/1.1 400 Bad Request"), "{answer}");
    let mut client = HttpClient::new(node, TEST_TIMEOUT);
    for number in 0..5 {
        let target = format!("/tailfeather/key-val/set?key=k&val={{ 'n': {number} }}");
        assert_eq!(client.get(&target).unwrap().status, 202);
        assert_eq!(
            client.get("/tailfeather/key-val/read?key=k").unwrap().json().unwrap()["Value"]["n"],
            number
        );
    }
}

#[test]
fn t8_value_that_is_not_json_is_stored_as_a_string() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    for (val, stored) in [
        ("hello", "\"hello\""),
        ("42", "42"),
        ("true", "true"),
        ("null", "null"),
        ("%22x%22", "\"x\""),
        ("", "\"\""),
        ("12345678901234567890.10", "12345678901234567890.10"),
        ("%7B%20%22b%22:%201,%20%22a%22:%202%20%7D", "{ \"b\": 1, \"a\": 2 }"),
    ] {
        let reply = set(node, "k", val);
        assert_eq!((reply.status, reply.body.len()), (202, 0), "{val}");
        let reply = send(node, "GET", "/v1/kv/k", "");
        assert_eq!(reply.text(), stored);
        assert_eq!(reply.header("content-type"), Some("application/json"));
    }
}

#[test]
fn t9_missing_parameter_has_status_400() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    for target in ["set?key=k", "set?val=1", "set", "read", "del", "cas?key=k&val=1"] {
        let reply = send(node, "GET", &format!("/tailfeather/key-val/{target}"), "");
        assert!(error(&reply, 400).contains("is missing"), "{target}");
    }
    assert_eq!(read(node, "k").status, 404, "nothing was stored");
}
