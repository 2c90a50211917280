//! Tests of complete nodes in one process, with real sockets and files.

mod authentication;
mod basics;
mod bulk;
mod conflict;
mod data_dirs;
mod false_frames;
mod false_reports;
mod first_start;
mod former_cluster;
mod membership;
mod peers;
mod pending_members;
mod problems;
mod range_delete;
mod repair;
mod requests;
mod restarts;
mod restore;
mod shared_port;
mod watch;

use std::sync::Arc;

use remex::Node;
use remex_model::{Command, Error, Get, GetResponse, Outcome, ReadOptions, Service};
use remex_testkit::embedded::{Cluster, config, context, free_addresses, put};
use remex_testkit::wait::{self, TEST_TIMEOUT};

async fn write(service: &Arc<dyn Service>, command: Command) -> Result<Outcome, Error> {
    service.write(&context(), command).await
}

async fn get(service: &Arc<dyn Service>, key: &str, options: ReadOptions) -> GetResponse {
    let get = Get { key: key.into(), options };
    service.get(&context(), get).await.expect("the read succeeds")
}

async fn value(service: &Arc<dyn Service>, key: &str) -> Option<String> {
    let record = get(service, key, ReadOptions::default()).await.record?;
    Some(String::from_utf8(record.value.bytes.to_vec()).expect("text was written"))
}

/// A busy machine can cause an election at any time.
async fn wait_for_leader(cluster: &Cluster) -> &'static str {
    wait::until_async("a leader", async || cluster.leader()).await
}

/// Returns the leader and another one of the nodes `n1`, `n2` and `n3`.
async fn leader_and_follower(cluster: &Cluster) -> (&'static str, &'static str) {
    let leader = wait_for_leader(cluster).await;
    (leader, if leader == "n1" { "n2" } else { "n1" })
}

/// Writes the keys from `much/0000` on until all running nodes have trimmed their logs, and then `much/last`.
async fn write_much(cluster: &Cluster, name: &str) {
    let service = cluster.service(name);
    let value = "v".repeat(15_000);
    let end = cluster.node(name).admin().status().log.last_index;
    // A node that has stopped or not joined yet needs at least the entry after this one.
    let is_trimmed = |node: &Node| node.admin().status().log.first_index > end.next();
    // 600 values are more than a log keeps for a member that has just fetched a snapshot.
    for number in 0..600 {
        put(&service, &format!("much/{number:04}"), &value).await;
        if cluster.running().all(is_trimmed) {
            break;
        }
    }
    put(&service, "much/last", &value).await;
    wait::until_async("trimmed logs", async || cluster.running().all(is_trimmed)).await;
}
