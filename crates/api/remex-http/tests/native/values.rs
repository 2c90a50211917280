//! Tests that the API returns keys and values unchanged.

use remex_model::{Key, Limits, Service};

use crate::client::Client;
use crate::server::Server;

/// Characters with and without a special meaning in paths, queries and encodings.
const CHARACTERS: [&str; 28] = [
    "a", "Z", "0", "/", "/", ".", ".", "%", "+", " ", "?", "#", "&", "=", ":", "@", "\\", "\"",
    "'", "~", "*", "ü", "ß", "中", "🪶", "\u{301}", "\u{200b}", "\u{ffff}",
];

fn random_key(random: &mut fastrand::Rng) -> String {
    let length = random.usize(1..=128);
    let length = if random.bool() { length } else { length.min(8) };
    let pick = |_| match random.u8(0..10) {
        0 => loop {
            let character = random.char(..);
            if !character.is_control() {
                break character.to_string();
            }
        },
        _ => CHARACTERS[random.usize(..CHARACTERS.len())].to_owned(),
    };
    (0..length).map(pick).collect()
}

/// Percent-encodes all characters that need it, and some others.
fn encode(text: &str, random: &mut fastrand::Rng) -> String {
    let mut out = String::new();
    for byte in text.bytes() {
        let plain = byte.is_ascii_alphanumeric() || b"/.~-_:@!$'()*,;".contains(&byte);
        if plain && random.u8(0..8) != 0 {
            out.push(char::from(byte));
        } else if random.bool() {
            out.push_str(&format!("%{byte:02X}"));
        } else {
            out.push_str(&format!("%{byte:02x}"));
        }
    }
    out
}

#[tokio::test]
async fn key_is_the_same_in_path_query_batch_and_listing() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    for seed in 0..400 {
        let mut random = fastrand::Rng::with_seed(seed);
        let key = random_key(&mut random);
        let mut path = || format!("/v1/kv/{}", encode(&key, &mut random));
        let (write, read, delete) = (path(), path(), path());

        let response = client.request(&format!("PUT {write} HTTP/1.1"), b"1").await;
        assert_eq!(response.status(), 201, "seed {seed}: {key:?} as {write}: {}", response.text());
        assert_eq!(response.json()["key"], key, "seed {seed}");
        let response = client.request(&format!("GET {read}?meta HTTP/1.1"), b"").await;
        assert_eq!(response.json()["key"], key, "seed {seed}: {read}");

        let query = encode(&key, &mut random).replace("%20", "+");
        let response = client.request(&format!("GET /v1/kv?prefix={query} HTTP/1.1"), b"").await;
        assert_eq!(response.json()["items"][0]["key"], key, "seed {seed}: {query}");

        let body = serde_json::json!([{"delete": {"key": key}}, {"put": {"key": key, "value": 2}}]);
        let response = client.request("POST /v1/batch HTTP/1.1", body.to_string().as_bytes()).await;
        assert_eq!(response.json()["results"][0]["delete"]["deleted"], 1, "seed {seed}: {key:?}");

        let response = client.request(&format!("DELETE {delete} HTTP/1.1"), b"").await;
        assert_eq!(response.json()["deleted"], 1, "seed {seed}: {delete}");
    }
}

#[tokio::test]
async fn json_is_returned_byte_for_byte() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    for json in [
        r#"{"replicas": 3, "big": 12345678901234567890}"#,
        "{ \"z\" : 1,\n\t\"a\" : [ 1.000, -0, 1E400, 0.1e-7 ] ,\"z\":2 }\r\n",
        r#""\u00fc \ud83e\udeb6 \/ ü""#,
        " null ",
        "123456789012345678901234567890.5",
        "[]",
    ] {
        put(&mut client, "verbatim", json.as_bytes()).await;
        let response = client.request("GET /v1/kv/verbatim HTTP/1.1", b"").await;
        assert_eq!(response.text(), json);
        assert_eq!(response.header("content-type"), Some("application/json"));
        // When JSON is part of a listing, only the white space around the value is removed.
        let response = client.request("GET /v1/kv?prefix=verbatim HTTP/1.1", b"").await;
        let value = format!("\"value\":{},", json.trim());
        assert!(response.text().contains(&value), "{value} in {}", response.text());
        let response = client.request("GET /v1/kv/verbatim?meta HTTP/1.1", b"").await;
        assert!(response.text().contains(&value), "{value} in {}", response.text());
        // A batch must store the bytes of a JSON value unchanged.
        let batch = format!("[{{\"put\":{{\"key\":\"batched\",\"value\":{json}}}}}]");
        client.request("POST /v1/batch HTTP/1.1", batch.as_bytes()).await;
        let response = client.request("GET /v1/kv/batched HTTP/1.1", b"").await;
        assert_eq!(response.text(), json.trim());
    }
}

