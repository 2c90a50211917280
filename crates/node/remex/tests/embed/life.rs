//! Opening, closing and dropping a store, and effects on the rest of the program.

use std::time::Duration;

use remex::{Batch, ChangeStream, ErrorCode, OpenError, Revision, Store};

use super::{TEST_TIMEOUT, alone, builder, cluster, text};

#[tokio::test]
async fn closed_store_rejects_calls_and_keeps_data() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let clone = store.clone();
    store.put("k", "1").await.unwrap();
    store.close().await.unwrap();
    // Closing one handle closes all clones, and can be repeated.
    let errors = [
        clone.get("k").await.unwrap_err(),
        clone.stale().get("k").await.unwrap_err(),
        clone.put("k", "2").await.unwrap_err(),
        clone.list("").await.unwrap_err(),
        clone.ready().await.unwrap_err(),
        clone.watch("k").await.unwrap_err(),
    ];
    assert!(errors.iter().all(|error| error.code == ErrorCode::Draining), "{errors:?}");
    assert!(clone.changes(Revision(0)).next().await.is_none());
    clone.close().await.unwrap();
    store.close().await.unwrap();

    // Another node can use the data directory after the store was closed, even while closed `Store` handles
    // exist.
    let again = alone(folder.path()).await;
    assert_eq!(text(again.get("k").await.unwrap()).as_deref(), Some("1"));
    again.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closing_store_ends_calls_of_all_tasks() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let mut tasks = tokio::task::JoinSet::new();
    for task in 0..8 {
        let store = store.clone();
        tasks.spawn(async move {
            let mut written = 0;
            loop {
                match store.put(format!("t{task}"), written.to_string()).await {
                    Ok(_) => written += 1,
                    Err(error) => {
                        assert_eq!(error.code, ErrorCode::Draining, "{error}");
                        return (task, written);
                    }
                }
            }
        });
    }
    let mut changes = store.changes(Revision(0));
    for _ in 0..200 {
        changes.next().await.unwrap().unwrap();
    }
    // Both calls of `close` wait for the same shutdown.
    let clone = store.clone();
    let (one, other) = tokio::join!(store.close(), clone.close());
    one.unwrap();
    other.unwrap();
    let acknowledged = tasks.join_all().await;
    let store = alone(folder.path()).await;
    for (task, written) in acknowledged {
        let last: u64 = store.get_json(format!("t{task}")).await.unwrap().unwrap();
        // One write may have been applied without an acknowledgement.
        assert!(last + 1 == written || last == written, "task {task}: {last} of {written}");
    }
    store.close().await.unwrap();
}

#[tokio::test]
async fn store_does_not_open_without_its_peer_secret_by_accident() {
    let folder = tempfile::tempdir().unwrap();
    let secret = remex::tls::PeerSecret::new(b"0123456789abcdef").unwrap();
    builder(folder.path()).peer_secret(secret).open().await.unwrap().close().await.unwrap();
    let error = builder(folder.path()).open().await.unwrap_err();
    assert!(matches!(error, OpenError::Config(_)) && error.to_string().contains("peer secret"));
    let dropped = builder(folder.path()).drop_security(remex::Protection::PeerSecret);
    dropped.open().await.unwrap().close().await.unwrap();
    alone(folder.path()).await.close().await.unwrap();
}

#[tokio::test]
async fn debug_output_of_store_is_short() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    store.put("key", "secret").await.unwrap();
    let shown = format!("{store:?} {:?} {:?}", store.changes(Revision(0)), store.pages(""));
    assert!(shown.contains(&folder.path().display().to_string()), "{shown}");
    assert!(!shown.contains("secret") && shown.len() < 2000, "{shown}");
    store.close().await.unwrap();
}

#[tokio::test]
async fn dropped_store_loses_no_acknowledged_write() {
    let folder = tempfile::tempdir().unwrap();
    for round in 1..=3_u64 {
        let store = alone(folder.path()).await;
        assert_eq!(store.list("").await.unwrap().entries.len() as u64, 20 * (round - 1));
        for number in 0..20 {
            store.put(format!("{round}/{number}"), "x").await.unwrap();
        }
        let clone = store.clone();
        drop(store);
        assert!(clone.get(format!("{round}/0")).await.unwrap().is_some(), "another handle exists");
        // Dropping the last handle has the effect of a crash.
        drop(clone);
    }
}

#[tokio::test]
async fn close_continues_if_its_future_is_dropped() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    store.put("k", "1").await.unwrap();
    tokio::select! {
        biased;
        ended = store.close() => panic!("the shutdown ended at the first poll: {ended:?}"),
        () = std::future::ready(()) => {}
    }
    let ended = tokio::time::timeout(TEST_TIMEOUT, store.close()).await;
    ended.expect("it ends").unwrap();
}

