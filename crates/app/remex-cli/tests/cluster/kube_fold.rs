//! The folded log of Kubernetes. The tests write what the API server and the controllers would.

use std::collections::BTreeMap;

use remex_testkit::cluster::Node;
use serde_json::{Value, json};

use super::kube_log::write;
use crate::cluster::users::User;
use crate::cluster::{expect_success, start};
use crate::terminal::Terminal;

const CONTROLLER: &str = "kube-controller-manager";
const NAMESPACE: &str = "namespaces/shop";
const WEB: &str = "deployments/shop/web";

/// The objects by their keys without the prefix.
struct Kubernetes<'a> {
    node: &'a Node,
    objects: BTreeMap<String, Value>,
    writes: u32,
}

impl<'a> Kubernetes<'a> {
    fn new(node: &'a Node) -> Self {
        Self { node, objects: BTreeMap::new(), writes: 0 }
    }

    /// Creates an object. `owner` is the path of its controller, or empty.
    fn create(&mut self, path: &str, manager: &str, owner: &str, fields: Value) -> u64 {
        let (version, kind) = match path.split('/').next().unwrap() {
            "deployments" => ("apps/v1", "Deployment"),
            "replicasets" => ("apps/v1", "ReplicaSet"),
            "statefulsets" => ("apps/v1", "StatefulSet"),
            "cronjobs" => ("batch/v1", "CronJob"),
            "a.io" => ("a.io/v1", "Policy"),
            _ => ("v1", "Thing"),
        };
        let metadata = json!({"name": path.rsplit('/').next(), "uid": self.writes.to_string()});
        let mut object = json!({"apiVersion": version, "kind": kind, "metadata": metadata});
        if let Some(owner) = self.objects.get(owner) {
            object["metadata"]["ownerReferences"] = json!([{
                "apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": true,
                "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"],
            }]);
        }
        self.objects.insert(path.to_owned(), object);
        self.update(path, manager, fields)
    }

    /// Merges fields into an object. An empty manager is not recorded.
    fn update(&mut self, path: &str, manager: &str, fields: Value) -> u64 {
        self.writes += 1;
        let object = self.objects.get_mut(path).unwrap();
        merge(object, fields);
        if !manager.is_empty() {
            let time = format!("{:06}", self.writes);
            object["metadata"]["managedFields"] = json!([{"manager": manager, "time": time}]);
        }
        write(self.node, [(format!("/registry/{path}"), object.clone())])
    }

    fn request_deletion(&mut self, path: &str) -> u64 {
        self.update(path, "", json!({"metadata": {"deletionTimestamp": "2026-12-24T18:00:00Z"}}))
    }

    fn delete(&mut self, path: &str) -> u64 {
        self.objects.remove(path).unwrap();
        write(self.node, [(format!("/registry/{path}"), Value::Null)])
    }

    /// Makes two changes.
    fn start_pod(&mut self, name: &str, owner: &str) {
        let path = format!("pods/shop/{name}");
        self.create(&path, CONTROLLER, owner, json!({"spec": {}}));
        self.update(&path, "", json!({"spec": {"nodeName": "n1"}}));
    }

    /// Makes two changes, and returns the first one.
    fn stop_pod(&mut self, name: &str) -> u64 {
        let path = format!("pods/shop/{name}");
        let requested = self.request_deletion(&path);
        self.delete(&path);
        requested
    }

    /// Returns the rows oldest first, and checks that they do not depend on the size of the pages.
    fn rows(&self, query: &str) -> Vec<String> {
        let rows = self.read_rows(query, 1000);
        for limit in [1, 3] {
            assert_eq!(self.read_rows(query, limit), rows, "{query}, {limit} rows in a page");
        }
        rows
    }

    fn read_rows(&self, query: &str, limit: usize) -> Vec<String> {
        let mut rows = Vec::new();
        let mut cursor = Some(String::new());
        while let Some(parameter) = cursor {
            let target = format!("/v1/kube/log?fold&limit={limit}&{query}{parameter}");
            let page = self.node.get(&target).unwrap().json().unwrap();
            for item in page["items"].as_array().unwrap_or_else(|| panic!("{page}")) {
                let [object, change] = ["object", "change"].map(|it| item[it].as_str().unwrap());
                let count = item["folded"]["count"].as_u64().unwrap_or_default();
                rows.insert(0, format!("{} {object} {change} +{count}", item["revision"]));
            }
            cursor = page["next"].as_str().map(|next| format!("&cursor={next}"));
        }
        rows
    }
}

