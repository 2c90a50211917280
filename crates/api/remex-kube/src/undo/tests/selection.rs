//! An undo takes back one mistake: labels, releases, exceptions, single entries of the log, and manifests.

use super::*;

pub(super) const RECORD: &str = "secrets/shop/sh.helm.release.v1.web.v1";

pub(super) fn of_release(uid: &str) -> Value {
    let annotations =
        json!({"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop"});
    with_metadata(object(uid, json!({})), "annotations", annotations)
}

pub(super) fn entry(revision: u64) -> Undo {
    entry_of(Selector::default(), revision)
}

pub(super) fn entry_of(selector: Selector, revision: u64) -> Undo {
    let target = Target::Entry { selector, revision: Revision(revision) };
    Undo { target, if_revision: None, options: Options::default() }
}

impl Store {
    pub(super) async fn order_of(&self, undo: Undo) -> String {
        order(&undo.plan(&self.call).await.unwrap())
    }
}

#[tokio::test]
async fn selectors_narrow_an_undo() {
    let store = Store::new().await;
    let labeled = |uid| with_metadata(object(uid, json!({})), "labels", json!({"app": "web"}));
    store.put(WEB, labeled("web")).await;
    store.put("configmaps/shop/changed", labeled("changed")).await;
    let to = store.put("secrets/shop/a", object("a", json!({}))).await;
    store.delete(&[WEB, "secrets/shop/a"]).await;
    store.put("configmaps/shop/changed", object("changed", json!({}))).await;
    store.put("configmaps/shop/newer", object("newer", json!({}))).await;
    let some = |text: &str| Some(text.to_owned());
    for (selector, expected) in [
        (
            Selector { labels: some("app=web"), ..in_shop() },
            "change configmap/changed, restore deployment/web",
        ),
        (Selector { kind: some("all"), ..in_shop() }, "restore deployment/web"),
        (
            Selector { kind: some("secrets,cm/newer"), ..in_shop() },
            "restore secret/a, delete configmap/newer",
        ),
        (Selector { except: some("cm,deploy/web"), ..in_shop() }, "restore secret/a"),
    ] {
        assert_eq!(store.order_of(undo_of(selector, to)).await, expected);
    }
    let options = Options { restores_only: true, ..Options::default() };
    assert_eq!(
        store.order_of(Undo { options, ..undo("", to) }).await,
        "restore secret/a, restore deployment/web"
    );
    let mistyped = undo_of(Selector { kind: some("secret/a,deploy/wbe"), ..in_shop() }, to);
    assert_eq!(mistyped.plan(&store.call).await.unwrap_err().code, ErrorCode::KeyNotFound);
    let mistyped = undo_of(Selector { except: some("cm/nwer"), ..in_shop() }, to);
    assert_eq!(mistyped.plan(&store.call).await.unwrap_err().code, ErrorCode::KeyNotFound);
}

#[tokio::test]
async fn namespace_is_not_deleted_while_an_object_stays_in_it() {
    let store = Store::new().await;
    store.put("configmaps/shop/a", object("a", json!({}))).await;
    store.put(WEB, object("web", json!({}))).await;
    let selector =
        Selector { kind: Some("ns/shop".to_owned()), except: Some("cm".to_owned()), ..in_shop() };
    assert_eq!(store.order_of(undo_of(selector, 1)).await, "delete deployment/web");
}

#[tokio::test]
async fn release_returns_with_its_parts_outside_of_the_namespace() {
    let store = Store::new().await;
    let record =
        |status| with_metadata(object("record", json!({})), "labels", json!({"status": status}));
    store.put("clusterroles/web", of_release("role")).await;
    store.put(WEB, of_release("web")).await;
    let to = store.put(RECORD, record("deployed")).await;
    let first = store.put(RECORD, record("uninstalling")).await;
    store.delete(&["clusterroles/web"]).await;
    store.delete(&[WEB]).await;
    let last = store.delete(&[RECORD]).await;
    let all =
        "restore secret/sh.helm.release.v1.web.v1, restore deployment/web, restore clusterrole/web";
    assert_eq!(store.order_of(undo("", to)).await, all);
    store.put("configmaps/shop/newer", object("newer", json!({}))).await;
    let release = Selector { release: Some("web".to_owned()), ..in_shop() };
    assert_eq!(store.order_of(undo_of(release, to)).await, all);
    for revision in first..=last {
        assert_eq!(store.order_of(entry(revision)).await, all);
    }
    let one = store.plan("deploy/web", to).await.unwrap();
    assert!(
        one.changes.len() == 1
            && warns(&one, "clusterrole/web: also deleted, and part of the Helm release web")
    );
}

