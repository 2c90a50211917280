//! [`Store`]: the keys, leases and history of the fake node.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use remex_model::{
    Change, Command, Condition, Error, ErrorCode, Failure, Get, GetResponse, HistoryEnd,
    HistoryPage, HistoryPosition, Item, Key, KeyRange, Lease, LeasePage, List, ListResponse, Order,
    Outcome, PastChange, ReadHistory, ReadLeases, ReadOptions, Record, Refusal, Revision, Write,
    WriteResult, Written,
};
use tokio::sync::watch;
use tokio::time::Instant;

/// Time of revision 0. Each revision is one second later than the one before.
pub(super) const TIME_MS: u64 = 1_800_000_000_000;

type Keys = BTreeMap<Key, Record>;

/// Keys and leases with their history, starting at revision 1.
#[derive(Debug)]
pub struct Store {
    /// The current keys. A direct change has no revision, and watchers do not see it.
    pub keys: Keys,
    /// The time to live of each lease in milliseconds.
    pub leases: BTreeMap<u64, u64>,
    /// The times of the renewals of leases, in seconds of tokio's clock since the start.
    pub renewal_seconds: Vec<u64>,
    pub(super) revision: Revision,
    pub(super) oldest: Revision,
    /// Signals each write and each compaction to the watchers.
    pub(super) changed: watch::Sender<()>,
    history: BTreeMap<Revision, Vec<PastChange>>,
    outcomes: Vec<(Command, Outcome)>,
    start: Instant,
}

impl Default for Store {
    fn default() -> Self {
        Self {
            keys: Keys::new(),
            leases: BTreeMap::new(),
            renewal_seconds: Vec::new(),
            revision: Revision(1),
            oldest: Revision(1),
            changed: watch::Sender::default(),
            history: BTreeMap::new(),
            outcomes: Vec::new(),
            start: Instant::now(),
        }
    }
}

impl Store {
    /// Removes the revisions before `oldest`.
    pub fn compact(&mut self, oldest: Revision) {
        self.oldest = oldest;
        self.changed.send_replace(());
    }

    /// Returns an error if the changes after a revision are no longer stored.
    pub(super) fn check_stored(&self, after: Revision) -> Result<(), Error> {
        if after >= self.oldest {
            return Ok(());
        }
        let detail = format!("the oldest stored changes have revision {}", self.oldest.next());
        Err(Error::new(ErrorCode::Compacted, detail).at_revision(self.oldest.next()))
    }

    pub(super) fn changes(&self, revision: Revision, ranges: &[KeyRange]) -> Vec<Change> {
        let is_watched =
            |it: &&PastChange| ranges.iter().any(|range| range.contains(it.key.as_bytes()));
        let watched = self.history[&revision].iter().filter(is_watched).cloned();
        watched
            .map(|it| Change { key: it.key, record: it.record, is_expired: it.is_expired })
            .collect()
    }

    /// Makes these keys the next revision. Deleted keys that begin with `lease/` count as expired.
    fn commit(&mut self, keys: Keys) {
        self.revision = self.revision.next();
        let is_changed = |key: &&Key| self.keys.get(key) != keys.get(key);
        let changed: BTreeSet<_> = self.keys.keys().chain(keys.keys()).filter(is_changed).collect();
        let describe = |key: &Key| {
            let mut change = PastChange::new(self.revision, key.clone(), keys.get(key).cloned());
            change.previous = self.keys.get(key).cloned();
            change.is_expired = change.record.is_none() && key.as_bytes().starts_with(b"lease/");
            change.time_ms = Some(TIME_MS + 1000 * self.revision.get());
            change
        };
        self.history.insert(self.revision, changed.into_iter().map(describe).collect());
        self.keys = keys;
        self.changed.send_replace(());
    }

    fn at(&self, options: &ReadOptions) -> Result<(Revision, Cow<'_, Keys>), Error> {
        let revision = options.at.unwrap_or(self.revision);
        if revision > self.revision || options.min_revision > Some(self.revision) {
            let detail = format!("the store is at revision {}", self.revision);
            return Err(Error::new(ErrorCode::FutureRevision, detail));
        }
        if revision < self.oldest {
            let detail = format!("the oldest revision is {}", self.oldest);
            return Err(Error::new(ErrorCode::Compacted, detail).at_revision(self.oldest));
        }
        let mut keys = Cow::Borrowed(&self.keys);
        for undone in self.history.range(revision.next()..).rev().flat_map(|(_, changes)| changes) {
            match undone.previous.clone() {
                Some(record) => keys.to_mut().insert(undone.key.clone(), record),
                None => keys.to_mut().remove(&undone.key),
            };
        }
        Ok((revision, keys))
    }

