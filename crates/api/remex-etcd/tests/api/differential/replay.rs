//! The log of etcd and an outdated database must give the state that etcd itself has reached.

use std::fs;

use remex_etcd::client::Client;
use remex_etcd::proto::{Empty, RangeRequest, TxnRequest, method};
use remex_migrate::import::{EtcdMember, Importer, Link};
use remex_testkit::wait;

use super::etcd::Etcd;
use super::programs::{Request, program};
use super::server::Server;
use super::setting;
use super::users::User;
use crate::cluster::{Cluster, bytes};

const PROGRAMS: u64 = 25;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn replay_of_random_programs_reaches_the_state_of_etcd() {
    // With several permissions, the result of an inverted range would be uncertain, which stops the replay.
    check_replay("etcd", &[User::Root, User::Ada, User::Bob, User::Reader]).await;
}

/// Early releases check fewer permissions, so a denied transaction would stop the replay.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn replay_of_random_programs_reaches_the_state_of_older_releases() {
    for name in ["etcd-3.6", "etcd-3.4"] {
        check_replay(name, &[User::Root]).await;
    }
}

async fn check_replay(name: &str, users: &[User]) {
    let (process, cluster) = (Etcd::start(name).await, Cluster::start(1).await);
    let mut etcd = Server::new(process.client.clone(), users).await;
    let remex = cluster.client(0).await;
    if users.len() > 1 {
        // The replay learns from this version which permissions etcd checks. etcd stores it some seconds after its start.
        let has_version = async || {
            let status = etcd.root().call(method::STATUS, &Empty {}).await.unwrap();
            status.storage_version == "3.7.0"
        };
        wait::until_async("the version of the storage", has_version).await;
    }
    // etcd commits its database before it compacts, so the copy has the users.
    etcd.compact_at(2).await;
    let (member, outdated) = (process.path().join("data/member"), process.path().join("db"));
    let read = || fs::read(member.join("snap/db")).unwrap();
    let copy = wait::until("a consistent copy", || Some(read()).filter(|it| *it == read()));
    fs::write(&outdated, copy).unwrap();
    let first = setting("REMEX_ETCD_SEED").unwrap_or(0);
    for seed in first..first + PROGRAMS {
        let start = etcd.clear().await + 1;
        etcd.compact_at(start).await;
        for mut step in program(seed, users) {
            // An unknown sort crashes etcd 3.4, and no sort matters for the state.
            match &mut step.request {
                Request::Range(_) | Request::Stream(_) => continue,
                Request::Txn(txn) => remove_sorts(txn),
                _ => {}
            }
            // Only etcd can apply a change of users.
            if !matches!(step.request, Request::Watch(_) | Request::Expire(_) | Request::DeleteUser)
            {
                etcd.send(&step.after_revision(start)).await.ok();
            }
        }
        let found = EtcdMember::read(&outdated, &member.join("wal")).unwrap();
        let state = found.read_state().unwrap();
        assert_eq!(state.revision(), etcd.revision().await, "seed {seed}");
        let link = Link::in_process(cluster.node(0).service(), cluster.node(0).admin());
        Box::pin(Importer::copy(state, link, true, &drop)).await.unwrap();
        let all = RangeRequest { key: bytes("\0"), range_end: bytes("\0"), ..Default::default() };
        let keys = async |client: &Client| client.call(method::RANGE, &all).await.unwrap().kvs;
        assert_eq!(keys(&remex).await, keys(etcd.root()).await, "seed {seed}");
    }
}

fn remove_sorts(txn: &mut TxnRequest) {
    for operation in txn.success.iter_mut().chain(&mut txn.failure) {
        if let Some(range) = &mut operation.request_range {
            (range.sort_order, range.sort_target) = (0, 0);
        }
        operation.request_txn.iter_mut().for_each(remove_sorts);
    }
}