fn merge(object: &mut Value, fields: Value) {
    match fields {
        Value::Object(fields) if object.is_object() => {
            for (name, field) in fields {
                if field.is_null() {
                    object.as_object_mut().unwrap().remove(&name);
                } else {
                    merge(&mut object[name], field);
                }
            }
        }
        other => *object = other,
    }
}

fn replicas(count: u64) -> Value {
    json!({"spec": {"replicas": count}})
}

#[test]
fn rollout_is_one_row_and_what_a_person_does_to_its_pods_is_not_hidden() {
    let cluster = start(1);
    let mut kube = Kubernetes::new(&cluster.nodes()[0]);
    let template = |image: &str| {
        let containers = json!([{"name": "web", "args": [image], "env": image, "image": image}]);
        json!({"spec": {"template": {"spec": {"containers": containers}}}})
    };
    let [old, new] = ["replicasets/shop/web-1", "replicasets/shop/web-2"];
    let created = kube.create(WEB, "helm", "", template("web:1"));
    kube.create(old, CONTROLLER, WEB, replicas(2));
    kube.start_pod("web-1-a", old);
    kube.start_pod("web-1-b", old);
    let rollout = kube.update(WEB, "kubectl-set", template("web:2"));
    kube.create(new, CONTROLLER, WEB, replicas(1));
    kube.start_pod("web-2-a", new);
    let between = kube.create("configmaps/shop/a", "kubectl-create", "", json!({}));
    kube.update(old, CONTROLLER, replicas(1));
    kube.stop_pod("web-1-a");
    // The ReplicaSet has no surplus any more.
    let killed = kube.stop_pod("web-1-b");
    kube.start_pod("web-1-c", old);
    let label = |value: Value| json!({"metadata": {"labels": value}});
    let labeled = kube.update("pods/shop/web-2-a", "kubectl-label", label(json!({"a": "b"})));
    let unlabeled = kube.update("pods/shop/web-2-a", "", label(Value::Null));
    let scaled = kube.update(new, "kubectl", replicas(5));
    kube.update(new, CONTROLLER, replicas(1));
    let removed = kube.delete(WEB);
    kube.delete(old);
    kube.stop_pod("web-1-c");
    let rows = [
        format!("{created} deployment/web created +5"),
        format!("{rollout} deployment/web changed +6"),
        format!("{between} configmap/a created +0"),
        format!("{killed} pod/web-1-b deleted +3"),
        format!("{labeled} pod/web-2-a changed +0"),
        format!("{unlabeled} pod/web-2-a changed +0"),
        format!("{scaled} replicaset/web-2 changed +1"),
        format!("{removed} deployment/web deleted +3"),
    ];
    assert_eq!(kube.rows("namespace=shop"), rows);
    assert_eq!(kube.rows("deleted"), [rows[3].clone(), rows[7].clone()]);
    assert_eq!(kube.rows("manager=kubectl-set"), rows[1..2]);
    assert_eq!(kube.rows(&format!("after={between}")), rows[3..]);
    assert_eq!(kube.rows(&format!("cause={rollout}")).len(), 6);
    assert_eq!(kube.rows("namespace=shop&kind=deploy/web,rs/web-1").len(), 6);
    assert_eq!(kube.rows("all").len(), 26);

    let piped = expect_success(User(kube.node, "").run("kube log -o table", ""));
    assert_eq!(piped.lines().count(), 1 + 26);
    assert!(
        piped.contains(r#"  spec.template.spec.containers[web].image: "web:1" → "web:2", "#),
        "{piped}"
    );
}

#[test]
fn namespace_and_definition_are_one_row_with_their_contents() {
    let cluster = start(1);
    let mut kube = Kubernetes::new(&cluster.nodes()[0]);
    let definition = "apiextensions.k8s.io/customresourcedefinitions/policies.a.io";
    let policy = "a.io/policies/shop/p";
    let created = kube.create(NAMESPACE, "kubectl-create", "", json!({}));
    kube.create("serviceaccounts/shop/default", "", "", json!({}));
    kube.create("configmaps/shop/kube-root-ca.crt", CONTROLLER, "", json!({}));
    let defined = kube.create(definition, "helm", "", json!({}));
    let applied = kube.create(policy, "helm", "", json!({}));
    kube.create("secrets/shop/p", "enforcer", policy, json!({}));
    let parent = json!({"resource": "services", "namespace": "shop", "name": "web"});
    kube.create("ipaddresses/10.0.0.7", "", "", json!({"spec": {"parentRef": parent}}));
    let addresses = json!({"spec": {"clusterIPs": ["10.0.0.7"]}});
    let exposed = kube.create("services/specs/shop/web", "helm", "", addresses);
    kube.create("services/endpoints/shop/web", CONTROLLER, "", json!({}));
    let undefined = kube.request_deletion(definition);
    for path in [policy, "secrets/shop/p", definition] {
        kube.delete(path);
    }
    // These are more changes than the log reads at once.
    let keys = || (0..300).map(|number| format!("/registry/secrets/shop/{number}"));
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {}});
    let filled = write(kube.node, keys().map(|key| (key, secret.clone())));
    let requested = kube.request_deletion(NAMESPACE);
    write(kube.node, keys().map(|key| (key, Value::Null)));
    let unrelated = kube.create("configmaps/other/a", "helm", "", json!({}));
    for path in ["services/specs/shop/web", "ipaddresses/10.0.0.7", NAMESPACE] {
        kube.delete(path);
    }
    let earlier = [
        format!("{created} namespace/shop created +2"),
        format!("{defined} customresourcedefinition/policies.a.io created +0"),
        format!("{applied} policies.a.io/p created +1"),
        format!("{exposed} service/web created +2"),
        format!("{undefined} customresourcedefinition/policies.a.io deleted +3"),
    ];
    assert_eq!(kube.rows(&format!("until={}", filled - 1)), earlier);
    let later = [
        format!("{requested} namespace/shop deleted +303"),
        format!("{unrelated} configmap/a created +0"),
    ];
    assert_eq!(kube.rows(&format!("since={requested}")), later);
}

