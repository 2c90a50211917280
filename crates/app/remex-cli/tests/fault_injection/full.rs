//! Nodes with a full disk. They must refuse puts with status 507 and still serve reads and deletes. Puts must succeed again
//! when space is free.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use remex_testkit::cluster::{Cluster, Node, Plan, TEST_TIMEOUT, wait_for_log_line};
use remex_testkit::http::HttpClient;
use remex_testkit::wait::{self, Deadline};

use crate::cluster::enable_value_files;
use crate::fault_injection::disks::{Kind, Mount};
use crate::fault_injection::run::{self, Context, verify_present};
use crate::fault_injection::settings::{binary, print};
use crate::fault_injection::writer::{BYTES_HEADERS, WriteResult, Writer, client};

const DISK_MIB: u64 = 48;
/// Size of a file that takes disk space until the test deletes it.
const BALLAST_MIB: u64 = 12;

const VALUE_BYTES: usize = 16_000;

/// Limit for a loop of puts. The disk is full before this number is reached.
const PUTS_MAX: usize = 100_000;

/// Number of deletes that must succeed while the disk is full.
const DELETES: usize = 300;

/// After a minute, a node flushes in any case. Freed space must not depend on that.
const FREEING_TIME_MAX: Duration = Duration::from_secs(45);

/// A large file that takes disk space until it is removed.
struct Ballast(PathBuf);

impl Ballast {
    /// Creates a large file in `set-aside`, the only directory in which a node accepts files of other programs.
    fn create(data: &Path) -> Self {
        let folder = data.join("set-aside");
        fs::create_dir_all(&folder).unwrap();
        let path = folder.join("ballast");
        let mut file = File::create(&path).unwrap();
        for _ in 0..BALLAST_MIB {
            file.write_all(&[1; 1 << 20]).unwrap();
        }
        file.sync_all().unwrap();
        Self(path)
    }

    fn remove(self) {
        fs::remove_file(self.0).unwrap();
    }
}

fn prepare(nodes: usize) -> Cluster {
    Cluster::prepare(&Plan::new(binary(), nodes, &[])).unwrap()
}

/// Puts new keys until the disk is full. Returns the number of successful puts.
fn fill(node: &Node, writer: &mut Writer) -> usize {
    fill_keys(node, writer, |number| number)
}

/// Puts new keys until the disk is full. `key` returns the number of the key for each put.
///
/// A node measures free space only from time to time. So it can refuse a put although its disk is not reported as full.
/// It also frees space by itself, so the report can end at any time.
fn fill_keys(node: &Node, writer: &mut Writer, key: impl Fn(usize) -> usize) -> usize {
    let mut http = client(node.address());
    let mut puts = 0;
    wait::until("a full disk", || {
        while try_put(node, writer, &mut http, key(puts)) {
            puts += 1;
            assert!(puts < PUTS_MAX, "the disk is not full after {PUTS_MAX} puts");
        }
        (is_full(node) && is_full_in_metrics(node)).then_some(puts)
    })
}

/// Returns whether a put succeeds. The node may only refuse it with status 507.
fn try_put(node: &Node, writer: &mut Writer, http: &mut HttpClient, key: usize) -> bool {
    match writer.put(http, key, VALUE_BYTES) {
        WriteResult::Acknowledged => true,
        WriteResult::Refused(507) => false,
        other => panic!("put {key}: {other:?}\n{}", node.logs().tail()),
    }
}

fn is_full(node: &Node) -> bool {
    node.get("/v1/status").unwrap().json().unwrap()["disk"]["full"] == true
}

fn is_full_in_metrics(node: &Node) -> bool {
    node.get("/metrics").unwrap().text().contains("\nremex_disk_full 1\n")
}

/// Repeats a put until it succeeds. Returns the elapsed time. The node may only refuse puts with status 507.
fn wait_for_space(node: &Node, writer: &mut Writer) -> Duration {
    let (start_time, mut http) = (Instant::now(), client(node.address()));
    let put = || Ok(try_put(node, writer, &mut http, 0));
    Deadline::after(FREEING_TIME_MAX).until("free space", put).unwrap();
    start_time.elapsed()
}

fn delete(node: &Node, writer: &mut Writer, deletes: usize) {
    let mut http = client(node.address());
    for number in 0..deletes {
        let step = writer.delete_first(&mut http).expect("the writer has more keys than deletes");
        assert_eq!(step, WriteResult::Acknowledged, "delete {number}\n{}", node.logs().tail());
    }
}

