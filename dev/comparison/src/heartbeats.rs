//! The heartbeats of 100,000 Kubernetes nodes for five minutes.

use crate::cluster::Cluster;
use crate::report::Report;
use crate::run::Run;

const KEYS: u64 = 100_000;

/// Each node of Kubernetes sends a heartbeat every 10 s.
const RATE: u64 = KEYS / 10;

const SECONDS: u64 = 300;
const WARMUP_SECONDS: u64 = 3;

/// A store that lags by a second after this time does not get the long load, in which its latency would only grow.
const TRIAL_SECONDS: u64 = 15;

pub(crate) fn measure(run: &mut Run) {
    run.on_each_store(|run, cluster| {
        // Kubernetes uses only gRPC.
        let target = cluster.store.grpc();
        let mut report = send(run, cluster, TRIAL_SECONDS)?;
        if report.figure("/backlog")? > run.scale(RATE) as f64 {
            run.note(target, "the load ended early, because it lagged by more than a second");
        } else {
            for problem in report.problems() {
                run.note(target, &format!("in the trial, {problem}"));
            }
            report = send(run, cluster, SECONDS)?;
        }
        run.record_requests("heartbeats", target, &report)?;
        for (figure, pointer) in [
            ("heartbeats.seconds", "/seconds"),
            ("heartbeats.backlog", "/backlog"),
            ("heartbeats.delivery", "/heartbeats/delivery_ms/p99"),
        ] {
            run.record(figure, target, report.figure(pointer)?);
        }
        Ok(())
    });
}

fn send(run: &Run, cluster: &Cluster, seconds: u64) -> anyhow::Result<Report> {
    let (rate, keys, time) = (run.scale(RATE), run.scale(KEYS), run.time(seconds));
    cluster.settle()?;
    run.show(&format!("  sending heartbeats to {:?} for {time:?}", cluster.store));
    let load = format!("heartbeat --prefix / --keys {keys} --rate {rate}");
    run.bench(cluster, cluster.store.grpc(), &load, run.time(WARMUP_SECONDS), time)
}
