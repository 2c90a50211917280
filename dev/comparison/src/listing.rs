//! One listing of 1 GB: its time, the memory of a node, and the latency of puts through the same node.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use remex_testkit::http::HttpClient;

use crate::cluster::{Cluster, Target};
use crate::process::{milliseconds, quantile};
use crate::run::Run;

/// With values of 16 KiB, these keys have a little less than 1 GiB, which is the limit of many gRPC clients.
const KEYS: u64 = 61_100;

const PUT_PAUSE: Duration = Duration::from_millis(2);
const PUT_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn measure(run: &mut Run) {
    run.on_each_store(|run, cluster| {
        let keys = format!("--keys {} --value-bytes 16KiB", run.scale(KEYS));
        run.fill(cluster, &keys)?;
        // At this rate, the load has one request.
        let load = format!("list {keys} --list-keys {KEYS} --clients 1 --rate 0.001");
        for &target in cluster.store.targets() {
            run.attempt(target.name(), |run| list(run, cluster, target, &load));
        }
        Ok(())
    });
}

fn list(run: &mut Run, cluster: &Cluster, target: Target, load: &str) -> anyhow::Result<()> {
    let (store, leader) = (cluster.store, cluster.addresses()[cluster.wait_leader()?]);
    cluster.reset_peak_memory()?;
    let memory_before = cluster.memory_mb("VmRSS")?;
    let has_ended = AtomicBool::new(false);
    let put = || {
        let (mut client, mut times) = (HttpClient::new(leader, PUT_TIMEOUT), Vec::new());
        while !has_ended.load(Ordering::Relaxed) {
            let begin = Instant::now();
            ensure!(store.put(&mut client, "other"), "a put has failed during the listing");
            times.push(begin.elapsed());
            thread::sleep(PUT_PAUSE);
        }
        Ok(times)
    };
    let (report, times) = thread::scope(|scope| {
        let puts = scope.spawn(put);
        let report = run.bench(cluster, target, load, Duration::ZERO, run.time(1) / 2);
        has_ended.store(true, Ordering::Relaxed);
        (report, puts.join().expect("the client does not panic"))
    });
    let report = report?;
    report.check()?;
    run.record("listing.time", target, report.figure("/latency_ms/max")?);
    run.record("listing.memory-before", target, memory_before);
    run.record("listing.memory", target, cluster.memory_mb("VmHWM")?);
    let mut times = times?;
    for (figure, percent) in [("listing.put-median", 50), ("listing.put-longest", 100)] {
        let time = quantile(&mut times, percent).context("no put has ended")?;
        run.record(figure, target, milliseconds(time));
    }
    Ok(())
}
