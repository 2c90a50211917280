//! The rules of an undo on a real node. The acceptance tests `kubernetes-undo` and `kubelet-undo` check them against Kubernetes.

mod harm;
mod incomplete;
mod list;
mod selection;
mod side_effects;

use remex_model::{Caller, Get, ReadOptions, Write};
use remex_testkit::embedded::Cluster;
use remex_testkit::wait::TEST_TIMEOUT;
use serde_json::{Value, json};

use super::*;
use crate::object::MAGIC;
use crate::object::wire::{Wire, encode};

const SHOP: &str = "namespaces/shop";
const WEB: &str = "deployments/shop/web";
const SERVICE: &str = "services/specs/shop/web";
const PORTS: &str = "ranges/servicenodeports";
const WIDGETS: &str = "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com";

struct Store {
    call: Call,
    _cluster: Cluster,
}

impl Store {
    async fn new() -> Self {
        let cluster = Cluster::founded(&["a"]).await;
        let call = Call::new(cluster.service("a"), Caller::Anonymous, TEST_TIMEOUT);
        let store = Self { call, _cluster: cluster };
        store.put(SHOP, object("shop", json!({}))).await;
        store
    }

    async fn put(&self, path: &str, object: Value) -> u64 {
        self.put_bytes(path, object.to_string().as_bytes()).await
    }

    async fn put_bytes(&self, path: &str, value: &[u8]) -> u64 {
        let put = Write::Put { key: key(path), value: value.into(), lease: 0 };
        self.call.write_all(vec![put]).await.unwrap().revision.get()
    }

    async fn delete(&self, paths: &[&str]) -> u64 {
        let deletes = paths.iter().map(|path| Write::Delete { key: key(path) }).collect();
        self.call.write_all(deletes).await.unwrap().revision.get()
    }

    async fn bytes(&self, path: &str) -> Option<Vec<u8>> {
        let get = Get { key: key(path), options: ReadOptions::default() };
        let found = self.call.get(get, Consistency::Linearizable).await.unwrap();
        found.record.map(|record| record.value.bytes.to_vec())
    }

    async fn get(&self, path: &str) -> Value {
        self.bytes(path).await.map_or(Value::Null, |it| Object::decode(&it).unwrap().json().clone())
    }

    async fn plan(&self, objects: &str, to: u64) -> Result<Plan, Error> {
        undo(objects, to).plan(&self.call).await
    }

    /// Returns the revision for the undo of the plan.
    async fn apply(&self, plan: &Plan) -> Result<u64, Error> {
        let writer = Writer::prepare(&self.call, plan).await?;
        let before = writer.before().get();
        writer.write().await.map(|_| before)
    }

    async fn undo(&self, objects: &str, to: u64) -> u64 {
        self.apply(&self.plan(objects, to).await.unwrap()).await.unwrap()
    }

    /// Stores a ReplicaSet of the Deployment with one Pod.
    async fn put_replicas(&self, name: &str) -> u64 {
        self.put(&format!("replicasets/shop/{name}"), owned(name, "apps/v1", "Deployment", "web"))
            .await;
        let pod = owned(&format!("{name}-pod"), "apps/v1", "ReplicaSet", name);
        self.put(&format!("pods/shop/{name}"), pod).await
    }
}

fn key(path: &str) -> Key {
    Key::from(format!("/registry/{path}"))
}

fn object(uid: &str, spec: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Thing", "metadata": {"uid": uid}, "spec": spec})
}

fn with_metadata(mut object: Value, name: &str, value: Value) -> Value {
    object["metadata"][name] = value;
    object
}

/// The name of the owner is also its UID.
fn owned(uid: &str, version: &str, kind: &str, owner: &str) -> Value {
    let owner = json!({"apiVersion": version, "kind": kind, "name": owner, "uid": owner, "controller": true});
    with_metadata(object(uid, json!({})), "ownerReferences", json!([owner]))
}

