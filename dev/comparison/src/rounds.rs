//! Measures the rates of several loads in turns, so that a busy period of the machine slows all of them.

use crate::cluster::{Cluster, Target};
use crate::run::Run;

/// A load of `remex bench` for one cluster.
#[derive(Debug)]
pub(crate) struct Load<'a> {
    cluster: &'a Cluster,
    /// The name of its figures.
    name: String,
    arguments: String,
}

/// Returns the same load for each cluster.
pub(crate) fn loads<'a>(clusters: &'a [Cluster], name: &str, arguments: &str) -> Vec<Load<'a>> {
    let load = |cluster| Load { cluster, name: name.to_owned(), arguments: arguments.to_owned() };
    clusters.iter().map(load).collect()
}

/// Sends each load through each API of its store, and records its rate, processor time and longest gap in each round.
pub(crate) fn measure(run: &mut Run, loads: &[Load<'_>], seconds: u64) {
    for round in 0..run.rounds() {
        for load in loads {
            let mut targets = load.cluster.store.targets().to_vec();
            // A node compacts in about every second turn, which must not always be that of the same API.
            if round % 2 == 1 {
                targets.reverse();
            }
            for target in targets {
                let what = format!("{}, {}", load.name, target.name());
                run.attempt(&what, |run| measure_once(run, load, target, seconds));
            }
        }
    }
}

fn measure_once(
    run: &mut Run,
    Load { cluster, name, arguments }: &Load<'_>,
    target: Target,
    seconds: u64,
) -> anyhow::Result<()> {
    cluster.fill_page_cache();
    let report = run.bench(cluster, target, arguments, run.time(1), run.time(seconds))?;
    let rate = report.figure("/events_per_s").or_else(|_| report.figure("/ops_per_s"))?;
    let cpu_us = report.processor_time.as_secs_f64() * 1e6 / report.figure("/ops")?;
    let (p99, gap) = (report.figure("/latency_ms/p99")?, report.figure("/gap_max_ms")?);
    run.show(&format!(
        "  {name}, {}: {rate:.0}/s, CPU {cpu_us:.0} µs, p99 {p99:.1} ms, longest gap {gap:.0} ms",
        target.name()
    ));
    if report.figure("/ops")? > 0.0 && report.figure("/not_found")? == 0.0 {
        for (figure, value) in [("rate", rate), ("cpu", cpu_us), ("gap", gap)] {
            run.results.add(&format!("{name}.{figure}"), target, value);
        }
    }
    cluster.settle()?;
    // The rate counts only successful requests, so it is valid even if others have failed.
    report.check()
}
