//! A naive model of the store for all commands. It keeps a list of all changes, and derives the rest.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use remex_model::{
    BatchTime, Command, Comparison, Condition, Failure, Field, Item, Key, KeyRange, List,
    ListResponse, Operation, OperationResult, Order, Outcome, Predicate, Record, Refusal, Relation,
    RequestKey, Revision, Term, TransactionResult, Value, Write, WriteResult, Written,
};
use remex_state::Change;
use serde_json::Value as Json;

use crate::retries::{Known, Retries};

pub(crate) struct Model {
    pub(crate) revision: Revision,
    time_ms: u64,
    /// Term of the last batch, and the monotonic clock of its leader.
    leader: (Term, u64),
    /// The time to live and the remaining time of each lease, in milliseconds.
    pub(crate) leases: BTreeMap<u64, (u64, i64)>,
    changes: Vec<Change>,
    /// Deletes keep the keys that were written after this revision.
    deletes_through: Revision,
    retries: Retries,
}

const NEWEST: Revision = Revision(u64::MAX);

impl Model {
    pub(crate) fn new(request_keys_max: usize) -> Self {
        Self {
            revision: Revision(1),
            time_ms: 0,
            leader: (Term(0), 0),
            leases: BTreeMap::new(),
            changes: Vec::new(),
            deletes_through: NEWEST,
            retries: Retries::new(request_keys_max),
        }
    }

    /// Starts a batch. Each lease whose time has passed ends at its own revision.
    pub(crate) fn begin(&mut self, term: Term, time: BatchTime) {
        let is_corrected = time.wall_ms + 60_000 < self.time_ms;
        self.time_ms = if is_corrected { time.wall_ms } else { self.time_ms.max(time.wall_ms) };
        let (last_term, last_ms) = std::mem::replace(&mut self.leader, (term, time.steady_ms));
        let passed_ms = if term == last_term { time.steady_ms - last_ms } else { 0 };
        let mut ended = BTreeSet::new();
        self.leases.retain(|lease, (_, remaining_ms)| {
            *remaining_ms -= i64::try_from(passed_ms.min(60_000)).unwrap();
            *remaining_ms > 0 || !ended.insert((*remaining_ms, *lease))
        });
        self.deletes_through = NEWEST;
        for (_, lease) in ended {
            self.delete(&KeyRange::all(), true, |record| record.lease == lease);
            self.revision = self.last_revision();
        }
        self.retries.update_sessions(&self.leases);
    }

    pub(crate) fn apply(&mut self, command: &Command) -> Outcome {
        let mut request = command.clone();
        let step = request.delete_step.take();
        if let Some(step) = &step {
            request.writes = vec![Write::DeleteRange { range: step.range.clone() }];
        }
        let progress = match self.retries.find(&request, self.revision) {
            Some(Known::Outcome(outcome)) => return outcome,
            Some(Known::Deleting(progress)) => Some(progress),
            None => step.as_ref().map(|step| (step.through, 0)),
        };
        let (through, before) = progress.unwrap_or((NEWEST, 0));
        self.deletes_through = through;
        let changes = self.changes.len();
        let mut outcome = self.execute(command);
        let count = before + (self.changes.len() - changes) as u64;
        if let (Some(_), Outcome::Written(written)) = (progress, &mut outcome) {
            written.results = vec![deleted(count, None)];
        }
        if let Some(RequestKey::Session(session)) = &request.request_key
            && let Some((ttl_ms, remaining_ms)) = self.leases.get_mut(&session.lease)
        {
            *remaining_ms = i64::try_from(*ttl_ms).unwrap();
        }
        self.retries.update_sessions(&self.leases);
        let progress = step.filter(|step| !step.is_last).map(|_| (through, count));
        self.retries.store(request, &outcome, progress);
        outcome
    }

    fn execute(&mut self, command: &Command) -> Outcome {
        let revision = self.revision;
        for (condition, Condition { key, test }) in command.conditions.iter().enumerate() {
            let record = self.get(key.bytes(), revision);
            let current = record.as_ref().map(|record| record.mod_revision);
            let holds = match test {
                Predicate::Value(value) => record.is_some_and(|it| it.value.bytes == *value),
                Predicate::Revision(revision) => current == Some(*revision),
                Predicate::Exists => current.is_some(),
                Predicate::Absent => current.is_none(),
            };
            if !holds {
                return Outcome::Refused(Refusal { revision, condition, current });
            }
        }
        match command.writes.iter().map(|write| self.write(write)).collect() {
            Ok(results) => {
                self.revision = self.last_revision();
                Outcome::Written(Written { revision: self.revision, results, repeated: false })
            }
            Err(failure) => {
                self.changes.retain(|change| change.revision <= revision);
                Outcome::Failed { revision, failure }
            }
        }
    }

