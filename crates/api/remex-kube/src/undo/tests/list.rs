//! An undo is a list: it is all that is written, it can be reversed, and it is compared with the store afterward.

use super::harm::{CLAIM, DATABASE, database, left_out};
use super::selection::{entry, entry_of, of_release};
use super::*;

const FLAGS: &str = "configmaps/shop/flags";
const PASSWORD: &str = "secrets/shop/db";

pub(super) fn kinds(list: &str) -> Selector {
    Selector { kind: Some(list.to_owned()), ..Selector::default() }
}

fn only_deleted(undo: Undo) -> Undo {
    Undo { options: Options { restores_only: true, ..undo.options }, ..undo }
}

fn written_by(object: Value, manager: &str) -> Value {
    with_metadata(
        object,
        "managedFields",
        json!([{"manager": manager, "fieldsV1": {"f:spec": {}}}]),
    )
}

impl Store {
    /// Returns the row of the undo in the log.
    pub(super) async fn run(&self, undo: Undo) -> u64 {
        let plan = undo.plan(&self.call).await.unwrap();
        let writer = Writer::prepare(&self.call, &plan).await.unwrap();
        writer.write().await.unwrap().entry.unwrap().get()
    }

    async fn uid(&self, path: &str) -> Value {
        self.get(path).await["metadata"]["uid"].take()
    }

    async fn owner_uid(&self, path: &str) -> Value {
        self.get(path).await["metadata"]["ownerReferences"][0]["uid"].take()
    }
}

#[tokio::test]
async fn way_back_reverses_only_the_list_and_keeps_new_work() {
    let store = Store::new().await;
    store.put(PASSWORD, object("db", json!("old"))).await;
    store.put(FLAGS, object("flags", json!({}))).await;
    let to = store.put(WEB, object("web", json!({"image": "good", "replicas": 1}))).await;
    store.put(WEB, object("web", json!({"image": "bad", "replicas": 1}))).await;
    store.delete(&[FLAGS]).await;
    let row = store.run(undo("", to)).await;
    store.put(PASSWORD, object("db", json!("rotated"))).await;
    store.put(WEB, object("web", json!({"image": "good", "replicas": 5}))).await;
    for revision in [row, row + 1] {
        assert_eq!(
            store.order_of(entry(revision)).await,
            "change deployment/web, delete configmap/flags"
        );
    }
    assert_eq!(store.order_of(entry_of(kinds("cm/flags"), row)).await, "delete configmap/flags");
    assert_eq!(store.order_of(only_deleted(entry(row))).await, "");

    store.put(FLAGS, object("flags", json!({"added": 1}))).await;
    assert_eq!(entry(row).plan(&store.call).await.unwrap_err().code, ErrorCode::Conflict);
    store.run(skipping_conflicts(entry(row))).await;
    assert_eq!(store.get(WEB).await["spec"], json!({"image": "bad", "replicas": 5}));
    assert_eq!(store.get(FLAGS).await["spec"]["added"], 1);
}

#[tokio::test]
async fn options_restrict_the_undo_of_a_revision() {
    let store = Store::new().await;
    let [here, there] = ["example.com/widgets/shop/a", "example.com/widgets/other/b"];
    for path in [WIDGETS, here, there] {
        store.put(path, object(path, json!({}))).await;
    }
    let requested = store.put(WIDGETS, deleting(WIDGETS)).await;
    store.delete(&[WIDGETS, here, there]).await;
    let plan = entry_of(in_shop(), requested).plan(&store.call).await.unwrap();
    assert_eq!(plan.keys(), [key(WIDGETS), key(here)]);
    for selector in [kinds("secrets"), Selector { labels: Some("app=web".to_owned()), ..in_shop() }]
    {
        let refusal = entry_of(selector, requested).plan(&store.call).await.unwrap_err();
        assert_eq!(refusal.code, ErrorCode::KeyNotFound);
    }
}