/// Opens a session and deletes a key in it, like the command line.
fn delete_in_session(node: &Node) {
    let mut http = client(node.address());
    let opened = http.request("POST", "/v1/sessions", &[], b"").unwrap();
    assert_eq!(opened.status, 201, "{}", opened.text());
    let key = format!("session={}; request=1", opened.json().unwrap()["id"].as_str().unwrap());
    let deleted = http.request("DELETE", "/v1/kv/a", &[("Idempotency-Key", &key)], b"").unwrap();
    assert_eq!(deleted.status, 200, "{}", deleted.text());
}

#[test]
#[ignore = "needs root to mount a file system"]
fn full_tmpfs_refuses_only_puts_until_space_is_free() {
    fill_disk_of_one_node(Kind::Tmpfs, DISK_MIB);
}

#[test]
#[ignore = "needs root to mount a file system"]
fn full_ext4_refuses_only_puts_until_space_is_free() {
    // The journal and the tables of ext4 need space too.
    fill_disk_of_one_node(Kind::Ext4, DISK_MIB + 16);
}

fn fill_disk_of_one_node(kind: Kind, disk_mib: u64) {
    let mut cluster = prepare(1);
    let data = cluster.nodes()[0].data_directory().to_owned();
    let mount = Mount::make(kind, disk_mib, &data, cluster.directory());
    let context = Context(format!("one node on a full {kind:?}"));
    let ballast = Ballast::create(&data);
    let node = cluster.node(0);
    node.start().unwrap();
    node.wait_ready().unwrap();
    let mut writers = [Writer::new(0)];
    let successful_puts = fill(node, &mut writers[0]);
    verify_present(node, &mut writers);
    delete(node, &mut writers[0], DELETES);
    delete_in_session(node);

    node.kill().unwrap();
    node.start().unwrap();
    node.wait_ready().unwrap();
    verify_present(node, &mut writers);
    delete(node, &mut writers[0], 20);

    fill(node, &mut writers[0]);
    ballast.remove();
    let waited = wait_for_space(node, &mut writers[0]);
    node.wait_reply("/v1/status", |reply| reply.json().is_ok_and(|it| it["disk"]["full"] == false))
        .unwrap();
    node.wait_reply("/metrics", |reply| reply.text().contains("\nremex_disk_full 0\n")).unwrap();
    verify_present(node, &mut writers);
    let more = fill(node, &mut writers[0]);
    verify_present(node, &mut writers);
    // A full disk does not prevent a graceful stop.
    node.terminate().unwrap();
    assert!(node.wait_exit(TEST_TIMEOUT).unwrap().success(), "{}", node.logs().tail());
    node.start().unwrap();
    node.wait_ready().unwrap();
    verify_present(node, &mut writers);
    print(&format!(
        "{kind:?} of {disk_mib} MiB: full after {successful_puts} puts of {VALUE_BYTES} bytes; {waited:.1?} \
             after {BALLAST_MIB} MiB were given back puts went on, {more} more"
    ));
    drop(cluster);
    drop(mount);
    drop(context);
}

#[test]
#[ignore = "needs root to mount a file system"]
fn deletes_on_full_disk_free_space_for_puts() {
    delete_on_full_disk("in order", 1, |_| {});
}

#[test]
#[ignore = "needs root to mount a file system"]
fn scattered_deletes_on_full_disk_free_space_for_puts() {
    delete_on_full_disk("scattered", 7_919, |_| {});
}

#[test]
#[ignore = "needs root to mount a file system"]
fn deletes_on_full_disk_free_space_in_value_files() {
    delete_on_full_disk("scattered over value files", 7_919, enable_value_files);
}

/// Starts the first node on a disk of 128 MiB, of which another file takes a part.
fn start_beside_ballast(cluster: &mut Cluster, ballast_mib: usize) -> Mount {
    let data = cluster.nodes()[0].data_directory().to_owned();
    let mount = Mount::make(Kind::Tmpfs, 128, &data, cluster.directory());
    fs::create_dir(data.join("set-aside")).unwrap();
    fs::write(data.join("set-aside/ballast"), vec![1; ballast_mib << 20]).unwrap();
    let node = cluster.node(0);
    node.start().unwrap();
    node.wait_ready().unwrap();
    mount
}

