//! [`Boundaries`]: the first keys of all buckets.

use std::ops::Range;

/// Memory of a boundary without its key.
pub(super) const ENTRY_BYTES: usize = size_of::<Entry>();

#[derive(Debug)]
struct Entry {
    key_start: usize,
    key_length: u32,
    id: u32,
}

/// Keys in order. A key has a *position* in this order, and an *id*, which is the number of keys that were inserted earlier.
#[derive(Debug, Default)]
pub(super) struct Boundaries {
    entries: Vec<Entry>,
    /// Each creation of a key searches the boundaries. In one allocation, they cause few cache misses.
    keys: Vec<u8>,
}

impl Boundaries {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn key(&self, position: usize) -> &[u8] {
        self.key_of(&self.entries[position])
    }

    pub(super) fn id(&self, position: usize) -> usize {
        self.entries[position].id as usize
    }

    pub(super) fn ids(&self, positions: Range<usize>) -> impl Iterator<Item = usize> {
        self.entries[positions].iter().map(|entry| entry.id as usize)
    }

    /// Returns the position of a key, or as the error the position at which it belongs.
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        self.entries.binary_search_by(|entry| self.key_of(entry).cmp(key))
    }

    /// Returns the number of boundaries that are lower than a key.
    pub(super) fn count_below(&self, key: &[u8]) -> usize {
        self.entries.partition_point(|entry| self.key_of(entry) < key)
    }

    pub(super) fn insert(&mut self, position: usize, key: &[u8]) {
        let entry = Entry {
            key_start: self.keys.len(),
            key_length: u32::try_from(key.len()).expect("the log encodes a length in 32 bits"),
            id: u32::try_from(self.len()).expect("2^32 buckets do not fit into memory"),
        };
        self.entries.insert(position, entry);
        self.keys.extend_from_slice(key);
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.entries.capacity() * ENTRY_BYTES + self.keys.capacity()
    }

    fn key_of(&self, entry: &Entry) -> &[u8] {
        &self.keys[entry.key_start..][..entry.key_length as usize]
    }
}
