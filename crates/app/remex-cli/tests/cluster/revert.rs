//! Reverts on real nodes.

use std::thread;

use remex_testkit::cluster::{Node, new_command};
use remex_testkit::http::Reply;
use remex_testkit::wait;
use serde_json::{Value, json};

use crate::cluster::browsing::etcd_put;
use crate::cluster::users::User;
use crate::cluster::{binary, expect_success, get, put, start, text_at, wait_for_settings};

fn post(user: &User<'_>, body: &Value) -> Reply {
    user.send(&format!("POST /v1/revert {body}"))
}

#[track_caller]
fn ok(reply: Reply) -> Value {
    assert!(matches!(reply.status, 200 | 201), "{}: {}", reply.status, reply.text());
    reply.json().unwrap()
}

pub(super) fn revision(node: &Node) -> u64 {
    ok(node.get("/v1/kv?limit=1").unwrap())["revision"].as_u64().unwrap()
}

/// Returns the keys under `app/` with everything that a revert restores.
pub(super) fn state(node: &Node) -> Vec<Value> {
    let page = ok(node.get("/v1/kv?prefix=app/&limit=10000").unwrap());
    let fields = |it: &Value| json!([it["key"], it["value"], it["json"], it["text"], it["lease"]]);
    page["items"].as_array().unwrap().iter().map(fields).collect()
}

pub(super) fn put_many(user: &User<'_>, numbers: std::ops::Range<usize>, value: usize) {
    let put = |number| json!({ "put": { "key": format!("app/{number:05}"), "value": value } });
    ok(user.send(&format!("POST /v1/batch {}", numbers.map(put).collect::<Value>())));
}

