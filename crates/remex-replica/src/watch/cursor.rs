//! The position of one watcher in the stored history or in the new changes.

use std::collections::VecDeque;
use std::sync::Arc;

use remex_engine::Engine;
use remex_model::{Change, ExtendedChanges, KeyRange, Record, Revision, RevisionChanges};
use remex_state::{ChangePage, ReadError, State};

use super::hub::{Hub, copy};
use super::subscription::{Next, Subscription};
use super::{Signal, lock};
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
}

/// Changes that [`Cursor::read`] has read from the stored history.
#[derive(Debug)]
pub struct HistoryPage {
    after: Revision,
    page: ChangePage,
    /// The revision of the state during the read.
    newest: Revision,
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
        Self { hub, subscription, history: VecDeque::new(), read_after: Some(after) }
    }

    /// See [`remex_model::Watcher::include_previous`].
    pub fn include_previous(&mut self) {
        self.hub.include_previous(&self.subscription);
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
        let (mut after, newest, options) = (self.position(), state.revision(), &self.hub.options);
        if options.has_bug(Bug::CompactionHidden) {
            after = after.max(state.oldest_revision());
        }
        if options.has_bug(Bug::CompactionInvented) && after < newest {
            return Err(ReadError::Compacted { oldest: newest });
        }
        let has_previous = self.subscription.has_previous();
        let page =
            state.changes_within(self.ranges(), after, options.page_changes, has_previous)?;
        Ok(HistoryPage { after, page, newest })
    }

    /// Continues with a page of the history. After the newest revision, the watcher receives new changes
    /// directly.
    pub fn accept(&mut self, HistoryPage { after, page, newest }: HistoryPage) -> Accepted {
        let through = page.through;
        assert!(through >= after, "reading the history never moves a watcher back");
        let mut history = revisions(&page, self.subscription.has_previous());
        for changes in &mut history {
            let bytes = changes.bytes();
            if bytes > self.hub.options.buffer_bytes_max
                && !lock(&self.hub.large_revisions).share(changes, bytes)
            {
                return Accepted::NoMemory;
            }
        }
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

/// Groups changes by their revision.
fn revisions(page: &ChangePage, has_previous: bool) -> VecDeque<ExtendedChanges> {
    let revisions = page.changes.chunk_by(|a, b| a.revision == b.revision);
    revisions.map(|changes| copy(changes[0].revision, changes.iter(), has_previous)).collect()
}
