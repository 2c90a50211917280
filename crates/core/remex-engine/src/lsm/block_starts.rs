//! Finds the blocks of a table that contain a range of keys.

use std::ops::{Bound, Range};

/// Keys with a long common prefix could need as much memory as the table itself. Blocks have 4 KiB or more.
const BYTES_PER_BLOCK_MAX: usize = 256;

/// For each block, a short key that is not above its keys and not below those of earlier blocks.
#[derive(Default)]
pub(super) struct BlockStarts {
    keys: Vec<u8>,
    /// The place of each key in `keys`.
    places: Vec<Range<u32>>,
    /// For each block, whether its key in `keys` is that of its only row.
    is_only_key: Vec<bool>,
    /// The last key of all blocks.
    last: Vec<u8>,
}

impl BlockStarts {
    /// Adds the next key of the table. `is_single` says whether its block has no other row.
    pub(super) fn push(&mut self, key: &[u8], starts_block: bool, is_single: bool) {
        if starts_block {
            let length = match is_single && key.len() <= BYTES_PER_BLOCK_MAX {
                true => key.len(),
                false => key.len().min(shared_bytes(&self.last, key) + 1),
            };
            self.is_only_key.push(is_single && length == key.len());
            let position = |keys: &[u8]| u32::try_from(keys.len()).unwrap_or(u32::MAX);
            let start = position(&self.keys);
            self.keys.extend_from_slice(&key[..length]);
            self.places.push(start..position(&self.keys));
        }
        self.last.clear();
        self.last.extend_from_slice(key);
    }

    /// Returns `None` if the keys need too much memory.
    pub(super) fn finish(mut self) -> Option<Self> {
        self.keys.shrink_to_fit();
        self.places.shrink_to_fit();
        self.is_only_key.shrink_to_fit();
        (self.keys.len() <= self.places.len() * BYTES_PER_BLOCK_MAX).then_some(self)
    }

    fn key(&self, place: &Range<u32>) -> &[u8] {
        &self.keys[place.start as usize..place.end as usize]
    }

    /// Returns the key of a block that has only one row, unless the key is too long.
    pub(super) fn only_key(&self, block: usize) -> Option<&[u8]> {
        self.is_only_key[block].then(|| self.key(&self.places[block]))
    }

    /// Returns the numbers of the blocks that may contain keys within the bounds.
    pub(super) fn between(&self, (start, end): (Bound<&[u8]>, Bound<&[u8]>)) -> Range<usize> {
        let key = |place: &Range<u32>| self.key(place);
        let first = match start {
            Bound::Included(start) | Bound::Excluded(start) if start > &self.last[..] => {
                return 0..0;
            }
            Bound::Included(start) | Bound::Excluded(start) => {
                self.places.partition_point(|place| key(place) < start).saturating_sub(1)
            }
            Bound::Unbounded => 0,
        };
        let blocks = self.places[first..].partition_point(|place| match end {
            Bound::Included(end) => key(place) <= end,
            Bound::Excluded(end) => key(place) < end,
            Bound::Unbounded => true,
        });
        first..first + blocks
    }
}

/// Returns the length of the common prefix.
fn shared_bytes(first: &[u8], second: &[u8]) -> usize {
    first.iter().zip(second).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests {
    use std::ops::RangeBounds;

    use super::*;

    fn starts(blocks: &[&[Vec<u8>]]) -> Option<BlockStarts> {
        let mut starts = BlockStarts::default();
        for block in blocks {
            for (position, key) in block.iter().enumerate() {
                starts.push(key, position == 0, block.len() == 1);
            }
        }
        starts.finish()
    }

    #[test]
    fn range_has_each_block_with_a_key_and_at_most_one_more_at_each_end() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut key = || (0..rng.usize(1..6)).map(|_| rng.u8(..3)).collect::<Vec<_>>();
        // Equal keys are versions of one row.
        let mut keys: Vec<_> = (0..90).map(|_| key()).collect();
        keys.sort();
        let blocks: Vec<_> = keys.chunks(3).collect();
        let starts = starts(&blocks).unwrap();
        for round in 0..3000 {
            let mut ends = [key(), key()];
            ends.sort();
            let bound = |key, kind: usize| {
                [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][kind % 3]
            };
            let bounds = (bound(&ends[0][..], round), bound(&ends[1][..], round / 3));
            let contains = |key: &Vec<u8>| RangeBounds::<[u8]>::contains(&bounds, &key[..]);
            let needed: Vec<_> =
                (0..blocks.len()).filter(|it| blocks[*it].iter().any(contains)).collect();
            let found = starts.between(bounds);
            assert!(needed.iter().all(|block| found.contains(block)), "{bounds:?}");
            // The versions of an excluded start can fill more blocks.
            let is_excluded = matches!(bounds.0, Bound::Excluded(_));
            assert!(found.len() <= needed.len() + 2 || is_excluded, "{bounds:?}");
        }
    }

    #[test]
    fn only_a_block_with_one_short_key_has_a_known_key() {
        let keys = [&b"a1"[..], b"a2", b"b-single", &[b'c'; 300], b"d"].map(Vec::from);
        let starts = starts(&[&keys[..2], &keys[2..3], &keys[3..4], &keys[4..]]).unwrap();
        let known = [0, 1, 2, 3].map(|block| starts.only_key(block));
        assert_eq!(known, [None, Some(&b"b-single"[..]), None, Some(b"d")]);
    }

    #[test]
    fn only_keys_with_a_long_common_prefix_need_too_much_memory() {
        let fits = |prefix: &[u8], suffix: &[u8]| {
            let keys: Vec<_> = (0..10).map(|key| [prefix, &[key], suffix].concat()).collect();
            starts(&keys.chunks(1).collect::<Vec<_>>()).is_some()
        };
        assert!(fits(&[], &[7; 1000]));
        assert!(!fits(&[7; 1000], &[]));
    }
}