/// The runtime is dropped first, like at the end of a program that keeps its store in a global variable.
#[test]
fn store_can_be_dropped_after_its_runtime() {
    let folder = tempfile::tempdir().unwrap();
    for runtime in
        [tokio::runtime::Builder::new_current_thread(), tokio::runtime::Builder::new_multi_thread()]
    {
        let mut runtime = runtime;
        let runtime = runtime.enable_all().build().unwrap();
        let store = runtime.block_on(async {
            let store = alone(folder.path()).await;
            let count = store.get_json::<u64>("count").await.unwrap().unwrap_or(0);
            store.put_json("count", &(count + 1)).await.unwrap();
            store
        });
        drop(runtime);
        drop(store);
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let store = alone(folder.path()).await;
        assert_eq!(store.get_json("count").await.unwrap(), Some(2));
        store.close().await.unwrap();
    });
}

/// The futures of all calls are `Send`, so they can run in spawned tasks.
#[test]
fn calls_can_be_spawned() {
    fn spawnable<F: Future + Send>(_: impl FnOnce(&'static Store, &'static mut ChangeStream) -> F) {
    }
    fn shareable<T: Clone + Send + Sync + 'static>() {}
    shareable::<Store>();
    spawnable(|store, _| store.put("k", "v"));
    spawnable(|store, _| store.put_json("k", &1));
    spawnable(|store, _| store.batch(Batch::new()));
    spawnable(|store, _| store.get_json::<u64>("k"));
    spawnable(|store, _| store.list("k"));
    spawnable(|store, _| store.watch("k"));
    spawnable(|store, _| store.join("localhost:1"));
    spawnable(|store, _| store.leave());
    spawnable(|store, _| store.close());
    spawnable(|_, changes| changes.next());
}

#[tokio::test]
async fn failed_open_returns_reason() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let opened = builder(folder.path()).open().await;
    assert!(matches!(opened, Err(OpenError::Locked { .. })), "{opened:?}");

    let other = folder.path().join("other");
    let taken = store.peer_address().to_string();
    let opened = Store::builder(&other).listen(&taken).open().await;
    assert!(
        matches!(&opened, Err(OpenError::Listen { address, .. }) if address.to_string() == taken)
    );
    let opened = Store::builder(&other).listen("nowhere").open().await;
    let Err(OpenError::Config(text)) = opened else { panic!("{opened:?}") };
    assert!(text.contains("`nowhere`") && text.contains("host:port"), "{text}");
    let opened = Store::builder(&other).join([taken]).wait().open().await;
    assert!(matches!(opened, Err(OpenError::Config(_))), "{opened:?}");
    let opened = Store::builder(&other).config(|config| config.heartbeat_ms = 0).open().await;
    assert!(matches!(opened, Err(OpenError::Config(_))), "{opened:?}");

    store.close().await.unwrap();
    let named = builder(folder.path()).name("another").open().await;
    assert!(matches!(named, Err(OpenError::Identity(_))), "{named:?}");
}

/// Nodes in one process keep their data apart, install no logger, and leave the working directory alone.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_do_not_change_global_state_of_process() {
    let folder = tempfile::tempdir().unwrap();
    let directory = std::env::current_dir().unwrap();
    let stores = cluster(folder.path(), 3).await;
    let lone = alone(&folder.path().join("lone")).await;
    stores[1].put("k", "cluster").await.unwrap();
    lone.put("k", "lone").await.unwrap();
    assert_eq!(text(stores[2].get("k").await.unwrap()).as_deref(), Some("cluster"));
    assert_eq!(text(lone.get("k").await.unwrap()).as_deref(), Some("lone"));
    for store in stores.into_iter().chain([lone]) {
        store.close().await.unwrap();
    }
    assert!(!tracing::dispatcher::has_been_set(), "a logger was installed");
    assert_eq!(std::env::current_dir().unwrap(), directory);
}

/// Calls to a node without a cluster end at their deadline.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_to_node_without_cluster_end_at_deadline() {
    let folder = tempfile::tempdir().unwrap();
    let store = builder(&folder.path().join("waits")).name("waits").wait().open().await.unwrap();
    let store = store.with_timeout(Duration::from_millis(50));
    let errors = [
        store.get("k").await.unwrap_err(),
        store.put("k", "1").await.unwrap_err(),
        store.ready().await.unwrap_err(),
        store.watch("k").await.unwrap_err(),
        store.remove("n2").await.unwrap_err(),
    ];
    assert!(errors.iter().all(|error| error.code == ErrorCode::NotReady), "{errors:?}");
    assert_eq!(store.status().leader(), None);
    assert_eq!(store.status().cluster.id, None);
    assert_eq!(store.revision(), Revision(0));

    // If its deadline is long enough, `Store::ready` waits until the node has joined a cluster.
    let inviting = alone(&folder.path().join("other")).await;
    let patient = store.with_timeout(TEST_TIMEOUT);
    let (ready, joined) =
        tokio::join!(patient.ready(), inviting.join(store.peer_address().to_string()));
    ready.unwrap();
    assert_eq!(joined.unwrap().name, "waits");
    store.close().await.unwrap();
    inviting.close().await.unwrap();
}

#[tokio::test]
async fn doctor_checks_an_embedded_node() {
    let folder = tempfile::tempdir().unwrap();
    let store = alone(folder.path()).await;
    let checks = store.doctor().await.unwrap().checks;
    assert!(
        checks.iter().any(|check| check.name == "quorum" && check.ok == Some(true)),
        "{checks:?}"
    );
    store.close().await.unwrap();
}
