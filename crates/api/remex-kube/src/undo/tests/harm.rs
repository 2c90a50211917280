//! An undo does no harm: the world has moved on, parts belong together, controllers remember, Kubernetes creates objects
//! again, and a change may not arrive.

use super::*;
use crate::undo::read::Source;

pub(super) const DATABASE: &str = "statefulsets/shop/db";
pub(super) const CLAIM: &str = "persistentvolumeclaims/shop/data-db-0";
const NODE: &str = "minions/one";

fn with_version(mut object: Value, api_version: &str) -> Value {
    object["apiVersion"] = api_version.into();
    object
}

pub(super) fn with_status(mut object: Value, status: Value) -> Value {
    object["status"] = status;
    object
}

fn definition(versions: &[&str]) -> Value {
    let listed = Vec::from_iter(versions.iter().map(|name| json!({"name": name})));
    with_status(object("crd", json!({"versions": listed})), json!({"storedVersions": versions}))
}

pub(super) fn left_out(plan: &Plan) -> String {
    Vec::from_iter(plan.left_out.iter().map(|object| object.id.to_string())).join(", ")
}

pub(super) fn database() -> Value {
    let mut set = workload("db", "db", json!({}));
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    set
}

#[tokio::test]
async fn resource_in_a_dropped_version_is_left_out_with_its_dependents() {
    let store = Store::new().await;
    let [old, new] = ["example.com/widgets/shop/old", "example.com/widgets/shop/new"];
    store.put(WIDGETS, definition(&["v1beta1", "v1"])).await;
    store.put(old, with_version(object("old", json!({})), "example.com/v1beta1")).await;
    store.put("configmaps/shop/part", owned("part", "example.com/v1beta1", "Widget", "old")).await;
    let to = store.put(new, with_version(object("new", json!({})), "example.com/v1")).await;
    store.delete(&[old, new, "configmaps/shop/part"]).await;
    store.put(WIDGETS, definition(&["v1"])).await;
    let plan = store.plan("", to).await.unwrap();
    assert_eq!(order(&plan), "restore widgets.example.com/new");
    assert_eq!(left_out(&plan), "configmap/part, widgets.example.com/old");
    assert!(warns(&plan, "left out, because it is stored in the version v1beta1"));
}

#[tokio::test]
async fn definition_without_the_version_of_a_current_resource_is_left_out() {
    let store = Store::new().await;
    let to = store.put(WIDGETS, definition(&["v1"])).await;
    store.put(WIDGETS, definition(&["v1", "v2"])).await;
    store
        .put("example.com/widgets/b/a", with_version(object("a", json!({})), "example.com/v2"))
        .await;
    let plan = store.plan("crd/widgets.example.com", to).await.unwrap();
    assert!(
        plan.changes.is_empty() && warns(&plan, "widgets.example.com/a in b is stored now"),
        "{plan:?}"
    );
}

#[tokio::test]
async fn old_api_or_key_needs_a_current_object_with_it_or_the_word_of_the_user() {
    let beta =
        |uid| with_version(object(uid, json!({})), "policy/v1beta1").to_string().into_bytes();
    let stable = with_version(object("c", json!({})), "policy/v1").to_string().into_bytes();
    let secret = |key: &str| format!("k8s:enc:aescbc:v1:{key}:x").into_bytes();
    let plain = |uid| object(uid, json!({})).to_string().into_bytes();
    for (folder, old, similar, new) in [
        ("poddisruptionbudgets", beta("a"), beta("b"), stable),
        ("secrets", secret("one"), secret("one"), secret("two")),
        ("secrets", plain("a"), plain("b"), secret("two")),
    ] {
        let store = Store::new().await;
        let [deleted, other] = ["shop", "other"].map(|namespace| format!("{folder}/{namespace}/a"));
        store.put_bytes(&other, &similar).await;
        let to = store.put_bytes(&deleted, &old).await;
        store.delete(&[&deleted]).await;
        assert_eq!(store.plan("", to).await.unwrap().changes.len(), 1);
        store.put_bytes(&other, &new).await;
        let plan = store.plan("", to).await.unwrap();
        assert!(plan.changes.is_empty() && warns(&plan, "--assume-readable"), "{plan:?}");
        let assuming = Undo {
            options: Options { assumes_readable: true, ..Options::default() },
            ..undo("", to)
        };
        assert_eq!(assuming.plan(&store.call).await.unwrap().changes.len(), 1);
    }
}

