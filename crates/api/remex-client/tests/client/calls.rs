//! Requests, retries, and the handling of responses.

use std::time::Duration;

use http::Method;
use remex_client::{
    Batch, Call, Client, Code, Consistency, Delete, DeletePrefix, Endpoint, Field, Get, Key, Keys,
    List, OperationResult, Operations, Options, Outcome, Put, Relation, Transaction,
};
use remex_testkit::script::{Script, Step, header};
use remex_testkit::wait::TEST_TIMEOUT;

use crate::{client, unused_address};

const WRITTEN: &str = r#"{"key":"a","revision":7,"create_revision":3,"version":2}"#;
const NO_LEADER: &str = r#"{"code":"no_leader","status":503,"detail":"n1 knows no leader",
    "hint":"Run: remex status","outcome":"not_applied","retryable":true,"request_id":"9f"}"#;
const TIMED_OUT: &str = r#"{"code":"timeout","detail":"late","outcome":"unknown"}"#;

#[tokio::test]
async fn put_sends_conditions_and_parses_response() {
    let script =
        Script::start(vec![Step::Reply("200 OK", WRITTEN), Step::Reply("201 Created", WRITTEN)]);
    let client = client(&script.address, 0);
    let put = Put {
        if_revision: Some(6),
        content_type: Some("text/plain".to_owned()),
        idempotency_key: Some("k1".to_owned()),
        ..Put::default()
    };
    let result = client.put("a/b c", "v1", &put).await.unwrap();
    assert_eq!((result.revision, result.create_revision, result.version), (7, 3, 2));
    client.put("a", "v2", &Put { if_absent: true, ..Put::default() }).await.unwrap();

    let seen = script.seen().await;
    assert!(seen[0].head.starts_with("PUT /v1/kv/-?name=a/b%20c HTTP/1.1\r\n"), "{}", seen[0].head);
    assert_eq!(header(&seen[0].head, "if-match"), Some("\"6\""));
    assert_eq!(header(&seen[0].head, "content-type"), Some("text/plain"));
    assert_eq!(header(&seen[0].head, "idempotency-key"), Some("k1"));
    assert_eq!(seen[0].body, "v1");
    assert_eq!(header(&seen[1].head, "if-none-match"), Some("*"));
    assert_eq!(header(&seen[1].head, "if-match"), None);
}

