//! `remex watch` with a scripted server.

use remex_testkit::script::{Script, reply};

use crate::cli::run;

const OPEN: &str = "200 OK\r\nremex-revision: 5";
const PUT: &str = r#"{"type":"put","key":"a\tb","value":"x \"y\"","revision":6,"version":1}"#;
const DELETE: &str = r#"{"type":"delete","key":"a/c","revision":7}"#;
const COMPACTED: &str =
    r#"{"type":"compacted","oldest_revision":20,"code":"compacted","detail":"no longer stored"}"#;

/// Starts a server that sends two changes and then ends the watch.
fn server() -> Script {
    let events = format!("{{\"type\":\"sync\",\"revision\":5}}\n{PUT}\n{DELETE}\n");
    let goodbye = "{\"type\":\"goodbye\",\"revision\":7}\n";
    Script::without_sessions(vec![reply(OPEN, &(events + goodbye)), reply("410 Gone", COMPACTED)])
}

#[test]
fn watch_prints_events_and_continues_after_last_revision() {
    for (format, expected) in [
        ("json", format!("{PUT}\n{DELETE}\n")),
        ("table", "6         put     a\\tb  \"x \\\"y\\\"\"\n7         delete  a/c\n".to_owned()),
    ] {
        let server = server();
        let output =
            run(&["watch", "--prefix", "a", "--from", "6", "-o", format, "-e", &server.url]);
        output.expect(3, &expected);
        assert_eq!(
            output.stderr,
            "error: no longer stored\n\
             hint: to start with the existing keys, use --initial instead of --from\n"
        );
        let requests = server.finish();
        assert!(requests[0].starts_with("GET /v1/watch?prefix=a&from=6&"), "{}", requests[0]);
        assert!(requests[1].contains("last-event-id: 7\r\n"), "{}", requests[1]);
    }
}

#[test]
fn watch_runs_command_for_each_change() {
    let server = server();
    let script = "echo \"$REMEX_WATCH_TYPE $REMEX_WATCH_REVISION $REMEX_WATCH_KEY=$(cat)\"";
    let output = run(&["watch", "a/c", "--exec", script, "-e", &server.url]);
    output.expect(3, "put 6 a\tb=x \"y\"\ndelete 7 a/c=\n");
    server.finish();
}

#[test]
fn watch_ends_if_command_fails() {
    let events = format!("{PUT}\n{DELETE}\n");
    let server = Script::without_sessions(vec![reply(OPEN, &events)]);
    let output = run(&["watch", "a", "--exec", "echo once; exit 5", "-e", &server.url]);
    output.expect(1, "once\n");
    assert_eq!(
        output.stderr,
        "error: the command for the change of a\\tb at revision 6 failed (exit status: 5)\n\
         hint: to repeat this change, run the watch again with --from 6\n"
    );
    server.finish();
}

#[test]
fn watch_exits_with_6_if_no_node_can_be_reached() {
    run(&["watch", "a", "-e", "127.0.0.1:1", "--retries", "0"]).expect(6, "");
}

#[test]
fn watch_sends_ranges_and_filters_and_prints_previous_value() {
    let event = r#"{"type":"put","key":"a","value":2,"revision":6,"prev":{"key":"a","value":1,"revision":3}}"#;
    let server = Script::without_sessions(vec![
        reply(OPEN, &format!("{event}\n")),
        reply("410 Gone", COMPACTED),
    ]);
    let command = "watch a b --prefix p --start s --end t --types put,expire --prev -o table -e";
    let arguments: Vec<&str> = command.split(' ').chain([&*server.url]).collect();
    run(&arguments).expect(3, "6         put     a  2  (was 1)\n");
    let request = &server.finish()[0];
    assert!(
        request.contains("?key=a&key=b&prefix=p&start=s&end=t&types=put%2Cexpire&prev&"),
        "{request}"
    );
}

#[test]
fn failed_command_for_existing_key_advises_initial() {
    let server = Script::without_sessions(vec![reply(OPEN, &format!("{PUT}\n"))]);
    let output = run(&["watch", "a", "--initial", "--exec", "false", "-e", &server.url]);
    assert!(output.expect(1, "").stderr.ends_with("again with --initial\n"), "{output:?}");
}

#[test]
fn empty_range_is_usage_error() {
    run(&["watch", "--start", "z", "--end", "a"]).expect(2, "");
}
