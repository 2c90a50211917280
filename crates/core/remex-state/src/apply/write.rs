//! Applies the writes of one command.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{
    ImportedChange, Key, KeyRange, Message, Operation, OperationResult, Record, Revision,
    SettingChange, Value, Write, WriteResult,
};

use super::lease::RevokeStep;
use super::operation_counts::OperationCounts;
use super::transaction;
use super::transaction::Reads;
use super::work::leased_bytes;
use crate::error::Fatal;
use crate::layers::Fetched;
use crate::layers::buffer::{ChangeKind, Effect};
use crate::layers::record::StoredRecord;
use crate::read::Change;
use crate::state::State;
use crate::tables::Tables;
use crate::tables::lease::Stage;

/// Size of a row in `history` without key and value, as counted for retention.
const HISTORY_ROW_BYTES: usize = 64;

/// Size of a key in a row of `changes` without its bytes, as counted for retention.
const CHANGE_ROW_BYTES: usize = 24;

/// A list of writes. An array spares a single write the allocation.
pub(super) trait Writes: AsRef<[Write]> + IntoIterator<Item = Write> {}

impl<T: AsRef<[Write]> + IntoIterator<Item = Write>> Writes for T {}

/// Applies the writes of one command, or the end of one lease, at one revision.
pub(super) struct RevisionWriter<'a, E> {
    state: &'a mut State<E>,
    revision: Revision,
    /// [`Write::Delete`] keeps keys that were written after this revision.
    pub(super) deletes_through: Revision,
    fetched: Fetched,
    pub(super) reads: Reads,
    /// The id of the user that has sent the command, or 0.
    pub(super) user_id: u64,
    pub(super) message: Option<Message>,
    /// Whether the results have the replaced records, for which the sender needs the permission to read.
    pub(super) returns_previous: bool,
    changes: &'a mut Vec<Change>,
    /// Number of changes in `changes` before this command.
    first_change: usize,
    /// Number of lines in the change log of the write buffer before this command.
    first_line: usize,
    /// Whether a key was written more than once.
    has_repeated_key: bool,
    /// Whether the keys are deleted because the time of their lease has passed.
    pub(super) is_expiry: bool,
    /// Leases that end if no key is attached to them after the command.
    detached: BTreeSet<u64>,
    operations: OperationCounts,
}

impl<'a, E: Engine> RevisionWriter<'a, E> {
    /// Starts the next revision of the store.
    pub(super) fn new(
        state: &'a mut State<E>,
        fetched: Fetched,
        changes: &'a mut Vec<Change>,
    ) -> Self {
        let revision = state.tables.meta.revision.next();
        Self {
            revision,
            deletes_through: revision,
            fetched,
            reads: Reads::skipped(),
            user_id: 0,
            message: None,
            returns_previous: false,
            first_change: changes.len(),
            first_line: state.layers.active.log.len(),
            has_repeated_key: false,
            is_expiry: false,
            detached: BTreeSet::new(),
            operations: OperationCounts::default(),
            state,
            changes,
        }
    }

    /// Applies writes in order. `branches` are the selected branches of all transactions.
    pub(super) fn run(
        &mut self,
        writes: impl Writes,
        branches: Vec<bool>,
    ) -> Result<Vec<WriteResult>, Fatal> {
        if let [Write::GrantLease { lease, .. }, _, ..] = *writes.as_ref() {
            self.detached.insert(lease);
        }
        let mut branches = branches.into_iter();
        let mut results = Vec::with_capacity(writes.as_ref().len());
        for write in writes {
            results.push(match write {
                Write::Transaction(it) => {
                    self.state.operations.add(OperationCounts::of_ranges(it.comparisons.len()));
                    let run = &mut |operation| self.run_operation(operation);
                    WriteResult::Transaction(transaction::execute(*it, &mut branches, run)?)
                }
                write => self.write(write)?,
            });
        }
        for lease in std::mem::take(&mut self.detached) {
            if self.state.first_lease_keys(lease, 1)?.is_empty() {
                self.state.tables.end_lease(lease);
            }
        }
        Ok(results)
    }

    fn run_operation(&mut self, operation: Operation) -> Result<OperationResult, Fatal> {
        match operation {
            Operation::Write(write) => self.write(write).map(OperationResult::Write),
            Operation::Read(list) => {
                let page = self.reads.execute(self.state, list)?;
                self.operations.ranges += u64::from(page.is_some());
                Ok(OperationResult::Read(page))
            }
        }
    }

