//! A fake store in memory. It has a complete map for every revision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use remex_http::ServerConfig;
use remex_model::{
    Change, Command, Condition, Context, Error, ErrorCode, Failure, Get, GetResponse, HealthCheck,
    HistoryPage, Item, Key, KeyRange, Lease, LeasePage, Limits, List, ListResponse, LogTime,
    NodeId, Order, Outcome, Predicate, ReadHistory, ReadLeases, ReadOptions, Record, Refusal,
    ResultFuture, Revision, RevisionChanges, Service, Settings, Watch, Watcher, Write, WriteResult,
    Written,
};
use tokio::sync::watch;

use crate::cluster::Cluster;

/// Time of revision 0. Each revision is one second later than the one before.
pub(crate) const TIME_MS: u64 = 1_800_000_000_000;

pub(crate) type Keys = BTreeMap<Key, Record>;

#[derive(Debug)]
pub(crate) struct Fake {
    limits: Arc<Limits>,
    state: Arc<Mutex<State>>,
    /// While true, all calls of the fake store wait.
    held: watch::Sender<bool>,
}

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) revision: Revision,
    pub(crate) oldest: Revision,
    /// The keys at each revision, starting with revision 1.
    history: Vec<Keys>,
    outcomes: Vec<(Command, Outcome)>,
    /// The time to live of each lease in milliseconds. No time passes.
    leases: BTreeMap<u64, u64>,
    pub(crate) failure: Option<Error>,
    /// Whether the store has no capacity for writes with a long body.
    pub(crate) is_full: bool,
    pub(crate) leader: Option<NodeId>,
    pub(crate) check: HealthCheck,
    calls: usize,
    /// Request id of the last call.
    pub(crate) request_id: String,
    pub(crate) cluster: Cluster,
    /// Signals each write and each compaction to the watchers.
    changed: watch::Sender<()>,
}

impl Fake {
    pub(crate) fn new() -> Self {
        let state = State {
            revision: Revision(1),
            oldest: Revision(1),
            history: vec![Keys::new()],
            outcomes: Vec::new(),
            leases: BTreeMap::new(),
            failure: None,
            is_full: false,
            leader: Some(NodeId(2)),
            check: HealthCheck { name: "leader", ok: true, detail: "n2 leads".to_owned() },
            calls: 0,
            request_id: String::new(),
            cluster: Cluster::default(),
            changed: watch::Sender::new(()),
        };
        let limits = Arc::new(Limits {
            key_chars_max: 128,
            value_bytes_max: 16 * 1024,
            request_bytes_max: 64 * 1024,
            ..Limits::default()
        });
        Self { limits, state: Arc::new(Mutex::new(state)), held: watch::Sender::new(false) }
    }

    /// Returns the configuration of a server for this store.
    pub(crate) fn config(self: &Arc<Self>) -> ServerConfig {
        let (service, admin) = (Arc::clone(self), Arc::clone(self));
        ServerConfig::new(service, admin)
    }

    /// Makes the next call return this error.
    pub(crate) fn fail(&self, error: Error) {
        self.state().failure = Some(error);
    }

    /// Removes the revisions before `oldest`.
    pub(crate) fn compact(&self, oldest: Revision) {
        let mut state = self.state();
        state.oldest = oldest;
        state.changed.send_replace(());
    }

    /// Sets the leader.
    pub(crate) fn lead(&self, leader: Option<NodeId>) {
        self.state().leader = leader;
    }

    /// Sets the result of the health check.
    pub(crate) fn check(&self, ok: bool, detail: &str) {
        let name = self.state().check.name;
        self.state().check = HealthCheck { name, ok, detail: detail.to_owned() };
    }

    /// Writes directly to the fake store, as the API of another store would do.
    pub(crate) fn write(&self, command: Command) -> Outcome {
        self.state().apply(command)
    }

    /// Lets all calls of the fake store wait while `held` is true.
    pub(crate) fn hold(&self, held: bool) {
        self.held.send_replace(held);
    }

    /// Returns the number of calls of the fake store that have started.
    pub(crate) fn calls(&self) -> usize {
        self.state().calls
    }

    /// Waits while [`Fake::hold`] blocks the calls of the fake store.
    pub(crate) async fn released(&self) {
        let mut held = self.held.subscribe();
        held.wait_for(|held| !held).await.expect("the sender lives as long as the fake");
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no test thread panics while it holds the lock")
    }
}

