//! Kills a single node at system calls that change its files: during its first run, and during a run after an earlier
//! kill. One of three kills is a power failure, which also removes all unsynced data.
//!
//! Runs with the same load make nearly the same system calls. So a first run counts the calls, and later runs choose one
//! by its number. A run can have fewer calls and miss its number, but at most 20 % of the runs may do so.

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use remex_testkit::cluster::Cluster;
use remex_testkit::wait;
use tempfile::TempDir;

use crate::cluster::enable_value_files;
use crate::fault_injection::run::{
    Context, JOBS, SMALL_LIMITS, STEPS, copy, in_parallel, load, prepare, restart_and_verify,
    run_with_faults, writers,
};
use crate::fault_injection::settings::{number, print, spread};
use crate::fault_injection::writer::Writer;
use remex_testkit::shim::{Calls, Fault, Plan, Shim};

/// The faults at each tested system call.
const FATAL: [Fault; 3] = [Fault::Before, Fault::Half, Fault::PowerFailure];

/// Default number of times that the test kills a node. The option `--points` of `cargo xtask crash` changes it.
const DEFAULT_POINTS: usize = 8;

/// Number of tested system calls at a first start. They include the creation of all directories.
const FIRST_START_CALLS: usize = 60;

/// The data and options with which a node starts.
struct Start {
    name: &'static str,
    /// A prepared data directory, which the node gets as a copy, and the test clients that have written its keys.
    data: Option<(PathBuf, Vec<Writer>)>,
    /// Whether log and engine are outside of the data directory.
    has_separate_directories: bool,
}

impl Start {
    const FIRST: Self = Self { name: "first start", data: None, has_separate_directories: false };

    /// Returns a stopped node, and the test clients that have written its keys.
    fn prepare(&self) -> (Cluster, Vec<Writer>) {
        let mut cluster = prepare(1);
        if self.has_separate_directories {
            let data = cluster.nodes()[0].data_directory().display().to_string();
            let folders = [format!("--log-dir={data}-fast"), format!("--engine-dir={data}-big")];
            let small = SMALL_LIMITS.map(str::to_owned).into_iter();
            cluster.node(0).set_flags(&small.chain(folders).collect::<Vec<_>>());
        }
        match &self.data {
            None => (cluster, writers()),
            Some((data, writers)) => {
                copy(data, cluster.nodes()[0].data_directory());
                (cluster, writers.clone())
            }
        }
    }
}

#[test]
fn node_killed_halfway_keeps_acknowledged_writes() {
    kill_during_runs(&[Start::FIRST], 1);
}

#[test]
#[ignore = "slow"]
fn node_killed_at_any_call_keeps_acknowledged_writes() {
    let folder = tempfile::tempdir().unwrap();
    let starts = [Start::FIRST, start_after_kill(&folder)];
    kill_during_runs(&starts, number("REMEX_RIG_POINTS", DEFAULT_POINTS) / 4);
}

/// Injects each fatal fault at `wanted` different calls after each start.
fn kill_during_runs(starts: &[Start], wanted: usize) {
    let shim = Shim::build();
    let start_time = Instant::now();
    let mut points = Vec::new();
    for start in starts {
        let (mut cluster, mut writers) = start.prepare();
        let calls = run_with_faults(&mut cluster, &mut writers, &shim, Plan::COUNT).trace.calls();
        restart_and_verify(cluster.node(0), &mut writers);
        let acknowledged: usize = writers.iter().map(Writer::acknowledged).sum();
        print(&format!("{}: {calls} system calls, {acknowledged} changes", start.name));
        assert!(calls > 300 && acknowledged > 150, "too few calls or changes for a useful test");
        for fault in FATAL {
            points.extend(spread(calls, wanted).into_iter().map(|point| (start, fault, point)));
        }
    }
    let reached = AtomicUsize::new(0);
    in_parallel(&points, JOBS, |&(start, fault, point)| {
        reached.fetch_add(usize::from(kill_at(start, &shim, fault, point)), Ordering::Relaxed);
    });
    let (reached, all) = (reached.into_inner(), points.len());
    print(&format!("{reached} of {all} crash points reached in {:.0?}", start_time.elapsed()));
    assert!(reached * 10 >= all * 8, "only {reached} of {all} crash points were reached");
}

#[test]
fn first_start_with_separate_directories_can_be_killed_halfway() {
    kill_during_first_start(1);
}

#[test]
#[ignore = "slow"]
fn first_start_with_separate_directories_can_be_killed_at_any_call() {
    kill_during_first_start(number("REMEX_RIG_POINTS", DEFAULT_POINTS) / 2);
}

/// Injects each fatal fault at `wanted` different calls.
fn kill_during_first_start(wanted: usize) {
    let shim = Shim::build();
    let start_time = Instant::now();
    let start =
        Start { name: "with separate directories", data: None, has_separate_directories: true };
    let points = spread(FIRST_START_CALLS, wanted).into_iter();
    let points: Vec<(Fault, usize)> =
        points.flat_map(|point| FATAL.map(|fault| (fault, point))).collect();
    let reached = AtomicUsize::new(0);
    in_parallel(&points, JOBS, |&(fault, point)| {
        reached.fetch_add(usize::from(kill_at(&start, &shim, fault, point)), Ordering::Relaxed);
    });
    let (reached, all) = (reached.into_inner(), points.len());
    print(&format!(
        "{reached} of {all} crash points of a first start reached in {:.0?}",
        start_time.elapsed()
    ));
    assert_eq!(reached, all, "a first start makes fewer than {FIRST_START_CALLS} calls");
}

/// Runs a node with value files under load, and kills it. Returns its data directory for further runs.
fn start_after_kill(folder: &TempDir) -> Start {
    let (mut cluster, mut writers) = (prepare(1), writers());
    let node = cluster.node(0);
    node.start().unwrap();
    node.wait_ready().unwrap();
    enable_value_files(node);
    load(node, &mut writers, STEPS);
    wait::until("a value file", || node.data_directory().join("engine/values").exists());
    node.kill().unwrap();
    let data = folder.path().join("data");
    copy(node.data_directory(), &data);
    Start {
        name: "start after a kill",
        data: Some((data, writers)),
        has_separate_directories: false,
    }
}

/// Kills a node at one system call, restarts it and checks its data. Returns whether the node made the call.
fn kill_at(start: &Start, shim: &Shim, fault: Fault, point: usize) -> bool {
    let (mut cluster, mut writers) = start.prepare();
    let plan = Plan { only: "", calls: Calls::All, fault: Some((fault, point, 1)) };
    let trace = run_with_faults(&mut cluster, &mut writers, shim, plan).trace;
    let faults = trace.faults();
    let context = Context(format!("{}, killed {fault:?} call {point}: {faults:?}", start.name));
    restart_and_verify(cluster.node(0), &mut writers);
    drop(context);
    !faults.is_empty()
}
