//! The heartbeats of 100,000 Kubernetes nodes, and the highest rate of heartbeats that a store sustains.

use crate::cluster::{Cluster, Target};
use crate::loads::KEYS;
use crate::run::{Report, Run};

/// Each node of Kubernetes sends a heartbeat every 10 s.
const RATE: u64 = KEYS / 10;

/// The rates to try if the store sustains [`RATE`], and those to try if not. A binary search needs two loads.
const HIGHER_RATES: [u64; 3] = [15_000, 20_000, 30_000];
const LOWER_RATES: [u64; 3] = [1_500, 3_000, 6_000];

const P99_MS_MAX: f64 = 50.0;

const UPDATE_P99: &str = "/latency_ms/p99";
const DELIVERY_P99: &str = "/heartbeats/delivery_ms/p99";

pub(crate) fn measure(run: &mut Run) {
    run.on_each_store(|run, cluster| {
        // Kubernetes uses only gRPC.
        let grpc = cluster.store.grpc();
        let mut sustained_rounds = 0;
        for target in cluster.store.targets().repeat(run.rounds()) {
            run.attempt(target.name(), |run| {
                let report = send(run, cluster, target, RATE)?;
                sustained_rounds += usize::from(target == grpc && sustains(&report)?);
                let figures =
                    [("rate", "/ops_per_s"), ("p99", UPDATE_P99), ("delivery", DELIVERY_P99)];
                for (figure, pointer) in figures {
                    let value = report.figure(pointer)?;
                    run.results.add(&format!("heartbeat.{figure}"), target, value);
                }
                report.check()
            });
        }
        let (mut highest, mut rates) = match 2 * sustained_rounds > run.rounds() {
            true => (RATE, &HIGHER_RATES[..]),
            false => (0, &LOWER_RATES[..]),
        };
        while let (lower, [rate, higher @ ..]) = rates.split_at(rates.len() / 2) {
            if sustains(&send(run, cluster, grpc, *rate)?)? {
                (highest, rates) = (*rate, higher);
            } else {
                rates = lower;
            }
        }
        run.record("heartbeat.highest", grpc, run.scale(highest) as f64);
        Ok(())
    });
}

fn send(run: &Run, cluster: &Cluster, target: Target, rate: u64) -> anyhow::Result<Report> {
    let (rate, keys) = (run.scale(rate), run.scale(KEYS));
    cluster.settle()?;
    let load = format!("heartbeat --prefix / --keys {keys} --rate {rate}");
    let report = run.bench(cluster, target, &load, run.time(2), run.time(5))?;
    run.show(&format!(
        "  {rate} heartbeats per second, {}: {:.0}/s, p99 {:.1} ms, delivery {:.1} ms",
        target.name(),
        report.figure("/ops_per_s")?,
        report.figure(UPDATE_P99)?,
        report.figure(DELIVERY_P99)?
    ));
    Ok(report)
}

/// The latency of the updates includes those that could not be sent.
fn sustains(report: &Report) -> anyhow::Result<bool> {
    let p99 = report.figure(UPDATE_P99)?.max(report.figure(DELIVERY_P99)?);
    Ok(report.check().is_ok() && p99 < P99_MS_MAX)
}
