//! Pointers, patches and increments in clusters of real processes.

use std::collections::BTreeSet;
use std::thread;

use remex_client::{Client, Code, Options, Patch};
use remex_testkit::cluster::{Node, TEST_TIMEOUT};
use remex_testkit::http::Reply;
use remex_testkit::wait;

use crate::cluster::users::User;
use crate::cluster::{
    expect_success, get, put, restart_all, run_on, send, start, text_at, wait_for_settings,
};

const MERGE: (&str, &str) = ("content-type", "application/merge-patch+json");
const OPERATIONS: (&str, &str) = ("content-type", "application/json-patch+json; charset=utf-8");

fn patch(node: &Node, target: &str, headers: &[(&str, &str)], body: &str) -> Reply {
    node.client().request("PATCH", &format!("/v1/kv/{target}"), headers, body.as_bytes()).unwrap()
}

/// Returns the status and the code of an error.
fn failure(reply: &Reply) -> String {
    format!("{} {}", reply.status, text_at(reply, "/code"))
}

#[test]
fn short_burst_of_patches_on_three_nodes_loses_no_update_and_gets_no_error() {
    patch_concurrently(2);
}

#[test]
#[ignore = "slow"]
fn concurrent_patches_on_three_nodes_lose_no_update_and_get_no_error() {
    patch_concurrently(20);
}

