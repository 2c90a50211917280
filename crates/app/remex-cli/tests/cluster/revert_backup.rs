//! `remex revert --from-backup` and its route.

use remex_testkit::cluster::Cluster;
use serde_json::json;

use crate::cluster::browsing::etcd_put;
use crate::cluster::revert::{put_many, revision, run_printed, state};
use crate::cluster::users::User;
use crate::cluster::{expect_success, get, put, start, wait_for_settings};

/// Saves a snapshot, and returns the option that names it.
fn save(cluster: &Cluster) -> String {
    let file = cluster.directory().join("saved.snapshot").display().to_string();
    expect_success(User(&cluster.nodes()[0], "").run(&format!("snapshot save {file}"), ""));
    format!("--from-backup {file}")
}

#[test]
fn prefix_returns_from_a_backup_in_one_revision_and_can_be_undone() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let run = |line: &str| User(node, "").run(line, "");
    wait_for_settings(node);
    for line in ["put app/host first", "put app/host db.old", "put app/raw 1 --raw", "put b old"] {
        expect_success(run(line));
    }
    put(node, "app/json", "{ \"n\": 1.50 }\n");
    etcd_put(node, b"app/\xff\n", b"\0\xfe");
    let lease = expect_success(run("lease grant 1h -o value"));
    expect_success(run(&format!("put app/leased 1 --lease {}", lease.trim())));
    let saved = state(node);
    let backup = save(&cluster);
    for line in ["del --prefix app/ --yes", "put app/host db.new", "put app/new 1", "put b new"] {
        expect_success(run(line));
    }
    let damaged = state(node);
    let before = revision(node);

    let unconfirmed = run(&format!("revert --prefix app/ {backup}"));
    assert_eq!(unconfirmed.code, Some(9));
    assert!(unconfirmed.stdout.contains("-db.new\n+db.old\n"), "{unconfirmed:?}");
    assert!(unconfirmed.stderr.contains("`app/new`: not in the backup"), "{unconfirmed:?}");
    for subject in ["--prefix other/", "app/new"] {
        let refused = run(&format!("revert {subject} {backup} --yes"));
        assert!(refused.expect(3, "").stderr.contains("the backup has no key"), "{refused:?}");
    }
    assert_eq!(revision(node), before);

    let done = run(&format!("revert --prefix app/ {backup} --yes"));
    assert_eq!((state(node), revision(node)), (saved, before + 1), "{done:?}");
    assert_eq!(get(node, "b"), "new");
    run_printed(&done.stderr, node);
    assert_eq!(state(node), damaged);

    expect_success(run(&format!("revert app/host {backup} --to 2 --yes")));
    assert_eq!(get(node, "app/host"), "first");
}

#[test]
fn backup_brings_back_no_lock_and_no_ended_lease_and_shows_no_secret() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let user = User(node, "");
    wait_for_settings(node);
    let secret =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {}, "data": {"password": "b2xk"}});
    etcd_put(node, b"app/secret", secret.to_string().as_bytes());
    let lease = expect_success(user.run("lease grant 1h -o value", "")).trim().to_owned();
    expect_success(user.run(&format!("put app/alive 1 --lease {lease}"), ""));
    assert!(user.send(r#"POST /v1/locks/app/job {"ttl":"1h"}"#).status < 300);
    let backup = save(&cluster);
    expect_success(user.run(&format!("lease revoke {lease} --yes"), ""));
    expect_success(user.run("del --prefix app/ --yes", ""));

    let revert = format!("revert --prefix app/ {backup}");
    assert!(user.run(&format!("{revert} --dry-run --show-secrets"), "").stdout.contains("b2xk"));
    let done = user.run(&format!("{revert} --yes"), "");
    assert!(!done.stdout.contains("b2xk"), "{done:?}");
    assert!(done.stderr.contains("lease has ended") && done.stderr.contains("a lock"), "{done:?}");
    assert_eq!(Vec::from_iter(state(node).iter().map(|it| &it[0])), ["app/secret"]);
}

#[test]
fn large_prefix_needs_steps_and_loses_no_key_between_them() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let user = User(node, "");
    wait_for_settings(node);
    for start in [0, 1000, 2000] {
        put_many(&user, start..start + 800, 1);
    }
    let saved = state(node);
    let revert = format!("revert --prefix app/ {} --yes", save(&cluster));
    put_many(&user, 2790..2810, 2);
    assert!(expect_success(user.run(&revert, "")).contains("reverted 20 keys"));
    expect_success(user.run("del --prefix app/00 --yes", ""));
    put_many(&user, 1900..2900, 2);
    let refused = user.run(&revert, "");
    assert!(refused.expect(1, "").stderr.contains("--steps"), "{refused:?}");
    assert!(run_printed(&refused.stderr, node).contains("reverted 1800 keys"));
    assert_eq!(state(node), saved);
}

#[test]
fn node_writes_only_what_the_dry_run_has_checked() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let user = User(node, "");
    wait_for_settings(node);
    put(node, "app/a", "1");
    let previewed = revision(node);
    put(node, "app/meanwhile", "1");
    expect_success(user.run("settings max-value-bytes 1KiB", ""));
    let key = |name: &str, base64: &str| json!([{"key": name, "base64": base64}]);
    for (more, keys, status) in [
        (json!({"if_revision": previewed}), key("app/a", "Mg=="), 412),
        (json!({}), key("outside", "Mg=="), 400),
        (json!({}), json!([]), 404),
        (json!({"dry_run": true}), key("app/a", &"A".repeat(2000)), 413),
    ] {
        let mut body = json!({"revert": more, "keys": keys});
        body["revert"]["prefix"] = "app/".into();
        body["revert"]["to"] = 900.into();
        let reply = user.send(&format!("POST /v1/revert/backup {body}"));
        assert_eq!(reply.status, status, "{}", reply.text());
    }
    assert_eq!([get(node, "app/a"), get(node, "app/meanwhile")], ["1", "1"]);
}
