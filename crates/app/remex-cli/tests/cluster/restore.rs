//! Clients that keep running while their cluster is restored from a snapshot.

use std::fs;
use std::time::Duration;

use remex_client::{Client, Lock, LockGuard};
use remex_testkit::cluster::{Logs, Node, Process, TEST_TIMEOUT};
use remex_testkit::wait;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use crate::cluster::{binary, expect_success, put, run, run_on, rust_client, start};

fn revision(node: &Node) -> u64 {
    node.get("/v1/kv/app/color?meta").unwrap().json().unwrap()["revision"].as_u64().unwrap()
}

/// Starts to wait for a lock that has a holder, and returns once the client is in the queue.
fn queue(runtime: &Runtime, client: &Client, name: &'static str) -> JoinHandle<LockGuard> {
    let (own, options) = (client.clone(), Lock { wait: TEST_TIMEOUT, ..Lock::default() });
    let waiter = runtime.spawn(async move { own.lock(name, &options).await.unwrap() });
    let state = || runtime.block_on(client.lock_state(name)).unwrap();
    wait::until("a waiting client", || state().waiters.len() == 1);
    waiter
}

#[test]
fn clients_of_former_cluster_notice_the_restore() {
    let mut cluster = start(1);
    let folder = cluster.directory().to_owned();
    let (file, node) = (folder.join("backup").display().to_string(), cluster.node(0));
    let url = format!("http://{}", node.address());
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let client = rust_client(&[&*node]);
    let lock = |name| {
        let options = Lock { ttl: Duration::from_secs(600), ..Lock::default() };
        runtime.block_on(client.lock(name, &options)).unwrap()
    };
    put(node, "app/color", "saved");
    let saved_holder = lock("job");
    let (saved_fence, saved_lease) = (saved_holder.revision(), saved_holder.lease().to_owned());
    expect_success(run_on(node, &["snapshot", "save", &file]));
    runtime.block_on(saved_holder.release()).unwrap();
    let lost_holder = lock("job");
    put(node, "app/vanishes", "lost");
    put(node, "app/color", "lost");
    let lost = revision(node);
    expect_success(run_on(node, &["settings", "max-txn-ops", "10"]));
    let audit = node.get("/v1/audit?page").unwrap().text();
    let next_record = audit.lines().count() + 1;

    let cache = runtime.block_on(client.cache("app/", folder.join("cache.json")));
    let color = || cache.values().get::<String>("app/color").unwrap();
    let arguments = ["watch", "--prefix", "app/", "--initial", "-o", "json", "-e", &url];
    let watch = Process::start(binary(), &arguments, &Logs::new(&folder, "watch")).unwrap();
    let printed = || watch.logs().stdout().unwrap();
    wait::until("first keys", || printed().contains("app/vanishes") && color().is_some());

    // The first lock is free after the restore, and the second one has the holder of the snapshot.
    let _lost_holder = lock("new");
    let [first_waiter, second_waiter] = ["new", "job"].map(|name| queue(&runtime, &client, name));

    node.kill().unwrap();
    fs::remove_dir_all(node.data_directory()).unwrap();
    let data = node.data_directory().display().to_string();
    expect_success(run(&["snapshot", "restore", &file, "--data-dir", &data, "--name", "n1"]));
    node.start().unwrap();
    node.wait_ready().unwrap();

    wait::until("restored keys", || printed().contains("saved") && color().unwrap() == "saved");
    assert_eq!(cache.values().keys().collect::<Vec<_>>(), ["app/color"]);
    let summary = |line: &str| {
        let event: serde_json::Value = serde_json::from_str(line).unwrap();
        format!("{} {}", event["type"].as_str().unwrap(), event["key"].as_str().unwrap())
    };
    let events: Vec<String> = printed().lines().skip(2).map(summary).collect();
    assert_eq!(events, ["delete app/vanishes", "put app/color"]);

    let (id, tag) = (lost.to_string(), format!("\"{lost}\""));
    let send = |method, path: &str, headers: &[(&str, &str)]| {
        node.client().request(method, path, headers, b"").unwrap()
    };
    let poll = send("GET", &format!("/v1/kv/app/color?wait=1m&after={lost}"), &[]);
    assert_eq!(poll.status, 410, "{}", poll.text());
    assert!(send("GET", "/v1/watch", &[("last-event-id", &id)]).text().contains("compacted"));
    for _ in 0..lost {
        put(node, "app/color", "new");
        assert_eq!(send("PUT", "/v1/kv/app/color", &[("if-match", &tag)]).status, 412);
    }
    wait::until("new changes", || printed().contains("new") && color().unwrap() == "new");

    let holder = async {
        lost_holder.lost(Duration::ZERO).await;
        client.next_holder("job", lost_holder.revision()).await.unwrap()
    };
    let holder = runtime.block_on(async { tokio::time::timeout(TEST_TIMEOUT, holder).await });
    assert_eq!(holder.unwrap().revision, saved_fence);
    assert!(runtime.block_on(first_waiter).unwrap().revision() > lost);
    runtime.block_on(client.revoke_lease(&saved_lease)).unwrap();
    assert!(runtime.block_on(second_waiter).unwrap().revision() > lost);

    expect_success(run_on(node, &["settings", "max-txn-ops", "11"]));
    let followed = run_on(node, &["audit", "--from", &(next_record + 10).to_string()]);
    assert!(expect_success(followed).contains("set max-txn-ops to 11"));
}
