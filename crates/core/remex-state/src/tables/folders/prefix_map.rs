//! [`PrefixMap`]: finds the longest prefix of a key with a binary search, because every write needs it.

use bytes::Bytes;
use remex_model::KeyRange;

/// The position of an entry is valid until the next insertion or removal.
#[derive(Clone, Debug)]
pub(super) struct PrefixMap<T> {
    /// Ordered by prefix, so each entry follows those that contain it.
    pub(super) entries: Vec<Entry<T>>,
}

#[derive(Clone, Debug)]
pub(super) struct Entry<T> {
    pub(super) prefix: Bytes,
    /// The position of the next shorter prefix that contains this one.
    pub(super) parent: Option<usize>,
    pub(super) value: T,
}

impl<T> Default for PrefixMap<T> {
    fn default() -> Self {
        Self { entries: Vec::new() }
    }
}

impl<T> PrefixMap<T> {
    /// Returns the position of the longest prefix of a key.
    pub(super) fn find(&self, key: &[u8]) -> Option<usize> {
        if self.entries.is_empty() {
            return None;
        }
        self.find_before(self.count_through(key), key)
    }

    /// Returns the position of exactly this prefix.
    pub(super) fn position(&self, prefix: &[u8]) -> Option<usize> {
        self.find(prefix).filter(|found| self.entries[*found].prefix.len() == prefix.len())
    }

    fn count_through(&self, key: &[u8]) -> usize {
        self.entries.partition_point(|entry| *entry.prefix <= *key)
    }

    /// Each prefix of a key is also a prefix of the last entry before the key, so only the parents of that entry can match.
    fn find_before(&self, end: usize, key: &[u8]) -> Option<usize> {
        let mut position = end.checked_sub(1)?;
        while !key.starts_with(&self.entries[position].prefix) {
            position = self.entries[position].parent?;
        }
        Some(position)
    }

    /// Returns, in order, the positions of the entries that can be the longest prefix of a key in a range.
    pub(super) fn overlapping(&self, range: &KeyRange) -> impl Iterator<Item = usize> {
        let first_inner = self.count_through(&range.start);
        let mut outer = Vec::new();
        let mut next = self.find_before(first_inner, &range.start);
        while let Some(position) = next {
            outer.push(position);
            let Entry { prefix, parent, .. } = &self.entries[position];
            // If a prefix contains the whole range, shorter prefixes apply to none of its keys.
            next =
                parent.filter(|_| KeyRange::prefix(prefix.clone()).intersection(range) != *range);
        }
        let inner = (first_inner..self.entries.len())
            .take_while(|position| range.contains(&self.entries[*position].prefix));
        outer.into_iter().rev().chain(inner)
    }

    /// Adds a prefix that is not in the map.
    pub(super) fn insert(&mut self, prefix: Bytes, value: T) {
        let position = self.count_through(&prefix);
        self.entries.insert(position, Entry { prefix, parent: None, value });
        self.link_from(position);
    }

    pub(super) fn retain(&mut self, is_kept: impl FnMut(&Entry<T>) -> bool) {
        self.entries.retain(is_kept);
        self.link_from(0);
    }

    fn link_from(&mut self, first: usize) {
        for position in first..self.entries.len() {
            self.entries[position].parent =
                self.find_before(position, &self.entries[position].prefix);
        }
    }
}

impl<T> std::ops::Index<usize> for PrefixMap<T> {
    type Output = T;

    fn index(&self, position: usize) -> &T {
        &self.entries[position].value
    }
}

impl<T> std::ops::IndexMut<usize> for PrefixMap<T> {
    fn index_mut(&mut self, position: usize) -> &mut T {
        &mut self.entries[position].value
    }
}
