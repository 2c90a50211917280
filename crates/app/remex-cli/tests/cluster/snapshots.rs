//! Snapshots for lagging followers, backups, and recovery after a lost majority.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use remex_testkit::cluster::{Cluster, Node};
use remex_testkit::shim::{Shim, SlowDisk};
use remex_testkit::wait;

use crate::cluster::{
    FILLER_KEYS, cluster_id, expect_success, get, put, run, run_on, small_plan, start, start_small,
    write_filler_keys,
};

/// Kills a node and writes more data than the logs of the other nodes keep.
fn kill_until_log_is_removed(cluster: &mut Cluster, node: usize) {
    cluster.node(node).kill().unwrap();
    let leader = cluster.wait_leader().unwrap();
    write_filler_keys(&cluster.nodes()[leader]);
}

#[test]
fn t24_r13_u17_lagging_follower_catches_up_from_snapshot() {
    let mut cluster = start_small(3);
    let lagging = (cluster.wait_leader().unwrap() + 1) % 3;
    kill_until_log_is_removed(&mut cluster, lagging);
    put(&cluster.nodes()[(lagging + 1) % 3], "color", "blue");
    cluster.node(lagging).start().unwrap();
    cluster.wait_ready().unwrap();
    let node = &cluster.nodes()[lagging];
    assert_eq!(get(node, "color"), "blue");
    assert_eq!(get(node, &format!("filler/{:04}", FILLER_KEYS - 1)).len(), 15_000);
    let installed = node.metric("remex_snapshots_installed_total", "").unwrap();
    assert!(installed.is_some_and(|number| number >= 1.0), "{installed:?}");
    let sent = |node: &Node| node.metric("remex_snapshots_sent_total", "").unwrap().unwrap_or(0.0);
    let sent: f64 = cluster.nodes().iter().map(sent).sum();
    assert!(sent >= 1.0, "no node counts a sent snapshot");

    // After the snapshot, the node can crash and catch up from the log.
    cluster.node(lagging).kill().unwrap();
    put(&cluster.nodes()[(lagging + 1) % 3], "color", "green");
    cluster.node(lagging).start().unwrap();
    cluster.wait_ready().unwrap();
    assert_eq!(get(&cluster.nodes()[lagging], "color"), "green");
}

/// The other two members are a majority only after one of them has sent the snapshot instead.
#[test]
#[ignore = "slow"]
fn lagging_follower_leaves_a_source_whose_disk_hangs() {
    let (shim, mut cluster) = (Shim::build(), Cluster::prepare(&small_plan(3)).unwrap());
    let nodes = cluster.nodes_mut().iter_mut();
    let disks: Vec<_> = nodes.map(|node| SlowDisk::attach(&shim, node, Duration::ZERO)).collect();
    cluster.nodes_mut().iter_mut().for_each(|node| node.start().unwrap());
    cluster.wait_ready().unwrap();
    let lagging = (cluster.wait_leader().unwrap() + 1) % 3;
    kill_until_log_is_removed(&mut cluster, lagging);
    let source = cluster.wait_leader().unwrap();
    disks[source].hang();
    cluster.node(lagging).start().unwrap();
    let logs = cluster.nodes()[lagging].logs();
    wait::until("the request for a snapshot", || {
        logs.stderr().unwrap().contains("fetching a snapshot")
    });
    let healthy = &cluster.nodes()[3 - lagging - source];
    wait::until("a put", || {
        let reply = healthy.client().request("PUT", "/v1/kv/color", &[], b"1");
        reply.is_ok_and(|reply| reply.status < 300)
    });
    disks[source].resume();
}

/// Returns the size of the partially received snapshot on the disk of a node.
fn received_bytes(node: &Node) -> Option<u64> {
    let entries = fs::read_dir(node.data_directory().join("snapshots")).ok()?;
    let is_part = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("incoming-"))
    };
    let part = entries.flatten().map(|entry| entry.path()).find(is_part)?;
    fs::metadata(part).ok().map(|metadata| metadata.len())
}