    pub(super) fn get(&self, get: &Get) -> Result<GetResponse, Error> {
        let (_, keys) = self.at(&get.options)?;
        Ok(GetResponse { revision: self.revision, record: keys.get(&get.key).cloned() })
    }

    pub(super) fn list(&self, list: &List) -> Result<ListResponse, Error> {
        let (revision, keys) = self.at(&list.options)?;
        let in_range = |key: &Key| list.range.contains(key.as_bytes());
        let count = keys.keys().filter(|key| in_range(key)).count();
        let wanted = |key: &Key| {
            in_range(key)
                && list.after.as_ref().is_none_or(|after| match list.order {
                    Order::Ascending => key > after,
                    Order::Descending => key < after,
                })
        };
        let mut items: Vec<Item> = keys
            .iter()
            .filter(|(key, _)| wanted(key))
            .map(|(key, record)| Item { key: key.clone(), record: record.clone() })
            .collect();
        if list.order == Order::Descending {
            items.reverse();
        }
        let more = items.len() > list.limit;
        items.truncate(list.limit);
        if list.keys_only {
            items.iter_mut().for_each(|item| item.record.value = Default::default());
        }
        let is_counted = list.count_max > 0 && count as u64 <= list.count_max;
        let count = is_counted.then_some(count as u64);
        Ok(ListResponse { revision, items, more, count })
    }

    /// A page has at most one revision, so that the pages of the fake store are short or empty.
    pub(super) fn read_history(&self, read: &ReadHistory) -> HistoryPage {
        let newest = HistoryPosition { revision: self.revision, after: None };
        let HistoryPosition { revision, after } = read.start.clone().unwrap_or(newest);
        let (revision, mut page) = (revision.min(self.revision), HistoryPage::default());
        page.revision = self.revision;
        if Some(revision) < read.from {
            return page;
        }
        if revision <= self.oldest {
            let mut end = HistoryEnd::default();
            (end.revision, end.setting) = (self.oldest, Some("history-age"));
            page.end = (self.oldest > Revision(1)).then_some(end);
            return page;
        }
        let before = Revision(revision.get() - 1);
        page.next = (Some(before) >= read.from)
            .then_some(HistoryPosition { revision: before, after: None });
        for change in &self.history[&revision] {
            if !read.range.contains(change.key.as_bytes()) || Some(&change.key) <= after.as_ref() {
                continue;
            }
            if let Some(last) = page.changes.last().filter(|_| page.changes.len() >= read.limit) {
                page.next = Some(HistoryPosition { revision, after: Some(last.key.clone()) });
                break;
            }
            page.changes.push(change.clone());
        }
        page
    }

    pub(super) fn read_leases(&self, read: &ReadLeases) -> LeasePage {
        let lease =
            |(&id, &ttl_ms): (&u64, &u64), keys| Lease { id, ttl_ms, remaining_ms: ttl_ms, keys };
        let (leases, more) = match read {
            ReadLeases::All { after, limit } => {
                let mut found = self.leases.range(after + 1..);
                let page = found.by_ref().take(*limit).map(|found| lease(found, Vec::new()));
                (page.collect(), found.next().is_some())
            }
            ReadLeases::One { lease: id, after, limit } => {
                let records = self.keys.iter();
                let attached = records.filter(|(key, record)| {
                    record.lease == *id && after.as_ref().is_none_or(|after| *key > after)
                });
                let mut keys: Vec<Key> = attached.map(|(key, _)| key.clone()).collect();
                let more = keys.len() > *limit;
                keys.truncate(*limit);
                let found = self.leases.get_key_value(id);
                (found.map(|found| lease(found, keys)).into_iter().collect(), more)
            }
        };
        LeasePage { revision: self.revision, leases, more }
    }