#[tokio::test]
async fn get_reads_metadata_from_headers() {
    let script = Script::start(vec![
        Step::Reply(
            "200 OK\r\netag: \"7\"\r\nremex-create-revision: 3\r\nremex-version: 2\r\n\
             content-type: application/json",
            "{ \"n\": 1.0 }",
        ),
        Step::Reply("404 Not Found", r#"{"code":"key_not_found","detail":"no key a"}"#),
        Step::Reply("404 Not Found", "<html>"),
    ]);
    let client = client(&script.address, 0);
    let get = Get {
        consistency: Consistency::Stale,
        min_revision: Some(8),
        revision: Some(9),
        meta: true,
    };
    let entry = client.get_with("a", &get).await.unwrap().unwrap();
    assert_eq!(&entry.value[..], b"{ \"n\": 1.0 }");
    assert_eq!((entry.revision, entry.create_revision, entry.version), (7, 3, 2));
    assert!(entry.is_json());
    assert_eq!(client.get("a").await.unwrap(), None);
    // A proxy or another program also returns 404, which says nothing about the key.
    assert_eq!(client.get("a").await.unwrap_err().code, Code::BAD_RESPONSE);
    let first = &script.seen().await[0].head;
    assert!(first.starts_with("GET /v1/kv/a?consistency=stale&min_revision=8&rev=9 "), "{first}");
}

#[tokio::test]
async fn client_reconnects_after_server_closes_connection() {
    let script = Script::start(vec![
        Step::Reply("200 OK", WRITTEN),
        Step::ReplyAndClose("200 OK", WRITTEN),
        Step::Reply("200 OK", WRITTEN),
    ]);
    let client = client(&script.address, 0);
    for _ in 0..3 {
        client.put("a", "1", &Put::default()).await.unwrap();
    }
    assert_eq!(script.seen().await.len(), 3);
}

#[tokio::test]
async fn client_prefers_endpoint_that_responded() {
    let script = Script::start(vec![Step::Reply("200 OK", WRITTEN)]);
    let client = client(&format!("{},{}", unused_address(), script.address), 0);
    client.put("a", "1", &Put::default()).await.unwrap();
    let first = client.endpoints().next().unwrap().to_string();
    assert_eq!(first, format!("http://{}", script.address));
    assert_eq!(script.seen().await.len(), 1);
}

#[tokio::test]
async fn write_without_reachable_endpoint_is_not_applied() {
    let error = client(&unused_address(), 1).put("a", "1", &Put::default()).await.unwrap_err();
    assert_eq!(error.code, Code::UNREACHABLE);
    assert_eq!(error.outcome, Outcome::NotApplied);
    assert_eq!(error.status, None);
}

#[tokio::test]
async fn client_retries_write_that_was_not_applied() {
    let script = Script::start(vec![
        Step::Reply("503 Service Unavailable\r\nretry-after: 0", NO_LEADER),
        Step::Reply("200 OK", WRITTEN),
    ]);
    let result = client(&script.address, 1).put("a", "1", &Put::default()).await.unwrap();
    assert_eq!(result.revision, 7);
    assert_eq!(script.seen().await.len(), 2);
}

#[tokio::test]
async fn client_tries_next_endpoint_after_503_but_not_after_429() {
    let busy = Script::start(vec![
        Step::Reply("503 Service Unavailable", NO_LEADER),
        Step::Reply("429 Too Many", r#"{"code":"overloaded","outcome":"not_applied"}"#),
    ]);
    let good = Script::start(vec![Step::Reply("200 OK", WRITTEN)]);
    let endpoints = format!("{},{}", busy.address, good.address);
    client(&endpoints, 0).put("a", "1", &Put::default()).await.unwrap();
    let error = client(&endpoints, 0).put("a", "1", &Put::default()).await.unwrap_err();
    assert_eq!(error.code, "overloaded");
    assert_eq!(busy.seen().await.len(), 2);
    assert_eq!(good.seen().await.len(), 1);
}

#[tokio::test]
async fn client_does_not_retry_write_with_unknown_outcome() {
    let steps: [fn() -> Step; 4] = [
        || Step::Hang,
        || Step::Reply("503 Service Unavailable", "<html>a proxy</html>"),
        || Step::Reply("504 Gateway Timeout", TIMED_OUT),
        || Step::Reply("503 Service Unavailable", r#"{"code":"draining","outcome":"unknown"}"#),
    ];
    for step in steps {
        let script = Script::start(vec![step()]);
        // The client adds no idempotency key to this write.
        let call = Call::write(Method::POST, "/v1/anything").body("1");
        let error = client(&script.address, 5).send(&call).await.unwrap_err();
        assert_eq!(error.outcome, Outcome::Unknown, "{error}");
        assert_eq!(script.seen().await.len(), 1);
    }
}

#[tokio::test]
async fn client_retries_write_with_its_idempotency_key() {
    let script = Script::start(vec![Step::Hang, Step::Reply("200 OK", WRITTEN)]);
    let put = Put { idempotency_key: Some("once".to_owned()), ..Put::default() };
    client(&script.address, 1).put("a", "1", &put).await.unwrap();
    let seen = script.seen().await;
    assert_eq!(seen.len(), 2);
    assert!(seen.iter().all(|request| header(&request.head, "idempotency-key") == Some("once")));
}

#[tokio::test]
async fn client_adds_one_idempotency_key_to_all_attempts_of_a_write() {
    let fresh = || vec![Step::Hang, Step::Reply("504 Gateway Timeout", TIMED_OUT)];
    let writes = [
        Put::default().call("a", "1").unwrap(),
        Delete::default().call("a").unwrap(),
        DeletePrefix::default().call("a"),
        Batch::new().put("a", 1).call(),
    ];
    let mut keys = Vec::new();
    for call in writes {
        let mut steps = fresh();
        steps.push(Step::Reply("200 OK", WRITTEN));
        let script = Script::start(steps);
        client(&script.address, 2).send(&call).await.unwrap();
        let seen = script.seen().await;
        let sent: Vec<_> = seen
            .iter()
            .map(|request| header(&request.head, "idempotency-key").unwrap().to_owned())
            .collect();
        assert_eq!(sent, vec![sent[0].clone(); 3]);
        keys.push(sent[0].clone());
    }
    // Sending the same call again is another write.
    let script =
        Script::start(vec![Step::Reply("200 OK", WRITTEN), Step::Reply("200 OK", WRITTEN)]);
    let (client, call) = (client(&script.address, 1), Put::default().call("a", "1").unwrap());
    client.send(&call).await.unwrap();
    client.send(&call).await.unwrap();
    let seen = script.seen().await;
    keys.extend(
        seen.iter().map(|request| header(&request.head, "idempotency-key").unwrap().to_owned()),
    );
    keys.sort();
    keys.dedup();
    assert_eq!(keys.len(), 6, "{keys:?}");
}

#[tokio::test]
async fn write_without_retries_has_no_idempotency_key() {
    let script = Script::start(vec![Step::Reply("200 OK", WRITTEN)]);
    client(&script.address, 0).put("a", "1", &Put::default()).await.unwrap();
    assert_eq!(header(&script.seen().await[0].head, "idempotency-key"), None);
}

#[tokio::test]
async fn client_tries_next_endpoint_if_one_does_not_respond() {
    let hung = Script::start(vec![Step::Silence]);
    let good = Script::start(vec![Step::Reply("200 OK", WRITTEN)]);
    let list = Endpoint::parse_list(&format!("{},{}", hung.address, good.address)).unwrap();
    let client =
        Client::new(list, Options { retries: 0, sessions: false, ..Options::default() }).unwrap();
    client.put("a", "1", &Put::default()).await.unwrap();
    drop(client);
    let (hung, good) = (hung.seen().await, good.seen().await);
    let key = |request: &remex_testkit::script::ReceivedRequest| {
        header(&request.head, "idempotency-key").map(str::to_owned)
    };
    assert_eq!(key(&hung[0]), key(&good[0]));
}

#[tokio::test]
async fn outcome_stays_unknown_after_later_error_response() {
    let script = Script::start(vec![
        Step::Hang,
        Step::Reply("503 Service Unavailable\r\nretry-after: 0", NO_LEADER),
    ]);
    let put = Put { idempotency_key: Some("once".to_owned()), ..Put::default() };
    let error = client(&script.address, 1).put("a", "1", &put).await.unwrap_err();
    assert_eq!(error.code, "no_leader");
    assert_eq!(error.outcome, Outcome::Unknown);
    assert_eq!(script.seen().await.len(), 2);
}

#[tokio::test]
async fn client_retries_read_after_transient_errors() {
    let script = Script::start(vec![
        Step::Hang,
        Step::Reply("503 Service Unavailable", NO_LEADER),
        Step::Reply("404 Not Found", r#"{"code":"key_not_found"}"#),
    ]);
    assert_eq!(client(&script.address, 2).get("a").await.unwrap(), None);
    assert_eq!(script.seen().await.len(), 3);
}

#[tokio::test]
async fn client_does_not_retry_failed_condition() {
    let script = Script::start(vec![Step::Reply(
        "412 Precondition Failed\r\netag: \"41\"",
        r#"{"code":"revision_mismatch","detail":"at 41","outcome":"not_applied"}"#,
    )]);
    let put = Put { if_revision: Some(40), ..Put::default() };
    let error = client(&script.address, 5).put("a", "1", &put).await.unwrap_err();
    assert!(error.is_condition_failed());
    assert_eq!(error.code, "revision_mismatch");
    assert_eq!(error.problem.current_revision, Some(41));
    assert_eq!(script.seen().await.len(), 1);
}

#[tokio::test]
async fn error_has_fields_of_error_response() {
    let script = Script::start(vec![Step::Reply("503 Unavailable\r\nretry-after: 2", NO_LEADER)]);
    let error = client(&script.address, 0).get("a").await.unwrap_err();
    assert_eq!(error.status, Some(503));
    let problem = &error.problem;
    assert_eq!(problem.detail, "n1 knows no leader");
    assert_eq!(problem.hint.as_deref(), Some("Run: remex status"));
    assert_eq!(problem.retry_after_s, Some(2));
    assert_eq!(problem.request_id.as_deref(), Some("9f"));
    assert_eq!(problem.endpoint, format!("http://{}", script.address));
    assert!(problem.retryable);
    script.seen().await;
}

#[tokio::test]
async fn timeout_leaves_outcome_of_write_unknown() {
    for (write, outcome) in [(true, Outcome::Unknown), (false, Outcome::NotApplied)] {
        let script = Script::start(vec![Step::Silence]);
        let options =
            Options { timeout: Duration::from_millis(50), sessions: false, ..Options::default() };
        let list = Endpoint::parse_list(&script.address).unwrap();
        let client = Client::new(list, options).unwrap();
        let error = if write {
            client.put("a", "1", &Put::default()).await.unwrap_err()
        } else {
            client.get("a").await.unwrap_err()
        };
        assert_eq!(error.code, Code::TIMEOUT);
        assert_eq!(error.outcome, outcome);
        drop(client);
        assert_eq!(script.seen().await.len(), 1);
    }
}

#[tokio::test]
async fn pages_follow_cursor_to_last_page() {
    let script = Script::start(vec![
        Step::Reply(
            "200 OK",
            r#"{"revision":9,"items":[{"key":"a","value":12345678901234567890.10,"revision":2}],
                "next":"c 1"}"#,
        ),
        Step::Reply(
            "200 OK",
            r#"{"revision":9,"items":[{"key":{"base64":"/w=="},"revision":3}],
                "next":null}"#,
        ),
    ]);
    let mut pages =
        client(&script.address, 0).pages("p/", List { limit: Some(1), ..List::default() });
    let first = pages.next().await.unwrap().unwrap();
    assert_eq!(first.items[0].value.as_ref().unwrap().get(), "12345678901234567890.10");
    let second = pages.next().await.unwrap().unwrap();
    assert_eq!(first.items[0].key, Key::Text("a".to_owned()));
    assert_eq!(second.items[0].key, Key::Bytes { base64: "/w==".to_owned() });
    assert_eq!(second.items[0].revision, 3);
    assert!(pages.next().await.unwrap().is_none());
    let seen = script.seen().await;
    assert!(seen[0].head.starts_with("GET /v1/kv?prefix=p%2F&limit=1 "), "{}", seen[0].head);
    assert!(seen[1].head.contains("&limit=1&cursor=c%201 "), "{}", seen[1].head);
}

#[tokio::test]
async fn delete_and_batch_send_expected_requests() {
    let script = Script::start(vec![
        Step::Reply("200 OK", r#"{"deleted":1,"revision":5}"#),
        Step::Reply("200 OK", r#"{"deleted":3,"revision":5}"#),
        Step::Reply("200 OK", r#"{"deleted":3,"revision":6}"#),
        Step::Reply("200 OK", r#"{"revision":7,"results":[]}"#),
    ]);
    let client = client(&script.address, 0);
    let delete = Delete { if_revision: Some(4), idempotency_key: Some("d".to_owned()) };
    assert_eq!(client.delete("a", &delete).await.unwrap().deleted, 1);
    let dry_run = DeletePrefix { dry_run: true, ..DeletePrefix::default() };
    let counted = client.delete_prefix("p/", &dry_run).await.unwrap();
    assert_eq!(counted.deleted, 3);
    let all = DeletePrefix { all: true, ..DeletePrefix::default() };
    client.delete_prefix("", &all).await.unwrap();
    let batch = Batch::new().put("a", 1).put_text("c", "2").delete("b").idempotency_key("k");
    assert_eq!(client.batch(&batch).await.unwrap().revision, 7);

    let seen = script.seen().await;
    assert_eq!(header(&seen[0].head, "if-match"), Some("\"4\""));
    assert_eq!(header(&seen[0].head, "idempotency-key"), Some("d"));
    assert!(seen[1].head.starts_with("DELETE /v1/kv?prefix=p%2F&dry_run=true "));
    assert!(seen[2].head.starts_with("DELETE /v1/kv?prefix=&all=true "));
    assert!(seen[3].head.starts_with("POST /v1/batch "));
    assert_eq!(
        seen[3].body,
        r#"[{"put":{"key":"a","value":1}},{"put":{"key":"c","text":"2"}},{"delete":{"key":"b"}}]"#
    );
}

#[tokio::test]
async fn transaction_is_sent_as_json_and_returns_typed_results() {
    let script = Script::start(vec![
        Step::Reply(
            "200 OK",
            r#"{"succeeded":false,"revision":7,"results":[
                {"get":{"items":[{"key":"a","value":1.50,"revision":4,"version":2}],"more":false}},
                {"delete":{"deleted":2}},
                {"txn":{"succeeded":true,"results":[{"put":{"create_revision":7,"version":1}}]}}]}"#,
        ),
        Step::Reply("200 OK", r#"{"succeeded":true,"revision":7,"results":[]}"#),
    ]);
    let client = client(&script.address, 1);
    let inner = Transaction::new().if_exists(Keys::Prefix("p/".to_owned()));
    let transaction = Transaction::new()
        .if_revision("a", 4)
        .compare("b", Relation::Greater, Field::Part { path: "/n".to_owned(), value: 3.into() })
        .then(Operations::new().put("a", 1).put_text("b", "2").transaction(&inner))
        .otherwise(Operations::new().get("a").delete_prefix("p/"));
    let result = client.transaction(&transaction).await.unwrap();
    assert!(!result.succeeded);
    assert_eq!(result.results[0].items()[0].value.as_ref().unwrap().get(), "1.50");
    assert!(matches!(result.results[1], OperationResult::Delete { deleted: 2 }));
    assert!(
        matches!(&result.results[2], OperationResult::Txn { results, .. } if results.len() == 1)
    );
    let read = Transaction::new().then(Operations::new().list("p/"));
    client.transaction(&read).await.unwrap();

    let seen = script.seen().await;
    assert!(seen[0].head.starts_with("POST /v1/txn "), "{}", seen[0].head);
    assert!(header(&seen[0].head, "idempotency-key").is_some());
    assert_eq!(
        seen[0].body,
        r#"{"if":[{"key":"a","op":"=","revision":4},{"key":"b","op":">","path":"/n","to":3}],"then":[{"put":{"key":"a","value":1}},{"put":{"key":"b","text":"2"}},{"txn":{"if":[{"op":"!=","prefix":"p/","version":0}],"then":[],"else":[]}}],"else":[{"get":{"key":"a"}},{"delete":{"prefix":"p/"}}]}"#
    );
    assert_eq!(header(&seen[1].head, "idempotency-key"), None, "a read needs no key");
    let parsed: Transaction = serde_json::from_str(&seen[0].body).unwrap();
    assert_eq!(serde_json::to_string(&parsed).unwrap(), seen[0].body);
}

#[tokio::test]
async fn client_skips_endpoint_of_another_program() {
    let other_program = Script::start(vec![Step::ReplyAndClose("404 Not Found", "<html>")]);
    let node = Script::start(vec![Step::Reply("200 OK", WRITTEN)]);
    let client = client(&format!("{},{}", other_program.address, node.address), 0);
    assert_eq!(client.put("a", "1", &Put::default()).await.unwrap().revision, 7);
    assert_eq!((other_program.seen().await.len(), node.seen().await.len()), (1, 1));
}

#[tokio::test]
async fn error_response_of_a_node_is_preferred_to_connection_errors() {
    // No endpoint responds in the second round.
    let node = Script::start(vec![Step::ReplyAndClose("503 Service Unavailable", NO_LEADER)]);
    let endpoints = format!("{},{},{}", unused_address(), node.address, unused_address());
    let error = client(&endpoints, 1).get("a").await.unwrap_err();
    assert_eq!((error.code.as_str(), &*error.problem.detail), ("no_leader", "n1 knows no leader"));
    node.seen().await;

    let (one, other) = (unused_address(), unused_address());
    let error = client(&format!("{one},{other}"), 0).get("a").await.unwrap_err();
    let detail = &error.problem.detail;
    assert!(detail.contains(&one) && detail.contains(&other), "{detail}");
}

#[tokio::test]
async fn node_gets_shorter_timeout_than_client() {
    let node = Script::start(vec![Step::Reply("200 OK", "1")]);
    client(&node.address, 0).send(&Call::read("/")).await.unwrap();
    let seen = node.seen().await;
    let timeout_ms: u128 = header(&seen[0].head, "remex-timeout-ms").unwrap().parse().unwrap();
    assert!(timeout_ms < TEST_TIMEOUT.as_millis(), "{timeout_ms}");
}
