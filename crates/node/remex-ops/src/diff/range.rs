//! The comparison of a range of keys at two revisions, in pages.
//!
//! Two methods find the keys that may differ. Listing both revisions is cheap for a small range, or if most keys have
//! changed. Reading the history between them is cheap if few keys have changed. A page begins with one step of the first
//! method, then tries the second, and returns to the first if the history is too long.

use std::collections::{BTreeMap, BTreeSet};

use remex_model::{
    Consistency, Error, ErrorCode, Get, HistoryEnd, HistoryPosition, Key, KeyRange, List, Moment,
    ReadHistory, ReadOptions, Record, Revision,
};

use super::keys::{ChangedKey, KeyDifference, describe};
use crate::Call;
use crate::deadline::now;
use crate::{history, old_writes};

/// Number of keys or changes in one read.
const STEP_ITEMS: usize = 1000;
/// With more changes between the revisions, the comparison lists the range.
const CHANGES_MAX: usize = 20_000;
/// A page ends after this size of its keys and values.
const PAGE_BYTES_MAX: usize = 2 * 1024 * 1024;

/// A comparison of a range at two revisions, and how far it has come.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Comparison {
    /// One key, or a range of keys.
    pub range: KeyRange,
    /// The old side. It may be later than the new side.
    pub from: Revision,
    /// The new side.
    pub to: Revision,
    /// The earlier pages have covered the range up to this key.
    pub after: Option<Key>,
    /// Whether an earlier page has found that the history between the revisions is too long to help.
    pub skips_history: bool,
}

/// Keys whose values or leases differ, in order. The work for a page is bounded, so it can be short or empty.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ComparisonPage {
    /// The keys. A key that was only written again with the same value and lease is not among them.
    pub keys: Vec<ChangedKey>,
    /// The rest of the comparison. `None` on the last page.
    pub next: Option<Comparison>,
}

/// A [`ComparisonPage`] with the differences of the values.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DifferencePage {
    /// The differences, in the order of their keys.
    pub items: Vec<KeyDifference>,
    /// The rest of the comparison. `None` on the last page.
    pub next: Option<Comparison>,
}

impl Comparison {
    /// Returns the start of a comparison.
    pub fn new(range: KeyRange, from: Revision, to: Revision) -> Self {
        Self { range, from, to, after: None, skips_history: false }
    }

    /// Returns the start of a comparison of two moments. Without `to`, the new side is the newest revision. Without
    /// `from`, the sides are those of the last change up to `to`. If these are not stored, both sides are equal, and the
    /// result also has the end of the history.
    ///
    /// # Errors
    /// See [`history::resolve`] and [`history::read`].
    pub async fn of_moments(
        call: &Call,
        range: KeyRange,
        (from, to): (Option<Moment>, Option<Moment>),
        consistency: Consistency,
    ) -> Result<(Self, Option<HistoryEnd>), Error> {
        let follow_up = call.clone().with_follow_up(true);
        let probe = |at| {
            let options = ReadOptions { min_revision: None, at };
            List { range: range.clone(), limit: 1, keys_only: true, options, ..List::default() }
        };
        let mut newest = call.list(probe(None), consistency).await?.revision;
        for moment in [from, to] {
            let Some(Moment::Revision(named)) = moment else { continue };
            if named <= newest.get() {
                continue;
            }
            // A read at a revision lets a lagging node catch up.
            match follow_up.list(probe(Some(Revision(named))), Consistency::Stale).await {
                Ok(_) => newest = Revision(named),
                // `resolve` has the better message.
                Err(error) if error.code == ErrorCode::FutureRevision => {}
                Err(error) => return Err(error),
            }
        }
        let resolve = |moment| resolve_up_to(newest, call, &range, moment);
        let mut last = newest;
        if let Some(to) = to {
            last = match to {
                Moment::Time(_) => {
                    history::resolve_end(call, &range, to, Consistency::Stale).await?
                }
                _ => resolve(to).await?,
            };
        }
        if let Some(from) = from {
            return Ok((Self::new(range.clone(), resolve(from).await?, last), None));
        }
        let mut read = changes_up_to(&range, last);
        read.limit = 1;
        loop {
            let mut page = follow_up.history(read.clone(), Consistency::Stale).await?;
            if let Some(change) = page.changes.first() {
                let before = Revision(change.revision.get().saturating_sub(1));
                match follow_up.list(probe(Some(before)), Consistency::Stale).await {
                    Err(error) if error.code == ErrorCode::Compacted => {}
                    result => {
                        let comparison = Self::new(range.clone(), before, change.revision);
                        return result.map(|_| (comparison, None));
                    }
                }
                // The first revision has no changes, so its page has only the end of the history.
                let first = changes_up_to(&range, Revision(1));
                page = follow_up.history(first, Consistency::Stale).await?;
                page.next = None;
            }
            if page.next.is_none() {
                return Ok((Self::new(range.clone(), last, last), page.end));
            }
            read.start = page.next;
        }
    }