/// Runs the last command in a message as it is printed, and returns all its output.
pub(super) fn run_printed(message: &str, node: &Node) -> String {
    let command = &message[message.rfind("remex revert").unwrap() + "remex".len()..];
    let yes = if command.contains("--yes") { "" } else { " --yes" };
    let script = format!("\"$0\"{yes}{} 2>&1", command.trim_end());
    let mut shell = new_command("bash");
    shell.args(["-c", &script]).arg(binary()).env("REMEX_ENDPOINTS", node.address().to_string());
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn revert_restores_exact_values_at_one_revision_and_can_be_undone() {
    let cluster = start(1);
    let (node, user) = (&cluster.nodes()[0], User(&cluster.nodes()[0], ""));
    for (key, value) in [("app/config", "{ \"n\": 1.50 }"), ("app/gone", "a"), ("app/same", "1")] {
        put(node, key, value);
    }
    etcd_put(node, b"app/\xff\n", b"\0\xfe");
    let not_json = [("content-type", "application/octet-stream")];
    ok(node.client().request("PUT", "/v1/kv/app/flag", &not_json, b"7").unwrap());
    let (to, good) = (revision(node), state(node));
    for (key, value) in [("app/config", "{\"n\":2}"), ("app/new", "1"), ("app/same", "1")] {
        put(node, key, value);
    }
    put(node, "app/flag", "7");
    put(node, "other", "1");
    etcd_put(node, b"app/\xff\n", b"b");
    ok(user.send("DELETE /v1/kv/app/gone"));
    let (before, broken) = (revision(node), state(node));

    let line = format!("revert --prefix app/ --to {to}");
    let preview = expect_success(user.run(&format!("{line} --dry-run"), ""));
    assert!(
        preview.contains("/n: 2 → 1.50") && preview.contains("would revert 5 keys"),
        "{preview}"
    );
    assert_eq!((user.run(&line, "").code, revision(node)), (Some(9), before));
    let done = user.run(&format!("{line} --yes"), "");
    assert_eq!((done.code, revision(node), state(node)), (Some(0), before + 1, good), "{done:?}");
    assert_eq!(ok(user.send("GET /v1/kv/app/same?meta"))["version"], 2);
    assert!(expect_success(user.run(&line, "")).starts_with("nothing to revert"));
    run_printed(&done.stderr, node);
    assert_eq!((state(node), get(node, "other")), (broken, "1".to_owned()));

    let binary_key = json!({ "key": { "base64": "YXBwL/8K" }, "to": to.to_string() });
    assert_eq!(ok(post(&user, &binary_key))["count"], 1);
    assert_eq!(ok(user.send(&format!("PUT /v1/kv/app/gone?from_rev={to}")))["version"], 1);
    assert_eq!(get(node, "app/gone"), "a");
    assert_eq!(user.send(&format!("PUT /v1/kv/app/new?from_rev={to}")).status, 404);
    assert_eq!(user.send(&format!("PUT /v1/kv/app/gone?from_rev={to} b")).status, 400);
    assert_eq!(ok(post(&user, &json!({ "prefix": "", "to": "0s" })))["applied"], false);
    let typo = user.run("revert app/confg --to 2 --yes", "");
    assert!(typo.code == Some(3) && typo.stderr.contains("has no history"), "{typo:?}");
    let early = user.run("revert app/config --to 1000d --dry-run", "");
    assert!(early.stderr.contains("the store was still empty"), "{early:?}");
    let future = user.run("revert app/config --to 99999", "");
    assert!(future.code == Some(3) && future.stderr.contains("99999"), "{future:?}");
    for body in [json!({ "to": 1 }), json!({ "key": "", "to": 1 }), json!({ "key": "a", "to": 0 })]
    {
        assert_eq!(post(&user, &body).status, 400, "{body}");
    }
}

#[test]
fn any_change_in_the_range_after_the_preview_fails_the_revert() {
    let cluster = start(1);
    let (node, user) = (&cluster.nodes()[0], User(&cluster.nodes()[0], ""));
    (0..3).for_each(|part| put_many(&user, part * 1000..(part + 1) * 1000, 1));
    let to = revision(node);
    put(node, "app/00007", "2");
    for (prefix, change, status) in [
        ("app/", "PUT /v1/kv/app/02998 1", 412),
        ("app/", "DELETE /v1/kv/app/02999", 412),
        ("app/", "PUT /v1/kv/app/new 1", 412),
        ("empty/", "PUT /v1/kv/empty/new 1", 412),
        ("app/", "PUT /v1/kv/outside 1", 200),
    ] {
        let preview = ok(post(&user, &json!({ "prefix": prefix, "to": to, "dry_run": true })));
        let changed = ok(user.send(change))["revision"].as_u64().unwrap();
        let body = json!({ "prefix": prefix, "to": to, "if_revision": preview["revision"] });
        let reply = post(&user, &body);
        assert_eq!(reply.status, status, "{change}: {}", reply.text());
        assert_eq!(revision(node), changed + u64::from(status == 200));
    }
}

#[test]
fn applied_revert_has_the_earlier_state_despite_concurrent_writers_and_retries() {
    let cluster = start(3);
    let [a, b, c] = cluster.nodes() else { panic!("three nodes") };
    wait_for_settings(a);
    put_many(&User(a, ""), 0..20, 0);
    let to = revision(a);
    let values = |at: &Value| {
        let page = ok(c.get(&format!("/v1/kv?prefix=app/&rev={at}")).unwrap());
        let items = page["items"].as_array().unwrap().iter();
        items.map(|it| json!([it["key"], it["value"]])).collect::<Vec<_>>()
    };
    let (good, body) = (values(&json!(to)), json!({ "prefix": "app/", "to": to }).to_string());
    let send = |node: &Node, key: &str, body: &str| {
        let headers = [("idempotency-key", key)];
        node.client().request("POST", "/v1/revert", &headers, body.as_bytes()).unwrap()
    };
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for number in 0..60 {
                let method = if number % 2 == 0 { "DELETE" } else { "PUT" };
                let request = format!("{method} /v1/kv/app/{:05}", number % 25);
                wait::until("write", || User(b, "").send(&request).status < 300);
            }
        });
        // A revert can lose against the writer, or time out on a busy machine. At least one must succeed.
        let mut attempt = 0;
        let mut revert = || {
            attempt += 1;
            let reply = send(c, &attempt.to_string(), &body);
            if matches!(reply.status, 412 | 503 | 504) {
                return false;
            }
            assert_eq!(values(&ok(reply)["revision"]), good);
            true
        };
        while !writer.is_finished() {
            revert();
        }
        wait::until("revert", revert);
    });

    put(a, "app/00001", "1");
    let first = ok(send(a, "once", &body));
    put(a, "app/00002", "2");
    let retry = send(b, "once", &body);
    assert_eq!(retry.header("idempotency-replayed"), Some("true"));
    let retry = ok(retry);
    assert_eq!((&retry["revision"], &retry["count"]), (&first["revision"], &first["count"]));
    assert_eq!(send(b, "once", &body.replace("app/", "app/0")).status, 409);
    // The retry also succeeds when a new revert would be too large.
    put_many(&User(a, ""), 0..1024, 3);
    put(a, "app/new", "1");
    assert_eq!(ok(send(c, "once", &body))["revision"], first["revision"]);
    assert_eq!((send(c, "new", &body).status, get(a, "app/00002")), (413, "3".to_owned()));
}

#[test]
fn large_revert_is_refused_with_a_command_that_works() {
    let cluster = start(1);
    let (node, user) = (&cluster.nodes()[0], User(&cluster.nodes()[0], ""));
    wait_for_settings(node);
    put_many(&user, 0..30, 1);
    let (to, good) = (revision(node), state(node));
    put_many(&user, 10..50, 2);
    let broken = state(node);
    expect_success(user.run("settings max-batch-ops 16", ""));
    let refused = user.run(&format!("revert --prefix app/ --to {to} --yes"), "");
    assert!(refused.code == Some(1) && refused.stderr.contains("of 40 keys"), "{refused:?}");
    assert_eq!(revision(node), to + 1);
    let done = run_printed(&refused.stderr, node);
    assert_eq!((revision(node), state(node)), (to + 4, good), "{done}");
    run_printed(&done, node);
    assert_eq!(state(node), broken);
}