    /// Applies a write at the next revision. `self.revision` remains the revision before the whole command.
    fn write(&mut self, write: &Write) -> Result<WriteResult, Failure> {
        match write {
            Write::Put { key, value, lease } => self.put(key, value.clone(), *lease),
            Write::SetLease { key, lease } => {
                self.get(key.bytes(), self.revision).ok_or(Failure::KeyNotFound(key.clone()))?;
                self.check_lease(*lease)?;
                let record = self.get(key.bytes(), NEWEST);
                record.map_or(Ok(deleted(0, None)), |record| self.put(key, record.value, *lease))
            }
            Write::Delete { key } => {
                let previous = self.get(key.bytes(), NEWEST);
                let count = self.delete(&KeyRange::single(key), false, |_| true);
                Ok(deleted(count, previous.filter(|_| count > 0)))
            }
            Write::DeleteRange { range } => Ok(deleted(self.delete(range, false, |_| true), None)),
            Write::Transaction(transaction) => {
                let succeeded = transaction.comparisons.iter().all(|it| self.compare(it));
                let branch = if succeeded { &transaction.then } else { &transaction.otherwise };
                let results = branch.iter().map(|operation| match operation {
                    Operation::Write(write) => self.write(write).map(OperationResult::Write),
                    Operation::Read(list) => Ok(OperationResult::Read(Some(self.read(list)))),
                });
                let results = results.collect::<Result<_, _>>()?;
                Ok(WriteResult::Transaction(TransactionResult { succeeded, results }))
            }
            Write::Set { .. } | Write::SetFirst { .. } | Write::Auth(_) | Write::Admin(_) => {
                Ok(WriteResult::Set)
            }
            Write::GrantLease { lease, .. } if self.leases.contains_key(lease) => {
                Err(Failure::LeaseExists(*lease))
            }
            Write::GrantLease { lease, ttl_ms } => {
                self.leases.insert(*lease, (*ttl_ms, i64::try_from(*ttl_ms).unwrap()));
                Ok(WriteResult::Lease { lease: *lease, ttl_ms: *ttl_ms })
            }
            Write::RenewLease { lease } => {
                let ended = self.leases.remove(lease).ok_or(Failure::LeaseNotFound(*lease))?;
                self.write(&Write::GrantLease { lease: *lease, ttl_ms: ended.0 })
            }
            Write::RevokeLease { lease } => {
                self.leases.remove(lease).ok_or(Failure::LeaseNotFound(*lease))?;
                Ok(deleted(self.delete(&KeyRange::all(), false, |it| it.lease == *lease), None))
            }
        }
    }

    fn put(&mut self, key: &Key, value: Value, lease: u64) -> Result<WriteResult, Failure> {
        self.check_lease(lease)?;
        let (next, time_ms) = (self.revision.next(), self.time_ms);
        let previous = self.get(key.bytes(), NEWEST);
        let create_revision = previous.as_ref().map_or(next, |old| old.create_revision);
        let version = previous.as_ref().map_or(1, |old| old.version + 1);
        let record = Record {
            create_revision,
            mod_revision: next,
            version,
            lease,
            owner: 0,
            time_ms,
            value,
        };
        self.set(key.bytes(), Some(record), false);
        Ok(WriteResult::Put { create_revision, version, previous })
    }

    fn check_lease(&self, lease: u64) -> Result<(), Failure> {
        let exists = lease == 0 || self.leases.contains_key(&lease);
        exists.then_some(()).ok_or(Failure::LeaseNotFound(lease))
    }

    fn delete(&mut self, range: &KeyRange, is_expiry: bool, test: impl Fn(&Record) -> bool) -> u64 {
        let mut keys = self.list(range, NEWEST);
        keys.retain(|_, record| record.mod_revision <= self.deletes_through && test(record));
        keys.keys().for_each(|key| self.set(key, None, is_expiry));
        keys.len() as u64
    }

