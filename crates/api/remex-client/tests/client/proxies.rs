//! Responses of proxies, and connections that die silently.

use std::io::{BufReader, Write};
use std::net::TcpListener;
use std::time::Duration;

use remex_client::{Call, Lock, Method, Outcome, Put, Watch};
use remex_testkit::script::{Script, Step, header, read_request};
use remex_testkit::wait::TEST_TIMEOUT;

use crate::client;

const FAILURES: [Step; 8] = [
    Step::Reply("502 Bad Gateway", "<html>nginx</html>"),
    Step::Reply("502 Bad Gateway", r#"{"code":"BadGateway"}"#),
    Step::Reply("503 Service Unavailable", ""),
    Step::Reply("504 Gateway Timeout", ""),
    Step::Reply("500 Internal Server Error", "Internal Server Error"),
    Step::Reply("522 Connection Timed Out", "<html>"),
    Step::ReplyAndClose("408 Request Timeout", ""),
    Step::Reply("429 Too Many Requests", ""),
];
const WRITTEN: Step =
    Step::Reply("200 OK", r#"{"key":"jobs/2a","revision":9,"create_revision":9,"version":1}"#);
const LEASE: &str = r#"{"id":"000000000000002a","ttl_ms":6000,"remaining_ms":6000}"#;

#[tokio::test]
async fn client_retries_after_failure_of_proxy_only_where_that_is_safe() {
    for failure in FAILURES {
        let script = Script::start(vec![failure, WRITTEN, failure, WRITTEN]);
        let client = client(&script.address, 1);
        client.send(&Call::read("/v1/kv/a")).await.unwrap();
        client.put("a", "1", &Put::default()).await.unwrap();
        let seen = script.seen().await;
        let keys = [2, 3].map(|at| header(&seen[at].head, "idempotency-key").unwrap());
        assert_eq!(keys[0], keys[1], "{failure:?}");
    }
    // Only the last status says that the proxy has not forwarded the request.
    for failure in &FAILURES[..FAILURES.len() - 1] {
        let script = Script::start(vec![*failure, WRITTEN]);
        let call = Call::write(Method::POST, "/v1/anything");
        let error = client(&script.address, 1).send(&call).await.unwrap_err();
        assert_eq!(error.outcome, Outcome::Unknown, "{failure:?}");
    }
}

#[tokio::test]
async fn watch_continues_after_any_page_of_proxy() {
    const OPEN: &str = "200 OK\r\nremex-revision: 5";
    const PUT: &str = "{\"type\":\"put\",\"key\":\"a\",\"value\":1,\"revision\":6}\n";
    let others = [
        Step::Reply("404 Not Found", "404 page not found"),
        Step::Reply("302 Found\r\nlocation: /maintenance", ""),
        Step::ReplyAndClose("200 OK", "<html>maintenance</html>"),
        Step::ReplyAndClose(OPEN, "{\"type\":\"put\",\"ke<html>502</html>\n"),
    ];
    for failure in [&FAILURES[..2], &others].concat() {
        let cut = Step::CutBody(OPEN, PUT);
        let script = Script::start(vec![cut, failure, Step::Reply(OPEN, PUT)]);
        let mut watch = client(&script.address, 0).watch(Watch::key("a")).await.unwrap();
        let error = watch.next().await.unwrap_err();
        assert!(error.is_transient(), "{failure:?}: {error}");
        assert_eq!(watch.next().await.unwrap().revision, 6);
        assert_eq!(header(&script.seen().await[2].head, "last-event-id"), Some("5"));
    }
}

#[tokio::test]
async fn lock_keeps_waiting_after_failure_of_proxy() {
    let held =
        r#"{"revision":9,"holder":{"key":"jobs/2a","lease":"2a","revision":9},"waiters":[]}"#;
    let granted = Step::Reply("201 Created", r#"{"id":"2a","ttl_ms":600000,"remaining_ms":1}"#);
    let script = Script::start(vec![granted, WRITTEN, FAILURES[0], Step::Reply("200 OK", held)]);
    let lock = Lock { wait: Duration::MAX, ..Lock::default() };
    assert_eq!(client(&script.address, 0).lock("jobs", &lock).await.unwrap().revision(), 9);
}

#[tokio::test]
async fn lease_is_renewed_on_new_connection_while_the_old_one_is_silent() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = tokio::task::spawn_blocking(move || {
        let mut old = BufReader::new(listener.accept().unwrap().0);
        read_request(&mut old).unwrap();
        let length = LEASE.len();
        write!(old.get_mut(), "HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n{LEASE}")
            .unwrap();
        let first = read_request(&mut old).unwrap();
        let second = read_request(&mut BufReader::new(listener.accept().unwrap().0)).unwrap();
        // The client closes a connection when it gives up its request.
        old.get_ref().set_nonblocking(true).unwrap();
        (first.head, second.head, old.get_ref().peek(&mut [0]).is_err())
    });
    let _lease = client(&address, 0).keep_lease(Duration::from_secs(6)).await.unwrap();
    let (first, second, is_first_still_waiting) = server.await.unwrap();
    assert!(first.contains("/keepalive ") && second.contains("/keepalive "), "{first} {second}");
    assert!(is_first_still_waiting);
}

#[tokio::test]
async fn maintenance_page_confirms_no_renewal() {
    let granted = Step::Reply("200 OK", r#"{"id":"2a","ttl_ms":1500,"remaining_ms":1500}"#);
    let pages = vec![Step::Reply("200 OK", "<html>maintenance</html>"); 1000];
    let script = Script::start([vec![granted], pages].concat());
    let lease = client(&script.address, 0).keep_lease(Duration::from_secs(2)).await.unwrap();
    let lost = tokio::time::timeout(TEST_TIMEOUT, lease.lost()).await;
    lost.expect("the lease ends without a confirmed renewal");
}

/// The response of releases before 0.4 to a key in the query.
const UNKNOWN_PARAMETER: Step = Step::Reply(
    "400 Bad Request",
    r#"{"code":"unknown_parameter","detail":"unknown query parameter `name`"}"#,
);

#[tokio::test]
async fn earlier_release_gets_key_in_path_after_one_check() {
    let kept = r#"{"code":"not_found","detail":"the path /v1/path-check/%2Fa//b/%2E%2E/c/%2E/d does not exist"}"#;
    for (bytes, first) in [(1, "PUT /v1/kv/-?name=%2Fa "), (5000, "GET /v1/kv/-?name ")] {
        let script = Script::start(vec![
            UNKNOWN_PARAMETER,
            Step::Reply("404 Not Found", kept),
            WRITTEN,
            WRITTEN,
        ]);
        let client = client(&script.address, 0);
        for _ in 0..2 {
            client.put("/a", "x".repeat(bytes), &Put::default()).await.unwrap();
        }
        let seen = script.seen().await;
        assert!(seen[0].head.starts_with(first), "{}", seen[0].head);
        assert!(seen[2..].iter().all(|it| it.head.starts_with("PUT /v1/kv/%2Fa ")));
    }
}

#[tokio::test]
async fn earlier_release_gets_no_key_that_the_proxy_would_change() {
    let changed = r#"{"code":"not_found","detail":"the path /v1/path-check/a/c/d does not exist"}"#;
    let changed = Step::Reply("404 Not Found", changed);
    let script = Script::start(vec![UNKNOWN_PARAMETER, changed, UNKNOWN_PARAMETER, WRITTEN]);
    let client = client(&script.address, 0);
    let error = client.put("/a", "1", &Put::default()).await.unwrap_err();
    assert_eq!(error.outcome, Outcome::NotApplied);
    assert!(error.problem.detail.contains("would change the path"), "{error}");
    client.put("a b", "1", &Put::default()).await.unwrap();
    assert!(script.seen().await[3].head.starts_with("PUT /v1/kv/a%20b "));
}
