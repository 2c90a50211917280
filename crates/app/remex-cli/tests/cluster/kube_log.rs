//! `remex kube log` and `remex kube diff`. The objects are stored as JSON, which an API server can do too.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use remex_testkit::cluster::{Node, new_command};
use remex_testkit::wait::TEST_TIMEOUT;
use serde_json::{Value, json};

use crate::cluster::users::User;
use crate::cluster::{expect_success, start, wait_for_settings};

fn object(kind: &str, manager: &str, replicas: usize, beat: usize) -> Value {
    let entry = json!({"manager": manager, "fieldsV1": {"f:spec": {}}});
    json!({
        "kind": kind, "apiVersion": "v1", "metadata": {"managedFields": [entry]},
        "spec": {"replicas": replicas}, "status": {"beat": beat},
    })
}

/// Writes keys at one revision, and returns it. `null` deletes a key.
pub(super) fn write(node: &Node, keys: impl IntoIterator<Item = (impl AsRef<str>, Value)>) -> u64 {
    let operations = keys.into_iter().map(|(key, value)| match value {
        Value::Null => json!({"delete": {"key": key.as_ref()}}),
        value => json!({"put": {"key": key.as_ref(), "value": value}}),
    });
    let reply = User(node, "").send(&format!("POST /v1/batch {}", operations.collect::<Value>()));
    reply.json().unwrap()["revision"].as_u64().unwrap()
}

fn kube(node: &Node, line: &str) -> String {
    expect_success(User(node, "").run(&format!("kube {line}"), ""))
}

fn summarize(item: &Value) -> String {
    [&item["object"], &item["manager"], &item["diff"]["summary"]]
        .map(|it| it.as_str().unwrap_or("-"))
        .join(" ")
}

fn list(node: &Node, line: &str) -> Vec<String> {
    let page: Value = serde_json::from_str(&kube(node, &format!("{line} -o json"))).unwrap();
    page["items"].as_array().unwrap().iter().map(summarize).collect()
}

/// Like [`list`], but follows the cursors of a route.
fn list_pages(node: &Node, target: &str) -> Vec<String> {
    let (mut items, mut cursor) = (Vec::new(), String::new());
    let mut client = node.client();
    loop {
        let reply = client.request("GET", &format!("/v1/kube/{target}{cursor}"), &[], b"");
        let page = reply.unwrap().json().unwrap();
        items.extend(
            page["items"].as_array().unwrap_or_else(|| panic!("{page}")).iter().map(summarize),
        );
        let Some(next) = page["next"].as_str() else { return items };
        cursor = format!("&cursor={next}");
    }
}

#[test]
fn log_and_diff_show_real_changes_of_the_selected_objects() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let (web, widget) = ("/registry/deployments/shop/web", "/registry/example.com/widgets/shop/a");
    let revisions = [
        (web, object("Deployment", "helm", 2, 0)),
        ("/registry/pods/events/a", object("Pod", "job", 0, 0)),
        (widget, object("Widget", "argo", 0, 0)),
        (web, object("Deployment", "kubectl", 3, 0)),
        ("/registry/pods/events/a", Value::Null),
        (web, object("Deployment", "controller", 3, 1)),
        ("/registry/events/shop/e", object("Event", "kubelet", 0, 0)),
        ("/registry/leases/shop/l", object("Lease", "kubelet", 0, 0)),
    ]
    .map(|change| write(node, [change]));
    let scaled = "deployment/web kubectl spec.replicas: 2 → 3";
    let shop = [scaled, "widgets.example.com/a argo created", "deployment/web helm created"];
    assert_eq!(list(node, "log -n shop --since 1h"), shop);
    assert_eq!(list(node, "log deploy web -n shop --limit 1"), [scaled]);
    assert_eq!(list(node, "log pods -A"), ["pod/a - deleted", "pod/a job created"]);
    assert_eq!(list(node, &format!("log --since {0} --until {0}", revisions[3])), [scaled]);
    assert_eq!(list(node, "log events"), ["event/e kubelet created"]);
    assert_eq!([list(node, "log").len(), list(node, "log --all").len()], [5, 8]);
    let table = kube(node, "log -o table");
    let heading: Vec<_> = table.split_whitespace().take(6).collect();
    assert_eq!(heading, ["REVISION", "TIME", "NAMESPACE", "OBJECT", "MANAGER", "CHANGE"]);

    let since = format!("diff deploy web -n shop {} now", revisions[0]);
    for line in ["diff deployment/web -n shop", "diff -n shop", &since] {
        assert_eq!(
            kube(node, line),
            "deployment/web -n shop (changed)\n  spec.replicas: 2 → 3\n",
            "{line}"
        );
    }
    assert!(kube(node, "diff deploy/web -n shop --all").contains("  status.beat: 0 → 1\n"));
    assert_eq!(
        list(node, "diff 1h"),
        ["deployment/web - created", "widgets.example.com/a - created"]
    );
    for (line, code, text) in [
        ("log deploy/web", 3, "in the namespace default"),
        ("diff deploy/wbe -n shop 1h", 3, "does not exist"),
        ("log depoly", 2, "depoly"),
        ("log deploy/web -A", 2, "-n NAMESPACE"),
        ("diff deploy/web 1 2 3", 2, "too many"),
        ("log --etcd-prefix /typo", 0, "no key starts with /typo/"),
    ] {
        let output = User(node, "").run(&format!("kube {line}"), "");
        assert!(output.code == Some(code) && output.stderr.contains(text), "{line}: {output:?}");
    }
}