    fn write(&mut self, write: Write) -> Result<WriteResult, Fatal> {
        let Tables { leases, settings, meta, .. } = &mut self.state.tables;
        match write {
            Write::Put { key, value, lease } => self.put(key, value, lease),
            Write::Delete { key } => {
                self.operations.deletes += 1;
                let previous = self.delete(key.bytes().clone(), None)?;
                let count = u64::from(previous.is_some());
                Ok(WriteResult::Deleted { count, previous: self.returned(previous) })
            }
            Write::DeleteRange { range } => self.delete_range(range),
            Write::SetLease { key, lease } => {
                match self.state.layers.current(key.bytes(), &mut self.fetched)?.cloned() {
                    Some(record) => self.put(key, record.value, lease),
                    // An earlier write of the same batch has deleted the key.
                    None => Ok(WriteResult::Deleted { count: 0, previous: None }),
                }
            }
            Write::GrantLease { lease, ttl_ms } => {
                let ends_without_keys = self.detached.contains(&lease);
                let granted = leases.grant(lease, ttl_ms, ends_without_keys, self.user_id);
                meta.digest.lease(lease, granted.end_ms);
                Ok(WriteResult::Lease { lease, ttl_ms })
            }
            Write::RenewLease { lease } => Ok(match leases.renew(lease, &mut meta.digest) {
                Some(renewed) => WriteResult::Lease { lease, ttl_ms: renewed.ttl_ms },
                // An earlier write of the same command has ended the lease.
                None => WriteResult::Lease { lease, ttl_ms: 0 },
            }),
            Write::RevokeLease { lease } => self.revoke(lease),
            Write::Auth(_) | Write::Admin(_) => {
                unreachable!("the planner rejects the command")
            }
            Write::SetFirst { setting, value } => {
                let value = settings.current.get(setting).or(Some(value));
                self.write(Write::Set { setting, prefix: Bytes::new(), value })
            }
            Write::Set { setting, prefix, value } => {
                settings.set(SettingChange::new(setting.id(), prefix, value), meta);
                Ok(WriteResult::Set)
            }
            Write::Transaction(_) => unreachable!("a transaction is executed as its operations"),
        }
    }

    /// Ends a lease, and deletes as many of its keys as one command may.
    pub(super) fn revoke(&mut self, lease: u64) -> Result<WriteResult, Fatal> {
        let RevokeStep { keys, bytes_max, next_stage } = RevokeStep::plan(self.state, lease)?;
        self.is_expiry |= next_stage == Stage::PartlyExpired;
        let mut keys = keys.into_iter();
        let (mut count, mut bytes) = (0, 0);
        while let Some(key) = keys.next() {
            let previous = self.delete(key.clone(), None)?;
            self.operations.deletes += 1;
            count += u64::from(previous.is_some());
            bytes += leased_bytes(&key, previous.as_ref());
            if bytes >= bytes_max && keys.len() > 0 {
                let Tables { leases, meta, .. } = &mut self.state.tables;
                leases.deleted_through.insert(lease, key);
                leases.leave_unfinished(lease, next_stage, 0, &mut meta.digest);
                return Ok(WriteResult::Deleted { count, previous: None });
            }
        }
        self.state.tables.end_lease(lease);
        Ok(WriteResult::Deleted { count, previous: None })
    }

    /// Stamps the revision, and corrects the recorded changes of keys that were written more than once, or that have expired.
    pub(super) fn finish(self) {
        let Self { state, revision, changes, first_change, first_line, .. } = self;
        state.operations.add(self.operations.grouped());
        if self.has_repeated_key {
            // The first write of a key has replaced the record of the revision before.
            let mut replaced = BTreeMap::new();
            for change in changes.drain(first_change..) {
                replaced.entry(change.key).or_insert(change.previous);
            }
            let mut log = std::mem::take(&mut state.layers.active.log);
            for line in &mut log[first_line..] {
                let chain =
                    state.layers.active.chain(&line.key).expect("the key of each line has a chain");
                let key = Key::new(line.key.clone());
                let record = chain.latest.record().cloned().map(Record::from);
                line.kind = if record.is_some() { ChangeKind::Put } else { ChangeKind::Deleted };
                let previous = replaced.remove(&key).flatten();
                changes.push(Change { revision, key, record, previous, is_expired: false });
            }
            state.layers.active.log = log;
        }
        let lines = state.layers.active.log.len() - first_line;
        assert_eq!(
            changes.len() - first_change,
            lines,
            "watchers and the change log get the same keys"
        );
        // A snapshot can contain the highest revision, after which `Revision::next` saturates.
        debug_assert_eq!(
            state.tables.meta.revision == revision,
            lines > 0,
            "a command creates a revision exactly if it changes a key"
        );
        if self.is_expiry {
            state.layers.active.log[first_line..]
                .iter_mut()
                .for_each(|line| line.kind = ChangeKind::Expired);
        }
        if lines > 0 {
            let user_id = if self.is_expiry { 0 } else { self.user_id };
            state.tables.stamp_revision(&mut state.layers.active, first_line, user_id);
            if let Some(message) = self.message {
                state.tables.store_message(&mut state.layers.active, first_line, message);
            }
        }
    }

