//! Locks: the requests of a client that waits for a lock, holds it or loses it.

use std::time::Duration;

use remex_client::{Code, Lock};
use remex_testkit::script::{Script, Step};

use crate::client;

const GRANTED: Step =
    Step::Reply("201 Created", r#"{"id":"000000000000002a","ttl_ms":30000,"remaining_ms":30000}"#);
const WRITTEN: Step =
    Step::Reply("201 Created", r#"{"key":"jobs/2a","revision":9,"create_revision":9,"version":1}"#);
const REVOKED: Step = Step::Reply("200 OK", r#"{"deleted":1,"revision":14}"#);
const HELD_BY_OTHER: &str = r#"{"name":"jobs","revision":9,
    "holder":{"key":"jobs/1b","lease":"000000000000001b","revision":7,"value":"n1"},
    "waiters":[{"key":"jobs/2a","lease":"000000000000002a","revision":9}]}"#;
const HELD: &str = r#"{"name":"jobs","revision":11,
    "holder":{"key":"jobs/2a","lease":"000000000000002a","revision":9,"value":""},"waiters":[]}"#;
const HELD_BY_NEXT: &str = r#"{"name":"jobs","revision":13,
    "holder":{"key":"jobs/3c","lease":"000000000000003c","revision":12,"value":""},"waiters":[]}"#;

async fn requests(script: Script) -> Vec<String> {
    let seen = script.seen().await;
    let line = |head: &str| head.split(" HTTP").next().unwrap().to_owned();
    seen.iter().map(|request| line(&request.head)).collect()
}

#[tokio::test]
async fn lock_without_wait_fails_if_another_client_holds_it() {
    let script =
        Script::start(vec![GRANTED, WRITTEN, Step::Reply("200 OK", HELD_BY_OTHER), REVOKED]);
    let error = client(&script.address, 0).lock("jobs", &Lock::default()).await.unwrap_err();
    assert_eq!(error.code, Code::LOCK_HELD);
    assert_eq!(error.problem.detail, "the lock `jobs` is held by `n1` since revision 7");
    assert_eq!(
        requests(script).await,
        [
            "POST /v1/leases",
            "PUT /v1/kv/jobs/2a?lease=000000000000002a",
            "GET /v1/locks/jobs?after=8&wait=0ms",
            "DELETE /v1/leases/000000000000002a",
        ]
    );
}

#[tokio::test]
async fn guard_notices_next_holder() {
    let script = Script::start(vec![
        GRANTED,
        WRITTEN,
        Step::Reply("200 OK", HELD_BY_OTHER),
        Step::Reply("200 OK", HELD),
        Step::Reply("200 OK", HELD),
        Step::Reply("200 OK", HELD_BY_NEXT),
        Step::Reply("404 Not Found", r#"{"code":"lease_not_found","outcome":"not_applied"}"#),
    ]);
    let lock = Lock { wait: Duration::MAX, ..Lock::default() };
    let guard = client(&script.address, 0).lock("jobs", &lock).await.unwrap();
    assert_eq!((guard.key(), guard.revision()), ("jobs/2a", 9));
    guard.lost(Duration::ZERO).await;
    guard.release().await.unwrap();
    let requests = requests(script).await;
    assert_eq!(requests[2..4], ["GET /v1/locks/jobs?after=8&wait=10000ms"; 2]);
    assert_eq!(requests[4..6], ["GET /v1/locks/jobs?after=9&wait=10000ms"; 2]);
}
