//! A service for tests: keys in memory, and faults from a script. Its leases end only when they are revoked.

use std::collections::{BTreeMap, VecDeque};
use std::future::{pending, ready};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use remex_model::{
    Caller, Change, Command, Condition, Consistency, Context, Error, ErrorCode, Get, GetResponse,
    Item, Key, KeyRange, Lease, LeasePage, Limits, List, ListResponse, Outcome, ReadLeases, Record,
    Refusal, ResultFuture, Revision, RevisionChanges, Service, Settings, Value, Watch, Watcher,
    Write, WriteResult, Written,
};
use tokio::sync::watch;

use crate::Call;
use crate::deadline::now;

/// What happens to a write instead of being applied.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    Error(ErrorCode),
    NoResponse,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) keys: BTreeMap<Key, Record>,
    /// The time to live of each lease in milliseconds.
    pub(crate) leases: BTreeMap<u64, u64>,
    /// Makes all reads and watches fail that need a quorum.
    pub(crate) lacks_quorum: bool,
    /// The error with which the next watch ends.
    pub(crate) watch_error: Option<ErrorCode>,
    /// A key that is deleted right after the next list.
    pub(crate) delete_after_list: Option<Key>,
    /// A command of another client, which is applied right before the next write.
    pub(crate) before_write: Option<Command>,
    pub(crate) lists: Vec<List>,
    faults: VecDeque<Fault>,
    renewals: Vec<Instant>,
}

#[derive(Debug)]
pub(crate) struct Fake {
    state: Mutex<State>,
    /// The changes of each revision, beginning with revision 1.
    history: watch::Sender<Vec<Vec<Change>>>,
    start: Instant,
}

pub(crate) fn record(revision: Revision, value: Value, lease: u64) -> Record {
    let (create_revision, mod_revision) = (revision, revision);
    Record { create_revision, mod_revision, version: 1, lease, owner: 0, time_ms: 0, value }
}

