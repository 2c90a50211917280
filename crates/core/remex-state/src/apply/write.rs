//! Applies the writes of one command.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{
    Key, KeyRange, Operation, OperationResult, Record, Revision, SettingChange, TransactionResult,
    Value, Write, WriteResult,
};

use super::Change;
use super::condition::Fetched;
use super::transaction::{Branches, Reads, branch};
use crate::buffer::{ChangeKind, Effect, ValueArena, Version};
use crate::error::Fatal;
use crate::layers::owned;
use crate::leases::Lease;
use crate::state::State;

/// Size of a row in `history` without key and value, as counted for retention.
const HISTORY_ROW_BYTES: usize = 64;
/// Size of a key in a row of `changes` without its bytes, as counted for retention.
const CHANGE_ROW_BYTES: usize = 24;

/// Applies the writes of one command, or the end of one lease, at one revision.
pub(super) struct RevisionWriter<'a, E> {
    pub(super) state: &'a mut State<E>,
    pub(super) revision: Revision,
    /// [`Write::Delete`] keeps keys that were written after this revision.
    pub(super) deletes_through: Revision,
    pub(super) fetched: Fetched,
    pub(super) reads: Reads,
    /// The id of the user that has sent the command, or 0.
    pub(super) user_id: u64,
    pub(super) changes: &'a mut Vec<Change>,
    /// Number of changes in `changes` before this command.
    pub(super) first_change: usize,
    /// Number of lines in the change log of the write buffer before this command.
    pub(super) first_line: usize,
    /// Whether a key was written more than once.
    pub(super) has_repeated_key: bool,
    /// Whether the keys are deleted because the time of their lease has passed.
    pub(super) is_expiry: bool,
    /// Leases that end if no key is attached to them after the command.
    detached: BTreeSet<u64>,
}

impl<E: Engine> State<E> {
    /// Starts the next revision of the store.
    pub(super) fn writer<'a>(
        &'a mut self,
        fetched: Fetched,
        changes: &'a mut Vec<Change>,
    ) -> RevisionWriter<'a, E> {
        let revision = self.meta.revision.next();
        RevisionWriter {
            revision,
            deletes_through: revision,
            fetched,
            reads: Reads::skipped(),
            user_id: 0,
            first_change: changes.len(),
            first_line: self.active.log.len(),
            has_repeated_key: false,
            is_expiry: false,
            detached: BTreeSet::new(),
            state: self,
            changes,
        }
    }
}

