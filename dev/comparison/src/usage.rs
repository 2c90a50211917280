//! The resources that the nodes use during a measurement.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::fs::{major, minor, stat};

use crate::cluster::Cluster;
use crate::wait;

/// Disk space rises and falls with each compaction, so its value at the end would be a matter of chance.
const DISK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Usage {
    /// The sum of all nodes.
    pub(crate) processor_time: Duration,
    /// The mean of the nodes. `None` if the file system has no block device of its own.
    pub(crate) written_bytes: Option<u64>,
    pub(crate) disk_mb_max: f64,
}

impl Usage {
    /// Observes the nodes from now on, and returns after this time.
    pub(crate) fn measure(cluster: &Cluster, duration: Duration) -> anyhow::Result<Self> {
        let end = Instant::now() + duration;
        let written = || written_to_device(cluster.processes.directory());
        let (time_before, bytes_before) = (cluster.processor_time()?, written());
        let mut disk_mb_max = 0.0;
        while let Some(left) = end.checked_duration_since(Instant::now()) {
            wait::sleep(left.min(DISK_INTERVAL))?;
            disk_mb_max = cluster.disk_mb().max(disk_mb_max);
        }
        let bytes = written().zip(bytes_before);
        Ok(Self {
            processor_time: cluster.processor_time()? - time_before,
            written_bytes: bytes.map(|(after, before)| (after - before) / cluster.size() as u64),
            disk_mb_max,
        })
    }
}

/// Returns the bytes that the device under this path has written since the boot.
///
/// `write_bytes` of `/proc/PID/io` would be several times too high, because it counts a whole folio of the page cache for
/// each append to a log.
fn written_to_device(path: &Path) -> Option<u64> {
    let device = stat(path).ok()?.st_dev;
    let file = format!("/sys/dev/block/{}:{}/stat", major(device), minor(device));
    let sectors: u64 = fs::read_to_string(file).ok()?.split_whitespace().nth(6)?.parse().ok()?;
    Some(sectors * 512)
}
