//! Measures disk space, and decides when the disk is full.
//!
//! An acknowledged write must also fit into the engine later. So writes are refused while there is
//! still space for all changes in memory, the next log segment, and compaction. Reads, deletes and
//! compaction continue. Writes are accepted again once enough space is free.

use remex_model::DiskUsage;

/// The reserve on a large disk, in bytes: one log segment, the buffers in memory (written once and
/// merged once), and a copy of the buffers that wait for compaction.
pub(crate) const RESERVE_BYTES: u64 = 640 << 20;

/// The reserve is at most this fraction of the disk (1/4). Segments, buffers and tables are smaller
/// on a small disk.
const RESERVE_PART: u64 = 4;

/// After the disk was full, this fraction of the reserve (1/4) must be free in addition. Otherwise
/// the node would alternate between refusing and accepting writes.
const HYSTERESIS_PART: u64 = 4;

/// A disk with this much free space is never nearly full.
const AMPLE_BYTES: u64 = 5 << 30;

/// History takes at most this fraction of the disk (1/8).
const HISTORY_PART: u64 = 8;

/// One log segment takes at most this fraction of the disk (1/32).
const UNIT_PART: u64 = 32;

/// A table of the engine and a write buffer take at most this fraction of the disk (1/128), but at
/// least the minimum. One compaction step rewrites about twelve tables, which must fit into the
/// disk space that is reserved for compaction.
const TABLE_PART: u64 = 128;
const TABLE_BYTES_MIN: u64 = 256 * 1024;

/// Data of this fraction of the reserve (1/8) may always wait for compaction.
const UNMERGED_RESERVE_PART: u64 = 8;

/// Without ample free space, data of at most this fraction of the disk (1/8) waits for compaction. Its copy then still
/// fits if another program suddenly fills the disk up to the reserve.
const UNMERGED_DISK_PART: u64 = 8;

/// Only on disks up to this size, a flush waits for compaction. On larger disks, that could take minutes.
const EARLY_DISK_BYTES_MAX: u64 = 16 << 30;

/// The size of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// The size of the file system in bytes.
    pub total_bytes: u64,
    /// The free disk space in bytes.
    pub free_bytes: u64,
}

impl Capacity {
    /// Returns the limit for history, in bytes. On a small disk, deleted data must be freed long
    /// before a day has passed.
    pub fn history(self, wanted: u64) -> u64 {
        wanted.min(self.total_bytes / HISTORY_PART)
    }

    /// Returns the size of the engine's tables and of a write buffer, in bytes.
    pub fn table(self, wanted: u64) -> u64 {
        wanted.min((self.total_bytes / TABLE_PART).max(TABLE_BYTES_MIN))
    }

    /// Returns whether an operator should free space: less than one and a half reserves are free, or less than a tenth of the disk.
    pub fn is_nearly_full(self) -> bool {
        let reserve = self.reserve(RESERVE_BYTES);
        self.free_bytes < (reserve + reserve / 2).max(AMPLE_BYTES.min(self.total_bytes / 10))
    }

    /// Returns how much data may wait for compaction, so that its copy fits on the disk. `None` if there is ample space.
    pub fn unmerged_bytes_max(self) -> Option<u64> {
        let bytes = (self.available_bytes() / 2).min(self.total_bytes / UNMERGED_DISK_PART);
        (self.free_bytes < AMPLE_BYTES)
            .then(|| bytes.max(self.reserve(RESERVE_BYTES) / UNMERGED_RESERVE_PART))
    }

    /// Returns the free space beyond the reserve.
    pub fn available_bytes(self) -> u64 {
        self.free_bytes.saturating_sub(self.reserve(RESERVE_BYTES))
    }

    /// Returns whether the node must free space, because the disk is full or soon will be. A snapshot never causes that.
    pub fn is_short_of_space(self) -> bool {
        self.free_bytes < self.kept_free_bytes()
    }

    /// Returns the free space below which [`Self::is_short_of_space`] is true.
    pub fn kept_free_bytes(self) -> u64 {
        self.reserve_with_margin(RESERVE_BYTES)
    }

    /// Returns the size of the largest new file after which the disk is not full.
    pub(crate) fn file_bytes_max(self) -> u64 {
        self.free_bytes.saturating_sub(self.kept_free_bytes())
    }

    /// Returns the reserve on this disk, which is smaller on a small disk.
    fn reserve(self, reserve_bytes: u64) -> u64 {
        reserve_bytes.min(self.total_bytes / RESERVE_PART)
    }

    fn reserve_with_margin(self, reserve_bytes: u64) -> u64 {
        self.reserve(reserve_bytes) + self.reserve(reserve_bytes) / HYSTERESIS_PART
    }

    /// Limits a size to 1/32 of the disk. The limit is at least `min`.
    pub fn scale(self, wanted: u64, min: u64) -> u64 {
        wanted.min((self.total_bytes / UNIT_PART).max(min))
    }
}

/// The disk space of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// The disk with the least free space.
    pub disk: DiskUsage,
    /// Number of bytes that puts may write before the disk space is measured again.
    pub available_bytes: u64,
    /// Number of bytes that must become free before puts are accepted again.
    pub missing_bytes: u64,
    /// Whether less than half of the reserve is free. Then a follower also refuses puts that the
    /// leader could take, because the follower may have no space to apply them.
    pub(crate) is_exhausted: bool,
    /// Number of bytes that may wait for compaction before a flush waits too.
    pub(crate) unmerged_bytes_max: Option<u64>,
    /// Whether this node keeps no history, because the disk has been full for a while.
    pub drops_history: bool,
}