fn patch_concurrently(rounds: usize) {
    const CLIENTS: usize = 32;
    let cluster = start(3);
    put(&cluster.nodes()[0], "a", "{}");
    let work = |number: usize| {
        let (mut client, mut sums) = (cluster.nodes()[number % 3].client(), Vec::new());
        for round in 0..rounds {
            let body = format!(r#"{{"{number}":{{"{round}":true}}}}"#);
            let reply = client.request("PATCH", "/v1/kv/a", &[MERGE], body.as_bytes()).unwrap();
            assert_eq!(reply.status, 200, "{}", reply.text());
            let reply = send(&mut client, "PATCH", "/v1/kv/a?incr&path=/sum", &[]);
            sums.push(
                reply.json().unwrap()["value"].as_u64().unwrap_or_else(|| panic!("{reply:?}")),
            );
        }
        sums
    };
    let sums: BTreeSet<u64> = thread::scope(|scope| {
        let threads: Vec<_> = (0..CLIENTS).map(|it| scope.spawn(move || work(it))).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    assert!(sums.into_iter().eq(1..=(CLIENTS * rounds) as u64));
    assert_eq!(get(&cluster.nodes()[1], "a").matches("true").count(), CLIENTS * rounds);
}

#[test]
fn retry_gets_first_result_on_every_node_after_leader_change_and_restart() {
    let mut cluster = start(3);
    put(&cluster.nodes()[0], "a", r#"{"old":1}"#);
    let check = |node: &Node| {
        let retry = |target, name, body| {
            let mut last = None;
            wait::until("response to the patch", || {
                last.insert(patch(node, target, &[OPERATIONS, ("idempotency-key", name)], body))
                    .status
                    < 500
            });
            last.unwrap()
        };
        let test = retry("a", "test", r#"[{"op":"test","path":"/n","value":5}]"#);
        assert_eq!(failure(&test), "422 patch_failed");
        assert_eq!(retry("a?incr=5&path=/n", "add", "").json().unwrap()["value"], 5);
        let removed = retry("a", "remove", r#"[{"op":"remove","path":"/old"}]"#);
        assert_eq!(removed.json().unwrap()["version"], 3);
        assert_eq!(failure(&retry("a?incr=6&path=/n", "add", "")), "409 conflict");
    };
    cluster.nodes().iter().for_each(check);
    assert_eq!(patch(&cluster.nodes()[0], "a?incr=2&path=/n", &[], "").status, 200);
    let leader = cluster.wait_leader().unwrap();
    cluster.node(leader).kill().unwrap();
    check(&cluster.nodes()[(leader + 1) % 3]);
    cluster.node(leader).start().unwrap();
    restart_all(&mut cluster);
    cluster.nodes().iter().for_each(check);
    assert_eq!(get(&cluster.nodes()[0], "a"), r#"{"n":7}"#);
}

#[tokio::test]
#[ignore = "slow"]
async fn increments_of_client_count_once_while_leader_is_killed() {
    let mut cluster = start(3);
    wait_for_settings(&cluster.nodes()[0]);
    let endpoints = cluster.nodes().iter().map(|node| node.address().to_string().parse().unwrap());
    let options = Options { timeout: TEST_TIMEOUT, retries: u32::MAX, ..Options::default() };
    let client = Client::new(endpoints.collect(), options).unwrap();
    let (leader, mut tasks) = (cluster.wait_leader().unwrap(), tokio::task::JoinSet::new());
    for _ in 0..16 {
        let client = client.clone();
        tasks.spawn(async move {
            let mut sums = Vec::new();
            for _ in 0..20 {
                sums.push(client.increment("n", "/a", 1).await.unwrap().parse::<u32>().unwrap());
            }
            sums
        });
    }
    while client.get("n").await.unwrap().is_none_or(|entry| entry.version < 40) {}
    cluster.node(leader).kill().unwrap();
    let sums: BTreeSet<_> = tasks.join_all().await.into_iter().flatten().collect();
    assert!(sums.into_iter().eq(1..=320));
    assert_eq!(client.get_path("n", "/a").await.unwrap().unwrap().value, "320");
    assert_eq!(client.get_path("n", "/b").await.unwrap(), None);
    let error = client.patch("n", &Patch::increment("", 1)).await.unwrap_err();
    assert_eq!(error.code, Code::PATCH_FAILED);
}

#[test]
fn http_api_reads_parts_and_explains_failures() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let raw = [("content-type", "application/octet-stream")];
    let stored = node.client().request("PUT", "/v1/kv/a?ttl=1h", &raw, br#"{"b":[1.50]}"#).unwrap();
    assert_eq!(get(node, "a?path=/b/0"), "1.50");
    assert_eq!(failure(&node.get("/v1/kv/a?path=/c").unwrap()), "404 path_not_found");
    assert_eq!(failure(&node.get("/v1/kv/a?path=c").unwrap()), "400 bad_request");
    let if_match = ("if-match", stored.header("etag").unwrap());
    let patched = patch(node, "a", &[MERGE, if_match], r#"{"c":9007199254740992}"#);
    assert_eq!(text_at(&patched, "/lease"), text_at(&stored, "/lease"));
    assert_eq!(text_at(&patch(node, "a?incr=+1&path=/c", &[], ""), "/text"), "9007199254740993");
    let copies = format!("[{}]", [r#"{"op":"copy","from":"/b","path":"/b/-"}"#; 64].join(","));
    for (target, headers, body, expected) in [
        ("a", &[MERGE, if_match][..], "{}", "412 revision_mismatch"),
        ("missing", &[MERGE], "{}", "404 key_not_found"),
        ("a", &[MERGE], "", "400 invalid_json"),
        ("a", &[OPERATIONS], "{}", "400 bad_request"),
        ("a", &[OPERATIONS], &copies, "413 value_too_large"),
        ("a", &[], "{}", "415 unsupported_media_type"),
        ("a?ttl=1h", &[MERGE], "{}", "400 bad_request"),
        ("a?incr=x", &[], "", "400 bad_request"),
        ("a?incr", &[], "", "422 patch_failed"),
    ] {
        assert_eq!(failure(&patch(node, target, headers, body)), expected, "{target} {body}");
    }
    let read = node.get("/v1/kv/a").unwrap();
    assert_eq!(read.text(), r#"{"b":[1.50],"c":9007199254740993}"#);
    assert_eq!(read.header("remex-lease"), stored.header("remex-lease"));
    assert_eq!(patch(node, "a?lease=0", &[MERGE], "").status, 200);
}

#[test]
fn commands_patch_and_increment_with_permissions() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    assert_eq!(expect_success(run_on(node, &["incr", "app/n", "-3"])), "-3\n");
    let token = User(node, "").auth("enable");
    let root = User(node, &token);
    assert_eq!(root.send("PUT /v1/kv/app/a?ttl=1h {}").status, 201);
    let tokens = [("r", "read"), ("w", "write"), ("rw", "read,write")]
        .map(|(name, verbs)| root.add_user(name, verbs));
    for (token, code) in tokens.iter().zip([5, 5, 0]) {
        let output = User(node, token).run("patch app/a -", "\u{feff}{\"b\": 1}\r\n");
        assert_eq!(output.code, Some(code), "{output:?}");
    }
    // A patch that fails is denied too, because its failure can be stored.
    assert_eq!(failure(&User(node, &tokens[0]).send("PATCH /v1/kv/app/a?incr")), "403 denied");
    for (line, code, printed) in [
        ("incr app/a 0.5 --path /b", 0, "1.5\n"),
        (r#"patch app/a [{"op":"copy","from":"/b","path":"/c"}]"#, 0, ""),
        ("get app/a --path /c", 0, "1.5"),
        ("get app/a --path /d", 3, ""),
        ("patch app/a {} --if-rev 1", 4, ""),
        ("incr app/a", 4, ""),
        ("patch app/a {b:1}", 2, ""),
        ("incr app/n one", 2, ""),
        ("incr other", 5, ""),
    ] {
        let output = User(node, &tokens[2]).run(line, "");
        assert_eq!((output.code, &*output.stdout), (Some(code), printed), "{line}: {output:?}");
    }
}
