//! The Rust client with real processes that are killed.

use std::time::Duration;

use futures_util::StreamExt;
use remex_client::{
    ChangeKind, Client, Code, Condition, Endpoint, Keys, Operations, Options, Transaction, Watch,
    json,
};
use remex_testkit::cluster::{Cluster, TEST_TIMEOUT};
use tokio::task::{JoinSet, block_in_place};

use crate::cluster::{put, restart_all, send, start, wait_for_settings};

/// Creates a client of all nodes, which begins with the node `first`.
fn connect(cluster: &Cluster, first: usize, retries: u32) -> Client {
    wait_for_settings(&cluster.nodes()[first]);
    let addresses = cluster.nodes().iter().map(|node| node.address().to_string());
    let mut endpoints: Vec<Endpoint> = addresses.map(|it| it.parse().unwrap()).collect();
    endpoints.rotate_left(first);
    Client::new(endpoints, Options { timeout: TEST_TIMEOUT, retries, ..Options::default() })
        .unwrap()
}

async fn in_time<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(TEST_TIMEOUT, work).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_applied_once_while_a_leader_is_killed() {
    write_while_leaders_are_killed(1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn writes_are_applied_once_while_leaders_are_killed() {
    write_while_leaders_are_killed(3).await;
}

async fn write_while_leaders_are_killed(kills: usize) {
    let mut cluster = start(3);
    let client = connect(&cluster, 0, 1000);
    let mut events = client.watch(Watch::key("0")).await.unwrap().into_stream();
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let mut writers = JoinSet::new();
    for key in 0..4 {
        let (client, stopped) = (client.clone(), stopped.clone());
        writers.spawn(async move {
            let mut count = 0;
            while !*stopped.borrow() {
                count += 1;
                assert_eq!(client.put_json(&key.to_string(), &count).await.unwrap().version, count);
            }
        });
    }
    let mut seen = 0;
    for _ in 0..kills {
        block_in_place(|| {
            let leader = cluster.wait_leader().unwrap();
            cluster.node(leader).kill().unwrap();
            cluster.node(leader).start().unwrap();
            cluster.wait_ready().unwrap();
        });
        let written = client.get_json::<u64>("0").await.unwrap().unwrap_or(0);
        while seen < written + 10 {
            seen += 1;
            let event = in_time(events.next()).await.unwrap().unwrap();
            assert_eq!(event.changes[0].parse().unwrap(), Some(seen));
        }
    }
    stop.send_replace(true);
    writers.join_all().await;
    assert!(cluster.nodes()[0].metric("remex_sessions", "").unwrap() >= Some(1.0));
}

#[tokio::test]
async fn client_finds_leader_and_its_successor() {
    let mut cluster = start(3);
    let client = connect(&cluster, (cluster.wait_leader().unwrap() + 1) % 3, 1000);
    for _ in 0..2 {
        let leader = in_time(async {
            loop {
                client.put_json("a", &1).await.unwrap();
                let leader = cluster.wait_leader().unwrap();
                if client.node().await.unwrap().name == cluster.nodes()[leader].name() {
                    return leader;
                }
            }
        })
        .await;
        cluster.node(leader).kill().unwrap();
    }
}

#[tokio::test]
async fn cache_starts_from_last_known_values_and_reports_freshness() {
    let mut cluster = start(1);
    let (client, file) = (connect(&cluster, 0, 0), cluster.directory().join("cache.json"));
    std::fs::write(&file, "damaged").unwrap();
    put(&cluster.nodes()[0], "app/old", "null");
    let mut cache = client.cache("app/", &file).await;
    assert!(cache.values().revision().is_none() && cache.values().problem().is_some());
    assert_eq!(in_time(cache.changed()).await.get("app/old").unwrap(), Some(()));
    put(&cluster.nodes()[0], "app/size", "3");
    let values = in_time(cache.changed()).await;
    assert_eq!((values.get("app/size").unwrap(), values.is_fresh()), (Some(3), true));

    cluster.node(0).kill().unwrap();
    assert!(!in_time(cache.changed()).await.is_fresh());
    drop(cache);
    assert_eq!(client.cache("other/", &file).await.values().revision(), None);
    let cache = client.cache("app/", &file).await;
    let values = cache.values();
    assert_eq!((values.get("app/size").unwrap(), values.is_fresh()), (Some(3), false));

    // These calls block the only thread of the runtime, so the cache does not see the delete as an event.
    restart_all(&mut cluster);
    send(&mut cluster.nodes()[0].client(), "DELETE", "/v1/kv/app/old", &[]);
    assert_eq!(in_time(cache.fresh()).await.keys().collect::<Vec<_>>(), ["app/size"]);
}

#[tokio::test]
async fn put_if_writes_typed_value_only_if_condition_holds() {
    let cluster = start(1);
    let client = connect(&cluster, 0, 8);
    for (number, (condition, holds)) in (1..).zip([
        (Condition::Exists, false),
        (Condition::Absent, true),
        (Condition::Absent, false),
        (Condition::Revision(2), true),
        (Condition::Revision(2), false),
        (Condition::Exists, true),
    ]) {
        let result = client.put_if("a", json(&[number]).unwrap(), condition).await;
        assert_eq!(result.is_err_and(|error| error.is_condition_failed()), !holds);
        assert_eq!(client.get_json("a").await.unwrap() == Some([number]), holds);
    }
    assert_eq!(client.get_json::<bool>("a").await.unwrap_err().code, Code::INVALID_JSON);
}

#[tokio::test]
async fn transaction_and_watch_select_ranges() {
    let cluster = start(1);
    let client = connect(&cluster, 0, 8);
    let range = "a".to_owned().."c".to_owned();
    let watch =
        Watch { range: Some(range.clone()), kinds: vec![ChangeKind::Delete], ..Watch::default() };
    let mut deletes = client.watch(watch).await.unwrap();
    let lease = client.keep_lease(Duration::from_secs(60)).await.unwrap();
    let transaction = Transaction::new()
        .if_absent(Keys::Range(range))
        .then(Operations::new().put("b", 1).put("c", 2).put_leased("d", 3, lease.id()))
        .otherwise(Operations::new().delete_range("a".."d").list_range("a".."z"));
    assert!(client.transaction(&transaction).await.unwrap().succeeded);
    let second = client.transaction(&transaction).await.unwrap();
    assert_eq!(second.results[1].items()[0].parse().unwrap(), Some(3));
    let event = in_time(deletes.next()).await.unwrap();
    assert_eq!((event.revision, event.changes.len()), (3, 1));
    assert_eq!(lease.revoke().await.unwrap().deleted, 1);
}
