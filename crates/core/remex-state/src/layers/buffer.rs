//! The write buffer: applied changes that are not in the engine yet.
//!
//! For each written key, the buffer contains a *chain*: the record before the first write (the
//! *base*), and all later versions. A flush writes the last version to the table `current`, and
//! each replaced version to the table `history`.
//!
//! Keys and values share the memory of their log entries. So the buffer counts the size of whole
//! entries ([`Buffer::bytes`]). Records from an earlier buffer are copied, because they would keep
//! the entries of that buffer in memory.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::{Range, RangeBounds};

use bytes::{Bytes, BytesMut};
use remex_engine::{Gaps, range_through, row_cost};
use remex_model::{Message, Revision};

use super::lazy_record::PartialRecord;
use super::record::StoredRecord;
use crate::error::Fatal;

/// Memory that each key in the write buffer needs in addition to its data, in bytes. Includes its
/// share of half-full tree nodes.
const CHAIN_BYTES: usize = 340;
/// Memory that each further version of a key needs in addition to its value, in bytes.
const VERSION_BYTES: usize = 96;
/// Memory of a line in the change log, in bytes.
const LINE_BYTES: usize = 48;
/// A buffer with a higher limit reserves lists only for this size, in bytes.
const RESERVED_BYTES_MAX: usize = 64 << 20;

/// Number of classes of audit records.
pub(crate) const AUDIT_CLASSES: usize = 3;

/// The state of a key from one revision on.
#[derive(Clone, Debug)]
pub(crate) enum Version {
    Put(StoredRecord),
    Deleted(Revision),
}

impl Version {
    /// Returns the revision that created this version.
    pub(crate) fn revision(&self) -> Revision {
        match self {
            Self::Put(record) => record.mod_revision,
            Self::Deleted(revision) => *revision,
        }
    }

    pub(crate) fn record(&self) -> Option<&StoredRecord> {
        match self {
            Self::Put(record) => Some(record),
            Self::Deleted(_) => None,
        }
    }
}

/// The result of looking up a key at a revision in one layer of the state: a write buffer or the
/// engine.
#[derive(Clone, Debug)]
pub(crate) enum Lookup<R> {
    /// The key has this record.
    Record(R),
    /// The key does not exist.
    Absent,
    /// The searched layer of the store does not know the key, so the next layer must be searched.
    Unknown,
}

/// All versions of a key in a buffer, from the oldest to the newest. Each has its own revision.
#[derive(Debug)]
pub(crate) struct Chain {
    /// The record of the key before its first change in this buffer. `None` if the key did not
    /// exist.
    pub(crate) base: Option<StoredRecord>,
    /// Whether `base` lacks its large value, which only the engine has.
    pub(crate) is_base_unread: bool,
    /// All versions of the key in this buffer, except the newest one.
    earlier: Vec<Version>,
    pub(crate) latest: Version,
}

impl Chain {
    /// Looks up the key at a revision. `None` means the newest revision.
    pub(crate) fn at(&self, revision: Option<Revision>) -> Lookup<&StoredRecord> {
        let known =
            |version: &'_ Version| version.revision() <= revision.unwrap_or(Revision(u64::MAX));
        let version = if known(&self.latest) {
            Some(&self.latest)
        } else {
            let after = self.earlier.partition_point(known);
            after.checked_sub(1).map(|position| &self.earlier[position])
        };
        match (version, &self.base) {
            (Some(Version::Put(record)), _) => Lookup::Record(record),
            (Some(Version::Deleted(_)), _) => Lookup::Absent,
            (None, Some(base))
                if !self.is_base_unread && revision.is_some_and(|at| base.mod_revision <= at) =>
            {
                Lookup::Record(base)
            }
            // The buffer does not contain the record at this revision. An earlier buffer or the
            // engine may contain it.
            (None, _) => Lookup::Unknown,
        }
    }

    /// Returns the work of reading over the key if it is deleted, and otherwise 0. The read also
    /// meets the replaced record in a lower layer.
    pub(crate) fn deleted_cost(&self) -> u64 {
        match self.latest {
            Version::Put(_) => 0,
            Version::Deleted(_) => {
                row_cost(self.base.as_ref().map_or(0, |base| base.value.bytes.len()))
            }
        }
    }

    /// Returns each replaced record with the revision that replaced it, from the oldest to the
    /// newest.
    pub(crate) fn superseded(&self) -> impl Iterator<Item = (&StoredRecord, Revision)> {
        let versions = || self.earlier.iter().chain([&self.latest]);
        let records = [self.base.as_ref()].into_iter().chain(versions().map(Version::record));
        let successors = versions().map(Version::revision);
        records.zip(successors).filter_map(|(record, by)| Some((record?, by)))
    }

