//! Overwrites the same keys for some minutes and checks that the disk usage stays below a limit.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use remex_testkit::cluster::{Cluster, Plan};

use crate::fault_injection::settings::{binary, number, print};

/// Number of different keys.
const KEYS: &str = "10000";

/// Pause between two measurements of the disk usage.
const MEASURE_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum disk usage with default settings: 1 GiB of history, 1 GiB of new files during a compaction, and four log
/// segments of 64 MiB.
const TOTAL_MIB_MAX: u64 = 2 * 1024 + 4 * 64;

/// Returns the total size of the files below a directory. Files can appear and disappear during the measurement.
fn mebibytes(path: &Path) -> u64 {
    fn bytes(path: &Path) -> u64 {
        let Ok(entries) = fs::read_dir(path) else { return 0 };
        let size = |entry: fs::DirEntry| match entry.metadata() {
            Ok(data) if data.is_dir() => bytes(&entry.path()),
            Ok(data) => data.len(),
            Err(_) => 0,
        };
        entries.flatten().map(size).sum()
    }
    bytes(path) >> 20
}

#[test]
fn overwrites_do_not_fill_the_disk() {
    let minutes = number("REMEX_RIG_MINUTES", 0);
    if minutes == 0 {
        return print("SKIPPED overwrites: run cargo xtask crash overwrites --minutes 10");
    }
    let plan = Plan { binary: binary(), nodes: 1, arguments: Vec::new() };
    let cluster = Cluster::start(&plan).unwrap();
    let node = &cluster.nodes()[0];
    let measure = || {
        let data = node.data_directory();
        (mebibytes(data), mebibytes(&data.join("log")), mebibytes(&data.join("engine")))
    };
    let duration = format!("{}s", minutes * 60);
    let mut bench = Command::new(binary())
        .args(["bench", "put", "--keys", KEYS, "--duration", &duration, "--endpoints"])
        .arg(format!("http://{}", node.address()))
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let (start_time, before, mut maximum) = (Instant::now(), measure(), (0, 0, 0));
    while bench.try_wait().unwrap().is_none() {
        let (total, log, engine) = measure();
        maximum = maximum.max((total, log, engine));
        print(&format!(
            "{:4.0} s: {total} MiB, log {log}, engine {engine}",
            start_time.elapsed().as_secs_f64()
        ));
        thread::sleep(MEASURE_INTERVAL);
    }
    assert!(bench.wait().unwrap().success());
    let after = measure();
    let status = node.get("/v1/status").unwrap().json().unwrap();
    print(&format!(
        "total, log, engine in MiB: before {before:?}, after {after:?}, maximum {maximum:?}, revision {}",
        status["revision"]
    ));
    assert!(maximum.0 < TOTAL_MIB_MAX, "{maximum:?}");
}
