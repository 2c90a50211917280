//! Commands for keys, status and benchmarks, with a scripted server.

use std::io::Read;
use std::process::Stdio;

use remex_testkit::cluster::ports::free_address;
use remex_testkit::cluster::{CommandOutput, new_command};
use remex_testkit::script::{Script, Step, header, reply};

use crate::cli::{binary, remex_command, run, run_with_input};

const WRITTEN: &str = "{\"key\":\"a\",\"revision\":42,\"create_revision\":2,\"version\":9}\n";
const MISSING: &str = r#"{"code":"key_not_found","detail":"the key `a` does not exist",
    "outcome":"not_applied"}"#;
const NO_LEADER: &str = r#"{"code":"no_leader","detail":"n2 knows no leader",
    "hint":"Run: remex status","outcome":"not_applied","retryable":true}"#;

#[test]
fn get_prints_value_unchanged() {
    let server = Script::without_sessions(vec![reply("200 OK", "{ \"n\": 1.50 }")]);
    run(&["get", "a/b", "-e", &server.url]).expect(0, "{ \"n\": 1.50 }");
    assert!(server.finish()[0].starts_with("GET /v1/kv/a/b HTTP/1.1\r\n"));
}

#[test]
fn get_sends_revision_consistency_and_meta() {
    let object = "{\"key\":\"a\",\"value\":1}\n";
    let server = Script::without_sessions(vec![reply("200 OK", object), reply("200 OK", object)]);
    let arguments = ["get", "a", "--rev", "7", "--consistency", "stale", "-e", &server.url];
    run(&[&arguments[..], &["-o", "json"]].concat()).expect(0, object);
    // The default format is JSON if the output is not a terminal.
    run(&["get", "a", "--meta", "-e", &server.url]).expect(0, object);
    let requests = server.finish();
    assert!(
        requests[0].starts_with("GET /v1/kv/a?consistency=stale&rev=7&meta HTTP"),
        "{}",
        requests[0]
    );
    assert!(requests[1].starts_with("GET /v1/kv/a?meta HTTP"), "{}", requests[1]);
}

#[test]
fn get_missing_key_exits_with_3() {
    let server = Script::without_sessions(vec![reply("404 Not Found", MISSING)]);
    // The server is gone when the command asks for the history of the key.
    let output = run(&["get", "a", "--retries", "0", "-e", &server.url]);
    output.expect(3, "");
    assert_eq!(output.stderr, "error: the key `a` does not exist\n");
}

#[test]
fn put_reads_value_from_argument_file_or_stdin() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("value");
    std::fs::write(&file, "from a file").unwrap();
    let at_file = format!("@{}", file.display());
    let written = || reply("200 OK", WRITTEN);
    let server = Script::without_sessions(vec![written(), written(), written(), written()]);
    run(&["put", "a", "-5", "-e", &server.url]).expect(0, "");
    run(&["put", "a", &at_file, "-e", &server.url, "--if-rev", "41"]).expect(0, "");
    let piped = run_with_input(&["put", "a", "-", "-e", &server.url, "--if-absent"], b"piped\n");
    piped.expect(0, "");
    assert_eq!(piped.stderr, "revision 42\n", "the revision is printed to standard error");
    run(&["put", "a", "1", "--raw", "-o", "json", "-e", &server.url]).expect(0, WRITTEN);

    let requests = server.finish();
    assert!(requests[0].starts_with("PUT /v1/kv/a ") && requests[0].ends_with("\r\n\r\n-5"));
    assert!(requests[1].contains("if-match: \"41\"\r\n") && requests[1].ends_with("from a file"));
    assert!(requests[2].contains("if-none-match: *\r\n") && requests[2].ends_with("piped\n"));
    assert!(requests[3].contains("content-type: application/octet-stream\r\n"));
    assert!(requests.iter().all(|request| request.contains("idempotency-key: rx-")));
}

#[test]
fn put_and_touch_send_time_to_live_or_lease() {
    let written = || reply("200 OK", WRITTEN);
    let server = Script::without_sessions((0..4).map(|_| written()).collect());
    run(&["put", "a", "1", "--ttl", "1m", "-e", &server.url]).expect(0, "");
    run(&["put", "a", "1", "--lease", "2a", "-e", &server.url]).expect(0, "");
    run(&["touch", "a", "--ttl", "1m", "-e", &server.url]).expect(0, "");
    run(&["touch", "a", "--no-ttl", "-o", "json", "-e", &server.url]).expect(0, WRITTEN);
    let requests = server.finish();
    for (request, start) in requests.iter().zip([
        "PUT /v1/kv/a?ttl=60000ms HTTP",
        "PUT /v1/kv/a?lease=2a HTTP",
        "PATCH /v1/kv/a?ttl=60000ms HTTP",
        "PATCH /v1/kv/a?lease=0 HTTP",
    ]) {
        assert!(request.starts_with(start), "{request}");
    }
    run(&["touch", "a"]).expect(2, "");
    run(&["put", "a", "1", "--ttl", "1m", "--lease", "2a"]).expect(2, "");
}

