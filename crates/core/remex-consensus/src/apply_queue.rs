//! Committed entries that wait to be applied.
//!
//! Applying an entry can read the disk, and the caller handles no message meanwhile. So the core returns the entries in small
//! slices, between which the caller can send heartbeats, vote, and confirm reads.

use std::collections::VecDeque;

use raft::eraftpb::Entry;

use crate::EntryKind;
use crate::tail::memory_bytes;

/// A slice ends with the entry that reaches this size.
const SLICE_BYTES: usize = 32 * 1024;

/// A slice also takes all entries beyond this size. So a node that applies too slowly delays its acknowledgements, and gets
/// fewer entries.
const WAITING_BYTES_MAX: usize = 8 * 1024 * 1024;

#[derive(Debug, Default)]
pub(crate) struct ApplyQueue {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// The last entry that changes the membership. It never waits, because elections depend on it (`core/membership.rs`).
    last_change: u64,
    /// What the current slice may still take.
    entries_left: usize,
    bytes_left: usize,
}

impl ApplyQueue {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn start_slice(&mut self, entries_max: usize) {
        self.entries_left = entries_max;
        self.bytes_left = SLICE_BYTES;
    }

    pub(crate) fn extend(&mut self, committed: Vec<Entry>) {
        for entry in committed {
            if EntryKind::of_raft(&entry) == EntryKind::Membership {
                self.last_change = entry.index;
            }
            self.bytes += memory_bytes(&entry);
            self.entries.push_back(entry);
        }
    }

    /// Takes the entries that belong to the current slice.
    pub(crate) fn take(&mut self) -> Vec<Entry> {
        let mut taken = Vec::new();
        while let Some(next) = self.entries.front() {
            let fits = self.entries_left > 0 && self.bytes_left > 0;
            let may_wait = next.index > self.last_change && self.bytes <= WAITING_BYTES_MAX;
            if !fits && may_wait {
                break;
            }
            let bytes = memory_bytes(next);
            self.bytes -= bytes;
            self.bytes_left = self.bytes_left.saturating_sub(bytes);
            self.entries_left = self.entries_left.saturating_sub(1);
            taken.extend(self.entries.pop_front());
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::raft_entry;

    /// Returns the number of entries in each slice.
    fn slice(entries: &[(EntryKind, usize)]) -> Vec<usize> {
        let mut queue = ApplyQueue::default();
        for (index, &(kind, bytes)) in (1..).zip(entries) {
            queue.extend(vec![raft_entry(index, 1, kind, vec![0; bytes].into())]);
        }
        let mut lengths = Vec::new();
        while queue.len() > 0 {
            queue.start_slice(2);
            lengths.push(queue.take().len());
        }
        lengths
    }

    #[test]
    fn slice_is_limited_in_entries_and_in_bytes() {
        assert_eq!(slice(&[(EntryKind::Data, 1); 5]), [2, 2, 1]);
        assert_eq!(slice(&[(EntryKind::Data, SLICE_BYTES); 2]), [1, 1]);
    }

    #[test]
    fn change_of_members_and_excess_do_not_wait() {
        let small = (EntryKind::Data, 1);
        assert_eq!(slice(&[small, small, small, (EntryKind::Membership, 1), small]), [4, 1]);
        assert_eq!(slice(&[(EntryKind::Data, WAITING_BYTES_MAX / 2); 4]), [3, 1]);
    }
}
