//! Check: the changes of each entry and the results of its transactions match a replay of the log on
//! a simple map. Watches are compared with this replay.

use std::collections::BTreeMap;

use remex_command::{
    Base, Comparison, Field, Key, KeyRange, Op, Operation, OperationResult, Predicate, Record,
    Relation, Revision, Transaction, Value, Write, WriteResult,
};
use remex_model::{Change, RevisionChanges};

use super::command::{LoggedCommand, conditions, results, writes};
use crate::violation::CheckResult;

const NAME: &str = "replay";

#[derive(Debug, Default)]
pub(crate) struct Replay {
    records: BTreeMap<Key, Record>,
    /// The changes of all revisions in order. An import can skip revisions, and leave one without changes.
    revisions: Vec<RevisionChanges>,
    /// The changes of the current command.
    changes: Vec<Change>,
    /// The time in the records of the current entry.
    time_ms: u64,
    /// The position in `revisions` at which the current entry starts.
    entry_start: usize,
}

impl Replay {
    /// Returns the newest revision that any node has reached.
    pub(crate) fn revision(&self) -> Revision {
        self.revisions.last().map_or(Revision(1), |last| last.revision)
    }

    pub(crate) fn records(&self) -> &BTreeMap<Key, Record> {
        &self.records
    }

    /// Returns the changes of all revisions after this one.
    pub(super) fn after(&self, revision: Revision) -> &[RevisionChanges] {
        &self.revisions[self.revisions.partition_point(|it| it.revision <= revision)..]
    }

    /// Returns the record of a key in the revision before this one.
    pub(super) fn previous(&self, key: &Key, revision: Revision) -> Option<&Record> {
        let earlier =
            &self.revisions[..self.revisions.partition_point(|it| it.revision < revision)];
        let mut changes = earlier.iter().rev().flat_map(|it| &it.changes);
        changes.find(|change| change.key == *key)?.record.as_ref()
    }

    /// Starts an entry. The replay has no clock, so it takes the time and the expired keys from the node.
    pub(super) fn start_entry(&mut self, reported: &[remex_state::Change]) {
        self.entry_start = self.revisions.len();
        self.time_ms = reported.iter().find_map(|it| it.record.as_ref()).map_or(0, |it| it.time_ms);
        for changes in reported.chunk_by(|a, b| a.revision == b.revision) {
            for expired in changes.iter().filter(|change| change.is_expired) {
                self.delete(|key, record| *key == expired.key && record.lease != 0);
            }
            self.changes.iter_mut().for_each(|change| change.is_expired = true);
            self.end_revision();
        }
    }

    /// Replays a command that took effect.
    pub(super) fn apply(&mut self, command: &LoggedCommand<'_>) -> CheckResult {
        let op = &command.proposal.op;
        ensure!(self.is_current(op), NAME, "{command:?} was applied to {:?}", self.records);
        let (writes, results) = (writes(op).unwrap_or_default(), results(command.receipt));
        ensure!(writes.len() == results.len(), NAME, "{command:?} needs one result for each write");
        for (write, result) in writes.iter().zip(results.iter()) {
            self.check_branches(write, result)?;
        }
        for (write, result) in writes.iter().zip(results.iter()) {
            self.write(write, result, command.user_id)?;
        }
        self.end_revision();
        let revision = self.revision();
        ensure!(
            command.receipt.revision == revision,
            NAME,
            "{command:?} must have revision {revision}"
        );
        Ok(())
    }

    /// Compares the replayed entry with the changes that a node reports.
    pub(super) fn end_entry(&self, reported: &[remex_state::Change]) -> CheckResult {
        let expected = &self.revisions[self.entry_start..];
        let is_equal = expected
            .iter()
            .flat_map(|at| at.changes.iter().map(|it| (at.revision, &it.key, &it.record)))
            .eq(reported.iter().map(|it| (it.revision, &it.key, &it.record)));
        ensure!(is_equal, NAME, "a node reports {reported:?} instead of {expected:?}");
        Ok(())
    }