#[tokio::test]
async fn last_encrypted_object_is_left_out_after_a_restart_of_the_api_server() {
    let store = Store::new().await;
    let [secret, server] = ["secrets/shop/a", "masterleases/10.0.0.1"];
    store.put_bytes(server, b"x").await;
    let to = store.put_bytes(secret, b"k8s:enc:aescbc:v1:one:x").await;
    store.delete(&[secret]).await;
    store.put_bytes(server, b"renewed").await;
    assert_eq!(order(&store.plan("", to).await.unwrap()), "restore secret/a");
    store.delete(&[server]).await;
    store.put_bytes(server, b"x").await;
    assert_eq!(left_out(&store.plan("", to).await.unwrap()), "secret/a");
}

#[tokio::test]
async fn claim_returns_before_its_stateful_set_and_never_has_a_missing_owner() {
    let store = Store::new().await;
    let mut claim = owned("claim", "apps/v1", "StatefulSet", "db");
    store.put("persistentvolumeclaims/shop/data-db-other-0", object("other", json!({}))).await;
    store.put(CLAIM, claim.clone()).await;
    let to = store.put(DATABASE, database()).await;
    store.delete(&[DATABASE, CLAIM, "persistentvolumeclaims/shop/data-db-other-0"]).await;
    let plan = store.plan("sts/db", to).await.unwrap();
    assert_eq!(order(&plan), "restore persistentvolumeclaim/data-db-0, restore statefulset/db");
    let before = store.apply(&plan).await.unwrap();
    let first =
        Source::Store(&store.call).get(&key(CLAIM), Revision(before + 1)).await.unwrap().unwrap();
    assert_eq!(Object::decode(&first.value.bytes).unwrap().json(), &object("claim", json!({})));
    claim["metadata"]["ownerReferences"][0]["uid"] =
        store.get(DATABASE).await["metadata"]["uid"].take();
    assert_eq!(store.get(CLAIM).await, claim);
}

#[tokio::test]
async fn stateful_set_does_not_start_on_a_newer_claim_without_a_decision() {
    let store = Store::new().await;
    store.put(CLAIM, object("old", json!({}))).await;
    let to = store.put(DATABASE, database()).await;
    store.put(CLAIM, object("new", json!({}))).await;
    assert!(warns(&store.plan("", to).await.unwrap(), "a new claim without the earlier data"));
    store.delete(&[DATABASE]).await;
    assert_eq!(store.plan("sts/db", to).await.unwrap_err().code, ErrorCode::Conflict);
    let plan = skipping_conflicts(undo("sts/db", to)).plan(&store.call).await.unwrap();
    assert!(warns(&plan, "needs the earlier data of persistentvolumeclaim/data-db-0"), "{plan:?}");
}

#[tokio::test]
async fn workload_gets_what_it_uses_and_other_deleted_parts_are_named() {
    let store = Store::new().await;
    let pod = json!({"serviceAccountName": "web", "containers": [{"envFrom": [{"configMapRef": {"name": "web"}}]}]});
    let mut binding = object("binding", json!({}));
    binding["subjects"] = json!([{"kind": "ServiceAccount", "namespace": "shop", "name": "web"}]);
    binding["roleRef"] = json!({"kind": "ClusterRole", "name": "web"});
    let objects = [
        (WEB, workload("web", "web", pod)),
        ("configmaps/shop/web", object("settings", json!({}))),
        ("configmaps/other/unrelated", object("unrelated", json!({}))),
        ("serviceaccounts/shop/web", object("account", json!({}))),
        (SERVICE, object("service", json!({"selector": {"app": "web"}}))),
        ("clusterrolebindings/web", binding),
        ("clusterroles/web", object("role", json!({}))),
    ];
    let mut to = 0;
    for (path, object) in objects.clone() {
        to = store.put(path, object).await;
    }
    store.delete(&objects.map(|(path, _)| path)).await;
    let plan = store.plan("deploy/web", to).await.unwrap();
    assert_eq!(
        order(&plan),
        "restore serviceaccount/web, restore configmap/web, restore deployment/web"
    );
    assert!(
        warns(&plan, "service/web in shop, clusterrolebinding/web, clusterrole/web: also deleted"),
        "{plan:?}"
    );
    assert!(!warns(&plan, "unrelated"));
}

