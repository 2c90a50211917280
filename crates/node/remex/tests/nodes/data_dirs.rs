//! Nodes whose log, engine and snapshots are on separate disks.

#![expect(clippy::disallowed_methods, reason = "tests can access all files that they examine")]

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use remex::{Config, OpenError, offline};
use remex_model::{MetricValue, NodeId};
use remex_testkit::embedded::Cluster;
use tempfile::TempDir;

use super::repair::{copy, rot, until_equal};
use super::{leader_and_follower, put, wait_for_leader, write_much};

const TRIO: [&str; 3] = ["n1", "n2", "n3"];

/// Two directories on different file systems, if the machine has `/dev/shm`. Files cannot be renamed from one
/// to the other.
struct Disks {
    fast: TempDir,
    big: TempDir,
}

impl Disks {
    fn new() -> Self {
        let big = tempfile::tempdir().expect("a temporary directory");
        let fast = tempfile::tempdir_in("/dev/shm").or_else(|_absent| tempfile::tempdir());
        Self { fast: fast.expect("a temporary directory"), big }
    }

    fn differ(&self) -> bool {
        let device = |path: &Path| fs::metadata(path).expect("the path exists").dev();
        device(self.fast.path()) != device(self.big.path())
    }

    fn fast(&self, name: &str) -> PathBuf {
        self.fast.path().join(name)
    }

    /// Returns settings with log and snapshots on the fast disk, and the engine on the big disk.
    fn config(&self, cluster: &Cluster, name: &'static str) -> Config {
        Config {
            log_dir: Some(self.fast(name)),
            engine_dir: Some(self.big.path().join(name)),
            snapshot_dir: Some(self.fast(name)),
            ..cluster.config(name)
        }
    }

    async fn founded(&self) -> Cluster {
        let mut cluster = Cluster::new(&TRIO);
        for name in TRIO {
            cluster.start_with(self.config(&cluster, name)).await;
        }
        for name in TRIO {
            put(&cluster.service(name), &format!("hello-{name}"), "x").await;
        }
        cluster
    }
}

fn id(cluster: &Cluster, name: &str) -> NodeId {
    cluster.node(name).admin().node().id
}

