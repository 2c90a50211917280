//! `remex kube log --follow`: prints the changes oldest first, and waits for new ones.

use std::time::Duration;

use remex_client::{Error, KubeChanges, KubeLogEntry, KubeLogPage, Moment, Response};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::view::View;
use crate::commands::history::report;
use crate::commands::kube::changes::{PAGE_CHANGES, PAGE_TIMEOUT, explain};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output;

/// Interval at which the command asks for new changes.
const PAUSE: Duration = Duration::from_millis(500);

/// Number of earlier changes without `--since` and `--limit`, as in `tail -f`.
const EARLIER_CHANGES: usize = 10;

/// The node sends the newest change first. A longer period is split, so that it need not be in memory as a whole.
const BUFFERED_CHANGES_MAX: usize = 5 * PAGE_CHANGES;

/// The items of a page as the node has sent them.
#[derive(Deserialize)]
struct RawPage {
    items: Vec<Box<RawValue>>,
}

/// The changes of a period, newest first.
#[derive(Default)]
struct Period {
    /// The revision of the store when the first page was read.
    newest: u64,
    entries: Vec<(KubeLogEntry, Box<RawValue>)>,
    /// If set, the changes up to this revision are incomplete, because the buffer is full.
    unread: Option<u64>,
}

struct Follower<'a> {
    requester: &'a Requester<'a>,
    changes: KubeChanges,
    /// `None` stands for JSON.
    view: Option<View>,
    /// At the start, an unreachable endpoint may be wrong, so it is an error.
    has_begun: bool,
}

/// Runs until Ctrl-C or the end of `--timeout`. `limit` is the number of earlier changes.
pub(super) async fn run(
    changes: KubeChanges,
    view: Option<View>,
    limit: Option<usize>,
    globals: &Globals,
) -> Result<(), Failure> {
    let requester = Requester::open(globals)?;
    let limit = if changes.from.is_none() { limit.or(Some(EARLIER_CHANGES)) } else { limit };
    let mut follower = Follower { requester: &requester, changes, view, has_begun: false };
    follower.catch_up(limit).await?;
    follower.has_begun = true;
    if output::is_terminal() {
        globals.note("waiting for changes; press Ctrl-C to stop");
    }
    loop {
        let poll = async {
            tokio::time::sleep(PAUSE).await;
            follower.catch_up(None).await
        };
        tokio::select! {
            biased;
            () = requester.timed_out() => return Ok(()),
            result = poll => result?,
        }
    }
}

impl Follower<'_> {
    /// Prints the changes that are not printed yet, or the last `limit` of them.
    async fn catch_up(&mut self, limit: Option<usize>) -> Result<(), Failure> {
        // The ends of the periods that remain, the oldest one last. `None` is now.
        let mut ends = vec![None];
        while let Some(end) = ends.pop() {
            let period = self.read_period(end, limit).await?;
            let end = end.unwrap_or(period.newest);
            if period.unread.is_some() {
                ends.extend([Some(end), period.unread]);
                continue;
            }
            self.print(period.entries)?;
            self.changes.after = self.changes.after.max(Some(end));
            // An age would move on, and the causes before it would no longer be found.
            self.changes.from = None;
        }
        Ok(())
    }

    async fn read_period(&self, end: Option<u64>, limit: Option<usize>) -> Result<Period, Failure> {
        let mut changes = self.changes.clone();
        changes.to = end.map(Moment::Revision);
        let mut period = Period::default();
        loop {
            let missing = limit.unwrap_or(usize::MAX) - period.entries.len();
            changes.limit = Some(missing.min(PAGE_CHANGES));
            let response = self.read_page(&changes).await.map_err(explain)?;
            let page: KubeLogPage = response.json()?;
            let raw: RawPage = response.json()?;
            if changes.cursor.is_none() {
                period.newest = page.revision;
            }
            let is_enough = page.items.len() >= missing;
            period.entries.extend(page.items.into_iter().zip(raw.items));
            if let Some(end) = &page.end
                && changes.after.is_some_and(|after| after < end.oldest_revision)
            {
                self.requester
                    .globals
                    .note(&format!("changes may be missing: {}", report::describe_end(end)));
            }
            if page.next.is_none() || is_enough {
                return Ok(period);
            }
            // A period cannot be split within one revision.
            if let [(newest, _), .., (oldest, _)] = &period.entries[..]
                && limit.is_none()
                && period.entries.len() >= BUFFERED_CHANGES_MAX
                && oldest.revision < newest.revision
            {
                period.unread = Some(oldest.revision);
                return Ok(period);
            }
            changes.cursor = page.next;
        }
    }

    /// Retries during an outage.
    async fn read_page(&self, changes: &KubeChanges) -> Result<Response, Error> {
        let requester = self.requester;
        let call = changes.log_call();
        requester.print_verbose(&call);
        let mut is_reported = false;
        loop {
            // A request on a dead connection must not use up a long `--timeout`.
            let timeout = requester.time_left(PAGE_TIMEOUT).min(PAGE_TIMEOUT);
            let error = match requester.client.send_within(&call, timeout).await {
                Err(error) if self.has_begun && requester.client.is_interruption(&error) => error,
                result => return result,
            };
            if !is_reported {
                requester.globals.note(&format!("cannot read the log, still retrying: {error}"));
                is_reported = true;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn print(&mut self, entries: Vec<(KubeLogEntry, Box<RawValue>)>) -> Result<(), Failure> {
        let mut oldest_first = entries.into_iter().rev();
        let Some(view) = &mut self.view else {
            return oldest_first.try_for_each(|(_, json)| output::line(json.get()));
        };
        view.add(oldest_first.map(|(entry, _)| entry).collect())?;
        view.flush()
    }
}
