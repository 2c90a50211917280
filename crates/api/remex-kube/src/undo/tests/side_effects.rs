//! What Kubernetes or Helm would do because of a row, and what an undo cannot see.

use super::harm::{CLAIM, DATABASE, database, left_out};
use super::list::kinds;
use super::selection::{RECORD, entry, entry_of, of_release};
use super::*;

pub(super) const VOLUME: &str = "persistentvolumes/disk";
pub(super) const WIDGET: &str = "example.com/widgets/shop/a";
pub(super) const SECRET: &str = "secrets/shop/a";
pub(super) const ENCRYPTED: &[u8] = b"k8s:enc:aescbc:v1:one:x";

pub(super) fn volume(policy: &str, claim_uid: &str) -> Value {
    let claim = json!({"namespace": "shop", "name": "data-db-0", "uid": claim_uid});
    object("disk", json!({"persistentVolumeReclaimPolicy": policy, "claimRef": claim}))
}

impl Store {
    async fn left_out_of(&self, undo: Undo) -> String {
        left_out(&skipping_conflicts(undo).plan(&self.call).await.unwrap())
    }
}

#[tokio::test]
async fn volume_is_neither_erased_nor_taken_from_its_claim() {
    let store = Store::new().await;
    let created = store.put(CLAIM, object("old", json!({"volumeName": "disk"}))).await;
    let to = store.put(VOLUME, volume("Delete", "old")).await;
    assert_eq!(
        store.left_out_of(entry_of(kinds("pvc"), created)).await,
        "persistentvolumeclaim/data-db-0"
    );
    assert_eq!(store.left_out_of(entry_of(kinds("pvc,pv"), created)).await, "");

    let retained = store.put(VOLUME, volume("Retain", "old")).await;
    store.delete(&[CLAIM]).await;
    assert_eq!(store.order_of(undo("pvc,pv", to)).await, "restore persistentvolumeclaim/data-db-0");

    store.put(CLAIM, object("new", json!({"volumeName": "disk"}))).await;
    store.put(VOLUME, volume("Retain", "new")).await;
    assert_eq!(store.left_out_of(undo("pv", retained)).await, "persistentvolume/disk");
}

#[tokio::test]
async fn undo_of_an_uninstall_spans_its_hooks_and_keeps_later_changes() {
    let store = Store::new().await;
    let record =
        |status| with_metadata(object("record", json!({})), "labels", json!({"status": status}));
    store.put(SECRET, of_release("kept")).await;
    store.put(RECORD, record("deployed")).await;
    let first = store.put(RECORD, record("uninstalling")).await;
    let hook = store.put(RECORD, record("uninstalling")).await;
    store.delete(&[RECORD]).await;
    store.put(SECRET, with_metadata(of_release("kept"), "labels", json!({"rotated": "yes"}))).await;
    for revision in [first, hook] {
        assert_eq!(
            store.order_of(entry(revision)).await,
            "restore secret/sh.helm.release.v1.web.v1"
        );
    }
    store.run(entry(hook)).await;
    assert_eq!(store.get(RECORD).await, record("deployed"));
}

#[tokio::test]
async fn encrypted_object_is_not_given_to_the_garbage_collector_or_forgotten() {
    let store = Store::new().await;
    let created = store.put(WIDGET, object("a", json!({}))).await;
    let to = store.put_bytes(SECRET, ENCRYPTED).await;
    assert_eq!(store.left_out_of(entry(created)).await, "widgets.example.com/a");

    store.put(WIDGET, object("newer", json!({}))).await;
    store.put_bytes(SECRET, b"k8s:enc:aescbc:v1:one:y").await;
    assert_eq!(store.left_out_of(undo("secrets", to)).await, "secret/a");

    let deleted = store.delete(&[WIDGET]).await;
    store.delete(&[SECRET]).await;
    store.run(entry(deleted)).await;
    assert_eq!(store.left_out_of(entry(deleted)).await, "secret/a");
}

#[tokio::test]
async fn replaced_claim_is_named_even_if_it_is_not_selected() {
    let store = Store::new().await;
    store.put(WIDGET, object("a", json!({}))).await;
    store.put(DATABASE, database()).await;
    let to = store.put(CLAIM, owned("old", "example.com/v1", "Widget", "a")).await;
    let deleted = store.delete(&[WIDGET]).await;
    store.put(CLAIM, object("empty", json!({}))).await;
    for undo in [entry(deleted), undo("sts", to)] {
        assert_eq!(store.left_out_of(undo).await, "persistentvolumeclaim/data-db-0");
    }
}

