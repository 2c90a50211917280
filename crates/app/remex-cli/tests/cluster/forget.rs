//! Erasing the earlier values of a key in clusters of real processes.

use std::fs;
use std::path::Path;

use remex_testkit::cluster::{Node, new_command};
use serde_json::json;

use crate::cluster::browsing::etcd_put;
use crate::cluster::users::User;
use crate::cluster::{
    binary, expect_success, get, put, restart_all, run_on, start, start_small, wait_for_settings,
};

const LEAK: &str = "kQ7zX2mW9vB4";

fn has_leak(bytes: &[u8]) -> bool {
    bytes.windows(LEAK.len()).any(|it| it == LEAK.as_bytes())
}

/// Returns whether any file below a path contains the leaked value.
fn files_have_leak(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| files_have_leak(&entry.path())),
        Err(_) => fs::read(path).is_ok_and(|bytes| has_leak(&bytes)),
    }
}

/// Checks all ways to read the key `app/db`, which had the leaked value at revision 3.
fn assert_unreadable(node: &Node) {
    assert_eq!(get(node, "app/db"), "public");
    let requests = [
        ("GET /v1/kv/app/db?rev=3", 410),
        ("GET /v1/kv?prefix=app/&rev=3", 410),
        ("GET /v1/diff?prefix=app/&from=3", 410),
        ("GET /v1/history?prefix=app/&diff", 200),
        ("GET /v1/snapshot", 200),
        (r#"POST /v3/kv/range {"key":"YXBwL2Ri","revision":3}"#, 400),
        ("GET /v1/kv/app/other?rev=3", 200),
        ("GET /v1/kv?prefix=app/&rev=4", 200),
    ];
    for (request, status) in requests {
        let reply = User(node, "").send(request);
        assert_eq!((reply.status, has_leak(&reply.body)), (status, false), "{request}");
    }
    for from in ["3", "4&prev"] {
        let watch = node.get(&format!("/v1/watch?prefix=app/&from={from}")).unwrap().text();
        assert!(watch.contains("compacted") && !watch.contains(LEAK), "{watch}");
    }
    let audit = node.get("/v1/audit").unwrap().text();
    assert!(audit.contains("key.forget") && audit.contains("public") && !audit.contains(LEAK));
}

#[test]
#[ignore = "slow"]
fn forgotten_value_is_unreadable_on_all_nodes_and_leaves_new_data_directories() {
    let mut cluster = start_small(3);
    let first = &cluster.nodes()[0];
    wait_for_settings(first);
    let settings = r#"PUT /v1/settings {"audit-keys":"on","audit-values":"on"}"#;
    assert_eq!(User(first, "").send(settings).status, 200);
    for (key, value) in [("app/other", "1"), ("app/db", LEAK), ("app/db", "public")] {
        put(first, key, value);
    }
    for node in cluster.nodes() {
        assert!(has_leak(&node.get("/v1/snapshot").unwrap().body));
        assert!(files_have_leak(node.data_directory()));
    }
    let preview = expect_success(run_on(first, &["forget", "app/db", "--dry-run"]));
    assert_eq!(preview, "would erase 1 earlier value of 'app/db'\n");
    assert_eq!(run_on(first, &["forget", "app/db"]).code, Some(9));
    assert_eq!(get(first, "app/db?rev=3"), LEAK);

    cluster.node(2).kill().unwrap();
    let output = run_on(&cluster.nodes()[0], &["forget", "app/db", "--yes"]);
    assert!(output.stderr.contains("the current value stays"), "{output:?}");
    assert!(expect_success(output).starts_with("erased "));
    cluster.node(2).start().unwrap();
    cluster.wait_ready().unwrap();
    cluster.nodes().iter().for_each(assert_unreadable);
    restart_all(&mut cluster);
    cluster.nodes().iter().for_each(assert_unreadable);

    cluster.node(2).kill().unwrap();
    fs::remove_dir_all(cluster.nodes()[2].data_directory()).unwrap();
    cluster.node(2).start().unwrap();
    cluster.wait_ready().unwrap();
    cluster.wait_voters(2, &["n1", "n2", "n3"]);
    assert_unreadable(&cluster.nodes()[2]);
    assert!(!files_have_leak(cluster.nodes()[2].data_directory()));
}

#[test]
fn forget_needs_an_admin_and_works_on_deleted_keys_of_any_bytes() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    etcd_put(node, b"app/\xff", LEAK.as_bytes());
    let delete = User(node, "").send(r#"POST /v3/kv/deleterange {"key":"YXBwL/8="}"#);
    assert_eq!(delete.status, 200);
    let root = User(node, "").auth("enable");
    let [writer, admin] = [("bob", "read,write"), ("ada", "admin")]
        .map(|(name, verbs)| User(node, &root).add_user(name, verbs));
    let key = json!({ "base64": "YXBwL/8=" });
    for dry_run in [true, false] {
        let request = format!("POST /v1/forget {}", json!({ "key": key, "dry_run": dry_run }));
        assert_eq!(User(node, &writer).send(&request).status, 403);
        let expected = json!({
            "key": key, "applied": !dry_run, "oldest_revision": 3, "values": 1, "more": false, "exists": false,
        });
        assert_eq!(User(node, &admin).send(&request).json().unwrap(), expected);
    }
    let history = User(node, &writer).send("GET /v1/history?prefix=app/").json().unwrap();
    assert_eq!((&history["end"]["forgotten"], &history["items"][1]), (&json!(true), &json!(null)));
    assert!(history["items"][0]["time"].is_string(), "{history}");
    for body in ["", "{}", r#"{"key":""}"#, r#"{"key":"a","dryrun":true}"#, r#"{"prefix":"a"}"#] {
        assert_eq!(
            User(node, &root).send(&format!("POST /v1/forget {body}")).status,
            400,
            "{body}"
        );
    }
}

#[test]
fn forget_ends_with_a_warning_while_the_key_has_a_value() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, "-key", LEAK);
    for options in [&["--yes"][..], &["--yes", "--quiet"]] {
        let mut forget = new_command(binary());
        forget.env("REMEX_ENDPOINTS", node.address().to_string());
        let output = forget.arg("forget").args(options).args(["--", "-key"]).output().unwrap();
        let notes = String::from_utf8(output.stderr).unwrap();
        let last = notes.lines().last().unwrap();
        assert!(last.starts_with("warning: the current value stays readable"), "{notes}");
        assert!(last.ends_with(" forget -- -key"), "{notes}");
    }
}
