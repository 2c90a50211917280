//! [`Selection`]: the changes that the searches have found for one page.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{HistoryPosition, Key, KeyRange, ReadHistory, Revision};

use crate::error::ReadError;
use crate::state::State;
use crate::tables::folders::PrefixLimits;
use crate::tables::forgotten::Forgotten;

/// Maximum number of changes in a page.
const LIMIT_MAX: usize = 10_000;

/// A change, ordered as in a page.
type Found = (Reverse<Revision>, Bytes);

/// Keeps the first changes among those that are offered in any order, and any number of times.
pub(super) struct Selection {
    pub(super) range: KeyRange,
    pub(super) start: HistoryPosition,
    /// The oldest requested revision.
    pub(super) from: Revision,
    /// The oldest readable revision of the store, or of a lasting folder in the range.
    pub(super) oldest: Revision,
    prefixes: PrefixLimits,
    forgotten: Arc<Forgotten>,
    limit: usize,
    found: BTreeSet<Found>,
    /// Once the page is full: its last change.
    last: Option<Found>,
}

impl Selection {
    pub(super) fn new<E: Engine>(
        state: &State<E>,
        request: &ReadHistory,
    ) -> Result<Self, ReadError> {
        let current = state.revision();
        let start = match request.start.clone() {
            Some(start) if start.revision <= current => start,
            // Another node has returned the previous page, and this one lags.
            Some(HistoryPosition { after: Some(_), .. }) => {
                return Err(ReadError::Future { current });
            }
            Some(_) | None => HistoryPosition { revision: current, after: None },
        };
        let forgotten = &state.tables.forgotten.current;
        let mut selection = Self {
            range: request.range.clone(),
            start,
            from: request.from.unwrap_or_default(),
            oldest: state
                .tables
                .settings
                .folders
                .floor_in(&request.range, &state.tables.meta.history),
            prefixes: state.tables.prefix_limits(),
            forgotten: Arc::clone(forgotten),
            limit: request.limit.clamp(1, LIMIT_MAX),
            found: BTreeSet::new(),
            last: None,
        };
        // The change that has replaced the last erased value may be a delete, which has left no record.
        for (key, until) in forgotten.within(&request.range) {
            if until > selection.oldest {
                selection.offer(until, key);
            }
        }
        Ok(selection)
    }

    /// Returns [`State::oldest_of`] at the start of the read.
    pub(super) fn oldest_of(&self, key: &[u8]) -> Revision {
        let limited = self.prefixes.oldest_of(key);
        limited.max(self.oldest).max(self.forgotten.until(key))
    }

    pub(super) fn is_before_start(&self, revision: Revision, key: &[u8]) -> bool {
        let is_passed = || self.start.after.as_ref().is_some_and(|after| key <= after.as_bytes());
        revision > self.start.revision || revision == self.start.revision && is_passed()
    }

    pub(super) fn is_after_end(&self, revision: Revision, key: &[u8]) -> bool {
        let is_after = |(last, last_key): &Found| (Reverse(revision), key) > (*last, &last_key[..]);
        revision < self.from || self.last.as_ref().is_some_and(is_after)
    }

    /// Returns whether the page has a place for a change.
    pub(super) fn wants(&self, revision: Revision, key: &[u8]) -> bool {
        !self.is_before_start(revision, key) && !self.is_after_end(revision, key)
    }

    pub(super) fn offer(&mut self, revision: Revision, key: &Bytes) {
        if !self.wants(revision, key) {
            return;
        }
        // A copy does not keep a log entry or a block of the engine in memory.
        self.found.insert((Reverse(revision), Bytes::copy_from_slice(key)));
        if self.found.len() > self.limit {
            self.found.pop_last();
            self.last = self.found.last().cloned();
        }
    }

    /// Ends the page with a change that it contains.
    pub(super) fn end_with(&mut self, revision: Revision, key: &Bytes) {
        let last = (Reverse(revision), key.clone());
        self.found.retain(|found| *found <= last);
        self.last = Some(last);
    }

    /// Returns whether the page is full, and has only changes after this revision.
    pub(super) fn is_full_after(&self, revision: Revision) -> bool {
        self.last.as_ref().is_some_and(|(Reverse(last), _)| *last > revision)
    }

    /// Removes the changes up to a revision.
    pub(super) fn keep_after(&mut self, revision: Revision) {
        self.found.retain(|(Reverse(found), _)| *found > revision);
        self.last.take_if(|(Reverse(last), _)| *last <= revision);
    }

    /// Returns the start of the next page if this one is full.
    pub(super) fn next(&self) -> Option<HistoryPosition> {
        let (Reverse(revision), key) = self.last.clone()?;
        Some(HistoryPosition { revision, after: Some(Key::new(key)) })
    }

    pub(super) fn changes(&self) -> impl Iterator<Item = (Revision, Key)> {
        self.found.iter().map(|(Reverse(revision), key)| (*revision, Key::new(key.clone())))
    }
}