#[tokio::test]
async fn any_bytes_are_returned_unchanged() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let limit = server.fake.limits().value_bytes_max;
    for seed in 0..60 {
        let mut random = fastrand::Rng::with_seed(seed);
        let length = [0, 1, random.usize(..200), random.usize(..limit), limit][random.usize(..5)];
        let bytes: Vec<u8> = (0..length).map(|_| random.u8(..)).collect();
        put(&mut client, "any", &bytes).await;
        let response = client.request("GET /v1/kv/any HTTP/1.1", b"").await;
        assert_eq!(response.body, bytes, "seed {seed}");
    }
}

#[tokio::test]
async fn head_returns_headers_of_get() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    put(&mut client, "a/b", b"{\"x\":1}").await;
    for path in [
        "/",
        "/v1/kv/a/b",
        "/v1/kv/a/b?meta&pretty",
        "/v1/kv/none",
        "/v1/kv/",
        "/v1/kv/a?x=1",
        "/v1/kv?prefix=a",
        "/v1/kv?limit=0",
        "/v1/node",
        "/v1/status",
        "/v1/cluster",
        "/version",
        "/livez",
        "/readyz?verbose",
        "/readyz/disk",
        "/readyz/none",
        "/nowhere",
    ] {
        let id = "Request-Id: same";
        let get = client.request(&format!("GET {path} HTTP/1.1\n{id}"), b"").await;
        let head = client.request(&format!("HEAD {path} HTTP/1.1\n{id}"), b"").await;
        assert!(!get.body.is_empty(), "{path}");
        assert_eq!(get.header("content-length"), Some(get.body.len().to_string().as_str()));
        let sorted = |mut headers: Vec<(String, String)>| {
            headers.retain(|(name, _)| name != "date");
            headers.sort();
            headers
        };
        assert_eq!(get.status_line, head.status_line, "{path}");
        assert_eq!(sorted(get.headers), sorted(head.headers), "{path}");
    }
}

#[tokio::test]
async fn pages_have_all_keys_of_one_revision_in_both_orders() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let names: Vec<String> = (0..23).map(|number| format!("p/{number:02}")).collect();
    for name in &names {
        put(&mut client, name, b"x").await;
    }
    for (order, limit) in [("asc", 1), ("asc", 7), ("asc", 23), ("desc", 5), ("desc", 100)] {
        let head = format!("GET /v1/kv?prefix=p/&order={order}&limit={limit} HTTP/1.1");
        let mut page = client.request(&head, b"").await;
        let revision = page.json()["revision"].clone();
        let mut found = Vec::new();
        loop {
            // Later pages have the revision of the first page, so they do not contain this write.
            put(&mut client, "p/zz", b"later").await;
            let body = page.json();
            assert_eq!(body["revision"], revision);
            assert_eq!(body["count"], names.len());
            for item in body["items"].as_array().unwrap() {
                found.push(item["key"].as_str().unwrap().to_owned());
            }
            let Some(next) = body["next"].as_str() else { break };
            let link = page.header("link").unwrap();
            assert_eq!(link, format!("</v1/kv?cursor={next}&limit={limit}>; rel=\"next\""));
            let path = link.split(['<', '>']).nth(1).unwrap();
            page = client.request(&format!("GET {path} HTTP/1.1"), b"").await;
        }
        assert_eq!(page.header("link"), None);
        if order == "desc" {
            found.reverse();
        }
        assert_eq!(found, names, "{order} by {limit}");
        client.request("DELETE /v1/kv/p/zz HTTP/1.1", b"").await;
    }
}

#[tokio::test]
async fn request_can_have_key_of_maximum_length() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let key = "🪶".repeat(Limits::KEY_CHARS_CEILING);
    let path = "%F0%9F%AA%B6".repeat(Limits::KEY_CHARS_CEILING);
    let response = client.request(&format!("GET /v1/kv/{path} HTTP/1.1"), b"").await;
    // The fake store has a limit of 128 characters. Its error shows that it received the key.
    assert_eq!(response.json()["code"], "key_too_long");
    assert!(Key::from(key.as_str()).chars() == Limits::KEY_CHARS_CEILING);
    assert!(response.json()["detail"].as_str().unwrap().contains("4096 characters"));
}

async fn put(client: &mut Client, key: &str, value: &[u8]) {
    let response = client.request(&format!("PUT /v1/kv/{key} HTTP/1.1"), value).await;
    assert!(matches!(response.status(), 200 | 201), "{response:?}");
}

#[tokio::test]
async fn store_gets_request_id_of_response() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    for head in [
        "PUT /v1/kv/a HTTP/1.1",
        "GET /v1/kv/a HTTP/1.1",
        "GET /v1/kv HTTP/1.1",
        "DELETE /v1/kv?prefix=a HTTP/1.1",
        "GET /v1/snapshot HTTP/1.1",
        "POST /v1/cluster/members/n2/demote HTTP/1.1",
        "GET /v1/kv/a HTTP/1.1\nRequest-Id: from-client",
    ] {
        let response = client.request(head, if head.starts_with("PUT") { b"1" } else { b"" }).await;
        let id = response.header("request-id").expect("every response has a request id");
        assert_eq!(server.fake.state().request_id, id, "{head}");
    }
    assert_eq!(server.fake.state().request_id, "from-client");
}
