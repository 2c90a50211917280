//! System calls that fail. After `EIO`, a node must log the error and exit without another sync. After `ENOSPC` or a short
//! write, the node must continue. No fault may lose an acknowledged write.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use remex_testkit::cluster::Cluster;

use crate::fault_injection::run::{
    Context, JOBS, RunResult, in_parallel, prepare, restart_and_verify, run_with_faults, writers,
};
use crate::fault_injection::settings::{number, print, spread};
use remex_testkit::shim::{Calls, Fault, Plan, Shim};

/// Default number of injected faults. The option `--points` of `cargo xtask crash` changes it.
const DEFAULT_POINTS: usize = 10;

/// Each fault with the directory and the kind of calls that fail, and the number of failing calls in a row.
const FAULTS: [(Fault, &str, Calls, usize); 10] = [
    (Fault::Eio, "/log/", Calls::Syncs, 1),
    (Fault::Eio, "/log/", Calls::Writes, 1),
    (Fault::Eio, "/engine/", Calls::Syncs, 1),
    (Fault::Eio, "/engine/", Calls::Writes, 1),
    (Fault::Enospc, "/log/", Calls::All, 1),
    (Fault::Enospc, "/log/", Calls::All, 12),
    (Fault::Enospc, "/engine/", Calls::All, 1),
    (Fault::Enospc, "/engine/", Calls::All, 40),
    (Fault::Short, "/log/", Calls::Writes, 3),
    (Fault::Short, "/engine/", Calls::Writes, 3),
];

#[test]
fn failed_sync_of_the_log_loses_no_acknowledged_write() {
    fail_calls(&[(Fault::Eio, "/log/", Calls::Syncs, 1)], 1);
}

#[test]
fn lack_of_space_for_the_engine_loses_no_acknowledged_write() {
    fail_calls(&[(Fault::Enospc, "/engine/", Calls::All, 1)], 1);
}

#[test]
#[ignore = "slow"]
fn failed_calls_lose_no_acknowledged_write() {
    fail_calls(&FAULTS, number("REMEX_RIG_POINTS", DEFAULT_POINTS) / FAULTS.len());
}

/// Injects each fault at `wanted` different calls.
fn fail_calls(faults: &[(Fault, &'static str, Calls, usize)], wanted: usize) {
    let shim = Shim::build();
    let start_time = Instant::now();
    let mut points = Vec::new();
    for &(fault, only, calls, span) in faults {
        let (mut cluster, mut writers) = (prepare(1), writers());
        let plan = Plan { only, calls, fault: None };
        let counted = run_with_faults(&mut cluster, &mut writers, &shim, plan).trace.calls();
        assert!(counted > 10, "too few calls in {only} for a useful test: {counted}");
        let plan = |point| Plan { fault: Some((fault, point, span)), ..plan };
        points.extend(spread(counted, wanted).into_iter().map(plan));
    }
    let happened = AtomicUsize::new(0);
    in_parallel(&points, JOBS, |plan| {
        happened.fetch_add(usize::from(fail_at(&shim, *plan)), Ordering::Relaxed);
    });
    let (happened, all) = (happened.into_inner(), points.len());
    print(&format!("{happened} of {all} planned faults happened in {:.0?}", start_time.elapsed()));
    assert!(happened * 10 >= all * 8, "only {happened} of {all} planned faults happened");
}

/// Lets a system call of a node fail and checks the reaction of the node. Then restarts the node and checks its data.
/// Returns whether the node made the call.
fn fail_at(shim: &Shim, plan: Plan) -> bool {
    let (mut cluster, mut writers) = (prepare(1), writers());
    let result = run_with_faults(&mut cluster, &mut writers, shim, plan);
    let faults = result.trace.faults();
    let context = Context(format!("{plan:?}: {faults:?}, ended {:?}", result.exit_status));
    if !faults.is_empty() {
        if plan.is_fatal() {
            assert_exited_with_reason(&cluster, &result, "Input/output error");
        } else if !result.exit_status.success() {
            // Log segments are allocated before their first use. If a write into a segment still fails with ENOSPC, its
            // content is unknown, and the node must exit.
            let in_segment = faults.iter().any(|line| is_write_into_segment(line));
            // A node may also exit if there is no disk space during its start.
            let served = cluster.nodes()[0].logs().stdout().unwrap().contains("serves");
            let may_exit = in_segment || !served;
            assert!(may_exit, "the node exited after {faults:?}\n{}", cluster.log_tails());
            assert_exited_with_reason(&cluster, &result, "No space left on device");
        }
    }
    restart_and_verify(cluster.node(0), &mut writers);
    drop(context);
    !faults.is_empty()
}

fn is_write_into_segment(line: &str) -> bool {
    let file = line.split(' ').nth(2).unwrap_or_default();
    line.contains(" pwrite ") && file.starts_with("/log/") && file.ends_with(".log")
}

/// Checks that the node exited with code 1, logged the reason, and did not sync the file again after the fault.
fn assert_exited_with_reason(cluster: &Cluster, result: &RunResult, reason: &str) {
    let log = cluster.nodes()[0].logs().stderr().unwrap();
    assert_eq!(result.exit_status.code(), Some(1), "{log}");
    let error = log.lines().rfind(|line| line.starts_with("error")).unwrap_or_default();
    assert!(error.contains(reason), "no reason in the last error line: {log}");
    let syncs = result.trace.syncs_after_fault();
    assert!(syncs.is_empty(), "synced again after a failure: {syncs:?}");
}
