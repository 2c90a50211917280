//! What a command shows of an error depends on its fields, and not on its words.

use remex_testkit::script::{Script, header, reply};

use crate::cli::run;

/// Returns what `remex put` prints for an error with these further fields, and the URL of the server.
fn refused_put(fields: &str) -> (String, String) {
    let body = format!(r#"{{"code":"request_too_large","detail":"too large",{fields}}}"#);
    let server = Script::without_sessions(vec![reply("413 Payload Too Large", &body)]);
    let url = server.url.clone();
    let output = run(&["put", "a", "1", "-e", &url]);
    output.expect(1, "");
    assert_eq!(header(&server.finish()[0], "remex-hints"), Some("terminal"));
    (output.stderr, url)
}

#[test]
fn field_of_server_decides_whether_its_hint_is_shown() {
    let (shown, _) = refused_put(r#""hint":"store less JSON","hint_for":"terminal""#);
    assert!(shown.ends_with("hint: store less JSON\n"), "{shown}");
    let (replaced, url) = refused_put(r#""hint":"any new words","hint_for":"http""#);
    assert!(replaced.ends_with(&format!(" del --prefix P -e {url}\n")), "{replaced}");
}

#[test]
fn hint_of_older_server_is_replaced_only_if_it_names_http() {
    let (shown, _) = refused_put(r#""hint":"compare fewer values""#);
    assert!(shown.ends_with("hint: compare fewer values\n"), "{shown}");
    let (replaced, url) = refused_put(r#""hint":"send DELETE /v1/kv?prefix=PREFIX""#);
    assert!(replaced.ends_with(&format!(" del --prefix P -e {url}\n")), "{replaced}");
}

#[test]
fn watch_refuses_unix_time_whatever_the_words_of_the_error() {
    let listing = r#"{"revision":7,"items":[],"next":null}"#;
    let refusal = r#"{"code":"future_revision","detail":"any words","hint":"add @"}"#;
    let server = Script::without_sessions(vec![
        reply("200 OK\r\nremex-revision: 7", listing),
        reply("400 Bad Request", refusal),
    ]);
    let now = jiff::Timestamp::now().as_second().to_string();
    let output = run(&["watch", "a", "--from", &now, "-e", &server.url]);
    output.expect(3, "");
    assert_eq!(output.stderr, "error: any words\nhint: add @\n");
    server.finish();
}

#[test]
fn imitated_store_keeps_the_text_of_the_user_in_a_message() {
    let line = ["as", "etcd", "--peer-timeout", "use --listen"];
    let output = run(&line);
    output.expect(2, "");
    assert!(output.stderr.contains("'use --listen' is invalid"), "{}", output.stderr);
}