#[tokio::test]
async fn comparison_tolerates_additions_and_names_who_has_overwritten_a_row() {
    let store = Store::new().await;
    store.put(FLAGS, object("flags", json!({"a": 1}))).await;
    let to = store.put(WEB, object("web", json!({"replicas": 1}))).await;
    store.put(WEB, object("web", json!({"replicas": 0}))).await;
    store.put(PASSWORD, object("db", json!({}))).await;
    store.delete(&[FLAGS]).await;
    let plan = store.plan("", to).await.unwrap();
    store.apply(&plan).await.unwrap();
    store.put(WEB, object("web", json!({"replicas": 1, "paused": true}))).await;
    store
        .put(FLAGS, with_metadata(object("flags", json!({"a": 1})), "finalizers", json!(["x"])))
        .await;
    assert!(plan.find_missing(&store.call).await.unwrap().is_empty());

    store.put(WEB, written_by(object("web", json!({"replicas": 0})), "argocd")).await;
    store.put(PASSWORD, written_by(object("again", json!({})), "flux")).await;
    store.delete(&[FLAGS]).await;
    let missing = plan.find_missing(&store.call).await.unwrap();
    let found = Vec::from_iter(
        missing.iter().map(|object| (object.id.name.as_str(), object.manager.as_deref())),
    );
    assert_eq!(found, [("web", Some("argocd")), ("db", Some("flux")), ("flags", None)]);
    assert!(missing[0].reason.starts_with("spec.replicas "), "{missing:?}");
}

#[tokio::test]
async fn claim_is_deleted_only_by_its_kind_and_waits_for_its_finalizer() {
    let metadata =
        encode(&[(5, Wire::Bytes(b"claim")), (14, Wire::Bytes(b"kubernetes.io/pvc-protection"))]);
    let as_protobuf = protobuf("v1", "PersistentVolumeClaim", &[(1, Wire::Bytes(&metadata))]);
    let as_json = Object::decode(&as_protobuf).unwrap().json().to_string().into_bytes();
    for claim in [as_protobuf, as_json] {
        let store = Store::new().await;
        let created = store.put_bytes(CLAIM, &claim).await;
        for undo in [entry(created), undo("", created - 1)] {
            let plan = skipping_conflicts(undo).plan(&store.call).await.unwrap();
            assert!(plan.changes.is_empty() && !plan.is_accepted(&plan.left_out[0]), "{plan:?}");
        }
        let plan = entry_of(kinds("pvc"), created).plan(&store.call).await.unwrap();
        store.apply(&plan).await.unwrap();
        assert!(
            store.get(CLAIM).await["metadata"]["deletionTimestamp"]
                .as_str()
                .unwrap()
                .starts_with("20")
        );
        assert!(plan.find_missing(&store.call).await.unwrap()[0].is_pending);
    }
}

#[tokio::test]
async fn change_for_which_kubernetes_would_erase_a_volume_is_left_out() {
    let store = Store::new().await;
    let mut set = database();
    set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
    store.put(DATABASE, set.clone()).await;
    set["spec"]["replicas"] = 2.into();
    let scaled = store.put(DATABASE, set).await;
    store.put("persistentvolumeclaims/shop/data-db-1", object("one", json!({}))).await;
    assert_eq!(left_out(&entry(scaled).plan(&store.call).await.unwrap()), "statefulset/db");
    assert_eq!(
        store.order_of(entry_of(kinds("sts,pvc"), scaled)).await,
        "change statefulset/db, delete persistentvolumeclaim/data-db-1"
    );

    let claim = json!({"namespace": "shop", "name": "gone", "uid": "gone"});
    let volume = |policy| {
        object("disk", json!({"persistentVolumeReclaimPolicy": policy, "claimRef": claim}))
    };
    store.put("persistentvolumes/disk", volume("Delete")).await;
    let retained = store.put("persistentvolumes/disk", volume("Retain")).await;
    assert_eq!(
        left_out(&entry(retained).plan(&store.call).await.unwrap()),
        "persistentvolume/disk"
    );
}