#[tokio::test]
async fn owner_that_has_adopted_an_older_pod_is_not_deleted() {
    let store = Store::new().await;
    store.put("pods/shop/db-0", owned("pod", "apps/v1", "StatefulSet", "db")).await;
    let created = store.put(DATABASE, database()).await;
    assert_eq!(store.left_out_of(entry(created)).await, "statefulset/db");
}

#[tokio::test]
async fn excepted_namespace_that_exists_again_gets_its_contents() {
    let store = Store::new().await;
    store.put(WEB, object("web", json!({}))).await;
    let requested = store.put(SHOP, deleting("shop")).await;
    store.delete(&[WEB, SHOP]).await;
    store.put(SHOP, object("again", json!({}))).await;
    let selector = Selector { except: Some("ns/shop".to_owned()), ..Selector::default() };
    assert_eq!(store.order_of(entry_of(selector, requested)).await, "restore deployment/web");
}

#[tokio::test]
async fn field_returns_to_its_earlier_manager() {
    let store = Store::new().await;
    let web = |spec, managers: &[&str]| {
        let entries = managers.iter().map(|name| json!({"manager": name})).collect();
        with_metadata(object("web", spec), "managedFields", entries)
    };
    store.put(WEB, web(json!({"a": 1}), &["apply"])).await;
    let mistake = store.put(WEB, web(json!({"a": 2}), &["edit"])).await;
    store.put(WEB, web(json!({"a": 2, "b": 1}), &["edit", "later"])).await;
    store.run(entry(mistake)).await;
    assert_eq!(store.get(WEB).await, web(json!({"a": 1, "b": 1}), &["later", "apply"]));
}

#[tokio::test]
async fn restored_stateful_set_does_not_scale_away_a_pod_that_has_outlived_it() {
    let store = Store::new().await;
    let mut set = database();
    set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
    let to = store.put(DATABASE, set).await;
    store.put("persistentvolumeclaims/shop/data-db-1", object("one", json!({}))).await;
    store.delete(&[DATABASE]).await;
    assert_eq!(store.left_out_of(undo("sts", to)).await, "");
    store.put("pods/shop/db-1", object("pod", json!({}))).await;
    assert_eq!(store.left_out_of(undo("sts", to)).await, "statefulset/db");
}

#[tokio::test]
async fn limit_does_not_return_below_a_later_request() {
    let store = Store::new().await;
    let web = |request, limit| {
        object("web", json!({"resources": {"requests": request, "limits": limit}}))
    };
    store.put(WEB, web(1, 1)).await;
    let raised = store.put(WEB, web(1, 2)).await;
    store.put(WEB, web(2, 2)).await;
    assert_eq!(store.left_out_of(entry(raised)).await, "deployment/web");
}

#[tokio::test]
async fn terminating_volume_keeps_the_policy_that_has_rescued_it() {
    let store = Store::new().await;
    let terminating = |policy| {
        with_metadata(volume(policy, "old"), "deletionTimestamp", json!("2026-01-01T00:00:00Z"))
    };
    store.put(VOLUME, volume("Delete", "old")).await;
    let requested = store.put(VOLUME, terminating("Delete")).await;
    store.put(VOLUME, terminating("Retain")).await;
    store.run(entry(requested)).await;
    assert_eq!(store.get(VOLUME).await, volume("Retain", "old"));
}

#[tokio::test]
async fn service_of_a_remaining_webhook_stays() {
    let store = Store::new().await;
    let created = store.put(SERVICE, object("service", json!({}))).await;
    let mut webhook = object("a", json!({}));
    webhook["webhooks"] =
        json!([{"clientConfig": {"service": {"namespace": "shop", "name": "web"}}}]);
    store.put("validatingwebhookconfigurations/a", webhook).await;
    assert_eq!(store.left_out_of(undo("", created - 1)).await, "service/web");
}

#[tokio::test]
async fn claim_that_is_newer_than_the_preview_stops_the_undo() {
    let store = Store::new().await;
    let created = store.put(DATABASE, database()).await;
    let plan = entry(created).plan(&store.call).await.unwrap();
    store.put(CLAIM, owned("claim", "apps/v1", "StatefulSet", "db")).await;
    assert_eq!(store.apply(&plan).await.unwrap_err().code, ErrorCode::RevisionMismatch);
    assert_eq!(store.get(DATABASE).await, database());
}

