//! The keys whose earlier values an admin has erased.
//!
//! Erasing a key only adds it to this table, so the work does not depend on the number of its versions. Reads that need
//! an erased value fail, snapshots leave the values out, and compaction removes their rows.
//!
//! The table is one row, which exists only from cluster version 5 on. It follows `meta`, so that a snapshot knows it
//! before the first row of the history:
//!
//! ```text
//! u8 version = 1, u64 index of the last erasure, u32 number of keys, each: bytes key, the four u64 of `Erasure`
//! ```

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use remex_engine::{Direction, Engine};
use remex_model::{ExtendedChanges, Index, Key, KeyRange, Revision};

use crate::error::{Fatal, ReadError};
use crate::rows;
use crate::state::State;

/// Size of an encoded erasure without its key.
const ERASURE_BYTES: usize = 36;

/// The erased past of one key.
#[derive(Clone, Copy, Debug, Default)]
struct Erasure {
    /// The key is unreadable from `since` to the revision before `until`. Both depend on the history that this node
    /// had, and are 0 if it had no earlier value.
    since: Revision,
    until: Revision,
    /// All values that were written before this revision are erased, also those that are not in the history.
    before: Revision,
    /// The number of the last audit record that can contain an erased value, or 0.
    audit_through: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Forgotten {
    index: Index,
    keys: BTreeMap<Bytes, Erasure>,
}

impl Forgotten {
    pub(crate) fn decode(row: Bytes) -> Result<Self, Fatal> {
        rows::decode_value("forgotten", row, |row| {
            let index = Index(row.u64("index")?);
            let keys = row.list(ERASURE_BYTES, "number of keys", |row| {
                let key = row.bytes("key")?;
                let (since, until) = (Revision(row.u64("since")?), Revision(row.u64("until")?));
                let (before, audit_through) = (Revision(row.u64("before")?), row.u64("audit")?);
                Ok((key, Erasure { since, until, before, audit_through }))
            })?;
            Ok(Self { index, keys })
        })
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = rows::value_encoder(out);
        encoder.u64(self.index.get());
        encoder.count(self.keys.len());
        for (key, Erasure { since, until, before, audit_through }) in &self.keys {
            encoder.bytes(key);
            for number in [since.get(), until.get(), before.get(), *audit_through] {
                encoder.u64(number);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns whether this can be the table of a store with this last entry and this revision.
    pub(crate) fn fits(&self, index: Index, revision: Revision) -> bool {
        self.index <= index && self.keys.values().all(|erasure| erasure.until <= revision)
    }

    /// Returns the revision that has replaced the last erased value of a key, or 0.
    pub(crate) fn until(&self, key: &[u8]) -> Revision {
        self.keys.get(key).map_or(Revision(0), |erasure| erasure.until)
    }

    /// Returns the keys of a range with [`Self::until`].
    pub(crate) fn within(&self, range: &KeyRange) -> impl Iterator<Item = (&Bytes, Revision)> {
        self.erasures(range).map(|(key, erasure)| (key, erasure.until))
    }

    fn erasures(&self, range: &KeyRange) -> impl Iterator<Item = (&Bytes, &Erasure)> {
        let later = self.keys.range(range.start.clone()..);
        later.take_while(|(key, _)| range.contains(key))
    }

    /// Returns whether the value that a revision has written to a key is erased.
    pub(crate) fn hides(&self, key: &[u8], written: Revision) -> bool {
        self.keys.get(key).is_some_and(|erasure| written < erasure.before)
    }

    /// Returns whether a row is the history of an erased value.
    pub(crate) fn drops(&self, row: &[u8]) -> bool {
        !self.is_empty()
            && row.first() == Some(&rows::HISTORY)
            && rows::parse_history_key(row).is_ok_and(|(key, by)| by <= self.until(&key))
    }

    /// Checks that no key of a range had an erased value at a revision.
    pub(crate) fn check(&self, range: &KeyRange, at: Revision) -> Result<(), ReadError> {
        let mut erasures = self.erasures(range);
        let Some((key, _)) = erasures.find(|(_, it)| (it.since..it.until).contains(&at)) else {
            return Ok(());
        };
        let oldest = self.within(range).map(|(_, until)| until).fold(at, Ord::max);
        Err(ReadError::Forgotten { key: Key::new(key.clone()), oldest })
    }
}

/// The erased keys of a state, for readers without a lock on the state. A clone shows later changes too.
#[derive(Clone, Debug, Default)]
pub struct ForgottenView(Arc<RwLock<Arc<Forgotten>>>);

impl ForgottenView {
    /// Returns a key that has an erased value in these changes, and the revision after which a watch can continue.
    pub fn find(&self, changes: &ExtendedChanges) -> Option<(Key, Revision)> {
        let forgotten = self.0.read().unwrap_or_else(PoisonError::into_inner);
        if forgotten.is_empty() {
            return None;
        }
        let (change, _) = changes.iter().find(|(change, previous)| {
            let mut records = change.record.iter().chain(*previous);
            records.any(|record| forgotten.hides(change.key.as_bytes(), record.mod_revision))
        })?;
        let until = forgotten.until(change.key.as_bytes());
        Some((change.key.clone(), until.max(changes.revision())))
    }
}

#[derive(Debug)]
pub(crate) struct StoredForgotten {
    pub(crate) current: Arc<Forgotten>,
    view: ForgottenView,
    /// Whether the table has changed since the last flush.
    pub(crate) is_unwritten: bool,
}

impl StoredForgotten {
    /// Reads the row when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        let stored = engine.get(&rows::FORGOTTEN)?.map(Forgotten::decode).transpose()?;
        let current = Arc::new(stored.unwrap_or_default());
        let view = ForgottenView(Arc::new(RwLock::new(Arc::clone(&current))));
        Ok(Self { current, view, is_unwritten: false })
    }
}

impl<E: Engine> State<E> {
    /// Returns the erased keys.
    pub fn forgotten(&self) -> &ForgottenView {
        &self.forgotten.view
    }

    /// Returns the last entry that has erased a key, or 0. Older snapshots contain the erased values.
    pub fn last_erasure(&self) -> Index {
        self.forgotten.current.index
    }

    /// Returns the revision from which on a key is readable at every revision.
    pub fn oldest_of(&self, key: &Key) -> Revision {
        self.oldest_in(&KeyRange::single(key)).max(self.forgotten.current.until(key.as_bytes()))
    }

    /// Returns the keys that the table must keep, each with the size of its entry. The result can differ between nodes.
    pub fn erased_keys(&self) -> impl Iterator<Item = (&Bytes, usize)> {
        let needed = self.forgotten.current.keys.iter().filter(|(_, it)| self.is_needed(it));
        needed.map(|(key, _)| (key, ERASURE_BYTES + key.len()))
    }

    /// Returns whether the history or the audit log can still contain an erased value.
    fn is_needed(&self, erasure: &Erasure) -> bool {
        erasure.until > self.oldest_revision() || self.audit.has_keys_through(erasure.audit_through)
    }

    /// Erases all values of a key except its current one.
    pub(crate) fn erase(&mut self, key: &Key) -> Result<(), Fatal> {
        let mut erasure =
            self.forgotten.current.keys.get(key.as_bytes()).copied().unwrap_or_default();
        if let Some((since, until)) = self.replaced_span(key.bytes(), self.oldest_of(key))? {
            erasure.since =
                if erasure.until > self.oldest_revision() { erasure.since } else { since };
            erasure.until = until;
        }
        let current = self.record_at(key.bytes(), None)?;
        erasure.before = current.map_or(self.revision().next(), |record| record.mod_revision);
        erasure.audit_through = self.audit.newest_with_keys();
        let mut keys = self.forgotten.current.keys.clone();
        keys.retain(|_, erasure| self.is_needed(erasure));
        // The key is copied, because it stays in memory longer than its log entry.
        keys.insert(Bytes::copy_from_slice(key.as_bytes()), erasure);
        let current = Arc::new(Forgotten { index: self.meta.applied.next(), keys });
        *self.forgotten.view.0.write().unwrap_or_else(PoisonError::into_inner) =
            Arc::clone(&current);
        (self.forgotten.current, self.forgotten.is_unwritten) = (current, true);
        self.meta.digest.forget(key.as_bytes());
        Ok(())
    }

    /// Looks at the records of a key that were replaced after `oldest`. Returns the revision that wrote the first one,
    /// and the revision that replaced the last one.
    fn replaced_span(
        &self,
        key: &Bytes,
        oldest: Revision,
    ) -> Result<Option<(Revision, Revision)>, Fatal> {
        let chains = self.buffers().filter_map(|buffer| buffer.chain(key));
        let buffered = chains.flat_map(|chain| chain.superseded()).filter(|(_, by)| *by > oldest);
        let mut stored = Vec::new();
        let (mut start, mut end) = (Vec::new(), Vec::new());
        rows::history_key(key, oldest, &mut start);
        rows::history_key(key, Revision(u64::MAX), &mut end);
        let (start, end) = (Bound::Excluded(&start[..]), Bound::Included(&end[..]));
        for direction in [Direction::Forward, Direction::Backward] {
            if let Some(row) = self.lower.engine.scan(start, end, direction).next() {
                let (row_key, value) = row?;
                let written = rows::decode_record("history", value)?.mod_revision;
                stored.push((written, rows::parse_history_key(&row_key)?.1));
            }
        }
        let spans = buffered.map(|(record, by)| (record.mod_revision, by)).chain(stored);
        Ok(spans.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))))
    }
}
