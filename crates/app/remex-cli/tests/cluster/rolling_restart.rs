//! Restarts all nodes one after the other under load, with the same or another version of the program.
//!
//! No request may fail, because the client library and the command line retry requests.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use remex_client::Put;
use remex_testkit::cluster::{Cluster, Plan, SECRET, TEST_TIMEOUT, new_command};
use remex_testkit::wait;
use tokio::runtime::Builder;

use crate::cluster::{CommandOutput, binary, connect, defragment, get, plan, put, start};

/// Documented time limit of a graceful stop.
const EXIT_LIMIT: Duration = Duration::from_secs(10);

/// Number of clients that send requests with the client library of Remex.
const CLIENTS: usize = 6;

/// How fast the clients work during the restarts.
#[derive(Clone, Copy, Default)]
pub(crate) struct Pace {
    /// Requests of the client library that must succeed before each stop and each start.
    requests: u64,
    /// Pause of each client after a write and a read.
    pause: Duration,
    /// Time limit of a request.
    timeout: Duration,
}

/// Has the default time limit of clients, within which every request must succeed.
pub(crate) const FULL_LOAD: Pace =
    Pace { requests: 100, pause: Duration::ZERO, timeout: Duration::from_secs(5) };
const LIGHT_LOAD: Pace =
    Pace { requests: 12, pause: Duration::from_millis(200), timeout: TEST_TIMEOUT };

/// Numbers of successful requests: with the client library, and with the commands `remex put` and `remex get`.
#[derive(Default)]
struct Progress {
    pace: Pace,
    stop: AtomicBool,
    library: AtomicU64,
    commands: AtomicU64,
}

impl Progress {
    /// Waits until more requests have succeeded with the client library, and with `remex` commands.
    fn wait(&self) {
        let now = || (self.library.load(Ordering::Relaxed), self.commands.load(Ordering::Relaxed));
        let begin = now();
        wait::until("requests of the library", || now().0 >= begin.0 + self.pace.requests);
        wait::until("requests of commands", || now().1 > begin.1);
    }

    fn is_running(&self) -> bool {
        !self.stop.load(Ordering::Relaxed)
    }
}

/// Writes and reads one key through the client library, in a loop. Returns the failed requests.
async fn run_library_client(endpoints: String, id: usize, progress: Arc<Progress>) -> Vec<String> {
    let client = connect(&endpoints, progress.pace.timeout);
    let (mut failed, mut number) = (Vec::new(), 0_u64);
    let key = format!("client/{id}");
    while progress.is_running() {
        number += 1;
        let value = format!("{SECRET}-{number}");
        if let Err(error) = client.put(&key, value.clone(), &Put::default()).await {
            failed.push(format!("put {number}: {error:?}"));
            continue;
        }
        match client.get(&key).await {
            Ok(Some(entry)) if entry.value == value.as_bytes() => {}
            other => failed.push(format!("get {number}: {other:?}")),
        }
        progress.library.fetch_add(2, Ordering::Relaxed);
        // Even a sleep of zero waits for the next tick of the timer.
        if !progress.pace.pause.is_zero() {
            tokio::time::sleep(progress.pace.pause).await;
        }
    }
    failed
}

/// Writes and reads one key with `remex put` and `remex get`, in a loop. Returns the failed requests.
fn run_command_client(endpoints: &str, progress: &Progress) -> Vec<String> {
    let run = |arguments: &[&str]| -> CommandOutput {
        let mut command = new_command(binary());
        command.env("REMEX_REQUEST_TIMEOUT", format!("{}s", progress.pace.timeout.as_secs()));
        command.args(arguments).output().unwrap().into()
    };
    let (mut failed, mut number) = (Vec::new(), 0_u64);
    while progress.is_running() {
        number += 1;
        let value = format!("{SECRET}-{number}");
        let put = run(&["put", "command", &value, "-e", endpoints]);
        if put.code != Some(0) {
            failed.push(format!("put {number}: {put:?}"));
            continue;
        }
        let got = run(&["get", "command", "-e", endpoints]);
        if got.code != Some(0) || got.stdout != value {
            failed.push(format!("get {number}: {got:?}"));
        }
        progress.commands.fetch_add(2, Ordering::Relaxed);
        thread::sleep(progress.pace.pause);
    }
    failed
}

/// Stops each node, starts it with this program, and waits until the node is ready.
fn restart_all(cluster: &mut Cluster, progress: &Progress, program: &Path) {
    for node in 0..cluster.nodes().len() {
        progress.wait();
        cluster.nodes()[node].terminate().unwrap();
        let status = cluster.node(node).wait_exit(EXIT_LIMIT).unwrap();
        assert!(status.success(), "{status}\n{}", cluster.nodes()[node].logs().tail());
        progress.wait();
        cluster.node(node).set_binary(program);
        cluster.node(node).start().unwrap();
        cluster.node(node).wait_ready().unwrap();
    }
}