/// Other files leave less space than the history may take.
#[test]
#[ignore = "needs root to mount a file system"]
fn history_yields_before_the_disk_refuses_a_put() {
    let mut cluster = prepare(1);
    let mount = start_beside_ballast(&mut cluster, 70);
    let node = cluster.node(0);
    let (mut http, mut value) = (client(node.address()), vec![0; 100_000]);
    for number in 0..400 {
        fastrand::fill(&mut value);
        let reply =
            http.request("PUT", &format!("/v1/kv/k{}", number % 5), BYTES_HEADERS, &value).unwrap();
        assert!(reply.status < 300, "put {number}: {}\n{}", reply.text(), node.logs().tail());
    }
    assert_eq!(node.get("/v1/kv/k0?rev=2").unwrap().status, 410);
    wait_for_log_line(&[node], &["WARN", "history"]);
    drop(cluster);
    drop(mount);
}

#[test]
#[ignore = "needs root to mount a file system"]
fn history_yields_to_the_snapshot_for_a_new_member() {
    let mut cluster = prepare(1);
    let mount = start_beside_ballast(&mut cluster, 62);
    let node = cluster.node(0);
    let (mut http, mut value) = (client(node.address()), vec![0; 100_000]);
    for _ in 0..130 {
        fastrand::fill(&mut value);
        assert!(http.request("PUT", "/v1/kv/key", BYTES_HEADERS, &value).unwrap().status < 300);
    }
    let address = node.peer_address().to_string();
    let added = cluster.add(&["--join", &address]).unwrap();
    cluster.node(added).start().unwrap();
    cluster.wait_ready().unwrap();
    assert_eq!(cluster.nodes()[1].get("/v1/kv/key?rev=2").unwrap().status, 410);
    drop(cluster);
    drop(mount);
}

/// The error about a full disk advises to delete keys. So deletes must free disk space, although a node keeps old
/// revisions for some time. The test then writes the same keys again.
fn delete_on_full_disk(order: &str, factor: usize, configure: fn(&Node)) {
    let key = |number| number * factor % 100_003;
    let mut cluster = prepare(1);
    let data = cluster.nodes()[0].data_directory().to_owned();
    let mount = Mount::make(Kind::Tmpfs, DISK_MIB, &data, cluster.directory());
    let context = Context(format!("one node on a full disk, keys {order} are deleted"));
    let node = cluster.node(0);
    node.start().unwrap();
    node.wait_ready().unwrap();
    configure(node);
    let mut writers = [Writer::new(0)];
    for round in 1..=2 {
        let successful_puts = fill_keys(node, &mut writers[0], key);
        let deletes = writers[0].key_count() / 2;
        delete(node, &mut writers[0], deletes);
        let waited = wait_for_space(node, &mut writers[0]);
        verify_present(node, &mut writers);
        print(&format!(
            "keys {order}, round {round}: {successful_puts} puts, {deletes} deletes, {waited:.1?} until \
                 puts went on"
        ));
    }
    drop(cluster);
    drop(mount);
    drop(context);
}

/// A snapshot needs as much disk space as the data. If this space is not free, the node refuses to create a snapshot, and
/// still accepts puts.
#[test]
#[ignore = "needs root to mount a file system"]
fn snapshot_does_not_fill_disk() {
    // On a smaller disk, the log takes so much of the used half that the snapshot would fit.
    let disk_mib = 2 * DISK_MIB;
    let mut cluster = prepare(1);
    let data = cluster.nodes()[0].data_directory().to_owned();
    let mount = Mount::make(Kind::Tmpfs, disk_mib, &data, cluster.directory());
    let node = cluster.node(0);
    node.start().unwrap();
    node.wait_ready().unwrap();
    let is_measured = |reply: &remex_testkit::http::Reply| {
        reply.json().is_ok_and(|status| status["disk"]["free_bytes"] != 0)
    };
    node.wait_reply("/v1/status", is_measured).unwrap();
    let (mut writer, mut http) = (Writer::new(0), client(node.address()));
    let mut number = 0;
    while free_mib(node) > disk_mib / 2 {
        for _ in 0..BETWEEN_CHECKS {
            assert_eq!(writer.put(&mut http, number, VALUE_BYTES), WriteResult::Acknowledged);
            number += 1;
        }
    }
    let reply = http.get("/v1/snapshot").unwrap();
    assert_eq!(reply.status, 507, "{} bytes", reply.body.len());
    for _ in 0..BETWEEN_CHECKS {
        assert_eq!(writer.put(&mut http, number, VALUE_BYTES), WriteResult::Acknowledged);
        number += 1;
    }
    assert!(!is_full(node));
    drop(cluster);
    drop(mount);
}