    /// Returns the revisions of all versions and of the base up to a revision, from the newest to the oldest.
    pub(crate) fn revisions_through(&self, last: Revision) -> impl Iterator<Item = Revision> {
        let earlier = &self.earlier[..self.earlier.partition_point(|it| it.revision() <= last)];
        let versions = [&self.latest].into_iter().chain(earlier.iter().rev());
        let base = self.base.as_ref().map(|base| base.mod_revision);
        versions.map(Version::revision).chain(base).filter(move |revision| *revision <= last)
    }

    /// Adds a new version of the key. Returns whether the same command has written the key before.
    /// In this case, the new version replaces the previous one, because a command has only one
    /// revision.
    fn push(&mut self, version: Version) -> bool {
        assert!(
            version.revision() >= self.latest.revision(),
            "the versions of a key are ordered by revision"
        );
        let is_repeated = self.latest.revision() == version.revision();
        let before = std::mem::replace(&mut self.latest, version);
        if !is_repeated {
            if self.earlier.is_empty() {
                // `push` alone would allocate four versions, and most keys get only one more.
                self.earlier.reserve_exact(1);
            }
            self.earlier.push(before);
        }
        is_repeated
    }
}

/// A line of the change log: one key that a revision has changed.
#[derive(Clone, Debug)]
pub(crate) struct ChangeLine {
    pub(crate) revision: Revision,
    pub(crate) key: Bytes,
    pub(crate) kind: ChangeKind,
}

/// How a revision has changed a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeKind {
    Put,
    Deleted,
    /// The key was deleted because the time of its lease had passed.
    Expired,
}

/// The time and the user of consecutive revisions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) first: Revision,
    pub(crate) last: Revision,
    pub(crate) time_ms: u64,
    /// 0 without a user.
    pub(crate) user_id: u64,
    /// The clock has not gone back between this revision and `last`.
    pub(crate) rises_since: Revision,
}

/// What a write to the write buffer has replaced.
#[derive(Debug)]
pub(crate) struct Effect {
    /// The previous record of the key.
    pub(crate) previous: Option<StoredRecord>,
    /// See [`PartialRecord::unread_bytes`].
    pub(crate) unread_bytes: usize,
    /// Whether an earlier write of the same command has changed this key too.
    pub(crate) is_repeated: bool,
}

/// A key in the write buffer. The order is that of its bytes.
#[derive(Debug, PartialEq, Eq)]
struct ChainKey {
    /// The first bytes, padded with zeros. Most comparisons end here, and so avoid a cache miss in a log entry.
    head: [u64; 4],
    bytes: Bytes,
}

impl ChainKey {
    fn new(bytes: Bytes) -> Self {
        let mut padded = [[0; 8]; 4];
        let length = bytes.len().min(size_of_val(&padded));
        padded.as_flattened_mut()[..length].copy_from_slice(&bytes[..length]);
        Self { head: padded.map(u64::from_be_bytes), bytes }
    }
}

impl Ord for ChainKey {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let lengths = (self.bytes.len(), other.bytes.len());
        self.head.cmp(&other.head).then_with(|| {
            match lengths.0.min(lengths.1) <= size_of_val(&self.head) {
                true => lengths.0.cmp(&lengths.1),
                false => self.bytes.cmp(&other.bytes),
            }
        })
    }
}

impl PartialOrd for ChainKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Borrow<Bytes> for ChainKey {
    fn borrow(&self) -> &Bytes {
        &self.bytes
    }
}

/// Memory for values that are freed together. Short values share one allocation.
#[derive(Debug, Default)]
pub(crate) struct ValueArena {
    /// The last block receives the next value.
    used: Vec<BytesMut>,
    empty: Vec<BytesMut>,
}

impl ValueArena {
    const BLOCK_BYTES: usize = 32 * 1024;

    pub(crate) fn copy(&mut self, value: &[u8]) -> Bytes {
        if value.len() > Self::BLOCK_BYTES / 16 {
            return Bytes::copy_from_slice(value);
        }
        if self.used.last().is_none_or(|block| block.capacity() < value.len()) {
            let new_block = || BytesMut::with_capacity(Self::BLOCK_BYTES);
            self.used.push(self.empty.pop().unwrap_or_else(new_block));
        }
        let block = self.used.last_mut().expect("a block was just added if there was none");
        block.extend_from_slice(value);
        block.split().freeze()
    }

    /// Keeps the used blocks for later values, unless a value in them is still referenced.
    fn clear(&mut self) {
        self.empty = std::mem::take(&mut self.used);
        self.empty.retain_mut(|block| block.try_reclaim(Self::BLOCK_BYTES));
    }
}

