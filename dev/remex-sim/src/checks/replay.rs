//! Check: the changes of each entry and the results of its transactions match a replay of the log on
//! a simple map. Watches are compared with this replay.

use std::collections::BTreeMap;

use remex_model::{
    Change, Comparison, Field, Key, KeyRange, Operation, OperationResult, Record, Relation,
    Revision, RevisionChanges, Transaction, Write, WriteResult,
};

use super::exactly_once::Executed;
use crate::violation::CheckResult;

const NAME: &str = "replay";

#[derive(Debug, Default)]
pub(crate) struct Replay {
    records: BTreeMap<Key, Record>,
    /// The changes of all revisions, starting with revision 2.
    revisions: Vec<RevisionChanges>,
    /// The changes of the current command.
    changes: Vec<Change>,
    /// The time in the records of the current entry.
    time_ms: u64,
}

impl Replay {
    /// Returns the newest revision that any node has reached.
    pub(crate) fn revision(&self) -> Revision {
        Revision(self.revisions.len() as u64 + 1)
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

    /// Replays an entry, and compares the result with the changes that a node reports. The replay has
    /// no clock, so it takes the time and the expired keys from the node.
    pub(super) fn check(
        &mut self,
        executed: &[Executed<'_>],
        reported: &[remex_state::Change],
    ) -> CheckResult {
        let before = self.revision();
        self.time_ms = reported.iter().find_map(|it| it.record.as_ref()).map_or(0, |it| it.time_ms);
        for changes in reported.chunk_by(|a, b| a.revision == b.revision) {
            for expired in changes.iter().filter(|change| change.is_expired) {
                self.delete(|key, record| *key == expired.key && record.lease != 0);
            }
            self.changes.iter_mut().for_each(|change| change.is_expired = true);
            self.end_revision();
        }
        for (writes, written) in executed {
            for (write, result) in writes.iter().zip(&written.results) {
                self.check_branches(write, result)?;
            }
            for (write, result) in writes.iter().zip(&written.results) {
                self.write(write, result)?;
            }
            self.end_revision();
            let revision = self.revision();
            ensure!(
                written.revision == revision,
                NAME,
                "{written:?} must have revision {revision}"
            );
        }
        let expected = self.after(before);
        let is_equal = expected
            .iter()
            .flat_map(|at| at.changes.iter().map(|it| (at.revision, &it.key, &it.record)))
            .eq(reported.iter().map(|it| (it.revision, &it.key, &it.record)));
        ensure!(is_equal, NAME, "a node reports {reported:?} instead of {expected:?}");
        Ok(())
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

    fn within(&self, range: &KeyRange) -> impl Iterator<Item = (&Key, &Record)> {
        self.records.iter().filter(|(key, _)| range.contains(key.as_bytes()))
    }

    fn write(&mut self, write: &Write, result: &WriteResult) -> CheckResult {
        match write {
            Write::Put { key, value, lease } => {
                let (mod_revision, old) = (self.revision().next(), self.records.get(key));
                let record = Record {
                    create_revision: old.map_or(mod_revision, |old| old.create_revision),
                    mod_revision,
                    version: old.map_or(1, |old| old.version + 1),
                    lease: *lease,
                    owner: 0,
                    time_ms: self.time_ms,
                    value: value.clone(),
                };
                self.records.insert(key.clone(), record.clone());
                self.add_change(key.clone(), Some(record));
            }
            Write::Delete { key } => self.delete(|other, _| other == key),
            Write::DeleteRange { range } => self.delete(|key, _| range.contains(key.as_bytes())),
            Write::RevokeLease { lease } => self.delete(|_, record| record.lease == *lease),
            Write::Transaction(transaction) => {
                operations(transaction, result).try_for_each(|it| self.execute(it))?;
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

    fn execute(&mut self, operation: (&Operation, &OperationResult)) -> CheckResult {
        let is_right = match operation {
            (Operation::Write(write), OperationResult::Write(result)) => {
                return self.write(write, result);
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

    fn end_revision(&mut self) {
        let (revision, changes) = (self.revision().next(), std::mem::take(&mut self.changes));
        if !changes.is_empty() {
            self.revisions.push(RevisionChanges { revision, changes });
        }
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
