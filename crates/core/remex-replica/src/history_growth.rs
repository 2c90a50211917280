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
    pub(crate) fn exhausts(
        &mut self,
        disk: Capacity,
        history_bytes: u64,
        unwritten_bytes: u64,
    ) -> bool {
        let smallest_bytes = self.smallest_bytes.unwrap_or(u64::MAX).min(history_bytes);
        self.smallest_bytes = Some(smallest_bytes);
        // A history at its size limit does not grow, although its new part needs space before the old one frees any.
        let new_bytes = (history_bytes - smallest_bytes).max(unwritten_bytes.min(history_bytes));
        let is_exhausted = (FREE_BYTES_MIN..disk.reserve() / 2).contains(&disk.free_bytes);
        is_exhausted && new_bytes >= disk.free_bytes.max(GROWTH_BYTES_MIN.min(disk.reserve() / 4))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_history_exhausts_the_reserve() {
        let mut growth = HistoryGrowth::default();
        let mut exhausts = |free: u64, history: u64, unwritten: u64| {
            growth.exhausts(Capacity::new(1 << 40, free << 20), history << 20, unwritten << 20)
        };
        assert!(
            !exhausts(1, 500, 0) && !exhausts(1, 505, 5),
            "another program has filled the disk"
        );
        assert!(exhausts(100, 600, 0) && exhausts(20, 500, 30));
        assert!(!exhausts(400, 1000, 0), "most of the reserve is free");
        assert!(!exhausts(0, 1000, 30), "nothing can be freed");
    }
}
