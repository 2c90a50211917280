//! `remex kube undo` and its route. The crate `remex-kube` tests which objects an undo writes.

use remex_testkit::cluster::{CommandOutput, Node};
use serde_json::json;

use crate::cluster::browsing::etcd_put;
use crate::cluster::users::User;
use crate::cluster::{expect_success, run_on, start, wait_for_settings};

fn put_secret(node: &Node, name: &str, uid: &str, password: &str) {
    let metadata = json!({"name": name, "namespace": "shop", "uid": uid});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"password": password}});
    etcd_put(
        node,
        format!("/registry/secrets/shop/{name}").as_bytes(),
        secret.to_string().as_bytes(),
    );
}

fn remex(node: &Node, line: &str) -> CommandOutput {
    run_on(node, &Vec::from_iter(line.split(' ')))
}

#[test]
fn undo_shows_its_objects_is_audited_and_can_be_undone() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    expect_success(remex(node, "settings max-batch-ops 1"));
    for (name, password) in [("a", "b2xk"), ("b", "b2xk"), ("a", "bmV3"), ("c", "bmV3")] {
        put_secret(node, name, name, password);
    }
    expect_success(remex(node, "del /registry/secrets/shop/b"));
    let unconfirmed = remex(node, "kube undo -n shop --to 3");
    let objects = unconfirmed.stdout.lines().filter(|line| !line.starts_with(' '));
    assert_eq!(
        Vec::from_iter(objects),
        ["change  secret/a", "delete  secret/c", "restore secret/b"]
    );
    assert!(unconfirmed.code == Some(9) && unconfirmed.stderr.contains("admission and RBAC"));
    let json = expect_success(remex(node, "kube undo -n shop --to 3 --dry-run -o json"));
    assert!(json.contains("data.password") && !json.contains("b2xk"), "{json}");
    assert!(!node.get("/v1/audit").unwrap().text().contains("kube.undo"));

    let done = remex(node, "kube undo secrets -A --to 3 --yes");
    assert!(done.stderr.contains("no single command takes this undo back"), "{done:?}");
    assert!(node.get("/v1/audit").unwrap().text().contains("restore 1, change 1, delete 1"));
    let differences = |from: u64| {
        node.get(&format!("/v1/diff?prefix=/&from={from}")).unwrap().json().unwrap()["items"].take()
    };
    assert_eq!(differences(3), json!([]));
    expect_success(remex(node, "kube undo secrets -A --to 6 --yes"));
    assert_eq!(differences(6), json!([]));

    put_secret(node, "b", "other", "bmV3");
    for (options, code) in
        [("-n shop --to 3", 4), ("secrets --to 3", 3), ("-n shop --to 99", 3), ("-A --to 3", 2)]
    {
        assert_eq!(
            remex(node, &format!("kube undo {options} --yes")).code,
            Some(code),
            "{options}"
        );
    }
}

#[test]
fn undo_in_one_namespace_refuses_a_kind_of_the_whole_cluster() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for name in ["shop", "newer"] {
        let object = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"uid": name}});
        etcd_put(
            node,
            format!("/registry/namespaces/{name}").as_bytes(),
            object.to_string().as_bytes(),
        );
    }
    let refused = remex(node, "kube undo namespace -n shop --to 2 --yes");
    assert!(refused.stderr.contains("namespaces are not in a namespace"), "{refused:?}");
    let all = expect_success(remex(node, "kube undo namespaces --to 2 --dry-run"));
    assert!(all.contains("delete  namespace/newer"), "{all}");
}

#[test]
fn undo_takes_objects_from_the_end_or_the_history_of_a_backup() {
    let (old, new, directory) = (start(1), start(1), tempfile::tempdir().unwrap());
    let (old, new) = (&old.nodes()[0], &new.nodes()[0]);
    let path = directory.path().join("old.snapshot");
    let file = path.to_str().unwrap();
    for node in [old, new] {
        wait_for_settings(node);
    }
    put_secret(old, "a", "a", "b2xk");
    put_secret(old, "a", "a", "bmV3");
    expect_success(run_on(old, &["snapshot", "save", file]));
    let undo = |options: &[&str]| {
        run_on(new, &[&["kube", "undo", "--yes", "--from-backup", file], options].concat())
    };
    for (options, password) in
        [(&["-n", "shop"][..], "bmV3"), (&["-n", "shop", "--to", "2"], "b2xk")]
    {
        expect_success(undo(options));
        assert!(expect_success(remex(new, "get /registry/secrets/shop/a")).contains(password));
    }
    assert_eq!(undo(&["-n", "other"]).code, Some(3));
    std::fs::write(file, "no backup").unwrap();
    assert_eq!(undo(&["-n", "shop"]).code, Some(8));
}

