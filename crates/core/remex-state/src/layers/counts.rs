//! [`Counts`]: the sizes of the ranges that clients are paging through.
//!
//! An etcd client requests the next page as a smaller range at the same revision, and gets the number of its keys. Counting
//! them for each page would take quadratic time. Only an import changes the keys of a revision, and it removes all entries.
//!
//! A client without a revision gets each page at a newer one. Its count follows from the earlier count and the changes since then.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use remex_model::{KeyRange, Revision};

/// Limit for the sum of [`Counted::bytes`].
const BYTES_MAX: usize = 1024 * 1024;

/// An entry counts with at least this size, which keeps the linear search short.
const ENTRY_BYTES_MIN: usize = 1024;

/// The number of keys in a range at a revision.
#[derive(Clone, Debug)]
pub(crate) struct Counted {
    pub(crate) range: KeyRange,
    pub(crate) revision: Revision,
    pub(crate) count: u64,
}

impl Counted {
    fn bytes(&self) -> usize {
        let KeyRange { start, end } = &self.range;
        ENTRY_BYTES_MIN.max(start.len() + end.as_ref().map_or(0, Bytes::len))
    }

    /// Returns the range that remains without `part`, which must be at the start or at the end of this range.
    pub(crate) fn without(&self, part: &KeyRange) -> Option<KeyRange> {
        let KeyRange { start, end } = &self.range;
        if *end == part.end && *start <= part.start {
            return Some(KeyRange { start: start.clone(), end: Some(part.start.clone()) });
        }
        let cut =
            part.end.as_ref().filter(|cut| *start == part.start && self.range.contains(cut))?;
        Some(KeyRange { start: cut.clone(), end: end.clone() })
    }
}

/// The newest counts, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Counts(Mutex<VecDeque<Counted>>);

impl Counts {
    /// Returns the smallest counted range that begins or ends with this range.
    pub(crate) fn find(&self, range: &KeyRange, revision: Revision) -> Option<Counted> {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let fits = |it: &&Counted| it.revision == revision && it.without(range).is_some();
        entries.iter().filter(fits).min_by_key(|it| it.count).cloned()
    }

    /// Returns the newest count of exactly this range up to a revision.
    pub(crate) fn find_earlier(&self, range: &KeyRange, revision: Revision) -> Option<Counted> {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.iter().rfind(|it| it.revision <= revision && it.range == *range).cloned()
    }

    pub(crate) fn add(&self, range: &KeyRange, revision: Revision, count: u64) {
        // The bounds may share their memory with a request or with a block of the engine.
        let (start, end) = (&range.start, range.end.as_deref());
        let range =
            KeyRange { start: Bytes::copy_from_slice(start), end: end.map(Bytes::copy_from_slice) };
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.push_back(Counted { range, revision, count });
        let mut bytes: usize = entries.iter().map(Counted::bytes).sum();
        while bytes > BYTES_MAX
            && let Some(oldest) = entries.pop_front()
        {
            bytes -= oldest.bytes();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_counts_are_forgotten_at_the_size_limit() {
        let (counts, range) = (Counts::default(), KeyRange::prefix(vec![b'k'; BYTES_MAX / 8]));
        (1..=5).for_each(|revision| counts.add(&range, Revision(revision), 7));
        let is_kept = |revision| counts.find(&range, Revision(revision)).is_some();
        assert_eq!([1, 2, 5, 6].map(is_kept), [false, true, true, false]);
    }
}