    /// Returns the rest of the comparison after a key. `None` without a key.
    pub fn continued(&self, after: Option<Key>) -> Option<Self> {
        after.map(|after| Self { after: Some(after), ..self.clone() })
    }
}

pub(crate) async fn resolve_up_to(
    newest: Revision,
    call: &Call,
    range: &KeyRange,
    moment: Moment,
) -> Result<Revision, Error> {
    let resolved = history::resolve(call, range, moment, Consistency::Stale).await?;
    if matches!(moment, Moment::Revision(revision) if revision > newest.get()) {
        let detail =
            format!("revision {moment} does not exist yet; the newest revision is {newest}");
        return Err(Error::new(ErrorCode::FutureRevision, detail)
            .hint(format!("use revision {newest} or an earlier one"))
            .at_revision(newest));
    }
    Ok(resolved)
}

fn changes_up_to(range: &KeyRange, revision: Revision) -> ReadHistory {
    let mut read = ReadHistory::default();
    (read.range, read.limit) = (range.clone(), STEP_ITEMS);
    read.start = Some(HistoryPosition { revision, after: None });
    read
}

/// Reads a page of at most `limit` keys, and compares their values.
///
/// # Errors
/// See [`compare`].
pub async fn page(
    call: &Call,
    comparison: &Comparison,
    limit: usize,
    consistency: Consistency,
) -> Result<DifferencePage, Error> {
    describe_page(comparison, compare_with_old_writes(call, comparison, limit, consistency).await?)
        .await
}

/// Compares the values of a page. If that takes too long, the page ends earlier.
pub(super) async fn describe_page(
    comparison: &Comparison,
    page: ComparisonPage,
) -> Result<DifferencePage, Error> {
    let ComparisonPage { keys, mut next } = page;
    let count = keys.len();
    let items = describe(keys).await?;
    if items.len() < count {
        let last = items.last().map(|item| item.key.clone());
        next = next.as_ref().unwrap_or(comparison).continued(last);
    }
    Ok(DifferencePage { items, next })
}

/// Reads a page of at most `limit` keys that differ. The caller needs the permission to read the whole range.
///
/// # Errors
/// See [`Service::list`](remex_model::Service::list).
pub async fn compare(
    call: &Call,
    comparison: &Comparison,
    limit: usize,
    consistency: Consistency,
) -> Result<ComparisonPage, Error> {
    Search::new(call, comparison, limit, consistency).run().await
}

/// Like [`compare`], but a side can also be the revision of an [old write](old_writes).
pub(crate) async fn compare_with_old_writes(
    call: &Call,
    comparison: &Comparison,
    limit: usize,
    consistency: Consistency,
) -> Result<ComparisonPage, Error> {
    Search { accepts_old_writes: true, ..Search::new(call, comparison, limit, consistency) }
        .run()
        .await
}

/// The work for one page.
struct Search {
    call: Call,
    consistency: Consistency,
    /// The part of the range that is not searched yet, unless the search is complete.
    rest: Comparison,
    is_complete: bool,
    accepts_old_writes: bool,
    /// The sides that are revisions of old writes. A side that expires during the search is an error instead.
    derived: BTreeSet<Revision>,
    limit: usize,
    /// The keys that may differ.
    keys: BTreeSet<Key>,
}

impl Search {
    fn new(call: &Call, comparison: &Comparison, limit: usize, consistency: Consistency) -> Self {
        Self {
            call: call.clone(),
            consistency,
            rest: comparison.clone(),
            is_complete: false,
            accepts_old_writes: false,
            derived: BTreeSet::new(),
            limit: limit.max(1),
            keys: BTreeSet::new(),
        }
    }

    async fn run(mut self) -> Result<ComparisonPage, Error> {
        self.find_keys().await?;
        self.read_values().await
    }

    fn needs_keys(&self) -> bool {
        !self.is_complete && self.keys.len() < self.limit
    }

    async fn find_keys(&mut self) -> Result<(), Error> {
        self.list_step().await?;
        if self.needs_keys() && !self.rest.skips_history {
            self.rest.skips_history = !self.read_history().await?;
        }
        let end = self.call.step_end();
        while self.needs_keys() && now() < end {
            self.list_step().await?;
        }
        Ok(())
    }