#[test]
fn lease_prints_id_keys_and_deleted_keys() {
    let lease = "{\"id\":\"000000000000002a\",\"ttl_ms\":30000,\"remaining_ms\":29500}";
    let page = "{\"revision\":7,\"items\":[{\"id\":\"000000000000002a\",\"ttl_ms\":30000,\
                \"remaining_ms\":29500}],\"next\":null}";
    let missing = "{\"code\":\"lease_not_found\",\"detail\":\"the lease does not exist\"}";
    let keys = |next: &str| {
        format!(
            "{{\"id\":\"2a\",\"ttl_ms\":1,\"remaining_ms\":1,\"keys\":[\"a\"],\"next\":{next}}}"
        )
    };
    let server = Script::without_sessions(vec![
        reply("201 Created", lease),
        reply("200 OK", lease),
        reply("200 OK", page),
        reply("200 OK", &keys("\"YQ\"")),
        reply("200 OK", &keys("null")),
        reply("200 OK", "{\"deleted\":2,\"revision\":8}"),
        reply("404 Not Found", missing),
    ]);
    let lease = |arguments: &[&str]| run(&[&["lease"], arguments, &["-e", &server.url]].concat());
    lease(&["grant", "30s"]).expect(0, "000000000000002a\n");
    let renewed = lease(&["renew", "2a"]);
    renewed.expect(0, "");
    assert_eq!(renewed.stderr, "lease 000000000000002a ends in 30s\n");
    let table = "LEASE             TTL  ENDS IN\n000000000000002a  30s  29s\n";
    lease(&["ls", "-o", "table"]).expect(0, table);
    lease(&["ls", "2a", "-o", "value"]).expect(0, "a\na\n");
    lease(&["revoke", "2a"]).expect(0, "deleted 2\n");
    lease(&["renew", "2a"]).expect(3, "");
    assert_eq!(server.finish().len(), 7);
}

#[test]
fn put_refuses_empty_input_without_allow_empty() {
    let empty = tempfile::NamedTempFile::new().unwrap();
    let at_file = format!("@{}", empty.path().display());
    for value in ["-", &at_file] {
        // The command must detect the empty input before it sends a request. So this endpoint needs no server.
        let output = run(&["put", "a", value, "-e", "127.0.0.1:1"]);
        output.expect(9, "");
        assert!(
            output.stderr.contains("is empty") && output.stderr.contains("--allow-empty"),
            "{output:?}"
        );
    }
    let written = || reply("200 OK", WRITTEN);
    let server = Script::without_sessions(vec![written(), written(), written()]);
    run(&["put", "a", "-", "--allow-empty", "-e", &server.url]).expect(0, "");
    run(&["put", "a", &at_file, "--allow-empty", "-e", &server.url]).expect(0, "");
    run(&["put", "a", "", "-e", &server.url]).expect(0, "");
    for request in server.finish() {
        assert!(request.starts_with("PUT /v1/kv/a "), "{request}");
        assert!(request.ends_with("\r\n\r\n"), "{request}");
    }
}

#[test]
fn put_with_unreadable_file_is_a_usage_error() {
    let output = run(&["put", "a", "@/nonexistent/file"]);
    output.expect(2, "");
    assert!(output.stderr.contains("/nonexistent/file"), "{}", output.stderr);
}

#[test]
fn put_with_failed_condition_exits_with_4() {
    let body = r#"{"code":"revision_mismatch","detail":"at 41, not 40","hint":"read again"}"#;
    let server =
        Script::without_sessions(vec![reply("412 Precondition Failed\r\netag: \"41\"", body)]);
    let output = run(&["put", "a", "1", "--if-rev", "40", "-e", &server.url]);
    output.expect(4, "");
    assert_eq!(output.stderr, "error: at 41, not 40\nhint: read again\n");
}

