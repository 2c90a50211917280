//! Objects of Kubernetes in `remex kube get` and in the general commands.

use remex_testkit::cluster::Node;
use serde_json::{Value, json};

use crate::cluster::browsing::etcd_put;
use crate::cluster::{expect_success, run_on, start};

/// Encodes short fields with the numbers 1 and 2.
fn pair(first: &[u8], second: &[u8]) -> Vec<u8> {
    let length = |bytes: &[u8]| i8::try_from(bytes.len()).unwrap().cast_unsigned();
    [&[0x0a, length(first)], first, &[0x12, length(second)], second].concat()
}

/// Stores a ConfigMap or a Secret, and returns its key.
fn put_data(node: &Node, kind: &str, name: &str, value: &str) -> String {
    let key = format!("/registry/{}s/shop/{name}", kind.to_lowercase());
    let object = pair(&pair(name.as_bytes(), b""), &pair(b"word", value.as_bytes()));
    let envelope = pair(&pair(b"v1", kind.as_bytes()), &object);
    etcd_put(node, key.as_bytes(), &[&b"k8s\0"[..], &envelope].concat());
    key
}

fn print(node: &Node, line: &str) -> String {
    expect_success(run_on(node, &Vec::from_iter(line.split(' '))))
}

fn expect_failure(node: &Node, line: &str, code: i32, message: &str) {
    let result = run_on(node, &Vec::from_iter(line.split(' ')));
    assert!(result.code == Some(code) && result.stderr.contains(message), "{result:?}");
}

fn read(node: &Node, target: &str) -> Value {
    node.get(target).unwrap().json().unwrap()
}

#[test]
fn get_prints_objects_and_lists_at_any_revision() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for (name, value) in [("a", "old"), ("a", "new"), ("b", "other")] {
        put_data(node, "ConfigMap", name, value);
    }
    etcd_put(node, b"/registry/configmaps/shop/c", b"garbage");
    assert_eq!(
        print(node, "kube get cm -n shop a --at 2"),
        "apiVersion: v1\ndata:\n  word: old\nkind: ConfigMap\nmetadata:\n  name: a\n  resourceVersion: \"2\"\n"
    );
    let list: Value = serde_json::from_str(&print(node, "kube get configmaps -A -o json")).unwrap();
    assert_eq!(list["items"][0]["data"]["word"], "new");
    assert_eq!(list["items"][2]["damaged"]["bytes"], 7);
    assert_eq!(print(node, "kube get configmaps -A -o yaml"), remex_kube::to_yaml(&list));
    assert!(print(node, "kube get cm").contains("items: []"));
    expect_failure(node, "kube get cm/x -n shop", 3, "kube log cm/x -n shop");
    expect_failure(node, "kube get gadgets", 2, "'gadgets'");

    let first = read(node, "/v1/kube/objects?kind=cm&limit=1");
    put_data(node, "ConfigMap", "b", "later");
    let rest = read(node, &format!("/v1/kube/objects?cursor={}", first["next"].as_str().unwrap()));
    assert_eq!(rest["items"][0]["object"]["data"]["word"], "other");
    assert_eq!(read(node, "/v1/kube/objects?key=/registry/configmaps/shop/c")["items"], json!([]));
}