#[test]
fn undo_and_its_dry_run_need_the_permission_to_write() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    etcd_put(node, b"/k/secrets/default/a", b"k8s:enc:aescbc:v1:key:1");
    let root = User(node, "").auth("enable");
    for (name, verbs, status) in [("bob", "read", 403), ("ada", "read,write", 200)] {
        let token = User(node, &root).add_user(name, verbs);
        User(node, &root).auth(&format!("role grant {name} {verbs} --prefix /k/"));
        for dry_run in [true, false] {
            let body = json!({"kind": "secrets", "etcd_prefix": "/k", "to": 1, "dry_run": dry_run});
            let reply = User(node, &token).send(&format!("POST /v1/kube/undo {body}"));
            assert_eq!(reply.status, status, "{}", reply.text());
        }
    }
}

/// Runs the command of Remex at the end of a hint or a note.
fn run_suggestion(node: &Node, output: &CommandOutput, introduction: &str) -> CommandOutput {
    let line = output.stderr.lines().find(|line| line.contains(introduction));
    let (_, arguments) = line.and_then(|line| line.split_once("kube undo ")).expect(&output.stderr);
    let arguments = arguments.split(" --endpoint").next().unwrap();
    remex(node, &format!("kube undo {arguments} --yes"))
}

#[test]
fn revision_is_taken_back_and_printed_commands_work() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    for (name, password) in [("a", "b2xk"), ("b", "b2xk"), ("a", "bmV3")] {
        put_secret(node, name, name, password);
    }
    let password =
        |name: &str| expect_success(remex(node, &format!("get /registry/secrets/shop/{name}")));
    let manifests = expect_success(remex(node, "kube undo 4 --manifests"));
    assert!(manifests.contains("password: b2xk") && !manifests.contains("uid"), "{manifests}");
    assert!(password("a").contains("bmV3"));

    let done = remex(node, "kube undo 4 --yes");
    assert!(password("a").contains("b2xk"), "{done:?}");
    expect_success(run_suggestion(node, &done, "to undo this"));
    assert!(password("a").contains("bmV3"));

    put_secret(node, "b", "other", "bmV3");
    let refused = remex(node, "kube undo -n shop --to 3 --yes");
    assert_eq!(refused.code, Some(4), "{refused:?}");
    let others = expect_success(run_suggestion(node, &refused, "to undo all other objects"));
    assert!(others.contains("returned 1 object to revision 3, without secret/b"), "{others}");
    assert!(password("a").contains("b2xk"));

    for (options, code) in
        [("99", 3), ("1", 3), ("4 --to 3", 2), ("-n shop", 2), ("-l a:b --to 3", 1)]
    {
        assert_eq!(
            remex(node, &format!("kube undo {options} --yes")).code,
            Some(code),
            "{options}"
        );
    }
}

