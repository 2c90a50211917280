//! Tokens that are replaced while a client runs.

use std::fs;
use std::os::unix::fs::symlink;

use remex_client::{Call, Client, Endpoint, Method, Options, Token, Watch};
use remex_testkit::script::{Script, Step, header};
use remex_testkit::wait::TEST_TIMEOUT;

use crate::client;

const DONE: Step = Step::Reply("200 OK", "{}");
const REFUSED: Step =
    Step::Reply("401 Unauthorized", r#"{"code":"unauthenticated","outcome":"not_applied"}"#);
const DENIED: Step = Step::Reply("403 Forbidden", r#"{"code":"denied","outcome":"not_applied"}"#);

/// A write without an idempotency key.
fn write() -> Call {
    Call::write(Method::POST, "/v1/anything")
}

/// Returns the tokens of all requests.
async fn tokens(script: Script) -> String {
    let seen = script.seen().await;
    let tokens = seen.iter().map(|it| header(&it.head, "authorization").unwrap());
    tokens.map(|it| it.strip_prefix("Bearer ").unwrap()).collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn refused_token_is_replaced_from_its_file() {
    let folder = tempfile::tempdir().unwrap();
    let (file, other) = (folder.path().join("token"), folder.path().join("other"));
    fs::write(&other, "a\n").unwrap();
    symlink(&other, &file).unwrap();
    let script = Script::start(vec![REFUSED, DONE, DENIED, DONE, DONE]);
    let client = client(&script.address, 1).with_token_file(&file).unwrap();
    fs::remove_file(&file).unwrap();
    fs::write(&file, "\u{feff}b\r\n").unwrap();
    client.send(&write()).await.unwrap();
    fs::write(&file, b"\xff\xfec\0\r\0\n\0").unwrap();
    client.send(&write()).await.unwrap();
    client.send(&write()).await.unwrap();
    assert_eq!(tokens(script).await, "a b b c c");
}

#[tokio::test]
async fn watch_waits_for_token_while_its_file_is_old_empty_or_missing() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("token");
    fs::write(&file, "a").unwrap();
    let open = |events| Step::ReplyAndClose("200 OK\r\nremex-revision: 5", events);
    let put = "{\"type\":\"put\",\"key\":\"k\",\"value\":1,\"revision\":6}\n";
    let script = Script::start(vec![open(""), REFUSED, REFUSED, REFUSED, REFUSED, open(put)]);
    let client = client(&script.address, 0).with_token_file(&file).unwrap();
    let mut watch = client.watch(Watch::key("k")).await.unwrap();
    for content in [Some("a"), Some(""), None, Some("b")] {
        content.map_or_else(|| fs::remove_file(&file), |text| fs::write(&file, text)).unwrap();
        let error = watch.next().await.unwrap_err();
        assert!(error.is_transient(), "{content:?}: {error}");
    }
    assert_eq!(watch.next().await.unwrap().revision, 6);
    assert_eq!(tokens(script).await, "a a a a a b");
}

#[tokio::test]
async fn refusal_is_final_unless_a_rotation_can_explain_it() {
    let fixed = || Token::new("a").unwrap();
    let unchanged = || fixed().with_source(|| Token::new("a").ok());
    for (token, steps) in [
        (fixed(), vec![DONE, REFUSED]),
        (unchanged(), vec![REFUSED]),
        (unchanged(), vec![DONE, DENIED]),
    ] {
        let successes = steps.len() - 1;
        let script = Script::start(steps);
        let endpoint = script.address.parse::<Endpoint>().unwrap().with_token(token);
        let options = Options { timeout: TEST_TIMEOUT, ..Options::default() };
        let client = Client::new(vec![endpoint], options).unwrap();
        for _ in 0..successes {
            client.send(&write()).await.unwrap();
        }
        let error = client.send(&write()).await.unwrap_err();
        assert!(matches!(error.status, Some(401 | 403)) && !error.is_transient(), "{error}");
    }
}
