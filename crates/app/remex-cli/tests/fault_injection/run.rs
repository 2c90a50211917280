//! Runs a node under a small load with injected faults, and checks its data afterwards.

use std::path::Path;
use std::process::ExitStatus;
use std::thread;
use std::time::Duration;

use remex_testkit::cluster::{Cluster, Node, Plan, TEST_TIMEOUT};
use remex_testkit::http::Reply;
use remex_testkit::wait;

use crate::fault_injection::settings::{binary, print};
use crate::fault_injection::writer::{WriteResult, Writer, client, revision};
use remex_testkit::shim::{Fault, Plan as Faults, Shim, SyncedFiles, Trace};

/// Small segments and buffers. They make a node rotate segments, flush buffers, compact tables and truncate its log
/// within one second.
pub(crate) const SMALL_LIMITS: [&str; 10] = [
    "--segment-bytes",
    "384KiB",
    "--max-request-bytes",
    "64KiB",
    "--max-batch-ops",
    "16",
    "--log-keep-bytes",
    "64KiB",
    "--buffer-bytes",
    "96KiB",
];

/// Number of nodes that are tested at the same time.
pub(crate) const JOBS: usize = 2;

/// Pause of a writer between two writes. Background threads check for work every 50 ms, so the load must last longer.
const THINK_TIME: Duration = Duration::from_millis(4);

/// Number of old revisions that each writer reads.
const HISTORY_READS: usize = 12;

/// Prepares nodes with [`SMALL_LIMITS`] but does not start them.
pub(crate) fn prepare(nodes: usize) -> Cluster {
    Cluster::prepare(&Plan::new(binary(), nodes, &SMALL_LIMITS)).unwrap()
}

pub(crate) fn writers() -> Vec<Writer> {
    (0..2).map(Writer::new).collect()
}

/// Number of writes of each writer in one run.
pub(crate) const STEPS: usize = 110;

/// Waits until the node is ready or has exited. Returns the exit status in the second case.
pub(crate) fn wait_ready_or_exit(node: &mut Node) -> Option<ExitStatus> {
    wait_reply_or_exit(node, "/readyz", |reply| reply.status == 200)
}

/// Like [`wait_ready_or_exit`], for any response.
pub(crate) fn wait_reply_or_exit(
    node: &mut Node,
    target: &str,
    is_right: impl Fn(&Reply) -> bool,
) -> Option<ExitStatus> {
    wait::until(&format!("the expected response to {target}, or an exit"), || {
        match node.get(target) {
            Ok(reply) if is_right(&reply) => Ok(None),
            _ => node.wait_exit(Duration::ZERO).map(Some),
        }
    })
}

/// Lets every writer send this number of writes. A writer stops early if the node does not respond.
pub(crate) fn load(node: &Node, writers: &mut [Writer], steps: usize) {
    thread::scope(|scope| {
        for writer in writers {
            scope.spawn(move || {
                let mut http = client(node.address());
                for _ in 0..steps {
                    if writer.write_random(&mut http) == WriteResult::Lost {
                        return;
                    }
                    thread::sleep(THINK_TIME);
                }
            });
        }
    });
}

/// The result of one run of a node.
#[derive(Debug)]
pub(crate) struct RunResult {
    pub(crate) trace: Trace,
    pub(crate) exit_status: ExitStatus,
}

/// Runs a node under load until a fault kills it, or stops it gracefully at the end.
pub(crate) fn run_with_faults(
    cluster: &mut Cluster,
    writers: &mut [Writer],
    shim: &Shim,
    faults: Faults,
) -> RunResult {
    run_work_with_faults(cluster, shim, faults, |node| load(node, writers, STEPS))
}

/// Like [`run_with_faults`], with other requests than the usual load.
pub(crate) fn run_work_with_faults(
    cluster: &mut Cluster,
    shim: &Shim,
    faults: Faults,
    work: impl FnOnce(&Node),
) -> RunResult {
    let path = cluster.directory().join("trace");
    let node = cluster.node(0);
    let mut variables = shim.variables(node.data_directory(), &path, faults);
    let loses_power = matches!(faults.fault, Some((Fault::PowerFailure, ..)));
    let synced = loses_power.then(|| SyncedFiles::new(node.data_directory()));
    variables.extend(synced.iter().flat_map(|synced| synced.variables(shim)));
    node.set_variables(variables);
    node.start().unwrap();
    let exit_status = wait_ready_or_exit(node).unwrap_or_else(|| {
        work(node);
        let had_fault = !Trace::read(&path).faults().is_empty();
        if !had_fault || !faults.is_fatal() {
            node.terminate().unwrap();
        }
        node.wait_exit(TEST_TIMEOUT).unwrap()
    });
    if let Some(synced) = synced {
        synced.cut_power();
    }
    RunResult { trace: Trace::read(&path), exit_status }
}

/// Checks that the node has exactly the acknowledged writes, also in a sample of old revisions.
pub(crate) fn verify(node: &Node, writers: &mut [Writer]) {
    verify_present(node, writers);
    let mut http = client(node.address());
    for writer in writers {
        writer.verify_history(&mut http, HISTORY_READS);
    }
}

/// Checks that the current state of the node has exactly the acknowledged writes.
pub(crate) fn verify_present(node: &Node, writers: &mut [Writer]) {
    let mut http = client(node.address());
    for writer in writers.iter_mut() {
        writer.verify(&mut http);
    }
    let changes: u64 = writers.iter().map(Writer::changes).sum();
    // An empty store has revision 1.
    assert_eq!(revision(&mut http), 1 + changes, "revision and number of changes differ");
}

/// Starts a node without faults. Checks that all acknowledged writes exist and that new writes succeed.
pub(crate) fn restart_and_verify(node: &mut Node, writers: &mut [Writer]) {
    node.set_variables(Vec::new());
    node.start().unwrap();
    node.wait_ready().unwrap();
    verify(node, writers);
    load(node, writers, 3);
    verify(node, writers);
}

/// Copies a directory with its content.
pub(crate) fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// Prints a description of the running test case if the case panics.
pub(crate) struct Context(pub(crate) String);

impl Drop for Context {
    fn drop(&mut self) {
        if thread::panicking() {
            print(&self.0);
        }
    }
}

/// Calls a function for each item, in this number of threads. A panic in one thread fails the test.
pub(crate) fn in_parallel<T: Sync>(items: &[T], jobs: usize, work: impl Fn(&T) + Sync) {
    let next = std::sync::atomic::AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while let Some(item) =
                    items.get(next.fetch_add(1, std::sync::atomic::Ordering::Relaxed))
                {
                    work(item);
                }
            });
        }
    });
}
