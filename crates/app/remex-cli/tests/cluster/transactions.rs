//! Transactions through the HTTP API and the command line of a cluster.

use std::path::Path;

use remex_testkit::cluster::{Cluster, Node};
use remex_testkit::wait;
use serde_json::{Value, json};

use crate::cluster::{expect_success, get, put, run_on, start, text_at, wait_for_settings};

fn send(node: &Node, headers: &[(&str, &str)], body: &str) -> (u16, Value) {
    let reply = node.client().request("POST", "/v1/txn", headers, body.as_bytes()).unwrap();
    (reply.status, reply.json().unwrap())
}

/// Executes a transaction that must be valid.
fn execute(node: &Node, transaction: &Value) -> Value {
    let (status, response) = send(node, &[], &transaction.to_string());
    assert_eq!(status, 200, "{response}");
    response
}

fn revision(node: &Node) -> u64 {
    node.get("/v1/status").unwrap().json().unwrap()["revision"].as_u64().unwrap()
}

/// Returns a follower and another node.
fn two_nodes(cluster: &Cluster) -> (&Node, &Node) {
    let leader = cluster.wait_leader().unwrap();
    let nodes = cluster.nodes();
    (&nodes[(leader + 1) % nodes.len()], &nodes[(leader + 2) % nodes.len()])
}

#[test]
fn transaction_through_follower_applies_one_branch_at_one_revision() {
    let cluster = start(3);
    let (follower, other) = two_nodes(&cluster);
    let take = json!({
        "if": [{"key": "lock", "exists": false}],
        "then": [
            {"put": {"key": "lock", "value": "n1"}},
            {"put": {"key": "count", "value": 1}},
            {"get": {"prefix": ""}},
        ],
        "else": [{"get": {"key": "lock"}}, {"get": {"key": "missing"}}],
    });
    let first = execute(follower, &take);
    let revision = &first["revision"];
    assert_eq!(first["succeeded"], true);
    assert_eq!(first["results"][0], json!({"put": {"create_revision": revision, "version": 1}}));
    let items = first["results"][2]["get"]["items"].as_array().unwrap();
    assert_eq!(items.len(), 2, "a read returns the earlier writes of its transaction: {first}");
    assert!(items.iter().all(|item| item["revision"] == *revision), "{first}");

    let second = execute(other, &take);
    assert_eq!((&second["succeeded"], &second["revision"]), (&json!(false), revision));
    assert_eq!(second["results"][0]["get"]["items"][0]["value"], "n1");
    assert_eq!(second["results"][1], json!({"get": {"items": [], "more": false}}));
}

#[test]
fn transaction_without_writes_needs_no_log_entry_and_returns_acknowledged_writes() {
    let cluster = start(3);
    let (follower, other) = two_nodes(&cluster);
    // The leader appends entries for the first settings. A new leader also appends one, but in another term.
    wait_for_settings(other);
    let term_and_last_index = || {
        let status = cluster.nodes()[cluster.wait_leader().unwrap()].get("/v1/status").unwrap();
        let status = status.json().unwrap();
        (status["term"].as_u64().unwrap(), status["log"]["last_index"].as_u64().unwrap())
    };
    put(other, "a", "0");
    let read = json!({
        "if": [{"key": "a", "exists": true}],
        "then": [{"txn": {"if": [{"key": "a", "value": 0}], "then": [{"get": {"key": "a"}}]}}],
    });
    wait::until("two requests in one term", || {
        let before = term_and_last_index();
        let response = execute(follower, &read);
        assert_eq!(response["results"][0]["txn"]["results"][0]["get"]["items"][0]["value"], 0);
        assert_eq!(execute(follower, &json!({}))["results"], json!([]));
        let after = term_and_last_index();
        assert!(after.0 != before.0 || after.1 == before.1, "{before:?}, {after:?}");
        after.0 == before.0
    });
    for number in 1..50 {
        put(other, "a", &number.to_string());
        let read = json!({"if": [{"key": "a", "value": number}]});
        assert_eq!(execute(follower, &read)["succeeded"], true, "stale read of {number}");
    }
}

#[test]
fn transaction_with_idempotency_key_is_applied_once() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let body = r#"{"then":[{"put":{"key":"a","value":1}},{"get":{"key":"a"}}]}"#;
    let headers = [("Idempotency-Key", "k1")];
    let (_, first) = send(node, &headers, body);
    let reply = node.client().request("POST", "/v1/txn", &headers, body.as_bytes()).unwrap();
    assert_eq!(reply.header("idempotency-replayed"), Some("true"));
    let second = reply.json().unwrap();
    assert_eq!(
        (&second["revision"], &second["results"][0]),
        (&first["revision"], &first["results"][0])
    );
    // The response that is stored for an idempotency key omits the values that were read.
    // So the `get` of the retried transaction returns no items.
    assert_eq!(second["results"][1], json!({"get": {"items": [], "more": true}}));
    let (status, response) = send(node, &headers, r#"{"then":[{"delete":{"key":"a"}}]}"#);
    assert_eq!((status, &response["code"]), (409, &json!("conflict")));
    assert_eq!(get(node, "a"), "1");
}

