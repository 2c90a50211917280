//! Removes the leader in several rounds, and measures the longest time without an acknowledged write.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use remex_testkit::cluster::Signal;
use remex_testkit::http::HttpClient;

use crate::cluster::{Cluster, NODES, Store};
use crate::process::milliseconds;
use crate::run::Run;
use crate::wait;

const CLIENTS: usize = 2 * NODES;

/// Duration of the load before the leader is lost.
const BEFORE: Duration = Duration::from_millis(500);

/// Pause between two requests of a client. The load should show the interruption and not use all processors.
const THINK_TIME: Duration = Duration::from_millis(5);

/// After this time, a client tries the next node. etcd itself would end a request to a lost leader only after 7 s.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(100);

const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn measure(run: &mut Run) {
    run.on_each_store(|run, cluster| {
        // A killed process closes its connections. The other nodes notice a paused process only by a timeout.
        for (figure, signal) in
            [("failover.killed", Signal::KILL), ("failover.paused", Signal::STOP)]
        {
            for _ in 0..run.rounds() {
                let gap = run_round(cluster, signal)?;
                run.record(figure, cluster.store.grpc(), milliseconds(gap));
            }
        }
        Ok(())
    });
}

fn run_round(cluster: &mut Cluster, signal: Signal) -> anyhow::Result<Duration> {
    let (store, addresses, leader) = (cluster.store, cluster.addresses(), cluster.wait_leader()?);
    let (has_ended, writes) = (AtomicBool::new(false), Mutex::new(Vec::new()));
    let lock = || writes.lock().expect("no client panics");
    let fail_leader = || {
        wait::sleep(BEFORE)?;
        cluster.processes.nodes()[leader].signal(signal)?;
        // Until the signal takes effect, the leader can still commit a write.
        let lost = Instant::now() + THINK_TIME;
        wait::until("a write after the loss of the leader", RECOVERY_TIMEOUT, || {
            Ok(lock().iter().any(|&(begin, _)| begin > lost).then_some(()))
        })
    };
    thread::scope(|scope| {
        for number in 0..CLIENTS {
            let (addresses, has_ended) = (&addresses, &has_ended);
            let on_written = move |begin| lock().push((begin, Instant::now()));
            scope.spawn(move || run_client(store, addresses, number, has_ended, on_written));
        }
        let result = fail_leader();
        has_ended.store(true, Ordering::Relaxed);
        result
    })?;
    cluster.processes.node(leader).kill()?;
    cluster.start_node(leader)?;
    cluster.wait_ready()?;
    let gap = lock().windows(2).map(|pair| pair[1].1 - pair[0].1).max();
    gap.context("the clients have written too few keys")
}

/// Runs a client that uses the next node if a request fails. `on_written` gets the begin of each successful request.
fn run_client(
    store: Store,
    addresses: &[SocketAddr],
    number: usize,
    has_ended: &AtomicBool,
    on_written: impl Fn(Instant),
) {
    for &address in addresses.iter().cycle().skip(number) {
        let mut client = HttpClient::new(address, REQUEST_TIMEOUT);
        loop {
            thread::sleep(THINK_TIME);
            let begin = Instant::now();
            if has_ended.load(Ordering::Relaxed) {
                return;
            }
            if !store.put(&mut client, &format!("client/{number}")) {
                break;
            }
            on_written(begin);
        }
    }
}
