//! The parts that measure rates of `remex bench`.

use std::time::Instant;

use crate::cluster::{Cluster, NODES, Store, Target};
use crate::process::milliseconds;
use crate::rounds::{loads, measure};
use crate::run::Run;
use crate::slow_disk::SlowDisk;

/// The number of keys in most parts.
pub(crate) const KEYS: u64 = 100_000;

/// In this time, each node of Remex flushes several times. It compacts in about every second round.
const SIZE_SECONDS: u64 = 8;

fn small_keys(run: &Run, keys: u64) -> String {
    format!("--keys {}", run.scale(keys))
}

fn large_keys(run: &Run) -> String {
    format!("--keys {} --value-bytes 4KiB --prefix large/", run.scale(10_000))
}

/// Writes each key by a request of its own into a new cluster, and reads the memory directly afterwards.
pub(crate) fn memory(run: &mut Run) {
    for store in run.stores() {
        for &target in store.targets() {
            run.on_store(store, |run, cluster| {
                let keys = format!("{} --fill-batch 1 --clients 128", small_keys(run, KEYS));
                run.write_keys(cluster, target, &keys)?;
                run.record("memory", target, cluster.memory_mb("VmRSS")?);
                Ok(())
            });
        }
    }
}

/// Starts a cluster of each of these stores, and writes the keys.
fn filled(
    run: &Run,
    stores: &[Store],
    disk: Option<&SlowDisk>,
    keys: &str,
) -> anyhow::Result<Vec<Cluster>> {
    let fill = |&store| {
        let cluster = run.start(store, disk)?;
        run.fill(&cluster, keys).map(|()| cluster)
    };
    stores.iter().map(fill).collect()
}

/// Starts Remex for the loads that leave out work of the engine. Their rates show what a better engine could gain.
fn without_history(run: &Run, keys: &str) -> anyhow::Result<[Cluster; 1]> {
    let cluster = run.start(Store::Remex, None)?;
    cluster.turn_off_history()?;
    run.fill(&cluster, keys).map(|()| [cluster])
}

fn check_running(clusters: impl IntoIterator<Item = Cluster>) -> anyhow::Result<()> {
    clusters.into_iter().try_for_each(|mut cluster| cluster.check_running())
}

pub(crate) fn small_values(run: &mut Run) {
    run.attempt("the clusters", |run| {
        let keys = small_keys(run, KEYS);
        let clusters = filled(run, &run.stores(), None, &keys)?;
        measure(run, &loads(&clusters, "list-small", &format!("list --clients 16 {keys}")), 2);
        measure(run, &loads(&clusters, "put-one", &format!("put --clients 1 {keys}")), 1);
        let watchers = format!("put --clients 1 --watchers {} {keys}", run.scale(1000));
        measure(run, &loads(&clusters, "watch", &watchers), 1);
        check_running(clusters)
    });
}

pub(crate) fn large_values(run: &mut Run) {
    run.attempt("the clusters", |run| {
        let keys = large_keys(run);
        let clusters = filled(run, &run.stores(), None, &keys)?;
        let list = |run: &mut Run, name, keys: &str| {
            let arguments = format!("list --clients 8 --list-keys 500 {keys}");
            measure(run, &loads(&clusters, name, &arguments), 2);
        };
        list(run, "list-large", &keys);
        let limit = without_history(run, &keys)?;
        let put = format!("put --clients 64 {keys}");
        let mut puts = loads(&clusters, "put-large", &put);
        puts.extend(loads(&limit, "limit.put-large", &put));
        measure(run, &puts, 4);
        list(run, "list-overwritten", &keys);
        // These values do not fit into the block cache of Remex.
        let many = format!("--keys {} --value-bytes 4KiB --prefix many/", run.scale(50_000));
        clusters.iter().try_for_each(|cluster| run.fill(cluster, &many))?;
        list(run, "list-uncached", &many);
        check_running(clusters.into_iter().chain(limit))
    });
}

pub(crate) fn slow_disk(run: &mut Run) {
    run.attempt("the clusters", |run| {
        let (disk, time) = SlowDisk::prepare(run.directory.path())?;
        run.record("slow.probe", Target::Grpc, milliseconds(time));
        let (keys, large) = (small_keys(run, KEYS), large_keys(run));
        let clusters = filled(run, &run.stores(), Some(&disk), &keys)?;
        measure(run, &loads(&clusters, "slow-put-one", &format!("put --clients 1 {keys}")), 1);
        measure(run, &loads(&clusters, "slow-put", &format!("put --clients 128 {keys}")), 3);
        measure(run, &loads(&clusters, "slow-put-large", &format!("put --clients 64 {large}")), 3);
        for cluster in &clusters {
            run.record("slow.sync", cluster.store.grpc(), cluster.sync_ms()?);
        }
        check_running(clusters)
    });
}

/// The clusters of all sizes run at the same time, and take turns. The peak memory includes the fill.
pub(crate) fn sizes(run: &mut Run) {
    run.attempt("the clusters", |run| {
        let arguments = |keys| format!("--clients 128 {}", small_keys(run, keys));
        let [small, medium, large] = [KEYS, 10 * KEYS, 100 * KEYS].map(arguments);
        let mut sizes = [
            ("put-100k", &small, filled(run, &run.stores(), None, &small)?),
            ("put-1m", &medium, filled(run, &run.stores(), None, &medium)?),
            // etcd would exceed its largest recommended size.
            ("put-10m", &large, filled(run, &[Store::Remex], None, &large)?),
        ];
        let limit = without_history(run, "--keys 100")?;
        let mut puts = loads(&limit, "limit.put-100k", "put --clients 128 --keys 100");
        for (name, keys, clusters) in &sizes {
            puts.extend(loads(clusters, name, &format!("put {keys}")));
        }
        measure(run, &puts, SIZE_SECONDS);
        for (name, _, clusters) in &sizes {
            for cluster in clusters {
                let target = cluster.store.grpc();
                run.record(&format!("{name}.memory"), target, cluster.memory_mb("VmHWM")?);
                run.record(&format!("{name}.disk"), target, cluster.disk_mb());
            }
        }
        let [_, (_, _, clusters), _] = &mut sizes;
        let mut gets = loads(clusters, "get-1m", &format!("get {medium}"));
        gets.extend(loads(&limit, "limit.get-1m", "get --clients 128 --keys 100"));
        measure(run, &gets, 2);
        clusters.iter_mut().try_for_each(|cluster| restart(run, cluster))?;
        check_running(sizes.into_iter().flat_map(|(_, _, clusters)| clusters).chain(limit))
    });
}

fn restart(run: &mut Run, cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.check_running()?;
    cluster.fill_page_cache();
    (0..NODES).try_for_each(|node| cluster.processes.node(node).kill())?;
    let begin = Instant::now();
    (0..NODES).try_for_each(|node| cluster.start_node(node))?;
    cluster.wait_ready()?;
    run.record("restart", cluster.store.grpc(), milliseconds(begin.elapsed()));
    cluster.settle()
}