#[tokio::test]
async fn forged_marks_add_no_object_to_a_way_back() {
    let store = Store::new().await;
    let row = store.run(entry(store.put(WEB, object("web", json!({}))).await)).await;
    let mark =
        Source::Store(&store.call).get(&key("remex-undo"), Revision(row)).await.unwrap().unwrap();
    let forged = str::from_utf8(&mark.value.bytes).unwrap().replace(WEB, SECRET);
    store.put_bytes("remex-undo", forged.as_bytes()).await;
    store.put(SECRET, object("a", json!({}))).await;
    store.put_bytes("remex-undo", forged.as_bytes()).await;
    assert_eq!(store.order_of(entry(row)).await, "restore deployment/web");
}

#[tokio::test]
async fn owner_stays_if_the_row_that_frees_its_claim_is_skipped() {
    let store = Store::new().await;
    let to = store.put(CLAIM, object("claim", json!({}))).await;
    let adopted = owned("claim", "apps/v1", "Deployment", "web");
    store.put(WEB, object("web", json!({}))).await;
    store.put(CLAIM, adopted.clone()).await;
    let plan = skipping_conflicts(undo("", to)).plan(&store.call).await.unwrap();
    assert_eq!(order(&plan), "change persistentvolumeclaim/data-db-0, delete deployment/web");
    store.put(CLAIM, with_metadata(adopted, "labels", json!({"a": "b"}))).await;
    store.apply(&plan).await.unwrap();
    assert!(store.bytes(WEB).await.is_some());
}

#[tokio::test]
async fn claim_does_not_get_an_owner_that_was_deleted_since_the_preview() {
    let store = Store::new().await;
    store.put(WEB, object("web", json!({}))).await;
    store.put(CLAIM, owned("claim", "apps/v1", "Deployment", "web")).await;
    let plan = entry_of(kinds("pvc"), store.put(CLAIM, object("claim", json!({}))).await)
        .plan(&store.call)
        .await
        .unwrap();
    store.delete(&[WEB]).await;
    assert_eq!(store.apply(&plan).await.unwrap_err().code, ErrorCode::RevisionMismatch);
}

#[tokio::test]
async fn release_includes_an_object_that_helm_has_adopted() {
    let store = Store::new().await;
    let to = store.put(SECRET, object("a", json!({}))).await;
    store.put(SECRET, of_release("a")).await;
    let release = Selector { release: Some("web".to_owned()), ..in_shop() };
    assert_eq!(store.order_of(undo_of(release, to)).await, "change secret/a");
}

#[tokio::test]
async fn change_after_which_a_controller_ends_a_claim_is_left_out() {
    let store = Store::new().await;
    store.put(CLAIM, deleting("claim")).await;
    store
        .put(
            DATABASE,
            object("db", json!({"replicas": 2, "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}})),
        )
        .await;
    let pod = json!({"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data-db-0"}}]}});
    let scaler =
        |max| json!({"maxReplicas": max, "scaleTargetRef": {"kind": "StatefulSet", "name": "db"}});
    for (path, earlier, later) in [
        (WEB, json!({}), json!({"template": pod})),
        ("horizontalpodautoscalers/shop/db", scaler(1), scaler(2)),
        ("jobs/shop/b", json!({"activeDeadlineSeconds": 1}), json!({})),
        ("minions/a", json!({"taints": [{"effect": "NoExecute"}]}), json!({})),
        ("jobs/shop/a", json!({"ttlSecondsAfterFinished": 1}), json!({})),
        (
            "cronjobs/shop/a",
            json!({"failedJobsHistoryLimit": 1}),
            json!({"failedJobsHistoryLimit": 5}),
        ),
    ] {
        store.put(path, object(path, earlier)).await;
        let plan =
            entry(store.put(path, object(path, later)).await).plan(&store.call).await.unwrap();
        assert!(plan.changes.is_empty() && plan.left_out.len() == 1, "{plan:?}");
    }
}

#[tokio::test]
async fn counters_advance_also_when_later_changes_are_kept() {
    let store = Store::new().await;
    let path = "daemonsets/shop/a";
    let set = |number: u64, image, note| {
        let set = object("a", json!({"template": {"image": image, "note": note}}));
        let annotations = json!({"deprecated.daemonset.template.generation": number.to_string()});
        with_metadata(with_metadata(set, "generation", number.into()), "annotations", annotations)
    };
    store.put(path, set(1, "good", "")).await;
    let mistake = store.put(path, set(2, "bad", "")).await;
    store.put(path, set(3, "bad", "later")).await;
    store.run(entry(mistake)).await;
    assert_eq!(store.get(path).await, set(4, "good", "later"));
}