#[test]
fn runs_of_a_cron_job_and_the_pods_of_a_stateful_set_are_folded() {
    let cluster = start(1);
    let mut kube = Kubernetes::new(&cluster.nodes()[0]);
    let cron = "cronjobs/shop/report";
    let set = "statefulsets/shop/db";
    let limit = json!({"spec": {"successfulJobsHistoryLimit": 1}});
    let scheduled = kube.create(cron, "helm", "", limit);
    let complete = json!({"status": {"conditions": [{"type": "Complete", "status": "True"}]}});
    for minute in 1..=3 {
        kube.create(&format!("jobs/shop/report-{minute}"), CONTROLLER, cron, complete.clone());
        if minute > 1 {
            kube.delete(&format!("jobs/shop/report-{}", minute - 1));
        }
    }
    let removed = kube.delete("jobs/shop/report-3");
    let manual = kube.create("jobs/shop/report-now", "kubectl-create", cron, json!({}));
    let created = kube.create(set, "helm", "", replicas(2));
    kube.create("persistentvolumeclaims/shop/my-data-db-0", CONTROLLER, "", json!({}));
    kube.start_pod("db-0", set);
    kube.start_pod("db-1", set);
    let scaled = kube.update(set, "kubectl", replicas(1));
    kube.stop_pod("db-1");
    let mut rows = vec![
        format!("{scheduled} cronjob/report created +5"),
        format!("{removed} job/report-3 deleted +0"),
        format!("{manual} job/report-now created +0"),
        format!("{created} statefulset/db created +5"),
        format!("{scaled} statefulset/db changed +2"),
    ];
    assert_eq!(kube.rows("namespace=shop"), rows);
    rows[0] = format!("{} job/report-1 created +4", scheduled + 1);
    assert_eq!(kube.rows(&format!("since={}", scheduled + 1)), rows);
}

#[test]
#[ignore = "needs tmux"]
fn terminal_gets_tables_and_the_folded_log_also_while_it_follows() {
    let cluster = start(1);
    let mut kube = Kubernetes::new(&cluster.nodes()[0]);
    kube.create(WEB, "helm", "", replicas(1));
    kube.create("replicasets/shop/web-1", CONTROLLER, WEB, replicas(1));
    let terminal = Terminal::start(cluster.directory(), "bash --norc", (120, 40));
    let remex = format!("remex -e http://{} kube -n shop", kube.node.address());
    terminal.type_line(&format!("{remex} get deploy; {remex} log; {remex} log -f"));
    for text in ["web   0/1", "created (+1 folded)", "waiting for changes"] {
        terminal.wait_for(text);
    }
    kube.start_pod("web-1-a", "replicasets/shop/web-1");
    kube.update(WEB, "kubectl", replicas(2));
    terminal.wait_for("spec.replicas: 1 → 2");
    assert!(!terminal.screen().contains("web-1"), "{}", terminal.screen());
}