    fn set(&mut self, key: &Bytes, record: Option<Record>, is_expired: bool) {
        let previous = self.get(key, self.revision);
        let (revision, key) = (self.revision.next(), Key::new(key.clone()));
        let is_same = |change: &&mut Change| change.revision == revision && change.key == key;
        match self.changes.iter_mut().find(is_same) {
            Some(change) => change.record = record,
            None => self.changes.push(Change { revision, key, record, previous, is_expired }),
        }
    }

    /// Returns the revision of the last change, also while a command is applied.
    fn last_revision(&self) -> Revision {
        self.changes.last().map_or(Revision(1), |change| change.revision)
    }

    /// Evaluates a comparison with the keys before the whole command.
    fn compare(&self, comparison: &Comparison) -> bool {
        let found = self.list(&comparison.range, self.revision);
        let is_true = |record| holds(comparison, record).unwrap_or(false);
        if found.is_empty() { is_true(None) } else { found.values().all(|it| is_true(Some(it))) }
    }

    fn read(&self, list: &List) -> ListResponse {
        let mut found: Vec<_> = self.list(&list.range, NEWEST).into_iter().collect();
        if list.order == Order::Descending {
            found.reverse();
        }
        let (total, limit) = (found.len(), list.limit.max(1));
        let items = found.into_iter().take(limit).map(|(key, mut record)| {
            record.value.bytes.truncate(if list.keys_only { 0 } else { usize::MAX });
            Item { key: Key::new(key), record }
        });
        ListResponse {
            revision: self.last_revision(),
            items: items.collect(),
            more: total > limit,
            count: Some(total as u64).filter(|it| *it <= list.count_max && list.count_max > 0),
        }
    }

    /// Returns the record of a key at a revision.
    pub(crate) fn get(&self, key: &Bytes, at: Revision) -> Option<Record> {
        let mut changes = self.changes.iter().rev();
        let change = changes.find(|change| change.revision <= at && change.key.bytes() == key)?;
        change.record.clone()
    }

    /// Returns the keys of a range at a revision.
    pub(crate) fn list(&self, range: &KeyRange, at: Revision) -> BTreeMap<Bytes, Record> {
        let mut found = BTreeMap::new();
        for Change { key, record, .. } in self.changes.iter().take_while(|it| it.revision <= at) {
            match record.clone().filter(|_| range.contains(key.as_bytes())) {
                Some(record) => found.insert(key.bytes().clone(), record),
                None => found.remove(key.bytes()),
            };
        }
        found
    }

    /// Returns the changes after a revision.
    pub(crate) fn changes(&self, after: Revision) -> Vec<Change> {
        self.changes.iter().filter(|change| change.revision > after).cloned().collect()
    }
}

/// Returns `None` if the key does not have the compared field.
fn holds(Comparison { relation, field, .. }: &Comparison, record: Option<&Record>) -> Option<bool> {
    let number = |field: fn(&Record) -> u64, operand| Some(record.map_or(0, field).cmp(operand));
    let order = match field {
        Field::Value(operand) => Some(record?.value.bytes.cmp(operand)),
        Field::Json { pointer, operand } => {
            let value: Json = serde_json::from_slice(&record?.value.bytes).ok()?;
            let (part, operand) = (value.pointer(pointer)?, serde_json::from_slice(operand).ok()?);
            match (part, &operand) {
                (Json::Number(a), Json::Number(b)) => a.as_f64().partial_cmp(&b.as_f64()),
                (Json::String(a), Json::String(b)) => Some(a.cmp(b)),
                _ => (*part == operand).then_some(Ordering::Equal),
            }
        }
        Field::CreateRevision(operand) => number(|it| it.create_revision.get(), operand),
        Field::ModRevision(operand) => number(|it| it.mod_revision.get(), operand),
        Field::Version(operand) => number(|it| it.version, operand),
        Field::Lease(operand) => number(|it| it.lease, operand),
    };
    Some(match relation {
        Relation::Equal => order == Some(Ordering::Equal),
        Relation::NotEqual => order != Some(Ordering::Equal),
        Relation::Less => order == Some(Ordering::Less),
        Relation::Greater => order == Some(Ordering::Greater),
    })
}

fn deleted(count: u64, previous: Option<Record>) -> WriteResult {
    WriteResult::Deleted { count, previous }
}
