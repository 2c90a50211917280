//! Reads of several prefixes, of which one has a short history.

use remex_testkit::script::{Script, Step, reply};

use crate::cli::run;

/// Runs a command whose first read of `b/` comes too late. `page` responds with a key and its value.
fn expect_retry(command: &str, options: &[&str], page: fn(&str, u8) -> Step, expected: &str) {
    let compacted =
        reply("410 Gone", r#"{"code":"compacted","detail":"too old","outcome":"not_applied"}"#);
    let server = Script::without_sessions(vec![
        page("a/GONE", 0),
        compacted,
        page("b/N", 2),
        page("a/N", 1),
    ]);
    let start = [command, "--prefix=a/", "--prefix=b/", "-e", &server.url];
    run(&[&start, options].concat()).expect(0, expected);
    let requests = server.finish();
    assert!(requests[2].contains("prefix=b") && !requests[2].contains("=77"), "{requests:?}");
    assert!(requests[3].contains("prefix=a") && requests[3].contains("=77"), "{requests:?}");
}

#[test]
fn run_begins_again_with_the_prefix_that_has_lost_the_revision() {
    let page = |key: &str, value| {
        let item = format!(r#"{{"key":"{key}","value":{value},"revision":2}}"#);
        reply("200 OK", &format!(r#"{{"revision":77,"items":[{item}],"more":false}}"#))
    };
    expect_retry("run", &["--", "sh", "-c", "echo $GONE$N"], page, "2\n");
}

#[test]
fn export_begins_again_with_the_prefix_that_has_lost_the_revision() {
    let page = |key: &str, value| {
        let head = "200 OK\r\ncontent-type: application/x-ndjson\r\nremex-revision: 77";
        reply(head, &format!("{{\"key\":\"{key}\",\"value\":{value}}}\n"))
    };
    expect_retry("export", &["--join=env"], page, "N=2\n");
}
