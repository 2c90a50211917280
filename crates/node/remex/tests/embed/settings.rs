use remex::{ErrorCode, Setting};

use super::alone;

#[tokio::test]
async fn changed_setting_limits_next_write() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    store.change_setting(Setting::ValueBytes, 3).await.unwrap();
    assert_eq!(store.settings().await.unwrap().get(Setting::ValueBytes), Some(3));
    assert_eq!(store.put("a", "1234").await.unwrap_err().code, ErrorCode::ValueTooLarge);
    store.close().await.unwrap();
}
