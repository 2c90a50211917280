use futures_util::StreamExt;
use remex::{Batch, ErrorCode, Lock};

use super::{TEST_TIMEOUT, cluster, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lock_passes_to_waiting_node_and_fences_earlier_holder() {
    let folder = tempfile::tempdir().unwrap();
    let stores = cluster(folder.path(), 3).await;
    let waiting =
        |name: &'static str| Lock { wait: TEST_TIMEOUT, value: name.into(), ..Lock::default() };
    stores[0].put("jobs/config", "not a key of the lock").await.unwrap();
    let first = stores[0].lock("jobs", waiting("first")).await.unwrap();
    let refused = stores[1].lock("jobs", Lock::default()).await.unwrap_err();
    assert_eq!(refused.code, ErrorCode::LockHeld);

    let mut changes = stores[2].watch_prefix("jobs/").await.unwrap().into_stream();
    let take_away = async {
        changes.next().await.unwrap().unwrap();
        assert_eq!(text(stores[2].lock_holder("jobs").await.unwrap()).as_deref(), Some("first"));
        stores[2].delete(first.key().clone()).await.unwrap();
    };
    let lost = tokio::time::timeout(TEST_TIMEOUT, first.lost());
    let (second, (), lost) =
        tokio::join!(stores[1].lock("jobs", waiting("second")), take_away, lost);
    let second = second.unwrap();
    assert!(lost.is_ok() && second.revision() > first.revision());
    let fenced = Batch::new().put("a", "1").if_revision(first.key().clone(), first.revision());
    assert_eq!(stores[0].batch(fenced).await.unwrap_err().code, ErrorCode::RevisionMismatch);
    second.release().await.unwrap();
    assert_eq!(stores[2].lock_holder("jobs").await.unwrap(), None);
}
