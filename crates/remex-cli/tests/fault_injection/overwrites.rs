//! Overwrites the same keys many times and checks that the disk usage stays below a limit.
//!
//! By default, the node has small limits and gets several times as much data as it may store. With the option `--minutes`
//! of `cargo xtask crash`, it has the default limits and gets puts for this time.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::Duration;

use remex_testkit::cluster::{Cluster, Logs, Node, Plan, Process};

use crate::fault_injection::settings::{binary, number, print};

/// Pause between two measurements of the disk usage.
const MEASURE_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum disk usage with default settings: 1 GiB of history, 1 GiB of new files during a compaction, and four log
/// segments of 64 MiB.
const DEFAULT_MIB_MAX: u64 = 2 * 1024 + 4 * 64;

const SMALL_LIMITS: [&str; 3] =
    ["--segment-bytes=4MiB", "--log-keep-bytes=4MiB", "--buffer-bytes=2MiB"];

/// Maximum disk usage with [`SMALL_LIMITS`] and 4 MiB of history.
const SMALL_MIB_MAX: u64 = 64;

/// Size of the values with [`SMALL_LIMITS`].
const VALUE_BYTES: u64 = 16 * 1024;

#[test]
fn overwrites_do_not_fill_the_disk() {
    let minutes = number("REMEX_RIG_MINUTES", 0);
    let is_small = minutes == 0;
    let limits: &[&str] = if is_small { &SMALL_LIMITS } else { &["--segment-bytes=64MiB"] };
    let arguments = limits.iter().map(|limit| (*limit).to_owned()).collect();
    let cluster = Cluster::start(&Plan { binary: binary(), nodes: 1, arguments }).unwrap();
    let node = &cluster.nodes()[0];
    let (mut peak_mib, limit_mib) = (0, if is_small { SMALL_MIB_MAX } else { DEFAULT_MIB_MAX });
    if is_small {
        let reply = node.client().request("PUT", "/v1/settings/history-bytes", &[], b"4MiB");
        assert_eq!(reply.unwrap().status, 200);
        let options = format!("--keys=100 --value-bytes={VALUE_BYTES} --warmup=0s --duration=1s");
        while revision(node) * VALUE_BYTES < (3 * limit_mib) << 20 {
            peak_mib = peak_mib.max(overwrite(&cluster, &options));
        }
    } else {
        peak_mib = overwrite(&cluster, &format!("--keys=10000 --duration={minutes}m"));
    }
    print(&format!("{} overwrites used at most {peak_mib} MiB", revision(node)));
    assert!(peak_mib < limit_mib, "{peak_mib} MiB");
}

/// Runs `remex bench put` with these options. Returns the highest disk usage of the node in MiB.
fn overwrite(cluster: &Cluster, options: &str) -> u64 {
    let node = &cluster.nodes()[0];
    let line = format!("bench put --endpoint=http://{} {options}", node.address());
    let arguments: Vec<&str> = line.split(' ').collect();
    let logs = Logs::new(cluster.directory(), "bench");
    let mut bench = Process::start(&binary(), &arguments, &logs).unwrap();
    let mut peak = 0;
    loop {
        peak = peak.max(size(node.data_directory()));
        if let Some(status) = bench.exit_status().unwrap() {
            assert!(status.success(), "{}", logs.tail());
            return peak >> 20;
        }
        thread::sleep(MEASURE_INTERVAL);
    }
}

fn revision(node: &Node) -> u64 {
    node.get("/v1/status").unwrap().json().unwrap()["revision"].as_u64().unwrap()
}

/// Returns the bytes of the files below a directory. Files can appear and disappear during the measurement.
fn size(path: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(path) else { return 0 };
    let bytes = |entry: fs::DirEntry| match entry.metadata() {
        Ok(data) if data.is_dir() => size(&entry.path()),
        Ok(data) => data.len(),
        Err(_) => 0,
    };
    entries.flatten().map(bytes).sum()
}
