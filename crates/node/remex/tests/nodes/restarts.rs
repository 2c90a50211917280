//! Nodes that restart after a crash, or at new addresses.

use remex::{Config, Security};
use remex_model::{Consistency, Get, ReadOptions};
use remex_testkit::embedded::Cluster;

use super::authentication::certificate;
use super::{context, put};

const TRIO: [&str; 3] = ["n1", "n2", "n3"];

/// Starts nodes, and checks that they accept a write.
async fn start_all(cluster: &mut Cluster, names: &[&'static str], has_tls: bool) {
    for name in names {
        let security =
            Security { tls: has_tls.then(|| certificate(cluster, name)), ..Security::default() };
        cluster.start_with(Config { security, ..cluster.config(name) }).await;
    }
    for name in names {
        put(&cluster.service(name), "key", name).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn nodes_find_each_other_after_all_addresses_have_changed() {
    for has_tls in [false, true] {
        let mut cluster = Cluster::new(&TRIO);
        start_all(&mut cluster, &TRIO, has_tls).await;
        TRIO.iter().for_each(|name| cluster.kill(name));
        cluster.swap_addresses("n1", "n2");
        cluster.swap_addresses("n2", "n3");
        start_all(&mut cluster, &TRIO, has_tls).await;
        TRIO.iter().for_each(|name| cluster.kill(name));
        cluster.renew_addresses();
        start_all(&mut cluster, &TRIO[..2], has_tls).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_stale_read_after_crash_has_last_acknowledged_write() {
    for names in [&TRIO[..1], &TRIO] {
        let mut cluster = Cluster::founded(names).await;
        let revision = put(&cluster.service("n1"), "last", "1").await;
        names.iter().for_each(|name| cluster.kill(name));
        // Of three nodes, this one has no quorum.
        cluster.start("n1").await;
        assert!(cluster.node("n1").admin().status().revision >= revision);
        let get = Get { key: "last".into(), options: ReadOptions::default() };
        let found = cluster.service("n1").get(&context().with(Consistency::Stale), get).await;
        assert!(found.unwrap().record.is_some(), "{names:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_stale_read_after_power_failure_waits_for_leader() {
    let mut cluster = Cluster::founded(&TRIO).await;
    let name = TRIO.into_iter().find(|name| cluster.leader() != Some(name)).unwrap();
    put(&cluster.service(name), "last", "1").await;
    cluster.kill(name);
    std::fs::remove_file(cluster.directory(name).join("applied")).unwrap();
    cluster.start(name).await;
    let get = Get { key: "last".into(), options: ReadOptions::default() };
    let found = cluster.service(name).get(&context().with(Consistency::Stale), get).await;
    assert!(found.unwrap().record.is_some());
}
