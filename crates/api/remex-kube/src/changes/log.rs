//! The changes of objects, newest first.
//!
//! The ranges of a selection are searched one after the other. Each can only move the end of the page to a newer change, so
//! later ranges have less to read.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use remex_model::{
    Consistency, Error, ErrorCode, HistoryEnd, HistoryPosition, Key, KeyRange, Moment, PastChange,
    ReadHistory, Revision,
};
use remex_ops::{Call, history};
use tokio::time::Instant;

use super::facts::Facts;
use super::fold::Clue;
use super::reader::Reader;
use super::{ObjectChange, PAGE_BYTES_MAX, Request, SEARCH_TIME, nodes, rows, undone};
use crate::retention::{Content, Noted};

/// The first read of a range has at least this many changes. Each further read is larger, up to [`READ_CHANGES_MAX`].
const READ_CHANGES_MIN: usize = 32;
const READ_CHANGES_MAX: usize = 4096;

/// After this many writes of Nodes, a page continues with the search of [`nodes`].
const NODE_WRITES_MAX: usize = 2000;

/// One change in the log.
#[derive(Clone, Debug)]
pub struct LogEntry {
    /// The revision of the change, which is the `resourceVersion` of the object.
    pub revision: Revision,
    /// Milliseconds since 1970, if the time was recorded.
    pub time_ms: Option<u64>,
    /// The user of Remex. All changes of an API server have the same one.
    pub user: Option<String>,
    /// The field manager, if Kubernetes has recorded it, or `undo`.
    pub manager: Option<String>,
    /// The change, without the lines of its YAML.
    pub change: ObjectChange,
    /// The consequences of the change that have no rows of their own.
    pub folded: Option<Folded>,
    /// `false` only for a change that was read as a possible cause.
    pub(super) is_selected: bool,
    pub(super) facts: Arc<Facts>,
    pub(super) clue: Arc<Clue>,
}

impl LogEntry {
    pub(super) fn previous_revision(&self) -> Revision {
        Revision(self.revision.get().saturating_sub(1))
    }
}

/// The changes that are folded into one row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Folded {
    /// Their number.
    pub count: u64,
    /// The oldest revision among them and their row. It is not yet known in a cursor.
    pub first: Revision,
    /// The newest revision among them and their row.
    pub last: Revision,
    /// Whether the row is a request for a deletion, and one of them completes it.
    pub completes_deletion: bool,
}

/// The rest of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogCursor {
    /// The oldest revision of the log.
    pub from: Revision,
    /// Where the next page begins.
    pub start: HistoryPosition,
    /// What the earlier pages have folded into the rows of later ones, by the revision of the row.
    pub open: BTreeMap<Revision, Folded>,
}

/// A page of the log.
#[derive(Clone, Debug)]
pub struct LogPage {
    /// The revision of the store.
    pub revision: Revision,
    /// The changes, newest first.
    pub entries: Vec<LogEntry>,
    /// `None` on the last page.
    pub next: Option<LogCursor>,
    /// Set on the last page if earlier changes are no longer stored.
    pub end: Option<HistoryEnd>,
    /// What the page may lack.
    pub notes: BTreeSet<&'static str>,
}

/// Reads a page of the changes between two moments. A cursor replaces the moments.
///
/// # Errors
/// Returns an error if the kind or the object is unknown, and see [`history::begin`].
pub async fn log(
    call: &Call,
    request: &Request,
    moments: (Option<Moment>, Option<Moment>),
    cursor: Option<LogCursor>,
) -> Result<Noted<LogPage>, Error> {
    let reader = Reader::open(call, request).await?;
    let cursor = match cursor {
        Some(cursor) => cursor,
        None => begin(&reader, moments).await?,
    };
    let from = cursor.from;
    let page = rows::read_page(&reader, request, cursor).await?;
    let notes = list_notes(&reader, &page, from).await?;
    Ok(Noted { page, notes })
}

/// Returns what a page may lack. `from` is the oldest revision of the log.
pub(super) async fn list_notes(
    reader: &Reader,
    page: &LogPage,
    from: Revision,
) -> Result<BTreeSet<String>, Error> {
    let reached = match &page.next {
        Some(next) => next.start.revision,
        None => from.max(reader.first_unknown),
    };
    // A change is stored only if the revision before it is readable.
    let needed = Revision(reached.get().saturating_sub(1));
    let mut notes = reader.cover(needed, reader.newest).await?.notes;
    notes.extend(page.notes.iter().map(|note| (*note).to_owned()));
    Ok(notes)
}

/// Returns the cursor of the first page. Without `since`, it reaches back as far as the history.
pub(super) async fn begin(
    reader: &Reader,
    (since, until): (Option<Moment>, Option<Moment>),
) -> Result<LogCursor, Error> {
    let moments = (since.or(Some(Moment::Time(UNIX_EPOCH))), until);
    let read =
        history::begin(&reader.call, reader.longest.key.clone(), moments, Consistency::Stale)
            .await?;
    let revision = read.start.map_or(reader.newest, |start| start.revision.min(reader.newest));
    Ok(LogCursor {
        from: read.from.unwrap_or_default(),
        start: HistoryPosition { revision, after: None },
        open: BTreeMap::new(),
    })
}

