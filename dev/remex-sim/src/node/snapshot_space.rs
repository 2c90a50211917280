//! The disk space of snapshots. The code of the product decides whether a snapshot fits, and when
//! its file is deleted.

use std::time::Duration;

use remex_engine::Engine as _;
use remex_replica::{Capacity, InstallSpace, keeps_unused_snapshot, snapshot_bytes_max};

use super::Node;
use super::running::Running;
use super::snapshot::OutgoingSnapshot;
use super::storage::Files;
use crate::environment::Environment;
use crate::planted_bug::PlantedBug;
use crate::violation::CheckResult;

const DISK_BYTES: u64 = 1 << 50;

/// Each byte of a snapshot or an engine takes this many bytes of the disk. Without this factor, a
/// simulated snapshot would be tiny compared to the space that a node keeps free.
const SCALE: u64 = 1 << 20;

/// With this free space, a node accepts puts and keeps its log for lagging members.
const LOW_FREE_BYTES: u64 = 1 << 30;

/// A transfer counts as running for this time after each of its parts, in microseconds.
const TRANSFER_US: u64 = 500_000;

/// Time limit for the deletion of an unused snapshot.
const UNUSED_MAX: Duration = Duration::from_secs(31);

impl Files {
    pub(super) fn capacity(&self) -> Capacity {
        let free_bytes = if self.is_full { 0 } else { self.free_bytes.unwrap_or(DISK_BYTES) };
        let outgoing_bytes = self.outgoing.as_ref().map_or(0, |outgoing| outgoing.info.bytes);
        let free_bytes = free_bytes.saturating_sub(SCALE * outgoing_bytes);
        Capacity::new(DISK_BYTES, free_bytes)
    }

    /// Returns the maximum length of a new snapshot, or `None` if the node creates no snapshot.
    pub(super) fn snapshot_bytes_max(&self) -> Option<u64> {
        let bytes_max = match self.bug {
            Some(PlantedBug::SnapshotFillsDisk) => u64::MAX,
            _ => snapshot_bytes_max(self.capacity(), SCALE * self.engine.disk_bytes())?,
        };
        Some(bytes_max / SCALE)
    }

    /// Whether the node decides that it has the space to fetch and install a snapshot.
    pub(super) fn may_install(&self, snapshot_bytes: u64, missing_bytes: u64) -> bool {
        let space = InstallSpace {
            old_engine_bytes: SCALE * self.engine.disk_bytes(),
            engine_free_bytes: self.capacity().free_bytes,
            snapshot_free_bytes: None,
        };
        space.fits(SCALE * snapshot_bytes, SCALE * missing_bytes)
    }
}

impl Node {
    /// Leaves enough disk space for puts, but maybe not for a snapshot.
    pub(crate) fn limit_free_space(&mut self) {
        let mut files = self.storage.files();
        let extra_bytes = self.rng.between(0, 2 * SCALE * files.engine.disk_bytes());
        (files.free_bytes, files.outgoing) = (Some(LOW_FREE_BYTES + extra_bytes), None);
    }

    /// Plans that the disk becomes full between the next transfer of a snapshot and its installation.
    pub(crate) fn plan_full_disk_after_fetch(&self) {
        self.storage.files().fills_after_fetch = true;
    }

    /// Reverts [`Node::limit_free_space`] and [`Node::plan_full_disk_after_fetch`].
    pub(crate) fn end_space_limits(&self) {
        let mut files = self.storage.files();
        (files.free_bytes, files.fills_after_fetch) = (None, false);
    }

    /// Whether the node has the space to fetch and install this snapshot.
    pub(crate) fn has_space_for(&self, offered: &OutgoingSnapshot) -> bool {
        let (files, bytes) = (self.storage.files(), offered.info.bytes);
        files.may_install(bytes, bytes.saturating_sub(files.partial.bytes.len() as u64))
    }
}

impl Running {
    /// Deletes the snapshot for other members if it is unused. Checks that the snapshot does not
    /// take the space for puts.
    pub(super) fn remove_unused_snapshot(&self, env: &mut Environment) -> CheckResult {
        let (mut files, machine) = (self.storage.files(), self.process.machine);
        let Some(outgoing) = &files.outgoing else { return Ok(()) };
        let is_full = self.replica.space().disk.full;
        let is_expected = !is_full || self.process.disk_full;
        ensure!(is_expected, "snapshot_space", "a snapshot has filled the disk of n{machine}");
        let unused_us = env.now_us.checked_sub(outgoing.used_us + TRANSFER_US);
        let Some(unused) = unused_us.map(Duration::from_micros) else { return Ok(()) };
        if !keeps_unused_snapshot(unused, is_full)
            && env.bug != Some(PlantedBug::UnusedSnapshotKept)
        {
            env.coverage.unused_snapshots_deleted += 1;
            files.outgoing = None;
        }
        ensure!(
            files.outgoing.is_none() || (!is_full && unused <= UNUSED_MAX),
            "snapshot_space",
            "n{machine} keeps a snapshot that was unused for {unused:?}; disk full: {is_full}"
        );
        Ok(())
    }
}
