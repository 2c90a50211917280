//! The parts that measure rates in short rounds.

use std::time::Duration;

use crate::cluster::{Cluster, Target};
use crate::process::milliseconds;
use crate::rounds::measure;
use crate::run::Run;
use crate::slow_disk::SlowDisk;

/// Starts a cluster of each store, and writes the keys.
fn filled(run: &Run, disk: Option<&SlowDisk>, keys: &str) -> anyhow::Result<Vec<Cluster>> {
    let fill = |store| {
        let cluster = run.start(store, disk)?;
        run.fill(&cluster, keys).map(|()| cluster)
    };
    run.stores().into_iter().map(fill).collect()
}

pub(crate) fn small_values(run: &mut Run) {
    run.attempt("the clusters", |run| {
        let keys = format!("--keys {}", run.scale(1_000_000));
        let mut clusters = filled(run, None, &keys)?;
        measure(run, &clusters, "get", &format!("get --clients 128 {keys}"), 2);
        measure(run, &clusters, "list-small", &format!("list --clients 16 {keys}"), 2);
        measure(run, &clusters, "put-one", &format!("put --clients 1 {keys}"), 1);
        let watchers = format!("put --clients 1 --watchers {} {keys}", run.scale(1000));
        measure(run, &clusters, "watch", &watchers, 1);
        clusters.iter_mut().try_for_each(Cluster::check_running)
    });
}

pub(crate) fn large_values(run: &mut Run) {
    run.attempt("the clusters", |run| {
        let keys = |count| format!("--keys {} --value-bytes 4KiB", run.scale(count));
        // Only the smaller number of values fits into the block cache of Remex.
        let (all, cached) = (keys(50_000), keys(10_000));
        let mut clusters = filled(run, None, &all)?;
        // In a store that is in use, neighboring keys were not written together.
        for cluster in &clusters {
            let (target, put) = (cluster.store.grpc(), format!("put --clients 64 {all}"));
            run.bench(cluster, target, &put, Duration::ZERO, run.time(10))?.check()?;
            cluster.settle()?;
        }
        for (name, keys) in [("list-cached", cached), ("list-uncached", all)] {
            measure(run, &clusters, name, &format!("list --clients 8 --list-keys 500 {keys}"), 2);
        }
        clusters.iter_mut().try_for_each(Cluster::check_running)
    });
}

pub(crate) fn slow_disk(run: &mut Run) {
    run.attempt("the clusters", |run| {
        let (disk, time) = SlowDisk::prepare(run.directory.path())?;
        run.record("slow.probe", Target::Grpc, milliseconds(time));
        let keys = format!("--keys {}", run.scale(100_000));
        let mut clusters = filled(run, Some(&disk), &keys)?;
        measure(run, &clusters, "slow-put-one", &format!("put --clients 1 {keys}"), 1);
        measure(run, &clusters, "slow-put", &format!("put --clients 128 {keys}"), 2);
        for cluster in &clusters {
            run.record("slow.sync", cluster.store.grpc(), cluster.sync_ms()?);
        }
        clusters.iter_mut().try_for_each(Cluster::check_running)
    });
}