/// Restarts all nodes with each of the programs while clients write and read. All requests must succeed.
pub(crate) fn restart_under_load(cluster: &mut Cluster, programs: &[&Path], pace: Pace) {
    let endpoints: Vec<String> =
        cluster.nodes().iter().map(|node| format!("http://{}", node.address())).collect();
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let progress = Arc::new(Progress { pace, ..Progress::default() });
    let clients: Vec<_> = (0..CLIENTS)
        .map(|id| {
            // Each client gets the endpoints in another order, because a client prefers its first endpoint.
            let mut endpoints = endpoints.clone();
            endpoints.rotate_left(id % 3);
            runtime.spawn(run_library_client(endpoints.join(","), id, Arc::clone(&progress)))
        })
        .collect();
    let commands = {
        let (endpoints, progress) = (endpoints.join(","), Arc::clone(&progress));
        thread::spawn(move || run_command_client(&endpoints, &progress))
    };
    for program in programs {
        restart_all(cluster, &progress, program);
    }
    progress.wait();
    progress.stop.store(true, Ordering::Relaxed);
    let mut failed = commands.join().unwrap();
    for client in clients {
        failed.extend(runtime.block_on(client).unwrap());
    }
    assert!(failed.is_empty(), "{} requests failed: {failed:#?}", failed.len());
}

#[test]
fn rolling_restart_under_light_load_fails_no_request() {
    restart_under_load(&mut start(3), &[binary()], LIGHT_LOAD);
}

#[test]
#[ignore = "slow"]
fn rolling_restart_fails_no_request() {
    restart_under_load(&mut start(3), &[binary(), binary()], FULL_LOAD);
}

#[test]
#[ignore = "needs another build of Remex in REMEX_PREVIOUS; run it with: cargo xtask upgrade COMMIT"]
fn upgrade_and_downgrade_fail_no_request() {
    let previous = previous_release();
    let mut cluster = Cluster::start(&Plan { binary: previous.clone(), ..plan(3) }).unwrap();
    restart_under_load(&mut cluster, &[binary(), &previous, binary()], FULL_LOAD);
}

#[test]
#[ignore = "needs another build of Remex in REMEX_PREVIOUS; run it with: cargo xtask upgrade COMMIT"]
fn upgrade_and_downgrade_keep_large_values() {
    let previous = previous_release();
    // By default, release 0.1 accepts only values of 16 KiB.
    let plan = Plan::new(&previous, 3, &["--max-value-bytes", "1MiB"]);
    let mut cluster = Cluster::start(&plan).unwrap();
    let [first, second, filler] = ["1", "2", "f"].map(|letter| letter.repeat(512 << 10));
    // These 64 MiB make the leader raise the cluster version, if all members support value files.
    let fill =
        |cluster: &Cluster| (0..128).for_each(|_| put(&cluster.nodes()[0], "filler", &filler));
    let restart = |cluster: &mut Cluster, nodes: &[usize], program: &Path| {
        for &node in nodes {
            let node = cluster.node(node);
            node.terminate().unwrap();
            node.wait_exit(EXIT_LIMIT).unwrap();
            node.set_binary(program);
            node.start().unwrap();
            node.wait_ready().unwrap();
            assert!(get(node, "kept") == first);
            let repairs = node.metric("remex_repairs_total", "engine").unwrap();
            assert!(repairs < Some(1.0), "the node could not read its own files");
        }
    };
    put(&cluster.nodes()[0], "replaced", &first);
    put(&cluster.nodes()[0], "kept", &first);
    restart(&mut cluster, &[0, 1], binary());
    // The member with the earlier release stops last, so that an upgraded one leads.
    restart(&mut cluster, &[2], &previous);
    fill(&cluster);
    restart(&mut cluster, &[0], &previous);

    restart(&mut cluster, &[0, 1, 2], binary());
    fill(&cluster);
    let node = &cluster.nodes()[0];
    wait::until("the cluster version of value files", || {
        put(node, "filler", &filler);
        node.get("/v1/cluster").unwrap().json().unwrap()["cluster_version"].as_u64() >= Some(7)
    });
    put(node, "replaced", &second);
    for node in cluster.nodes() {
        assert!(get(node, "replaced") == second);
        defragment(node);
        assert!(node.data_directory().join("engine/values").exists());
    }
    restart(&mut cluster, &[0, 1, 2], binary());
    for node in cluster.nodes() {
        assert!(get(node, "replaced?rev=2") == first && get(node, "replaced") == second);
    }
}

fn previous_release() -> PathBuf {
    std::env::var_os("REMEX_PREVIOUS").expect("REMEX_PREVIOUS is set").into()
}
