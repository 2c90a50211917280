//! How objects differ between two moments, in the order of their keys.

use std::collections::BTreeSet;

use remex_model::{Consistency, Error, HistoryEnd, Key, KeyRange, Moment, Revision};
use remex_ops::Call;
use remex_ops::diff::{ChangedKey, Comparison, compare};
use tokio::time::Instant;

use super::filter::Filter;
use super::reader::Reader;
use super::{ObjectChange, PAGE_BYTES_MAX, Request, SEARCH_TIME, log, rows};

/// Number of keys in one comparison. Many of them may differ only in their status.
const COMPARED_MAX: usize = 1000;

/// The rest of a diff.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiffCursor {
    /// The old side.
    pub from: Revision,
    /// The new side.
    pub to: Revision,
    /// The earlier pages have covered the keys up to this one.
    pub after: Key,
}

/// A page of a diff.
#[derive(Clone, Debug, Default)]
pub struct DiffPage {
    /// The old side.
    pub from: Revision,
    /// The new side.
    pub to: Revision,
    /// The objects that differ.
    pub changes: Vec<ObjectChange>,
    /// `None` on the last page.
    pub next: Option<DiffCursor>,
    /// Set if the last change was requested, and it is no longer stored.
    pub end: Option<HistoryEnd>,
    /// What the page may lack.
    pub notes: BTreeSet<String>,
}

/// Reads a page of the differences between two moments. Without the first moment, they are those of the last change in the
/// log. A cursor replaces the moments.
///
/// # Errors
/// Returns an error if the kind or the object is unknown, or if a moment is not in the history.
pub async fn diff(
    call: &Call,
    request: &Request,
    moments: (Option<Moment>, Option<Moment>),
    cursor: Option<DiffCursor>,
) -> Result<DiffPage, Error> {
    let reader = Reader::open(call, request).await?;
    let page = match (&cursor, moments) {
        (&Some(DiffCursor { from, to, .. }), _) => DiffPage { from, to, ..DiffPage::default() },
        (None, (None, until)) => find_last_change(&reader, request, until).await?,
        (None, (Some(_), _)) => {
            let sides = Comparison::of_moments(
                &reader.call,
                reader.longest.key.clone(),
                moments,
                Consistency::Stale,
            );
            let (Comparison { from, to, .. }, _) = sides.await?;
            DiffPage { from, to, ..DiffPage::default() }
        }
    };
    if page.from == page.to {
        return Ok(page);
    }
    let (limit, deadline) = (request.limit.max(1), Instant::now() + SEARCH_TIME);
    Search { page, limit, deadline, bytes: 0 }.run(&reader, cursor.map(|it| it.after)).await
}

/// Returns an empty page with the sides of the last visible change. Without such a change, they are equal.
async fn find_last_change(
    reader: &Reader,
    request: &Request,
    until: Option<Moment>,
) -> Result<DiffPage, Error> {
    let request = Request { limit: 1, ..request.clone() };
    let mut cursor = log::begin(reader, (None, until)).await?;
    let last = cursor.start.revision;
    let first = cursor.from;
    // The deadline of the call limits this loop.
    loop {
        let page = rows::read_page(reader, &request, cursor).await?;
        if let Some(to) = page.entries.first().map(|entry| entry.revision) {
            return Ok(DiffPage {
                from: Revision(to.get().saturating_sub(1)),
                to,
                ..DiffPage::default()
            });
        }
        let Some(next) = page.next else {
            return Ok(DiffPage {
                from: last,
                to: last,
                notes: log::list_notes(reader, &page, first).await?,
                end: page.end,
                ..DiffPage::default()
            });
        };
        cursor = next;
    }
}

/// The search for one page.
struct Search {
    page: DiffPage,
    limit: usize,
    deadline: Instant,
    bytes: usize,
}

impl Search {
    async fn run(mut self, reader: &Reader, after: Option<Key>) -> Result<DiffPage, Error> {
        let start = after.and_then(|key| KeyRange::single(&key).end).unwrap_or_default();
        let unread = KeyRange { start, end: None };
        let coverage = reader.cover(self.page.from, self.page.to).await?;
        self.page.notes = coverage.notes;
        for range in coverage.ranges {
            let range = Some(range.intersection(&unread)).filter(|range| !range.is_empty());
            let mut rest = range.map(|range| Comparison::new(range, self.page.from, self.page.to));
            while let Some(comparison) = rest {
                let compared =
                    compare(&reader.call, &comparison, COMPARED_MAX, Consistency::Stale).await?;
                rest = compared.next;
                let (keys, last) = (compared.keys, rest.as_ref().and_then(|it| it.after.clone()));
                self = reader.compute(move |filter| self.add(filter, keys, last)).await?;
                if self.page.next.is_some() {
                    return Ok(self.page);
                }
            }
        }
        Ok(self.page)
    }

    /// Adds the visible ones of some keys until the page is full. `last` is the last compared key, if more follow.
    fn add(mut self, filter: &Filter, keys: Vec<ChangedKey>, last: Option<Key>) -> Self {
        let mut described = keys
            .into_iter()
            .map(|it| (filter.describe_key(&it), it.key))
            .chain(last.map(|key| (None, key)));
        let DiffPage { from, to, .. } = self.page;
        self.page.next = described.find_map(|(change, after)| {
            self.bytes += change.as_ref().map_or(0, |it| it.difference.memory_bytes());
            self.page.changes.extend(change);
            let is_full = self.page.changes.len() >= self.limit || self.bytes >= PAGE_BYTES_MAX;
            let has_more = filter.selection.object().is_none();
            (has_more && (is_full || Instant::now() >= self.deadline)).then_some(DiffCursor {
                from,
                to,
                after,
            })
        });
        self
    }
}
