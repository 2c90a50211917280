//! [`PageSize`]: how many keys a request may read without filling the memory of etcd.
//!
//! etcd limits a page only by its number of keys, and loads all their values, even for a request without values. No request shows
//! the sizes beforehand. So a page is normally so short that it fits even if all its values are large.
//!
//! For many small values, such pages cost etcd more than the keys in them. Pages are therefore long if the size of etcd's
//! database leaves no space for many large values.

use prost::Message;
use remex_etcd::proto::KeyValue;

/// etcd holds a page twice, and its garbage collector can double that again.
const PAGE_BYTES_MAX: u64 = 24 << 20;

/// This many values fill [`PAGE_BYTES_MAX`] at etcd's default limit of 1.5 MiB.
const SHORT_PAGE_KEYS: u64 = 16;

const LONG_PAGE_KEYS: u64 = 512;

/// The size of a page if its values are like the last ones.
const PAGE_BYTES: u64 = 4 << 20;

/// What the database adds to each key: a revision, and a place in the directory of a page.
const ENTRY_OVERHEAD_BYTES: u64 = 33;

/// An unread key is assumed to be as small as the smallest one in the last page, and never larger than this. So a wrong
/// assumption hides at most this much for each key.
const ASSUMED_BYTES_MAX: u64 = 384;

pub(in crate::import) struct PageSize {
    /// The limit for the next page.
    pub(super) keys: u64,
    /// The part of the database that the read keys do not explain. It includes the history.
    unread_bytes: u64,
}

impl PageSize {
    pub(super) fn new(database_bytes: Option<u64>) -> Self {
        Self { keys: 1, unread_bytes: database_bytes.unwrap_or(u64::MAX) }
    }

    /// Returns to the shortest page, because the last one may be more than a connection survives.
    pub(in crate::import) fn begin_again(&mut self) {
        self.keys = 1;
    }

    /// Notes a write to etcd during the scan.
    pub(in crate::import) fn add_change(&mut self, change: &KeyValue) {
        self.unread_bytes = self.unread_bytes.saturating_add(stored_bytes(change));
    }

    /// Chooses the limit after a page.
    pub(super) fn update(&mut self, page: &[KeyValue], unread_keys: u64) {
        let sizes = Vec::from_iter(page.iter().map(stored_bytes));
        let Some(smallest) = sizes.iter().min() else { return };
        let largest = sizes.iter().max().unwrap_or(smallest);
        self.unread_bytes = self.unread_bytes.saturating_sub(sizes.iter().sum());
        let assumed_bytes = unread_keys.saturating_mul(ASSUMED_BYTES_MAX.min(*smallest));
        let may_hide_large_values =
            self.unread_bytes.saturating_sub(assumed_bytes) > PAGE_BYTES_MAX;
        let keys_max = if may_hide_large_values { SHORT_PAGE_KEYS } else { LONG_PAGE_KEYS };
        self.keys = (PAGE_BYTES / largest).clamp(1, keys_max.min(2 * self.keys));
    }
}

/// Returns the space that a key takes in the database.
fn stored_bytes(kv: &KeyValue) -> u64 {
    let bytes = kv.encoded_len() as u64 + ENTRY_OVERHEAD_BYTES;
    // etcd leaves a tenth of each page empty, except for the pages of large values.
    bytes + bytes.min(ASSUMED_BYTES_MAX) / 9
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads runs of values, each with its number and size. Checks the memory, and returns the number of pages.
    fn count_pages(runs: &[(usize, usize)], knows_size: bool) -> usize {
        let mut keys = Vec::new();
        for (count, bytes) in runs {
            keys.extend(vec![
                KeyValue { value: vec![0; *bytes].into(), ..KeyValue::default() };
                *count
            ]);
        }
        let mut size = PageSize::new(knows_size.then(|| keys.iter().map(stored_bytes).sum()));
        let mut rest = &keys[..];
        let mut pages = 0;
        while !rest.is_empty() {
            let page = rest.split_off(..rest.len().min(size.keys.try_into().unwrap())).unwrap();
            assert!(page.iter().map(stored_bytes).sum::<u64>() <= PAGE_BYTES_MAX);
            size.update(page, rest.len() as u64);
            pages += 1;
        }
        pages
    }

    #[test]
    fn pages_are_long_only_if_no_large_values_can_follow() {
        let [small, medium, large] = [(50_000, 50), (100, 8000), (500, 1_500_000)];
        assert!(count_pages(&[small], true) < 120);
        assert!(count_pages(&[large, small], true) < 400);
        assert!(count_pages(&[small], false) > 3000);
        assert!(count_pages(&[medium, large, small, large], true) > 3000);
    }
}
