//! The end of the log in memory. The Raft library reads it through [`Storage`].
//!
//! All unapplied entries stay in memory. Applied entries stay up to a limit, for followers that lag
//! slightly. Older entries must be read from disk: [`Storage::entries`] returns "temporarily
//! unavailable", and the Raft library asks again once the entries are fetched.
//!
//! The terms of all entries are stored as runs of entries with the same term.

use std::cell::RefCell;
use std::collections::VecDeque;

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Storage, StorageError};
use remex_model::Index;

use crate::InitialState;
use crate::conf::conf_state;

/// A request of the Raft library for entries that are no longer in memory.
#[derive(Debug)]
pub(crate) struct EntriesRequest {
    pub(crate) low: u64,
    pub(crate) high: u64,
    pub(crate) context: GetEntriesContext,
}

/// The end of the log.
#[derive(Debug)]
pub(crate) struct Tail {
    hard_state: HardState,
    conf_state: ConfState,
    /// First entry of the log on disk.
    first_index: u64,
    /// Last entry of the log.
    last_index: u64,
    /// Last entry that was applied. A snapshot of this node includes at least this entry.
    applied: u64,
    /// First index and term of each run of entries with the same term. The first run includes
    /// `first_index - 1`.
    terms: Vec<(u64, u64)>,
    /// Entries in memory: a suffix of the log.
    entries: VecDeque<Entry>,
    entries_bytes: usize,
    entries_bytes_max: usize,
    /// Entries that were read from disk for a lagging follower.
    fetched: Vec<Entry>,
    requests: RefCell<Vec<EntriesRequest>>,
}

impl Tail {
    pub(crate) fn new(start: &InitialState, last_index: Index, entries_bytes_max: usize) -> Self {
        let entries: VecDeque<Entry> = start.entries.iter().map(crate::Entry::to_raft).collect();
        Self {
            hard_state: start.hard_state.to_raft(),
            conf_state: conf_state(&start.membership),
            first_index: start.first_index.get().max(1),
            last_index: last_index.get(),
            applied: start.applied.get(),
            terms: start.terms.iter().map(|&(index, term)| (index.get(), term.get())).collect(),
            entries_bytes: entries.iter().map(memory_bytes).sum(),
            entries,
            entries_bytes_max,
            fetched: Vec::new(),
            requests: RefCell::new(Vec::new()),
        }
    }

    /// Appends entries. They replace existing entries from the first new index on.
    pub(crate) fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        self.truncate(first.index);
        for entry in entries {
            assert_eq!(entry.index, self.last_index + 1, "entries follow each other");
            if self.terms.last().is_none_or(|&(_, term)| term != entry.term) {
                self.terms.push((entry.index, entry.term));
            }
            self.last_index = entry.index;
            self.entries_bytes += memory_bytes(entry);
            self.entries.push_back(entry.clone());
        }
    }

    fn truncate(&mut self, from: u64) {
        while let Some(entry) = self.entries.pop_back_if(|entry| entry.index >= from) {
            self.entries_bytes -= memory_bytes(&entry);
        }
        while self.terms.pop_if(|(first, _)| *first >= from).is_some() {}
        self.last_index = self.last_index.min(from - 1);
        self.debug_assert_bytes();
    }

    /// Marks entries up to `applied` as applied. Removes the oldest applied entries above the
    /// memory limit.
    pub(crate) fn applied(&mut self, applied: u64) {
        assert!(applied >= self.applied, "the applied index never decreases");
        assert!(applied <= self.last_index, "only entries of the log are applied");
        self.applied = applied;
        while self.entries_bytes > self.entries_bytes_max
            && let Some(entry) = self.entries.pop_front_if(|entry| entry.index <= applied)
        {
            self.entries_bytes -= memory_bytes(&entry);
        }
        self.debug_assert_bytes();
    }

    fn debug_assert_bytes(&self) {
        debug_assert!(
            !self.entries.is_empty() || self.entries_bytes == 0,
            "an empty list has no bytes"
        );
    }

    /// Removes the entries before `first_index`, because the log on disk starts there now. The term
    /// of the entry before `first_index` stays known.
    pub(crate) fn trim(&mut self, first_index: u64) {
        if first_index <= self.first_index {
            return;
        }
        self.first_index = first_index;
        let runs = self.terms.partition_point(|&(first, _)| first < first_index);
        self.terms.drain(..runs.saturating_sub(1));
        while let Some(entry) = self.entries.pop_front_if(|entry| entry.index < first_index) {
            self.entries_bytes -= memory_bytes(&entry);
        }
        debug_assert!(
            self.terms.get(1).is_none_or(|&(first, _)| first >= first_index),
            "only one run of terms starts before the log"
        );
        self.debug_assert_bytes();
    }

    /// Takes the requests for entries that must be read from disk.
    pub(crate) fn take_requests(&mut self) -> Vec<EntriesRequest> {
        std::mem::take(self.requests.get_mut())
    }

    /// Stores entries that were read from disk. Entries that the log has replaced since are ignored
    /// later.
    pub(crate) fn set_fetched(&mut self, entries: Vec<Entry>) {
        self.fetched = entries;
    }

    fn memory_first(&self) -> u64 {
        self.entries.front().map_or(self.last_index + 1, |entry| entry.index)
    }

    fn term_of(&self, index: u64) -> Option<u64> {
        if index + 1 < self.first_index || index > self.last_index {
            return None;
        }
        if index == 0 {
            return Some(0);
        }
        let run = self.terms.partition_point(|&(first, _)| first <= index);
        Some(self.terms.get(run.checked_sub(1)?)?.1)
    }
}

