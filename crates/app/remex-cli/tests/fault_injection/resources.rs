//! Another program takes the bytes or the inodes of a disk, or the process reaches a limit.

use std::fs::{self, File};
use std::path::PathBuf;

use remex_testkit::cluster::{Cluster, Node, Plan, TEST_TIMEOUT, wait_for_log_line};
use remex_testkit::http::Reply;
use remex_testkit::wait;
use rustix::fs::{FallocateFlags, fallocate, statvfs};

use crate::cluster::doctor::{Doctor, run_fix};
use crate::cluster::enable_value_files;
use crate::fault_injection::disks::{Kind, Mount};
use crate::fault_injection::settings::binary;
use crate::fault_injection::writer::{BYTES_HEADERS, client};

fn start_on(mebibytes: u64) -> (Mount, Cluster) {
    let mut cluster =
        Cluster::prepare(&Plan::new(binary(), 1, &["--segment-bytes=8MiB", "--log-keep-bytes=0"]))
            .unwrap();
    let data = cluster.nodes()[0].data_directory().to_owned();
    let mount = Mount::make(Kind::Tmpfs, mebibytes, &data, cluster.directory());
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
    (mount, cluster)
}

fn put(node: &Node, key: &str, value: &[u8]) -> Reply {
    client(node.address()).request("PUT", &format!("/v1/kv/{key}"), BYTES_HEADERS, value).unwrap()
}

/// Creates a file that leaves this much of the disk, and waits until the node has noticed it.
fn leave_free(node: &mut Node, mebibytes: u64) -> PathBuf {
    let path = node.data_directory().join(format!("leaves-{mebibytes}"));
    let disk = statvfs(node.data_directory()).unwrap();
    let bytes = disk.f_bavail * disk.f_frsize - (mebibytes << 20);
    fallocate(File::create(&path).unwrap(), FallocateFlags::empty(), 0, bytes).unwrap();
    let free_bytes = |reply: &Reply| reply.json().unwrap()["disk"]["free_bytes"].as_u64().unwrap();
    node.wait_reply("/v1/status", |reply| free_bytes(reply) < (mebibytes << 20) + bytes / 2)
        .unwrap();
    path
}

/// Afterward, all changes are in the engine.
fn restart(node: &mut Node) {
    node.terminate().unwrap();
    node.wait_exit(TEST_TIMEOUT).unwrap();
    node.start().unwrap();
    node.wait_ready().unwrap();
}

/// Writes 100 values of 500 kB to one key.
fn put_large(node: &Node, fill: fn(&mut [u8])) {
    let mut value = vec![0; 500_000];
    for _ in 0..100 {
        fill(&mut value);
        assert!(put(node, "a", &value).status < 300);
    }
}

#[test]
#[ignore = "needs root to mount a file system"]
fn history_that_takes_no_space_survives_a_full_disk() {
    let (_mount, mut cluster) = start_on(512);
    let node = cluster.node(0);
    put_large(node, |value| value.fill(1));
    restart(node);
    let first = leave_free(node, 100);
    assert!(put(node, "a", b"v").status < 300, "a small store has a small reserve");
    let second = leave_free(node, 2);
    assert_eq!(put(node, "a", b"v").status, 507);
    [first, second].iter().try_for_each(fs::remove_file).unwrap();

    let file = node.data_directory().join("incidents");
    wait::until("the saved incident", || fs::read(&file).ok());
    restart(node);
    assert_eq!(node.get("/v1/kv/a?rev=2").unwrap().status, 200);
    let doctor = Doctor::of(node);
    run_fix(&doctor.find("writes_refused"), &cluster);
    doctor.wait(&[]);
}

#[test]
#[ignore = "needs root to mount a file system"]
fn only_the_oldest_history_yields_to_another_program() {
    let (_mount, mut cluster) = start_on(512);
    let node = cluster.node(0);
    enable_value_files(node);
    put_large(node, fastrand::fill);
    restart(node);
    let file = leave_free(node, 70);
    wait_for_log_line(&[node], &["drops its oldest history"]);
    node.wait_reply("/v1/status", |reply| reply.json().unwrap()["disk"]["full"] == false).unwrap();
    fs::remove_file(file).unwrap();
    Doctor::of(node).find("history_dropped");
    assert_eq!(node.get("/v1/kv/a?rev=2").unwrap().status, 410);
    assert_eq!(node.get("/v1/kv/a?rev=90").unwrap().status, 200);
}

#[test]
#[ignore = "needs root to mount a file system"]
fn missing_inodes_are_named() {
    let (mount, cluster) = start_on(256);
    let node = &cluster.nodes()[0];
    let disk = statvfs(node.data_directory()).unwrap();
    mount.set_options(&format!("nr_inodes={}", disk.f_files - disk.f_ffree + 8));
    let refused =
        wait::until("a refusal", || Some(put(node, "a", b"v")).filter(|it| it.status == 507));
    assert!(refused.text().contains("inodes"), "{}", refused.text());
    assert!(Doctor::of(node).find("disk_full").detail.contains("inodes"));
    mount.set_options("nr_inodes=1000");
    assert!(Doctor::of(node).find("writes_refused").detail.contains("inodes"));
    assert!(put(node, "a", b"v").status < 300);
}

#[test]
fn file_size_limit_is_named() {
    let mut cluster = Cluster::prepare(&Plan::new(binary(), 1, &[])).unwrap();
    let node = cluster.node(0);
    node.start_with_file_limit(100).unwrap();
    assert_eq!(node.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(1));
    assert!(node.logs().tail().contains("file size limit"), "{}", node.logs().tail());
}