impl<E: Engine> RevisionWriter<'_, E> {
    /// Applies writes in order. `branches` are the selected branches of all transactions.
    pub(super) fn run(
        &mut self,
        writes: Vec<Write>,
        branches: Branches,
    ) -> Result<Vec<WriteResult>, Fatal> {
        if let [Write::GrantLease { lease, .. }, _, ..] = writes[..] {
            self.detached.insert(lease);
        }
        let mut branches = branches.into_iter();
        let mut results = Vec::with_capacity(writes.len());
        for write in writes {
            results.push(self.write(write, &mut branches)?);
        }
        for lease in std::mem::take(&mut self.detached) {
            if self.state.first_lease_keys(lease, 1)?.is_empty() {
                self.end_lease(lease);
            }
        }
        Ok(results)
    }

    fn write(
        &mut self,
        write: Write,
        branches: &mut std::vec::IntoIter<bool>,
    ) -> Result<WriteResult, Fatal> {
        match write {
            Write::Put { key, value, lease } => self.put(key, value, lease),
            Write::Delete { key } => {
                let previous = self.delete(key.bytes().clone(), None)?;
                Ok(WriteResult::Deleted { count: u64::from(previous.is_some()), previous })
            }
            Write::DeleteRange { range } => self.delete_range(range),
            Write::SetLease { key, lease } => {
                match self.state.current(key.bytes(), &mut self.fetched)?.cloned() {
                    Some(record) => self.put(key, record.value, lease),
                    // An earlier write of the same batch has deleted the key.
                    None => Ok(WriteResult::Deleted { count: 0, previous: None }),
                }
            }
            Write::GrantLease { lease, ttl_ms } => {
                let ends_without_keys = self.detached.contains(&lease);
                let granted =
                    self.state.leases.grant(lease, ttl_ms, ends_without_keys, self.user_id);
                Ok(self.started(lease, granted))
            }
            Write::RenewLease { lease } => Ok(match self.state.leases.renew(lease) {
                Some(renewed) => self.started(lease, renewed),
                // An earlier write of the same command has ended the lease.
                None => WriteResult::Lease { lease, ttl_ms: 0 },
            }),
            Write::RevokeLease { lease } => self.revoke(lease),
            Write::Auth(_) | Write::Admin(_) => {
                unreachable!("`select_branches` rejects the command")
            }
            Write::SetFirst { setting, value } => {
                let value = self.state.settings().get(setting).or(Some(value));
                self.write(Write::Set { setting, prefix: Bytes::new(), value }, branches)
            }
            Write::Set { setting, prefix, value } => {
                self.state.change_setting(SettingChange::new(setting.id(), prefix, value));
                Ok(WriteResult::Set)
            }
            Write::Transaction(transaction) => {
                let succeeded = branches.next().unwrap_or_default();
                let operations = branch(*transaction, succeeded).into_iter();
                let results = operations.map(|operation| match operation {
                    Operation::Write(write) => {
                        self.write(write, branches).map(OperationResult::Write)
                    }
                    Operation::Read(list) => {
                        self.reads.execute(self.state, list).map(OperationResult::Read)
                    }
                });
                let results = results.collect::<Result<_, Fatal>>()?;
                Ok(WriteResult::Transaction(TransactionResult { succeeded, results }))
            }
        }
    }

    fn started(&mut self, lease: u64, Lease { ttl_ms, end_ms, .. }: Lease) -> WriteResult {
        self.state.meta.digest.lease(lease, end_ms);
        WriteResult::Lease { lease, ttl_ms }
    }

    pub(super) fn end_lease(&mut self, lease: u64) {
        self.state.sessions.remove(lease);
        if self.state.leases.remove(lease).is_some() {
            self.state.meta.digest.lease(lease, 0);
        }
    }

    /// Remembers the lease of a replaced record if the lease may have lost its last key.
    fn note_detached(&mut self, previous: Option<&Record>, lease: u64) {
        let Some(old) = previous.map(|record| record.lease).filter(|old| ![0, lease].contains(old))
        else {
            return;
        };
        if self.state.leases.get(old).is_some_and(|old| old.ends_without_keys) {
            self.detached.insert(old);
        }
    }

    /// Stamps the revision, and corrects the recorded changes of keys that were written more than once, or that have expired.
    pub(super) fn finish(self) {
        let Self { state, revision, changes, first_change, first_line, .. } = self;
        if self.has_repeated_key {
            // The first write of a key has replaced the record of the revision before.
            let mut replaced = BTreeMap::new();
            for change in changes.drain(first_change..) {
                replaced.entry(change.key).or_insert(change.previous);
            }
            let mut log = std::mem::take(&mut state.active.log);
            for line in &mut log[first_line..] {
                let chain =
                    state.active.chain(&line.key).expect("the key of each line has a chain");
                let (key, record) = (Key::new(line.key.clone()), chain.latest.record().cloned());
                line.kind = if record.is_some() { ChangeKind::Put } else { ChangeKind::Deleted };
                let previous = replaced.remove(&key).flatten();
                changes.push(Change { revision, key, record, previous, is_expired: false });
            }
            state.active.log = log;
        }
        let lines = state.active.log.len() - first_line;
        assert_eq!(
            changes.len() - first_change,
            lines,
            "watchers and the change log get the same keys"
        );
        // A snapshot can contain the highest revision, after which `Revision::next` saturates.
        debug_assert_eq!(
            state.meta.revision == revision,
            lines > 0,
            "a command creates a revision exactly if it changes a key"
        );
        if self.is_expiry {
            state.active.log[first_line..]
                .iter_mut()
                .for_each(|line| line.kind = ChangeKind::Expired);
        }
        if lines > 0 {
            state.stamp(if self.is_expiry { 0 } else { self.user_id });
        }
    }

    fn put(&mut self, key: Key, value: Value, lease: u64) -> Result<WriteResult, Fatal> {
        let (revision, time_ms) = (self.revision, self.state.meta.time_ms);
        let (mut written, owner) = (None, self.user_id);
        let make = |previous: Option<&Record>| {
            let (create_revision, version) =
                previous.map_or((revision, 1), |old| (old.create_revision, old.version + 1));
            let mod_revision = revision;
            let record =
                Record { create_revision, mod_revision, version, lease, owner, time_ms, value };
            written = Some(record.clone());
            Some(Version::Put(record))
        };
        let State { active, lower, .. } = &mut *self.state;
        let fetched = &mut self.fetched;
        let below = |key: &Bytes, bases: &mut ValueArena| match fetched.remove(key) {
            Some(record) => Ok(record),
            None => lower.base_with(key, |value| bases.copy(value)),
        };
        let effect = active.write(key.bytes().clone(), below, make)?;
        let (effect, record) = effect.zip(written).expect("a put always makes a version");
        self.state.meta.digest.put(key.bytes(), &record);
        self.state.lower.record_cache.put(key.bytes(), &record);
        self.state.usage.replace(key.bytes(), effect.previous.as_ref(), Some(&record));
        self.finish_change(key.bytes(), &effect);
        self.note_detached(effect.previous.as_ref(), lease);
        let (create_revision, version) = (record.create_revision, record.version);
        let (record, previous) = (Some(record), effect.previous.clone());
        self.changes.push(Change { revision, key, record, previous, is_expired: false });
        Ok(WriteResult::Put { create_revision, version, previous: effect.previous })
    }

    /// Deletes a key and returns its record. `stored` is the record in the layers below the active
    /// buffer, if the caller has read it already.
    pub(super) fn delete(
        &mut self,
        key: Bytes,
        stored: Option<Record>,
    ) -> Result<Option<Record>, Fatal> {
        let (revision, through) = (self.revision, self.deletes_through);
        let make = |previous: Option<&Record>| {
            previous.filter(|it| it.mod_revision <= through).map(|_| Version::Deleted(revision))
        };
        let State { active, lower, .. } = &mut *self.state;
        let fetched = &mut self.fetched;
        let below = |key: &Bytes, _: &mut ValueArena| match (stored, fetched.remove(key)) {
            (Some(record), _) => Ok(Some(owned(record))),
            (None, Some(record)) => Ok(record),
            (None, None) => lower.base(key),
        };
        let Some(effect) = active.write(key.clone(), below, make)? else { return Ok(None) };
        let version = effect.previous.as_ref().map_or(0, |previous| previous.version);
        self.state.meta.digest.delete(&key, revision, version);
        self.state.lower.record_cache.remove(&key);
        self.state.usage.replace(&key, effect.previous.as_ref(), None);
        self.finish_change(&key, &effect);
        self.note_detached(effect.previous.as_ref(), 0);
        let (key, previous, is_expired) = (Key::new(key), effect.previous.clone(), self.is_expiry);
        self.changes.push(Change { revision, key, record: None, previous, is_expired });
        Ok(effect.previous)
    }

    fn delete_range(&mut self, range: KeyRange) -> Result<WriteResult, Fatal> {
        let max =
            usize::try_from(self.state.range_keys_max()).expect("the limit fits into 32 bits");
        let found = self.state.records(&range).take(max).collect::<Result<Vec<_>, Fatal>>()?;
        let mut count = 0;
        for (key, record) in found {
            count += u64::from(self.delete(key, Some(record))?.is_some());
        }
        Ok(WriteResult::Deleted { count, previous: None })
    }

    /// Sets the revision of the store, which later reads of the same transaction return, and adds the size of
    /// the change to the history.
    fn finish_change(&mut self, key: &Bytes, effect: &Effect) {
        let current = self.state.meta.revision;
        let is_first = self.state.active.log.len() == self.first_line + 1 && !effect.is_repeated;
        assert_eq!(
            self.revision,
            if is_first { current.next() } else { current },
            "the first change of a command increases the revision by one"
        );
        self.state.meta.revision = self.revision;
        if effect.is_repeated {
            self.has_repeated_key = true;
            return;
        }
        let superseded = effect
            .previous
            .as_ref()
            .map_or(0, |previous| HISTORY_ROW_BYTES + key.len() + previous.value.bytes.len());
        let bytes = CHANGE_ROW_BYTES + key.len() + superseded;
        self.state.meta.history.add(bytes);
        self.state.settings.add(key, bytes);
    }
}
