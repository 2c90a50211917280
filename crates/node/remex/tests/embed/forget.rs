//! Erasing the earlier values of a key.

use remex::{ErrorCode, Revision};

use super::alone;

#[tokio::test]
async fn watch_does_not_return_an_erased_value_from_its_memory() {
    let directory = tempfile::tempdir().unwrap();
    let store = alone(directory.path()).await;
    let mut slow = store.watch_prefix("app/").await.unwrap();
    let mut other = store.watch("app/other").await.unwrap();
    store.put("app/other", "1").await.unwrap();
    for watch in [&mut slow, &mut other] {
        watch.next().await.unwrap().unwrap();
    }
    for (key, value) in [("app/db", "secret"), ("app/other", "2"), ("app/db", "public")] {
        store.put(key, value).await.unwrap();
    }
    let preview = store.preview_forget("app/db").await.unwrap();
    assert_eq!((preview.oldest_revision, preview.values, preview.exists), (Revision(5), 1, true));
    assert_eq!(store.forget("app/db").await.unwrap(), preview);

    let error = slow.next().await.unwrap().unwrap_err();
    assert_eq!((error.code, error.revision), (ErrorCode::Compacted, Some(Revision(6))));
    assert_eq!(other.next().await.unwrap().unwrap().revision, Revision(4));
    store.close().await.unwrap();
}