fn count(cluster: &Cluster, name: &str, metric: &str) -> f64 {
    let metrics = cluster.node(name).admin().metrics();
    let metric = metrics.into_iter().find(|found| found.name == metric).expect("the metric exists");
    match metric.series[0].value {
        MetricValue::Number(count) => count,
        _ => panic!("a counter is a number"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_installed_across_file_systems_and_restart_needs_no_settings() {
    let disks = Disks::new();
    if Path::new("/dev/shm").is_dir() {
        assert!(disks.differ(), "this test needs two file systems");
    }
    let mut cluster = disks.founded().await;
    let (leader, behind) = leader_and_follower(&cluster).await;
    let before = id(&cluster, behind);
    cluster.kill(behind);
    write_much(&cluster, leader).await;
    put(&cluster.service(leader), "last", "1").await;
    // The node starts without the settings, because it has stored the paths.
    cluster.start(behind).await;
    until_equal(&cluster, behind, "last", "1").await;
    assert!(count(&cluster, behind, "remex_snapshots_installed_total") >= 1.0);
    assert_eq!(id(&cluster, behind), before, "the node keeps its id");
    for folder in ["log", "engine", "snapshots"] {
        assert!(
            !cluster.directory(behind).join(folder).exists(),
            "{folder} has a folder of its own"
        );
    }
    cluster.kill(behind);
    cluster.start_with(disks.config(&cluster, behind)).await;
    put(&cluster.service(leader), "later", "2").await;
    until_equal(&cluster, behind, "later", "2").await;
    assert_eq!(id(&cluster, behind), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_does_not_start_while_disk_is_not_mounted() {
    let disks = Disks::new();
    let mut cluster = disks.founded().await;
    let (leader, victim) = leader_and_follower(&cluster).await;
    let before = id(&cluster, victim);
    cluster.stop(victim).await;
    let (place, away) = (disks.fast(victim), disks.fast("away"));
    fs::rename(&place, &away).expect("it can be renamed");
    for mounted_empty in [false, true] {
        if mounted_empty {
            fs::create_dir(&place).expect("a mount point");
        }
        for config in [cluster.config(victim), disks.config(&cluster, victim)] {
            let error = cluster.try_start(config).await.expect_err("the log is not there");
            assert!(matches!(error, OpenError::Identity(_)), "{error}");
            assert!(error.to_string().contains("mounted"), "{error}");
        }
    }
    put(&cluster.service(leader), "meanwhile", "1").await;
    fs::remove_dir(&place).expect("nothing was written there");
    fs::rename(&away, &place).expect("it can be renamed");
    cluster.start(victim).await;
    until_equal(&cluster, victim, "meanwhile", "1").await;
    assert_eq!(id(&cluster, victim), before, "the node keeps its id");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_disk_is_replaced_after_operator_confirms() {
    let disks = Disks::new();
    let mut cluster = disks.founded().await;
    let (leader, victim) = leader_and_follower(&cluster).await;
    let before = id(&cluster, victim);
    cluster.stop(victim).await;
    fs::remove_dir_all(disks.fast(victim)).expect("it can be removed");
    fs::create_dir(disks.fast(victim)).expect("the new disk");
    let config = cluster.config(victim);
    cluster
        .try_start(config)
        .await
        .expect_err("the operator has not confirmed the empty directory");
    fs::copy(cluster.directory(victim).join("owner"), disks.fast(victim).join("owner"))
        .expect("it can be copied");
    cluster.start(victim).await;
    cluster.until_voters(leader, &TRIO).await;
    put(&cluster.service(leader), "later", "1").await;
    until_equal(&cluster, victim, "later", "1").await;
    assert_ne!(id(&cluster, victim), before, "the node has forgotten its votes");
    assert!(disks.fast(victim).join("log").is_dir(), "the new log is where the old one was");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_log_moves_to_quarantine_on_same_disk() {
    let disks = Disks::new();
    let mut cluster = disks.founded().await;
    let (leader, damaged) = leader_and_follower(&cluster).await;
    for number in 0..50 {
        put(&cluster.service(leader), "key", &number.to_string()).await;
    }
    cluster.stop(damaged).await;
    rot(&disks.fast(damaged).join("log"));
    cluster.start(damaged).await;
    cluster.until_voters(leader, &TRIO).await;
    until_equal(&cluster, damaged, "key", "49").await;
    assert!(disks.fast(damaged).join("set-aside").join("log").is_dir());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survivor_with_several_disks_is_recovered_through_data_directory() {
    let disks = Disks::new();
    let mut cluster = disks.founded().await;
    let leader = wait_for_leader(&cluster).await;
    put(&cluster.service(leader), "key", "kept").await;
    for name in TRIO {
        cluster.stop(name).await;
    }
    let data_dir = cluster.directory(leader);
    assert!(offline::is_member(&data_dir));
    let survivor = offline::inspect(&data_dir).expect("it can be read").expect("a survivor");
    assert_eq!(survivor.membership.len(), 3);

    // The directory is inspected like on another machine: the separate disk is missing, and its files were
    // copied into the data directory.
    let (fast, away) = (disks.fast(leader), disks.fast("away"));
    fs::rename(&fast, &away).expect("it can be moved");
    let error = offline::inspect(&data_dir).expect_err("the Raft log is missing").to_string();
    assert!(error.contains("copy the folder to"), "{error}");
    for part in ["log", "snapshots"] {
        copy(&away.join(part), &data_dir.join(part));
    }
    assert_eq!(offline::inspect(&data_dir).expect("it can be read").as_ref(), Some(&survivor));
    for part in ["log", "snapshots"] {
        fs::remove_dir_all(data_dir.join(part)).expect("it can be removed");
    }
    fs::rename(&away, &fast).expect("it can be moved back");

    let founded = offline::recover(&data_dir).expect("it can be recovered");
    assert_ne!(founded.cluster, survivor.cluster);
    let alone = Config { join: Vec::new(), expect: None, ..cluster.config(leader) };
    cluster.start_with(alone).await;
    until_equal(&cluster, leader, "key", "kept").await;
    assert!(disks.fast(leader).join("log").is_dir());
    assert!(disks.fast(leader).join("set-aside").join("log").is_dir());
}