#[test]
fn unavailable_exits_with_6_and_unknown_outcome_with_7() {
    let unused_address = free_address().unwrap().to_string();
    let output = run(&["put", "a", "1", "--retries", "0", "-e", &unused_address]);
    output.expect(6, "");
    assert!(output.stderr.starts_with(&format!("error: cannot reach http://{unused_address}: ")));
    assert_eq!(output.stderr.lines().count(), 2);
    let output = run(&["get", "a", "--retries", "0", "-e", "no-such-host.invalid"]);
    output.expect(6, "");
    assert!(
        output.stderr.ends_with("hint: check the host name of the endpoint\n"),
        "{}",
        output.stderr
    );

    let server =
        Script::without_sessions(vec![reply("503 Service Unavailable", NO_LEADER), Step::Hang]);
    let output = run(&["put", "a", "1", "--retries", "0", "-e", &server.url]);
    output.expect(6, "");
    let hint = format!("error: n2 knows no leader\nhint: Run: {} status\n", binary().display());
    assert_eq!(output.stderr, hint);
    let output = run(&["put", "a", "1", "--retries", "0", "-e", &server.url]);
    output.expect(7, "");
    assert!(output.stderr.contains("hint: the write may have been applied"), "{}", output.stderr);
    server.finish();
}

#[test]
fn put_retries_with_same_idempotency_key_after_lost_response() {
    let server = Script::without_sessions(vec![Step::Hang, reply("200 OK", WRITTEN)]);
    run(&["put", "a", "1", "-e", &server.url]).expect(0, "");
    let requests = server.finish();
    let key = |request: &str| {
        request.lines().find(|line| line.starts_with("idempotency-key: ")).map(str::to_owned)
    };
    assert_eq!(key(&requests[0]), key(&requests[1]));
    assert!(key(&requests[0]).is_some());
}

#[test]
fn del_prefix_without_terminal_requires_yes() {
    let counted = "{\"deleted\":12,\"dry_run\":true,\"revision\":5}\n";
    let deleted = "{\"deleted\":12,\"revision\":6}\n";
    let server = Script::without_sessions(vec![reply("200 OK", counted), reply("200 OK", deleted)]);
    let output = run(&["del", "--prefix", "app/", "-e", &server.url]);
    output.expect(9, "");
    assert!(output.stderr.contains("12 keys under 'app/'") && output.stderr.contains("--yes"));
    run(&["del", "--prefix", "", "--yes", "-e", &server.url]).expect(0, "deleted 12\n");
    let requests = server.finish();
    assert!(
        requests[0].starts_with("DELETE /v1/kv?prefix=app%2F&dry_run=true HTTP"),
        "{}",
        requests[0]
    );
    assert!(requests[1].starts_with("DELETE /v1/kv?prefix=&all=true HTTP"), "{}", requests[1]);
}

#[test]
fn del_prints_number_of_deleted_keys() {
    let server =
        Script::without_sessions(vec![reply("200 OK", "{\"deleted\":0,\"revision\":5}\n")]);
    run(&["del", "a", "--if-rev", "4", "-e", &server.url]).expect(0, "deleted 0\n");
    assert!(server.finish()[0].contains("if-match: \"4\"\r\n"));
    let server =
        Script::without_sessions(vec![reply("200 OK", "{\"deleted\":0,\"revision\":5}\n")]);
    let output = run(&["del", "a/", "-e", &server.url]);
    output.expect(0, "deleted 0\n");
    assert!(
        output.stderr.contains(&format!("remex del --prefix a/ -e {}", server.url)),
        "{output:?}"
    );
    server.finish();
}

const PAGE_1: &str = "{\"revision\":9,\"items\":[{\"key\":\"a\",\"value\":1.0,\"revision\":2,\
    \"version\":1}],\"count\":2,\"next\":\"C1\"}\n";
const PAGE_2: &str = "{\"revision\":9,\"items\":[{\"key\":\"b\",\"value\":\"x\",\"revision\":3,\
    \"version\":1}],\"count\":2,\"next\":null}\n";

