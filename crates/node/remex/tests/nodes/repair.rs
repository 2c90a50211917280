//! Lost, damaged and old disks, and nodes that lag far behind.

#![expect(clippy::disallowed_methods, reason = "tests can access all files that they examine")]

use std::fs;
use std::path::Path;

use remex::offline;
use remex_model::{ClusterVersion, MemberRole, MetricValue};
use remex_testkit::embedded::Cluster;
use remex_testkit::wait;

use super::{context, leader_and_follower, put, value, write_much};

pub(crate) fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("the copy works");
    for entry in fs::read_dir(from).expect("files can be read and written") {
        let entry = entry.expect("files can be read and written");
        if entry.file_type().expect("files can be read and written").is_dir() {
            copy(&entry.path(), &to.join(entry.file_name()));
        } else {
            fs::copy(entry.path(), to.join(entry.file_name()))
                .expect("files can be read and written");
        }
    }
}

/// Flips a bit in each file of a directory. In a log segment, the bit is near the start, because the rest may
/// be unused. In other files, it is near the middle.
pub(crate) fn rot(folder: &Path) {
    let mut flipped = 0;
    for entry in fs::read_dir(folder).expect("files can be read and written") {
        let path = entry.expect("files can be read and written").path();
        if path.is_dir() {
            continue;
        }
        let mut bytes = fs::read(&path).expect("files can be read and written");
        if bytes.len() > 4096 {
            let is_segment = path.extension().is_some_and(|extension| extension == "log");
            let place = if is_segment { 4096 + 40 } else { bytes.len() / 2 };
            bytes[place] ^= 0x10;
            fs::write(&path, &bytes).expect("files can be read and written");
            flipped += 1;
        }
    }
    assert!(flipped > 0, "nothing to damage in {}", folder.display());
}

