//! [`Walk`]: decides which keys a page reads next, and which of them it shows.

use bytes::Bytes;
use remex_model::{Item, Key, KeyRange, List, Order, Revision};

use super::text::Pattern;
use super::{Browse, Decode, Excerpt, Page};
use crate::range::memory_bytes;

/// Limits for the number of keys in one read. Reads grow while their keys are useful, and shrink in large folders.
const READ_KEYS: (usize, usize) = (16, 1024);
/// A page ends after it has read keys and values of this size, in bytes.
pub(super) const READ_BYTES_MAX: usize = 64 << 20;
/// A page ends after it has searched or listed this number of keys and folders.
pub(super) const VISITS_MAX: usize = 20_000;
/// A page ends after it has collected keys and values of this size, in bytes.
const PAGE_BYTES_MAX: usize = 4 << 20;

/// What the next read returns. A page that shows values reads names first, because it needs no value from within a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reading {
    /// Everything that the page shows.
    AtOnce,
    /// Keys without their values.
    Names,
    /// This number of keys with their values. None of them is in a folder.
    Values(usize),
}

/// The state of one page.
#[derive(Debug)]
pub(super) struct Walk {
    list: List,
    browse: Browse,
    pattern: Pattern,
    decode: Decode,
    /// The keys that the walk has not passed yet.
    rest: KeyRange,
    page: Page,
    read_keys: usize,
    reading: Reading,
    visits: usize,
    read_bytes: usize,
    page_bytes: usize,
    has_overflowed: bool,
}

impl Walk {
    pub(super) fn new(list: &List, browse: &Browse, decode: Decode) -> Self {
        let mut walk = Self {
            list: list.clone(),
            browse: browse.clone(),
            pattern: Pattern::new(&browse.text),
            decode,
            rest: list.range.clone(),
            page: Page::default(),
            read_keys: READ_KEYS.0,
            reading: Reading::AtOnce,
            visits: 0,
            read_bytes: 0,
            page_bytes: 0,
            has_overflowed: false,
        };
        if let Some(after) = &list.after {
            walk.pass(after, walk.folder_of(after).as_ref());
        }
        walk
    }

    /// Avoids the values of the keys in folders, at the price of more reads.
    pub(super) fn with_names_first(mut self) -> Self {
        if self.needs_values() && !self.browse.delimiter.is_empty() {
            self.reading = Reading::Names;
        }
        self
    }

    fn needs_values(&self) -> bool {
        !self.list.keys_only || self.searches_values()
    }

    /// Returns whether some keys of the last read must be read again.
    pub(super) fn lacks_values(&self) -> bool {
        matches!(self.reading, Reading::Values(_))
    }

    pub(super) fn is_search(&self) -> bool {
        !self.pattern.is_empty()
    }

    fn searches_values(&self) -> bool {
        self.is_search() && self.browse.in_values
    }

    /// Returns whether a next page would begin at a later key than this one.
    pub(super) fn has_moved(&self) -> bool {
        self.visits > 0
    }

    pub(super) fn has_done_enough(&self) -> bool {
        self.visits >= VISITS_MAX || self.read_bytes >= READ_BYTES_MAX
    }

    /// Returns whether the walk has found a key or a folder that does not fit into the page.
    pub(super) fn has_overflowed(&self) -> bool {
        self.has_overflowed
    }

    /// Returns the next read in a part of the range, or `None` if the walk has passed that part.
    pub(super) fn next_read(&self, part: &KeyRange) -> Option<List> {
        let range = Some(self.rest.intersection(part)).filter(|range| !range.is_empty())?;
        let mut list =
            List { range, limit: self.read_keys, order: self.list.order, ..List::default() };
        match self.reading {
            Reading::AtOnce => list.keys_only = !self.needs_values(),
            Reading::Names => list.keys_only = true,
            Reading::Values(keys) => list.limit = keys,
        }
        Some(list)
    }