/// Returns the disk space from a new measurement of all disks that a write needs. The last one has the
/// engine. With `was_full`, a margin must be free in addition. Each disk has its
/// own reserve. One full disk is enough to refuse puts.
pub(crate) fn measure(
    disks: &[Capacity],
    reserve_bytes: u64,
    used_bytes: u64,
    was_full: bool,
) -> Space {
    let reserve = |disk: &Capacity| disk.reserve(reserve_bytes);
    let with_margin = |disk: &Capacity| disk.reserve_with_margin(reserve_bytes);
    let needed = |disk: &Capacity| if was_full { with_margin(disk) } else { reserve(disk) };
    let full = disks.iter().any(|disk| disk.free_bytes < needed(disk));
    let available = |disk: &&Capacity| i128::from(disk.free_bytes) - i128::from(reserve(disk));
    let fullest = disks.iter().min_by_key(available);
    let missing = disks.iter().map(|disk| with_margin(disk).saturating_sub(disk.free_bytes)).max();
    let small = disks.last().filter(|disk| disk.total_bytes <= EARLY_DISK_BYTES_MAX);
    let free_bytes = fullest.map_or(0, |disk| disk.free_bytes);
    Space {
        disk: DiskUsage { used_bytes, free_bytes, full },
        available_bytes: fullest
            .filter(|_| !full)
            .map_or(0, |disk| disk.free_bytes.saturating_sub(reserve(disk))),
        missing_bytes: missing.filter(|_| full).unwrap_or(0),
        unmerged_bytes_max: small.and_then(|disk| disk.unmerged_bytes_max()),
        is_exhausted: disks.iter().any(|disk| disk.free_bytes < reserve(disk) / 2),
        drops_history: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn capacity(total: u64, free: u64) -> Capacity {
        Capacity { total_bytes: total * MIB, free_bytes: free * MIB }
    }

    #[test]
    fn disk_is_full_below_the_reserve_until_a_margin_is_free() {
        let measure = |free, was_full| measure(&[capacity(100_000, free)], 256 * MIB, 0, was_full);
        assert!(!measure(256, false).disk.full);
        assert!(measure(255, false).disk.full);
        assert!(measure(300, true).disk.full, "the margin is not free yet");
        assert_eq!(measure(300, true).missing_bytes, 20 * MIB);
        assert!(!measure(320, true).disk.full);
        assert!(!measure(128, true).is_exhausted && measure(127, true).is_exhausted);
    }

    #[test]
    fn small_disk_has_a_small_reserve_and_small_files() {
        let measure = |reserve, free| measure(&[capacity(80, free)], reserve * MIB, 0, false);
        assert!(!measure(256, 20).disk.full);
        assert_eq!(measure(256, 19).available_bytes, 0, "disk full");
        assert_eq!(measure(3, 9).available_bytes, 6 * MIB);
        assert_eq!(capacity(80, 80).scale(64 * MIB, 4 * MIB), 4 * MIB);
        assert_eq!(capacity(1024, 0).scale(64 * MIB, 4 * MIB), 32 * MIB);
        assert_eq!(capacity(100_000, 0).scale(64 * MIB, 4 * MIB), 64 * MIB);
    }

    #[test]
    fn copy_of_unmerged_data_fits_on_a_small_disk() {
        for total in [48, 512, 513, 1024, 2048, 4096, 8192] {
            for free in [total / 8, total / 4, total / 2] {
                let space = measure(&[capacity(total, free)], RESERVE_BYTES, 0, false);
                assert!(space.unmerged_bytes_max.unwrap() <= free * MIB / 2, "{free} of {total}");
            }
        }
        assert_eq!(capacity(100_000, 50_000).unmerged_bytes_max(), None);
    }

    #[test]
    fn largest_file_does_not_fill_the_disk() {
        for (total, free) in [(100_000, 5_000), (96, 80), (96, 10)] {
            let disk = capacity(total, free);
            let free_bytes = disk.free_bytes - disk.file_bytes_max();
            let after = super::measure(&[Capacity { free_bytes, ..disk }], RESERVE_BYTES, 0, true);
            assert_eq!(after.disk.full, free == 10, "{free} MiB of {total} MiB are free");
        }
        assert_eq!(capacity(96, 10).file_bytes_max(), 0);
    }

    /// Log and engine are on different disks. The small disk must not reduce the reserve of the
    /// large one.
    #[test]
    fn each_disk_has_its_own_reserve() {
        let measure = |log: (u64, u64), engine: (u64, u64)| {
            let disks = [log, engine].map(|(total, free)| capacity(total, free));
            super::measure(&disks, 256 * MIB, 0, false)
        };
        let Space { disk, available_bytes, .. } = measure((80, 70), (100_000, 255));
        assert!(disk.full && available_bytes == 0, "the disk of the engine is full");
        assert_eq!(disk.free_bytes, 255 * MIB, "the result describes the full disk");
        assert!(measure((80, 19), (100_000, 50_000)).disk.full, "the disk of the log is full");
        let Space { disk, available_bytes, .. } = measure((80, 70), (100_000, 300));
        assert!(!disk.full && available_bytes == 44 * MIB, "{available_bytes}");
        assert_eq!(disk.free_bytes, 300 * MIB);
    }
}
