//! Interrupts a node while it changes over to value files. It starts with all values in its tables, writes its first value
//! files, and sweeps one. After a restart, it must have all data and continue.

use std::fs;
use std::sync::atomic::{AtomicUsize, Ordering};

use remex_testkit::cluster::Node;
use remex_testkit::shim::{Calls, Fault, Plan, Shim};
use remex_testkit::wait;

use crate::cluster::{enable_value_files, wait_for_settings};
use crate::fault_injection::run::{
    Context, JOBS, copy, in_parallel, prepare, run_work_with_faults, verify_present, writers,
};
use crate::fault_injection::settings::{number, spread};
use crate::fault_injection::writer::{WriteResult, Writer, client};

/// Default number of injected faults. The option `--points` of `cargo xtask crash` changes it.
const DEFAULT_POINTS: usize = 10;

/// Each fault with the calls that it hits. The list of the value files is in the tables.
const FAULTS: [(Fault, &str, Calls); 5] = [
    (Fault::Half, "/engine/values", Calls::All),
    (Fault::Before, "/engine/", Calls::All),
    (Fault::PowerFailure, "/engine/", Calls::All),
    (Fault::Eio, "/engine/values", Calls::Syncs),
    (Fault::Enospc, "/engine/values", Calls::Writes),
];

/// A key of the second writer. The first writer keeps its whole history.
const ERASED_KEY: &str = "w1/k000000";

#[test]
fn half_written_value_file_loses_nothing() {
    interrupt_change(&[(Fault::Half, "/engine/values", Calls::Writes)], 1);
}

#[test]
#[ignore = "slow"]
fn interrupted_change_to_value_files_loses_nothing_and_continues() {
    let wanted = number("REMEX_RIG_POINTS", DEFAULT_POINTS).div_ceil(FAULTS.len());
    interrupt_change(&FAULTS, wanted);
}

/// Injects each fault at `wanted` different calls.
fn interrupt_change(faults: &[(Fault, &'static str, Calls)], wanted: usize) {
    let (shim, mut old, mut old_writers) = (Shim::build(), prepare(1), writers());
    let old = old.node(0);
    old.start().unwrap();
    old.wait_ready().unwrap();
    wait_for_settings(old);
    assert!(overwrite_and_sweep(old, &mut old_writers));
    enable_value_files(old);
    old.kill().unwrap();
    let old_data = old.data_directory();
    assert!(!old_data.join("engine/values").exists());

    let run = |plan: Plan| {
        let (mut cluster, mut writers) = (prepare(1), old_writers.clone());
        copy(old_data, cluster.nodes()[0].data_directory());
        let result = run_work_with_faults(&mut cluster, &shim, plan, |node| {
            let has_ended = (0..2).all(|_| overwrite_and_sweep(node, &mut writers));
            assert!(has_ended || plan.fault.is_some());
        });
        let context = Context(format!("{plan:?}: {:?}", result.trace.faults()));
        assert!(plan.is_fatal() || result.exit_status.success(), "{}", cluster.log_tails());
        if plan.fault.is_some() {
            restart_and_continue(cluster.node(0), &mut writers);
        }
        drop(context);
        result.trace
    };
    let (planned, reached) = (AtomicUsize::new(0), AtomicUsize::new(0));
    in_parallel(faults, JOBS, |&(fault, only, calls)| {
        let counted = run(Plan { only, calls, fault: None }).calls();
        assert!(counted >= 3, "two flushes and a sweep have made {counted} calls in {only}");
        for point in spread(counted, wanted) {
            let trace = run(Plan { only, calls, fault: Some((fault, point, 1)) });
            planned.fetch_add(1, Ordering::Relaxed);
            reached.fetch_add(trace.faults().len(), Ordering::Relaxed);
        }
    });
    let (planned, reached) = (planned.into_inner(), reached.into_inner());
    assert!(reached * 10 >= planned * 8, "only {reached} of {planned} faults happened");
}

/// Overwrites some large values, erases one of the old ones, and forces a flush and a sweep. Returns false as soon as a
/// request fails.
fn overwrite_and_sweep(node: &Node, writers: &mut [Writer]) -> bool {
    let mut http = client(node.address());
    let is_written = writers.iter_mut().all(|writer| {
        (0..3).all(|key| writer.put(&mut http, key, 3_000) == WriteResult::Acknowledged)
    });
    let mut post = |target: &str, body: &str| {
        http.request("POST", target, &[], body.as_bytes()).is_ok_and(|reply| reply.status == 200)
    };
    is_written
        && post("/v1/forget", &format!(r#"{{"key":"{ERASED_KEY}"}}"#))
        && post("/v3/maintenance/defragment", "{}")
}

/// Checks the data, and that a new value enters the value files and leaves them when it is erased.
fn restart_and_continue(node: &mut Node, writers: &mut [Writer]) {
    node.set_variables(Vec::new());
    node.start().unwrap();
    node.wait_ready().unwrap();
    verify_present(node, writers);
    assert!(overwrite_and_sweep(node, writers));
    let value = node.get(&format!("/v1/kv/{ERASED_KEY}")).unwrap().text();
    wait::until("the value in a value file", || is_in_value_file(node, &value));
    assert!(overwrite_and_sweep(node, writers));
    wait::until("the removal of the erased value", || !is_in_value_file(node, &value));
    verify_present(node, writers);
    writers[0].verify_history(&mut client(node.address()), usize::MAX);
}

/// Searches for several parts of the value, because compression can split one.
fn is_in_value_file(node: &Node, value: &str) -> bool {
    let files = fs::read_dir(node.data_directory().join("engine/values")).unwrap();
    files.filter_map(|file| fs::read(file.ok()?.path()).ok()).any(|bytes| {
        let text = String::from_utf8_lossy(&bytes);
        [100, 200, 300].into_iter().any(|start| text.contains(&value[start..start + 16]))
    })
}