#[test]
fn get_lists_several_kinds_as_names_or_tables() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for (kind, name) in [("ConfigMap", "a"), ("ConfigMap", "b"), ("Secret", "db")] {
        put_data(node, kind, name, "x");
    }
    let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"labels": {"app": "web"}}});
    etcd_put(node, b"/registry/deployments/shop/web", web.to_string().as_bytes());
    for (line, expected) in [
        ("get cm,secrets -o name", "configmap/a\nconfigmap/b\nsecret/db\n"),
        ("get all,cm -l app=web -o name", "deployment.apps/web\n"),
        ("get cm/b deployment.apps/web -o name", "configmap/b\ndeployment.apps/web\n"),
        ("get cm -o table", "NAME  DATA  AGE\na     1     -\nb     1     -\n"),
    ] {
        assert_eq!(print(node, &format!("kube -n shop {line}")), expected, "{line}");
    }
    assert!(print(node, "kube -nshop get cm,secrets").starts_with("apiVersion: v1\nitems:\n"));
    expect_failure(node, "kube get cm/a cm/x -n shop", 3, "configmap/x");

    let mut keys = Vec::new();
    let mut cursor = Some(String::new());
    while let Some(parameter) = cursor {
        let page = read(node, &format!("/v1/kube/objects?kind=cm,pods,secrets&limit=1{parameter}"));
        keys.extend(page["items"].as_array().unwrap().iter().map(|item| item["key"].clone()));
        cursor = page["next"].as_str().map(|next| format!("&cursor={next}"));
    }
    let expected = ["configmaps/shop/a", "configmaps/shop/b", "secrets/shop/db"];
    assert_eq!(keys, expected.map(|path| format!("/registry/{path}")));
}

#[test]
fn custom_kind_is_found_by_its_current_or_deleted_definition() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    etcd_put(
        node,
        b"/registry/a.io/widgets/w",
        br#"{"apiVersion":"a.io/v1","kind":"Widget","metadata":{}}"#,
    );
    assert!(print(node, "kube get widget/w").contains("kind: Widget"));
    for group in ["a.io", "b.io"] {
        let key =
            format!("/registry/apiextensions.k8s.io/customresourcedefinitions/widgets.{group}");
        let names = json!({ "plural": "widgets", "shortNames": ["wd"] });
        let definition = json!({ "spec": { "group": group, "names": names, "scope": "Cluster" } });
        etcd_put(node, key.as_bytes(), definition.to_string().as_bytes());
    }
    expect_failure(node, "kube get wd", 2, "widgets.a.io or widgets.b.io");
    print(node, "del --prefix /registry/ --yes");
    assert!(print(node, "kube get wd.a.io/w --at 2").contains("kind: Widget"));
}

#[test]
fn general_commands_show_fields_and_mask_secrets() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let key = put_data(node, "Secret", "db", "first");
    put_data(node, "Secret", "db", "hunter2");
    for command in [
        "kube get secret/db -n shop".to_owned(),
        format!("diff {key}"),
        format!("history {key} -p"),
        format!("history {key} -o table"),
        format!("revert {key} --to 2 --dry-run"),
        "search word --values".to_owned(),
    ] {
        let masked = print(node, &command);
        assert!(
            masked.contains("***") && !masked.contains("aHVudGVy") && !masked.contains("hunter"),
            "{masked}"
        );
        assert!(
            print(node, &format!("{command} --show-secrets")).contains("aHVudGVy"),
            "{command}"
        );
    }
    for text in ["hunter2", "aHVudGVy"] {
        expect_failure(node, &format!("search {text} --values"), 3, "no key or value");
        assert!(print(node, &format!("search {text} --values --show-secrets")).contains(&key));
    }
    put_data(node, "ConfigMap", "a", "old");
    let key = put_data(node, "ConfigMap", "a", "new");
    assert!(print(node, &format!("diff {key}")).ends_with("  data.word: \"old\" → \"new\"\n"));
    assert_eq!(print(node, "search new --values"), format!("{key}:3:9: word: new\n"));
    assert_eq!(read(node, &format!("/v1/diff?key={key}"))["items"][0]["kind"], "bytes");
}

#[test]
fn difference_of_json_has_lines_only_on_request() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    etcd_put(node, b"a", b"[1]");
    etcd_put(node, b"a", b"[2]");
    assert_eq!(read(node, "/v1/diff?key=a")["items"][0].get("hunks"), None);
    let page = read(node, "/v1/diff?key=a&lines");
    assert_eq!(page["items"][0]["hunks"][0]["lines"], json!([" [", "-  1", "+  2", " ]"]));
}