impl Fake {
    /// Returns the result of `response`. Waits first if [`Fake::hold`] stops all calls.
    fn response<'a, T>(
        &'a self,
        context: &'a Context<'a>,
        admitted: Result<(), Error>,
        response: impl FnOnce(&mut State) -> Result<T, Error> + Send + 'a,
    ) -> ResultFuture<'a, T> {
        Box::pin(async move {
            admitted?;
            self.state().begin(context);
            self.released().await;
            let mut state = self.state();
            match state.failure.take() {
                Some(error) => Err(error),
                None => response(&mut state),
            }
        })
    }
}

impl Service for Fake {
    fn get<'a>(&'a self, context: &'a Context<'a>, get: Get) -> ResultFuture<'a, GetResponse> {
        let admitted = self.limits.admit_key(&get.key);
        self.response(context, admitted, move |state| state.get(&get))
    }

    fn list<'a>(&'a self, context: &'a Context<'a>, list: List) -> ResultFuture<'a, ListResponse> {
        self.response(context, Ok(()), move |state| state.list(&list))
    }

    fn history<'a>(
        &'a self,
        context: &'a Context<'a>,
        read: ReadHistory,
    ) -> ResultFuture<'a, HistoryPage> {
        self.response(context, Ok(()), move |state| Ok(state.read_history(&read)))
    }

    fn revision_at<'a>(
        &'a self,
        context: &'a Context<'a>,
        _: KeyRange,
        time_ms: u64,
    ) -> ResultFuture<'a, Revision> {
        let revision = Revision((time_ms.saturating_sub(TIME_MS) / 1000).max(1));
        self.response(context, Ok(()), move |state| Ok(revision.min(state.revision)))
    }

    fn wait_for_capacity<'a>(&'a self, _context: &'a Context<'a>) -> ResultFuture<'a, ()> {
        let is_full = self.state().is_full;
        let error =
            || Error::new(ErrorCode::Overloaded, "the fake store is full").retry_after(3_600_000);
        Box::pin(async move { if is_full { Err(error()) } else { Ok(()) } })
    }

    fn leases<'a>(
        &'a self,
        context: &'a Context<'a>,
        read: ReadLeases,
    ) -> ResultFuture<'a, LeasePage> {
        self.response(context, Ok(()), move |state| Ok(state.read_leases(&read)))
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        command: Command,
    ) -> ResultFuture<'a, Outcome> {
        let admitted = self.limits.admit_command(&command);
        self.response(context, admitted, move |state| Ok(state.apply(command)))
    }

    fn watch<'a>(
        &'a self,
        context: &'a Context<'a>,
        watch: Watch,
    ) -> ResultFuture<'a, Box<dyn Watcher>> {
        let shared = Arc::clone(&self.state);
        self.response(context, Ok(()), move |state| {
            let from = watch.from.unwrap_or(state.revision.next());
            let position = Revision(from.get() - 1);
            state.check_stored(position)?;
            let changed = state.changed.subscribe();
            Ok(Box::new(FakeWatcher { state: shared, changed, ranges: watch.ranges, position })
                as _)
        })
    }

    fn settings<'a>(&'a self, _: &'a Context<'a>) -> ResultFuture<'a, Arc<Settings>> {
        Box::pin(async { Ok(Arc::default()) })
    }

    fn log_time(&self) -> LogTime {
        LogTime::from_stored_ms(TIME_MS + 60_000)
    }

    fn limits(&self) -> Arc<Limits> {
        Arc::clone(&self.limits)
    }
}

impl State {
    /// Records a call.
    pub(crate) fn begin(&mut self, context: &Context<'_>) {
        self.calls += 1;
        context.request_id.clone_into(&mut self.request_id);
    }

    /// Returns an error if the changes after a revision are no longer stored.
    fn check_stored(&self, after: Revision) -> Result<(), Error> {
        if after >= self.oldest {
            return Ok(());
        }
        let detail = format!("the oldest stored changes have revision {}", self.oldest.next());
        Err(Error::new(ErrorCode::Compacted, detail).at_revision(self.oldest.next()))
    }

    /// Returns the changes of one revision. Deleted keys that begin with `lease/` count as expired.
    pub(crate) fn changes(&self, revision: Revision, ranges: &[KeyRange]) -> Vec<Change> {
        let position = usize::try_from(revision.get() - 1).expect("tests write few revisions");
        let (before, after) = (&self.history[position - 1], &self.history[position]);
        let is_watched = |key: &&Key| ranges.iter().any(|range| range.contains(key.as_bytes()));
        let keys: BTreeSet<&Key> = before.keys().chain(after.keys()).filter(is_watched).collect();
        let changed = keys.into_iter().filter(|key| before.get(key) != after.get(key));
        let change = |key: &Key| {
            let record = after.get(key).cloned();
            let is_expired = record.is_none() && key.as_bytes().starts_with(b"lease/");
            Change { key: key.clone(), record, is_expired }
        };
        changed.map(change).collect()
    }