#[test]
fn conditions_compare_values_as_the_api_shows_them() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, "text", "on");
    put(node, "string", "\"on\"");
    put(node, "object", r#"{"size": 3, "tags": ["x"]}"#);
    put(node, "big", "12345678901234567890");
    for (condition, expected) in [
        (r#"{"key":"text","value":"on"}"#, true),
        (r#"{"key":"string","value":"on"}"#, true),
        (r#"{"key":"text","text":"on"}"#, true),
        (r#"{"key":"string","text":"on"}"#, false),
        (r#"{"key":"text","base64":"b24="}"#, true),
        (r#"{"key":"text","value":"off","op":"!="}"#, true),
        (r#"{"key":"missing","value":"off","op":"!="}"#, false),
        (r#"{"key":"object","value":{"tags":["x"],"size":3.0}}"#, true),
        (r#"{"key":"object","path":"/size","op":">","to":2}"#, true),
        (r#"{"key":"object","path":"/tags/0","to":"x"}"#, true),
        (r#"{"key":"object","path":"/none","op":"!=","to":1}"#, false),
        (r#"{"key":"big","value":12345678901234567890}"#, true),
        (r#"{"key":"big","value":12345678901234567891}"#, false),
        (r#"{"key":"text","version":1}"#, true),
        (r#"{"key":"text","create_revision":2}"#, true),
        (r#"{"key":"text","revision":2,"op":">"}"#, false),
        (r#"{"key":"text","lease":"0"}"#, true),
        (r#"{"prefix":"","exists":true}"#, true),
        (r#"{"prefix":"none/","exists":false}"#, true),
        (r#"{"start":"s","end":"t","exists":false}"#, false),
    ] {
        let (status, response) = send(node, &[], &format!(r#"{{"if":[{condition}]}}"#));
        assert_eq!((status, &response["succeeded"]), (200, &json!(expected)), "{condition}");
    }
}

#[test]
fn impossible_or_invalid_transaction_writes_nothing() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let before = revision(node);
    let puts = |count| -> Vec<Value> {
        (0..count).map(|n| json!({"put": {"key": format!("k{n}"), "value": n}})).collect()
    };
    let with_unknown_lease =
        [puts(2), vec![json!({"put": {"key": "l", "value": 1, "lease": "7"}})]].concat();
    let twice = [puts(2), vec![json!({"txn": {"else": puts(1)}})]].concat();
    for (then, status, code, detail) in [
        (with_unknown_lease, 404, "lease_not_found", "does not exist"),
        (twice, 400, "bad_request", "`k0` more than once"),
        (puts(129), 413, "request_too_large", "129 operations, the limit is 128"),
    ] {
        let (found, response) = send(node, &[], &json!({"then": then}).to_string());
        assert_eq!((found, &response["code"]), (status, &json!(code)), "{response}");
        assert!(response["detail"].as_str().unwrap().contains(detail), "{response}");
        assert_eq!(response["outcome"], "not_applied");
    }
    assert_eq!(revision(node), before);
    execute(node, &json!({"then": puts(128)}));
    assert_eq!(revision(node), before + 1);
}

#[test]
fn command_line_executes_transaction_in_lines_or_json() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let file = cluster.directory().join("take-lock.txt");
    std::fs::write(
        &file,
        "if lock absent\nthen\n  put lock me\n  put app/size 3\nelse\n  get lock\n  ls app/\n",
    )
    .unwrap();
    let file = file.to_str().unwrap();
    assert_eq!(expect_success(run_on(node, &["txn", file])), "");
    let taken = run_on(node, &["txn", file]);
    assert_eq!((taken.code, taken.stdout.as_str()), (Some(4), "me\n3\n"), "{taken:?}");
    assert!(taken.stderr.starts_with("a condition does not hold; revision "), "{taken:?}");
    let objects = run_on(node, &["txn", file, "-o", "ndjson"]).stdout;
    assert!(objects.starts_with(r#"{"key":"lock","value":"me","#), "{objects}");
    std::fs::write(file, r#"{"then":[{"get":{"key":"lock"}}]}"#).unwrap();
    let response = expect_success(run_on(node, &["txn", file, "-o", "json"]));
    let response: Value = serde_json::from_str(&response).unwrap();
    assert_eq!(response["results"][0]["get"]["items"][0]["value"], "me");
}

#[test]
fn example_in_http_reference_works_as_printed() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/http-api.md");
    let page = std::fs::read_to_string(page).unwrap();
    let mut lines =
        page.lines().skip_while(|line| !line.starts_with("$ curl localhost:7480/v1/txn"));
    let command = lines.next().expect("the page has an example of a transaction");
    let body = command.split('\'').nth(1).unwrap();
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    // The first example of the page has already written a key.
    put(node, "app/config", "{}");
    let reply = node.client().request("POST", "/v1/txn", &[], body.as_bytes()).unwrap();
    assert_eq!(reply.text().trim_end(), lines.next().unwrap());
    assert_eq!(text_at(&node.get("/v1/kv/lock?meta").unwrap(), "/value"), "me");
}
