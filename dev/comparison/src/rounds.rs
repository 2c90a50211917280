//! Sends a short load to the stores in turns, so that a busy period of the machine slows all of them.

use crate::cluster::Cluster;
use crate::run::Run;

/// Sends a load of `remex bench` through each API of each cluster, and records its rate in each round under this name.
pub(crate) fn measure(run: &mut Run, clusters: &[Cluster], name: &str, load: &str, seconds: u64) {
    for round in 0..run.rounds() {
        for cluster in clusters {
            let mut targets = cluster.store.targets().to_vec();
            // A node compacts in about every second turn, which must not always be that of the same API.
            if round % 2 == 1 {
                targets.reverse();
            }
            for target in targets {
                run.attempt(&format!("{name}, {}", target.name()), |run| {
                    cluster.fill_page_cache();
                    let report =
                        run.bench(cluster, target, load, run.time(1), run.time(seconds))?;
                    cluster.settle()?;
                    report.check()?;
                    for problem in report.problems() {
                        run.note(target, &format!("in a round of `{load}`, {problem}"));
                    }
                    let rate =
                        report.figure("/events_per_s").or_else(|_| report.figure("/ops_per_s"))?;
                    run.record(&format!("{name}.rate"), target, rate);
                    Ok(())
                });
            }
        }
    }
}