    /// Returns whether the conditions, the guard or the base of an operation hold.
    fn is_current(&self, op: &Op) -> bool {
        let written = |key| self.records.get(key).map(|record| record.mod_revision);
        match op {
            Op::Update { put: Some(put), .. } => {
                put.base == written(&put.key).map_or(Base::Absent, Base::Revision)
            }
            Op::Guarded { guard, .. } => {
                self.within(&guard.range).count() as u64 == guard.keys
                    && self.within(&guard.range).all(|(_, it)| it.mod_revision <= guard.revision)
            }
            _ => conditions(op).iter().all(|it| match it.test {
                Predicate::Revision(revision) => written(&it.key) == Some(revision),
                Predicate::Exists => written(&it.key).is_some(),
                Predicate::Absent => written(&it.key).is_none(),
                Predicate::Value(_) => unreachable!("simulated conditions compare no values"),
            }),
        }
    }

    /// Returns the writes in order, and replaces each transaction by the branch that it would take now.
    pub(super) fn select<'a>(&self, writes: &'a [Write]) -> Vec<&'a Write> {
        let (mut pending, mut selected) = (Vec::from_iter(writes.iter().rev()), Vec::new());
        while let Some(write) = pending.pop() {
            let Write::Transaction(transaction) = write else {
                selected.push(write);
                continue;
            };
            let holds = transaction.comparisons.iter().all(|comparison| self.holds(comparison));
            let branch = if holds { &transaction.then } else { &transaction.otherwise };
            pending.extend(branch.iter().rev().filter_map(|operation| match operation {
                Operation::Write(write) => Some(write),
                Operation::Read(_) => None,
            }));
        }
        selected
    }

    /// Checks the comparisons of a transaction and of its inner transactions, before any write.
    fn check_branches(&self, write: &Write, result: &WriteResult) -> CheckResult {
        let Write::Transaction(transaction) = write else { return Ok(()) };
        let holds = transaction.comparisons.iter().all(|comparison| self.holds(comparison));
        let length = if holds { transaction.then.len() } else { transaction.otherwise.len() };
        let is_right = matches!(result, WriteResult::Transaction(it) if it.succeeded == holds && it.results.len() == length);
        ensure!(is_right, NAME, "{transaction:?} has the wrong branch: {result:?}");
        operations(transaction, result).try_for_each(|operation| match operation {
            (Operation::Write(write), OperationResult::Write(result)) => {
                self.check_branches(write, result)
            }
            _ => Ok(()),
        })
    }

    fn holds(&self, Comparison { range, relation, field }: &Comparison) -> bool {
        let holds = |record: Option<&Record>| {
            let number =
                |get: fn(&Record) -> u64, operand| Some(record.map_or(0, get).cmp(operand));
            let order = match field {
                Field::Value(operand) => record.map(|it| it.value.bytes.cmp(operand)),
                Field::CreateRevision(operand) => number(|it| it.create_revision.get(), operand),
                Field::ModRevision(operand) => number(|it| it.mod_revision.get(), operand),
                Field::Version(operand) => number(|it| it.version, operand),
                Field::Lease(operand) => number(|it| it.lease, operand),
                Field::Json { .. } => unreachable!("simulated clients write no JSON"),
            };
            order.is_some_and(|order| match relation {
                Relation::Equal => order.is_eq(),
                Relation::NotEqual => order.is_ne(),
                Relation::Less => order.is_lt(),
                Relation::Greater => order.is_gt(),
            })
        };
        let mut records = self.within(range).map(|(_, record)| record);
        holds(records.next()) && records.map(Some).all(holds)
    }

    pub(crate) fn within(&self, range: &KeyRange) -> impl Iterator<Item = (&Key, &Record)> {
        self.records.iter().filter(|(key, _)| range.contains(key.as_bytes()))
    }

    fn write(&mut self, write: &Write, result: &WriteResult, owner: u64) -> CheckResult {
        match write {
            Write::Put { key, value, lease } => self.put(key, value, *lease, owner),
            Write::Delete { key } => self.set(key, None),
            Write::DeleteRange { range } => self.delete(|key, _| range.contains(key.as_bytes())),
            Write::RevokeLease { lease } => self.delete(|_, record| record.lease == *lease),
            Write::Transaction(transaction) => {
                operations(transaction, result).try_for_each(|it| self.execute(it, owner))?;
            }
            Write::GrantLease { .. }
            | Write::RenewLease { .. }
            | Write::Set { .. }
            | Write::SetFirst { .. }
            | Write::Auth(_)
            | Write::Admin(_) => {}
            Write::SetLease { .. } => unreachable!("simulated clients attach keys with a put"),
        }
        Ok(())
    }

    fn execute(&mut self, operation: (&Operation, &OperationResult), owner: u64) -> CheckResult {
        let is_right = match operation {
            (Operation::Write(write), OperationResult::Write(result)) => {
                return self.write(write, result, owner);
            }
            // Only the node that has proposed a transaction executes its reads.
            (Operation::Read(list), OperationResult::Read(found)) => found.iter().all(|found| {
                let found = found.items.iter().map(|it| (&it.key, &it.record.value));
                found.eq(self.within(&list.range).map(|(key, record)| (key, &record.value)))
            }),
            _ => false,
        };
        ensure!(is_right, NAME, "an operation has the wrong result: {operation:?}");
        Ok(())
    }

    pub(super) fn put(&mut self, key: &Key, value: &Value, lease: u64, owner: u64) {
        let mod_revision = self.revision().next();
        let (create_revision, version) = self
            .records
            .get(key)
            .map_or((mod_revision, 1), |old| (old.create_revision, old.version + 1));
        let (time_ms, value) = (self.time_ms, value.clone());
        self.set(
            key,
            Some(Record { create_revision, mod_revision, version, lease, owner, time_ms, value }),
        );
    }

    /// Stores a record with the time of the entry, or deletes the key.
    pub(super) fn set(&mut self, key: &Key, record: Option<Record>) {
        let Some(mut record) = record else { return self.delete(|other, _| other == key) };
        record.time_ms = self.time_ms;
        self.records.insert(key.clone(), record.clone());
        self.add_change(key.clone(), Some(record));
    }

    fn delete(&mut self, is_deleted: impl Fn(&Key, &Record) -> bool) {
        let deleted: Vec<_> =
            self.records.extract_if(.., |key, record| is_deleted(key, record)).collect();
        deleted.into_iter().for_each(|(key, _)| self.add_change(key, None));
    }

    /// A key that a command writes several times has one change, with the last record.
    fn add_change(&mut self, key: Key, record: Option<Record>) {
        match self.changes.iter_mut().find(|change| change.key == key) {
            Some(change) => change.record = record,
            None => self.changes.push(Change { key, record, is_expired: false }),
        }
    }

    pub(super) fn end_revision(&mut self) {
        if !self.changes.is_empty() {
            self.end_at(self.revision().next());
        }
    }

    /// Ends the current changes, if there are any, and gives the store this revision.
    pub(super) fn end_at(&mut self, revision: Revision) {
        self.revisions
            .push(RevisionChanges { revision, changes: std::mem::take(&mut self.changes) });
    }
}

/// Returns the operations of the branch that a transaction has taken, with their results.
fn operations<'a>(
    transaction: &'a Transaction,
    result: &'a WriteResult,
) -> impl Iterator<Item = (&'a Operation, &'a OperationResult)> {
    let WriteResult::Transaction(result) = result else {
        unreachable!("the kind of the result was checked")
    };
    let branch = if result.succeeded { &transaction.then } else { &transaction.otherwise };
    branch.iter().zip(&result.results)
}
