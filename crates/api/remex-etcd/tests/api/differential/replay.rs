//! The log of etcd and an outdated database must give the state that etcd itself has reached.

use std::fs;

use remex_etcd::proto::{RangeRequest, method};
use remex_migrate::import::{EtcdMember, Importer, Link};
use remex_testkit::wait;

use super::etcd::Etcd;
use super::programs::{Request, program};
use super::server::Server;
use super::setting;
use crate::cluster::{Cluster, bytes};

const PROGRAMS: u64 = 25;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn replay_of_random_programs_reaches_the_state_of_etcd() {
    let (process, cluster) = (Etcd::start().await, Cluster::start(1).await);
    let (etcd, remex) = (Server(process.client.clone()), Server(cluster.client(0).await));
    let (member, outdated) = (process.path().join("data/member"), process.path().join("db"));
    let read = || fs::read(member.join("snap/db")).unwrap();
    let copy = wait::until("a consistent copy", || Some(read()).filter(|it| *it == read()));
    fs::write(&outdated, copy).unwrap();
    let first = setting("REMEX_ETCD_SEED").unwrap_or(0);
    for seed in first..first + PROGRAMS {
        let start = etcd.clear().await + 1;
        etcd.compact_at(start).await;
        for request in program(seed) {
            if !matches!(request, Request::Watch(_) | Request::Expire(_)) {
                etcd.send(&request.after_revision(start)).await.ok();
            }
        }
        let found = EtcdMember::read(&outdated, &member.join("wal")).unwrap();
        let state = found.read_state().unwrap();
        assert_eq!(state.revision(), etcd.revision().await, "seed {seed}");
        let link = Link::in_process(cluster.node(0).service(), cluster.node(0).admin());
        Box::pin(Importer::copy(state, link, true, &drop)).await.unwrap();
        let all = RangeRequest { key: bytes("\0"), range_end: bytes("\0"), ..Default::default() };
        let keys = async |server: &Server| server.0.call(method::RANGE, &all).await.unwrap().kvs;
        assert_eq!(keys(&remex).await, keys(&etcd).await, "seed {seed}");
    }
}
