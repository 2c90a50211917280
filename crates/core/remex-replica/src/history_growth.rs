//! Notices when new history is about to use up the reserve of a full disk.
//!
//! A full node still applies deletes, and the puts of a leader with free space. Both add history. Without any free space, the
//! engine could no longer compact, and so not even deletes would help. Dropping the whole history needs no compaction.
//! If another program has filled the disk and the history hardly grows, it stays.

use crate::Capacity;

/// Less new history than this, or than a quarter of the reserve, is not why the disk is full.
const GROWTH_BYTES_MIN: u64 = 16 << 20;

/// With less free space, the engine cannot even record that the history is dropped, so no byte would become free.
const FREE_BYTES_MIN: u64 = 64 << 10;

/// All sizes are those before compression.
#[derive(Debug, Default)]
pub(crate) struct HistoryGrowth {
    /// The smallest size of the history since the disk became full.
    smallest_bytes: Option<u64>,
}

impl HistoryGrowth {
    /// Returns whether the history that is new since the disk became full exceeds the space that is left.
    /// `unwritten_bytes` is the size of the changes in memory if their flush has failed.
    /// `is_blocked` is true if these changes have reached the memory limit.
    pub(crate) fn exhausts(
        &mut self,
        disk: Capacity,
        history_bytes: u64,
        unwritten_bytes: u64,
        is_blocked: bool,
    ) -> bool {
        let smallest_bytes = self.smallest_bytes.unwrap_or(u64::MAX).min(history_bytes);
        self.smallest_bytes = Some(smallest_bytes);
        // A history at its size limit does not grow, although its new part needs space before the old one frees any.
        let new_bytes = (history_bytes - smallest_bytes).max(unwritten_bytes.min(history_bytes));
        let is_exhausted = (FREE_BYTES_MIN..disk.reserve() / 2).contains(&disk.free_bytes);
        // On a small disk, the memory limit is below the minimum, which a blocked replica would therefore never reach.
        let bytes_min = if is_blocked { 0 } else { GROWTH_BYTES_MIN.min(disk.reserve() / 4) };
        is_exhausted && new_bytes >= disk.free_bytes.max(bytes_min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_history_exhausts_the_reserve() {
        let mut growth = HistoryGrowth::default();
        let mut exhausts = |free: u64, history: u64, unwritten: u64| {
            let disk = Capacity::new(1 << 40, free << 20);
            growth.exhausts(disk, history << 20, unwritten << 20, false)
        };
        assert!(
            !exhausts(1, 500, 0) && !exhausts(1, 505, 5),
            "another program has filled the disk"
        );
        assert!(exhausts(100, 600, 0) && exhausts(20, 500, 30));
        assert!(!exhausts(400, 1000, 0), "most of the reserve is free");
        assert!(!exhausts(0, 1000, 30), "nothing can be freed");
    }

    #[test]
    fn little_history_yields_if_it_blocks_the_replica() {
        let mut growth = HistoryGrowth::default();
        let disk = Capacity::new(150 << 20, 2 << 20);
        assert!(!growth.exhausts(disk, 8 << 20, 4 << 20, false));
        assert!(growth.exhausts(disk, 8 << 20, 4 << 20, true));
    }
}
