//! The content that the log of a node must have, as recorded by the checks.

use std::collections::VecDeque;

use remex_consensus::{Entry, EntryKind, HardState};
use remex_model::{Index, Term};
use xxhash_rust::xxh3::xxh3_64;

use super::committed_log::CommittedLog;
use crate::node_ids::INITIAL_ENTRY;
use crate::violation::CheckResult;

/// Identifies a log entry. Two entries with equal digests are considered equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryDigest {
    pub(crate) term: Term,
    pub(crate) hash: u64,
    pub(crate) changes_membership: bool,
}

impl EntryDigest {
    pub(crate) fn of(entry: &Entry) -> Self {
        let changes_membership = entry.kind == EntryKind::Membership;
        Self { term: entry.term, hash: xxh3_64(&entry.data), changes_membership }
    }
}

/// A write to the log that the node has not synced yet.
#[derive(Clone, Debug)]
pub(crate) struct PendingWrite {
    pub(crate) hard_state: Option<HardState>,
    pub(crate) first: Index,
    pub(crate) digests: Vec<EntryDigest>,
}

/// Digests of all entries from entry 1, which creates the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EntryDigests(Vec<EntryDigest>);

impl Default for EntryDigests {
    fn default() -> Self {
        Self(vec![EntryDigest { term: INITIAL_ENTRY.1, hash: 0, changes_membership: false }])
    }
}

impl EntryDigests {
    fn empty() -> Self {
        Self(Vec::new())
    }

    /// Returns the digests of all log entries up to `last`.
    fn up_to(other: &Self, last: Index) -> Self {
        let mut digests = other.clone();
        digests.truncate(last);
        digests
    }

    pub(crate) fn get(&self, index: Index) -> Option<EntryDigest> {
        let position = usize::try_from(index.get().checked_sub(1)?).ok()?;
        self.0.get(position).copied()
    }

    pub(crate) fn last(&self) -> Index {
        Index(self.0.len() as u64)
    }

    /// Removes the digests of all log entries after `last`.
    pub(crate) fn truncate(&mut self, last: Index) {
        self.0.truncate(usize::try_from(last.get()).unwrap_or(usize::MAX));
    }

    /// Replaces the digests of all log entries from `first` on.
    pub(crate) fn replace_from(&mut self, first: Index, digests: &[EntryDigest]) {
        self.truncate(Index(first.get() - 1));
        self.0.extend_from_slice(digests);
    }
}

/// The log of a node in memory and on disk. Entries stay in this record after the node has removed
/// their segment.
#[derive(Debug)]
pub(crate) struct ExpectedLog {
    /// All entries that the node has written, synced or not.
    pub(crate) all: EntryDigests,
    pub(crate) synced: EntryDigests,
    pub(crate) synced_hard_state: HardState,
    /// Writes that are not synced, oldest first.
    pub(crate) pending: VecDeque<PendingWrite>,
    /// Set while the node clears its log after a snapshot. The commit index is the last entry of
    /// the snapshot.
    pub(crate) clearing: Option<HardState>,
    /// Whether the disk was replaced by an older backup.
    pub(crate) is_old: bool,
    /// Entries that were synced before the disk was replaced. Acknowledgements of them may still be
    /// in transit.
    before_restore: EntryDigests,
    /// Whether the disk was lost.
    pub(crate) is_gone: bool,
}

impl Default for ExpectedLog {
    /// Returns the log of a node that creates the cluster.
    fn default() -> Self {
        let (commit, term) = INITIAL_ENTRY;
        Self {
            all: EntryDigests::default(),
            synced: EntryDigests::default(),
            synced_hard_state: HardState { term, vote: None, commit },
            pending: VecDeque::new(),
            clearing: None,
            is_old: false,
            before_restore: EntryDigests::empty(),
            is_gone: false,
        }
    }
}

impl ExpectedLog {
    /// Returns the log of a node that has no data.
    pub(crate) fn empty() -> Self {
        Self {
            all: EntryDigests::empty(),
            synced: EntryDigests::empty(),
            synced_hard_state: HardState::default(),
            ..Self::default()
        }
    }

    /// Completes the clearing of a log if the log now begins after the snapshot. All earlier
    /// entries are committed and in the engine.
    pub(crate) fn finish_clearing(&mut self, first: Index, committed_log: &CommittedLog) {
        let Some(hard_state) = self.clearing.take() else { return };
        if first == hard_state.commit.next() {
            self.synced = EntryDigests::up_to(&committed_log.committed, hard_state.commit);
            self.synced_hard_state = hard_state;
            self.pending.clear();
        }
    }

    pub(crate) fn append(
        &mut self,
        hard_state: Option<HardState>,
        entries: &[Entry],
    ) -> CheckResult {
        let first = entries.first().map_or(self.all.last().next(), |entry| entry.index);
        if first == Index(0) || first > self.all.last().next() {
            let detail = format!("entry {first} is written after entry {}", self.all.last());
            return Err(("log_matching", detail));
        }
        let digests: Vec<EntryDigest> = entries.iter().map(EntryDigest::of).collect();
        if !digests.is_empty() {
            self.all.replace_from(first, &digests);
        }
        self.pending.push_back(PendingWrite { hard_state, first, digests });
        Ok(())
    }

    pub(crate) fn sync(&mut self, writes: usize) {
        for write in self.pending.drain(..writes) {
            if let Some(hard_state) = write.hard_state {
                self.synced_hard_state = hard_state;
            }
            if !write.digests.is_empty() {
                self.synced.replace_from(write.first, &write.digests);
            }
        }
    }

    /// Records the content of the log after a restart. All recovered entries are synced. If the
    /// disk is an older backup, the entries before its first one were committed, because only
    /// committed entries are removed.
    pub(crate) fn recover(
        &mut self,
        hard_state: HardState,
        first: Index,
        digests: &[EntryDigest],
        committed_log: &CommittedLog,
    ) {
        self.pending.clear();
        if std::mem::take(&mut self.is_old) {
            let earlier = EntryDigests::up_to(&committed_log.committed, Index(first.get() - 1));
            self.before_restore = std::mem::replace(&mut self.synced, earlier);
        }
        self.synced.replace_from(first, digests);
        self.synced_hard_state = hard_state;
        self.all = self.synced.clone();
    }

    /// Whether the node has synced this entry, on its current disk or before the disk was replaced.
    pub(crate) fn has_synced(&self, index: Index, digest: EntryDigest) -> bool {
        self.synced.get(index) == Some(digest) || self.before_restore.get(index) == Some(digest)
    }

    pub(crate) fn synced_last(&self) -> Index {
        self.synced.last()
    }
}
