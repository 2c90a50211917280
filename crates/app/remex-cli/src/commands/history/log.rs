//! `remex history`: lists the changes of a key or a prefix.

use std::ffi::OsString;

use clap::Args;
use remex_client::{ChangeKind, Code, HistoryPage, Moment, PastChange};

use super::report::{self, JsonPages};
use super::subject::Subject;
use crate::commands::selection;
use crate::options::{self, Globals};
use crate::requester::Requester;
use crate::terminal::diff::{Printer, summarize};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Maximum number of changes in one request, and number of rows whose columns are aligned.
const PAGE_CHANGES: usize = 1000;
/// Number of changes on a terminal without `--limit`.
const TERMINAL_CHANGES: usize = 100;
/// Maximum number of characters that a table shows of a change.
const SUMMARY_CHARS_MAX: usize = 120;

/// Show who changed a key, when, and how
#[derive(Debug, Args)]
#[command(after_help = "\
Lists puts, deletes and expiries, newest first, in local time. A terminal shows the last 100 changes,
unless --limit is given. If earlier changes are no longer stored, a note names the setting that keeps more.
A change that was made with -m also shows its message.

WHEN is a revision such as 41, an age such as 10m, or a time such as 14:05, yesterday or 2026-12-24T18:00.

Exit code 3 if the key does not exist and has no history.
Output formats: table (default on a terminal, and with -p), ndjson (default otherwise), json.

Examples:
  remex history app/config
  remex history app/config -p --limit 3
  remex history --prefix app/ --from 2h
  remex history app/config -o ndjson | jq -r .user")]
pub(crate) struct History {
    /// The key
    #[arg(required_unless_present = "prefix")]
    key: Option<OsString>,
    /// Show the changes of all keys that start with P, or with KEY
    #[arg(long, value_name = "P", num_args = 0..=1, default_missing_value = selection::NO_VALUE)]
    prefix: Option<OsString>,
    /// Stop after N changes
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Omit the changes before this revision or time
    #[arg(long, alias = "since", value_name = "WHEN", value_parser = options::moment)]
    from: Option<Moment>,
    /// Omit the changes after this revision, time or day
    #[arg(long, alias = "until", value_name = "WHEN", value_parser = options::end_moment)]
    to: Option<Moment>,
    /// Show the full difference of each change
    #[arg(short, long, alias = "diff")]
    patch: bool,
    /// Show the values of Secrets of Kubernetes
    #[arg(long)]
    show_secrets: bool,
}

impl History {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let offered: &[Format] = match self.patch {
            true => &[Format::Value, Format::Table, Format::Ndjson, Format::Json],
            false => &[Format::Table, Format::Ndjson, Format::Json],
        };
        let format = output::choose(globals.output, offered)?;
        let subject = Subject::new(self.key, self.prefix)?;
        let mut view = match JsonPages::new(format) {
            Some(json) => View::Json(json),
            None if self.patch => View::Patches(Printer::new(globals.color), None),
            None => View::Table(Vec::new()),
        };
        let is_text = !matches!(view, View::Json(_));
        let limit = match self.limit {
            Some(limit) => usize::try_from(limit).unwrap_or(usize::MAX),
            None if is_text && output::is_terminal() => TERMINAL_CHANGES,
            None => usize::MAX,
        };
        let mut history = subject.history(globals);
        (history.from, history.to) = (self.from, self.to);
        (history.keys_only, history.diff) = (is_text, true);
        history.show_secrets = self.show_secrets;
        let is_whole = self.from.is_none() && self.to.is_none();
        let requester = Requester::open(globals)?;
        let mut count = 0;
        let last = loop {
            history.limit = Some((limit - count).min(PAGE_CHANGES));
            let response = requester.send(&history.call()).await.map_err(|error| {
                let is_usage = error.code == Code::BAD_REQUEST;
                if is_usage { Failure { exit: Exit::Usage, ..error.into() } } else { error.into() }
            })?;
            let page: HistoryPage = response.json()?;
            count += page.items.len();
            let is_last = page.next.is_none() || count >= limit;
            if count == 0 && is_last && is_whole && !subject.is_prefix {
                return Err(subject.unknown("history", page.end.as_ref(), &requester).await);
            }
            match &mut view {
                View::Json(_) if count == 0 && !is_last => {}
                View::Json(json) => {
                    json.print(&format!("\"revision\":{}", page.revision), &response, is_last)?;
                }
                View::Patches(printer, title) => print_patches(printer, title, &page.items)?,
                View::Table(rows) => print_rows(rows, &page.items, &subject, is_last)?,
            }
            if is_last {
                break page;
            }
            history.cursor = page.next;
        };
        if count == 0 {
            globals.note("no changes");
            selection::note_wildcard(&subject.text, "history --prefix", globals);
        } else if last.next.is_some() && self.limit.is_none() {
            globals
                .note(&format!("these are the last {count} changes; for more, add --limit 1000"));
        }
        last.end.iter().for_each(|end| report::note_end(end, globals));
        Ok(())
    }
}

