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

#[tokio::test]
async fn schema_refuses_values_also_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    store.change_prefix_setting("a", "value-schema", Some(r#"{"maximum":5}"#)).await.unwrap();
    store.close().await.unwrap();
    let store = alone(folder.path()).await;
    store.put("a", "5").await.unwrap();
    assert_eq!(store.put("a", "6").await.unwrap_err().code, ErrorCode::BadRequest);
    store.change_prefix_setting("a", "value-schema", None).await.unwrap();
    store.put("a", "6").await.unwrap();
    store.close().await.unwrap();
}

#[tokio::test]
async fn preferred_leader_must_be_a_member() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let name = store.admin().node().name;
    store.change_prefix_setting("", "preferred-leaders", Some(&name)).await.unwrap();
    let unknown = store.change_prefix_setting("", "preferred-leaders", Some("typo")).await;
    assert_eq!(unknown.unwrap_err().code, ErrorCode::BadRequest);
    store.change_prefix_setting("", "preferred-leaders", None).await.unwrap();
    store.close().await.unwrap();
}
