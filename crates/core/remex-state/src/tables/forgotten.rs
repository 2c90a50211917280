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
use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use remex_engine::{Engine, EngineError, RowSink};
use remex_model::audit::AuditRecord;
use remex_model::{ExtendedChanges, Index, Key, KeyRange, Revision, Value};

use super::audit;
use super::audit::AuditIndex;
use super::meta::Meta;
use crate::error::{Fatal, ReadError};
use crate::layers::{Layers, rows};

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

impl Erasure {
    /// Returns whether the history or the audit log can still contain an erased value.
    fn is_needed(&self, oldest: Revision, audit: &AuditIndex) -> bool {
        self.until > oldest || audit.has_keys_through(self.audit_through)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Forgotten {
    pub(crate) index: Index,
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

    pub(crate) fn fill(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        let mut row = Vec::new();
        let mut encoder = rows::value_encoder(&mut row);
        encoder.u64(self.index.get());
        encoder.count(self.keys.len());
        for (key, Erasure { since, until, before, audit_through }) in &self.keys {
            encoder.bytes(key);
            for number in [since.get(), until.get(), before.get(), *audit_through] {
                encoder.u64(number);
            }
        }
        sink.put(&rows::FORGOTTEN, &row)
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

    /// Returns the keys that the table must keep, each with the size of its entry.
    pub(crate) fn needed(
        &self,
        oldest: Revision,
        audit: &AuditIndex,
    ) -> impl Iterator<Item = (&Bytes, usize)> {
        let needed = self.keys.iter().filter(move |(_, it)| it.is_needed(oldest, audit));
        needed.map(|(key, _)| (key, ERASURE_BYTES + key.len()))
    }

    /// Removes the value from an audit record if it is erased, and returns this value.
    pub(crate) fn take_erased(&self, record: &mut AuditRecord) -> Option<Value> {
        let is_erased = self.hides(record.key.as_ref()?, record.revision);
        record.value.take_if(|_| is_erased)
    }

    /// Returns a row for a snapshot. Zeros replace an erased value in an audit record, because
    /// retention counts the size of the row.
    pub(crate) fn without_erased(&self, key: &[u8], row: Bytes) -> Result<Bytes, Fatal> {
        if self.is_empty() || audit::parse_key(key).is_none() {
            return Ok(row);
        }
        let Some(value) = self.take_erased(&mut audit::decode_record(row.clone())?) else {
            return Ok(row);
        };
        // The value is the last field.
        let mut cleared = row[..row.len() - value.bytes.len()].to_vec();
        cleared.resize(row.len(), 0);
        Ok(cleared.into())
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
    pub(crate) view: ForgottenView,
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

    /// Erases all values of a key except its current one. The key is readable from `readable` on.
    pub(crate) fn erase(
        &mut self,
        key: &Key,
        readable: Revision,
        layers: &Layers<impl Engine>,
        audit: &AuditIndex,
        meta: &mut Meta,
    ) -> Result<(), Fatal> {
        let oldest = meta.history.floor();
        let mut erasure = self.current.keys.get(key.as_bytes()).copied().unwrap_or_default();
        if let Some((since, until)) = layers.replaced_span(key.bytes(), readable)? {
            erasure.since = if erasure.until > oldest { erasure.since } else { since };
            erasure.until = until;
        }
        let current = layers.record_at(key.bytes(), None)?;
        erasure.before = current.map_or(meta.revision.next(), |record| record.mod_revision);
        erasure.audit_through = audit.newest_with_keys();
        let mut keys = self.current.keys.clone();
        keys.retain(|_, erasure| erasure.is_needed(oldest, audit));
        // The key is copied, because it stays in memory longer than its log entry.
        keys.insert(Bytes::copy_from_slice(key.as_bytes()), erasure);
        let current = Arc::new(Forgotten { index: meta.applied.next(), keys });
        *self.view.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::clone(&current);
        (self.current, self.is_unwritten) = (current, true);
        meta.digest.forget(key.as_bytes());
        Ok(())
    }
}