/// A lagging follower has no disk space for its snapshot. The follower keeps its old data and is not ready, until space is
/// free.
#[test]
#[ignore = "needs root to mount a file system"]
fn follower_without_space_for_snapshot_keeps_its_data() {
    let mut cluster = run::prepare(3);
    let data = cluster.nodes()[0].data_directory().to_owned();
    let mount = Mount::make(Kind::Tmpfs, BALLAST_MIB + 10, &data, cluster.directory());
    for node in cluster.nodes_mut() {
        node.start().unwrap();
    }
    cluster.wait_ready().unwrap();
    transfer_leadership(&cluster, 1);
    let mut writers = [Writer::new(0)];
    put_keys(&cluster.nodes()[0], &mut writers[0], 0..FULL_PUTS);
    cluster.node(0).kill().unwrap();
    let ballast = Ballast::create(&data);
    // The snapshot and the new engine need about 8 MiB each.
    put_keys(&cluster.nodes()[1], &mut writers[0], 0..500);

    let follower = cluster.node(0);
    follower.start().unwrap();
    wait_for_log_line(&[follower], &["no disk space to install a snapshot"]);
    assert_eq!(follower.get("/readyz/applied").unwrap().status, 503);
    assert_eq!(follower.get("/v1/kv/w0/k000000?consistency=stale").unwrap().status, 200);
    for node in cluster.nodes_mut() {
        let has_cause = |reply: &remex_testkit::http::Reply| {
            let view = reply.json().unwrap();
            view["quorum"]["margin"] == 0 && view["problems"][0]["code"] == "no_space_for_snapshot"
        };
        node.wait_reply("/v1/cluster", has_cause).unwrap();
    }
    let mut http = client(cluster.nodes()[1].address());
    let refused = http.request("DELETE", "/v1/cluster/members/n3", &[], b"").unwrap().text();
    assert!(refused.contains("would_lose_quorum") && refused.contains("space on n1"), "{refused}");
    put_keys(&cluster.nodes()[1], &mut writers[0], 500..501);

    ballast.remove();
    cluster.node(0).wait_reply("/v1/kv/w0/k000500", |reply| reply.status == 200).unwrap();
    cluster.wait_ready().unwrap();
    verify_present(&cluster.nodes()[0], &mut writers);
    drop(cluster);
    drop(mount);
}

#[test]
#[ignore = "needs root to mount a file system"]
fn follower_fetches_from_another_member_if_leader_has_no_space_for_snapshot() {
    let mut cluster = run::prepare(3);
    let snapshots = cluster.directory().join("small");
    let mount = Mount::make(Kind::Tmpfs, 4, &snapshots, cluster.directory());
    let mut flags = cluster.nodes()[0].flags().to_vec();
    flags.push(format!("--snapshot-dir={}", snapshots.display()));
    cluster.node(0).set_flags(&flags);
    for node in cluster.nodes_mut() {
        node.start().unwrap();
    }
    cluster.wait_ready().unwrap();
    transfer_leadership(&cluster, 0);
    cluster.node(2).kill().unwrap();
    let mut writers = [Writer::new(0)];
    put_keys(&cluster.nodes()[0], &mut writers[0], 0..500);
    let follower = cluster.node(2);
    follower.start().unwrap();
    follower.wait_reply("/v1/kv/w0/k000499", |reply| reply.status == 200).unwrap();
    verify_present(follower, &mut writers);
    wait_for_log_line(&[follower], &["the disk has no space for a snapshot"]);
    drop(cluster);
    drop(mount);
}

fn free_mib(node: &Node) -> u64 {
    let status = node.get("/v1/status").unwrap().json().unwrap();
    status["disk"]["free_bytes"].as_u64().unwrap() >> 20
}

/// Number of puts between two checks of the disk.
const BETWEEN_CHECKS: usize = 20;

