//! The start and the end of commands that run for a long time, with a scripted server.

use remex_testkit::script::{Script, Step, reply};

use crate::cli::run;

const LED: &str =
    r#"{"revision":7,"holder":{"key":"e/1","lease":"1","revision":7,"value":"n1"},"waiters":[]}"#;
const DENIED: &str = r#"{"code":"denied","detail":"no permission","outcome":"not_applied"}"#;

fn bad_gateway() -> Step {
    reply("502 Bad Gateway", "<html>")
}

#[test]
fn observer_ends_at_timeout() {
    let server = Script::without_sessions(vec![reply("200 OK", LED), Step::Silence]);
    run(&["elect", "e", "--observe", "--timeout", "6s", "-e", &server.url]).expect(0, "n1\n");
    server.finish();
}

#[test]
fn commands_wait_for_proxy_at_the_start_and_later() {
    let put = "{\"type\":\"put\",\"key\":\"a\",\"value\":1,\"revision\":6}\n";
    let record = "{\"sequence\":1,\"action\":\"user.add\",\"credential\":\"token\"}\n";
    for (command, response, output) in [
        ("watch a -o json", reply("200 OK\r\nremex-revision: 5", put), put),
        ("elect e --observe", reply("200 OK", LED), "n1\n"),
        ("audit --follow -o json", reply("200 OK\r\nremex-audit-sequence: 1", record), record),
    ] {
        let server = Script::without_sessions(vec![
            bad_gateway(),
            bad_gateway(),
            response,
            bad_gateway(),
            reply("200 OK", "<html>maintenance</html>"),
            reply("403 Forbidden", DENIED),
        ]);
        let arguments = command.split(' ').chain(["--retries", "1", "-e", &server.url]);
        run(&arguments.collect::<Vec<_>>()).expect(5, output);
        server.finish();
    }
}

#[test]
fn failure_of_proxy_has_exit_code_of_its_effect() {
    for (command, code) in [(&["get", "a"][..], 6), (&["put", "a", "1"], 7)] {
        let server = Script::without_sessions(vec![bad_gateway()]);
        run(&[command, &["--retries", "0", "-e", &server.url]].concat()).expect(code, "");
        server.finish();
    }
}