/// The approximate size of an entry in memory, in bytes.
pub(crate) fn memory_bytes(entry: &Entry) -> usize {
    entry.data.len() + entry.context.len() + 128
}

/// Returns the first entries of an iterator, up to `bytes_max` bytes but at least one.
fn bounded<'a>(entries: impl Iterator<Item = &'a Entry>, bytes_max: Option<u64>) -> Vec<Entry> {
    let mut bytes: u64 = 0;
    let mut out = Vec::new();
    for entry in entries {
        bytes = bytes.saturating_add(memory_bytes(entry) as u64);
        if !out.is_empty() && bytes_max.is_some_and(|max| bytes > max) {
            break;
        }
        out.push(entry.clone());
    }
    out
}

impl Storage for Tail {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.conf_state.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let max_size = max_size.into();
        if low < self.first_index {
            return Err(Error::Store(StorageError::Compacted));
        }
        if high > self.last_index + 1 {
            return Err(Error::Store(StorageError::Unavailable));
        }
        let memory_first = self.memory_first();
        if low >= memory_first {
            let skip = usize::try_from(low - memory_first).map_err(overflow)?;
            let take = usize::try_from(high - low).map_err(overflow)?;
            return Ok(bounded(self.entries.iter().skip(skip).take(take), max_size));
        }
        let is_current =
            |entry: &&Entry| entry.index < high && self.term_of(entry.index) == Some(entry.term);
        let fetched = self.fetched.iter().skip_while(|entry| entry.index < low);
        let found = bounded(fetched.take_while(is_current), max_size);
        if found.first().is_some_and(|entry| entry.index == low) {
            return Ok(found);
        }
        if context.can_async() {
            // Entries that are still in memory can be missing in the log on disk.
            let high = high.min(memory_first);
            self.requests.borrow_mut().push(EntriesRequest { low, high, context });
            return Err(Error::Store(StorageError::LogTemporarilyUnavailable));
        }
        Err(Error::Store(StorageError::Unavailable))
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index + 1 < self.first_index {
            return Err(Error::Store(StorageError::Compacted));
        }
        self.term_of(index).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.first_index)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last_index)
    }

    /// Returns index and term of a snapshot. Followers fetch its data over a separate connection.
    fn snapshot(&self, _request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        let Some(term) = self.term_of(self.applied).filter(|_| self.applied > 0) else {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        };
        let mut snapshot = Snapshot::default();
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (self.applied, term);
        Ok(snapshot)
    }
}