#[tokio::test]
async fn entry_is_taken_back_and_later_changes_stay() {
    fn as_protobuf(replicas: u64, image: &str) -> Vec<u8> {
        let container = encode(&[(1, Wire::Bytes(b"web")), (2, Wire::Bytes(image.as_bytes()))]);
        let template = encode(&[(2, Wire::Bytes(&encode(&[(2, Wire::Bytes(&container))])))]);
        let spec = encode(&[(1, Wire::Number(replicas)), (3, Wire::Bytes(&template))]);
        let metadata = encode(&[(5, Wire::Bytes(b"web"))]);
        protobuf("apps/v1", "Deployment", &[(1, Wire::Bytes(&metadata)), (2, Wire::Bytes(&spec))])
    }
    fn as_json(replicas: u64, image: &str) -> Vec<u8> {
        let template = json!({"spec": {"containers": [{"name": "web", "image": image}]}});
        object("web", json!({"replicas": replicas, "template": template})).to_string().into_bytes()
    }
    for deployment in [as_protobuf, as_json] {
        let store = Store::new().await;
        let created = store.put_bytes(WEB, &deployment(1, "good")).await;
        let rollout = store.put_bytes(WEB, &deployment(1, "bad")).await;
        let scaled = store.put_bytes(WEB, &deployment(2, "bad")).await;
        store.put_bytes(WEB, &deployment(3, "bad")).await;
        store.apply(&entry(rollout).plan(&store.call).await.unwrap()).await.unwrap();
        assert_eq!(&store.get(WEB).await, Object::decode(&deployment(3, "good")).unwrap().json());
        assert_eq!(store.order_of(entry(rollout)).await, "");
        let conflict = entry(scaled).plan(&store.call).await.unwrap_err();
        assert!(
            conflict.detail.contains("spec.replicas of deployment/web in shop was changed again"),
            "{conflict}"
        );
        assert_eq!(store.order_of(entry(created)).await, "delete deployment/web");
        assert_eq!(entry(999).plan(&store.call).await.unwrap_err().code, ErrorCode::KeyNotFound);
    }
}

#[tokio::test]
async fn entry_that_has_removed_an_item_of_a_list_puts_it_back_beside_newer_ones() {
    let store = Store::new().await;
    let with_variables = |names: &[&str]| {
        object("web", json!({"env": Vec::from_iter(names.iter().map(|it| json!({"name": it})))}))
    };
    store.put(WEB, with_variables(&["a", "b", "c"])).await;
    let mistake = store.put(WEB, with_variables(&["a", "c", "x"])).await;
    store.put(WEB, with_variables(&["a", "c", "x", "d"])).await;
    store.apply(&entry(mistake).plan(&store.call).await.unwrap()).await.unwrap();
    assert_eq!(store.get(WEB).await, with_variables(&["a", "b", "c", "d"]));
}

#[tokio::test]
async fn each_entry_of_a_deleted_namespace_brings_back_its_contents() {
    let store = Store::new().await;
    store.put(WEB, object("web", json!({}))).await;
    let requested = store.put(SHOP, deleting("shop")).await;
    store.delete(&[WEB]).await;
    let deleted = store.delete(&[SHOP]).await;
    for revision in [requested, deleted] {
        assert_eq!(
            store.order_of(entry(revision)).await,
            "restore deployment/web, restore namespace/shop"
        );
    }
}

#[tokio::test]
async fn manifests_have_only_what_a_user_writes() {
    let store = Store::new().await;
    let [claim, settings] = ["persistentvolumeclaims/shop/a", "configmaps/shop/a"];
    let with_data = |data| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"uid": "a"}, "data": data});
    store
        .put(
            "persistentvolumes/disk",
            object("disk", json!({"claimRef": {"uid": "claim", "name": "a"}})),
        )
        .await;
    store.put(claim, object("claim", json!({"volumeName": "disk"}))).await;
    store.put(settings, with_data(json!({"kept": "a"}))).await;
    store.put("secrets/shop/a", object("secret", json!({"password": "hidden"}))).await;
    store.put(WEB, object("web", json!({"replicas": 1}))).await;
    let to = store.put_replicas("a").await;
    store.delete(&[WEB, claim, "secrets/shop/a", "replicasets/shop/a", "pods/shop/a"]).await;
    store.put(settings, with_data(json!({"kept": "a", "added": "b"}))).await;
    store.put("configmaps/shop/newer", object("newer", json!({}))).await;
    let options = Options { is_for_kubectl: true, ..Options::default() };
    let plan = Undo { options, ..undo("", to) }.plan(&store.call).await.unwrap();
    let manifests = plan.manifests(false).await.unwrap();
    let yaml = &manifests.yaml;
    let position = |text| yaml.find(text).unwrap_or_else(|| panic!("{text} in {yaml}"));
    assert!(
        position("uid: null") < position("volumeName: disk")
            && position("added: null") < position("replicas: 1")
    );
    assert!(
        manifests.count == 4 && yaml.matches("uid").count() == 1 && !yaml.contains("hidden"),
        "{yaml}"
    );
    let left_out = Vec::from_iter(manifests.left_out.iter().map(|object| object.id.to_string()));
    assert_eq!(left_out, ["configmap/newer", "secret/a"]);
    assert!(!manifests.warnings.concat().contains("kubectl delete"));
    assert!(plan.manifests(true).await.unwrap().yaml.contains("password: hidden"));
}