#[test]
fn undo_fails_if_a_workload_does_not_become_ready() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    let put = |path: &str, kind: &str, spec, status| {
        let metadata = json!({"uid": path, "labels": {"app": "web"}});
        let object = json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec, "status": status});
        etcd_put(node, format!("/registry/{path}").as_bytes(), object.to_string().as_bytes());
    };
    let undo = |options: &str| {
        expect_success(remex(node, "del /registry/replicasets/shop/web"));
        remex(node, &format!("kube undo rs/web -n shop --to 2 --yes{options}"))
    };
    put(
        "replicasets/shop/web",
        "ReplicaSet",
        json!({"selector": {"app": "web"}}),
        json!({"readyReplicas": 1}),
    );
    let without_nodes = undo("");
    assert!(
        without_nodes.code == Some(0) && without_nodes.stderr.contains("no Node"),
        "{without_nodes:?}"
    );

    put("minions/one", "Node", json!({}), json!({}));
    let waiting =
        json!({"containerStatuses": [{"state": {"waiting": {"reason": "ImagePullBackOff"}}}]});
    put("pods/shop/a", "Pod", json!({}), waiting);
    let late = undo(" --wait 1ms");
    assert_eq!(late.code, Some(8), "{late:?}");
    assert!(
        late.stdout.ends_with("not ready  replicaset/web: 0 of 1 Pods; pod/a: ImagePullBackOff\n"),
        "{late:?}"
    );

    put(
        "pods/shop/a",
        "Pod",
        json!({}),
        json!({"conditions": [{"type": "Ready", "status": "True"}]}),
    );
    assert!(expect_success(undo("")).ends_with("\nready      replicaset/web: 1 of 1 Pods\n"));
}

#[test]
fn undo_is_one_row_of_the_log_and_fails_unless_it_is_complete() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    for (name, uid, password) in
        [("a", "a", "b2xk"), ("b", "b", "b2xk"), ("c", "c", "b2xk"), ("c", "newer", "bmV3")]
    {
        put_secret(node, name, uid, password);
    }
    for name in ["a", "b"] {
        expect_success(remex(node, &format!("del /registry/secrets/shop/{name}")));
    }
    let undo = "kube undo -n shop --to 4 --only-deleted --wait 0 --yes";
    let incomplete = remex(node, undo);
    assert!(
        incomplete.code == Some(8) && incomplete.stderr.contains("left out: secret/c"),
        "{incomplete:?}"
    );
    assert!(incomplete.stderr.contains("kube undo 8"), "{incomplete:?}");
    for (options, code) in [("", 4), (" --except secret/c", 0), (" --skip-conflicts", 0)] {
        assert_eq!(remex(node, &format!("{undo}{options}")).code, Some(code), "{options}");
    }
    let resumed = remex(node, &format!("{undo} --resume 7"));
    assert!(
        resumed.stdout.contains("restore secret/a") && resumed.stderr.contains("kube undo 8"),
        "{resumed:?}"
    );
    let log = node.get("/v1/kube/log?manager=undo&fold=true").unwrap().json().unwrap();
    let [row] = &log["items"].as_array().unwrap()[..] else { panic!("{log}") };
    assert_eq!([&row["revision"], &row["folded"]["count"]], [8, 1]);

    put_secret(node, "a", "a", "bmV3");
    let mut check = json!({"namespace": "shop", "to": 4, "only_deleted": true, "if_revision": 7, "check": true});
    let checked = User(node, "").send(&format!("POST /v1/kube/undo {check}")).json().unwrap();
    assert_eq!(checked["missing"][0]["reason"], "data.password has another value again");
    check["if_digest"] = 1.into();
    assert_eq!(User(node, "").send(&format!("POST /v1/kube/undo {check}")).status, 412);
}

#[test]
fn kind_with_a_short_history_is_left_out_and_does_not_block_the_others() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    expect_success(remex(node, "settings history-bytes 100KiB"));
    let put = |path: &str, spec| {
        let object =
            json!({"apiVersion": "v1", "kind": "Thing", "metadata": {"uid": path}, "spec": spec});
        etcd_put(node, format!("/registry/{path}").as_bytes(), object.to_string().as_bytes());
    };
    put(
        "deployments/shop/web",
        json!({"template": {"spec": {"volumes": [{"configMap": {"name": "gone"}}]}}}),
    );
    expect_success(remex(node, "del /registry/deployments/shop/web"));
    for round in 0..30 {
        put("configmaps/shop/noisy", json!([round, "x".repeat(10_000)]));
    }
    let undo = remex(node, "kube undo -n shop --to 2 --wait 0 --yes");
    assert!(undo.stdout.starts_with("restore deployment/web\nreturned 1 object"), "{undo:?}");
    assert!(undo.code == Some(8) && undo.stderr.contains("left out: configmap/*"), "{undo:?}");
    expect_success(remex(node, "kube undo -n shop --to 2 --except cm"));
}
