//! Tests of the commands for members, health and snapshots, with a scripted server.

use std::fs;

use remex_testkit::script::{Script, Step, reply};

use crate::cli::{binary, run};

const SHA256: &str = "9a52e4ccaaf7a745b59b003104fb6bb298a808579ca0b77cf0a1ff83d72e9a66";
const SNAPSHOT: &str = "200 OK\r\nremex-revision: 42\r\nrepr-digest: \
    sha-256=:mlLkzKr3p0W1mwAxBPtrspioCFecoLd88KH/g9cummY=:\r\n\
    content-disposition: attachment; filename=\"remex-c1-9.snapshot\"";
const BYTES: &str = "all there is";
const MEMBER: &str = r#"{"id":"04","name":"n4","role":"learner","leader":false,"client_url":"",
"peer_address":"h:2","version":null,"match_index":null,"lag":null,"last_contact_ms":null,"disk":null}
"#;

fn problem(code: &str) -> String {
    format!(r#"{{"code":"{code}","detail":"cause","hint":"remedy","outcome":"not_applied"}}"#)
}

#[test]
fn cluster_commands_change_members_by_name() {
    let ok = || reply("200 OK", MEMBER);
    let node = r#"{"id":"04","name":"n4","peer_address":"10.0.0.4:7481"}"#;
    let server = Script::without_sessions(vec![
        reply("202 Accepted", MEMBER),
        ok(),
        ok(),
        ok(),
        reply("200 OK", r#"{"leader":"02","name":"n2","term":8}"#),
        reply("200 OK", node),
        reply("202 Accepted", MEMBER),
    ]);
    let cluster =
        |arguments: &[&str]| run(&[&["cluster"], arguments, &["-e", &server.url]].concat());
    let added = cluster(&["add", "10.0.0.4:7481", "--name", "n4"]);
    added.expect(0, "n4 04 learner\n");
    assert!(added.stderr.contains("becomes a voter"), "{}", added.stderr);
    cluster(&["promote", "n4", "-o", "json"]).expect(0, MEMBER);
    cluster(&["demote", "n4", "--force"]).expect(0, "n4 04 learner\n");
    cluster(&["remove", "n4", "-q"]).expect(0, "n4 04 learner\n");
    cluster(&["transfer", "n2"]).expect(0, "n2 is now the leader, in term 8\n");
    // If the URL is an address for clients, the command first requests the peer address from the node.
    cluster(&["add", &server.url, "--learner"]).expect(0, "n4 04 learner\n");
    let requests = server.finish();
    for (request, start) in requests.iter().zip([
        "POST /v1/cluster/members HTTP",
        "POST /v1/cluster/members/n4/promote HTTP",
        "POST /v1/cluster/members/n4/demote?force=true HTTP",
        "DELETE /v1/cluster/members/n4 HTTP",
        "POST /v1/cluster/leader/transfer HTTP",
        "GET /v1/node HTTP",
        "POST /v1/cluster/members HTTP",
    ]) {
        assert!(request.starts_with(start), "{request}");
    }
    assert!(
        requests[0].ends_with(r#"{"name":"n4","peer_url":"10.0.0.4:7481"}"#),
        "{}",
        requests[0]
    );
    assert!(
        requests[6].ends_with(r#"{"peer_url":"10.0.0.4:7481","role":"learner"}"#),
        "{}",
        requests[6]
    );
}

#[test]
fn dry_run_fails_if_an_earlier_release_refuses_its_parameter() {
    for line in ["cluster remove n4", "put a 1", "settings history-age 1h", "auth disable"] {
        let refusal = || reply("400 Bad Request", &problem("unknown_parameter"));
        let server = Script::without_sessions(vec![refusal(), refusal()]);
        let line = format!("{line} --dry-run -e {}", server.url);
        let output = run(&line.split(' ').collect::<Vec<_>>());
        output.expect(1, "");
        assert!(output.stderr.contains("too old for this dry run"), "{}", output.stderr);
        assert!(server.finish()[1].contains("?dry_run=true HTTP"), "{line}");
    }
}

#[test]
fn dry_run_is_not_sent_through_a_proxy_that_drops_the_query() {
    let server = Script::without_sessions(vec![reply("200 OK", MEMBER)]);
    let output = run(&["cluster", "remove", "n4", "--dry-run", "-e", &server.url]);
    output.expect(1, "");
    assert!(output.stderr.contains("a dry run is not safe"), "{}", output.stderr);
    assert!(server.finish()[0].starts_with("GET "));
}

#[test]
fn refused_cluster_commands_have_distinct_exit_codes() {
    for (status, code, exit) in [
        ("404 Not Found", "member_not_found", 3),
        ("409 Conflict", "would_lose_quorum", 9),
        ("409 Conflict", "change_in_progress", 1),
    ] {
        let server = Script::without_sessions(vec![reply(status, &problem(code))]);
        let output = run(&["cluster", "remove", "n4", "-e", &server.url]);
        output.expect(exit, "");
        assert_eq!(output.stderr, "error: cause\nhint: remedy\n");
        server.finish();
    }
    // The client does not retry a removal, because the name could belong to a new node by then.
    let server = Script::without_sessions(vec![Step::Hang]);
    let output = run(&["cluster", "remove", "n4", "-e", &server.url]);
    output.expect(7, "");
    let members =
        format!("to check, run: {} cluster members -e {}\n", binary().display(), server.url);
    assert!(output.stderr.ends_with(&members), "{output:?}");
    assert_eq!(server.finish().len(), 1);
}

#[test]
fn cluster_members_prints_json_and_table() {
    let list = format!("{{\"changing\":false,\"members\":[{MEMBER}]}}\n");
    let server = Script::without_sessions(vec![reply("200 OK", &list), reply("200 OK", &list)]);
    run(&["cluster", "members", "-e", &server.url]).expect(0, &list);
    let output = run(&["cluster", "members", "-o", "table", "-e", &server.url]);
    assert!(
        output.stdout.contains("\nn4      04  learner  -        h:2"),
        "{}",
        output.stdout.as_str()
    );
    server.finish();
}

#[test]
fn recover_refuses_empty_directory() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().to_str().unwrap();
    let output = run(&["cluster", "recover", "--data-dir", path, "--yes"]);
    output.expect(9, "");
    assert!(output.stderr.contains(path), "{}", output.stderr);
    assert_eq!(fs::read_dir(path).unwrap().count(), 0);
}

#[test]
fn health_exits_with_0_or_8_and_can_wait() {
    let bad = r#"{"code":"not_ready","detail":"leader: none for 3 s","outcome":"not_applied"}"#;
    let ready = || reply("200 OK", "{\"status\":\"ok\"}\n");
    let not_ready = || reply("503 Service Unavailable\r\nretry-after: 1", bad);
    let server =
        Script::without_sessions(vec![ready(), not_ready(), not_ready(), not_ready(), ready()]);
    run(&["health", "-e", &server.url]).expect(0, &format!("{} ready\n", server.url));
    let output = run(&["health", "-e", &server.url]);
    output.expect(8, &format!("{} not ready leader: none for 3 s\n", server.url));
    assert!(output.stderr.contains("1 of 1 nodes not ready"), "{}", output.stderr);
    let output = run(&["health", "--wait", "-o", "json", "-e", &server.url]);
    let report = format!("[{{\"endpoint\":\"{}\",\"ready\":true,\"detail\":\"\"}}]\n", server.url);
    output.expect(0, &report);
    let gone = server.url.clone();
    server.finish();
    let output = run(&["health", "-e", &gone]);
    assert_eq!(output.code, Some(8), "{output:?}");
    assert!(output.stdout.starts_with(&format!("{gone} not ready cannot reach ")), "{output:?}");
}

#[test]
fn snapshot_save_writes_complete_file_or_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("a.snapshot");
    let path = file.to_str().unwrap();
    let server = Script::without_sessions(vec![
        reply(SNAPSHOT, BYTES),
        reply(SNAPSHOT, "something else"),
        reply("507 Insufficient Storage", &problem("no_space")),
        reply(SNAPSHOT, BYTES),
        reply(SNAPSHOT, BYTES),
    ]);
    let output = run(&["snapshot", "save", path, "-e", &server.url]);
    output.expect(0, &format!("{SHA256}  {path}\n"));
    assert!(
        output.stderr.contains("revision 42") && output.stderr.contains("12 B"),
        "{}",
        output.stderr
    );
    assert_eq!(fs::read_to_string(&file).unwrap(), BYTES);

    // A snapshot with a wrong digest does not replace the existing file.
    let output = run(&["snapshot", "save", path, "-e", &server.url]);
    output.expect(1, "");
    assert!(output.stderr.contains("digest"), "{}", output.stderr);
    assert_eq!(fs::read_to_string(&file).unwrap(), BYTES);
    run(&["snapshot", "save", path, "-e", &server.url]).expect(1, "");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1, "a temporary file was left");

    let special = directory.path().join("socket");
    let _listener = std::os::unix::net::UnixListener::bind(&special).unwrap();
    run(&["snapshot", "save", special.to_str().unwrap(), "-e", &server.url]).expect(2, "");
    assert!(!special.is_file());

    // If the target of `remex snapshot save` is a directory, the node proposes the file name. The target `-` means
    // standard output.
    let parent = directory.path().to_str().unwrap();
    let output = run(&["snapshot", "save", parent, "-o", "json", "-e", &server.url]);
    let printed: serde_json::Value = serde_json::from_str(output.stdout.as_str()).unwrap();
    assert_eq!((&printed["revision"], &printed["sha256"]), (&42.into(), &SHA256.into()));
    let proposed = directory.path().join("remex-c1-9.snapshot");
    assert_eq!(fs::read_to_string(proposed).unwrap(), BYTES);
    let output = run(&["snapshot", "save", "-", "-e", &server.url]);
    output.expect(0, BYTES);
    assert!(output.stderr.contains(SHA256), "{}", output.stderr);
    server.finish();
}

#[test]
fn invalid_snapshot_file_exits_with_8() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("a.snapshot");
    fs::write(&file, "no snapshot at all").unwrap();
    let (path, data) = (file.to_str().unwrap(), directory.path().join("data"));
    run(&["snapshot", "verify", path]).expect(8, "");
    run(&["snapshot", "restore", path, "--data-dir", data.to_str().unwrap()]).expect(8, "");
    assert!(!data.exists());
}

#[test]
fn bench_stops_at_first_invalid_request() {
    let server =
        Script::without_sessions(vec![reply("413 Too Large", &problem("value_too_large"))]);
    let arguments = ["bench", "put", "--clients", "1", "--duration", "1h", "--warmup", "0"];
    let output = run(&[&arguments[..], &["-e", &server.url]].concat());
    output.expect(1, "");
    assert!(
        output.stderr.contains("cause") && output.stderr.contains("hint: remedy"),
        "{output:?}"
    );
    server.finish();
}
