//! Measures disk space, and decides when the disk is full.
//!
//! An acknowledged write must also fit into the engine later. So writes are refused while there is
//! still space for all changes in memory, the next log segment, and compaction. Reads, deletes and
//! compaction continue. Writes are accepted again once enough space is free.

use remex_model::{DiskUsage, Revision};

/// The reserve of a large store on a large disk: one log segment, the buffers in memory (written once and
/// merged once), and a copy of the buffers that wait for compaction.
const RESERVE_BYTES_MAX: u64 = 640 << 20;

/// The reserve of an empty store, for the writes that arrive before the next measurement, and for deletes.
const RESERVE_BYTES_MIN: u64 = 16 << 20;

/// The log is never copied, so it counts for the reserve only up to the usual size of its next segment.
const SEGMENT_BYTES: u64 = 64 << 20;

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

/// Returns [`Capacity::store_bytes`] for a log and for the data in the engine and in memory.
pub fn store_bytes(log_bytes: u64, data_bytes: u64) -> u64 {
    data_bytes.saturating_add(log_bytes.min(SEGMENT_BYTES))
}

/// The size of a file system, and of the store for which it keeps a reserve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// The size of the file system in bytes.
    pub total_bytes: u64,
    /// The free disk space in bytes.
    pub free_bytes: u64,
    /// Whether hardly any more files can be created.
    pub lacks_inodes: bool,
    /// The most that the store may have to write before it can free space: see [`store_bytes`].
    pub store_bytes: u64,
}

impl Capacity {
    /// Describes a disk with the reserve for a store of any size.
    pub fn new(total_bytes: u64, free_bytes: u64) -> Self {
        Self { total_bytes, free_bytes, lacks_inodes: false, store_bytes: u64::MAX }
    }

    /// Returns the same disk with the reserve for these [`store_bytes`].
    #[must_use]
    pub fn for_store(self, store_bytes: u64) -> Self {
        Self { store_bytes, ..self }
    }

    /// Returns the disk after the store has shrunk by this size, which can also lower the reserve.
    #[must_use]
    pub fn after_freeing(self, bytes: u64) -> Self {
        let free_bytes = self.free_bytes.saturating_add(bytes);
        Self { free_bytes, store_bytes: self.store_bytes.saturating_sub(bytes), ..self }
    }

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
        let reserve = self.reserve();
        self.free_bytes < (reserve + reserve / 2).max(AMPLE_BYTES.min(self.total_bytes / 10))
    }

    /// Returns how much data may wait for compaction, so that its copy fits on the disk. `None` if there is ample space.
    pub fn unmerged_bytes_max(self) -> Option<u64> {
        let bytes = (self.available_bytes() / 2).min(self.total_bytes / UNMERGED_DISK_PART);
        (self.free_bytes < AMPLE_BYTES).then(|| bytes.max(self.reserve() / UNMERGED_RESERVE_PART))
    }

    /// Returns the free space beyond the reserve.
    pub fn available_bytes(self) -> u64 {
        self.free_bytes.saturating_sub(self.reserve())
    }

    /// Returns whether the node must free space, because the disk is full or soon will be. A snapshot never causes that.
    pub fn is_short_of_space(self) -> bool {
        self.free_bytes < self.kept_free_bytes()
    }

    /// Returns the free space below which [`Self::is_short_of_space`] is true.
    pub fn kept_free_bytes(self) -> u64 {
        self.reserve() + self.reserve() / HYSTERESIS_PART
    }

    /// Returns the size of the largest new file after which the disk is not full.
    pub(crate) fn file_bytes_max(self) -> u64 {
        self.free_bytes.saturating_sub(self.kept_free_bytes())
    }

    /// Returns the reserve, which is smaller for a small store and on a small disk.
    pub(crate) fn reserve(self) -> u64 {
        let wanted = self.store_bytes.saturating_add(RESERVE_BYTES_MIN);
        wanted.min(RESERVE_BYTES_MAX).min(self.total_bytes / RESERVE_PART)
    }

    /// Limits a size to 1/32 of the disk. The limit is at least `min`.
    pub fn scale(self, wanted: u64, min: u64) -> u64 {
        wanted.min((self.total_bytes / UNIT_PART).max(min))
    }
}

/// What a full disk lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Shortage {
    /// Less than the reserve is free.
    #[default]
    Bytes,
    /// See [`Capacity::lacks_inodes`].
    Inodes,
    /// A write has exceeded a disk quota, which the size of the file system does not show.
    Quota,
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
    /// Whether puts would be accepted after all keys were deleted.
    pub deleting_helps: bool,
    /// Whether less than half of the reserve is free. Then a follower also refuses puts that the
    /// leader could take, because the follower may have no space to apply them.
    pub(crate) is_exhausted: bool,
    /// Number of bytes that may wait for compaction before a flush waits too.
    pub(crate) unmerged_bytes_max: Option<u64>,
    /// Why the disk is full, if it is.
    pub shortage: Shortage,
    /// See [`Capacity::store_bytes`].
    pub store_bytes: u64,
    /// Whether a full disk stays so until a margin beyond the reserve is free.
    pub needs_margin: bool,
    /// The oldest revision, if the replica has dropped its whole history because of this measurement.
    pub history_dropped_before: Option<Revision>,
}

