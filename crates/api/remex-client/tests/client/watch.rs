//! Watches that continue after lost connections.

use remex_client::{ChangeKind, Watch};
use remex_testkit::script::{Script, Step, header};

use crate::client;

const OPEN: &str = "200 OK\r\nremex-revision: 5";
const EVENTS: &str = r#"{"type":"sync","revision":5}
{"type":"put","key":"a","value":null,"revision":6,"create_revision":6,"version":1}
{"type":"future","revision":6}
{"type":"put","key":"a","value":"x","revision":7,"create_revision":6,"version":2,"more":true}
"#;
const REST: &str = r#"{"type":"sync","revision":6}
{"type":"put","key":"a","value":"x","revision":7,"create_revision":6,"version":2,"more":true}
{"type":"expire","key":"b","revision":7,"prev":{"key":"b","value":1,"revision":3,"version":1}}
{"type":"progress","revision":9}
{"type":"goodbye","revision":9,"code":"draining"}
"#;
const COMPACTED: &str =
    r#"{"type":"compacted","oldest_revision":20,"code":"compacted","detail":"no longer stored"}"#;
const NOT_READY: &str = r#"{"code":"not_ready","detail":"starting","outcome":"not_applied"}"#;

#[tokio::test]
async fn watch_returns_each_revision_once_across_connections() {
    let script = Script::start(vec![
        Step::ReplyAndClose(OPEN, EVENTS),
        Step::Reply("503 Service Unavailable", NOT_READY),
        Step::CutBody("200 OK\r\nremex-revision: 6", REST),
        Step::Reply("410 Gone", COMPACTED),
        Step::Reply("410 Gone", COMPACTED),
    ]);
    let client = client(&script.address, 3);
    let mut stream = client.watch(Watch::key("a")).await.unwrap();
    assert_eq!(stream.position(), Some(5));
    let event = stream.next().await.unwrap();
    assert_eq!((event.revision, event.changes.len(), event.is_initial), (6, 1, false));
    assert_eq!(event.changes[0].value.as_ref().unwrap().get(), "null");
    let event = stream.next().await.unwrap();
    let kinds: Vec<ChangeKind> = event.changes.iter().map(|change| change.kind).collect();
    assert_eq!((event.revision, kinds), (7, vec![ChangeKind::Put, ChangeKind::Expire]));
    assert_eq!(event.changes[1].previous.as_ref().unwrap().revision, 3);
    for _ in 0..2 {
        let error = stream.next().await.unwrap_err();
        assert!(error.code == "compacted" && !error.is_transient(), "{error}");
        assert_eq!(stream.position(), Some(9));
    }
    let seen = script.seen().await;
    let continued: Vec<_> = seen.iter().map(|one| header(&one.head, "last-event-id")).collect();
    assert_eq!(continued, [None, Some("6"), Some("6"), Some("9"), Some("9")]);
}

#[tokio::test]
async fn incomplete_list_of_existing_keys_is_requested_again() {
    let item = r#"{"type":"put","key":"a","value":1,"revision":4,"version":1,"more":true}"#;
    let complete: &'static str = format!("{item}\n{{\"type\":\"sync\",\"revision\":6}}\n").leak();
    let script = Script::start(vec![
        Step::ReplyAndClose(OPEN, item),
        Step::ReplyAndClose(OPEN, complete),
        Step::Reply("200 OK", "<html>"),
    ]);
    let client = client(&script.address, 0);
    let watch = Watch { initial: true, ..Watch::prefix("") };
    let mut stream = client.watch(watch).await.unwrap();
    assert_eq!(stream.position(), None);
    let event = stream.next().await.unwrap();
    assert_eq!((event.revision, event.changes.len(), event.is_initial), (6, 1, true));
    assert_eq!(event.changes[0].json, item);
    let error = stream.next().await.unwrap_err();
    assert!(error.problem.detail.contains("sent an invalid event"), "{error}");
    let seen = script.seen().await;
    assert!(seen[1].head.starts_with("GET /v1/watch?prefix&initial&"), "{}", seen[1].head);
    assert!(seen[2].head.starts_with("GET /v1/watch?prefix&heartbeat"), "{}", seen[2].head);
}

#[tokio::test]
async fn watch_continues_on_node_with_longer_history() {
    let without_history = Script::start(vec![Step::Reply("410 Gone", COMPACTED)]);
    let other = Script::start(vec![Step::Reply(OPEN, EVENTS)]);
    let client = client(&format!("{},{}", without_history.address, other.address), 0);
    let watch = Watch { from: Some(6), ..Watch::key("a") };
    let mut stream = client.watch(watch).await.unwrap();
    assert_eq!(stream.next().await.unwrap().revision, 6);
    assert_eq!(stream.endpoint(), Some(&*format!("http://{}", other.address)));
    without_history.seen().await;
}
