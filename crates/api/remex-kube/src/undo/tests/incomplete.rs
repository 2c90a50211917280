//! An undo names what it cannot bring back.

use super::harm::{CLAIM, DATABASE, database, left_out};
use super::selection::{RECORD, entry, of_release};
use super::side_effects::{ENCRYPTED, SECRET, VOLUME, WIDGET, volume};
use super::*;

#[tokio::test]
async fn operator_that_replaces_an_encrypted_secret_is_announced_and_stops_the_undo() {
    let store = Store::new().await;
    store.put(WIDGET, object("a", json!({}))).await;
    let to = store.put_bytes(SECRET, ENCRYPTED).await;
    store.delete(&[WIDGET]).await;
    assert!(!warns(&store.plan("", to).await.unwrap(), "stop its operator"));

    store.delete(&[SECRET]).await;
    let plan = store.plan("", to).await.unwrap();
    assert!(warns(&plan, "widgets.example.com/a in shop: stop its operator"));
    let writer = Writer::prepare(&store.call, &plan).await.unwrap();
    let generated = b"k8s:enc:aescbc:v1:one:new";
    store.put_bytes(SECRET, generated).await;
    assert_eq!(writer.write().await.unwrap_err().code, ErrorCode::RevisionMismatch);
    assert_eq!(store.bytes(SECRET).await.unwrap(), generated);
}

#[tokio::test]
async fn erased_volume_is_missing_unless_the_user_has_selected_it() {
    let store = Store::new().await;
    store.put(CLAIM, object("claim", json!({"volumeName": "disk"}))).await;
    for (policy, kinds, missing) in
        [("Delete", "pvc", 1), ("Delete", "pvc,pv", 0), ("Retain", "pvc", 0)]
    {
        let to = store.put(VOLUME, volume(policy, "claim")).await;
        store.delete(&[CLAIM, VOLUME]).await;
        let plan = store.plan(kinds, to).await.unwrap();
        store.apply(&plan).await.unwrap();
        assert_eq!(
            plan.find_missing(&store.call).await.unwrap().len(),
            missing,
            "{policy} {kinds}"
        );
    }
}

#[tokio::test]
async fn orphan_is_left_out_unless_its_controller_adopts_it() {
    let store = Store::new().await;
    let dependents = [SECRET, CLAIM, "controllerrevisions/shop/db-1"];
    let mut to = store.put(DATABASE, database()).await;
    for path in dependents {
        to = store.put(path, owned(path, "apps/v1", "StatefulSet", "db")).await;
    }
    let requested = store.put(DATABASE, deleting("db")).await;
    for path in dependents {
        store.put(path, object(path, json!({}))).await;
    }
    store.delete(&[DATABASE]).await;
    let plan = entry(requested).plan(&store.call).await.unwrap();
    assert_eq!(left_out(&plan), "secret/a");

    store.apply(&plan).await.unwrap();
    store.undo("secret/a", to).await;
    assert_eq!(left_out(&entry(requested).plan(&store.call).await.unwrap()), "");
}

#[tokio::test]
async fn record_that_helm_has_pruned_before_its_command_is_named() {
    let store = Store::new().await;
    let newest = "secrets/shop/sh.helm.release.v1.web.v3";
    let record =
        |status| with_metadata(object("record", json!({})), "labels", json!({"status": status}));
    store.put(RECORD, record("superseded")).await;
    store.put(SECRET, object("unrelated", json!({}))).await;
    store.delete(&[RECORD, SECRET]).await;
    store.put(newest, record("pending-upgrade")).await;
    let created = store.put(WEB, of_release("web")).await;
    store.put(newest, record("deployed")).await;
    let plan = entry(created).plan(&store.call).await.unwrap();
    assert!(warns(&plan, "web.v1 in shop: also deleted"), "{:?}", plan.warnings);
    assert!(!warns(&plan, "secret/a"));
}