#[tokio::test]
async fn finished_work_stays_finished() {
    let store = Store::new().await;
    let [cron, job, pod] = ["cronjobs/shop/a", "jobs/shop/b", "pods/shop/b"];
    let complete = json!({"conditions": [{"type": "Complete", "status": "True"}]});
    store.put(cron, with_status(object("a", json!({})), json!({"lastScheduleTime": "1"}))).await;
    store.put(job, object("b", json!({}))).await;
    let to = store.put(pod, owned("pod", "batch/v1", "Job", "b")).await;
    store.put(cron, with_status(object("a", json!({})), json!({"lastScheduleTime": "2"}))).await;
    store.put(job, with_status(object("b", json!({})), complete.clone())).await;
    store.delete(&[cron, job, pod]).await;
    let plan = store.plan("", to).await.unwrap();
    assert!(!warns(&plan, "runs again") && plan.workloads.is_empty(), "{plan:?}");
    store.apply(&plan).await.unwrap();
    assert_eq!(store.get(cron).await["status"]["lastScheduleTime"], "2");
    assert_eq!(store.get(job).await["status"], complete);
    assert_eq!(store.bytes(pod).await, None);
}

#[tokio::test]
async fn restored_pod_is_not_ready_until_a_kubelet_says_so() {
    let store = Store::new().await;
    let pod = running_pod("pod", "web", json!({"nodeName": "one"}));
    store.put(NODE, object("node", json!({}))).await;
    store.put("replicasets/shop/web", workload("web", "web", json!({}))).await;
    store.put("pods/shop/lost", running_pod("lost", "web", json!({"nodeName": "removed"}))).await;
    let to = store.put("pods/shop/a", pod.clone()).await;
    store.delete(&["replicasets/shop/web", "pods/shop/a", "pods/shop/lost"]).await;
    store.undo("", to).await;
    assert_eq!(store.bytes("pods/shop/lost").await, None);
    let state = async || readiness(&store.call, &in_shop()).await.unwrap().objects.pop().unwrap();
    let pending = state().await;
    assert_eq!((pending.is_ready, pending.detail.as_str()), (false, "0 of 1 Pods; pod/a: Pending"));
    store.put("pods/shop/a", pod).await;
    assert!(state().await.is_ready);
}

#[tokio::test]
async fn workload_that_a_terminating_namespace_still_has_is_not_written() {
    let store = Store::new().await;
    let [replicas, pod] = ["replicasets/shop/web", "pods/shop/a"];
    let running = running_pod("pod", "web", json!({"nodeName": "one"}));
    let stopping =
        with_metadata(running.clone(), "deletionTimestamp", json!("2026-01-01T00:00:00Z"));
    store.put(NODE, object("node", json!({}))).await;
    store.put(pod, running).await;
    let to = store.put(replicas, workload("web", "web", json!({}))).await;
    store.put(SHOP, deleting("shop")).await;
    store.put(pod, stopping.clone()).await;
    let plan = store.plan("", to).await.unwrap();
    assert_eq!(order(&plan), "restore namespace/shop | restore replicaset/web");
    assert!(warns(&plan, "replicaset/web: lost Pods can start late"));
    assert_eq!(plan.workloads[0].to_string(), "replicaset/web");
    store.apply(&plan).await.unwrap();
    let newest = newest_revision(&store.call, KeyRange::single(&key(pod))).await.unwrap();
    let record = Source::Store(&store.call).get(&key(replicas), newest).await.unwrap().unwrap();
    assert_eq!(record.mod_revision.get(), to);
    assert_eq!(store.get(replicas).await, workload("web", "web", json!({})));
    assert_eq!(store.get(pod).await, stopping);
}

