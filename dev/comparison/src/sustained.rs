//! Overwrites without a pause, so that the figures include flushes and compaction. One store runs after the other.

use std::time::Instant;

use crate::cluster::{Cluster, NODES};
use crate::process::milliseconds;
use crate::run::Run;

/// Duration of the warm-up, and also of the measurement that follows it.
const SECONDS: u64 = 60;

#[derive(Debug)]
struct Overwrites {
    /// The name of its figures.
    name: &'static str,
    keys: u64,
    value_bytes: u32,
    clients: u32,
}

const LARGE: Overwrites =
    Overwrites { name: "sustained-large", keys: 100_000, value_bytes: 4096, clients: 64 };
const SMALL: Overwrites =
    Overwrites { name: "sustained-small", keys: 1_000_000, value_bytes: 256, clients: 128 };

pub(crate) fn large_values(run: &mut Run) {
    run.on_each_store(|run, cluster| LARGE.measure(run, cluster));
}

pub(crate) fn small_values(run: &mut Run) {
    run.on_each_store(|run, cluster| {
        SMALL.measure(run, cluster)?;
        restart(run, cluster)
    });
}

impl Overwrites {
    fn measure(&self, run: &mut Run, cluster: &Cluster) -> anyhow::Result<()> {
        let Self { name, keys, value_bytes, clients } = *self;
        let keys = format!("--keys {} --value-bytes {value_bytes}", run.scale(keys));
        run.fill(cluster, &keys)?;
        cluster.reset_peak_memory()?;
        let (target, time) = (cluster.store.grpc(), run.time(SECONDS));
        run.show(&format!("  overwriting the keys for {:?}", 2 * time));
        let load = format!("put --clients {clients} {keys}");
        let report = run.bench(cluster, target, &load, time, time)?;
        run.record_requests(name, target, &report)?;
        let (puts, usage) = (report.figure("/ops")?, &report.usage);
        if let Some(bytes) = usage.written_bytes {
            let ratio = bytes as f64 / (puts * f64::from(value_bytes));
            run.record(&format!("{name}.written"), target, ratio);
        } else {
            run.note(target, "the bytes written are unknown, because TMPDIR has no block device");
        }
        for (figure, value) in [
            ("disk", usage.disk_mb_max),
            ("cpu", usage.processor_time.as_secs_f64() * 1e6 / puts),
            ("memory", cluster.memory_mb("VmHWM")?),
        ] {
            run.record(&format!("{name}.{figure}"), target, value);
        }
        Ok(())
    }
}

fn restart(run: &mut Run, cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.check_running()?;
    (0..NODES).try_for_each(|node| cluster.processes.node(node).kill())?;
    cluster.fill_page_cache();
    let begin = Instant::now();
    (0..NODES).try_for_each(|node| cluster.start_node(node))?;
    cluster.wait_ready()?;
    run.record("restart", cluster.store.grpc(), milliseconds(begin.elapsed()));
    Ok(())
}