#[test]
fn ls_fetches_all_pages() {
    for (arguments, want) in [
        (
            &[][..],
            "{\"key\":\"a\",\"value\":1.0,\"revision\":2,\"version\":1}\n\
            {\"key\":\"b\",\"value\":\"x\",\"revision\":3,\"version\":1}\n",
        ),
        (&["--keys"], "a\nb\n"),
        (&["-o", "value"], "a\nb\n"),
        (
            &["-o", "table"],
            "KEY  REVISION  VERSION  VALUE\na    2         1        1.0\n\
            b    3         1        \"x\"\n",
        ),
    ] {
        let server =
            Script::without_sessions(vec![reply("200 OK", PAGE_1), reply("200 OK", PAGE_2)]);
        run(&[&["ls", "p/", "-e", &server.url], arguments].concat()).expect(0, want);
        let requests = server.finish();
        assert!(requests[0].starts_with("GET /v1/kv?prefix=p%2F&limit=1000"), "{}", requests[0]);
        assert!(requests[1].contains("&cursor=C1 HTTP"), "{}", requests[1]);
        assert!(requests.iter().all(|request| request.contains("&count=false")), "{requests:?}");
    }
    let server = Script::without_sessions(vec![reply("200 OK", PAGE_2)]);
    run(&["ls", "--prefix", "p/", "--keys", "-e", &server.url]).expect(0, "b\n");
    assert!(server.finish()[0].starts_with("GET /v1/kv?prefix=p%2F&limit=1000"));
    let server = Script::without_sessions(vec![reply("200 OK", PAGE_1)]);
    run(&["ls", "-o", "json", "--limit", "1", "-e", &server.url]).expect(0, PAGE_1);
    assert!(server.finish()[0].starts_with("GET /v1/kv?prefix=&limit=1 HTTP"));
}

