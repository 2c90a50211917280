//! [`Counts`]: the sizes of the ranges that clients are paging through.
//!
//! An etcd client requests the next page as a smaller range at the same revision, and gets the number of its keys. Counting
//! them for each page would take quadratic time. Only an import changes the keys of a revision, and it removes all entries.
//!
//! A client without a revision gets each page at a newer one. Its count follows from the earlier count and the changes since then.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{KeyRange, Revision};

use super::list::PAGE_BYTES_MAX;
use crate::state::State;

/// Limit for the sum of [`Counted::bytes`].
const BYTES_MAX: usize = 1024 * 1024;

/// An entry counts with at least this size, which keeps the linear search short.
const ENTRY_BYTES_MIN: usize = 1024;

/// Number of changes that [`Counted::count_at`] reads in one page.
const PAGE_CHANGES: usize = 256;

/// [`Counted::count_at`] reads at most this number of pages.
const PAGES_MAX: usize = 256;

/// [`Counted::count_at`] reads the records of at most this number of changes, because each can need a search in the history.
const CHANGES_MAX: usize = 1024;

/// Reading a change costs about as much as counting this number of keys.
const KEYS_PER_CHANGE: u64 = 4;

/// The number of keys in a range at a revision.
#[derive(Clone, Debug)]
pub(super) struct Counted {
    pub(super) range: KeyRange,
    revision: Revision,
    pub(super) count: u64,
}

impl Counted {
    fn bytes(&self) -> usize {
        let KeyRange { start, end } = &self.range;
        ENTRY_BYTES_MIN.max(start.len() + end.as_ref().map_or(0, Bytes::len))
    }

    /// Returns the number of keys at the same or a later revision. `None` if the changes since the count are too many, too
    /// large, or not readable.
    pub(super) fn count_at<E: Engine, S: Deref<Target = State<E>>>(
        &self,
        state: &impl Fn() -> S,
        revision: Revision,
    ) -> Option<u64> {
        if revision.get() - self.revision.get() > self.count / KEYS_PER_CHANGE {
            return None;
        }
        let (ranges, mut after, mut count) = ([self.range.clone()], self.revision, self.count);
        let (mut changes, mut bytes) = (0, 0);
        for _ in 0..PAGES_MAX {
            if after >= revision {
                return Some(count);
            }
            let keys = state().changed_keys(&ranges, after, PAGE_CHANGES).ok()?;
            if changes + keys.count() > CHANGES_MAX || bytes > PAGE_BYTES_MAX {
                return None;
            }
            let page = keys.read(state, true).ok()?;
            for change in page.changes.iter().take_while(|change| change.revision <= revision) {
                count += u64::from(change.record.is_some());
                count = count.checked_sub(u64::from(change.previous.is_some()))?;
                let records = change.record.iter().chain(&change.previous);
                bytes += records.map(|record| record.value.bytes.len()).sum::<usize>();
            }
            changes += page.changes.len();
            after = page.through;
        }
        None
    }

    /// Returns the range that remains without `part`, which must be at the start or at the end of this range.
    pub(super) fn without(&self, part: &KeyRange) -> Option<KeyRange> {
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
    pub(super) fn find(&self, range: &KeyRange, revision: Revision) -> Option<Counted> {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let fits = |it: &&Counted| it.revision == revision && it.without(range).is_some();
        entries.iter().filter(fits).min_by_key(|it| it.count).cloned()
    }

    /// Returns the newest count of exactly this range up to a revision.
    pub(super) fn find_earlier(&self, range: &KeyRange, revision: Revision) -> Option<Counted> {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.iter().rfind(|it| it.revision <= revision && it.range == *range).cloned()
    }

    pub(super) fn add(&self, range: &KeyRange, revision: Revision, count: u64) {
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