    fn put(&mut self, key: Key, value: Value, lease: u64) -> Result<WriteResult, Fatal> {
        self.operations.puts += 1;
        let (mod_revision, owner, time_ms) = (self.revision, self.user_id, self.state.time_ms());
        let (effect, record) =
            self.state.layers.put(key.bytes(), &mut self.fetched, |previous| {
                let (create_revision, version) = previous
                    .map_or((mod_revision, 1), |old| (old.create_revision, old.version + 1));
                StoredRecord {
                    create_revision,
                    mod_revision,
                    version,
                    lease,
                    owner,
                    time_ms,
                    value,
                }
            })?;
        let StoredRecord { create_revision, version, .. } = record;
        self.add_change(key, &effect, Some(record));
        let previous = effect.previous.filter(|_| effect.unread_bytes == 0);
        Ok(WriteResult::Put { create_revision, version, previous: self.returned(previous) })
    }

    /// Repeats a change of another store, with the creation and the version that the key has there.
    pub(super) fn repeat(&mut self, change: &ImportedChange) -> Result<(), Fatal> {
        let key = change.key.clone();
        let Some(Record { create_revision, version, lease, value, .. }) = change.record.clone()
        else {
            return self.delete(key.bytes().clone(), None).map(drop);
        };
        let record = StoredRecord {
            create_revision,
            mod_revision: self.revision,
            version,
            lease,
            owner: 0,
            time_ms: self.state.time_ms(),
            value,
        };
        let (effect, record) = self.state.layers.put(key.bytes(), &mut self.fetched, |_| record)?;
        self.add_change(key, &effect, Some(record));
        Ok(())
    }

    /// Deletes a key and returns its record. `stored` is the record in the layers below the active
    /// buffer, if the caller has read it already.
    fn delete(
        &mut self,
        key: Bytes,
        stored: Option<StoredRecord>,
    ) -> Result<Option<StoredRecord>, Fatal> {
        let (revision, through) = (self.revision, self.deletes_through);
        let effect =
            self.state.layers.delete(&key, stored, &mut self.fetched, revision, through)?;
        let Some(effect) = effect else { return Ok(None) };
        self.add_change(Key::new(key), &effect, None);
        Ok(effect.previous)
    }

    fn delete_range(&mut self, range: KeyRange) -> Result<WriteResult, Fatal> {
        self.operations.deletes += 1;
        let max = usize::try_from(self.state.tables.meta.range_keys_max())
            .expect("the limit fits into 32 bits");
        let found =
            self.state.layers.records(&range).take(max).collect::<Result<Vec<_>, Fatal>>()?;
        let mut count = 0;
        for (key, record) in found {
            count += u64::from(self.delete(key, Some(record.load()?))?.is_some());
        }
        Ok(WriteResult::Deleted { count, previous: None })
    }

    fn returned(&self, previous: Option<StoredRecord>) -> Option<Record> {
        previous.filter(|_| self.returns_previous).map(Into::into)
    }

    /// Passes a change in the write buffer on to the tables and to the watchers.
    fn add_change(&mut self, key: Key, effect: &Effect, record: Option<StoredRecord>) {
        let previous = effect.previous.as_ref();
        self.extend_history(key.bytes(), effect);
        self.state.tables.count_change(key.bytes(), previous, effect.unread_bytes, record.as_ref());
        self.note_detached(previous, record.as_ref().map_or(0, |it| it.lease));
        let is_expired = self.is_expiry && record.is_none();
        let previous = previous.filter(|_| effect.unread_bytes == 0);
        let (record, previous) = (record.map(Into::into), previous.cloned().map(Into::into));
        self.changes.push(Change { revision: self.revision, key, record, previous, is_expired });
    }

    /// Remembers the lease of a replaced record if the lease may have lost its last key.
    fn note_detached(&mut self, previous: Option<&StoredRecord>, lease: u64) {
        let Some(old) = previous.map(|record| record.lease).filter(|old| ![0, lease].contains(old))
        else {
            return;
        };
        if self.state.tables.leases.get(old).is_some_and(|old| old.ends_without_keys) {
            self.detached.insert(old);
        }
    }

    /// Sets the revision of the store, which later reads of the same transaction return, and adds the size of
    /// the change to the history.
    fn extend_history(&mut self, key: &Bytes, effect: &Effect) {
        let current = self.state.tables.meta.revision;
        let is_first =
            self.state.layers.active.log.len() == self.first_line + 1 && !effect.is_repeated;
        assert_eq!(
            self.revision,
            if is_first { current.next() } else { current },
            "the first change of a command increases the revision by one"
        );
        self.state.tables.meta.revision = self.revision;
        if effect.is_repeated {
            self.has_repeated_key = true;
            return;
        }
        let superseded = effect
            .previous
            .as_ref()
            .map_or(0, |previous| HISTORY_ROW_BYTES + key.len() + previous.value.bytes.len());
        let bytes = CHANGE_ROW_BYTES + key.len() + superseded + effect.unread_bytes;
        self.state.tables.extend_history(key, bytes);
    }
}