#[test]
fn log_names_requested_deletions_and_hides_renewals_of_a_leader() {
    let cluster = start(1);
    let (node, mut map) = (&cluster.nodes()[0], object("ConfigMap", "app", 0, 0));
    for renewal in ["1", "2"] {
        map["metadata"]["annotations"]["control-plane.alpha.kubernetes.io/leader"] = renewal.into();
        write(node, [("/registry/configmaps/shop/a", map.clone())]);
    }
    map["metadata"]["deletionTimestamp"] = "2026-12-24T18:00:00Z".into();
    write(node, [("/registry/configmaps/shop/a", map)]);
    assert_eq!(list(node, "log"), ["configmap/a - deletion requested", "configmap/a app created"]);
}

#[test]
fn log_and_diff_have_the_selections_of_kubectl_and_filters() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let mut map = object("ConfigMap", "helm", 0, 0);
    map["metadata"]["labels"] = json!({"app": "web"});
    let mut role = object("ClusterRole", "helm", 0, 0);
    role["metadata"]["annotations"] =
        json!({"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop"});
    for change in [
        ("/registry/namespaces/shop", object("Namespace", "kubectl", 0, 0)),
        ("/registry/configmaps/shop/a", map),
        ("/registry/clusterroles/web", role),
        ("/registry/deployments/shop/web", object("Deployment", "argo", 0, 0)),
        ("/registry/configmaps/shop/a", Value::Null),
    ] {
        write(node, [change]);
    }
    let deleted = "configmap/a - deleted";
    let created = "configmap/a helm created";
    assert_eq!(list(node, "-n shop log --deleted"), [deleted]);
    assert_eq!(list(node, "-nshop log --manager helm --limit 1"), [created]);
    assert_eq!(list(node, "-A log -l app=web"), [deleted, created]);
    assert_eq!(list(node, "log -n shop --release web"), ["clusterrole/web helm created"]);
    assert_eq!(list(node, "log cm,secrets -n shop"), [deleted, created]);
    assert_eq!(list(node, "log all -n shop"), ["deployment/web argo created"]);
    let names = "configmap/a\ndeployment.apps/web\n";
    assert_eq!(kube(node, "log cm/a deploy/web -n shop -o name"), names);
    assert_eq!(kube(node, "diff cm/a deploy/web 3 -n shop -o name"), names);
    assert_eq!(kube(node, "diff -l app=web 3 -o name"), "configmap/a\n");
    for (line, code, text) in [
        ("log -n shpo", 3, "did you mean 'shop'?"),
        ("diff deploy/web -n shpo 1h", 3, "did you mean 'shop'?"),
        ("-n shpo undo --to 2 --dry-run", 3, "did you mean 'shop'?"),
        ("get cm -n billing", 3, "the namespaces are shop"),
        ("log cm/a cm/b -n shop", 3, "configmap/b does not exist"),
        ("-n shop log -A", 2, "-n"),
        ("log -l a:b", 2, "label selector"),
    ] {
        let output = User(node, "").run(&format!("kube {line}"), "");
        assert!(output.code == Some(code) && output.stderr.contains(text), "{line}: {output:?}");
    }
}

