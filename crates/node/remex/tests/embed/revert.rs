//! Reverts.

use remex::{ErrorCode, Revert};

use super::{alone, text};

#[tokio::test]
async fn revert_writes_only_what_the_preview_has_shown() {
    let directory = tempfile::tempdir().unwrap();
    let store = alone(directory.path()).await;
    let good = store.put("app/a", "1").await.unwrap().revision;
    store.put("app/a", "2").await.unwrap();
    let revert = Revert::prefix("app/", good.get());
    let preview = store.revert(revert.clone().dry_run()).await.unwrap();
    assert_eq!((preview.count, preview.is_applied), (1, false));
    store.put("app/b", "1").await.unwrap();
    let error = store.revert(revert.clone().as_previewed(&preview)).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::RevisionMismatch);
    assert_eq!(store.revert(revert).await.unwrap().count, 2);
    assert_eq!(text(store.get("app/a").await.unwrap()).as_deref(), Some("1"));
    assert_eq!(store.get("app/b").await.unwrap(), None);
    store.close().await.unwrap();
}