#[tokio::test]
async fn secret_of_a_storage_driver_stays() {
    let store = Store::new().await;
    let created = store.put(SECRET, object("a", json!({}))).await;
    let pod = json!({"volumes": [{"csi": {"nodePublishSecretRef": {"name": "a"}}}]});
    store.put(WEB, workload("web", "web", pod)).await;
    assert_eq!(store.left_out_of(entry(created)).await, "secret/a");
}

#[tokio::test]
async fn no_row_ends_the_last_pod_of_a_terminating_claim() {
    let store = Store::new().await;
    store.put(CLAIM, deleting("claim")).await;
    let set = store.put(DATABASE, database()).await;
    assert_eq!(store.left_out_of(entry(set)).await, "statefulset/db");

    let widget = store.put(WIDGET, object("a", json!({}))).await;
    let mut pod = owned("pod", "example.com/v1", "Widget", "a");
    pod["spec"] = json!({"volumes": [{"persistentVolumeClaim": {"claimName": "data-db-0"}}]});
    let pod = store.put("pods/shop/a", pod).await;
    assert_eq!(store.left_out_of(entry_of(kinds("pods"), pod)).await, "pod/a");
    assert!(entry(widget).plan(&store.call).await.unwrap().changes.is_empty());
}

#[tokio::test]
async fn restored_autoscaler_or_job_gets_no_power_over_a_claim() {
    let store = Store::new().await;
    let mut set = database();
    set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
    set["spec"]["replicas"] = 2.into();
    store.put(DATABASE, set).await;
    let scaler = "horizontalpodautoscalers/shop/db";
    let target = json!({"scaleTargetRef": {"kind": "StatefulSet", "name": "db"}});
    store.put(scaler, object("scaler", target)).await;
    store.put("jobs/shop/a", object("a", json!({}))).await;
    let to = store.put(CLAIM, owned("claim", "batch/v1", "Job", "a")).await;
    store.put(CLAIM, object("claim", json!({}))).await;
    store.delete(&[scaler, "jobs/shop/a"]).await;
    assert_eq!(store.order_of(undo("", to)).await, "restore job/a");
}

#[tokio::test]
async fn schema_loses_a_field_only_by_its_kind() {
    let store = Store::new().await;
    let path = "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com";
    let definition = |properties| {
        let schema = json!({"openAPIV3Schema": {"properties": properties}});
        object("crd", json!({"versions": [{"name": "v1", "schema": schema}]}))
    };
    store.put(path, definition(json!({"a": {}}))).await;
    let added = store.put(path, definition(json!({"a": {}, "b": {}}))).await;
    assert_ne!(store.left_out_of(entry(added)).await, "");
    let row = store.run(entry_of(kinds("crd"), added)).await;
    assert_eq!(store.left_out_of(entry(row)).await, "");
}

#[tokio::test]
async fn final_check_covers_a_restored_annotation_and_a_finished_job() {
    let store = Store::new().await;
    let secret = |role| with_metadata(object("a", json!({})), "annotations", json!({"role": role}));
    let mut job = object("job", json!({}));
    job["status"] = json!({"conditions": [{"type": "Complete", "status": "True"}]});
    store.put("jobs/shop/a", job).await;
    let to = store.put(SECRET, secret("reader")).await;
    store.delete(&[SECRET, "jobs/shop/a"]).await;
    let plan = undo("secrets,jobs", to).plan(&store.call).await.unwrap();
    store.apply(&plan).await.unwrap();
    let restored = store.get(SECRET).await;
    store.put(SECRET, with_metadata(restored, "annotations", json!({"role": "admin"}))).await;
    store.delete(&["jobs/shop/a"]).await;
    assert_eq!(plan.find_missing(&store.call).await.unwrap().len(), 2);
}

#[tokio::test]
async fn stateful_set_that_deletes_claims_grows_only_with_its_autoscaler() {
    let path = "horizontalpodautoscalers/shop/db";
    let set = |replicas, policy| {
        object(
            "db",
            json!({"replicas": replicas, "persistentVolumeClaimRetentionPolicy": {"whenScaled": policy}}),
        )
    };
    let scaler = |min, max| {
        let target = json!({"kind": "StatefulSet", "name": "db"});
        object("scaler", json!({"minReplicas": min, "maxReplicas": max, "scaleTargetRef": target}))
    };
    for (min, rows) in [(3, 2), (2, 0)] {
        let store = Store::new().await;
        store.put(DATABASE, set(3, "Delete")).await;
        let to = store.put(path, scaler(min, 5)).await;
        store.put(path, scaler(1, 1)).await;
        store.put(DATABASE, set(1, "Retain")).await;
        assert_eq!(store.left_out_of(undo("sts", to)).await, "statefulset/db");
        assert_eq!(undo("", to).plan(&store.call).await.unwrap().changes.len(), rows);
    }
}