/// Pauses a node while it has received only a part of a snapshot. Returns false if the transfer was too fast; the node
/// then keeps running.
fn pause_during_transfer(cluster: &Cluster, receiver: usize) -> bool {
    let node = &cluster.nodes()[receiver];
    let revision = |node: &Node| node.metric("remex_revision", "").ok().flatten();
    let newest = revision(&cluster.nodes()[(receiver + 1) % 3]);
    wait::until("the transfer of a snapshot", || {
        for _ in 0..200 {
            node.pause().unwrap();
            if received_bytes(node).is_some_and(|bytes| bytes > 0) {
                return Ok(true);
            }
            node.resume().unwrap();
            thread::sleep(STEP);
        }
        // `/readyz` can succeed before the transfer has begun, so only the revision shows its end.
        if revision(node) >= newest { Ok(false) } else { Err(cluster.log_tails()) }
    })
}

/// Time that the receiver runs between two checks of the received size.
const STEP: Duration = Duration::from_millis(1);

/// Limit of the file size for the receiver of a snapshot, so that its process fails during the transfer. All other
/// files of the node are smaller.
const FILE_LIMIT_KIB: u32 = 4 * 1024;

#[test]
#[ignore = "slow"]
fn killed_receiver_resumes_its_snapshot_transfer() {
    assert!(interrupt_transfers(1) >= 1, "no transfer was interrupted");
}

#[test]
#[ignore = "slow"]
fn interrupted_snapshot_transfer_is_resumed() {
    let cuts = interrupt_transfers(4);
    assert!(cuts >= 3, "only {cuts} transfers were interrupted");
}

/// Tries to interrupt this many transfers, of which one must be resumed. Returns the number of interruptions.
fn interrupt_transfers(wanted: usize) -> usize {
    let mut cluster = start_small(3);
    let (mut cuts, mut resumed) = (0, 0);
    let lagging = (cluster.wait_leader().unwrap() + 1) % 3;
    for round in 0..8 {
        if cuts >= wanted && resumed > 0 {
            break;
        }
        kill_until_log_is_removed(&mut cluster, lagging);
        let sender = cluster.wait_leader().unwrap();
        let log_length = cluster.nodes()[lagging].logs().stderr().unwrap().len();
        // Two of three rounds kill the receiver. Every third round kills the sender.
        if round % 3 == 2 {
            cluster.node(lagging).start().unwrap();
            cuts += usize::from(pause_during_transfer(&cluster, lagging));
            cluster.node(sender).kill().unwrap();
            cluster.nodes()[lagging].resume().unwrap();
            cluster.node(sender).start().unwrap();
        } else {
            cluster.node(lagging).start_with_file_limit(FILE_LIMIT_KIB).unwrap();
            let logs = cluster.nodes()[lagging].logs();
            let has_failed = || logs.stderr().unwrap()[log_length..].contains("File too large");
            wait::until("a write beyond the limit", has_failed);
            cluster.node(lagging).kill().unwrap();
            cuts += usize::from(
                received_bytes(&cluster.nodes()[lagging]).is_some_and(|bytes| bytes > 0),
            );
            cluster.node(lagging).start().unwrap();
        }
        cluster.wait_ready().unwrap();
        let node = &cluster.nodes()[lagging];
        // The node can be ready before the transfer has begun.
        let is_read = || node.get("/v1/kv/filler/0000").is_ok_and(|reply| reply.status == 200);
        wait::until("caught-up node", is_read);
        assert_eq!(get(node, &format!("filler/{:04}", FILLER_KEYS - 1)).len(), 15_000);
        let log = node.logs().stderr().unwrap()[log_length..].to_owned();
        resumed += usize::from(log.contains("continuing an interrupted download"));
        put(node, "round", &round.to_string());
        for node in cluster.nodes() {
            assert_eq!(get(node, "round"), round.to_string());
        }
    }
    assert!(resumed > 0, "none of {cuts} interrupted transfers was resumed");
    cuts
}