#[tokio::test]
async fn object_that_kubernetes_has_created_again_gets_the_settings_or_names_them() {
    let store = Store::new().await;
    let [account, service] =
        ["serviceaccounts/default/default", "services/specs/default/kubernetes"];
    let mut old_account = object("old", json!({}));
    old_account["imagePullSecrets"] = json!([{"name": "registry"}]);
    store.put(account, old_account).await;
    let old_service =
        object("old", json!({"clusterIP": "10.96.0.1", "sessionAffinity": "ClientIP"}));
    let to =
        store.put(service, with_metadata(old_service, "labels", json!({"scrape": "yes"}))).await;
    store.put(account, object("new", json!({}))).await;
    store.put(service, object("new", json!({"clusterIP": "10.96.0.1"}))).await;
    let selector = Selector { namespace: Some("default".to_owned()), ..Selector::default() };
    let plan = undo_of(selector, to).plan(&store.call).await.unwrap();
    assert!(warns(&plan, "without the earlier spec.sessionAffinity"), "{plan:?}");
    store.apply(&plan).await.unwrap();
    assert_eq!(store.get(account).await["imagePullSecrets"][0]["name"], "registry");
    assert_eq!(
        store.get(service).await["metadata"],
        json!({"uid": "new", "labels": {"scrape": "yes"}})
    );
}

#[tokio::test]
async fn pods_that_would_keep_the_bad_value_are_named() {
    let store = Store::new().await;
    let path = "configmaps/shop/a";
    store.put(WEB, workload("web", "web", json!({}))).await;
    let variables = json!({"containers": [{"envFrom": [{"configMapRef": {"name": "a"}}]}]});
    store.put("pods/shop/older", running_pod("older", "web", variables.clone())).await;
    let to = store.put(path, object("a", json!({"value": "good"}))).await;
    store.put("pods/shop/variable", running_pod("variable", "web", variables)).await;
    store
        .put(
            "pods/shop/volume",
            running_pod("volume", "web", json!({"volumes": [{"configMap": {"name": "a"}}]})),
        )
        .await;
    for (is_immutable, command) in [
        (false, "kubectl rollout restart -n shop deployment/web"),
        (
            true,
            "pod/older, pod/variable, pod/volume; see docs/how-to/undo-in-kubernetes.md#pods-keep-the-bad-value",
        ),
    ] {
        let mut bad = object("a", json!({"value": "bad"}));
        bad["immutable"] = is_immutable.into();
        store.put(path, bad).await;
        let plan = store.plan("cm/a", to).await.unwrap();
        assert!(
            plan.warnings.iter().any(|warning| warning.ends_with(command)),
            "{:?}",
            plan.warnings
        );
    }
}

#[tokio::test]
async fn restart_is_not_suggested_while_a_pod_holds_a_terminating_claim() {
    let store = Store::new().await;
    store.put(WEB, workload("web", "web", json!({}))).await;
    let to = store.put("configmaps/shop/a", object("a", json!("good"))).await;
    store.put("configmaps/shop/a", object("a", json!("bad"))).await;
    let variables = json!({"containers": [{"envFrom": [{"configMapRef": {"name": "a"}}]}]});
    store.put("pods/shop/a", running_pod("a", "web", variables)).await;
    store.put(CLAIM, deleting("claim")).await;
    let plan = store.plan("cm/a", to).await.unwrap();
    assert!(warns(&plan, "pod/a") && !warns(&plan, "kubectl"), "{:?}", plan.warnings);
}

#[tokio::test]
async fn claim_that_has_grown_stays() {
    let store = Store::new().await;
    let claim = |size| {
        let requested = object("a", json!({"resources": {"requests": {"storage": size}}}));
        with_status(requested, json!({"capacity": {"storage": size}}))
    };
    let to = store.put(CLAIM, claim("1Gi")).await;
    store.put(CLAIM, claim("2Gi")).await;
    assert!(warns(&store.plan("", to).await.unwrap(), "cannot shrink"));
}