fn deleting(uid: &str) -> Value {
    with_metadata(object(uid, json!({})), "deletionTimestamp", json!("2026-01-01T00:00:00Z"))
}

fn protobuf(version: &str, kind: &str, fields: &[(u64, Wire<'_>)]) -> Vec<u8> {
    let pair = |one: &[u8], two: &[u8]| encode(&[(1, Wire::Bytes(one)), (2, Wire::Bytes(two))]);
    [MAGIC, &pair(&pair(version.as_bytes(), kind.as_bytes()), &encode(fields))].concat()
}

/// `objects` is empty for the whole namespace.
fn undo(objects: &str, to: u64) -> Undo {
    let mut words = objects.split_terminator('/').map(str::to_owned);
    let (kind, name, namespace) = (words.next(), words.next(), Some("shop".to_owned()));
    undo_of(Selector { kind, name, namespace, ..Selector::default() }, to)
}

fn undo_of(selector: Selector, to: u64) -> Undo {
    Undo {
        target: Target::Since { selector, to: to.into() },
        if_revision: None,
        options: Options::default(),
    }
}

fn in_shop() -> Selector {
    Selector { namespace: Some("shop".to_owned()), ..Selector::default() }
}

fn skipping_conflicts(undo: Undo) -> Undo {
    Undo { options: Options { skips_conflicts: true, ..undo.options }, ..undo }
}

/// A workload or a Pod of the application `app`.
fn workload(uid: &str, app: &str, pod: Value) -> Value {
    let template = json!({"metadata": {"labels": {"app": app}}, "spec": pod});
    object(uid, json!({"selector": {"matchLabels": {"app": app}}, "template": template}))
}

fn running_pod(uid: &str, app: &str, spec: Value) -> Value {
    let mut pod =
        with_metadata(owned(uid, "apps/v1", "ReplicaSet", app), "labels", json!({"app": app}));
    pod["spec"] = spec;
    pod["status"] =
        json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
    pod
}

/// Returns the changes in the order of their writes, with `|` for a pause.
fn order(plan: &Plan) -> String {
    let describe = |change: &Change| format!("{} {}", change.action().as_str(), change.id);
    let describe_wave = |wave: &Vec<_>| Vec::from_iter(wave.iter().map(describe)).join(", ");
    Vec::from_iter(plan.waves.iter().map(describe_wave)).join(" | ")
}

fn warns(plan: &Plan, text: &str) -> bool {
    plan.warnings.iter().any(|warning| warning.contains(text))
}

#[tokio::test]
async fn owners_precede_dependents_and_the_namespace_comes_last() {
    let store = Store::new().await;
    let others = ["events/shop/a", "leases/shop/a", "configmaps/shop2/a", WEB];
    for path in others {
        store.put(path, object("web", json!({}))).await;
    }
    let to = store.put_replicas("a").await;
    store.delete(&[&others[..], &[SHOP, "replicasets/shop/a", "pods/shop/a"]].concat()).await;
    store.put("namespaces/new", object("new", json!({}))).await;
    for objects in ["", "ns/shop", "pods"] {
        let plan = store.plan(objects, to).await.unwrap();
        assert_eq!(
            order(&plan),
            "restore deployment/web, restore replicaset/a | restore pod/a | restore namespace/shop"
        );
        assert!(warns(&plan, "admission and RBAC"));
    }
    let plan = store.plan("deploy/web", to).await.unwrap();
    assert_eq!(
        order(&plan),
        "restore deployment/web, restore replicaset/a | restore namespace/shop"
    );
    assert_eq!(store.plan("events", to).await.unwrap_err().code, ErrorCode::BadRequest);
    assert_eq!(store.plan("deploy/wbe", to).await.unwrap_err().code, ErrorCode::KeyNotFound);
}

#[tokio::test]
async fn rollout_is_left_to_the_controller_and_gets_a_new_generation() {
    fn as_protobuf(number: u64) -> Vec<u8> {
        let metadata = encode(&[(5, Wire::Bytes(b"web")), (7, Wire::Number(number))]);
        let first = encode(&[(1, Wire::Number(number))]);
        let fields = [(1, &metadata), (2, &first), (3, &first)].map(|it| (it.0, Wire::Bytes(it.1)));
        protobuf("apps/v1", "Deployment", &fields)
    }
    fn as_json(number: u64) -> Vec<u8> {
        let mut json = object("web", json!({"replicas": number}));
        json["status"] = json!({"observedGeneration": number});
        with_metadata(json, "generation", json!(number)).to_string().into_bytes()
    }
    for deployment in [as_protobuf, as_json] {
        let store = Store::new().await;
        store.put_bytes(WEB, &deployment(1)).await;
        let to = store.put_replicas("old").await;
        store.put_bytes(WEB, &deployment(127)).await;
        store.put_replicas("new").await;
        store.delete(&["pods/shop/old"]).await;
        assert_eq!(order(&store.plan("", to).await.unwrap()), "change deployment/web");
        store.undo("", to).await;
        let web = store.get(WEB).await;
        let fields = ["/spec/replicas", "/status/observedGeneration", "/metadata/generation"];
        assert_eq!(fields.map(|it| web.pointer(it).unwrap().as_u64().unwrap()), [1, 127, 128]);
        assert!(store.plan("", to).await.unwrap().changes.is_empty());
    }
}

#[tokio::test]
async fn moment_during_a_deletion_stands_for_the_state_before_it() {
    let store = Store::new().await;
    store.put(WEB, object("web", json!({}))).await;
    store.put(SHOP, deleting("shop")).await;
    store.delete(&[WEB]).await;
    let to = store.put(SHOP, deleting("shop")).await;
    for objects in ["", "ns/shop", "deploy/web"] {
        let plan = store.plan(objects, to).await.unwrap();
        assert_eq!(order(&plan), "restore namespace/shop | restore deployment/web");
        assert!(plan.cancels_deletions());
    }
    let before = store.undo("", to).await;
    assert_eq!(store.get(SHOP).await, object("shop", json!({})));
    let back = Undo {
        options: Options { keeps_deleting: true, ..Options::default() },
        ..undo("ns,deploy", before)
    };

    store.apply(&back.plan(&store.call).await.unwrap()).await.unwrap();
    assert_eq!((store.get(SHOP).await, store.get(WEB).await), (deleting("shop"), Value::Null));
}

#[tokio::test]
async fn service_takes_and_releases_its_addresses_unless_another_one_has_them() {
    let ports = |bits: &[u8]| {
        protobuf(
            "v1",
            "RangeAllocation",
            &[(2, Wire::Bytes(b"30000-32767")), (3, Wire::Bytes(bits))],
        )
    };
    let (store, ip, rival) = (Store::new().await, "ipaddresses/10.96.0.9", "services/specs/b/c");
    let spec = json!({"clusterIP": "10.96.0.9", "ports": [{"nodePort": 30_009}]});
    let parent = json!({"resource": "services", "namespace": "shop", "name": "web"});
    store.put(ip, object("ip", json!({"parentRef": parent}))).await;
    let to = store.put(SERVICE, object("web", spec.clone())).await;
    store.delete(&[SERVICE, ip]).await;
    store.put_bytes(PORTS, &ports(&[1])).await;
    let preview = store.plan("svc/web", to).await.unwrap();
    assert_eq!(order(&preview), "restore service/web | restore ipaddress/10.96.0.9");
    store.put(rival, object("rival", spec)).await;
    for error in [store.plan("", to).await.unwrap_err(), store.apply(&preview).await.unwrap_err()] {
        for address in ["address 10.96.0.9", "node port 30009"] {
            let reason =
                format!("{address} of service/web in shop has been taken by service/c in b");
            assert!(error.detail.contains(&reason), "{error}");
        }
    }
    store.delete(&[rival]).await;
    let before = store.undo("svc/web", to).await;
    assert_eq!(store.bytes(PORTS).await, Some(ports(&[2, 1])));
    assert!(store.bytes(ip).await.is_some());
    store.undo("svc/web", before).await;
    assert_eq!(store.bytes(PORTS).await, Some(ports(&[1])));
    assert_eq!((store.bytes(ip).await, store.bytes(SERVICE).await), (None, None));
}

#[tokio::test]
async fn taken_name_is_refused_unless_a_controller_has_taken_it() {
    let (store, account) = (Store::new().await, "serviceaccounts/shop/default");
    store.put(account, object("old", json!({}))).await;
    let to = store.put(WEB, object("old", json!({}))).await;
    store.put(account, object("new", json!({}))).await;
    assert!(store.plan("", to).await.unwrap().changes.is_empty());
    store.put(WEB, object("new", json!({}))).await;
    let detail = store.plan("", to).await.unwrap_err().detail;
    assert!(detail.contains("the name of deployment/web in shop has been taken"), "{detail}");
}

#[tokio::test]
async fn claim_precedes_its_volume_and_is_refused_if_another_claim_has_it() {
    let (claim, volume) = ("persistentvolumeclaims/shop/data", "persistentvolumes/disk");
    let store = Store::new().await;
    store.put(claim, object("data", json!({"volumeName": "disk"}))).await;
    let to = store.put(volume, object("disk", json!({"claimRef": {"uid": "data"}}))).await;
    store.delete(&[claim, volume]).await;
    let plan = store.plan("", to).await.unwrap();
    assert_eq!(order(&plan), "restore persistentvolumeclaim/data, restore persistentvolume/disk");
    assert!(warns(&plan, "contents of a volume"));
    store.put(volume, object("disk", json!({"claimRef": {"uid": "other"}}))).await;
    assert_eq!(store.plan("", to).await.unwrap_err().code, ErrorCode::Conflict);
}

#[tokio::test]
async fn definition_and_resources_return_together_also_from_a_backup() {
    let (store, widget, part) =
        (Store::new().await, "example.com/widgets/shop/a", "configmaps/shop/b");
    let names = json!({"plural": "widgets", "singular": "widget", "kind": "Widget"});
    let spec = json!({"group": "example.com", "scope": "Namespaced", "names": names});
    let (mut backup, mut to) = (Extract::default(), 0);
    for (path, object) in [
        (WIDGETS, object("crd", spec)),
        (widget, object("a", json!({}))),
        (part, owned("b", "example.com/v1", "Widget", "a")),
    ] {
        backup.insert(key(path), object.to_string().into(), Revision(2));
        to = store.put(path, object).await;
    }
    store.delete(&[WIDGETS, widget, part]).await;
    let crd = "restore customresourcedefinition/widgets.example.com";
    let expected = format!("{crd} | restore widgets.example.com/a, restore configmap/b");
    for objects in ["widget", "crd/widgets.example.com", "cm/b"] {
        assert_eq!(order(&store.plan(objects, to).await.unwrap()), expected);
        let mut undo = undo(objects, 1);
        let selector = undo.target.selector().clone();
        let extract = extract(&backup, Revision(2), &selector, false).await.unwrap();
        undo.target = Target::Backup { selector, extract, to: Revision(2) };
        assert_eq!(order(&undo.plan(&store.call).await.unwrap()), expected);
    }
    let missing = extract(&backup, Revision(2), undo("secrets", 1).target.selector(), false).await;
    assert_eq!(missing.unwrap_err().code, ErrorCode::KeyNotFound);
}

#[tokio::test]
async fn encrypted_value_gets_its_bytes_back_unless_its_name_is_taken() {
    let (store, path) = (Store::new().await, "secrets/shop/a");
    let (old, new) = (b"k8s:enc:aescbc:v1:key1:\xff1", b"k8s:enc:aescbc:v1:key1:\xff2");
    let to = store.put_bytes(path, old).await;
    store.put_bytes(path, new).await;
    assert!(warns(&store.plan("", to).await.unwrap(), "encryption key"));
    store.undo("", to).await;
    assert_eq!(store.bytes(path).await.unwrap(), old);
    store.delete(&[path]).await;
    store.put_bytes(path, new).await;
    assert_eq!(store.plan("", to).await.unwrap_err().code, ErrorCode::Conflict);
}

#[tokio::test]
async fn confirmed_undo_writes_only_what_the_preview_has_shown() {
    let (store, later) = (Store::new().await, "configmaps/shop/later");
    let mut web = object("web", json!({"replicas": 2}));
    let to = store.put(WEB, object("web", json!({"replicas": 1}))).await;
    let if_revision = Some(Revision(store.put(WEB, web.clone()).await));
    store.put(later, object("later", json!({}))).await;
    store.put(WEB, object("web", json!({"replicas": 3}))).await;
    let plan = Undo { if_revision, ..undo("", to) }.plan(&store.call).await.unwrap();
    assert_eq!(store.apply(&plan).await.unwrap_err().code, ErrorCode::RevisionMismatch);
    web["status"] = json!({"replicas": 2});
    store.put(WEB, web).await;
    store.apply(&plan).await.unwrap();
    assert_eq!(store.get(WEB).await["spec"]["replicas"], 1);
    assert!(store.bytes(later).await.is_some());
}

#[tokio::test]
async fn interrupted_undo_is_completed_by_the_same_or_a_new_request() {
    let store = Store::new().await;
    let to = store.put(WEB, object("web", json!({}))).await;
    let deleted = store.delete(&[SHOP, WEB]).await;
    let plan = store.plan("deploy", to).await.unwrap();
    store.put(WEB, object("web", json!({}))).await;
    assert_eq!(order(&store.plan("deploy", to).await.unwrap()), "restore namespace/shop");
    assert_eq!(store.apply(&plan).await, Ok(deleted));
    let back = store.plan("ns/shop", deleted).await.unwrap();
    assert_eq!(order(&back), "delete namespace/shop, delete deployment/web");
}

#[tokio::test]
async fn cycle_of_owners_is_restored() {
    let store = Store::new().await;
    store.put("configmaps/shop/a", owned("a", "v1", "ConfigMap", "b")).await;
    let to = store.put("configmaps/shop/b", owned("b", "v1", "ConfigMap", "a")).await;
    store.delete(&["configmaps/shop/a", "configmaps/shop/b"]).await;
    let plan = store.plan("cm/a", to).await.unwrap();
    assert_eq!(order(&plan), "restore configmap/a | restore configmap/b");
}

#[tokio::test]
async fn replacement_that_appears_during_the_undo_stays_and_is_no_loss() {
    let (store, replicas) = (Store::new().await, "replicasets/shop/a");
    store.put(WEB, object("web", json!({}))).await;
    let to = store.put_replicas("a").await;
    store.delete(&[WEB, replicas, "pods/shop/a"]).await;
    let plan = store.plan("", to).await.unwrap();
    let writer = Writer::prepare(&store.call, &plan).await.unwrap();
    store.put(replicas, owned("new", "apps/v1", "Deployment", "web")).await;
    assert!(writer.write().await.unwrap().left_out.is_empty());
    assert_eq!(store.get(replicas).await["metadata"]["uid"], "new");
    assert_eq!(store.bytes("pods/shop/a").await, None);
}

#[tokio::test]
async fn definition_that_loses_a_stored_version_gets_a_warning() {
    let store = Store::new().await;
    let to = store.put(WIDGETS, object("crd", json!({"versions": [{"name": "v1"}]}))).await;
    for (stored, is_lost) in [(json!(["v1"]), false), (json!(["v1", "v2"]), true)] {
        let mut newer = object("crd", json!({"versions": [{"name": "v1"}, {"name": "v2"}]}));
        newer["status"] = json!({"storedVersions": stored});
        store.put(WIDGETS, newer).await;
        let plan = store.plan("crd/widgets.example.com", to).await.unwrap();
        assert_eq!(warns(&plan, "storedVersions"), is_lost);
    }
}
