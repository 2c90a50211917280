//! Ranges of keys that are known to contain only deleted keys.
//!
//! A deleted key stays in the store as a tombstone until compaction reaches it, and a scan must read
//! each tombstone. A scan that meets many of them looks for a *gap*, and continues after it. Gaps
//! exist only in memory. A missing gap costs time, but a gap with an existing key would hide it.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use bytes::Bytes;

/// A scan skips a gap only after tombstones with this [`row_cost`], because a seek costs as much.
pub const SEEK_COST: u64 = 32;

/// Memory of a gap without its keys, in bytes.
const GAP_BYTES: usize = 96;

/// Returns the work of reading a row with a value of this size. A row without a value costs 1.
pub fn row_cost(value_bytes: usize) -> u64 {
    1 + value_bytes as u64 / 1024
}

/// Returns the range of the keys from `first` up to and including `last`.
pub fn range_through(first: &[u8], last: &[u8]) -> Range<Bytes> {
    Bytes::copy_from_slice(first)..successor(last)
}

fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// Disjoint ranges without existing keys. Each has a mark, whose meaning the owner defines.
#[derive(Clone, Debug, Default)]
pub struct Gaps<M> {
    /// The excluded end and the mark of each gap, by its start.
    by_start: BTreeMap<Bytes, (Bytes, M)>,
    bytes: usize,
}

impl<M: Copy> Gaps<M> {
    /// Returns the gap that contains a key, with its mark.
    pub fn find(&self, key: &[u8]) -> Option<(Range<Bytes>, M)> {
        let (start, (end, mark)) = self.last_from(key).filter(|(_, (end, _))| key < &end[..])?;
        Some((start.clone()..end.clone(), *mark))
    }

    /// Returns whether a gap contains this key, or ends or starts directly next to it.
    pub fn touches(&self, key: &[u8]) -> bool {
        !self.by_start.is_empty()
            && self.last_from(&successor(key)).is_some_and(|(_, (end, _))| key <= &end[..])
    }

    /// Adds a gap, and joins it with the gaps that it touches. `join` combines their marks.
    pub fn insert(&mut self, mut range: Range<Bytes>, mut mark: M, join: impl Fn(M, M) -> M) {
        while let Some((start, (end, other))) =
            self.last_from(&range.end).filter(|(_, (end, _))| *end >= range.start)
        {
            let start = start.clone();
            mark = join(mark, *other);
            range = range.start.min(start.clone())..range.end.max(end.clone());
            self.remove(&start);
        }
        self.add(range, mark);
    }

    /// Excludes a key that exists now. The parts of its gap keep their mark.
    pub fn exclude(&mut self, key: &[u8]) {
        let Some((gap, mark)) = self.find(key) else { return };
        let excluded = range_through(key, key);
        self.remove(&gap.start);
        self.add(gap.start..excluded.start, mark);
        self.add(excluded.end..gap.end, mark);
    }

    /// Returns the memory use in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns each gap with its mark.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Range<Bytes>, M)> {
        self.by_start.iter().map(|(start, (end, mark))| (start.clone()..end.clone(), *mark))
    }

    /// Forgets the gap with this start.
    pub(crate) fn remove(&mut self, start: &[u8]) {
        if let Some((end, _)) = self.by_start.remove(start) {
            self.bytes -= GAP_BYTES + start.len() + end.len();
        }
    }

    fn add(&mut self, Range { start, end }: Range<Bytes>, mark: M) {
        if start < end {
            self.bytes += GAP_BYTES + start.len() + end.len();
            self.by_start.insert(start, (end, mark));
        }
    }

    /// Returns the last gap that starts at this key or before it.
    fn last_from(&self, key: &[u8]) -> Option<(&Bytes, &(Bytes, M))> {
        self.by_start.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_contain_exactly_the_inserted_keys_that_were_not_excluded() {
        // The list is sorted, and contains direct successors.
        let keys: Vec<Vec<u8>> =
            (1..8).flat_map(|byte| [vec![byte], vec![byte, 0], vec![byte, 0, 0]]).collect();
        let mut rng = fastrand::Rng::with_seed(1);
        let (mut gaps, mut is_inside) = (Gaps::default(), vec![false; keys.len()]);
        for _ in 0..2000 {
            let first = rng.usize(..keys.len());
            if rng.u8(..4) == 0 {
                let last = rng.usize(first..keys.len());
                gaps.insert(range_through(&keys[first], &keys[last]), (), |(), ()| ());
                is_inside[first..=last].fill(true);
            } else {
                gaps.exclude(&keys[first]);
                is_inside[first] = false;
            }
            let found: Vec<_> = keys.iter().map(|key| gaps.find(key).is_some()).collect();
            assert_eq!(found, is_inside);
        }
        gaps.insert(range_through(&[0], &[9]), (), |(), ()| ());
        assert_eq!(gaps.bytes(), GAP_BYTES + 3);
    }

    #[test]
    fn excluded_key_joins_both_parts_again() {
        let mut gaps = Gaps::default();
        gaps.insert(range_through(b"b", b"d"), 1, u8::max);
        gaps.exclude(b"c");
        assert_eq!([b"a", b"c", b"e"].map(|key| gaps.touches(key)), [false, true, false]);
        gaps.insert(range_through(b"c", b"c"), 2, u8::max);
        assert_eq!(gaps.find(b"b"), Some((range_through(b"b", b"d"), 2)));
    }
}
