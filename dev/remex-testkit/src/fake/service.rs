//! The `Service` of the fake node, which applies the planned faults.

use std::future::pending;
use std::sync::{Arc, Mutex};

use remex_model::{
    Command, Consistency, Context, Error, ErrorCode, Get, GetResponse, HistoryPage, KeyRange,
    LeasePage, Limits, List, ListResponse, LogTime, Outcome, ReadHistory, ReadLeases, ResultFuture,
    Revision, RevisionChanges, Service, Settings, Watch, Watcher,
};
use tokio::sync::watch;

use super::store::TIME_MS;
use super::{Fake, Fault, State, lock};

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
            self.begin(context).await;
            let mut state = self.state();
            if state.lacks_quorum && context.consistency == Consistency::Linearizable {
                return Err(Error::new(ErrorCode::NoLeader, "no quorum"));
            }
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
        self.response(context, admitted, move |state| state.store.get(&get))
    }

    fn list<'a>(&'a self, context: &'a Context<'a>, list: List) -> ResultFuture<'a, ListResponse> {
        self.response(context, Ok(()), move |state| {
            let page = state.store.list(&list);
            state.lists.push(list);
            if let Some(key) = state.delete_after_list.take() {
                state.store.apply(Command::delete(key));
            }
            page
        })
    }

    fn history<'a>(
        &'a self,
        context: &'a Context<'a>,
        read: ReadHistory,
    ) -> ResultFuture<'a, HistoryPage> {
        self.response(context, Ok(()), move |state| Ok(state.store.read_history(&read)))
    }

    fn revision_at<'a>(
        &'a self,
        context: &'a Context<'a>,
        _: KeyRange,
        time_ms: u64,
    ) -> ResultFuture<'a, Revision> {
        let revision = Revision((time_ms.saturating_sub(TIME_MS) / 1000).max(1));
        self.response(context, Ok(()), move |state| Ok(revision.min(state.store.revision)))
    }

    fn wait_for_capacity<'a>(&'a self, _context: &'a Context<'a>) -> ResultFuture<'a, ()> {
        let is_full = self.state_for_call().is_full;
        let error =
            || Error::new(ErrorCode::Overloaded, "the fake store is full").retry_after(3_600_000);
        Box::pin(async move { if is_full { Err(error()) } else { Ok(()) } })
    }

    fn leases<'a>(
        &'a self,
        context: &'a Context<'a>,
        read: ReadLeases,
    ) -> ResultFuture<'a, LeasePage> {
        self.response(context, Ok(()), move |state| Ok(state.store.read_leases(&read)))
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        command: Command,
    ) -> ResultFuture<'a, Outcome> {
        let mut state = self.state();
        if let Some(other) = state.before_write.take() {
            state.store.apply(other);
        }
        let admitted = match state.write_faults.pop_front() {
            None => self.limits.admit_command(&command),
            Some(Fault::Error(code)) => Err(Error::new(code, "a fault")),
            Some(Fault::NoResponse) => return Box::pin(pending()),
        };
        self.response(context, admitted, move |state| Ok(state.store.apply(command)))
    }

    fn watch<'a>(
        &'a self,
        context: &'a Context<'a>,
        watch: Watch,
    ) -> ResultFuture<'a, Box<dyn Watcher>> {
        let shared = Arc::clone(&self.state);
        self.response(context, Ok(()), move |state| {
            let from = watch.from.unwrap_or(state.store.revision.next());
            let position = Revision(from.get() - 1);
            state.store.check_stored(position)?;
            let changed = state.store.changed.subscribe();
            let (ranges, error) = (watch.ranges, state.watch_error.take());
            Ok(Box::new(FakeWatcher { state: shared, changed, ranges, position, error }) as _)
        })
    }

    fn settings<'a>(&'a self, _: &'a Context<'a>) -> ResultFuture<'a, Arc<Settings>> {
        drop(self.state_for_call());
        Box::pin(async {
            self.released().await;
            Ok(Arc::default())
        })
    }

    fn log_time(&self) -> LogTime {
        LogTime::from_stored_ms(TIME_MS + 60_000)
    }

    fn limits(&self) -> Arc<Limits> {
        Arc::clone(&self.limits)
    }
}

#[derive(Debug)]
struct FakeWatcher {
    state: Arc<Mutex<State>>,
    changed: watch::Receiver<()>,
    ranges: Vec<KeyRange>,
    position: Revision,
    error: Option<ErrorCode>,
}

impl FakeWatcher {
    /// Returns the next changes, if there are some.
    fn take(&mut self) -> Result<Option<Arc<RevisionChanges>>, Error> {
        self.error.map_or(Ok(()), |code| Err(Error::new(code, "a fault")))?;
        let state = lock(&self.state);
        state.store.check_stored(self.position)?;
        while self.position < state.store.revision {
            self.position = self.position.next();
            let changes = state.store.changes(self.position, &self.ranges);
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