#[test]
fn writes_of_an_undo_do_not_name_their_first_author() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let key = "/registry/configmaps/shop/a";
    let map = |replicas| {
        let mut map = object("ConfigMap", "helm", replicas, 0);
        map["metadata"]["uid"] = "1".into();
        map["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z".into();
        map
    };
    for value in [map(1), Value::Null, map(1)] {
        write(node, [(key, value)]);
    }
    for value in [map(2), Value::Null, map(2)] {
        write(node, [(key, value), ("/registry/remex-undo", json!(1))]);
    }
    write(node, [(key, Value::Null), ("/registry/remex-undo", Value::Null)]);
    let undone = ["undo created", "undo deleted", "undo spec.replicas: 1 → 2"];
    let name = |change: &str| format!("configmap/a {change}");
    assert_eq!(list(node, "log --manager undo"), undone.map(name));
    assert_eq!(list(node, "log")[4..], ["- created", "- deleted", "helm created"].map(name));
    let token = User(node, "").add_user("ada", "read");
    User(node, "").auth("role grant ada read --prefix /registry/configmaps/");
    User(node, "").auth("enable");
    let log = expect_success(User(node, &token).run("kube log cm", ""));
    assert!(log.lines().count() == 7 && !log.contains("undo"), "{log}");
}

#[test]
fn follow_prints_earlier_and_new_changes_oldest_first() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let put = |name: &str| {
        write(node, [(format!("/registry/configmaps/shop/{name}"), object("ConfigMap", "m", 0, 0))])
    };
    for name in ["a", "b", "c"] {
        put(name);
    }
    let mut command = new_command(crate::binary());
    command.args(["kube", "log", "-f", "--limit", "2", "-o", "name", "-e"]);
    command.arg(format!("http://{}", node.address()));
    // The time limit ends the command if the test fails.
    command.args(["--timeout", &format!("{}s", TEST_TIMEOUT.as_secs())]);
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(Vec::from_iter(lines.by_ref().take(2)), ["configmap/b", "configmap/c"]);
    put("d");
    put("e");
    assert_eq!(Vec::from_iter(lines.take(2)), ["configmap/d", "configmap/e"]);
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn secrets_are_masked_and_permissions_apply() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for value in ["b2xk", "bmV3"] {
        let secret =
            json!({"kind": "Secret", "apiVersion": "v1", "metadata": {}, "data": {"token": value}});
        write(node, [("/registry/secrets/shop/db", secret)]);
    }
    for line in ["log -o json", "log -p --all", "diff -o json", "diff 1"] {
        let masked = kube(node, line);
        assert!(masked.contains("token") && !masked.contains("bmV3"), "{line}: {masked}");
        assert!(kube(node, &format!("{line} --show-secrets")).contains("bmV3"), "{line}");
    }
    let token = User(node, "").add_user("ada", "read");
    User(node, "").auth("role grant ada read --prefix /registry/pods/shop/");
    User(node, "").auth("enable");
    for (line, code) in [("log pods -n shop", 0), ("log -n shop", 5), ("diff secret/db -n shop", 5)]
    {
        assert_eq!(User(node, &token).run(&format!("kube {line}"), "").code, Some(code), "{line}");
    }
}

#[test]
fn pages_of_any_size_have_each_change_once() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let folders = ["configmaps/shop", "minions", "pods/shop"];
    let keys = || {
        folders.iter().flat_map(|folder| (0..4).map(move |it| format!("/registry/{folder}/{it}")))
    };
    for round in 0..30 {
        write(node, keys().map(|key| (key, object("Thing", "m", round / 10, round))));
    }
    let (log, diff) = (list(node, "log"), list(node, "diff 1"));
    assert_eq!((log.len(), diff.len()), (36, 12));
    for limit in [1, 5, 12] {
        assert_eq!(list_pages(node, &format!("log?limit={limit}")), log);
        assert_eq!(list_pages(node, &format!("diff?from=1&limit={limit}")), diff);
    }
}