#[test]
fn revert_keeps_time_limits_and_leaves_locks_alone() {
    let cluster = start(1);
    let (node, user) = (&cluster.nodes()[0], User(&cluster.nodes()[0], ""));
    let grant = || text_at(&user.send(r#"POST /v1/leases {"ttl":"1h"}"#), "/id");
    let (live, ended, newer) = (grant(), grant(), grant());
    for (key, lease) in [("live", &live), ("ended", &ended), ("renewed", &ended)] {
        ok(user.send(&format!("PUT /v1/kv/app/{key}?lease={lease} 1")));
    }
    let to = revision(node);
    ok(user.send("DELETE /v1/kv/app/live"));
    ok(user.send(&format!("DELETE /v1/leases/{ended}")));
    for key in ["renewed", "new"] {
        ok(user.send(&format!("PUT /v1/kv/app/{key}?lease={newer} 2")));
    }
    let lock = text_at(&user.send(r#"POST /v1/locks/app/lock {"ttl":"1h"}"#), "/lease");
    let reverted = ok(post(&user, &json!({ "prefix": "app/", "to": to })));
    assert_eq!(
        (&reverted["count"], reverted["warnings"].as_array().unwrap().len()),
        (&json!(3), 5)
    );
    let leases: Vec<_> = state(node).iter().map(|key| key[4].clone()).collect();
    assert_eq!(
        (leases, get(node, "app/renewed")),
        ([live, lock, newer].map(Value::from).into(), "1".into())
    );
    ok(post(&user, &json!({ "key": "app/ended", "to": to })));
    assert_eq!(state(node)[0], json!(["app/ended", 1, true, null, null]));
}

#[test]
fn lease_is_part_of_the_state_in_history_diff_and_revert() {
    let cluster = start(1);
    let (node, user) = (&cluster.nodes()[0], User(&cluster.nodes()[0], ""));
    let run = |line: &str| expect_success(user.run(line, ""));
    put(node, "app/k", "v");
    run("touch app/k --ttl 1h");
    for line in ["history app/k -o table", "diff app/k", "diff --prefix app/ 2"] {
        assert!(run(line).contains("same value; now expires with the lease"), "{line}");
    }
    assert!(run("revert app/k --to 2 --yes").contains("no longer expires"));
    assert_eq!(state(node)[0][4], Value::Null);

    // The lease of revision 3 has ended with its only key, so it cannot return.
    let ended = ok(post(&user, &json!({ "key": "app/k", "to": 3 })));
    assert!(ended["count"] == 0 && ended["warnings"][0].is_string(), "{ended}");
    let lease = text_at(&user.send(r#"POST /v1/leases {"ttl":"1h"}"#), "/id");
    ok(user.send(&format!("PUT /v1/kv/app/k?lease={lease} v")));
    let failed = user.run("revert app/k --to 3 --yes", "");
    assert!(failed.code == Some(1) && failed.stderr.contains("--no-ttl"), "{failed:?}");

    run("touch app/k --no-ttl");
    run("revert --prefix app/ --to 5 --yes");
    assert_eq!(state(node)[0][4], lease);
    put(node, "app/k", "w");
    assert!(run("diff app/k").contains(&format!("no longer expires with the lease {lease}")));
}

#[test]
fn revert_obeys_permissions_quotas_and_the_end_of_the_history() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    ["app/a", "app/b", "other"].iter().for_each(|key| put(node, key, "1"));
    let to = revision(node);
    let token = User(node, "").auth("enable");
    let root = User(node, &token);
    let tokens = ["read", "write", "read,write"].map(|it| root.add_user(&it.replace(',', "-"), it));
    let [reader, writer, editor] = tokens.each_ref().map(|token| User(node, token));
    ok(root.send("DELETE /v1/kv/app/a"));
    let body = |prefix, dry_run| json!({ "prefix": prefix, "to": to, "dry_run": dry_run });
    for (user, prefix) in [(&reader, "app/"), (&writer, "app/"), (&editor, "")] {
        assert_eq!(
            [true, false].map(|dry_run| post(user, &body(prefix, dry_run)).status),
            [403; 2]
        );
    }
    // Even without changes, this revert would need an entry in the log.
    let unchanged = json!({ "key": "app/b", "to": to, "if_revision": to });
    assert_eq!([&reader, &editor].map(|user| post(user, &unchanged).status), [403, 200]);
    assert_eq!(writer.send(&format!("PUT /v1/kv/app/a?from_rev={to}")).status, 403);
    expect_success(root.run("quota set small --prefix app/ --keys 1", ""));
    assert_eq!(text_at(&post(&editor, &body("app/", false)), "/code"), "quota_exceeded");
    expect_success(root.run("quota remove small --yes", ""));
    expect_success(editor.run(&format!("revert --prefix app/ --to {to} --yes"), ""));
    assert_eq!(editor.send("GET /v1/kv/app/a").text(), "1");

    ok(root.send("PUT /v1/kv/app/b 2"));
    ok(root.send(r#"POST /v1/forget {"key":"app/b"}"#));
    for keys in ["app/b", "--prefix app/"] {
        let failed = editor.run(&format!("revert {keys} --to {to} --yes"), "");
        assert!(failed.code == Some(3) && failed.stderr.contains("erased"), "{failed:?}");
    }
    assert_eq!(editor.send("GET /v1/kv/app/b").text(), "2");
}