/// Returns the disk space from a new measurement of all disks that a write needs. The last one has the
/// engine. Each disk has its
/// own reserve. One full disk is enough to refuse puts.
pub(crate) fn measure(
    disks: &[Capacity],
    used_bytes: u64,
    needs_margin: bool,
    exceeds_quota: bool,
) -> Space {
    let needed =
        |disk: &Capacity| if needs_margin { disk.kept_free_bytes() } else { disk.reserve() };
    let shortage = if exceeds_quota {
        Some(Shortage::Quota)
    } else if disks.iter().any(|disk| disk.lacks_inodes) {
        Some(Shortage::Inodes)
    } else {
        disks.iter().any(|disk| disk.free_bytes < needed(disk)).then_some(Shortage::Bytes)
    };
    let full = shortage.is_some();
    let available = |disk: &&Capacity| i128::from(disk.free_bytes) - i128::from(disk.reserve());
    let fullest = disks.iter().min_by_key(available);
    let missing =
        disks.iter().map(|disk| disk.kept_free_bytes().saturating_sub(disk.free_bytes)).max();
    let small = disks.last().filter(|disk| disk.total_bytes <= EARLY_DISK_BYTES_MAX);
    let free_bytes = fullest.map_or(0, |disk| disk.free_bytes);
    Space {
        disk: DiskUsage { used_bytes, free_bytes, full },
        available_bytes: fullest
            .filter(|_| !full)
            .map_or(0, |disk| disk.free_bytes.saturating_sub(disk.reserve())),
        missing_bytes: missing.filter(|_| full).unwrap_or(0),
        unmerged_bytes_max: small.and_then(|disk| disk.unmerged_bytes_max()),
        is_exhausted: disks.iter().any(|disk| disk.free_bytes < disk.reserve() / 2),
        shortage: shortage.unwrap_or_default(),
        store_bytes: fullest.map_or(0, |disk| disk.store_bytes),
        needs_margin,
        deleting_helps: false,
        history_dropped_before: None,
    }
}

/// Returns whether all disks have enough space without the `data_bytes` of the engine, which is on the last one.
/// The log does not count, because it keeps its last segments.
pub(crate) fn deleting_helps(disks: &[Capacity], data_bytes: u64) -> bool {
    let Some(engine) = disks.last() else { return false };
    disks.iter().all(|disk| {
        let freed = disk.after_freeing(data_bytes);
        // One file system can change a little between its two measurements.
        let has_engine = disk.total_bytes == engine.total_bytes
            && disk.free_bytes.abs_diff(engine.free_bytes) < 1 << 20;
        // On another disk, only the reserve shrinks.
        let after = if has_engine { freed } else { disk.for_store(freed.store_bytes) };
        !after.is_short_of_space()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn capacity(total: u64, free: u64) -> Capacity {
        // The store wants a reserve of 256 MiB.
        Capacity::new(total * MIB, free * MIB).for_store(240 * MIB)
    }

    #[test]
    fn deleting_frees_neither_the_log_nor_its_disk() {
        let disk = |free: u64, store: u64| capacity(400, free).for_store(store * MIB);
        assert!(!deleting_helps(&[disk(23, 9)], MIB));
        assert!(deleting_helps(&[disk(8, 80)], 60 * MIB));
        assert!(!deleting_helps(&[disk(8, 80), disk(300, 80)], 60 * MIB));
    }

    #[test]
    fn reserve_grows_with_the_store() {
        let reserve = |(log, data)| {
            capacity(100_000, 0).for_store(store_bytes(log * MIB, data * MIB)).reserve() / MIB
        };
        assert_eq!([(8, 0), (500, 0), (200, 100), (200, 9000)].map(reserve), [24, 80, 180, 640]);
    }

    #[test]
    fn disk_with_free_bytes_is_full_without_inodes_or_quota() {
        let disk = capacity(100_000, 50_000);
        let space = measure(&[Capacity { lacks_inodes: true, ..disk }, disk], 0, false, false);
        assert_eq!((space.disk.full, space.shortage), (true, Shortage::Inodes));
        let space = measure(&[disk], 0, false, true);
        assert_eq!((space.disk.full, space.shortage), (true, Shortage::Quota));
    }

    #[test]
    fn disk_is_full_below_the_reserve_until_a_margin_is_free() {
        let measure = |free, was_full| measure(&[capacity(100_000, free)], 0, was_full, false);
        assert!(!measure(256, false).disk.full);
        assert!(measure(255, false).disk.full);
        assert!(measure(300, true).disk.full, "the margin is not free yet");
        assert_eq!(measure(300, true).missing_bytes, 20 * MIB);
        assert!(!measure(320, true).disk.full);
        assert!(!measure(128, true).is_exhausted && measure(127, true).is_exhausted);
    }

    #[test]
    fn small_disk_has_a_small_reserve_and_small_files() {
        let measure = |free| measure(&[capacity(80, free)], 0, false, false);
        assert!(!measure(20).disk.full);
        assert_eq!(measure(19).available_bytes, 0, "disk full");
        assert_eq!(measure(26).available_bytes, 6 * MIB);
        assert_eq!(capacity(80, 80).scale(64 * MIB, 4 * MIB), 4 * MIB);
        assert_eq!(capacity(1024, 0).scale(64 * MIB, 4 * MIB), 32 * MIB);
        assert_eq!(capacity(100_000, 0).scale(64 * MIB, 4 * MIB), 64 * MIB);
    }

    #[test]
    fn copy_of_unmerged_data_fits_on_a_small_disk() {
        for total in [48, 512, 513, 1024, 2048, 4096, 8192] {
            for free in [total / 8, total / 4, total / 2] {
                let space = measure(&[capacity(total, free)], 0, false, false);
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
            let after = super::measure(&[Capacity { free_bytes, ..disk }], 0, true, false);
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
            super::measure(&disks, 0, false, false)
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