fn transfer_leadership(cluster: &Cluster, node: usize) {
    let body = format!(r#"{{"to":"{}"}}"#, cluster.nodes()[node].name());
    let mut http = client(cluster.nodes()[node].address());
    let reply = http.request("POST", "/v1/cluster/leader/transfer", &[], body.as_bytes()).unwrap();
    assert!(reply.status == 200, "{}", reply.text());
}

/// Puts new keys through a node until its disk is reported as full, and another node leads. Returns the number of puts.
///
/// A leader checks its disk once a second. It stays the leader if it has freed some space by then.
fn fill_until_reported(node: &Node, writer: &mut Writer) -> usize {
    let leads = || node.get("/v1/status").unwrap().json().unwrap()["role"] == "leader";
    let mut puts = 0;
    while !is_full(node) || leads() {
        assert!(puts < PUTS_MAX, "the disk is not full after {PUTS_MAX} puts");
        put_keys(node, writer, puts..puts + BETWEEN_CHECKS);
        puts += BETWEEN_CHECKS;
    }
    puts
}

/// Puts keys through a node. Repeats a put that is refused because the leader's disk is full.
fn put_keys(node: &Node, writer: &mut Writer, numbers: std::ops::Range<usize>) {
    let (mut http, mut numbers) = (client(node.address()), numbers.peekable());
    let put_rest = || {
        while numbers.next_if(|&number| try_put(node, writer, &mut http, number)).is_some() {}
        Ok(numbers.peek().is_none())
    };
    Deadline::after(TEST_TIMEOUT).until("a leader with free space", put_rest).unwrap();
}

#[test]
#[ignore = "needs root to mount a file system"]
fn full_disk_of_leader_does_not_stop_puts() {
    fill_one_disk_of_three(true);
}

#[test]
#[ignore = "needs root to mount a file system"]
fn full_disk_of_follower_does_not_stop_puts() {
    fill_one_disk_of_three(false);
}

/// The other two nodes have free disk space, so one of them leads. The full node forwards puts to it.
fn fill_one_disk_of_three(leader_is_full: bool) {
    let mut cluster = prepare(3);
    let data = cluster.nodes()[0].data_directory().to_owned();
    let mount = Mount::make(Kind::Tmpfs, DISK_MIB, &data, cluster.directory());
    let context = Context(format!("three nodes, the leader's disk is full: {leader_is_full}"));
    let ballast = Ballast::create(&data);
    for node in cluster.nodes_mut() {
        node.start().unwrap();
    }
    cluster.wait_ready().unwrap();
    transfer_leadership(&cluster, usize::from(!leader_is_full));
    let mut writers = [Writer::new(0)];
    let first_puts = fill_until_reported(&cluster.nodes()[0], &mut writers[0]);
    let mut next = first_puts;
    for node in [0, 1, 2, 0] {
        put_keys(&cluster.nodes()[node], &mut writers[0], next..next + FULL_PUTS);
        next += FULL_PUTS;
    }
    assert_ne!(cluster.wait_leader().unwrap(), 0, "the node with the full disk leads");
    cluster.node(0).wait_ready().unwrap();
    delete(&cluster.nodes()[1], &mut writers[0], DELETES);
    verify_present(&cluster.nodes()[1], &mut writers);

    // At some time, the full node refuses puts. The other nodes fill its disk completely.
    let more_puts = fill(cluster.node(0), &mut writers[0]);
    put_keys(&cluster.nodes()[1], &mut writers[0], 0..LAST_PUTS);
    cluster.node(0).kill().unwrap();
    delete(&cluster.nodes()[1], &mut writers[0], 20);
    cluster.node(0).start().unwrap();
    put_keys(&cluster.nodes()[1], &mut writers[0], 0..FULL_PUTS);
    ballast.remove();
    let waited = wait_for_space(&cluster.nodes()[0], &mut writers[0]);
    cluster.wait_ready().unwrap();
    for node in cluster.nodes() {
        verify_present(node, &mut writers);
    }
    print(&format!(
        "three nodes, one with {DISK_MIB} MiB, leader {leader_is_full}: full after {first_puts} puts, \
             {more_puts} more through the full node, {waited:.1?} until it accepted puts again"
    ));
    drop(cluster);
    drop(mount);
    drop(context);
}

/// Number of puts through each node while one node has a full disk.
const FULL_PUTS: usize = 40;

/// Number of puts that fill the rest of a full disk.
const LAST_PUTS: usize = 500;