/// Reads a page with every change of the selected objects.
pub(super) async fn read_page(
    reader: &Reader,
    cursor: &LogCursor,
    limit: usize,
) -> Result<LogPage, Error> {
    let (entries, bytes, last, ends) = Default::default();
    let (limit, deadline) = (limit.max(1), Instant::now() + SEARCH_TIME);
    let mut search = Search { reader, cursor, limit, deadline, entries, bytes, last, ends };
    let (mut parts, mut notes) = (reader.parts.clone(), BTreeSet::new());
    parts.sort_by_key(|(content, _)| *content);
    for (content, range) in parts {
        let skips_status =
            content == Content::Nodes && !reader.filter.view.status && range.as_key().is_none();
        let Some(unread) = search.read(&range, skips_status).await? else { continue };
        if skips_status {
            match nodes::search(&mut search, range, unread.revision).await {
                Ok(end) => {
                    search.ends.extend(end);
                    notes.insert(nodes::NOTE);
                    continue;
                }
                // The next page reads on.
                Err(error) if error.code == ErrorCode::Compacted => {}
                Err(error) => return Err(error),
            }
        }
        search.end_at((Reverse(unread.revision), unread.after));
    }
    // The history of the store can have expired further since the reader was opened.
    let longest = reader.filter.selection.longest_history(&reader.call).await?;
    let mut page = search.finish(notes, longest.oldest);
    undone::correct_managers(reader, &mut page.entries).await?;
    Ok(page)
}

/// A [`HistoryPosition`] that is ordered like the log.
type Place = (Reverse<Revision>, Option<Key>);

/// The search for one page.
pub(super) struct Search<'a> {
    pub(super) reader: &'a Reader,
    cursor: &'a LogCursor,
    limit: usize,
    deadline: Instant,
    entries: BTreeMap<Place, LogEntry>,
    bytes: usize,
    /// Where the page ends, once that is known to be before the end of the log.
    last: Option<Place>,
    /// The ends of the history that were reached.
    ends: Vec<HistoryEnd>,
}

impl Search<'_> {
    /// Returns the oldest revision that the page can still contain.
    pub(super) fn oldest(&self) -> Revision {
        match &self.last {
            Some((Reverse(revision), _)) => *revision,
            None => self.cursor.from.max(self.reader.first_unknown),
        }
    }

    fn is_after_end(&self, place: &Place) -> bool {
        self.last.as_ref().is_some_and(|last| place >= last)
    }

    /// Reads the changes of a range. Returns the position at which it has given up.
    async fn read(
        &mut self,
        range: &KeyRange,
        skips_status: bool,
    ) -> Result<Option<HistoryPosition>, Error> {
        let (mut read, mut count) = (ReadHistory::default(), 0);
        (read.range, read.start) = (range.clone(), Some(self.cursor.start.clone()));
        read.limit = self.limit.saturating_add(1).clamp(READ_CHANGES_MIN, READ_CHANGES_MAX);
        loop {
            read.from = Some(self.oldest());
            let page = self.reader.call.history(read.clone(), Consistency::Stale).await?;
            count += page.changes.len();
            self.ends.extend(page.end);
            self.add(page.changes).await?;
            let next = page
                .next
                .filter(|it| !self.is_after_end(&(Reverse(it.revision), it.after.clone())));
            let gives_up = if skips_status {
                count >= NODE_WRITES_MAX
            } else {
                Instant::now() >= self.deadline
            };
            if next.is_none() || gives_up {
                return Ok(next);
            }
            let limit_max = if skips_status { NODE_WRITES_MAX - count } else { READ_CHANGES_MAX };
            (read.start, read.limit) = (next, limit_max.min(read.limit * 4));
        }
    }

    /// Adds the visible ones of some changes, which are in the order of the log.
    pub(super) async fn add(&mut self, mut changes: Vec<PastChange>) -> Result<(), Error> {
        let start = (Reverse(self.cursor.start.revision), self.cursor.start.after.clone());
        changes.retain(|change| {
            let place = (Reverse(change.revision), Some(change.key.clone()));
            place > start && !self.is_after_end(&place) && !self.entries.contains_key(&place)
        });
        if changes.is_empty() {
            return Ok(());
        }
        // One more entry shows that the page is not the last one.
        let count = self.limit.saturating_add(1);
        let entries = self.reader.compute(move |filter| {
            changes
                .into_iter()
                .filter_map(|it| filter.describe_entry(it))
                .take(count)
                .collect::<Vec<_>>()
        });
        for entry in entries.await? {
            self.bytes += entry.change.difference.memory_bytes();
            self.entries.insert((Reverse(entry.revision), Some(entry.change.key.clone())), entry);
        }
        while (self.entries.len() > self.limit || self.bytes > PAGE_BYTES_MAX)
            && let Some(place) = self.entries.keys().nth_back(1)
        {
            self.end_at(place.clone());
        }
        Ok(())
    }

    fn end_at(&mut self, last: Place) {
        if self.is_after_end(&last) {
            return;
        }
        while let Some(entry) = self.entries.last_entry().filter(|entry| *entry.key() > last) {
            self.bytes -= entry.remove().change.difference.memory_bytes();
        }
        self.last = Some(last);
    }

    /// `longest` is the oldest readable revision of the resource with the longest history.
    fn finish(self, notes: BTreeSet<&'static str>, longest: Revision) -> LogPage {
        let oldest = self.oldest();
        let is_only_part = self.reader.filter.selection.parts.len() == 1;
        // The log continues after the end of a resource with a shorter history, which gets a note instead.
        let ends_log =
            |end: &HistoryEnd| is_only_part || end.is_forgotten || end.revision <= longest;
        let reached = self.ends.into_iter().filter(|end| end.revision >= oldest);
        let end = reached.filter(ends_log).max_by_key(|end| end.revision);
        let next = self.last.map(|(Reverse(revision), after)| LogCursor {
            from: self.cursor.from,
            start: HistoryPosition { revision, after },
            open: BTreeMap::new(),
        });
        let (entries, end) = (self.entries.into_values().collect(), end.filter(|_| next.is_none()));
        LogPage { revision: self.reader.newest, entries, next, end, notes }
    }
}