impl Fake {
    /// Returns an empty store, and a call to it with a timeout of 5 seconds.
    pub(crate) fn new() -> (Arc<Self>, Call) {
        let history = watch::Sender::default();
        let fake = Arc::new(Self { state: Mutex::default(), history, start: now() });
        (Arc::clone(&fake), Call::new(fake, Caller::Anonymous, Duration::from_secs(5)))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Adds one fault for each of the next writes.
    pub(crate) fn fail_writes(&self, faults: impl IntoIterator<Item = Fault>) {
        self.state().faults.extend(faults);
    }

    /// Returns the times of the applied renewals, in seconds since the start.
    pub(crate) fn renewal_seconds(&self) -> Vec<u64> {
        self.state().renewals.iter().map(|&time| (time - self.start).as_secs()).collect()
    }

    fn revision(&self) -> Revision {
        Revision(self.history.borrow().len() as u64)
    }

    fn check_quorum(&self, context: &Context<'_>) -> Result<(), Error> {
        if self.state().lacks_quorum && context.consistency == Consistency::Linearizable {
            return Err(Error::new(ErrorCode::NoLeader, "no quorum"));
        }
        Ok(())
    }

    pub(crate) fn apply(&self, command: Command) -> Outcome {
        let (mut state, revision) = (self.state(), self.revision());
        for (condition, Condition { key, test }) in command.conditions.iter().enumerate() {
            let current = state.keys.get(key).map(|record| record.mod_revision);
            if !test.holds(state.keys.get(key)) {
                return Outcome::Refused(Refusal { revision, condition, current });
            }
        }
        let mut changes = Vec::new();
        let apply = |write| state.apply(write, revision.next(), &mut changes);
        let results = command.writes.into_iter().map(apply).collect();
        if !changes.is_empty() {
            self.history.send_modify(|history| history.push(changes));
        }
        Outcome::Written(Written { revision: self.revision(), results, repeated: false })
    }
}

impl State {
    fn apply(
        &mut self,
        write: Write,
        revision: Revision,
        changes: &mut Vec<Change>,
    ) -> WriteResult {
        let mut delete = |is_deleted: &dyn Fn(&Key, &Record) -> bool| {
            let deleted = self.keys.extract_if(.., |key, record| is_deleted(key, record));
            changes.extend(deleted.map(|(key, _)| Change { key, record: None, is_expired: false }));
            WriteResult::Deleted { count: changes.len() as u64, previous: None }
        };
        match write {
            Write::Put { key, value, lease } => {
                let create_revision = self.keys.get(&key).map_or(revision, |it| it.create_revision);
                let record = Record { create_revision, ..record(revision, value, lease) };
                self.keys.insert(key.clone(), record.clone());
                changes.push(Change { key, record: Some(record), is_expired: false });
                WriteResult::Put { create_revision, version: 1, previous: None }
            }
            Write::Delete { key } => delete(&|other, _| *other == key),
            Write::GrantLease { lease, ttl_ms } => {
                self.leases.insert(lease, ttl_ms);
                WriteResult::Lease { lease, ttl_ms }
            }
            Write::RenewLease { lease } => {
                self.renewals.push(now());
                WriteResult::Lease { lease, ttl_ms: self.leases[&lease] }
            }
            Write::RevokeLease { lease } => {
                self.leases.remove(&lease);
                delete(&|_, record| record.lease == lease)
            }
            other => panic!("no operation writes {other:?}"),
        }
    }
}

impl Service for Fake {
    fn get<'a>(&'a self, context: &'a Context<'a>, get: Get) -> ResultFuture<'a, GetResponse> {
        let record = self.state().keys.get(&get.key).cloned();
        let found = GetResponse { revision: self.revision(), record };
        Box::pin(ready(self.check_quorum(context).map(|()| found)))
    }

    fn list<'a>(&'a self, context: &'a Context<'a>, list: List) -> ResultFuture<'a, ListResponse> {
        let mut items: Vec<_> = (self.state().keys.iter())
            .filter(|(key, _)| {
                list.range.contains(key.as_bytes()) && Some(*key) > list.after.as_ref()
            })
            .map(|(key, record)| Item { key: key.clone(), record: record.clone() })
            .collect();
        let more = items.len() > list.limit;
        items.truncate(list.limit);
        let page = ListResponse { revision: self.revision(), items, more, count: None };
        self.state().lists.push(list);
        let deleted = self.state().delete_after_list.take();
        deleted.map(|key| self.apply(Command::delete(key)));
        Box::pin(ready(self.check_quorum(context).map(|()| page)))
    }

    fn write<'a>(&'a self, _: &'a Context<'a>, command: Command) -> ResultFuture<'a, Outcome> {
        let other = self.state().before_write.take();
        other.map(|other| self.apply(other));
        let fault = self.state().faults.pop_front();
        match fault {
            None => Box::pin(ready(Ok(self.apply(command)))),
            Some(Fault::Error(code)) => Box::pin(ready(Err(Error::new(code, "a fault")))),
            Some(Fault::NoResponse) => Box::pin(pending()),
        }
    }

    fn watch<'a>(
        &'a self,
        context: &'a Context<'a>,
        Watch { ranges, from }: Watch,
    ) -> ResultFuture<'a, Box<dyn Watcher>> {
        let (history, error) = (self.history.subscribe(), self.state().watch_error.take());
        let position = Revision(from.unwrap().get() - 1);
        let watcher: Box<dyn Watcher> = Box::new(FakeWatcher { history, ranges, position, error });
        Box::pin(ready(self.check_quorum(context).map(|()| watcher)))
    }

    fn wait_for_capacity<'a>(&'a self, _: &'a Context<'a>) -> ResultFuture<'a, ()> {
        Box::pin(pending())
    }

    fn leases<'a>(&'a self, _: &'a Context<'a>, read: ReadLeases) -> ResultFuture<'a, LeasePage> {
        let ReadLeases::One { lease: id, .. } = read else { return Box::pin(pending()) };
        let state = self.state();
        let keys = state.keys.iter().filter(|(_, it)| it.lease == id).map(|(key, _)| key.clone());
        let lease =
            |&ttl_ms: &u64| Lease { id, ttl_ms, remaining_ms: ttl_ms, keys: keys.collect() };
        let leases = Vec::from_iter(state.leases.get(&id).map(lease));
        Box::pin(ready(Ok(LeasePage { revision: self.revision(), leases, more: false })))
    }

    fn settings<'a>(&'a self, _: &'a Context<'a>) -> ResultFuture<'a, Arc<Settings>> {
        Box::pin(pending())
    }

    fn limits(&self) -> Arc<Limits> {
        Arc::default()
    }
}

#[derive(Debug)]
struct FakeWatcher {
    history: watch::Receiver<Vec<Vec<Change>>>,
    ranges: Vec<KeyRange>,
    position: Revision,
    error: Option<ErrorCode>,
}

impl Watcher for FakeWatcher {
    fn next(&mut self) -> ResultFuture<'_, Arc<RevisionChanges>> {
        Box::pin(async move {
            self.error.map_or(Ok(()), |code| Err(Error::new(code, "a fault")))?;
            loop {
                let index = usize::try_from(self.position.get()).unwrap();
                let mut changes =
                    self.history.wait_for(|all| all.len() > index).await.unwrap()[index].clone();
                self.position = self.position.next();
                changes
                    .retain(|it| self.ranges.iter().any(|range| range.contains(it.key.as_bytes())));
                if !changes.is_empty() {
                    return Ok(Arc::new(RevisionChanges { revision: self.position, changes }));
                }
            }
        })
    }

    fn position(&self) -> Revision {
        self.position
    }
}
