//! `remex doctor` on a small disk.

use std::fs;

use remex_testkit::cluster::{Cluster, Plan};
use remex_testkit::wait;

use crate::cluster::doctor::{Doctor, run_fix};
use crate::fault_injection::disks::{Kind, Mount};
use crate::fault_injection::settings::binary;

#[test]
#[ignore = "needs root to mount a file system"]
fn small_disk_fills_up_and_shortens_the_history() {
    let plan = Plan::new(binary(), 1, &[]);
    let mut cluster = Cluster::prepare(&plan).unwrap();
    let data = cluster.nodes()[0].data_directory().to_owned();
    let _mount = Mount::make(Kind::Tmpfs, 64, &data, cluster.directory());
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
    let doctor = Doctor::of(&cluster.nodes()[0]);
    doctor.wait(&[]);

    // The reserve is 16 MiB.
    fs::create_dir(data.join("set-aside")).unwrap();
    let fill = |name: &str, free_mib: u64| {
        let disk = rustix::fs::statvfs(&data).unwrap();
        let bytes = usize::try_from(disk.f_bavail * disk.f_frsize - (free_mib << 20)).unwrap();
        fs::write(data.join("set-aside").join(name), vec![1; bytes]).unwrap();
    };
    fill("first", 22);
    assert_eq!(doctor.find("disk_nearly_full").severity, "warning");
    fill("second", 10);
    let full = doctor.find("disk_full");
    // The finding follows the measurement at once, but the metric only at the next tick.
    let refusing = || cluster.nodes()[0].metric("remex_refusing", "disk_full").unwrap();
    wait::until("refusal of puts", || refusing() == Some(1.0));
    run_fix(&full, &cluster);
    doctor.wait(&[]);

    let mut client = cluster.nodes()[0].client();
    for _ in 0..40 {
        assert!(client.request("PUT", "/v1/kv/a", &[], &[b'v'; 256 << 10]).unwrap().status < 300);
    }
    let short = doctor.find("history_short");
    assert!(short.detail.contains("only 8.0 MiB of the disk of n1"), "{short:?}");
    run_fix(&short, &cluster);
    doctor.wait(&[]);
    cluster.node(0).kill().unwrap();
}