    pub(super) fn apply(&mut self, command: Command) -> Outcome {
        let remembered =
            self.outcomes.iter().find(|(had, _)| had.request_key == command.request_key);
        if let Some((had, outcome)) = remembered {
            if *had != command {
                return Outcome::KeyReused { revision: self.revision };
            }
            let mut outcome = outcome.clone();
            if let Outcome::Written(written) = &mut outcome {
                written.repeated = true;
                for result in &mut written.results {
                    if let WriteResult::Put { previous, .. }
                    | WriteResult::Deleted { previous, .. } = result
                    {
                        *previous = None;
                    }
                }
            }
            return outcome;
        }
        let outcome = self.execute(command.conditions.clone(), command.writes.clone());
        if command.request_key.is_some() {
            self.outcomes.push((command, outcome.clone()));
        }
        outcome
    }

    fn execute(&mut self, conditions: Vec<Condition>, writes: Vec<Write>) -> Outcome {
        let mut keys = self.keys.clone();
        for (position, condition) in conditions.iter().enumerate() {
            let record = keys.get(&condition.key);
            let current = record.map(|record| record.mod_revision);
            if !condition.test.holds(record) {
                let refusal = Refusal { revision: self.revision, condition: position, current };
                return Outcome::Refused(refusal);
            }
        }
        let revision = self.revision.next();
        let mut results = Vec::new();
        for write in writes {
            if matches!(write, Write::RenewLease { .. }) {
                self.renewal_seconds.push(self.start.elapsed().as_secs());
            }
            match execute_one(&mut keys, &mut self.leases, write, revision) {
                Ok(result) => results.push(result),
                Err(failure) => return Outcome::Failed { revision: self.revision, failure },
            }
        }
        let changes = |result: &WriteResult| {
            !matches!(result, WriteResult::Deleted { count: 0, .. } | WriteResult::Lease { .. })
        };
        if results.iter().any(changes) {
            self.commit(keys);
        }
        Outcome::Written(Written { revision: self.revision, results, repeated: false })
    }
}

fn execute_one(
    keys: &mut Keys,
    leases: &mut BTreeMap<u64, u64>,
    write: Write,
    revision: Revision,
) -> Result<WriteResult, Failure> {
    match write {
        Write::Set { .. } | Write::SetFirst { .. } | Write::Auth(_) | Write::Admin(_) => {
            panic!("the fake store has no settings")
        }
        Write::Put { lease, .. } | Write::SetLease { lease, .. } | Write::RenewLease { lease }
            if lease != 0 && !leases.contains_key(&lease) =>
        {
            Err(Failure::LeaseNotFound(lease))
        }
        Write::Put { key, value, lease } => {
            let previous = keys.get(&key).cloned();
            let create_revision = previous.as_ref().map_or(revision, |old| old.create_revision);
            let version = previous.as_ref().map_or(0, |old| old.version) + 1;
            let time_ms = TIME_MS + 1_000 * revision.get();
            let mod_revision = revision;
            let record =
                Record { create_revision, mod_revision, version, lease, owner: 0, time_ms, value };
            keys.insert(key, record);
            Ok(WriteResult::Put { create_revision, version, previous })
        }
        Write::SetLease { key, lease } => match keys.get(&key) {
            Some(record) => {
                let value = record.value.clone();
                execute_one(keys, leases, Write::Put { key, value, lease }, revision)
            }
            None => Err(Failure::KeyNotFound(key)),
        },
        Write::Delete { key } => {
            let previous = keys.remove(&key);
            Ok(WriteResult::Deleted { count: u64::from(previous.is_some()), previous })
        }
        Write::DeleteRange { range } => Ok(delete(keys, |key, _| range.contains(key.as_bytes()))),
        Write::GrantLease { lease, ttl_ms } => match leases.insert(lease, ttl_ms) {
            None => Ok(WriteResult::Lease { lease, ttl_ms }),
            Some(_) => Err(Failure::LeaseExists(lease)),
        },
        Write::RenewLease { lease } => Ok(WriteResult::Lease { lease, ttl_ms: leases[&lease] }),
        Write::RevokeLease { lease } => match leases.remove(&lease) {
            Some(_) => Ok(delete(keys, |_, record| record.lease == lease)),
            None => Err(Failure::LeaseNotFound(lease)),
        },
        other @ Write::Transaction(_) => panic!("the fake store does not support {other:?}"),
    }
}

/// Deletes the selected keys.
fn delete(keys: &mut Keys, is_deleted: impl Fn(&Key, &Record) -> bool) -> WriteResult {
    let before = keys.len();
    keys.retain(|key, record| !is_deleted(key, record));
    WriteResult::Deleted { count: (before - keys.len()) as u64, previous: None }
}