enum View {
    /// The rows that are not printed yet.
    Table(Vec<Vec<String>>),
    /// The second field is the title of the last change, which the other changes of its revision share.
    Patches(Printer, Option<String>),
    Json(JsonPages),
}

/// Collects rows, so that short pages are not visible in the alignment.
fn print_rows(
    rows: &mut Vec<Vec<String>>,
    changes: &[PastChange],
    subject: &Subject,
    is_last: bool,
) -> Result<(), Failure> {
    let mut heading = vec!["REVISION", "TIME", "USER", "TYPE"];
    heading.extend(subject.is_prefix.then_some("KEY").into_iter().chain(["CHANGE"]));
    for change in changes {
        let mut row = vec![
            change.revision.to_string(),
            change.time.as_deref().map_or("-".to_owned(), report::local_time),
            change.user.as_deref().map_or("-".to_owned(), output::account_name),
            change.kind.to_string(),
        ];
        row.extend(subject.is_prefix.then(|| change.key.to_string()));
        let summary = change.diff.as_ref().map(summarize).unwrap_or_default();
        // The notes are at the end of the summary, and must not be cut off.
        let has_notes = change.diff.as_ref().is_some_and(|diff| !diff.notes.is_empty());
        let chars_max = if has_notes { usize::MAX } else { SUMMARY_CHARS_MAX };
        row.push(output::on_a_line(&summary, chars_max));
        row.extend(change.message.as_deref().map(|text| output::on_a_line(text, usize::MAX)));
        rows.push(row);
    }
    if rows.len() >= PAGE_CHANGES || (is_last && !rows.is_empty()) {
        // Without any message, the table has no column for them.
        if rows.iter().any(|row| row.len() > heading.len()) {
            heading.push("MESSAGE");
            rows.iter_mut().for_each(|row| row.resize(heading.len(), String::new()));
        }
        output::write(output::table(&heading, std::mem::take(rows)).as_bytes())?;
    }
    Ok(())
}

fn print_patches(
    printer: &mut Printer,
    last_title: &mut Option<String>,
    changes: &[PastChange],
) -> Result<(), Failure> {
    for change in changes {
        let mut parts = vec![format!("revision {}", change.revision)];
        parts.extend(change.time.as_deref().map(report::local_time));
        parts.extend(change.user.as_deref().map(output::account_name));
        parts.extend((change.kind == ChangeKind::Expire).then(|| "lease expired".to_owned()));
        parts.extend(change.message.as_deref().map(|text| output::on_a_line(text, usize::MAX)));
        let title = parts.join("  ");
        if last_title.as_ref() != Some(&title) {
            printer.title(last_title.insert(title));
        }
        change.diff.iter().try_for_each(|diff| printer.print(diff))?;
    }
    Ok(())
}