#[test]
fn closed_output_pipe_is_not_an_error() {
    // The value is larger than the buffer of a pipe, so the program writes to the closed pipe.
    let value = "x".repeat(1_000_000);
    let server = Script::without_sessions(vec![reply("200 OK", &value)]);
    let mut command = remex_command(&["get", "a", "-e", &server.url]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    let mut stderr = String::new();
    child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
    child.wait().unwrap();
    assert_eq!(stderr, "");
    server.finish();
}

#[test]
fn ctrl_c_exits_with_130() {
    let server = Script::without_sessions(vec![Step::Silence]);
    let mut command = remex_command(&["get", "a", "-e", &server.url, "--timeout", "1h"]);
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    server.wait_arrival();
    let kill = new_command("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(kill.success());
    assert_eq!(child.wait().unwrap().code(), Some(130));
    server.finish();
}

#[test]
fn verbose_prints_request_as_curl_command() {
    let server = Script::without_sessions(vec![reply("200 OK", "1")]);
    let output = run(&["-v", "get", "a b", "-e", &server.url]);
    output.expect(0, "1");
    assert_eq!(output.stderr, format!("curl '{}/v1/kv/-?name=a%20b'\n", server.url));
    server.finish();
}

#[test]
fn options_override_endpoints_and_output_of_environment() {
    let server = Script::without_sessions(vec![reply("200 OK", WRITTEN), reply("200 OK", WRITTEN)]);
    let mut command = remex_command(&["put", "a", "1"]);
    command.env("REMEX_ENDPOINTS", &server.url).env("REMEX_OUTPUT", "json");
    assert_eq!(command.output().unwrap().stdout, WRITTEN.as_bytes());
    let mut command = remex_command(&["put", "a", "1", "-e", &server.url, "-o", "value"]);
    command.env("REMEX_ENDPOINTS", "nonsense://").env("REMEX_OUTPUT", "json");
    let output = command.output().unwrap();
    assert_eq!((&*output.stdout, &*output.stderr), (&b""[..], &b"revision 42\n"[..]));
    server.finish();
}

fn cluster(reachable: usize, leader: bool, url: &str) -> String {
    let id = leader.then_some("a1");
    serde_json::json!({
        "id": "c1", "term": 7, "leader": id,
        "quorum": {"voters": 3, "reachable": reachable, "needed": 2, "margin": null},
        "members": [{"id": "a1", "name": "n1", "role": "voter", "leader": leader,
            "client_url": url, "peer_address": "h:2", "version": "0.1.0", "match_index": 9,
            "lag": 0, "last_contact_ms": 0}],
    })
    .to_string()
}

#[test]
fn status_queries_leader_and_prints_how_many_voters_can_fail() {
    let leader = Script::without_sessions(vec![reply("200 OK", &cluster(3, true, ""))]);
    let follower = Script::without_sessions(vec![reply("200 OK", &cluster(2, true, &leader.url))]);
    let output = run(&["status", "-o", "table", "-e", &follower.url]);
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(output.stdout.contains("quorum   3 of 3 voters reachable; can lose 1 more\n"));
    assert!(
        output.stdout.contains(&format!("seen by  {}\n", leader.url)),
        "{}",
        output.stdout.as_str()
    );
    leader.finish();
    follower.finish();
}

#[test]
fn status_skips_node_without_cluster() {
    let outside = cluster(0, false, "").replace("\"id\":\"c1\"", "\"id\":null");
    let removed = Script::without_sessions(vec![reply("200 OK", &outside)]);
    let member = Script::without_sessions(vec![reply("200 OK", &cluster(3, true, ""))]);
    let output = run(&["status", "-e", &format!("{},{}", removed.url, member.url)]);
    assert!(output.stdout.contains("\"id\":\"c1\""), "{output:?}");
    removed.finish();
    member.finish();
}

#[test]
fn status_without_quorum_exits_with_8_and_prints_json() {
    let object = cluster(1, false, "");
    let server = Script::without_sessions(vec![reply("200 OK", &object)]);
    let output = run(&["status", "-e", &server.url]);
    output.expect(8, &format!("{object}\n"));
    assert!(output.stderr.contains("1 of 3 voters reachable, 2 needed"), "{}", output.stderr);
    server.finish();
}

#[test]
fn bench_without_reachable_node_exits_with_6() {
    let unused_address = free_address().unwrap().to_string();
    // On a busy machine, a shorter benchmark can end before its first request.
    let arguments = ["bench", "get", "--duration", "2s", "--warmup", "0", "-e", &unused_address];
    let output = run(&arguments);
    assert_eq!(output.code, Some(6), "{output:?}");
    let report: serde_json::Value = serde_json::from_str(output.stdout.as_str()).unwrap();
    assert_eq!(report["ops"], 0);
    assert!(report["errors"]["unreachable"].as_u64().unwrap() > 0);
}

#[test]
fn txn_explains_why_keys_are_missing() {
    let body = r#"{"succeeded":true,"revision":2,"results":[{"get":{"items":[],"more":true}}]}"#;
    for (head, code, reason) in
        [("200 OK\r\nidempotency-replayed: true", 1, "was retried"), ("200 OK", 0, "too many keys")]
    {
        let server = Script::without_sessions(vec![reply(head, body)]);
        let output = run_with_input(&["txn", "-e", &server.url], b"then\nget a\nelse\ndel a\n");
        assert!(output.expect(code, "").stderr.contains(reason), "{output:?}");
    }
}

#[test]
fn txn_rejects_text_that_is_probably_a_mistake() {
    for (text, reason) in [
        ("if n != 10 # c", "a comment needs its own line"),
        ("if n = 10 then put z 1", "each operation needs its own line"),
        ("then put a 1 else get a", "each operation needs its own line"),
        ("then put k v --ttl 30s", "options are not supported"),
        ("then put --ttl 30s k v", "put has no option --ttl"),
        ("then put f @env", "cannot read a value from a file"),
        ("then del --prefix", "expected: del --prefix P"),
        ("then del --prefix a # c", "expected: del --prefix P"),
    ] {
        let output = run_with_input(&["txn"], text.as_bytes());
        assert!(output.expect(2, "").stderr.contains(reason), "{text}: {output:?}");
    }
    let body = r#"{"succeeded":true,"revision":2,"results":[]}"#;
    let server = Script::without_sessions(vec![reply("200 OK", body)]);
    let valid = b"then\nput a \"@b # c --d\"\nput color #fff\nput b now and then";
    run_with_input(&["txn", "-e", &server.url], valid).expect(0, "");
}

#[test]
fn variable_raises_the_time_limit_of_requests_but_never_lowers_it() {
    let cases = [(None, 5), (Some("30s"), 30), (Some("1s"), 5), (Some("soon"), 5)];
    for (text, seconds) in cases {
        let server = Script::without_sessions(vec![reply("200 OK", "blue")]);
        let mut command = remex_command(&["get", "color", "-e", &server.url]);
        match text {
            Some(text) => command.env("REMEX_REQUEST_TIMEOUT", text),
            None => command.env_remove("REMEX_REQUEST_TIMEOUT"),
        };
        let output = CommandOutput::from(command.output().unwrap());
        assert_eq!(output.stderr.contains("is ignored"), text == Some("soon"), "{output:?}");
        let request = server.finish().remove(0);
        let limit_ms: u64 = header(&request, "remex-timeout-ms").unwrap().parse().unwrap();
        // The header has the time that is left.
        assert!(limit_ms > seconds * 200 && limit_ms <= seconds * 1000, "{text:?}: {limit_ms}");
    }
}