#[test]
#[ignore = "slow"]
fn changes_of_nodes_are_found_among_their_status_reports() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let report = |number: usize, round: usize| {
        let value = match (number, round) {
            (1, 10..) => Value::Null,
            (2, _) => object("Node", "admin", round.min(14) / 7, round),
            _ => object("Node", "kubelet", 0, round),
        };
        (format!("/registry/minions/{number:02}"), value)
    };
    for round in 0..70 {
        write(node, (0..50).map(|number| report(number, round)));
    }
    let output = User(node, "").run("kube log", "");
    assert!(output.stderr.contains("taken back"), "{output:?}");
    let log: Vec<_> = output.stdout.lines().map(|it| summarize(&it.parse().unwrap())).collect();
    let changes = [
        "node/02 admin spec.replicas: 1 → 2",
        "node/01 - deleted",
        "node/02 admin spec.replicas: 0 → 1",
    ];
    assert_eq!(log[..3], changes);
    assert_eq!(log.len(), 53);
    assert_eq!(list_pages(node, "log?kind=nodes&limit=2"), log);
}

#[test]
fn heartbeats_under_another_prefix_do_not_displace_changes() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    expect_success(User(node, "").run("settings history-bytes 100KiB", ""));
    let [first, _] = [2, 3]
        .map(|it| write(node, [("/k/deployments/shop/web", object("Deployment", "helm", it, 0))]));
    for round in 0..20 {
        for folder in ["leases/kube-node-lease", "minions", "events/shop"] {
            write(
                node,
                (0..30)
                    .map(|it| (format!("/k/{folder}/{it}"), object("Beat", "kubelet", 0, round))),
            );
        }
    }
    assert_eq!(node.get(&format!("/v1/kv?prefix=/k/&rev={first}")).unwrap().status, 410);
    let changes = ["deployment/web helm spec.replicas: 2 → 3", "deployment/web helm created"];
    for line in ["log", "log -n shop --since 1h"] {
        assert_eq!(list(node, &format!("{line} --etcd-prefix /k")), changes);
    }
    let output = User(node, "").run(&format!("kube diff {first} --etcd-prefix /k"), "");
    assert!(
        output.stdout.contains("2 → 3") && output.stderr.contains("Nodes are no longer stored"),
        "{output:?}"
    );
}

#[test]
fn quiet_resources_stay_readable_beside_noisy_ones() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    expect_success(User(node, "").run("settings history-bytes 100KiB", ""));
    // Without a definition, only its deletion shows that the custom resource has existed.
    let quiet = ["/registry/deployments/shop/web", "/registry/example.com/widgets/shop/gear"];
    let first = write(node, quiet.map(|key| (key, object("Quiet", "helm", 2, 0))));
    write(node, quiet.map(|key| (key, Value::Null)));
    for round in 0..20 {
        for folder in ["/registry/configmaps", "/registry/example.com/apps", "plain"] {
            let report = |it| (format!("{folder}/shop/{it}"), object("Noisy", "argo", 0, round));
            write(node, (0..30).map(report));
        }
    }
    for (line, expected) in [
        ("log --since 1h".to_owned(), "gear"),
        ("log -n shop".to_owned(), "web"),
        (format!("diff {first}"), "gear"),
        (format!("diff {first} -n shop"), "web"),
        (format!("get cm,apps,deploy -n shop --at {first} -o name"), "web"),
        ("get cm,apps,deploy -n shop --at 1h".to_owned(), ""),
    ] {
        let output = User(node, "").run(&format!("kube {line}"), "");
        for name in ["configmaps", "apps.example.com"] {
            assert!(output.stderr.contains(&format!("of {name} are no")), "{line}: {output:?}");
        }
        assert_eq!(output.stderr.matches("no longer stored").count(), 2, "{line}: {output:?}");
        assert!(expect_success(output).contains(expected), "{line}");
    }
    let only_noisy = format!("/v1/kube/objects?kind=cm&at={first}");
    assert_eq!(node.get(&only_noisy).unwrap().status, 410);
}
