//! Overwrites the same keys many times and checks that the disk usage stays below a limit.
//!
//! By default, the node has small limits and gets twice as much data as it may store. With the option `--minutes`
//! of `cargo xtask crash`, it has the default limits and gets puts for this time.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::Duration;

use remex_testkit::cluster::{Cluster, Logs, Node, Plan, Process};
use remex_testkit::{random_text, wait};

use crate::fault_injection::settings::{binary, number, print};

/// Pause between two measurements of the disk usage.
const MEASURE_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum disk usage with default settings: 1 GiB of history, 1 GiB of new files during a compaction, and four log
/// segments of 64 MiB.
const DEFAULT_MIB_MAX: u64 = 2 * 1024 + 4 * 64;

const SMALL_LIMITS: [&str; 3] =
    ["--segment-bytes=4MiB", "--log-keep-bytes=4MiB", "--buffer-bytes=1MiB"];

/// Maximum disk usage with [`SMALL_LIMITS`] and 4 MiB of history.
const SMALL_MIB_MAX: u64 = 64;

/// Size of the values with [`SMALL_LIMITS`].
const VALUE_BYTES: u64 = 16 * 1024;

#[test]
fn space_of_overwritten_values_is_freed() {
    const BYTES_MAX: u64 = 8 << 20;
    let cluster = start(&[
        "--segment-bytes=1MiB",
        "--max-request-bytes=64KiB",
        "--max-batch-ops=64",
        "--log-keep-bytes=0",
        "--buffer-bytes=1MiB",
    ]);
    let node = &cluster.nodes()[0];
    let mut client = node.client();
    let reply = client.request("PUT", "/v1/settings/history-bytes", &[], b"256KiB");
    assert_eq!(reply.unwrap().status, 200);
    // Compression must not be what keeps the files small.
    let value = random_text(&mut fastrand::Rng::with_seed(1), 60_000);
    for _ in (0..2 * BYTES_MAX).step_by(value.len()) {
        let reply = client.request("PUT", "/v1/kv/a", &[], value.as_bytes()).unwrap();
        assert!(reply.status < 300, "{}", reply.text());
    }
    wait::until("free space", || match size(node.data_directory()) {
        ..BYTES_MAX => Ok(()),
        used => Err(format!("{used} bytes")),
    });
}

#[test]
#[ignore = "slow"]
fn overwrites_do_not_fill_the_disk() {
    match number("REMEX_RIG_MINUTES", 0) {
        0 => overwrite_with_small_limits(),
        minutes => overwrite_with_default_limits(minutes),
    }
}

/// On a busy machine, compaction can lag by more than these limits. So the test waits for it after each second of puts.
fn overwrite_with_small_limits() {
    let cluster = start(&SMALL_LIMITS);
    let node = &cluster.nodes()[0];
    let reply = node.client().request("PUT", "/v1/settings/history-bytes", &[], b"4MiB");
    assert_eq!(reply.unwrap().status, 200);
    let options = format!("--keys=100 --value-bytes={VALUE_BYTES} --warmup=0s --duration=1s");
    while revision(node) * VALUE_BYTES < (2 * SMALL_MIB_MAX) << 20 {
        overwrite(&cluster, &options);
        wait::until("free space", || match size(node.data_directory()) >> 20 {
            ..SMALL_MIB_MAX => Ok(()),
            used_mib => Err(format!("{used_mib} MiB after {} puts", revision(node))),
        });
    }
}

fn overwrite_with_default_limits(minutes: usize) {
    let cluster = start(&["--segment-bytes=64MiB"]);
    let peak_mib = overwrite(&cluster, &format!("--keys=10000 --duration={minutes}m"));
    print(&format!("{} overwrites used at most {peak_mib} MiB", revision(&cluster.nodes()[0])));
    assert!(peak_mib < DEFAULT_MIB_MAX, "{peak_mib} MiB");
}

fn start(options: &[&str]) -> Cluster {
    Cluster::start(&Plan::new(binary(), 1, options)).unwrap()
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