    pub(crate) fn at(&self, options: &ReadOptions) -> Result<(Revision, &Keys), Error> {
        let revision = options.at.unwrap_or(self.revision);
        if revision > self.revision || options.min_revision > Some(self.revision) {
            let detail = format!("the store is at revision {}", self.revision);
            return Err(Error::new(ErrorCode::FutureRevision, detail));
        }
        if revision < self.oldest {
            let detail = format!("the oldest revision is {}", self.oldest);
            return Err(Error::new(ErrorCode::Compacted, detail).at_revision(self.oldest));
        }
        let position = usize::try_from(revision.get() - 1).expect("tests write few revisions");
        Ok((revision, &self.history[position]))
    }

    fn get(&self, get: &Get) -> Result<GetResponse, Error> {
        let (_, keys) = self.at(&get.options)?;
        Ok(GetResponse { revision: self.revision, record: keys.get(&get.key).cloned() })
    }

    fn list(&self, list: &List) -> Result<ListResponse, Error> {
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

    fn read_leases(&self, read: &ReadLeases) -> LeasePage {
        let lease =
            |(&id, &ttl_ms): (&u64, &u64), keys| Lease { id, ttl_ms, remaining_ms: ttl_ms, keys };
        let (leases, more) = match read {
            ReadLeases::All { after, limit } => {
                let mut found = self.leases.range(after + 1..);
                let page = found.by_ref().take(*limit).map(|found| lease(found, Vec::new()));
                (page.collect(), found.next().is_some())
            }
            ReadLeases::One { lease: id, after, limit } => {
                let records = self.history.last().expect("the history has revision 1").iter();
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

    fn apply(&mut self, command: Command) -> Outcome {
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
        let mut keys = self.history.last().expect("the history has revision 1").clone();
        for (position, condition) in conditions.iter().enumerate() {
            let record = keys.get(&condition.key);
            let current = record.map(|record| record.mod_revision);
            let holds = match &condition.test {
                Predicate::Value(value) => {
                    record.is_some_and(|record| record.value.bytes == *value)
                }
                Predicate::Revision(revision) => current == Some(*revision),
                Predicate::Exists => current.is_some(),
                Predicate::Absent => current.is_none(),
            };
            if !holds {
                let refusal = Refusal { revision: self.revision, condition: position, current };
                return Outcome::Refused(refusal);
            }
        }
        let revision = self.revision.next();
        let mut results = Vec::new();
        for write in writes {
            match execute_one(&mut keys, &mut self.leases, write, revision) {
                Ok(result) => results.push(result),
                Err(failure) => return Outcome::Failed { revision: self.revision, failure },
            }
        }
        let changes = |result: &WriteResult| {
            !matches!(result, WriteResult::Deleted { count: 0, .. } | WriteResult::Lease { .. })
        };
        if results.iter().any(changes) {
            self.revision = revision;
            self.history.push(keys);
            self.changed.send_replace(());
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

#[derive(Debug)]
struct FakeWatcher {
    state: Arc<Mutex<State>>,
    changed: watch::Receiver<()>,
    ranges: Vec<KeyRange>,
    position: Revision,
}

impl FakeWatcher {
    /// Returns the next changes, if there are some.
    fn take(&mut self) -> Result<Option<Arc<RevisionChanges>>, Error> {
        let state = self.state.lock().expect("no test thread panics while it holds the lock");
        state.check_stored(self.position)?;
        while self.position < state.revision {
            self.position = self.position.next();
            let changes = state.changes(self.position, &self.ranges);
            if !changes.is_empty() {
                return Ok(Some(Arc::new(RevisionChanges { revision: self.position, changes })));
            }
        }
        Ok(None)
    }
}

impl Watcher for FakeWatcher {
    fn next(&mut self) -> ResultFuture<'_, Arc<RevisionChanges>> {
        Box::pin(async move {
            loop {
                self.changed.mark_unchanged();
                if let Some(changes) = self.take()? {
                    return Ok(changes);
                }
                self.changed.changed().await.expect("the state of the fake has the sender");
            }
        })
    }

    fn position(&self) -> Revision {
        self.position
    }
}

/// Deletes the selected keys.
fn delete(keys: &mut Keys, is_deleted: impl Fn(&Key, &Record) -> bool) -> WriteResult {
    let before = keys.len();
    keys.retain(|key, record| !is_deleted(key, record));
    WriteResult::Deleted { count: (before - keys.len()) as u64, previous: None }
}
