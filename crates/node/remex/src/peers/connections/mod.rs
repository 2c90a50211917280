//! Connections to all peers. One task for each peer keeps the connection open. Another task sends a status
//! message to all peers every second.

mod connection;
mod lanes;
mod locate;
mod refusal;

use std::collections::BTreeMap;
use std::sync::Arc;

use remex_model::NodeId;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::MissedTickBehavior;

pub(crate) use self::locate::SearchList;
use crate::config::timeouts::{PeerTimeouts, VITALS_INTERVAL};
use crate::peers::cluster::{Cluster, Peer};
use crate::peers::protocol::frame;
use crate::shared::driver_inbox::DriverInbox;

/// The connection tasks, by peer.
#[derive(Default)]
struct ConnectionTasks {
    tasks: JoinSet<()>,
    running: BTreeMap<NodeId, (Arc<Peer>, AbortHandle)>,
    logs_etcd_phrases: bool,
}

impl ConnectionTasks {
    /// Stops the tasks of removed peers, and starts those of new peers.
    fn update(
        &mut self,
        cluster: &Arc<Cluster>,
        inbox: &Arc<DriverInbox>,
        timeouts: PeerTimeouts,
        join: &Arc<SearchList>,
    ) {
        let peers = cluster.peers();
        self.running.retain(|id, (peer, task)| {
            let stays = peers.get(id).is_some_and(|now| Arc::ptr_eq(now, peer));
            if !stays {
                task.abort();
            }
            stays
        });
        for (&id, peer) in peers.iter() {
            self.running.entry(id).or_insert_with(|| {
                let (cluster, inbox) = (Arc::clone(cluster), Arc::clone(inbox));
                let join = Arc::clone(join);
                let task = self.tasks.spawn(connection::run(
                    cluster,
                    Arc::clone(peer),
                    inbox,
                    timeouts,
                    join,
                    self.logs_etcd_phrases,
                ));
                (Arc::clone(peer), task)
            });
        }
        // Removes finished tasks from the set.
        while self.tasks.try_join_next().is_some() {}
    }
}

/// Keeps all peers connected until the returned future is dropped. `join` has further addresses at which they may run.
pub(crate) async fn run(
    cluster: Arc<Cluster>,
    inbox: Arc<DriverInbox>,
    timeouts: PeerTimeouts,
    join: Arc<SearchList>,
    logs_etcd_phrases: bool,
) {
    let mut connections = ConnectionTasks { logs_etcd_phrases, ..ConnectionTasks::default() };
    let mut interval = tokio::time::interval(VITALS_INTERVAL);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        connections.update(&cluster, &inbox, timeouts, &join);
        tokio::select! {
            () = cluster.changed.notified() => {}
            () = cluster.vitals_due.notified() => send_vitals(&cluster),
            _ = interval.tick() => {
                cluster.drop_provisional();
                cluster.withdraw_stuck_leader();
                keep_data_lanes_open(&cluster);
                send_vitals(&cluster);
            }
        }
    }
}

/// Sends the status of this node to all peers.
fn send_vitals(cluster: &Cluster) {
    let report = cluster.report();
    let placement = cluster.placement_report();
    for peer in cluster.peers().values() {
        let mut out = Vec::new();
        frame::append(&mut out, |out| cluster.vitals_for(peer).encode(out));
        if peer.info().reads_reports {
            frame::append(&mut out, |out| report.encode(out));
        }
        if peer.has_protocol_0_6() {
            frame::append(&mut out, |out| placement.encode(out));
        }
        cluster.send_with_clock(peer, out);
    }
}

/// Sends an empty frame on each data lane, because the peer or a firewall would close a silent connection.
fn keep_data_lanes_open(cluster: &Cluster) {
    let mut empty = Vec::new();
    frame::append(&mut empty, |_| {});
    for peer in cluster.peers().values() {
        peer.data_sender.send(&empty);
    }
}