    /// Lists the next keys at both revisions, and keeps those that were written in between.
    async fn list_step(&mut self) -> Result<(), Error> {
        let (mut sides, mut ends) = (BTreeMap::<Key, [Option<Revision>; 2]>::new(), Vec::new());
        for (side, revision) in [self.rest.from, self.rest.to].into_iter().enumerate() {
            let (range, after) = (self.rest.range.clone(), self.rest.after.clone());
            let (limit, options) = (STEP_ITEMS, at(revision));
            let list = List { range, after, limit, keys_only: true, options, ..List::default() };
            let page = match self.call.list(list.clone(), self.consistency).await {
                Err(error) if error.code == ErrorCode::Compacted && self.accepts_old_writes => {
                    self.derived.insert(revision);
                    Box::pin(old_writes::list(&self.call, list, Consistency::Stale)).await?
                }
                found => found?,
            };
            // This node now has all earlier writes, and the state at a revision never changes.
            self.consistency = Consistency::Stale;
            self.call = self.call.clone().with_follow_up(true);
            ends.extend(page.items.last().filter(|_| page.more).map(|item| item.key.clone()));
            for item in page.items {
                sides.entry(item.key).or_default()[side] = Some(item.record.mod_revision);
            }
        }
        let end = ends.into_iter().min();
        sides.retain(|key, [old, new]| old != new && end.as_ref().is_none_or(|end| key <= end));
        self.keys.extend(sides.into_keys());
        (self.is_complete, self.rest.after) = (end.is_none(), end);
        Ok(())
    }

    /// Adds the keys that the history has for the rest of the range. Returns false if the history is too long.
    async fn read_history(&mut self) -> Result<bool, Error> {
        let Comparison { range, from, to, after, .. } = &self.rest;
        let (oldest, newest) = (*from.min(to), *from.max(to));
        let mut read = changes_up_to(range, newest);
        read.from = Some(oldest.next());
        let (end, mut keys, mut count) = (self.call.step_end(), BTreeSet::new(), 0);
        while oldest < newest && read.start.is_some() {
            if count > CHANGES_MAX || now() >= end {
                return Ok(false);
            }
            let page = self.call.history(read.clone(), self.consistency).await?;
            if page.end.is_some_and(|end| end.revision > oldest) {
                return Ok(false);
            }
            count += page.changes.len();
            let changed = page.changes.iter().filter(|change| Some(&change.key) > after.as_ref());
            // A copy does not keep the buffer of the value alive.
            keys.extend(changed.map(|change| Key::new(change.key.as_bytes().to_vec())));
            while keys.len() > self.limit {
                keys.pop_last();
            }
            read.start = page.next;
        }
        (self.is_complete, self.rest.after) = (keys.len() < self.limit, keys.last().cloned());
        self.keys.append(&mut keys);
        Ok(true)
    }

    async fn read_values(&mut self) -> Result<ComparisonPage, Error> {
        let (end, mut keys, mut bytes) = (self.call.step_end(), Vec::new(), 0);
        while let Some(key) = self.keys.pop_first() {
            let old = self.record(&key, self.rest.from).await?;
            let new = self.record(&key, self.rest.to).await?;
            let change = ChangedKey { key: key.clone(), old, new };
            if change.differs() {
                let values = change.old.iter().chain(&change.new).map(|it| it.value.bytes.len());
                bytes += key.bytes().len() + values.sum::<usize>();
                keys.push(change);
            }
            let is_full = keys.len() >= self.limit || bytes >= PAGE_BYTES_MAX || now() >= end;
            if is_full && !self.keys.is_empty() {
                return Ok(ComparisonPage { keys, next: self.rest.continued(Some(key)) });
            }
            // A read from memory never waits, so other requests need this chance to run.
            tokio::task::coop::consume_budget().await;
        }
        Ok(ComparisonPage { keys, next: (!self.is_complete).then(|| self.rest.clone()) })
    }

    async fn record(&self, key: &Key, revision: Revision) -> Result<Option<Record>, Error> {
        let options = at(revision);
        let list = || List { range: KeyRange::single(key), options, ..List::default() };
        match self.call.get(Get { key: key.clone(), options }, self.consistency).await {
            // The key was written before the limit was lowered. The bounds of a range have no limit.
            Err(error) if error.code == ErrorCode::KeyTooLong => {
                let mut page = self.call.list(list(), self.consistency).await?;
                Ok(page.items.pop().map(|item| item.record))
            }
            Err(error)
                if error.code == ErrorCode::Compacted && self.derived.contains(&revision) =>
            {
                let mut page = old_writes::derive(&self.call, list(), &error).await?.page;
                Ok(page.items.pop().map(|item| item.record))
            }
            found => Ok(found?.record),
        }
    }
}

fn at(revision: Revision) -> ReadOptions {
    ReadOptions { min_revision: None, at: Some(revision) }
}