#[tokio::test]
async fn owner_gets_a_new_uid_which_its_dependents_and_later_undos_use() {
    const UID: &str = "0c6a2f0e-5b1d-4c3a-9f27-6d1e8b7a4c55";
    let dependent = |name, owner: &str| {
        let mut object = owned(name, "v1", "ConfigMap", "flags");
        object["metadata"]["ownerReferences"][0]["uid"] = owner.into();
        let fields =
            json!({"f:metadata": {"f:ownerReferences": {format!(r#"k:{{"uid":"{owner}"}}"#): {}}}});
        with_metadata(object, "managedFields", json!([{"fieldsV1": fields}]))
    };
    let store = Store::new().await;
    let [collected, survivor] = ["configmaps/shop/collected", "configmaps/shop/survivor"];
    store.put(collected, dependent(collected, UID)).await;
    store.put(survivor, dependent(survivor, UID)).await;
    store.put(FLAGS, object(UID, json!({}))).await;
    let deleted = store.delete(&[FLAGS]).await;
    for _ in 0..2 {
        store.delete(&[collected]).await;
        store.run(entry(deleted)).await;
        let uid = store.uid(FLAGS).await;
        assert_ne!(uid, UID);
        for path in [collected, survivor] {
            assert_eq!(store.get(path).await, dependent(path, uid.as_str().unwrap()));
        }
        assert_eq!(store.order_of(undo("", deleted - 1)).await, "");
    }
}

#[tokio::test]
async fn owner_keeps_its_uid_beside_a_deleted_encrypted_object() {
    let store = Store::new().await;
    store.put(WEB, object("web", json!({}))).await;
    store.put(FLAGS, owned("flags", "apps/v1", "Deployment", "web")).await;
    let to = store.put_bytes(PASSWORD, b"k8s:enc:aescbc:v1:one:x").await;
    store.delete(&[WEB, FLAGS, PASSWORD]).await;
    assert!(warns(&store.plan("deploy", to).await.unwrap(), "deployment/web: keeps its UID"));
    store.undo("deploy", to).await;
    assert_eq!([store.uid(WEB).await, store.owner_uid(FLAGS).await], ["web", "web"]);
}

#[tokio::test]
async fn long_chain_of_owners_returns_whole_and_in_order() {
    let store = Store::new().await;
    let paths = Vec::from_iter((10..30).rev().map(|number| format!("configmaps/shop/{number}")));
    let mut to = store.put(&paths[0], object("29", json!({}))).await;
    for number in 10..29 {
        let link = owned(&number.to_string(), "v1", "ConfigMap", &(number + 1).to_string());
        to = store.put(&format!("configmaps/shop/{number}"), link).await;
    }
    store.delete(&Vec::from_iter(paths.iter().map(String::as_str))).await;
    let plan = store.plan("cm/29", to).await.unwrap();
    assert!(
        plan.waves
            .concat()
            .into_iter()
            .map(|change| change.key)
            .eq(paths.iter().map(|path| key(path))),
        "{}",
        order(&plan)
    );
}

#[tokio::test]
async fn step_of_a_helm_command_with_an_unknown_extent_is_refused() {
    let pending =
        with_metadata(object("record", json!({})), "labels", json!({"status": "pending-upgrade"}));
    for record in [pending.to_string().as_bytes(), b"k8s:enc:aescbc:v1:one:x"] {
        let store = Store::new().await;
        let web = |image, replicas, manager| {
            let mut web = written_by(of_release("web"), manager);
            web["spec"] = json!({"image": image, "replicas": replicas});
            web
        };
        store.put(WEB, web("good", 1, "helm")).await;
        store.put_bytes("secrets/shop/sh.helm.release.v1.web.v2", record).await;
        let upgraded = store.put(WEB, web("bad", 1, "helm")).await;
        let scaled = store.put(WEB, web("bad", 2, "kubectl")).await;
        let refusal = entry(upgraded).plan(&store.call).await.unwrap_err();
        assert!(format!("{refusal:?}").contains("--release web"), "{refusal:?}");
        for undo in [entry(scaled), entry_of(kinds("deploy/web"), upgraded)] {
            assert_eq!(store.order_of(undo).await, "change deployment/web");
        }
    }
}

#[tokio::test]
async fn objects_that_were_deleted_in_the_same_moments_are_named() {
    let store = Store::new().await;
    for path in [CLAIM, FLAGS, WEB, "clusterroles/web"] {
        store.put(path, object(path, json!({}))).await;
    }
    store.put(CLAIM, deleting(CLAIM)).await;
    store.delete(&[FLAGS]).await;
    let deleted = store.delete(&[WEB]).await;
    store.delete(&["clusterroles/web"]).await;
    let plan = entry(deleted).plan(&store.call).await.unwrap();
    assert_eq!(order(&plan), "restore deployment/web");
    let others = "configmap/flags in shop, persistentvolumeclaim/data-db-0 in shop, clusterrole/web: also deleted in the same moments";
    assert!(warns(&plan, others), "{:?}", plan.warnings);
}

#[tokio::test]
async fn changes_between_the_moment_and_the_deletion_are_named() {
    let store = Store::new().await;
    let [revoked, valid] = ["rolebindings/shop/revoked", "rolebindings/shop/valid"];
    for path in [revoked, valid] {
        store.put(path, object(path, json!({}))).await;
    }
    let to = store.put(PASSWORD, object("db", json!("old"))).await;
    store.put(PASSWORD, object("db", json!("rotated"))).await;
    store.put(CLAIM, object("claim", json!({}))).await;
    store.delete(&[revoked]).await;
    store.put(SHOP, deleting("shop")).await;
    store.delete(&[PASSWORD, CLAIM, valid, SHOP]).await;
    let plan = only_deleted(undo("", to)).plan(&store.call).await.unwrap();
    for text in [
        "secret/db in shop: was changed",
        "data-db-0 in shop: left out, because it was created after",
        "revoked in shop: was deleted before",
    ] {
        assert!(warns(&plan, text), "{text}: {:?}", plan.warnings);
    }
    assert!(!warns(&plan, "valid"));
}

#[tokio::test]
async fn manifest_with_a_field_of_a_newer_kubernetes_is_refused() {
    let store = Store::new().await;
    let metadata = encode(&[(5, Wire::Bytes(b"flags"))]);
    let to = store
        .put_bytes(
            FLAGS,
            &protobuf("v1", "ConfigMap", &[(1, Wire::Bytes(&metadata)), (9, Wire::Bytes(b"new"))]),
        )
        .await;
    store.delete(&[FLAGS]).await;
    let refusal = store.plan("", to).await.unwrap().manifests(true).await.unwrap_err();
    assert!(refusal.detail.contains("configmap/flags in shop has the field 9"), "{refusal}");
}

#[tokio::test]
async fn backup_whose_facts_are_far_larger_than_its_bytes_is_refused() {
    let store = Store::new().await;
    let labels = Value::from_iter((0..10_000).map(|number| (number.to_string(), "")));
    let stored = with_metadata(object("a", json!({})), "labels", labels).to_string();
    let mut extract = Extract::default();
    for number in 0..20 {
        extract.insert(
            key(&format!("configmaps/shop/{number}")),
            stored.clone().into(),
            Revision(2),
        );
    }
    let target = Target::Backup { selector: in_shop(), extract, to: Revision(2) };
    let refusal = Undo { target, ..undo("", 2) }.plan(&store.call).await.unwrap_err();
    assert_eq!(refusal.code, ErrorCode::RequestTooLarge);
}

#[tokio::test]
async fn object_above_the_size_limit_fails_already_in_the_preview() {
    let store = Store::new().await;
    let stored = object("a", "x".repeat(store.call.service().limits().value_bytes_max).into());
    let mut extract = Extract::default();
    extract.insert(key(FLAGS), stored.to_string().into(), Revision(2));
    let target = Target::Backup { selector: in_shop(), extract, to: Revision(2) };
    let refusal = Undo { target, ..undo("", 2) }.plan(&store.call).await.unwrap_err();
    assert_eq!(refusal.code, ErrorCode::ValueTooLarge);
}