pub(crate) async fn until_equal(cluster: &Cluster, name: &str, key: &str, expected: &str) {
    let found = value(&cluster.service(name), key).await;
    assert_eq!(found.as_deref(), Some(expected));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_follower_gets_snapshot() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    let (leader, behind) = leader_and_follower(&cluster).await;
    cluster.kill(behind);
    write_much(&cluster, leader).await;
    put(&cluster.service(leader), "last", "1").await;
    cluster.start(behind).await;
    until_equal(&cluster, behind, "last", "1").await;
    let installed = cluster
        .node(behind)
        .admin()
        .metrics()
        .into_iter()
        .find(|metric| metric.name == "remex_snapshots_installed_total")
        .expect("the metric is there");
    let remex_model::MetricValue::Number(count) = installed.series[0].value else {
        panic!("a counter is a number");
    };
    assert!(count >= 1.0, "the node has installed a snapshot");
    // After the installation of the snapshot, the node also survives a crash.
    cluster.kill(behind);
    put(&cluster.service(leader), "later", "2").await;
    cluster.start(behind).await;
    until_equal(&cluster, behind, "later", "2").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_disk_rejoins_under_new_id() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    let (leader, wiped) = leader_and_follower(&cluster).await;
    write_much(&cluster, leader).await;
    let old = cluster.node(wiped).admin().node().id;
    cluster.kill(wiped);
    fs::remove_dir_all(cluster.directory(wiped)).unwrap();
    put(&cluster.service(leader), "meanwhile", "1").await;
    // The node starts with the same settings as before.
    cluster.start(wiped).await;
    cluster.until_voters(leader, &["n1", "n2", "n3"]).await;
    until_equal(&cluster, wiped, "meanwhile", "1").await;
    assert_ne!(cluster.node(wiped).admin().node().id, old);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_old_copy_of_disk_rejoins_under_new_id() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    let (leader, rolled_back) = leader_and_follower(&cluster).await;
    let directory = cluster.directory(rolled_back);
    let copied = cluster.directory("copy");
    cluster.stop(rolled_back).await;
    copy(&directory, &copied);
    cluster.start(rolled_back).await;
    let old = cluster.node(rolled_back).admin().node().id;
    for number in 0..20 {
        put(&cluster.service(rolled_back), "key", &number.to_string()).await;
    }
    cluster.kill(rolled_back);
    fs::remove_dir_all(&directory).unwrap();
    copy(&copied, &directory);
    cluster.start(rolled_back).await;
    // The node notices the old data, and rejoins under a new node id.
    wait::until_async("a new id", async || cluster.node(rolled_back).admin().node().id != old)
        .await;
    cluster.until_voters(leader, &["n1", "n2", "n3"]).await;
    until_equal(&cluster, rolled_back, "key", "19").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_engine_is_replaced_by_snapshot_of_another_member() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    let (leader, damaged) = leader_and_follower(&cluster).await;
    write_much(&cluster, leader).await;
    let id = cluster.node(damaged).admin().node().id;
    cluster.stop(damaged).await;
    rot(&cluster.directory(damaged).join("engine").join("tables"));
    put(&cluster.service(leader), "meanwhile", "1").await;
    cluster.start(damaged).await;
    assert_eq!(until_repairing(&cluster, damaged, "engine").await, MetricValue::Number(1.0));
    until_equal(&cluster, damaged, "meanwhile", "1").await;
    until_equal(&cluster, damaged, "much/0000", &"v".repeat(15_000)).await;
    assert_eq!(cluster.node(damaged).admin().node().id, id, "its log still contains its votes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn many_large_values_lead_to_value_files_whose_loss_is_repaired() {
    let names = ["n1", "n2", "n3"];
    let mut cluster = Cluster::new(&names);
    for name in names {
        cluster.start_with(cluster.default_config(name)).await;
    }
    cluster.until_voters("n1", &names).await;
    let (service, large) = (cluster.service("n1"), "v".repeat(1 << 20));
    for _ in 0..63 {
        put(&service, "large", &large).await;
    }
    assert!(cluster.view("n1").version < ClusterVersion::VALUE_FILES);
    put(&service, "large", &large).await;
    cluster.until("n2", "value files", |view| view.version >= ClusterVersion::VALUE_FILES).await;
    put(&service, "large", &large).await;
    // This call flushes the write buffer.
    cluster.node("n2").admin().defragment(&context()).await.unwrap();
    cluster.stop("n2").await;
    fs::remove_dir_all(cluster.directory("n2").join("engine").join("values")).unwrap();
    cluster.start_with(cluster.default_config("n2")).await;
    assert_eq!(until_repairing(&cluster, "n2", "engine").await, MetricValue::Number(1.0));
    until_equal(&cluster, "n2", "large", &large).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_damaged_log_rejoins_under_new_id() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    let (leader, damaged) = leader_and_follower(&cluster).await;
    for number in 0..50 {
        put(&cluster.service(leader), "key", &number.to_string()).await;
    }
    let old = cluster.node(damaged).admin().node().id;
    cluster.stop(damaged).await;
    rot(&cluster.directory(damaged).join("log"));
    cluster.start(damaged).await;
    cluster.until_voters(leader, &["n1", "n2", "n3"]).await;
    until_equal(&cluster, damaged, "key", "49").await;
    assert_ne!(cluster.node(damaged).admin().node().id, old);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_in_single_node_cluster_is_an_error_with_position() {
    let mut cluster = Cluster::new(&["n1"]);
    let config = remex::Config { join: Vec::new(), expect: None, ..cluster.config("n1") };
    cluster.start_with(config.clone()).await;
    for number in 0..50 {
        put(&cluster.service("n1"), "key", &number.to_string()).await;
    }
    cluster.stop("n1").await;
    for segment in fs::read_dir(cluster.directory("n1").join("log")).unwrap() {
        fs::write(segment.unwrap().path(), "damaged").unwrap();
    }
    let error = cluster.try_start(config).await.map(|_| ()).unwrap_err().to_string();
    assert!(error.contains("offset") && error.contains("log"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_snapshot_creates_cluster_that_nodes_can_join() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    let alone =
        |cluster: &Cluster| remex::Config { join: vec![], expect: None, ..cluster.config("n1") };
    cluster.start_with(alone(&cluster)).await;
    put(&cluster.service("n1"), "key", "1").await;
    let revision = put(&cluster.service("n1"), "key", "2").await;
    let old = cluster.view("n1").id;
    let file = cluster.directory("saved");
    let mut source = cluster.node("n1").admin().snapshot(&context()).await.unwrap();
    assert_eq!(source.revision, revision);
    std::io::copy(&mut source.read, &mut fs::File::create(&file).unwrap()).unwrap();
    assert_eq!(fs::metadata(&file).unwrap().len(), source.bytes);
    assert_eq!(offline::verify(&file).unwrap().header.revision, revision);
    cluster.kill("n1");
    fs::remove_dir_all(cluster.directory("n1")).unwrap();

    let name = Some("n1".to_owned());
    // A new file system contains the directory `lost+found`.
    fs::create_dir_all(cluster.directory("n1").join("lost+found")).unwrap();
    let founded = offline::restore(&file, &cluster.directory("n1"), name.clone()).unwrap();
    assert!(founded.revision > revision);
    assert!(offline::restore(&file, &cluster.directory("n1"), name).is_err(), "not empty any more");
    cluster.start_with(alone(&cluster)).await;
    assert_ne!(cluster.view("n1").id, old);
    until_equal(&cluster, "n1", "key", "2").await;
    let join = vec![cluster.address("n1")];
    cluster.start_with(remex::Config { join, expect: None, ..cluster.config("n2") }).await;
    cluster.until_voters("n2", &["n1", "n2"]).await;
    until_equal(&cluster, "n2", "key", "2").await;

    let mut bytes = fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&file, bytes).unwrap();
    assert!(offline::verify(&file).is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survivor_of_lost_quorum_is_recovered_as_new_cluster() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    let revision = put(&cluster.service("n2"), "key", "1").await;
    until_equal(&cluster, "n3", "key", "1").await;
    let old = cluster.view("n3").id;
    for name in ["n1", "n2", "n3"] {
        cluster.kill(name);
    }
    let directory = cluster.directory("n3");
    let survivor = offline::inspect(&directory).unwrap().expect("no recovery has started");
    let names: Vec<_> = survivor.membership.members().map(|(member, _)| &member.name).collect();
    assert!(names.len() == 3 && names.contains(&&"n1".to_owned()), "{names:?}");
    assert!(survivor.revision >= revision);
    let founded = offline::recover(&directory).unwrap();
    assert_eq!(founded.name, "n3");
    cluster.start("n3").await;
    until_equal(&cluster, "n3", "key", "1").await;
    put(&cluster.service("n3"), "after", "2").await;
    let view = cluster.view("n3");
    assert!(view.id != old && view.members.len() == 1, "{view:?}");
    assert_eq!(view.members[0].role, MemberRole::Voter);
    assert!(founded.revision > survivor.revision);
}

/// Waits until the metric `remex_repairs_total` shows a repair with this cause.
async fn until_repairing(cluster: &Cluster, name: &str, cause: &str) -> MetricValue {
    wait::until_async(&format!("a repair of the {cause} of {name}"), async || {
        let mut metrics = cluster.node(name).admin().metrics().into_iter();
        let repairs = metrics.find(|metric| metric.name == "remex_repairs_total");
        let mut series = repairs.expect("the metric is there").series.into_iter();
        let count = series.find(|series| series.labels[0].1 == cause)?.value;
        (count != MetricValue::Number(0.0)).then_some(count)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn node_with_damaged_engine_and_log_rejoins_under_new_id() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    let (leader, damaged) = leader_and_follower(&cluster).await;
    write_much(&cluster, leader).await;
    let old = cluster.node(damaged).admin().node().id;
    cluster.stop(damaged).await;
    // Both engine and log are damaged. The node notices the damage of the engine first, and that of the log
    // only during the repair.
    fs::write(cluster.directory(damaged).join("engine").join("current"), "damaged").unwrap();
    rot(&cluster.directory(damaged).join("log"));
    cluster.start(damaged).await;
    cluster.until_voters(leader, &["n1", "n2", "n3"]).await;
    until_equal(&cluster, damaged, "much/last", &"v".repeat(15_000)).await;
    assert_ne!(cluster.node(damaged).admin().node().id, old);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_damaged_nodes_of_three_keep_their_ids() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    for number in 0..50 {
        put(&cluster.service("n1"), "key", &number.to_string()).await;
    }
    let kept = cluster.node("n3").admin().node().id;
    for name in ["n1", "n2", "n3"] {
        cluster.stop(name).await;
    }
    let (log, whole) = (cluster.directory("n3").join("log"), cluster.directory("whole"));
    copy(&log, &whole);
    for name in ["n2", "n3"] {
        rot(&cluster.directory(name).join("log"));
    }
    for name in ["n1", "n2", "n3"] {
        cluster.start(name).await;
    }
    until_repairing(&cluster, "n2", "log").await;
    until_repairing(&cluster, "n3", "log").await;
    cluster.stop("n3").await;

    // The operator restores the correct log. Then two nodes have a quorum, and the third one can rejoin.
    fs::remove_dir_all(&log).unwrap();
    copy(&whole, &log);
    cluster.start("n3").await;
    cluster.until_voters("n1", &["n1", "n2", "n3"]).await;
    for name in ["n1", "n2", "n3"] {
        until_equal(&cluster, name, "key", "49").await;
    }
    assert_eq!(cluster.node("n3").admin().node().id, kept, "the node has kept its id");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_uses_snapshot_that_was_being_installed() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    write_much(&cluster, "n1").await;
    until_equal(&cluster, "n3", "much/last", &"v".repeat(15_000)).await;
    let mut source = cluster.node("n1").admin().snapshot(&context()).await.unwrap();
    for name in ["n1", "n2", "n3"] {
        cluster.kill(name);
    }
    // The node has crashed while it replaced its engine: the old engine is deleted, and the snapshot is not
    // installed yet.
    let directory = cluster.directory("n3");
    let mut pending = fs::File::create(directory.join("snapshots").join("install")).unwrap();
    std::io::copy(&mut source.read, &mut pending).unwrap();
    fs::remove_dir_all(directory.join("engine")).unwrap();

    let founded = offline::recover(&directory).unwrap();
    assert!(founded.revision >= source.revision);
    cluster.start("n3").await;
    until_equal(&cluster, "n3", "much/last", &"v".repeat(15_000)).await;
    assert_eq!(cluster.view("n3").members.len(), 1);
}
