//! Writes in client sessions.

use remex_client::{
    Batch, Call, Client, Code, Delete, DeletePrefix, GrantLease, KeyLease, Lease, Operations,
    Outcome, Put, SettingAction, Transaction,
};
use remex_testkit::script::{Script, Step, header};

const OPENED: Step = Step::Reply("201 Created", r#"{"id":"a1"}"#);
const DONE: Step = Step::Reply("200 OK", "{}");
const OPEN: &str = "POST /v1/sessions?keep_version HTTP/1.1";

/// Returns the idempotency key of each request. For a request without a key, returns its first line.
async fn keys(script: Script) -> Vec<String> {
    let key =
        |head: &str| header(head, "idempotency-key").or(head.lines().next()).unwrap().to_owned();
    script.seen().await.iter().map(|request| key(&request.head)).collect()
}

fn put() -> Call {
    Put::default().call("a", "1").unwrap()
}

#[tokio::test]
async fn every_kind_of_write_has_one_number_in_all_its_attempts() {
    let writes = [
        put(),
        Delete::default().call("a").unwrap(),
        DeletePrefix::default().call("a"),
        Batch::new().put("a", 1).call(),
        Transaction::new().then(Operations::new().delete("a")).call(),
        GrantLease::default().call(),
        KeyLease::None.call("a").unwrap(),
        Lease::revoke_call("7"),
        Call::setting("history-age", None, SettingAction::Set("1h".to_owned())),
        Call::setting("history-age", None, SettingAction::Unset),
    ];
    let script =
        Script::start([vec![OPENED], [Step::Hang, DONE].repeat(writes.len()), vec![DONE]].concat());
    let client = Client::connect(&script.address).unwrap();
    let mut expected = vec![OPEN.to_owned()];
    for (number, write) in (1..).zip(writes) {
        client.send(&write).await.unwrap();
        expected.extend(vec![format!("session=a1; request={number}; first={number}"); 2]);
    }
    client.close_sessions().await;
    expected.push("DELETE /v1/sessions/a1 HTTP/1.1".to_owned());
    assert_eq!(keys(script).await, expected);
}

#[tokio::test]
async fn write_of_ended_session_is_not_repeated_in_the_next_session() {
    let ended = Step::Reply("409 Conflict", r#"{"code":"request_too_old","outcome":"unknown"}"#);
    let next = Step::Reply("201 Created", r#"{"id":"b2"}"#);
    let script = Script::start(vec![OPENED, Step::Hang, ended, next, DONE]);
    let client = Client::connect(&script.address).unwrap();
    let error = client.send(&put()).await.unwrap_err();
    assert_eq!((error.code, error.outcome), (Code::REQUEST_TOO_OLD, Outcome::Unknown));
    client.send(&put()).await.unwrap();
    assert_eq!(
        keys(script).await[2..],
        ["session=a1; request=1; first=1", OPEN, "session=b2; request=1; first=1"]
    );
}

#[tokio::test]
async fn write_leaves_an_ended_idle_session_unless_an_attempt_may_have_been_applied() {
    const ENDED: Step =
        Step::Reply("409 Conflict", r#"{"code":"request_too_old","outcome":"unknown"}"#);
    let next = Step::Reply("201 Created", r#"{"id":"b2"}"#);
    let script = Script::start(vec![OPENED, DONE, ENDED, next, DONE, Step::Hang, ENDED]);
    let client = Client::connect(&script.address).unwrap();
    for _ in 0..2 {
        client.send(&put()).await.unwrap();
    }
    assert_eq!(client.send(&put()).await.unwrap_err().code, Code::REQUEST_TOO_OLD);
    assert_eq!(
        keys(script).await[2..5],
        ["session=a1; request=2; first=2", OPEN, "session=b2; request=1; first=1"]
    );
}

#[tokio::test]
async fn client_uses_random_key_if_cluster_has_no_sessions() {
    for refusal in [
        Step::Reply("404 Not Found", r#"{"code":"not_found"}"#),
        Step::Reply("409 Conflict", r#"{"code":"conflict"}"#),
    ] {
        let script = Script::start(vec![refusal, Step::Hang, DONE]);
        Client::connect(&script.address).unwrap().send(&put()).await.unwrap();
        let keys = keys(script).await;
        assert!(keys[1].starts_with("rx-") && keys[1] == keys[2], "{keys:?}");
    }
}

#[tokio::test]
async fn write_is_not_applied_if_its_session_cannot_be_opened() {
    let failed = Step::Reply("500 Internal", r#"{"code":"internal","outcome":"unknown"}"#);
    let script = Script::start(vec![Step::Hang, failed]);
    let error = Client::connect(&script.address).unwrap().send(&put()).await.unwrap_err();
    assert_eq!(error.outcome, Outcome::NotApplied);
    assert_eq!(keys(script).await, [OPEN, OPEN]);
}
