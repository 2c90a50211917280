//! The metrics of a node under the names and labels that the alerts and dashboards for etcd query.

use remex_consensus::Role;
use remex_model::{Metric, MetricKind, MetricValue, Series};

use super::metrics::number;
use crate::peers::cluster::{Cluster, Peer};
use crate::requests::context::NodeContext;
use crate::shared::measurements::{DiskTimes, Operations};
use crate::shared::status::StatusValues;

pub(super) fn collect(node: &NodeContext, status: &StatusValues) -> Vec<Metric> {
    let gauge = |name, help, value: u64| Metric::gauge(name, help, number(value));
    let counter = |name, help, value: u64| Metric::counter(name, help, number(value));
    let (measured, leadership) = (&node.measurements, status.leadership);
    // Alerts divide by the size.
    let size = node.stored_bytes().max(1);
    let mut metrics = vec![
        gauge(
            "etcd_server_has_leader",
            "1 if this node knows a leader.",
            leadership.leader.is_some().into(),
        ),
        gauge(
            "etcd_server_is_leader",
            "1 if this node is the leader.",
            (leadership.role == Role::Leader).into(),
        ),
        counter(
            "etcd_server_leader_changes_seen_total",
            "Leader changes that this node has seen.",
            measured.leader_changes.get(),
        ),
        counter(
            "etcd_server_proposals_failed_total",
            "Client writes on this node that failed or whose result is unknown.",
            measured.proposals_failed.get(),
        ),
        gauge("etcd_server_proposals_pending", "Requests without a result.", status.pending),
        counter(
            "etcd_server_proposals_committed_total",
            "Committed log entries.",
            status.commit.get(),
        ),
        counter(
            "etcd_server_proposals_applied_total",
            "Applied log entries.",
            status.applied.get(),
        ),
        gauge("etcd_mvcc_db_total_size_in_bytes", "Size of the keys and their history.", size),
        gauge(
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            "The same size, because Remex needs no defragmentation.",
            size,
        ),
    ];
    metrics.extend(of_operations(&measured.operations));
    metrics.extend(of_disk(&measured.disk));
    if let Some(replica) = node.requests.replica() {
        metrics.extend(of_peers(&replica.cluster));
    }
    metrics
}

fn of_operations(operations: &Operations) -> [Metric; 4] {
    let counters = [
        ("etcd_mvcc_put_total", "Puts that this node has applied.", &operations.puts),
        ("etcd_mvcc_delete_total", "Deletes that this node has applied.", &operations.deletes),
        ("etcd_mvcc_range_total", "Reads and comparisons on this node.", &operations.ranges),
        ("etcd_mvcc_txn_total", "Groups of several such operations.", &operations.groups),
    ];
    counters.map(|(name, help, count)| Metric::counter(name, help, number(count.get())))
}

fn of_disk(disk: &DiskTimes) -> [Metric; 2] {
    let histograms = [
        (
            "etcd_disk_wal_fsync_duration_seconds",
            "Time to write and sync log entries.",
            &disk.log_sync,
        ),
        (
            "etcd_disk_backend_commit_duration_seconds",
            "Time to make a written flush of the engine durable.",
            &disk.engine_commit,
        ),
    ];
    histograms.map(|(name, help, durations)| {
        let series = vec![Series { labels: Vec::new(), value: durations.value() }];
        Metric { name, help, kind: MetricKind::Histogram, series }
    })
}

fn of_peers(cluster: &Cluster) -> [Metric; 4] {
    let peers = cluster.peers();
    let series = |label, value: &dyn Fn(&Peer) -> MetricValue| -> Vec<Series> {
        let members = peers.values().filter(|peer| !peer.is_provisional());
        // etcd writes ids without leading zeros.
        members
            .map(|peer| Series {
                labels: vec![(label, format!("{:x}", peer.id.get()))],
                value: value(peer),
            })
            .collect()
    };
    let counter = |name, help, label, count: fn(&Peer) -> u64| {
        let series = series(label, &|peer| MetricValue::Number(number(count(peer))));
        Metric { name, help, kind: MetricKind::Counter, series }
    };
    [
        counter(
            "etcd_network_peer_sent_bytes_total",
            "Size of the messages to the member.",
            "To",
            |peer| peer.sender.sent_bytes.get() + peer.data_sender.sent_bytes.get(),
        ),
        counter(
            "etcd_network_peer_received_bytes_total",
            "Size of the messages from the member.",
            "From",
            |peer| peer.measurements.received_bytes.get(),
        ),
        counter(
            "etcd_network_peer_sent_failures_total",
            "Broken connections, and messages that did not reach the member.",
            "To",
            |peer| peer.send_failures() + peer.measurements.undelivered.get(),
        ),
        Metric {
            name: "etcd_network_peer_round_trip_time_seconds",
            help: "Round trips to the member.",
            kind: MetricKind::Histogram,
            series: series("To", &|peer| peer.measurements.round_trips.value()),
        },
    ]
}
