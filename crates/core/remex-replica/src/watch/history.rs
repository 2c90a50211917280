//! Reads the stored history for a watcher that lags.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::Arc;

use remex_engine::Engine;
use remex_model::{ExtendedChanges, Revision};
use remex_state::{ChangedKeys, ReadError, State};

use super::hub::{Hub, copy};
use super::subscription::Subscription;
use super::{Signal, lock};
use crate::Bug;

/// Reads the page after the position of one watcher.
#[derive(Debug)]
pub struct HistoryReader<S: Signal> {
    pub(super) hub: Arc<Hub<S>>,
    pub(super) subscription: Arc<Subscription<S>>,
    pub(super) after: Revision,
    /// Whether the page may be the oldest readable revision, which has no previous records.
    pub(super) includes_oldest: bool,
}

/// Changes from the stored history.
#[derive(Debug)]
pub struct HistoryPage {
    pub(super) after: Revision,
    pub(super) through: Revision,
    /// `None` if slow watchers use all memory for large revisions.
    pub(super) history: Option<VecDeque<ExtendedChanges>>,
    /// The revision of the state at the start of the read.
    pub(super) newest: Revision,
}

impl<S: Signal> HistoryReader<S> {
    /// Reads the page. `state` gives access to the state for short times, for example by locking it.
    ///
    /// # Errors
    /// Returns an error if the next changes are no longer stored, or if the engine fails.
    pub fn read<E: Engine, G: Deref<Target = State<E>>>(
        &self,
        state: impl Fn() -> G,
    ) -> Result<HistoryPage, ReadError> {
        Ok(self.read_if(state, |_| true)?.expect("every page is wanted"))
    }

    /// Like [`HistoryReader::read`], but returns `None` instead of reading a long revision.
    ///
    /// # Errors
    /// See [`HistoryReader::read`].
    pub fn read_short<E: Engine>(
        &self,
        state: &State<E>,
    ) -> Result<Option<HistoryPage>, ReadError> {
        self.read_if(|| state, |keys| !keys.is_long())
    }

    fn read_if<E: Engine, G: Deref<Target = State<E>>>(
        &self,
        state: impl Fn() -> G,
        is_wanted: fn(&ChangedKeys) -> bool,
    ) -> Result<Option<HistoryPage>, ReadError> {
        let (access, options) = (state(), &self.hub.options);
        let (mut after, newest) = (self.after, access.revision());
        if options.has_bug(Bug::CompactionHidden) {
            after = after.max(access.oldest_revision());
        }
        if options.has_bug(Bug::CompactionInvented) && after < newest {
            return Err(ReadError::Compacted { oldest: newest, end: Box::default() });
        }
        let ranges = &self.subscription.ranges;
        let oldest = match self.includes_oldest {
            true => access.changed_keys_of_oldest(ranges, after.next())?,
            false => None,
        };
        if oldest.is_none() {
            access.check_changes_in(ranges, after)?;
        }
        let has_previous = self.subscription.has_previous() && oldest.is_none();
        let shared = lock(&self.hub.large_revisions).find(after.next(), ranges, has_previous);
        if let Some(changes) = shared.filter(|_| after < newest) {
            return Ok(Some(HistoryPage {
                after,
                through: after.next(),
                history: Some([changes].into()),
                newest,
            }));
        }
        let keys = match oldest {
            Some(keys) => keys,
            None => access.changed_keys(ranges, after, options.page_changes)?,
        };
        drop(access);
        if !is_wanted(&keys) {
            return Ok(None);
        }
        let page = keys.read(state, has_previous)?;
        let history = page.changes.chunk_by(|a, b| a.revision == b.revision).map(|changes| {
            let mut changes = copy(changes[0].revision, changes.iter(), has_previous);
            let bytes = changes.bytes();
            let has_memory = bytes <= options.buffer_bytes_max
                || lock(&self.hub.large_revisions).share(
                    &mut changes,
                    bytes,
                    ranges,
                    options.large_bytes_max,
                );
            has_memory.then_some(changes)
        });
        Ok(Some(HistoryPage { after, through: page.through, history: history.collect(), newest }))
    }
}
