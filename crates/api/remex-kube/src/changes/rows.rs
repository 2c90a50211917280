//! Makes the rows of a page from the changes of the log: it filters them, and folds consequences into their causes.
//!
//! A consequence is newer than its cause, so the log reaches it first. Its count waits in [`LogCursor::open`] until a page
//! reaches the cause.

use std::collections::BTreeSet;

use remex_model::{Error, HistoryPosition, Revision};
use tokio::time::Instant;

use super::Verb;
use super::fold::{Causes, Verdict};
use super::log::{self, Folded, LogCursor, LogEntry, LogPage};
use super::reader::Reader;
use super::{PAGE_BYTES_MAX, Request, SEARCH_TIME};

/// Maximum number of causes in a cursor, which must fit into a URL.
const OPEN_CAUSES_MAX: usize = 500;

const OVERFLOW_NOTE: &str = "some older rows have more folded changes than they count";

/// The changes are read in batches. Most of them do not become rows.
const CHANGES_PER_ROW: usize = 8;
const BATCH_CHANGES_MIN: usize = 128;
const BATCH_CHANGES_MAX: usize = 1000;

pub(super) async fn read_page(
    reader: &Reader,
    request: &Request,
    cursor: LogCursor,
) -> Result<LogPage, Error> {
    let options = &request.rows;
    if !request.folds() && !options.only_deleted && options.manager.is_none() {
        return log::read_page(reader, &cursor, request.limit).await;
    }
    let page = LogPage {
        revision: reader.newest,
        entries: Vec::new(),
        next: None,
        end: None,
        notes: BTreeSet::new(),
    };
    let causes = Causes::new(reader, options, cursor.from);
    Box::pin(Search { reader, request, causes, cursor, page, bytes: 0 }.run()).await
}

/// The search for one page.
struct Search<'a> {
    reader: &'a Reader,
    request: &'a Request,
    causes: Causes<'a>,
    /// The place after the last change that is done.
    cursor: LogCursor,
    page: LogPage,
    bytes: usize,
}

impl Search<'_> {
    async fn run(mut self) -> Result<LogPage, Error> {
        let deadline = Instant::now() + SEARCH_TIME;
        let count = self.request.limit.saturating_mul(CHANGES_PER_ROW);
        let count = count.clamp(BATCH_CHANGES_MIN, BATCH_CHANGES_MAX);
        loop {
            let batch = log::read_page(self.reader, &self.cursor, count).await?;
            self.page.notes.extend(batch.notes);
            if !self.add_batch(batch.entries).await? {
                return Ok(self.interrupt());
            }
            let Some(next) = batch.next else {
                self.page.end = batch.end;
                return Ok(self.page);
            };
            self.cursor.start = next.start;
            if Instant::now() >= deadline {
                return Ok(self.interrupt());
            }
        }
    }

    /// Returns `false` if the page ends within the batch.
    async fn add_batch(&mut self, entries: Vec<LogEntry>) -> Result<bool, Error> {
        // The next page would read the rest of the batch again, so the batch has its own time.
        let deadline = Instant::now() + 2 * SEARCH_TIME;
        for entry in entries {
            let after = Some(entry.change.key.clone());
            let place = HistoryPosition { revision: entry.revision, after };
            if !self.add(entry).await? {
                return Ok(false);
            }
            self.cursor.start = place;
            if Instant::now() >= deadline {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns `false` if the change is a row, and the page is full. So a page with a successor usually has more rows.
    async fn add(&mut self, mut entry: LogEntry) -> Result<bool, Error> {
        let verdict = self.judge(&entry).await?;
        let is_row = match (&verdict, self.request.rows.cause) {
            (Verdict::FoldedInto(cause), Some(listed)) => cause.revision == listed,
            (Verdict::Row, None) => true,
            (Verdict::FoldedInto(cause), None) => {
                self.count(&entry, cause);
                false
            }
            (Verdict::Omitted, _) | (Verdict::Row, Some(_)) => false,
        };
        if !is_row {
            return Ok(true);
        }
        if self.page.entries.len() >= self.request.limit.max(1) || self.bytes > PAGE_BYTES_MAX {
            return Ok(false);
        }
        if self.request.folds() && self.request.rows.cause.is_none() {
            self.close(&mut entry).await?;
        }
        self.bytes += entry.change.difference.memory_bytes();
        self.page.entries.push(entry);
        Ok(true)
    }

    async fn judge(&mut self, entry: &LogEntry) -> Result<Verdict, Error> {
        if self.request.folds() {
            return self.causes.judge(entry).await;
        }
        Ok(if self.request.rows.wants(entry) { Verdict::Row } else { Verdict::Omitted })
    }

    fn count(&mut self, entry: &LogEntry, cause: &LogEntry) {
        // A newer cause has counted the entry in `close`, and a known one gets no row.
        if cause.revision > entry.revision || Some(cause.revision) <= self.request.rows.after {
            return;
        }
        let folded = self.cursor.open.entry(cause.revision).or_default();
        folded.count = folded.count.saturating_add(1);
        folded.last = folded.last.max(entry.revision);
        folded.completes_deletion |= entry.change.verb == Verb::Deleted
            && entry.change.key == cause.change.key
            && cause.facts.begins_deletion;
    }

    /// Gives a row the changes that were folded into it.
    async fn close(&mut self, row: &mut LogEntry) -> Result<(), Error> {
        let mut folded = self.cursor.open.remove(&row.revision).unwrap_or_default();
        folded.first = row.revision;
        folded.last = folded.last.max(row.revision);
        for revision in self.causes.list_preparations(row).await? {
            folded.count = folded.count.saturating_add(1);
            folded.first = folded.first.min(revision);
        }
        if folded.completes_deletion {
            row.change.verb = Verb::Deleted;
            "deleted".clone_into(&mut row.change.difference.summary);
        }
        if folded.count > 0 {
            row.folded = Some(folded);
        }
        Ok(())
    }

    /// Ends the page before the end of the log.
    fn interrupt(mut self) -> LogPage {
        let reached = self.cursor.start.revision;
        self.cursor.open.retain(|cause, _| *cause <= reached);
        if self.cursor.open.len() > OPEN_CAUSES_MAX {
            let mut open: Vec<(Revision, Folded)> = self.cursor.open.into_iter().collect();
            open.sort_by_key(|(_, folded)| folded.count);
            self.cursor.open = open.into_iter().rev().take(OPEN_CAUSES_MAX).collect();
            self.page.notes.insert(OVERFLOW_NOTE);
        }
        self.page.next = Some(self.cursor);
        self.page
    }
}