fn overflow(error: std::num::TryFromIntError) -> Error {
    Error::Store(StorageError::Other(Box::new(error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, term: u64) -> Entry {
        Entry { index, term, data: vec![0; 100].into(), ..Entry::default() }
    }

    fn tail() -> Tail {
        let mut tail = Tail::new(&InitialState::default(), Index(0), 4 * 228);
        tail.append(&[entry(1, 1), entry(2, 1), entry(3, 2), entry(4, 2), entry(5, 3)]);
        tail
    }

    fn indexes(entries: &[Entry]) -> Vec<u64> {
        entries.iter().map(|entry| entry.index).collect()
    }

    #[test]
    fn terms_are_stored_as_runs() {
        let tail = tail();
        let terms: Vec<_> = (0..=5).map(|index| tail.term(index).unwrap()).collect();
        assert_eq!(terms, [0, 1, 1, 2, 2, 3]);
        assert!(tail.term(6).is_err());
    }

    #[test]
    fn append_replaces_existing_entries() {
        let mut tail = tail();
        tail.append(&[entry(3, 4)]);
        assert_eq!(tail.last_index().unwrap(), 3);
        assert_eq!(tail.term(3).unwrap(), 4);
        assert!(tail.term(4).is_err());
        assert_eq!(tail.terms, [(1, 1), (3, 4)]);
    }

    #[test]
    fn old_entries_are_fetched_from_disk() {
        let mut tail = tail();
        tail.applied(4);
        assert_eq!(tail.memory_first(), 2);
        let low = tail.entries(1, 4, None, GetEntriesContext::empty(true));
        assert!(matches!(low, Err(Error::Store(StorageError::LogTemporarilyUnavailable))));
        let requests = tail.take_requests();
        assert_eq!((requests[0].low, requests[0].high), (1, 2));
        tail.set_fetched(vec![entry(1, 1), entry(2, 1)]);
        let served = tail.entries(1, 4, None, GetEntriesContext::empty(true)).unwrap();
        assert_eq!(indexes(&served), [1, 2]);
    }

    /// Seed 85 of the simulator: a leader requested entries from disk up to its last one. The last
    /// one was not written yet, so the node stopped.
    #[test]
    fn entries_in_memory_are_not_fetched_from_disk() {
        let mut tail = tail();
        tail.applied(3);
        tail.append(&[entry(6, 3)]);
        assert!(tail.entries(1, 7, None, GetEntriesContext::empty(true)).is_err());
        assert_eq!(tail.take_requests()[0].high, tail.memory_first());
    }

    #[test]
    fn fetched_entries_are_ignored_after_the_log_replaced_them() {
        let mut tail = tail();
        tail.applied(3);
        tail.set_fetched(vec![entry(1, 1), entry(2, 1)]);
        tail.append(&[entry(2, 9)]);
        let served = tail.entries(1, 3, None, GetEntriesContext::empty(true)).unwrap();
        assert_eq!(indexes(&served), [1]);
    }

    #[test]
    fn trimmed_log_keeps_the_term_before_its_first_entry() {
        let mut tail = tail();
        tail.set_fetched(vec![entry(1, 1), entry(2, 1), entry(3, 2)]);
        tail.trim(4);
        assert_eq!(tail.first_index().unwrap(), 4);
        assert_eq!(tail.terms, [(3, 2), (5, 3)]);
        let terms: Vec<_> = (0..=6).map(|index| tail.term(index).ok()).collect();
        assert_eq!(terms, [None, None, None, Some(2), Some(2), Some(3), None]);
        let below = tail.entries(3, 5, None, GetEntriesContext::empty(true));
        assert!(matches!(below, Err(Error::Store(StorageError::Compacted))));
        assert_eq!(
            indexes(&tail.entries(4, 6, None, GetEntriesContext::empty(true)).unwrap()),
            [4, 5]
        );
        tail.trim(2);
        assert_eq!(tail.first_index().unwrap(), 4, "removed entries stay removed");
        tail.trim(6);
        assert_eq!((tail.term(5).unwrap(), tail.last_index().unwrap()), (3, 5));
        tail.append(&[entry(6, 3)]);
        assert_eq!(tail.term(6).unwrap(), 3);
    }

    #[test]
    fn snapshot_contains_the_last_applied_entry() {
        let mut tail = tail();
        assert!(tail.snapshot(0, 2).is_err(), "no entry was applied");
        tail.applied(4);
        let offered = tail.snapshot(0, 2).unwrap();
        assert_eq!((offered.get_metadata().index, offered.get_metadata().term), (4, 2));
    }

    #[test]
    fn unapplied_entries_stay_in_memory() {
        let mut tail = tail();
        tail.applied(0);
        assert_eq!(tail.memory_first(), 1);
    }
}