#[tokio::test]
async fn upgrade_of_helm_is_taken_back_as_a_whole_unless_another_one_follows() {
    let store = Store::new().await;
    let second = "secrets/shop/sh.helm.release.v1.web.v2";
    let record =
        |uid, status| with_metadata(object(uid, json!({})), "labels", json!({"status": status}));
    let web = |image, replicas| {
        let mut web = of_release("web");
        web["spec"] = json!({"image": image, "replicas": replicas});
        web
    };
    store.put(WEB, web("good", 1)).await;
    store.put(RECORD, record("one", "deployed")).await;
    let first = store.put(second, record("two", "pending-upgrade")).await;
    store.put(WEB, web("bad", 1)).await;
    store.put(RECORD, record("one", "superseded")).await;
    let last = store.put(second, record("two", "deployed")).await;
    store.put(WEB, web("bad", 2)).await;
    store.put("configmaps/shop/later", of_release("later")).await;
    for revision in first..=last {
        let expected = "change secret/sh.helm.release.v1.web.v1, change deployment/web, delete secret/sh.helm.release.v1.web.v2";
        assert_eq!(store.order_of(entry(revision)).await, expected);
    }
    let plan = entry(first).plan(&store.call).await.unwrap();
    store.put("secrets/shop/sh.helm.release.v1.web.v3", record("three", "deployed")).await;
    assert_eq!(entry(first).plan(&store.call).await.unwrap_err().code, ErrorCode::Conflict);
    store.apply(&plan).await.unwrap();
    assert_eq!(store.get(WEB).await, web("good", 2));
}

#[tokio::test]
async fn entry_restores_a_claim_that_the_same_command_has_deleted_first() {
    let store = Store::new().await;
    let [set, claim] = ["statefulsets/shop/db", "persistentvolumeclaims/shop/data-db-0"];
    store.put(claim, object("claim", json!({}))).await;
    store.put("configmaps/shop/a", object("a", json!({}))).await;
    store
        .put(set, object("db", json!({"volumeClaimTemplates": [{"metadata": {"name": "data"}}]})))
        .await;
    store.delete(&[claim, "configmaps/shop/a"]).await;
    let deleted = store.delete(&[set]).await;
    assert_eq!(
        store.order_of(entry(deleted)).await,
        "restore persistentvolumeclaim/data-db-0, restore statefulset/db"
    );
}

#[tokio::test]
async fn entry_of_a_namespace_keeps_later_work_and_fills_one_that_was_created_again() {
    let store = Store::new().await;
    store.delete(&[SHOP]).await;
    let created = store.put(SHOP, object("shop", json!({}))).await;
    store.put(WEB, object("web", json!({}))).await;
    assert_eq!(store.order_of(entry(created)).await, "");
    let named =
        entry_of(Selector { kind: Some("ns/shop".to_owned()), ..Selector::default() }, created);
    assert_eq!(named.plan(&store.call).await.unwrap_err().code, ErrorCode::Conflict);
    let requested = store.put(SHOP, deleting("shop")).await;
    store.delete(&[WEB, SHOP]).await;
    store.put(SHOP, object("again", json!({}))).await;
    store.put("configmaps/shop/newer", object("newer", json!({}))).await;
    assert_eq!(
        store.order_of(skipping_conflicts(entry(requested))).await,
        "restore deployment/web"
    );
}

#[tokio::test]
async fn release_and_labels_restrict_the_undo_of_a_deleted_namespace() {
    let store = Store::new().await;
    let [foreign, encrypted] = ["configmaps/shop/foreign", "secrets/shop/a"];
    store.put(SERVICE, of_release("web")).await;
    store.put(foreign, object("foreign", json!({}))).await;
    store.put_bytes(encrypted, b"k8s:enc:aescbc:v1:one:x").await;
    let deleted = store.put(SHOP, deleting("shop")).await;
    store.delete(&[SERVICE, foreign, encrypted, SHOP]).await;
    let release = |name: &str| Selector { release: Some(name.to_owned()), ..in_shop() };
    let plan = entry_of(release("web"), deleted).plan(&store.call).await.unwrap();
    assert_eq!(order(&plan), "restore service/web, restore namespace/shop");
    assert_eq!(harm::left_out(&plan), "secret/a");

    let labels = Selector { labels: Some("team=other".to_owned()), ..list::kinds("ns") };
    for selector in [release("other"), labels] {
        let error = entry_of(selector, deleted).plan(&store.call).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::KeyNotFound);
    }
}
