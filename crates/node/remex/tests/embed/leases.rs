use std::time::Duration;

use remex::{Batch, Change, ErrorCode};
use remex_testkit::wait;

use super::{TEST_TIMEOUT, alone, cluster, leader, text};

/// The shortest possible time to live.
const TTL: Duration = Duration::from_secs(2);

#[tokio::test]
#[ignore = "slow"]
async fn key_with_time_to_live_is_deleted_and_dropped_lease_ends() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    // On a busy machine, such a short lease can end before it is read.
    wait::until_async("a read of the shortest lease", async || {
        store.put_with_ttl("short", "1", Duration::ZERO).await.unwrap();
        let Some(entry) = store.get("short").await.unwrap() else { return false };
        let Some(lease) = store.lease(entry.lease).await.unwrap() else { return false };
        assert_eq!(
            (lease.ttl_ms, lease.keys),
            (2_000, vec!["short".into()]),
            "short times are raised"
        );
        true
    })
    .await;

    let ttl = Duration::from_secs(6);
    let kept = store.keep_lease(ttl).await.unwrap();
    // The end of this key shows when the kept lease would have ended without renewals.
    store.put_with_ttl("a", "1", ttl).await.unwrap();
    store.batch(Batch::new().put_leased("b", "2", kept.id())).await.unwrap();
    let other = store.grant_lease(TEST_TIMEOUT).await.unwrap();
    store.batch(Batch::new().set_lease("b", other).put("c", "3")).await.unwrap();
    store.batch(Batch::new().set_lease("b", kept.id()).set_lease("c", kept.id())).await.unwrap();
    store.renew_lease(other).await.unwrap();
    store.revoke_lease(other).await.unwrap();
    let error = store.renew_lease(other).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::LeaseNotFound);

    wait_for_end(&store, "short").await;
    wait_for_end(&store, "a").await;
    assert_eq!(text(store.get("b").await.unwrap()).as_deref(), Some("2"), "the lease is renewed");
    drop(kept);
    wait_for_end(&store, "b").await;
    assert_eq!(store.get("c").await.unwrap(), None, "all keys of a lease are deleted together");
    store.close().await.unwrap();
}

#[tokio::test]
async fn watch_distinguishes_expiry_from_delete() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let mut stream = store.watch("a").await.unwrap();
    store.put("a", "1").await.unwrap();
    store.delete("a").await.unwrap();
    store.put_with_ttl("a", "2", TTL).await.unwrap();
    wait_for_end(&store, "a").await;
    for is_expired in [false, true] {
        let _put = stream.next().await.unwrap().unwrap();
        let set = stream.next().await.unwrap().unwrap();
        assert_eq!(set.changes, [Change::Delete { key: "a".into(), is_expired }]);
    }
    store.close().await.unwrap();
}

async fn wait_for_end(store: &remex::Store, key: &str) {
    let has_ended = async || store.get(key).await.expect("a read").is_none();
    wait::until_async("the end of the lease", has_ended).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_learns_that_its_lease_is_lost_without_a_quorum() {
    let folder = tempfile::tempdir().unwrap();
    let stores = cluster(folder.path(), 3).await;
    let leading = leader(&stores).await;
    // The leases must outlast a stall of a busy machine.
    let kept = stores[leading].keep_lease(3 * TTL).await.unwrap();
    let revoked = stores[leading].keep_lease(3 * TTL).await.unwrap();
    stores[leading].revoke_lease(revoked.id()).await.unwrap();
    tokio::time::timeout(TEST_TIMEOUT, revoked.lost()).await.expect("the renewal fails");
    assert!(revoked.is_lost() && !kept.is_lost());

    for (number, store) in stores.iter().enumerate() {
        if number != leading {
            store.close().await.unwrap();
        }
    }
    tokio::time::timeout(TEST_TIMEOUT, kept.lost()).await.expect("no renewal is confirmed");
    let store = &stores[leading];
    wait::until_async("a lease that continues without a leader", async || {
        store.status().leader().is_none()
    })
    .await;
    assert!(
        store.stale().lease(kept.id()).await.unwrap().is_some(),
        "no lease ends without a quorum"
    );
}
