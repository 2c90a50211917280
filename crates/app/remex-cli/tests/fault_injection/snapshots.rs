//! Kills a node at system calls that change its files while it fetches and installs a snapshot.
//!
//! The node needs the snapshot because it lags too far, or because it rejoins after its disk was lost.

use std::fs;
use std::time::Instant;

use remex_testkit::cluster::{Cluster, Node, TEST_TIMEOUT, wait_for_log_line};
use remex_testkit::http::Reply;

use crate::cluster::enable_value_files;
use crate::fault_injection::run::{
    Context, in_parallel, load, prepare, verify, wait_ready_or_exit, wait_reply_or_exit, writers,
};
use crate::fault_injection::settings::{number, print, spread};
use crate::fault_injection::writer::Writer;
use remex_testkit::shim::{Calls, Fault, Plan, Shim, SyncedFiles, Trace};

/// Default number of times that the test kills a node. The option `--points` of `cargo xtask crash` changes it.
const DEFAULT_POINTS: usize = 4;

/// Number of writes of each writer while the third node is stopped. The other nodes do not keep so many log entries,
/// so the third node then needs a snapshot.
const STEPS_AWAY: usize = 150;

/// Index of the node that is killed.
const VICTIM: usize = 2;

/// Three nodes, and writers that send requests to the first node.
struct TestCluster {
    cluster: Cluster,
    writers: Vec<Writer>,
    /// Whether the third node loses its data each time that the test stops it. Only this cluster has value files.
    wipe: bool,
}

impl TestCluster {
    fn start(wipe: bool) -> Self {
        let mut cluster = prepare(3);
        for node in cluster.nodes_mut() {
            node.start().unwrap();
        }
        cluster.wait_ready().unwrap();
        if wipe {
            enable_value_files(&cluster.nodes()[0]);
        }
        Self { cluster, writers: writers(), wipe }
    }

    /// Checks a complete installation, after which the power fails. Returns the number of its system calls.
    fn install_and_cut_power(&mut self, shim: &Shim) -> usize {
        let trace = self.round(shim, None);
        check_sync_order(&trace);
        assert_eq!(trace.paths().any(|path| path.starts_with("/engine.new/values/")), self.wipe);
        wait_for_log_line(&[&self.cluster.nodes()[VICTIM]], &["installed a snapshot"]);
        trace.calls()
    }

    /// Stops the third node until it needs a snapshot. Then starts it with a fault, and again without a fault.
    /// Returns the system calls of the run with the fault.
    fn round(&mut self, shim: &Shim, fault: Option<(Fault, usize, usize)>) -> Trace {
        // A node keeps its log for some time after it has sent a snapshot. A restart ends this time.
        for node in &mut self.cluster.nodes_mut()[..VICTIM] {
            node.kill().unwrap();
            node.start().unwrap();
            node.wait_ready().unwrap();
        }
        self.cluster.node(VICTIM).kill().unwrap();
        if self.wipe {
            fs::remove_dir_all(self.cluster.nodes()[VICTIM].data_directory()).unwrap();
        }
        load(&self.cluster.nodes()[0], &mut self.writers, STEPS_AWAY);
        let trace = self.cluster.directory().join("trace");
        fs::remove_file(&trace).ok();
        let plan = Plan { only: "", calls: Calls::All, fault };
        let victim = self.cluster.node(VICTIM);
        // Without a fault, the power fails after the node has installed the snapshot.
        let synced = fault.is_none().then(|| SyncedFiles::new(victim.data_directory()));
        let mut variables = shim.variables(victim.data_directory(), &trace, plan);
        variables.extend(synced.iter().flat_map(|synced| synced.variables(shim)));
        victim.set_variables(variables);
        victim.start().unwrap();
        if wait_ready_or_exit(victim).is_none() {
            // The node can be ready before it has received the current commit index.
            let changes: u64 = self.writers.iter().map(Writer::changes).sum();
            wait_revision(victim, 1 + changes);
            victim.kill().unwrap();
        }
        if let Some(synced) = synced {
            synced.cut_power();
        }
        let calls = Trace::read(&trace);
        victim.set_variables(Vec::new());
        victim.start().unwrap();
        victim.wait_ready().unwrap();
        victim.wait_reply("/v1/status", |reply| reply.text().contains("follower")).unwrap();
        verify(&self.cluster.nodes()[VICTIM], &mut self.writers);
        calls
    }
}

/// Waits until the local state of a node has this revision, or until the node has exited.
fn wait_revision(node: &mut Node, revision: u64) {
    let has_it = |reply: &Reply| {
        reply.json().is_ok_and(|status| status["revision"].as_u64() >= Some(revision))
    };
    wait_reply_or_exit(node, "/v1/status", has_it);
}

/// Checks that the fetched snapshot is synced before it gets its final name, and that this name is synced.
fn check_sync_order(trace: &Trace) {
    let mut calls = trace.syncs_and_renames();
    calls.retain(|call| call.contains(" /snapshots"));
    let rename = calls.iter().position(|call| *call == "rename /snapshots/install").unwrap();
    assert!(calls[rename - 1].starts_with("fsync /snapshots/incoming-"), "{calls:?}");
    // The second sync follows the removal of the installed snapshot.
    assert_eq!(calls[rename + 1..][..2], ["fsync /snapshots"; 2]);
}

#[test]
fn installed_snapshot_survives_power_failure() {
    let shim = Shim::build();
    TestCluster::start(false).install_and_cut_power(&shim);
}

#[test]
#[ignore = "slow"]
fn node_killed_while_installing_snapshot_recovers() {
    let shim = Shim::build();
    let wanted = number("REMEX_RIG_POINTS", DEFAULT_POINTS) / 2;
    let start_time = Instant::now();
    in_parallel(&[false, true], 2, |wipe| {
        let mut test = TestCluster::start(*wipe);
        let calls = test.install_and_cut_power(&shim);
        let (mut reached, points) = (0, spread(calls, wanted));
        for point in &points {
            let fault = if point % 2 == 0 { Fault::Before } else { Fault::Half };
            let context = Context(format!("data deleted {wipe}, killed {fault:?} call {point}"));
            let trace = test.round(&shim, Some((fault, *point, 1)));
            reached += usize::from(!trace.faults().is_empty());
            drop(context);
        }
        print(&format!(
            "installing a snapshot, data deleted {wipe}: {reached} of {} crash points reached ({calls} calls) in {:.0?}",
            points.len(),
            start_time.elapsed()
        ));
        assert!(
            reached * 10 >= points.len() * 6,
            "only {reached} of {} crash points were reached",
            points.len()
        );
        test.cluster.node(VICTIM).terminate().unwrap();
        test.cluster.node(VICTIM).wait_exit(TEST_TIMEOUT).unwrap();
    });
}
