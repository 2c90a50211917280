//! Finds the block of a key with one access to memory for each table.
//!
//! The storage library checks a filter, searches the index of a table, and puts the block into its
//! cache. In a large store, each of these steps misses the processor cache several times, and they
//! cost three times as much as reading the block. So the engine keeps a hash table for each table,
//! which needs 7 bytes for each key. It is not stored: the engine reads a table once to build it.
//! Until then, the storage library serves the reads. The same pass collects the [`BlockStarts`] for scans,
//! and the [`References`] to large values.

use std::fs::File;
use std::ops::{Bound, Range};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::block_starts::BlockStarts;
use super::library::{self, BlockPlace, Caches, Slice, Table, TableRow};
use super::values::Reference;
use crate::Pacer;

/// A table with more blocks gets no index, because too few bits of a slot would remain for the hash.
const BLOCKS_MAX: usize = 1 << 20;

/// What the indexes of one engine have in common.
pub(crate) struct Indexing {
    /// The indexes contain the keys below this one.
    pub(super) bound: OnceLock<Box<[u8]>>,
    /// Clients must not know it, or they could choose keys that make the hash tables slow.
    pub(super) seed: u64,
    pub(super) caches: Caches,
    pub(super) pacer: Arc<Pacer>,
    /// The ids of the tables that the engine had when it was dropped.
    pub(super) last_tables: OnceLock<Vec<u64>>,
    pub(super) reads_with_full_cache: AtomicU64,
}

impl Indexing {
    /// Returns whether indexes contain such keys.
    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.bound.get().is_some_and(|bound| key < &bound[..])
    }

    /// Returns the hash of a key, if indexes contain such keys.
    pub(super) fn hash(&self, key: &[u8]) -> Option<u64> {
        self.contains(key).then(|| xxh3_64_with_seed(key, self.seed))
    }
}

/// A hash table with linear probing that maps the keys of a table to their blocks.
struct KeyIndex {
    /// A used slot has the number of a block plus one in the bits of `block_mask`, and bits of the hash in the others.
    slots: Box<[u32]>,
    block_mask: u32,
    /// The start of each block, and the end of the last one.
    offsets: Box<[u64]>,
    starts: Option<BlockStarts>,
    references: Option<Box<References>>,
}

/// The rows of a table that refer to value files. They are in memory, so that a large value also needs only one read.
struct References {
    /// Each of its blocks is a part of `rows`.
    index: KeyIndex,
    /// Each encoded reference, followed by its key.
    rows: Box<[u8]>,
}

impl References {
    fn get(&self, key: &[u8], hash: u64) -> Option<Reference> {
        self.index.blocks(hash).find_map(|place| {
            let row = &self.rows[usize::try_from(place.offset).ok()?..][..place.bytes as usize];
            Reference::decode(row.strip_suffix(key)?)
        })
    }
}

/// What a table has for a key.
pub(super) enum Stored {
    Value(Slice),
    Reference(Reference),
    Deleted,
}

impl From<TableRow> for Stored {
    fn from(row: TableRow) -> Self {
        match Reference::decode(row.value()) {
            _ if row.is_tombstone() => Self::Deleted,
            Some(reference) => Self::Reference(reference),
            None => Self::Value(row.into_value()),
        }
    }
}

impl KeyIndex {
    /// `keys` has the hash of each key, and the number of its block plus one.
    fn new(keys: &[(u64, u32)], offsets: Vec<u64>) -> Option<Self> {
        let blocks = u32::try_from(offsets.len()).ok().filter(|_| offsets.len() <= BLOCKS_MAX)?;
        let block_mask = blocks.next_power_of_two() - 1;
        // A search ends at an empty slot. A third of the slots stay empty, so that searches for missing keys are short.
        let slots = vec![0; keys.len() + keys.len() / 2 + 1].into();
        let mut index =
            Self { slots, block_mask, offsets: offsets.into(), starts: None, references: None };
        for &(hash, block) in keys {
            let empty = index.positions(hash).find(|position| index.slots[*position] == 0)?;
            index.slots[empty] = index.tag(hash) | block;
        }
        Some(index)
    }

    fn tag(&self, hash: u64) -> u32 {
        let [a, b, c, d, ..] = hash.to_le_bytes();
        u32::from_le_bytes([a, b, c, d]) & !self.block_mask
    }

