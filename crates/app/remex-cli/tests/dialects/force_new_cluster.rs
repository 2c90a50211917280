//! Tests of `remex as etcd --force-new-cluster`.

use std::fs;

use remex_testkit::cluster::TEST_TIMEOUT;
use remex_testkit::wait;
use serde_json::{Value, json};

use super::adopt_members::Members;
use super::as_etcd::{gateway, wait_until_healthy};
use super::send;

const FORCE: &str = "--force-new-cluster";

type Start = fn(&mut Members, &'static str, &str);

fn start_and_wait(members: &mut Members, key: &'static str, more: &str) {
    members.start_remex(key, more);
    wait_until_healthy(&mut members.sandbox, members.running[key], members.options[key].client);
}

/// Returns the exit code and the log of a member.
fn wait_for_exit(members: &mut Members, key: &str) -> (Option<i32>, String) {
    let process = members.running.remove(key).unwrap();
    let status = members.sandbox.process(process).wait_exit(TEST_TIMEOUT).unwrap();
    (status.code(), members.sandbox.stderr(process))
}

fn list_names(members: &Members, key: &str) -> Vec<Value> {
    let list = gateway(members.options[key].client, "list", &json!({}));
    list["members"].as_array().unwrap().iter().map(|it| it["name"].clone()).collect()
}

#[test]
fn survivor_keeps_its_ids_and_its_revision_and_a_lost_member_cannot_return() {
    let members = &mut Members::new(&["a", "b"]);
    let client = members.options["a"].client;
    let read = || {
        let reply = send(client, "POST", "/v3/kv/range", r#"{"key": "aw=="}"#);
        let mut response: Value = reply.json().unwrap();
        response["header"]["raft_term"].take();
        response
    };
    // Without data, the option has no effect.
    members.start_remex("b", "");
    start_and_wait(members, "a", FORCE);
    assert_eq!(list_names(members, "a").len(), 2);
    assert!(send(client, "PUT", "/v1/kv/k", "v").status < 300);
    let before = read();
    assert_eq!(before["count"], "1");

    members.kill("b");
    for more in [FORCE, FORCE, ""] {
        start_and_wait(members, "a", more);
        assert_eq!((read(), list_names(members, "a")), (before.clone(), vec![json!("a")]));
    }
    members.start_remex("b", "");
    let (code, log) = wait_for_exit(members, "b");
    assert!(code == Some(9) && log.contains("was removed"), "{log}");
    assert!(send(client, "PUT", "/v1/kv/k", "w").status < 300);
}

/// Loses two of three members, and later the two that replace them. `first` runs the members until the first loss.
fn follow_the_runbook(first: Start, then: Start, adopt: &str) {
    let members = &mut Members::new(&["a", "b", "c"]);
    let read = |members: &Members, key, more: &str| {
        let text = members.etcdctl(key, &format!("get / --prefix -w json {more}"));
        let mut response: Value = serde_json::from_str(&text).unwrap();
        response["header"]["raft_term"].take();
        response
    };
    ["a", "b", "c"].into_iter().for_each(|key| first(members, key, ""));
    let granted = members.etcdctl("a", "lease grant 3600");
    let lease = granted.split(' ').nth(1).unwrap();
    let with_lease = format!("put /b 1 --lease={lease}");
    for line in ["user add ann:secret", "put /a 1", "put /a 2", &with_lease] {
        members.etcdctl("a", line);
    }
    members.add("a", "learner", "--learner");
    let before = read(members, "a", "");
    let own = members.list("a").into_iter().find(|row| row.1 == "a").unwrap();
    members.kill("b");
    members.kill("c");

    for _ in 0..2 {
        then(members, "a", &format!("{FORCE} {adopt}"));
        assert_eq!(read(members, "a", ""), before);
    }
    // Some releases of etcd keep a learner.
    for (id, ..) in members.list("a").into_iter().filter(|row| row.4) {
        members.etcdctl("a", &format!("member remove {id:x}"));
    }
    assert_eq!(members.list("a"), std::slice::from_ref(&own));
    assert_eq!(members.etcdctl("a", "user list"), "ann\n");
    members.etcdctl("a", &format!("member update {:x} --peer-urls=http://{}", own.0, own.2));
    members.etcdctl("a", &format!("lease revoke {lease}"));
    let after = read(members, "a", "");
    let revision = |response: &Value| response["header"]["revision"].as_u64().unwrap();
    assert_eq!((revision(&after), &after["count"]), (revision(&before) + 1, &json!(1)));

    for key in ["b", "c"] {
        fs::remove_dir_all(members.sandbox.path().join(key)).unwrap();
        members.add("a", key, "");
        then(members, key, "");
        assert_eq!(read(members, key, "")["kvs"], after["kvs"]);
    }
    wait::until("three voters", || members.list("a").iter().filter(|row| !row.4).count() == 3);
    members.etcdctl("c", "put /c 1");
    let before = read(members, "c", "");
    // etcd stores its commit index only with a later entry, and the forced start drops all entries beyond that index.
    // It can also respond before it has stored that entry, so a second one follows.
    members.etcdctl("c", "lease grant 3600");
    members.etcdctl("c", "lease grant 3600");
    members.kill("a");
    members.kill("b");
    then(members, "c", FORCE);
    assert_eq!(read(members, "c", ""), before);
    assert_eq!(members.list("c").len(), 1);
}

#[test]
#[ignore = "needs etcd"]
fn runbook_works_with_etcd() {
    follow_the_runbook(Members::start_etcd, Members::start_etcd, "");
}

#[test]
#[ignore = "needs etcdctl"]
fn runbook_works_with_remex() {
    follow_the_runbook(Members::start_remex, Members::start_remex, "");
}

#[test]
#[ignore = "needs etcd"]
fn runbook_works_with_remex_on_the_directory_of_etcd() {
    follow_the_runbook(Members::start_etcd, Members::start_remex, "--adopt");
}
