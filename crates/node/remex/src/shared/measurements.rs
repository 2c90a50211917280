//! Counters and histograms that a node updates while it works. `monitor::metrics` exports them.

use std::sync::atomic::{AtomicU64, Ordering};

use remex_ops::Durations;
use remex_replica::{Damage, Damaged};
use remex_state::OperationCounts;

use crate::shared::traffic::Traffic;

/// Durations of the disk, with the buckets of etcd.
#[derive(Debug)]
pub(crate) struct DiskTimes {
    pub(crate) log_sync: Durations,
    pub(crate) engine_commit: Durations,
}

impl Default for DiskTimes {
    fn default() -> Self {
        let durations = || Durations::doubling(1_000, 14);
        Self { log_sync: durations(), engine_commit: durations() }
    }
}

/// What this node has exchanged with one peer.
#[derive(Debug)]
pub(crate) struct PeerMeasurements {
    pub(crate) received_bytes: Count,
    /// Status messages for the peer while it was disconnected or silent.
    pub(crate) undelivered: Count,
    /// It has the buckets of etcd.
    pub(crate) round_trips: Durations,
}

impl Default for PeerMeasurements {
    fn default() -> Self {
        let (received_bytes, undelivered) = Default::default();
        Self { received_bytes, undelivered, round_trips: Durations::doubling(100, 16) }
    }
}

/// A counter that only increases.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    pub(crate) fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn add_bytes(&self, bytes: usize) {
        self.0.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The sum of all [`OperationCounts`].
#[derive(Debug, Default)]
pub(crate) struct Operations {
    pub(crate) puts: Count,
    pub(crate) deletes: Count,
    pub(crate) ranges: Count,
    pub(crate) groups: Count,
}

impl Operations {
    pub(crate) fn add(&self, counts: OperationCounts) {
        self.puts.0.fetch_add(counts.puts, Ordering::Relaxed);
        self.deletes.0.fetch_add(counts.deletes, Ordering::Relaxed);
        self.ranges.0.fetch_add(counts.ranges, Ordering::Relaxed);
        self.groups.0.fetch_add(counts.groups, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
pub(crate) struct Measurements {
    /// Time to write and sync log entries.
    pub(crate) log_sync: Durations,
    /// Time from accepting a write to its result, on the node that received it.
    pub(crate) commit: Durations,
    pub(crate) disk: DiskTimes,
    pub(crate) traffic: Traffic,
    pub(crate) operations: Operations,
    pub(crate) leader_changes: Count,
    /// Writes that failed or whose result is unknown.
    pub(crate) proposals_failed: Count,
    pub(crate) snapshots_sent: Count,
    pub(crate) snapshots_installed: Count,
    pub(crate) state_mismatches: Count,
    repairs: [Count; 3],
}

pub(crate) const REPAIRS: [Damaged; 3] = [Damaged::Engine, Damaged::Log, Damaged::RolledBack];

impl Measurements {
    /// Returns the counter of repairs after this kind of damage to the data of the node.
    pub(crate) fn repairs(&self, cause: Damaged) -> &Count {
        &self.repairs[cause as usize]
    }

    /// Counts a repair, and logs the line for which operators set up alerts.
    pub(crate) fn report_repair(&self, damage: &Damage) {
        self.repairs(damage.part).add();
        tracing::error!(
            target: "remex::repair",
            cause = damage.part.as_str(), damage = %damage,
            "data of this node is damaged; repairing the data from the other members"
        );
    }
}