    fn first_position(&self, hash: u64) -> usize {
        let position = (u128::from(hash) * self.slots.len() as u128) >> u64::BITS;
        usize::try_from(position).unwrap_or_default()
    }

    fn positions(&self, hash: u64) -> impl Iterator<Item = usize> + use<> {
        let first = self.first_position(hash);
        (first..self.slots.len()).chain(0..first)
    }

    /// Returns the blocks that may contain a key. A block with a newer version of the key comes first.
    fn blocks(&self, hash: u64) -> impl Iterator<Item = BlockPlace> {
        let slots = self.positions(hash).map(|position| self.slots[position]);
        let tag = self.tag(hash);
        let matching = slots.take_while(|slot| *slot != 0);
        matching.filter(move |slot| slot & !self.block_mask == tag).map(|slot| {
            let next = (slot & self.block_mask) as usize;
            let (start, end) = (self.offsets[next - 1], self.offsets[next]);
            BlockPlace { offset: start, bytes: u32::try_from(end - start).unwrap_or(u32::MAX) }
        })
    }
}

/// A table and the index of its keys. Views share it.
pub(super) struct IndexedTable {
    pub(super) table: Table,
    /// Contains `None` if the table could not be read. Its reads and the scrub report the error.
    index: OnceLock<Option<KeyIndex>>,
}

impl IndexedTable {
    pub(super) fn new(table: Table) -> Self {
        Self { table, index: OnceLock::new() }
    }

    fn index(&self) -> Option<&KeyIndex> {
        self.index.get()?.as_ref()
    }

    /// Builds the index if it is missing. Returns whether the table had to be read.
    pub(super) fn build_index(&self, indexing: &Indexing) -> bool {
        if indexing.bound.get().is_none() || self.index.get().is_some() {
            return false;
        }
        if !indexing.contains(self.table.first_key()) {
            self.index.set(KeyIndex::new(&[], vec![0])).ok();
            return false;
        }
        // `get_or_init` would make a flush wait for the compaction thread, which has a low priority.
        self.index.set(self.read_index(indexing).ok().flatten()).ok();
        true
    }

