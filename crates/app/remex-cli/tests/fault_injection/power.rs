//! Simulates power failures by shutting down the file system of a running node. This interrupts system calls and
//! discards data that is only in the page cache.
//!
//! A copy of the disk image cannot simulate a power failure. Copying takes longer than a sync, so the copy would mix
//! several states of the disk.

use std::thread;
use std::time::{Duration, Instant};

use remex_testkit::cluster::TEST_TIMEOUT;

use crate::fault_injection::disks::{Kind, Mount};
use crate::fault_injection::run::{Context, load, prepare, restart_and_verify, writers};
use crate::fault_injection::settings::{number, print};

/// Default number of simulated power failures. The option `--power-cuts` of `cargo xtask crash` changes it.
const DEFAULT_CUTS: usize = 4;

/// Size of the file system. On a smaller one, the node would drop the history that the test reads.
const DISK_MIB: u64 = 1024;

#[test]
#[ignore = "needs root, mkfs.ext4 and perl"]
fn r12_acknowledged_writes_survive_power_failure() {
    let cuts = number("REMEX_RIG_CUTS", DEFAULT_CUTS);
    let mut cluster = prepare(1);
    let data = cluster.nodes()[0].data_directory().to_owned();
    let mut mount = Mount::make(Kind::Ext4, DISK_MIB, &data, cluster.directory());
    let (start_time, mut random) = (Instant::now(), fastrand::Rng::with_seed(7));
    let mut writers = writers();
    cluster.node(0).start().unwrap();
    cluster.node(0).wait_ready().unwrap();
    for cut in 1..=cuts {
        let context = Context(format!("power failure {cut} of {cuts}"));
        let node = cluster.node(0);
        let pause = Duration::from_millis(random.u64(20..600));
        thread::scope(|scope| {
            scope.spawn(|| {
                thread::sleep(pause);
                // The load only ends with the node.
                mount.shut_down().inspect_err(|_| node.kill_process().unwrap()).unwrap();
            });
            load(node, &mut writers, usize::MAX);
        });
        // The next write of the node fails, and the node exits.
        let status = node.wait_exit(TEST_TIMEOUT).unwrap();
        assert_eq!(status.code(), Some(1), "{}", node.logs().tail());
        mount = mount.remount();
        restart_and_verify(node, &mut writers);
        drop(context);
    }
    let changes: usize =
        writers.iter().map(crate::fault_injection::writer::Writer::acknowledged).sum();
    print(&format!(
        "{cuts} power failures, {changes} acknowledged changes, in {:.0?}",
        start_time.elapsed()
    ));
    drop(cluster);
    drop(mount);
}