#[tokio::test]
async fn encryption_hides_neither_an_owner_nor_a_dependent() {
    let store = Store::new().await;
    let workload = store.put(WEB, object("web", json!({}))).await;
    let secret = store.put_bytes(SECRET, ENCRYPTED).await;
    store.put(CLAIM, owned("claim", "v1", "Secret", "a")).await;
    assert_eq!(store.left_out_of(entry(workload)).await, "deployment/web");
    assert_eq!(store.left_out_of(entry(secret)).await, "secret/a");
}

#[tokio::test]
async fn final_check_sees_an_empty_selector_and_an_owner_return() {
    for mistake in
        [object("a", json!({"selector": {}})), owned("a", "apps/v1", "Deployment", "web")]
    {
        let store = Store::new().await;
        store.put(WEB, object("web", json!({}))).await;
        store.put(SECRET, object("a", json!({}))).await;
        let plan = entry(store.put(SECRET, mistake.clone()).await).plan(&store.call).await.unwrap();
        store.apply(&plan).await.unwrap();
        store.put(SECRET, mistake).await;
        assert_eq!(plan.find_missing(&store.call).await.unwrap().len(), 1);
    }
}

#[tokio::test]
async fn replicas_return_with_their_claims_and_within_their_bounds() {
    let store = Store::new().await;
    let set = |replicas: u64| {
        let mut set = database();
        set["spec"]["replicas"] = replicas.into();
        set
    };
    store.put(CLAIM, object("claim", json!({}))).await;
    store.put(DATABASE, set(1)).await;
    let scaled = store.put(DATABASE, set(0)).await;
    store.put(CLAIM, owned("claim", "v1", "Pod", "db-0")).await;
    assert!(store.order_of(entry(scaled)).await.contains("change persistentvolumeclaim/data-db-0"));

    let path = "horizontalpodautoscalers/shop/db";
    let scaler = |max| {
        let target = json!({"kind": "StatefulSet", "name": "db"});
        object("scaler", json!({"minReplicas": 2, "maxReplicas": max, "scaleTargetRef": target}))
    };
    store.put(CLAIM, object("claim", json!({}))).await;
    store.put(path, scaler(5)).await;
    assert_eq!(store.left_out_of(entry(scaled)).await, "statefulset/db");
    let lowered = store.put(path, scaler(2)).await;
    store.delete(&[CLAIM]).await;
    assert!(
        store.order_of(entry(lowered)).await.contains("restore persistentvolumeclaim/data-db-0")
    );
}

#[tokio::test]
async fn data_keeps_its_protection_unless_it_is_selected() {
    let store = Store::new().await;
    store.put(WEB, object("web", json!({}))).await;
    store.put(CLAIM, owned("claim", "apps/v1", "Deployment", "web")).await;
    store.put(VOLUME, volume("Delete", "claim")).await;
    for rescue in [
        store.put(CLAIM, object("claim", json!({}))).await,
        store.put(VOLUME, volume("Retain", "claim")).await,
    ] {
        assert_ne!(store.left_out_of(entry(rescue)).await, "");
        assert_eq!(store.left_out_of(entry_of(kinds("pvc,pv"), rescue)).await, "");
    }
    store.put(CLAIM, owned("claim", "v1", "Pod", "web-1")).await;
    let rollout = store.put(WEB, object("web", json!({"replicas": 2}))).await;
    assert_eq!(store.left_out_of(entry(rollout)).await, "deployment/web");
}

#[tokio::test]
async fn release_names_a_hook_with_other_content() {
    let store = Store::new().await;
    let hook = |uid, value| {
        with_metadata(
            object(uid, json!({"a": value})),
            "annotations",
            json!({"helm.sh/hook": "pre-upgrade"}),
        )
    };
    let to = store.put(SECRET, hook("first", 1)).await;
    store.put(WEB, of_release("web")).await;
    let release = || undo_of(Selector { release: Some("web".to_owned()), ..in_shop() }, to);
    store.put(SECRET, hook("second", 1)).await;
    assert_eq!(store.left_out_of(release()).await, "");
    store.put(SECRET, hook("third", 2)).await;
    assert_eq!(store.left_out_of(release()).await, "secret/a");
}