/// The log must keep all entries after the snapshot, however many follow during the transfer. Otherwise the node would
/// need another snapshot, and would never catch up under steady writes.
#[test]
#[ignore = "slow"]
fn log_is_kept_during_slow_snapshot_transfer() {
    let mut cluster = start_small(3);
    let lagging = (cluster.wait_leader().unwrap() + 1) % 3;
    for _ in 0..8 {
        kill_until_log_is_removed(&mut cluster, lagging);
        let sender = cluster.wait_leader().unwrap();
        let metric = |cluster: &Cluster, name| cluster.nodes()[sender].metric(name, "").unwrap();
        let last_before = metric(&cluster, "remex_applied_index").unwrap();
        cluster.node(lagging).start().unwrap();
        let was_interrupted = pause_during_transfer(&cluster, lagging);
        if was_interrupted {
            // This is twice the log that is kept after a transfer. The puts are few and large, because the sender ends a
            // transfer that stalls for 30 s.
            let value = "v".repeat(60_000);
            for number in 0..280 {
                put(&cluster.nodes()[sender], &format!("later/{number:03}"), &value);
            }
            let first = metric(&cluster, "remex_log_first_index").unwrap();
            assert!(first <= last_before + 1.0, "the log starts at entry {first}");
            cluster.nodes()[lagging].resume().unwrap();
        }
        let is_read =
            |node: &Node| node.get("/v1/kv/filler/0000").is_ok_and(|reply| reply.status == 200);
        wait::until("caught-up node", || is_read(&cluster.nodes()[lagging]));
        if was_interrupted {
            return;
        }
    }
    panic!("no transfer was interrupted");
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

#[test]
fn restored_backup_starts_new_cluster_that_others_join() {
    let mut cluster = start(3);
    put(&cluster.nodes()[0], "color", "blue");
    put(&cluster.nodes()[0], "color", "green");
    let id = cluster_id(&cluster.nodes()[0]);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("backup");
    let log = expect_success(run_on(&cluster.nodes()[1], &["snapshot", "save", &text(&file)]));
    assert!(log.contains(&text(&file)), "{log}");
    let verified = expect_success(run(&["snapshot", "verify", &text(&file), "-o", "json"]));
    let verified: serde_json::Value = serde_json::from_str(&verified).unwrap();
    let revision = verified["revision"].as_f64().unwrap();
    // The backup does not contain this later write.
    put(&cluster.nodes()[0], "color", "red");

    // A backup with one changed bit is refused.
    let mut bytes = fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    let damaged = directory.path().join("damaged");
    fs::write(&damaged, bytes).unwrap();
    assert_eq!(run(&["snapshot", "verify", &text(&damaged)]).code, Some(8));
    for node in cluster.nodes_mut() {
        node.kill().unwrap();
    }
    let mut data_directory = cluster.nodes()[0].data_directory().to_owned();
    fs::remove_dir_all(&data_directory).unwrap();
    let restore = |file: &Path, into: &Path| {
        run(&["snapshot", "restore", &text(file), "--data-dir", &text(into), "--name", "n1"])
    };
    assert_eq!(restore(&damaged, &data_directory).code, Some(8));
    fs::remove_dir_all(&data_directory).ok();
    let new_id = expect_success(restore(&file, &data_directory)).trim().to_owned();
    assert_ne!(new_id, id);
    // `remex snapshot restore` refuses a data directory that is not empty.
    assert_eq!(restore(&file, &data_directory).code, Some(9));

    cluster.node(0).set_flags(&[]);
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
    assert_eq!(cluster_id(&cluster.nodes()[0]), new_id);
    assert_eq!(get(&cluster.nodes()[0], "color"), "green");
    let now = cluster.nodes()[0].metric("remex_revision", "").unwrap();
    assert!(now > Some(revision + 1.0), "the restored cluster uses a revision again: {now:?}");
    // A node of the old cluster can join after its data is deleted.
    data_directory = cluster.nodes()[1].data_directory().to_owned();
    fs::remove_dir_all(&data_directory).unwrap();
    let address = cluster.nodes()[0].peer_address().to_string();
    cluster.node(1).set_flags(&["--join".to_owned(), address]);
    cluster.node(1).start().unwrap();
    cluster.wait_voters(0, &["n1", "n2"]);
    cluster.wait_ready().unwrap();
    assert_eq!(get(&cluster.nodes()[1], "color"), "green");
}

#[test]
#[ignore = "slow"]
fn recovered_survivor_starts_new_cluster_that_others_join() {
    let mut cluster = Cluster::start(&small_plan(3)).unwrap();
    let id = cluster_id(&cluster.nodes()[0]);
    write_filler_keys(&cluster.nodes()[0]);
    put(&cluster.nodes()[2], "color", "blue");
    assert_eq!(get(&cluster.nodes()[0], "color"), "blue");
    let data = text(cluster.nodes()[0].data_directory());
    let recover = ["cluster", "recover", "--data-dir", &data];
    // `remex cluster recover` refuses a running node.
    assert_eq!(run(&[&recover[..], &["--yes"]].concat()).code, Some(9));
    for node in cluster.nodes_mut() {
        node.kill().unwrap();
    }
    for lost in [1, 2] {
        fs::remove_dir_all(cluster.nodes()[lost].data_directory()).unwrap();
    }
    let without_yes = run(&recover);
    assert_eq!(without_yes.code, Some(9), "{without_yes:?}");
    assert!(
        without_yes.stderr.contains("LOST") && without_yes.stderr.contains("n2, n3"),
        "{without_yes:?}"
    );
    cluster.node(0).start().unwrap();
    cluster.node(0).wait_reply("/readyz", |reply| reply.status == 503).unwrap();
    cluster.node(0).kill().unwrap();

    let new_id = expect_success(run(&[&recover[..], &["--yes"]].concat())).trim().to_owned();
    assert_ne!(new_id, id);
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
    assert_eq!(cluster_id(&cluster.nodes()[0]), new_id);
    assert_eq!(get(&cluster.nodes()[0], "color"), "blue");
    assert_eq!(get(&cluster.nodes()[0], &format!("filler/{:04}", FILLER_KEYS - 1)).len(), 15_000);
    put(&cluster.nodes()[0], "color", "green");
    // The other two nodes lost their data. They join the new cluster with the same options as before.
    for lost in [1, 2] {
        cluster.node(lost).start().unwrap();
    }
    wait::until("ready second node", || {
        cluster.nodes()[1].get("/readyz").is_ok_and(|reply| reply.status == 200)
    });
    cluster.wait_voters(0, &["n1", "n2", "n3"]);
    cluster.wait_ready().unwrap();
    assert_eq!(get(&cluster.nodes()[2], "color"), "green");
}

#[test]
fn converted_snapshot_restores_the_same_rows() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for length in [1, 63, 64, 128, 15_000] {
        let value = "v".repeat(length);
        put(node, "changed", &value);
        expect_success(run_on(node, &["put", &format!("leased/{length}"), &value, "--ttl", "1h"]));
    }
    let [plain, both, again, only] = ["plain", "both", "again", "only"]
        .map(|name| cluster.directory().join(name).display().to_string());
    expect_success(run_on(node, &["snapshot", "save", &plain]));
    expect_success(run(&["snapshot", "convert", &plain, "--to", "etcd", &both]));
    expect_success(run(&["snapshot", "convert", &both, "--to", "etcd", &again]));
    let restore = |file: &str| {
        let folder = tempfile::tempdir().unwrap();
        remex::offline::test_restore(Path::new(file), folder.path(), None).unwrap()
    };
    assert_eq!([restore(&both), restore(&again)], [restore(&plain), restore(&plain)]);

    expect_success(run(&["snapshot", "convert", &both, "--to", "etcd", &only, "--etcd-only"]));
    let refused = run(&["snapshot", "verify", &only]);
    assert!(refused.stderr.contains(" import --from etcd-snapshot "), "{refused:?}");

    let (mut damaged, earlier) = (fs::read(&both).unwrap(), fs::read(&only).unwrap());
    let value = damaged.windows(1_000).rposition(|it| it == [b'v'; 1_000]).unwrap();
    damaged[value] = b'w';
    fs::write(&both, damaged).unwrap();
    assert_eq!(run(&["snapshot", "verify", &both]).code, Some(8));
    assert_eq!(run(&["snapshot", "convert", &both, "--to", "etcd", &only]).code, Some(8));
    assert!(fs::read(&only).unwrap() == earlier, "a failed conversion has replaced the file");
}