    fn read_index(&self, indexing: &Indexing) -> library::Result<Option<KeyIndex>> {
        let (mut keys, mut offsets, mut end) = (Vec::new(), vec![0], 0);
        let (mut key, mut starts) = (Vec::new(), BlockStarts::default());
        let (mut large_keys, mut row_ends, mut rows) = (Vec::new(), vec![0], Vec::new());
        'blocks: for (number, block) in (1..=u32::MAX).zip(self.table.read_blocks(&indexing.pacer)?)
        {
            let block = block?;
            end += block.stored_bytes();
            offsets.push(end);
            let is_single = block.row_count() == 1;
            for (position, row) in block.rows().enumerate() {
                row.write_key(block.data(), &mut key);
                let Some(hash) = indexing.hash(&key) else { break 'blocks };
                starts.push(&key, position == 0, is_single);
                keys.push((hash, number));
                let value = block.value(&row);
                if let Some(reference) = value.filter(|value| Reference::decode(value).is_some()) {
                    large_keys.push((hash, u32::try_from(row_ends.len()).unwrap_or(u32::MAX)));
                    rows.extend_from_slice(reference);
                    rows.extend_from_slice(&key);
                    row_ends.push(rows.len() as u64);
                }
            }
        }
        let references = KeyIndex::new(&large_keys, row_ends).filter(|_| !rows.is_empty());
        Ok(KeyIndex::new(&keys, offsets).map(|index| KeyIndex {
            starts: starts.finish(),
            references: references.map(|index| Box::new(References { index, rows: rows.into() })),
            ..index
        }))
    }

    /// Returns the size of the hash table, once it was built.
    pub(super) fn slot_count(&self) -> Option<usize> {
        Some(self.index()?.slots.len())
    }

    /// Returns the [`short_hash`] of each key, if the index has kept so many bits.
    pub(super) fn short_hashes(&self, bits: u32) -> Option<impl Iterator<Item = usize>> {
        let index = self.index().filter(|index| index.block_mask.leading_zeros() >= bits)?;
        let used = index.slots.iter().filter(|slot| **slot != 0);
        Some(used.map(move |slot| short_hash((*slot).into(), bits)))
    }

    /// Reads the slots in which most searches for a key end, to load them into the processor cache. The result has no meaning.
    pub(super) fn touch(&self, hash: u64) -> u32 {
        let Some(index) = self.index() else { return 0 };
        let first = index.first_position(hash);
        index.slots[first] ^ index.slots.get(first + 8).unwrap_or(&0)
    }

    /// Returns the newest row or tombstone of a key. `hash` is the result of [`Indexing::hash`].
    pub(super) fn get(
        &self,
        key: &[u8],
        hash: Option<u64>,
        indexing: &Indexing,
    ) -> library::Result<Option<Stored>> {
        let Some((hash, index)) = hash.zip(self.index()) else {
            return Ok(self.table.get(key)?.map(Stored::from));
        };
        for place in index.blocks(hash) {
            if let Some(reference) = self.reference(key, hash) {
                return Ok(Some(Stored::Reference(reference)));
            }
            // The caller caches the row, so the block is not cached.
            let block = self.table.read_block(&*self.file(indexing)?, place)?;
            if let Some(row) = block.get(key) {
                return Ok(Some(row.into()));
            }
        }
        Ok(None)
    }

    /// Returns the reference of a key, if the index has it.
    pub(super) fn reference(&self, key: &[u8], hash: u64) -> Option<Reference> {
        self.index()?.references.as_ref()?.get(key, hash)
    }

    /// Returns the block that most likely contains a key.
    pub(super) fn block(&self, hash: u64) -> Option<BlockPlace> {
        self.index()?.blocks(hash).next()
    }

    /// Returns the numbers of the blocks that may contain a range, if all keys of the range are indexed.
    pub(super) fn blocks_between(
        &self,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
        indexing: &Indexing,
    ) -> Option<Range<usize>> {
        let bound = &indexing.bound.get()?[..];
        let is_indexed = match bounds.1 {
            Bound::Included(end) => end < bound,
            Bound::Excluded(end) => end <= bound,
            Bound::Unbounded => false,
        };
        Some(self.index().filter(|_| is_indexed)?.starts.as_ref()?.between(bounds))
    }

    /// See [`BlockStarts::only_key`].
    pub(super) fn only_key(&self, block: usize) -> Option<&[u8]> {
        self.index()?.starts.as_ref()?.only_key(block)
    }

    /// Returns the start of each indexed block in the file, and the end of the last one.
    pub(super) fn block_offsets(&self) -> &[u64] {
        self.index().map_or(&[], |index| &index.offsets)
    }

    pub(super) fn file(&self, indexing: &Indexing) -> std::io::Result<Arc<File>> {
        indexing.caches.open_table(&self.table)
    }
}

/// Returns the highest bits of the part of a hash that a slot keeps.
pub(super) fn short_hash(hash: u64, bits: u32) -> usize {
    let [a, b, c, d, ..] = hash.to_le_bytes();
    (u32::from_le_bytes([a, b, c, d]) >> (u32::BITS - bits)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    fn starts(index: &KeyIndex, hash: u64) -> Vec<u64> {
        index.blocks(hash).map(|block| block.offset).collect()
    }

    #[test]
    fn index_finds_each_key_and_hardly_any_other() {
        let mut rng = fastrand::Rng::with_seed(1);
        for blocks in [1, 2, 3, 4, 255, 256, 5000] {
            let keys: Vec<_> = (0..3 * blocks).map(|key| (rng.u64(..), key / 3 + 1)).collect();
            let offsets = (0..=u64::from(blocks)).map(|block| block * 10).collect();
            let index = KeyIndex::new(&keys, offsets).unwrap();
            for (hash, block) in keys {
                assert!(starts(&index, hash).contains(&(u64::from(block - 1) * 10)), "{blocks}");
            }
            let wrong: usize = (0..10_000).map(|_| starts(&index, rng.u64(..)).len()).sum();
            assert!(wrong < 5, "{wrong} needless reads with {blocks} blocks");
        }
    }

    #[test]
    fn equal_hashes_keep_their_order_across_the_end_of_the_slots() {
        let keys = [1, 2, 3].map(|block| (u64::MAX, block));
        let index = KeyIndex::new(&keys, vec![0, 10, 20, 30]).unwrap();
        assert_eq!(starts(&index, u64::MAX), [0, 10, 20]);
    }
}
