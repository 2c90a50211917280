//! Clusters of several embedded nodes: adding and removing members, and requests to any node.

use std::path::Path;
use std::time::Duration;

use remex::{Effect, ErrorCode, Fatal, MemberRole, OpenError, Store};
use remex_testkit::cluster::ports::free_address;
use remex_testkit::wait;

use super::{alone, builder, cluster, leader, text, until_voters, write_much};

/// A node uses only one port, so the next port is free for another node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn h2_nodes_may_have_neighboring_ports() {
    let folder = tempfile::tempdir().unwrap();
    let mut tries = 0;
    let (n1, n2) = loop {
        let (one, two) = (folder.path().join(format!("a{tries}")), folder.path().join("b"));
        let n1 = builder(&one).name("n1").open().await.unwrap();
        let next = n1.peer_address().port().saturating_add(1);
        let n2 = builder(&two).name("n2").listen(format!("127.0.0.1:{next}")).wait().open().await;
        match n2 {
            Ok(n2) => break (n1, n2),
            Err(OpenError::Listen { .. }) if tries < 100 => tries += 1,
            Err(error) => panic!("{error}"),
        }
    };
    n1.join(n2.peer_address().to_string()).await.unwrap();
    n2.put("k", "1").await.unwrap();
    assert_eq!(text(n1.get("k").await.unwrap()).as_deref(), Some("1"));
    n2.close().await.unwrap();
    n1.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn h3_every_node_accepts_every_request() {
    let folder = tempfile::tempdir().unwrap();
    let stores = cluster(folder.path(), 3).await;
    for (number, store) in stores.iter().enumerate() {
        store.put(format!("k{number}"), "1").await.unwrap();
        let lock = store.put_if_absent("lock", number.to_string()).await;
        assert_eq!(lock.is_ok(), number == 0, "{lock:?}");
        for reader in &stores {
            let found = reader.get(format!("k{number}")).await.unwrap();
            assert_eq!(text(found).as_deref(), Some("1"), "every node returns the new value");
        }
    }
    for (number, store) in stores.iter().enumerate() {
        let deleted = store.delete(format!("k{number}")).await.unwrap();
        assert_eq!(text(deleted.previous).as_deref(), Some("1"));
    }
    for store in &stores {
        assert_eq!(store.list("k").await.unwrap().entries, []);
    }
    for store in stores {
        store.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn h7_join_works_through_any_member_and_two_nodes_are_a_cluster() {
    let folder = tempfile::tempdir().unwrap();
    let mut stores = cluster(folder.path(), 2).await;
    stores[1].put("with two", "1").await.unwrap();
    let follower = 1 - leader(&stores).await;
    // Node n3 waits until a member adds it. Node n4 is the only member of an empty cluster.
    let n3 = builder(&folder.path().join("n3")).name("n3").wait().open().await.unwrap();
    let n4 = builder(&folder.path().join("n4")).name("n4").open().await.unwrap();
    let joined = stores[follower].join(n3.peer_address().to_string()).await.unwrap();
    assert_eq!((joined.name.as_str(), joined.role), ("n3", MemberRole::Voter));
    n3.join(n4.peer_address().to_string()).await.unwrap();
    let again = n4.join(n3.peer_address().to_string()).await.unwrap();
    assert_eq!(again.name, "n3", "joining again changes nothing");
    stores.extend([n3, n4]);
    for store in &stores {
        until_voters(store, &["n1", "n2", "n3", "n4"]).await;
        assert_eq!(text(store.get("with two").await.unwrap()).as_deref(), Some("1"));
    }
    for store in stores {
        store.close().await.unwrap();
    }
}

/// Starts three nodes that create a cluster, in the reverse order of their list of addresses.
async fn create_together(folder: &Path) -> Vec<Store> {
    let addresses: Vec<_> =
        (0..3).map(|_| free_address().expect("a free port").to_string()).collect();
    let mut stores = Vec::new();
    for (number, address) in addresses.iter().enumerate().rev() {
        let name = format!("n{number}");
        let builder = builder(&folder.join(&name)).name(name).listen(address);
        stores
            .push(builder.join(addresses.clone()).expect(3).open().await.expect("the node opens"));
    }
    stores
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_create_cluster_in_any_start_order() {
    let folder = tempfile::tempdir().unwrap();
    let stores = create_together(folder.path()).await;
    stores[0].put("k", "1").await.unwrap();
    assert_eq!(text(stores[2].get("k").await.unwrap()).as_deref(), Some("1"));
    for store in stores {
        store.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_join_returns_reason() {
    let folder = tempfile::tempdir().unwrap();
    let n1 = builder(&folder.path().join("n1")).name("n1").open().await.unwrap();
    n1.put("k", "1").await.unwrap();
    let same = builder(&folder.path().join("same")).name("n1").wait().open().await.unwrap();
    let error = n1.join(same.peer_address().to_string()).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::MemberExists, "{error}");
    let full = alone(&folder.path().join("full")).await;
    full.put("own", "1").await.unwrap();
    let error = n1.join(full.peer_address().to_string()).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::OtherCluster, "{error}");
    let nobody = same.peer_address().to_string();
    same.close().await.unwrap();
    let error = n1.join(nobody).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::NotReady, "{error}");
    let error = n1.remove("n9").await.unwrap_err();
    assert_eq!(error.code, ErrorCode::MemberNotFound, "{error}");
    assert_eq!(n1.status().cluster.members.len(), 1, "nothing has changed");
    n1.close().await.unwrap();
    full.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn h6_write_without_quorum_is_an_error_at_deadline() {
    let folder = tempfile::tempdir().unwrap();
    let mut stores = cluster(folder.path(), 3).await;
    stores[0].put("k", "1").await.unwrap();
    // A linearizable read on this node makes sure that it has applied the write.
    stores[2].get("k").await.unwrap();
    let survivor = stores.pop().unwrap();
    drop(stores);
    let hasty = survivor.with_timeout(Duration::from_millis(300));
    let error = hasty.put("k", "2").await.unwrap_err();
    assert!(matches!(error.code, ErrorCode::NoLeader | ErrorCode::Timeout), "{error}");
    let known = error.code == ErrorCode::NoLeader;
    assert!(known || error.effect == Effect::Unknown, "{error:?}");
    let error = hasty.get("k").await.unwrap_err();
    assert!(matches!(error.code, ErrorCode::NoLeader | ErrorCode::Timeout), "{error}");
    let error = hasty.ready().await.unwrap_err();
    assert!(matches!(error.code, ErrorCode::NoLeader | ErrorCode::Timeout), "{error}");
    // A stale read still returns acknowledged data.
    assert_eq!(text(survivor.stale().get("k").await.unwrap()).as_deref(), Some("1"));
    survivor.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e12_h8_node_restored_from_snapshot_has_no_deleted_keys() {
    let folder = tempfile::tempdir().unwrap();
    let mut stores = create_together(folder.path()).await;
    stores[0].put("gone", "1").await.unwrap();
    stores[0].put("changed", "1").await.unwrap();
    let behind = (leader(&stores).await + 1) % 3;
    assert!(stores[behind].get("gone").await.unwrap().is_some());
    let name = stores[behind].status().node.name;
    let address = stores[behind].peer_address();
    stores.remove(behind).close().await.unwrap();
    stores[0].delete("gone").await.unwrap();
    stores[0].put("changed", "2").await.unwrap();
    // The other members delete the log entries that the stopped node misses. So it must fetch a snapshot.
    write_much(&stores[leader(&stores).await]).await;
    let back = builder(&folder.path().join(&name)).name(&name).listen(address.to_string());
    let back = back.open().await.unwrap();
    assert_eq!(back.get("gone").await.unwrap(), None);
    assert_eq!(text(back.get("changed").await.unwrap()).as_deref(), Some("2"));
    // The node publishes its status after it has answered the reads.
    let has_snapshot = async || back.status().state.log.first_index.get() > 100;
    wait::until_async("an installed snapshot", has_snapshot).await;
    let keys = |listing: remex::Listing| listing.entries.len();
    assert_eq!(keys(back.list("").await.unwrap()), keys(stores[0].list("").await.unwrap()));
    for store in stores.into_iter().chain([back]) {
        store.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_and_follower_can_leave() {
    let folder = tempfile::tempdir().unwrap();
    let mut stores = cluster(folder.path(), 3).await;
    stores[0].put("k", "1").await.unwrap();
    let leading = stores.remove(leader(&stores).await);
    let name = leading.status().node.name;
    let clone = leading.clone();
    leading.leave().await.unwrap();
    assert_eq!(clone.get("k").await.unwrap_err().code, ErrorCode::Draining, "the store is closed");
    let rest: Vec<_> = stores.iter().map(|store| store.status().node.name).collect();
    let rest: Vec<_> = rest.iter().map(String::as_str).collect();
    until_voters(&stores[0], &rest).await;
    stores[1].put("k", "2").await.unwrap();
    // The removal is permanent, because the data directory stores it.
    let again = builder(&folder.path().join(&name)).name(&name).open().await;
    assert!(matches!(again, Err(OpenError::Removed(_))), "{again:?}");

    let following = stores.remove(1 - leader(&stores).await);
    following.leave().await.unwrap();
    let last = &stores[0];
    wait::until_async("alone", async || last.status().cluster.members.len() == 1).await;
    assert_eq!(text(last.get("k").await.unwrap()).as_deref(), Some("2"));
    let error = last.leave().await.unwrap_err();
    assert_eq!(error.code, ErrorCode::WouldLoseQuorum, "{error}");
    last.put("k", "still open").await.unwrap();
    last.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_removed_by_another_fails_with_reason() {
    let folder = tempfile::tempdir().unwrap();
    let stores = cluster(folder.path(), 3).await;
    let removed = stores[0].remove("n3").await.unwrap();
    assert_eq!(removed.name, "n3");
    let fatal = stores[2].failed().await;
    assert!(matches!(&fatal, Fatal::Removed(reason) if reason.contains("removed")), "{fatal}");
    let mut changes = stores[2].changes(remex::Revision(0));
    let error = changes.next().await.unwrap().unwrap_err();
    assert_eq!(error.code, ErrorCode::NotReady);
    assert!(changes.next().await.is_none());
    assert!(matches!(stores[2].close().await, Err(Fatal::Removed(_))));
    stores[1].put("k", "1").await.unwrap();
    for store in &stores[..2] {
        store.close().await.unwrap();
    }
}
