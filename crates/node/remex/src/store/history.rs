//! The earlier changes of keys, and the differences between two moments.

use std::collections::VecDeque;

use remex_model::{Error, HistoryEnd, Key, KeyRange, Moment, PastChange, ReadHistory};
use remex_ops::diff::{self, Comparison, KeyDifference};
use remex_ops::history;

use super::Store;

/// Maximum number of changes or differences that one read returns.
const PAGE_ITEMS: usize = 100;

/// What both readers have: their selection, and the page that they are returning.
#[derive(Debug)]
struct Reader<Position, Item> {
    store: Store,
    range: KeyRange,
    moments: (Option<Moment>, Option<Moment>),
    /// The start of the next page. `None` before the first page, and `Some(None)` after the last one.
    next: Option<Option<Position>>,
    items: VecDeque<Item>,
    end: Option<HistoryEnd>,
}

impl<Position, Item> Reader<Position, Item> {
    fn new(store: &Store, range: KeyRange) -> Self {
        let (moments, next, items, end) = Default::default();
        Self { store: store.clone(), range, moments, next, items, end }
    }

    fn needs_page(&self) -> bool {
        self.items.is_empty() && !matches!(self.next, Some(None))
    }
}

/// The changes of a key or a prefix, newest first. [`Store::history`] creates it.
#[derive(Debug)]
#[must_use]
pub struct History(Reader<ReadHistory, PastChange>);

/// The keys that differ between two moments, in order. Without moments, they are the keys of the last change.
/// [`Store::diff`] creates it.
#[derive(Debug)]
#[must_use]
pub struct Differences(Reader<Comparison, KeyDifference>);

impl Store {
    /// Returns the changes of a key. `KeyDifference::from(change)` shows what a change has done.
    pub fn history(&self, key: impl Into<Key>) -> History {
        History(Reader::new(self, KeyRange::single(&key.into())))
    }

    /// Returns the changes of all keys with a prefix.
    pub fn history_prefix(&self, prefix: impl Into<Key>) -> History {
        History(Reader::new(self, KeyRange::prefix(prefix.into().bytes().clone())))
    }

    /// Compares a key at two moments.
    pub fn diff(&self, key: impl Into<Key>) -> Differences {
        Differences(Reader::new(self, KeyRange::single(&key.into())))
    }

    /// Compares all keys with a prefix at two moments.
    pub fn diff_prefix(&self, prefix: impl Into<Key>) -> Differences {
        Differences(Reader::new(self, KeyRange::prefix(prefix.into().bytes().clone())))
    }
}

impl History {
    /// Omits the changes before a revision or a time.
    pub fn from(mut self, moment: impl Into<Moment>) -> Self {
        self.0.moments.0 = Some(moment.into());
        self
    }

    /// Omits the changes after a revision or a time.
    pub fn to(mut self, moment: impl Into<Moment>) -> Self {
        self.0.moments.1 = Some(moment.into());
        self
    }

    /// Returns the next older change, or `None` after the oldest one. After an error, the next call tries again.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::get_at`].
    pub async fn next(&mut self) -> Result<Option<PastChange>, Error> {
        let reader = &mut self.0;
        let (call, consistency) = (reader.store.call(), reader.store.consistency);
        while reader.needs_page() {
            let mut read = match reader.next.clone().flatten() {
                Some(read) => read,
                None => {
                    history::begin(&call, reader.range.clone(), reader.moments, consistency).await?
                }
            };
            read.limit = PAGE_ITEMS;
            let page = history::read(&call, read.clone(), consistency).await?;
            read.start = page.next;
            reader.next = Some(read.start.is_some().then_some(read));
            (reader.items, reader.end) = (page.changes.into(), page.end);
        }
        Ok(reader.items.pop_front())
    }

    /// After the oldest change, returns where the stored history ends. `None` if no earlier change is missing.
    pub fn end(&self) -> Option<&HistoryEnd> {
        self.0.end.as_ref()
    }
}

impl Differences {
    /// Sets the old side. The default is the revision before the last change.
    pub fn from(mut self, moment: impl Into<Moment>) -> Self {
        self.0.moments.0 = Some(moment.into());
        self
    }

    /// Sets the new side. The default is the newest revision.
    pub fn to(mut self, moment: impl Into<Moment>) -> Self {
        self.0.moments.1 = Some(moment.into());
        self
    }

    /// Returns the next key whose value differs, or `None` after the last one. After an error, the next call tries again.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::get_at`].
    pub async fn next(&mut self) -> Result<Option<KeyDifference>, Error> {
        let reader = &mut self.0;
        let (call, consistency) = (reader.store.call(), reader.store.consistency);
        while reader.needs_page() {
            let comparison = match reader.next.clone().flatten() {
                Some(comparison) => comparison,
                None => {
                    let range = reader.range.clone();
                    let start = Comparison::of_moments(&call, range, reader.moments, consistency);
                    let (comparison, end) = start.await?;
                    reader.end = end;
                    comparison
                }
            };
            let page = diff::page(&call, &comparison, PAGE_ITEMS, consistency).await?;
            (reader.items, reader.next) = (page.items.into(), Some(page.next));
        }
        Ok(reader.items.pop_front())
    }

    /// After [`Differences::next`], returns where the stored history ends if the last change is not in it.
    pub fn end(&self) -> Option<&HistoryEnd> {
        self.0.end.as_ref()
    }
}
