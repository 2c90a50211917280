//! A cluster that is restored from a snapshot uses no revision of the former cluster, and exists only once.

#![expect(clippy::disallowed_methods, reason = "tests can access all files that they examine")]

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use remex::{OpenError, offline};
use remex_model::{
    Command, Context, Effect, Error, ErrorCode, Get, KeyRange, ReadOptions, Revision, Value, Watch,
};
use remex_testkit::embedded::Cluster;

use super::membership::alone;
use super::{TEST_TIMEOUT, context, put, value};

const TRIO: [&str; 3] = ["n1", "n2", "n3"];

async fn save(cluster: &Cluster, name: &str, file: &str) -> PathBuf {
    let path = cluster.directory(file);
    let mut source = cluster.node(name).admin().snapshot(&context()).await.expect("a snapshot");
    std::io::copy(&mut source.read, &mut File::create(&path).expect("the file is written"))
        .expect("the file is written");
    path
}

/// Replaces the data of a stopped node by a snapshot. Returns the revision of the new cluster.
fn restore(cluster: &Cluster, name: &str, file: &Path) -> Revision {
    fs::remove_dir_all(cluster.directory(name)).ok();
    offline::restore(file, &cluster.directory(name), Some(name.to_owned()))
        .expect("a restore")
        .revision
}

async fn value_at(cluster: &Cluster, name: &str, at: Revision) -> Result<Value, Error> {
    let get = Get { key: "key".into(), options: ReadOptions { at: Some(at), min_revision: None } };
    Ok(cluster.service(name).get(&context(), get).await?.record.expect("the key exists").value)
}

/// Returns the first revision that a watch reports after this position.
async fn next_after(cluster: &Cluster, name: &str, after: Revision) -> Result<Revision, Error> {
    let watch = Watch { ranges: vec![KeyRange::all()], from: Some(after.next()) };
    Ok(cluster.service(name).watch(&context(), watch).await?.next().await?.revision)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_revisions_are_compacted_on_every_node_of_every_generation() {
    let mut cluster = Cluster::new(&TRIO);
    cluster.start_with(alone(&cluster, "n1")).await;
    let old = put(&cluster.service("n1"), "key", "old").await;
    let saved = put(&cluster.service("n1"), "key", "saved").await;
    let first_file = save(&cluster, "n1", "first").await;
    let mut lost = vec![put(&cluster.service("n1"), "key", "lost").await];
    for _ in 0..2 {
        cluster.stop("n1").await;
        assert!(Some(&restore(&cluster, "n1", &first_file)) > lost.last());
        cluster.start_with(alone(&cluster, "n1")).await;
        lost.push(put(&cluster.service("n1"), "key", "again").await);
    }
    let kept = lost.pop().unwrap();
    let second_file = save(&cluster, "n1", "second").await;
    lost.push(put(&cluster.service("n1"), "key", "lost").await);
    cluster.stop("n1").await;
    let start = restore(&cluster, "n1", &second_file);
    for name in TRIO {
        cluster.start(name).await;
    }
    let new = put(&cluster.service("n1"), "key", "new").await;
    assert!(new == start.next() && new.get() < 1 << 53, "{new}");
    cluster.until_voters("n1", &TRIO).await;
    cluster.stop("n1").await;
    cluster.start("n1").await;

    for name in ["n1", "n2"] {
        for (revision, text, next) in [
            (old, "old", saved),
            (saved, "saved", kept),
            (kept, "again", new),
            (start, "again", new),
        ] {
            assert_eq!(value_at(&cluster, name, revision).await.unwrap(), Value::raw(text));
            assert_eq!(next_after(&cluster, name, revision).await.unwrap(), next);
        }
        assert_eq!(next_after(&cluster, name, Revision(start.get() - 1)).await.unwrap(), new);
        for &revision in &lost {
            let read = value_at(&cluster, name, revision).await.unwrap_err();
            let watch = next_after(&cluster, name, revision).await.unwrap_err();
            assert_eq!([read.code, watch.code], [ErrorCode::Compacted; 2], "{revision} on {name}");
        }
        // A former cluster with a faster clock has higher revisions.
        let ahead = next_after(&cluster, name, Revision(new.get() + 3_600_000_000)).await;
        assert_eq!(ahead.unwrap_err().code, ErrorCode::Compacted);
    }

    cluster.stop("n3").await;
    let builder = remex::Store::builder(cluster.directory("n3")).timeout(TEST_TIMEOUT);
    let store = builder.config(|config| *config = cluster.config("n3")).open().await.unwrap();
    let ended = store.changes(lost[0].next()).next().await.unwrap().unwrap_err();
    assert_eq!(ended.code, ErrorCode::Compacted);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_restored_from_one_snapshot_accept_no_write_until_the_others_are_empty() {
    let mut cluster = Cluster::new(&TRIO);
    cluster.start_with(alone(&cluster, "n1")).await;
    put(&cluster.service("n1"), "key", "saved").await;
    let file = save(&cluster, "n1", "backup").await;
    cluster.stop("n1").await;
    for name in TRIO {
        restore(&cluster, name, &file);
    }
    // No node sees another one. A restart does not help.
    for name in ["n1", "n1", "n2", "n3"] {
        cluster.start(name).await;
        assert_eq!(value(&cluster.service(name), "key").await.as_deref(), Some("saved"));
        let context = Context::until(Instant::now() + Duration::from_millis(100));
        let command = Command::put("key".into(), "split".into());
        let refused = cluster.service(name).write(&context, command).await.unwrap_err();
        assert_eq!((refused.code, refused.effect), (ErrorCode::NotReady, Effect::None));
        assert!(refused.hint.unwrap().contains("on one node only"));
        let checks = cluster.node(name).admin().readiness();
        assert!(checks.iter().any(|it| !it.ok && it.detail.contains("on one node only")));
        let problems = cluster.node(name).admin().problems();
        assert!(problems.iter().any(|it| it.code == "not_ready" && it.detail.contains("restored")));
        cluster.stop(name).await;
    }
    fs::remove_dir_all(cluster.directory("n2")).unwrap();
    cluster.start("n1").await;
    cluster.start("n2").await;
    put(&cluster.service("n1"), "key", "new").await;
    let refused = cluster.try_start(cluster.config("n3")).await.unwrap_err();
    assert!(matches!(&refused, OpenError::Conflict(text) if text.contains("on one node only")));
    assert!(!cluster.directory("n1").join("restored").exists());
}
