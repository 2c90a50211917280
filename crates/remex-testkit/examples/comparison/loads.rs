//! The parts that measure rates of `remex bench`.

use crate::cluster::{Cluster, NODES, Store, Target};
use crate::process::milliseconds;
use crate::run::Run;
use crate::slow_disk::SlowDisk;

/// The number of keys in most parts.
pub(crate) const KEYS: u64 = 100_000;

/// In this time, each node of Remex flushes and compacts several times.
const SIZE_SECONDS: u64 = 15;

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
            run.on_store(store, None, |run, cluster| {
                let keys = format!("{} --fill-batch 1 --clients 128", small_keys(run, KEYS));
                run.write_keys(cluster, target, &keys)?;
                run.record("memory", target, cluster.memory_mb("VmRSS")?);
                Ok(())
            });
        }
    }
}

pub(crate) fn small_values(run: &mut Run) {
    run.on_each_store(None, |run, cluster| {
        let keys = small_keys(run, KEYS);
        run.fill(cluster, &keys)?;
        run.measure(cluster, "list-small", &format!("list --clients 16 {keys}"), 2);
        run.measure(cluster, "put-one", &format!("put --clients 1 {keys}"), 2);
        let watchers = format!("put --clients 1 --watchers {} {keys}", run.scale(1000));
        run.measure(cluster, "watch", &watchers, 2);
        Ok(())
    });
}

pub(crate) fn large_values(run: &mut Run) {
    run.on_each_store(None, |run, cluster| {
        let keys = large_keys(run);
        run.fill(cluster, &keys)?;
        run.measure(cluster, "list-large", &format!("list --clients 8 --list-keys 500 {keys}"), 3);
        run.measure(cluster, "put-large", &format!("put --clients 64 {keys}"), 5);
        Ok(())
    });
}

/// Runs loads of the other parts with less work for the engine. Their rates show what a change of the engine could gain.
pub(crate) fn limits(run: &mut Run) {
    run.on_store(Store::Remex, None, |run, cluster| {
        cluster.turn_off_history()?;
        // These keys and values stay in the write buffer.
        let listed = "--keys 500 --value-bytes 4KiB --prefix listed/";
        run.fill(cluster, listed)?;
        run.measure(
            cluster,
            "limit.list-large",
            &format!("list --clients 8 --list-keys 500 {listed}"),
            3,
        );
        run.measure(cluster, "limit.put-100k", "put --clients 128 --keys 100", 5);
        let keys = large_keys(run);
        run.fill(cluster, &keys)?;
        run.measure(cluster, "limit.put-large", &format!("put --clients 64 {keys}"), 5);
        Ok(())
    });
}

pub(crate) fn slow_disk(run: &mut Run) {
    run.attempt("delaying syncs", |run| {
        let (disk, time) = SlowDisk::prepare(run.directory.path())?;
        run.record("slow.probe", Target::Grpc, milliseconds(time));
        run.on_each_store(Some(&disk), |run, cluster| {
            let (keys, large) = (small_keys(run, KEYS), large_keys(run));
            run.fill(cluster, &keys)?;
            run.measure(cluster, "slow-put-one", &format!("put --clients 1 {keys}"), 2);
            run.measure(cluster, "slow-put", &format!("put --clients 128 {keys}"), 4);
            run.measure(cluster, "slow-put-large", &format!("put --clients 64 {large}"), 4);
            run.record("slow.sync", cluster.store.grpc(), cluster.sync_ms()?);
            Ok(())
        });
        Ok(())
    });
}

pub(crate) fn keys_100k(run: &mut Run) {
    run.on_each_store(None, |run, cluster| measure_size(run, cluster, "100k", KEYS));
}

pub(crate) fn keys_1m(run: &mut Run) {
    run.on_each_store(None, |run, cluster| measure_size(run, cluster, "1m", 10 * KEYS));
}

/// etcd would exceed its largest recommended size.
pub(crate) fn keys_10m(run: &mut Run) {
    run.on_store(Store::Remex, None, |run, cluster| measure_size(run, cluster, "10m", 100 * KEYS));
}

/// Each size gets a new cluster, and the same steps. The peak memory includes the fill.
fn measure_size(run: &mut Run, cluster: &mut Cluster, size: &str, keys: u64) -> anyhow::Result<()> {
    let (target, load) = (cluster.store.grpc(), format!("--clients 128 {}", small_keys(run, keys)));
    run.fill(cluster, &load)?;
    run.measure(cluster, &format!("put-{size}"), &format!("put {load}"), SIZE_SECONDS);
    run.record(&format!("put-{size}.memory"), target, cluster.memory_mb("VmHWM")?);
    run.record(&format!("put-{size}.disk"), target, cluster.disk_mb());
    if keys == 10 * KEYS {
        run.measure(cluster, "get-1m", &format!("get {load}"), 3);
        (0..NODES).for_each(|node| cluster.kill(node));
        let begin = std::time::Instant::now();
        (0..NODES).try_for_each(|node| cluster.start_node(node))?;
        cluster.wait_ready()?;
        run.record("restart", target, milliseconds(begin.elapsed()));
    }
    Ok(())
}