/// The write buffer of the store: applied changes that are not in the engine yet.
#[derive(Debug, Default)]
pub(crate) struct Buffer {
    /// The position of each key in `chains`. A tree without the chains is small, so a search has fewer cache misses.
    positions: BTreeMap<ChainKey, usize>,
    chains: Vec<Chain>,
    bases: ValueArena,
    pub(crate) has_unread_bases: bool,
    /// Ranges without an existing key in this buffer and the layers below it, each with the
    /// revision from which on this holds.
    pub(crate) gaps: Gaps<Revision>,
    /// The number of deletes of keys that a lower layer contains, and that of the previous buffer.
    pub(crate) deletes: usize,
    pub(crate) deletes_before: usize,
    /// The number of lines in `log` that are puts of existing keys.
    overwrites: usize,
    /// The keys that each revision has changed, in the order of their first writes.
    pub(crate) log: Vec<ChangeLine>,
    /// The times and users of the revisions, in order.
    pub(crate) stamps: Vec<Stamp>,
    pub(crate) messages: BTreeMap<Revision, Message>,
    /// For each lease and key: whether the key was attached to the lease or detached from it.
    pub(crate) leased: BTreeMap<(u64, Bytes), bool>,
    /// The encoded audit records of each class, with their sequence numbers.
    pub(crate) audit: [Vec<(u64, Bytes)>; AUDIT_CLASSES],
    /// Memory use of the buffer in bytes.
    pub(crate) bytes: usize,
}

impl Buffer {
    /// Reserves the lists of an empty buffer that is full at `bytes`, and may exceed that by half. Otherwise, all nodes would
    /// copy megabytes at the same log entry, and no node would respond meanwhile.
    pub(crate) fn reserved(mut self, bytes: usize) -> Self {
        let keys = bytes.min(RESERVED_BYTES_MAX) * 3 / 2 / (CHAIN_BYTES + LINE_BYTES);
        self.chains.reserve(keys);
        self.log.reserve(keys);
        self
    }

    /// Returns an empty buffer that reuses the memory of this one. New memory would cause page faults in `apply`.
    pub(crate) fn recycle(self) -> Self {
        let Self { mut chains, mut log, mut bases, .. } = self;
        chains.clear();
        log.clear();
        bases.clear();
        Self { chains, log, bases, ..Self::default() }
    }

    /// Estimates the part of [`Self::bytes`] that belongs to puts of existing keys.
    pub(crate) fn overwritten_bytes(&self) -> usize {
        self.bytes / self.log.len().max(1) * self.overwrites
    }

    /// Returns the versions of a key, if the buffer contains the key.
    pub(crate) fn chain(&self, key: &Bytes) -> Option<&Chain> {
        self.positions.get(&ChainKey::new(key.clone())).map(|&position| &self.chains[position])
    }

    /// Returns the keys of a range in order, with their versions.
    pub(crate) fn chains(
        &self,
        range: impl RangeBounds<Bytes>,
    ) -> impl DoubleEndedIterator<Item = (&Bytes, &Chain)> {
        self.positions.range(range).map(|(key, &position)| (&key.bytes, &self.chains[position]))
    }

    /// Writes a key. If the buffer does not contain the key, `below` reads its record from an
    /// earlier buffer or from the engine. `make` gets the previous record and returns the new
    /// version, or `None` to leave the key unchanged. Then the result is `None` too.
    pub(crate) fn write(
        &mut self,
        key: Bytes,
        below: impl FnOnce(&Bytes, &mut ValueArena) -> Result<Option<PartialRecord>, Fatal>,
        make: impl FnOnce(Option<&StoredRecord>) -> Option<Version>,
    ) -> Result<Option<Effect>, Fatal> {
        let line_key = key.clone();
        let entry = self.positions.entry(ChainKey::new(key));
        let previous = match &entry {
            Entry::Occupied(entry) => {
                self.chains[*entry.get()].latest.record().cloned().map(Into::into)
            }
            Entry::Vacant(entry) => below(&entry.key().bytes, &mut self.bases)?,
        };
        let unread_bytes = previous.as_ref().map_or(0, PartialRecord::unread_bytes);
        let previous = previous.map(|it| it.record);
        let Some(latest) = make(previous.as_ref()) else { return Ok(None) };
        let revision = latest.revision();
        let kind = if latest.record().is_some() { ChangeKind::Put } else { ChangeKind::Deleted };
        let lease = |record: Option<&StoredRecord>| record.map_or(0, |record| record.lease);
        let (old_lease, new_lease) = (lease(previous.as_ref()), lease(latest.record()));
        let is_repeated = match entry {
            Entry::Occupied(entry) => {
                self.bytes += VERSION_BYTES;
                let chain = &mut self.chains[*entry.get()];
                self.deletes += usize::from(kind == ChangeKind::Deleted && chain.base.is_some());
                chain.push(latest)
            }
            Entry::Vacant(entry) => {
                let base = previous.clone();
                self.bytes += CHAIN_BYTES + base.as_ref().map_or(0, |base| base.value.bytes.len());
                self.deletes += usize::from(kind == ChangeKind::Deleted);
                entry.insert(self.chains.len());
                let is_base_unread = unread_bytes > 0;
                self.has_unread_bases |= is_base_unread;
                self.chains.push(Chain { base, is_base_unread, earlier: Vec::new(), latest });
                false
            }
        };
        self.attach(&line_key, old_lease, new_lease);
        if kind == ChangeKind::Put {
            self.change_gaps(|gaps| gaps.exclude(&line_key));
        } else if self.gaps.touches(&line_key) {
            self.add_gap(range_through(&line_key, &line_key), revision);
        }
        if !is_repeated {
            assert!(
                self.log.last().is_none_or(|last| last.revision <= revision),
                "the change log is ordered by revision"
            );
            self.log.push(ChangeLine { revision, key: line_key, kind });
            self.overwrites += usize::from(kind == ChangeKind::Put && previous.is_some());
            self.bytes += LINE_BYTES;
        }
        Ok(Some(Effect { previous, unread_bytes, is_repeated }))
    }