#[tokio::test]
async fn conflict_leaves_out_only_its_object_and_what_is_added_for_it() {
    let store = Store::new().await;
    let parent = json!({"resource": "services", "namespace": "shop", "name": "web"});
    let spec = json!({"clusterIP": "10.96.0.9", "ports": [{"nodePort": 30_009}]});
    store.put("ipaddresses/10.96.0.9", object("ip", json!({"parentRef": parent}))).await;
    store.put(SERVICE, object("service", spec)).await;
    let to = store.put(WEB, object("web", json!({}))).await;
    store.delete(&[SERVICE, WEB, "ipaddresses/10.96.0.9"]).await;
    store
        .put("services/specs/b/c", object("rival", json!({"ports": [{"nodePort": 30_009}]})))
        .await;
    let plan = skipping_conflicts(undo("", to)).plan(&store.call).await.unwrap();
    assert_eq!(
        (order(&plan).as_str(), left_out(&plan).as_str()),
        ("restore deployment/web", "service/web")
    );
}

#[tokio::test]
async fn object_that_a_terminating_namespace_loses_after_the_preview_returns_too() {
    let store = Store::new().await;
    let [earlier, later] = ["configmaps/shop/earlier", "configmaps/shop/later"];
    store.put(earlier, object("earlier", json!({}))).await;
    store.put(later, object("later", json!({}))).await;
    let to = store.put(WEB, object("web", json!({}))).await;
    store.put(SHOP, deleting("shop")).await;
    store.delete(&[WEB, earlier]).await;
    let plan = store.plan("deploy/web", to).await.unwrap();
    assert!(plan.keys().contains(&key(later)));
    store.delete(&[later, SHOP]).await;
    store.apply(&plan).await.unwrap();
    assert_eq!(store.get(later).await, object("later", json!({})));
    assert_eq!(store.bytes(earlier).await, None);
}

#[tokio::test]
async fn immutable_object_that_was_replaced_counts_as_changed() {
    let store = Store::new().await;
    let path = "configmaps/shop/a";
    let immutable = |uid, value| {
        let mut settings = object(uid, json!({"value": value}));
        settings["immutable"] = true.into();
        settings
    };
    let to = store.put(path, immutable("old", "good")).await;
    store.put(path, immutable("new", "bad")).await;
    store.undo("", to).await;
    assert_eq!(store.get(path).await, immutable("new", "good"));
}

#[tokio::test]
async fn owner_of_a_claim_is_deleted_only_if_the_claim_is_selected() {
    let store = Store::new().await;
    let to = store.put(WEB, object("web", json!({}))).await;
    store.put("persistentvolumeclaims/shop/scratch", owned("scratch", "v1", "Pod", "web-1")).await;
    assert_eq!(order(&store.plan("", to).await.unwrap()), "");
    store.put(DATABASE, database()).await;
    store.put(CLAIM, owned("claim", "apps/v1", "StatefulSet", "db")).await;
    for objects in ["sts/db", "", "all"] {
        let plan = store.plan(objects, to).await.unwrap();
        assert!(
            plan.changes.is_empty()
                && warns(&plan, "would then delete persistentvolumeclaim/data-db-0"),
            "{plan:?}"
        );
    }
    assert!(
        order(&store.plan("sts,pvc", to).await.unwrap())
            .starts_with("delete statefulset/db, delete persistentvolumeclaim/data-db-0")
    );
}

#[tokio::test]
async fn webhook_does_not_return_without_its_service() {
    let store = Store::new().await;
    let path = "validatingwebhookconfigurations/a";
    let mut webhook = object("a", json!({}));
    webhook["webhooks"] =
        json!([{"clientConfig": {"service": {"namespace": "shop", "name": "web"}}}]);
    store.put(SERVICE, object("service", json!({}))).await;
    let to = store.put(path, webhook).await;
    store.delete(&[SERVICE, path]).await;
    assert_eq!(left_out(&store.plan(path, to).await.unwrap()), "validatingwebhookconfiguration/a");
}

#[tokio::test]
async fn token_of_a_replaced_account_does_not_block() {
    let store = Store::new().await;
    let [account, token] = ["serviceaccounts/shop/default", "secrets/shop/token"];
    let annotations = json!({"kubernetes.io/service-account.name": "default", "kubernetes.io/service-account.uid": "old"});
    store.put(account, object("old", json!({}))).await;
    let to = store
        .put(token, with_metadata(object("token", json!({})), "annotations", annotations))
        .await;
    store.delete(&[token]).await;
    store.put(account, object("new", json!({}))).await;
    assert_eq!(left_out(&store.plan("", to).await.unwrap()), "secret/token");
}