    /// Adds the keys of a read to the page, until it overflows.
    pub(super) fn visit(&mut self, items: Vec<Item>) {
        self.read_bytes += memory_bytes(&items);
        let count = items.len();
        let mut useful = 0;
        let mut lacking = 0;
        for (position, item) in items.into_iter().enumerate() {
            if self.has_overflowed || !self.rest.contains(item.key.as_bytes()) {
                continue;
            }
            if self.reading == Reading::Names && self.folder_of(&item.key).is_none() {
                lacking += 1;
            } else if lacking > 0 {
                break;
            } else {
                self.add(item);
            }
            useful = position + 1;
        }
        if self.lacks_values() {
            self.reading = Reading::Names;
            return;
        }
        if lacking > 0 {
            self.reading = Reading::Values(lacking);
        }
        let keys = if 2 * useful > count { 2 * count } else { useful };
        self.read_keys = keys.clamp(READ_KEYS.0, READ_KEYS.1);
    }

    fn add(&mut self, mut item: Item) {
        let (key, folder) = (item.key.clone(), self.folder_of(&item.key));
        let is_searched = folder.is_none() && self.searches_values();
        let (excerpt, decoded) =
            if is_searched { self.locate(&item.record.value.bytes) } else { (None, None) };
        let name = folder.as_ref().unwrap_or(&key).as_bytes();
        if excerpt.is_some() || decoded.is_some() || self.pattern.is_in(name) {
            let count = self.page.items.len() + self.page.folders.len();
            if count >= self.list.limit.max(1) || self.page_bytes > PAGE_BYTES_MAX {
                self.has_overflowed = true;
                return;
            }
            if self.list.keys_only || folder.is_some() {
                item.record.value.bytes = Bytes::new();
            }
            self.page_bytes += name.len() + item.record.value.bytes.len();
            self.page_bytes +=
                excerpt.iter().chain(&decoded).map(|it| it.text.len()).sum::<usize>();
            self.page.decoded.extend(decoded.map(|excerpt| (key.clone(), excerpt)));
            match &folder {
                Some(folder) => self.page.folders.push(folder.clone()),
                None => self.page.items.push((item, excerpt)),
            }
        }
        self.visits += 1;
        self.pass(&key, folder.as_ref());
        self.page.after = Some(key);
    }

    /// Returns the places of the text in the stored and in the decoded value.
    fn locate(&self, value: &[u8]) -> (Option<Excerpt>, Option<Excerpt>) {
        let decoded = (self.decode)(value);
        let stored = decoded.as_ref().is_none_or(|it| !it.hides_bytes).then_some(value);
        let locate = |bytes: &[u8]| self.pattern.locate(bytes);
        (stored.and_then(locate), decoded.and_then(|it| locate(it.text.as_bytes())))
    }

    /// Returns the folder that stands for a key.
    fn folder_of(&self, key: &Key) -> Option<Key> {
        let delimiter = Some(&self.browse.delimiter[..]).filter(|it| !it.is_empty())?;
        let mut end = self.list.range.start.len();
        for _ in 0..self.browse.depth.max(1) {
            let mut windows = key.as_bytes().get(end..)?.windows(delimiter.len());
            end += windows.position(|window| window == delimiter)? + delimiter.len();
        }
        // A slice would keep the whole block of the storage engine in memory.
        Some(Key::new(key.as_bytes()[..end].to_vec()))
    }

    /// Continues after a key, or after all keys of its folder.
    fn pass(&mut self, key: &Key, folder: Option<&Key>) {
        let passed = match folder {
            Some(folder) => KeyRange::prefix(folder.bytes().clone()),
            None => KeyRange::single(key),
        };
        match (self.list.order, passed.end) {
            (Order::Ascending, Some(end)) => self.rest.start = end,
            (Order::Ascending, None) => self.rest.end = Some(Bytes::new()),
            (Order::Descending, _) => self.rest.end = Some(passed.start),
        }
    }

    pub(super) fn finish(self, revision: Revision, is_complete: bool) -> Page {
        let after = self.page.after.filter(|_| !is_complete);
        Page { revision, after, ..self.page }
    }
}
