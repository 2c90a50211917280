//! The gaps of one view of the tables, which its scans share.

use std::ops::Range;
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use bytes::Bytes;

use crate::Gaps;

/// Memory limit for the gaps of a view, in bytes. Each flush and merge copies the gaps, and a forgotten gap costs only
/// one slow scan.
const GAPS_BYTES_MAX: usize = 1 << 20;

/// The gaps of one view. The mark of a gap estimates the cost of reading its tombstones.
#[derive(Default)]
pub(super) struct ViewGaps(RwLock<Gaps<u64>>);

impl Clone for ViewGaps {
    fn clone(&self) -> Self {
        Self(RwLock::new(self.read().clone()))
    }
}

impl ViewGaps {
    /// Returns the gap that contains a key.
    pub(super) fn find(&self, key: &[u8]) -> Option<Range<Bytes>> {
        self.read().find(key).map(|(gap, _)| gap)
    }

    /// Adds a gap. At the memory limit, forgets the gaps that save the least work.
    pub(super) fn insert(&self, gap: Range<Bytes>, cost: u64) {
        let mut gaps = self.0.write().unwrap_or_else(PoisonError::into_inner);
        gaps.insert(gap, cost, u64::saturating_add);
        if gaps.bytes() > GAPS_BYTES_MAX {
            let mut by_cost: Vec<_> = gaps.iter().map(|(gap, cost)| (cost, gap.start)).collect();
            by_cost.sort_unstable();
            // Half of the memory is freed, so that the next inserts need not sort again.
            for (_, start) in by_cost {
                if gaps.bytes() > GAPS_BYTES_MAX / 2 {
                    gaps.remove(&start);
                }
            }
        }
    }

    pub(super) fn read(&self) -> RwLockReadGuard<'_, Gaps<u64>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::range_through;

    #[test]
    fn memory_limit_keeps_the_gap_that_saves_most() {
        let gaps = ViewGaps::default();
        for number in 0..1000_u32 {
            let key = [&number.to_be_bytes()[..], &[7; 1000]].concat();
            gaps.insert(range_through(&key, &key), if number == 0 { 200_000 } else { 200 });
            assert!(gaps.read().bytes() <= GAPS_BYTES_MAX);
        }
        assert!(gaps.find(&[&[0; 4][..], &[7; 1000]].concat()).is_some());
    }
}
