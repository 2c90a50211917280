//! The position of one watcher in the stored history or in the new changes.

use std::collections::VecDeque;
use std::sync::Arc;

use remex_engine::Engine;
use remex_model::{Change, ExtendedChanges, KeyRange, Record, Revision, RevisionChanges};
use remex_state::{ReadError, State};

use super::Signal;
use super::history::{HistoryPage, HistoryReader};
use super::hub::Hub;
use super::subscription::{Next, Subscription};
use crate::Bug;

/// Returns each revision that changed a watched key once and in order. Drop the cursor to end the watch.
#[derive(Debug)]
pub struct Cursor<S: Signal> {
    hub: Arc<Hub<S>>,
    subscription: Arc<Subscription<S>>,
    /// Changes that the watcher has read from the stored history or from its buffer, but not returned yet.
    history: VecDeque<ExtendedChanges>,
    /// The revision after which the watcher must read the stored history. `None` while the watcher receives
    /// new changes directly.
    read_after: Option<Revision>,
    /// The first position, after [`Cursor::include_oldest`].
    includes_oldest_after: Option<Revision>,
}

/// The result of [`Cursor::accept`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accepted {
    /// The watch continues.
    Progress,
    /// The node has replaced its state by an older state. The host must pause before the next read.
    NoProgress,
    /// Slow watchers use all memory for large revisions. The position of this watch is unchanged.
    NoMemory,
}

impl<S: Signal> Cursor<S> {
    /// Opens a watch of these ranges that starts with the revision `from`.
    pub fn new(hub: Arc<Hub<S>>, ranges: Vec<KeyRange>, from: Revision) -> Self {
        // Revision 1 is the empty store, so the first possible change has revision 2.
        let after = Revision(from.get().saturating_sub(1).max(1));
        let subscription = hub.subscribe(ranges, after);
        Self {
            hub,
            subscription,
            history: VecDeque::new(),
            read_after: Some(after),
            includes_oldest_after: None,
        }
    }

    /// See [`remex_model::Watcher::include_previous`].
    pub fn include_previous(&mut self) {
        self.hub.include_previous(&self.subscription);
    }

    /// See [`remex_model::Service::watch_including_oldest`]. Call it before the first read.
    pub fn include_oldest(&mut self) {
        self.includes_oldest_after = self.read_after;
    }

    /// Returns the watched ranges.
    pub fn ranges(&self) -> &[KeyRange] {
        &self.subscription.ranges
    }

    /// Returns the signal that the host waits for after [`Next::Wait`].
    pub fn signal(&self) -> &S {
        &self.subscription.changed
    }

    /// Returns the next changes if they are in memory. Otherwise returns what the host must do first.
    pub fn take(&mut self) -> Next {
        if let Some(changes) = self.history.pop_front() {
            return Next::Changes(changes);
        }
        match self.read_after.map_or_else(|| self.subscription.take(), Next::ReadAfter) {
            Next::Changes(changes) => Next::Changes(self.select_watched(changes)),
            Next::Wait => Next::Wait,
            Next::ReadAfter(revision) => Next::ReadAfter(*self.read_after.insert(revision)),
        }
    }

    /// Like [`Cursor::take`], but with a limit it returns no later changes. Returns `None` once the position has
    /// reached the limit. After [`Next::Wait`], the signal reports that too.
    pub fn take_through(&mut self, limit: Option<Revision>) -> Option<Next> {
        let Some(limit) = limit else { return Some(self.take()) };
        let is_hasty = self.hub.options.has_bug(Bug::ProgressBeforeChanges);
        if self.position() >= limit || (is_hasty && self.hub.distributed() >= limit) {
            return None;
        }
        match self.take() {
            // The hub has distributed them since the check of the position.
            Next::Changes(changes) if changes.revision() > limit => {
                self.history.push_front(changes);
                None
            }
            Next::Wait => {
                self.hub.notify_at(&self.subscription, limit);
                Some(Next::Wait)
            }
            next @ (Next::Changes(_) | Next::ReadAfter(_)) => Some(next),
        }
    }

    /// Reads the stored history after [`Next::ReadAfter`]. The host unlocks the state, and then passes the
    /// page to [`Cursor::accept`].
    ///
    /// # Errors
    /// Returns an error if the next changes are no longer stored, or if the engine fails.
    pub fn read<E: Engine>(&self, state: &State<E>) -> Result<HistoryPage, ReadError> {
        self.history_reader().read(|| state)
    }

    /// Returns what [`Cursor::read`] does as a value, which another thread can execute.
    pub fn history_reader(&self) -> HistoryReader<S> {
        let (hub, subscription) = (Arc::clone(&self.hub), Arc::clone(&self.subscription));
        let after = self.position();
        let includes_oldest = self.includes_oldest_after == Some(after);
        HistoryReader { hub, subscription, after, includes_oldest }
    }

    /// Continues with a page of the history. After the newest revision, the watcher receives new changes
    /// directly.
    pub fn accept(
        &mut self,
        HistoryPage { after, through, history, newest }: HistoryPage,
    ) -> Accepted {
        assert!(through >= after, "reading the history never moves a watcher back");
        let Some(history) = history else { return Accepted::NoMemory };
        let is_live = through >= newest && self.hub.go_live(&self.subscription, through);
        self.history = history;
        self.read_after = (!is_live).then_some(through);
        if is_live || through > after { Accepted::Progress } else { Accepted::NoProgress }
    }

    /// See [`remex_model::Watcher::position`].
    pub fn position(&self) -> Revision {
        match (self.history.front(), self.read_after) {
            (Some(next), _) => Revision(next.revision().get() - 1),
            (None, Some(revision)) => revision,
            (None, None) => self.hub.position(&self.subscription),
        }
    }

    /// Returns only the changes to keys that this watcher watches. The other changes of the same revision
    /// belong to other watchers.
    fn select_watched(&self, all: ExtendedChanges) -> ExtendedChanges {
        if self.subscription.concerns_all(&all) {
            return all;
        }
        let is_mine =
            |(change, _): &(&Change, Option<&Record>)| self.subscription.concerns(&change.key);
        let changes = all.iter().filter(is_mine).map(|(change, _)| change.clone()).collect();
        let previous = || all.iter().filter(is_mine).map(|(_, it)| it.cloned()).collect();
        let released = Arc::new(RevisionChanges { revision: all.revision(), changes });
        ExtendedChanges::new(released, all.previous.is_some().then(previous))
    }
}

impl<S: Signal> Drop for Cursor<S> {
    fn drop(&mut self) {
        self.hub.unsubscribe(&self.subscription);
    }
}
