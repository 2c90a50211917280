//! Decides whether snapshot files fit on a disk, and when they are deleted.

use std::time::Duration;

use crate::Capacity;

/// An unused snapshot is kept for this time, so that a member can continue an interrupted transfer.
/// The time is enough for a restart of that member.
const RESUME_TIME: Duration = Duration::from_secs(30);

/// Returns the maximum size of a new snapshot. A larger one would fill the disk, and then the node
/// would refuse puts. Returns `None` if even a snapshot of the expected size is too large.
pub fn snapshot_bytes_max(disk: Capacity, expected_bytes: u64) -> Option<u64> {
    Some(disk.file_bytes_max()).filter(|bytes_max| expected_bytes <= *bytes_max)
}

/// Returns whether a node keeps a snapshot that no member has fetched for the time `unused`.
pub fn keeps_unused_snapshot(unused: Duration, is_disk_full: bool) -> bool {
    !is_disk_full && unused <= RESUME_TIME
}

/// The disk space of a node that fetches or installs a snapshot.
#[derive(Clone, Copy, Debug)]
pub struct InstallSpace {
    /// Size of the engine that the snapshot replaces.
    pub old_engine_bytes: u64,
    /// Free space on the disk of the engine.
    pub engine_free_bytes: u64,
    /// Free space on the disk of the snapshots. `None` if they are on the disk of the engine.
    pub snapshot_free_bytes: Option<u64>,
}

impl InstallSpace {
    /// Returns whether the disks have space for a snapshot and for a new engine of the same size.
    /// `missing_bytes` is the size of the part of the snapshot that the node has not fetched yet.
    pub fn fits(self, snapshot_bytes: u64, missing_bytes: u64) -> bool {
        let (free_bytes, shared_bytes) = match self.snapshot_free_bytes {
            Some(free_bytes) => (free_bytes, 0),
            None => (self.engine_free_bytes, missing_bytes),
        };
        // Another member reports the size of the snapshot, so the sum could overflow.
        let needed_bytes = snapshot_bytes.saturating_add(shared_bytes);
        missing_bytes <= free_bytes
            && needed_bytes <= self.engine_free_bytes + self.old_engine_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_of_old_engine_counts_only_for_new_engine() {
        let one_disk =
            InstallSpace { old_engine_bytes: 30, engine_free_bytes: 10, snapshot_free_bytes: None };
        assert!(one_disk.fits(40, 0) && !one_disk.fits(41, 0));
        assert!(one_disk.fits(30, 10) && !one_disk.fits(31, 10) && !one_disk.fits(11, 11));
        assert!(!one_disk.fits(u64::MAX, u64::MAX));
        let two_disks = InstallSpace { snapshot_free_bytes: Some(35), ..one_disk };
        assert!(two_disks.fits(40, 35) && !two_disks.fits(40, 36));
    }
}
