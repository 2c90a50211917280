use remex::{Batch, ErrorCode, Patch, Reason};

use super::{TEST_TIMEOUT, alone, text};

#[tokio::test]
async fn patch_keeps_lease_and_checks_revision() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let lease = store.grant_lease(10 * TEST_TIMEOUT).await.unwrap();
    let first = store.batch(Batch::new().put_leased("a", r#"{"z": 1.50}"#, lease)).await.unwrap();
    let patch = || Patch::merge(r#"{"b":[7]}"#).if_revision(first.revision);
    let revision = store.patch("a", patch()).await.unwrap().revision;
    let error = store.patch("a", patch()).await.unwrap_err().error;
    assert_eq!((error.code, error.revision), (ErrorCode::RevisionMismatch, Some(revision)));
    assert_eq!(store.increment("a", "/z", -2).await.unwrap(), "-0.50");
    let entry = store.get("a").await.unwrap().unwrap();
    assert_eq!((entry.text(), entry.lease), (Some(r#"{"z": -0.50, "b": [7]}"#), lease));
    assert_eq!(text(store.get_path("a", "/b/0").await.unwrap()).as_deref(), Some("7"));
    assert_eq!(store.get_path("a", "/c").await, Ok(None));
    let error = store.increment("a", "/b", 1).await.unwrap_err();
    assert_eq!(error.reason, Some(Reason::PatchFailed));
    assert_eq!(
        store.patch("b", Patch::merge("{}")).await.unwrap_err().code_name(),
        "key_not_found"
    );
}

#[tokio::test]
async fn patches_of_one_round_succeed_and_fail_independently() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    store.put("a", r#"{"owner":null}"#).await.unwrap();
    let claim =
        r#"[{"op":"test","path":"/owner","value":null},{"op":"add","path":"/owner","value":1}]"#;
    let tasks: Vec<_> = (0..60)
        .map(|number| {
            let patch = match number % 3 {
                0 => Patch::operations(claim),
                1 => Patch::increment("/all", 1),
                _ => Patch::increment("/once", 1).named("same"),
            };
            let store = store.clone();
            tokio::spawn(async move { store.patch("a", patch).await })
        })
        .collect();
    let mut failed = 0;
    for (number, task) in tasks.into_iter().enumerate() {
        match task.await.unwrap() {
            Ok(receipt) => assert!(number % 3 != 2 || receipt.number.as_deref() == Some("1")),
            Err(error) => {
                assert_eq!((number % 3, error.reason), (0, Some(Reason::PatchFailed)));
                failed += 1;
            }
        }
    }
    let entry = store.get("a").await.unwrap().unwrap();
    let expected = serde_json::json!({"owner": 1, "all": 20, "once": 1});
    assert_eq!((entry.json(), entry.version, failed), (Ok(expected), 23, 19));
}
