//! Latency when the members are apart, as in three zones or regions.
//!
//! Each member advertises a [proxy] to the others. Clients have no delay, like an API server beside its member.

pub(crate) mod chart;
mod loads;
pub(crate) mod table;
mod watchers;

use std::time::Duration;

use anyhow::ensure;

use self::loads::{LOADS, Load, Members, RATE, Requests};
use crate::cluster::{Cluster, Layout, Store, Target};
use crate::process::milliseconds;
use crate::proxy;
use crate::run::Run;

pub(crate) const PART: &str = "distance";

const ROUND_TRIPS: [Duration; 2] = [Duration::from_millis(2), Duration::from_millis(20)];

/// The label of the round trip through a proxy without a store.
const PROBE: &str = "probe";

const KEYS: &str = "--keys 1000";

/// Returns the name of a median in the results. Its unit is milliseconds.
fn figure(label: &str, round_trip: Duration) -> String {
    format!("{PART}.{round_trip:?}.{label}")
}

pub(crate) fn measure(run: &mut Run) {
    for round_trip in ROUND_TRIPS {
        run.attempt("the proxy", |run| {
            let time = proxy::probe(round_trip)?;
            run.record(&figure(PROBE, round_trip), Target::Grpc, milliseconds(time));
            Ok(())
        });
        for loads in LOADS.chunk_by(|first, second| first.voters == second.voters) {
            for store in run.stores() {
                let what = format!("{store:?} with {} voters at {round_trip:?}", loads[0].voters);
                run.attempt(&what, |run| measure_cluster(run, store, round_trip, loads));
            }
        }
    }
}

/// Sends loads with the same number of voters to a new cluster.
fn measure_cluster(
    run: &mut Run,
    store: Store,
    round_trip: Duration,
    loads: &[Load],
) -> anyhow::Result<()> {
    let layout = Layout { nodes: loads[0].voters, round_trip: Some(round_trip), disk: None };
    let mut cluster = run.start_with(store, layout)?;
    run.fill(&cluster, KEYS)?;
    for load in loads {
        run.attempt(&format!("{store:?} at {round_trip:?}, {}", load.label), |run| {
            let median = median_ms(run, &cluster, load)?;
            run.record(&figure(load.label, round_trip), store.grpc(), median);
            Ok(())
        });
    }
    cluster.check_running()
}

fn median_ms(run: &Run, cluster: &Cluster, load: &Load) -> anyhow::Result<f64> {
    let leader = cluster.wait_leader()?;
    let mut addresses = cluster.addresses();
    addresses.rotate_left(leader);
    let endpoints = match load.members {
        Members::Leader => &addresses[..1],
        Members::Follower => &addresses[1..2],
        Members::All => &addresses[..],
    };
    let duration = run.time(2);
    let bench = |arguments: &str| {
        let arguments = format!("{arguments} {KEYS}");
        let target = cluster.store.grpc();
        let report =
            run.bench_at(cluster, endpoints, target, &arguments, duration / 4, duration)?;
        report.check()?;
        // The median leaves out failed requests, so they would favor their store.
        let problems = report.problems();
        ensure!(problems.is_empty(), "{}", problems.join(", "));
        report.figure("/latency_ms/p50")
    };
    let median = match load.requests {
        Requests::Closed(arguments) => bench(arguments)?,
        Requests::Paced(arguments) => {
            bench(&format!("{arguments} --clients 256 --connections 6 --rate {RATE}"))?
        }
        Requests::Watched => milliseconds(watchers::median(endpoints[0], &addresses, duration)?),
    };
    ensure!(cluster.wait_leader()? == leader, "the leader has changed during the load");
    Ok(median)
}