    /// Replaces all versions of a key, without a line in the change log. The store must have dropped its history.
    pub(crate) fn overwrite(
        &mut self,
        key: &Bytes,
        previous: Option<StoredRecord>,
        latest: Version,
    ) {
        let lease = |record: Option<&StoredRecord>| record.map_or(0, |record| record.lease);
        self.attach(key, lease(previous.as_ref()), lease(latest.record()));
        self.change_gaps(|gaps| gaps.exclude(key));
        self.deletes += usize::from(latest.record().is_none());
        match self.positions.entry(ChainKey::new(key.clone())) {
            Entry::Occupied(entry) => {
                let chain = &mut self.chains[*entry.get()];
                (chain.earlier, chain.latest) = (Vec::new(), latest);
            }
            Entry::Vacant(entry) => {
                let base = previous.map(StoredRecord::into_owned);
                self.bytes += CHAIN_BYTES + base.as_ref().map_or(0, |base| base.value.bytes.len());
                entry.insert(self.chains.len());
                self.chains.push(Chain {
                    base,
                    is_base_unread: false,
                    earlier: Vec::new(),
                    latest,
                });
            }
        }
    }

    /// Adds the line for a change of [`Self::overwrite`].
    pub(crate) fn add_line(&mut self, line: ChangeLine) {
        self.log.push(line);
        self.bytes += LINE_BYTES;
    }

    /// Records that a range has no existing key from a revision on.
    pub(crate) fn add_gap(&mut self, range: Range<Bytes>, revision: Revision) {
        self.change_gaps(|gaps| gaps.insert(range, revision, Revision::max));
    }

    fn change_gaps(&mut self, change: impl FnOnce(&mut Gaps<Revision>)) {
        self.bytes -= self.gaps.bytes();
        change(&mut self.gaps);
        self.bytes += self.gaps.bytes();
    }

    /// Moves a key from one lease to another. 0 means that the key has no lease.
    fn attach(&mut self, key: &Bytes, from: u64, to: u64) {
        if from == to {
            return;
        }
        for (lease, is_attached) in [(from, false), (to, true)] {
            if lease != 0 && self.leased.insert((lease, key.clone()), is_attached).is_none() {
                self.bytes += LINE_BYTES;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arena_reuses_a_block_only_after_its_last_value_is_dropped() {
        let mut arena = ValueArena::default();
        let dropped_at = arena.copy(b"dropped").as_ptr();
        arena.clear();
        let kept = arena.copy(b"kept");
        assert_eq!(kept.as_ptr(), dropped_at);
        arena.clear();
        assert!(arena.empty.is_empty());
        assert_eq!((&arena.copy(b"new")[..], &kept[..]), (&b"new"[..], &b"kept"[..]));
    }

    #[test]
    fn chain_keys_have_the_order_of_their_bytes() {
        let endings: [&[u8]; 6] = [b"", b"\0", b"\0\0", b"\0a", b"a", b"\xff"];
        let with_length =
            |length| endings.map(|end| Bytes::from([&vec![b'k'; length], end].concat()));
        let keys = [0, 7, 8, 30, 31, 32, 33].map(with_length).concat();
        for a in &keys {
            for b in &keys {
                assert_eq!(ChainKey::new(a.clone()).cmp(&ChainKey::new(b.clone())), a.cmp(b));
            }
        }
    }
}
