//! `remex kube log`: lists the changes of objects.

use clap::Args;
use remex_client::{KubeLogEntry, KubeLogPage, Moment};

use super::changes::{PAGE_CHANGES, Pages, Shown, format_heading};
use crate::commands::history::report::{self, JsonPages};
use crate::options::{self, Globals};
use crate::terminal::diff::Printer;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format, on_a_line};
use crate::terminal::width;

/// Number of changes on a terminal without `--limit`.
const TERMINAL_CHANGES: usize = 100;

/// If a table would have to wrap its changes in a narrower column, each change gets its own lines.
const CHANGE_CHARS_MIN: usize = 50;
const INDENT: &str = "    ";

/// Show which objects changed, when, and by which manager
#[derive(Debug, Args)]
#[command(after_help = "\
Lists the changes newest first, in local time. Without -n or a NAME, it covers the whole cluster.
A terminal shows the last 100 changes, unless --limit is given.

MANAGER is the field manager, such as helm or kubectl-edit. Kubernetes records none for a deletion.

WHEN is a revision such as 41, an age such as 10m, or a time such as 14:05, yesterday or 2026-12-24T18:00.

Exit code 3 if the object does not exist and has no history.
Output formats: table (default on a terminal, and with -p), ndjson (default otherwise), json.

Examples:
  remex kube log -n shop --since 1h
  remex kube log deployment/web -n shop -p
  remex kube log secrets -A
  remex kube log node/worker-1 --all")]
pub(super) struct Log {
    /// A kind such as deployments, or an object such as deploy/web
    #[arg(value_name = "KIND[/NAME]")]
    objects: Vec<String>,
    #[command(flatten)]
    shown: Shown,
    /// Omit the changes before this revision or time
    #[arg(long, alias = "from", value_name = "WHEN", value_parser = options::moment)]
    since: Option<Moment>,
    /// Omit the changes after this revision, time or day
    #[arg(long, alias = "to", value_name = "WHEN", value_parser = options::end_moment)]
    until: Option<Moment>,
    /// Stop after N changes
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Show all changed fields of each change
    #[arg(short, long, alias = "diff")]
    patch: bool,
}

impl Log {
    pub(super) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let offered: &[Format] = match self.patch {
            true => &[Format::Value, Format::Table, Format::Ndjson, Format::Json],
            false => &[Format::Table, Format::Ndjson, Format::Json],
        };
        let mut json = JsonPages::new(output::choose(globals.output, offered)?);
        let limit = match self.limit {
            Some(limit) => usize::try_from(limit).unwrap_or(usize::MAX),
            None if json.is_none() && output::is_terminal() => TERMINAL_CHANGES,
            None => usize::MAX,
        };
        let mut changes = self.shown.select(&self.objects, globals)?;
        (changes.from, changes.to) = (self.since, self.until);
        let is_mixed = changes.objects.namespace.is_none() && changes.objects.name.is_none();
        let (mut pages, mut printer) = (Pages::open(globals)?, Printer::new(globals.color));
        // Rows are collected, so that short pages are not visible in the alignment.
        let mut rows = Vec::new();
        let end = loop {
            changes.limit = Some((limit - pages.count).min(PAGE_CHANGES));
            let response = pages.read(&changes.log_call()).await?;
            let page: KubeLogPage = response.json()?;
            pages.add(page.items.len(), page.notes);
            let is_last = page.next.is_none() || pages.count >= limit;
            match &mut json {
                Some(json) => {
                    json.print(&format!("\"revision\":{}", page.revision), &response, is_last)?
                }
                None if self.patch => {
                    page.items.iter().try_for_each(|it| print_patch(&mut printer, it))?
                }
                None => rows.extend(page.items),
            }
            if rows.len() >= PAGE_CHANGES || (is_last && !rows.is_empty()) {
                print_table(std::mem::take(&mut rows), is_mixed)?;
            }
            changes.cursor = page.next;
            if is_last {
                break page.end;
            }
        };
        if changes.cursor.is_some() && self.limit.is_none() {
            globals
                .note(&format!("these are the last {limit} changes; for more, add --limit 1000"));
        }
        pages.finish(&changes, "no changes", end).await;
        Ok(())
    }
}

/// `is_mixed` says whether the objects can be in different namespaces.
fn print_table(entries: Vec<KubeLogEntry>, is_mixed: bool) -> Result<(), Failure> {
    let has_namespaces = is_mixed && entries.iter().any(|it| it.change.namespace.is_some());
    let mut heading = vec!["REVISION", "TIME"];
    heading.extend(has_namespaces.then_some("NAMESPACE"));
    heading.extend(["OBJECT", "MANAGER", "CHANGE"]);
    let today = format!("{} ", jiff::Zoned::now().date());
    let row = |KubeLogEntry { revision, time, manager, change, .. }| {
        let time = time.map(|time| report::local_time(&time).replacen(&today, "", 1));
        let mut cells = vec![Some(revision.to_string()), time];
        cells.extend(has_namespaces.then_some(change.namespace));
        cells.extend([Some(change.object), manager, Some(change.diff.summary)]);
        cells.into_iter().map(|cell| cell.unwrap_or("-".to_owned())).collect()
    };
    let rows: Vec<Vec<String>> = entries.into_iter().map(row).collect();
    let text = match width::of_output().filter(|width| *width < measure_table(&heading, &rows)) {
        Some(width) => format_narrow(&rows, width),
        None => output::table(&heading, rows),
    };
    output::write(text.as_bytes())
}

/// Returns the smallest width at which a table is readable.
fn measure_table(heading: &[&str], rows: &[Vec<String>]) -> usize {
    let measure = |(column, name): (usize, &&str)| {
        let chars = rows.iter().map(|row| row[column].chars().count()).fold(name.len(), Ord::max);
        if column + 1 == heading.len() { chars.min(CHANGE_CHARS_MIN) } else { chars + 2 }
    };
    heading.iter().enumerate().map(measure).sum()
}

fn format_narrow(rows: &[Vec<String>], width: usize) -> String {
    let mut text = String::new();
    for (change, cells) in rows.iter().filter_map(|row| row.split_last()) {
        let known: Vec<_> = cells.iter().map(String::as_str).filter(|cell| *cell != "-").collect();
        for (indent, part) in [("", &known.join("  ")), (INDENT, change)] {
            let part = on_a_line(part, usize::MAX);
            for line in width::wrap(&part, width.saturating_sub(indent.len()).max(1)) {
                text.extend([indent, line, "\n"]);
            }
        }
    }
    text
}

fn print_patch(printer: &mut Printer, entry: &KubeLogEntry) -> Result<(), Failure> {
    let mut parts = vec![format!("revision {}", entry.revision)];
    parts.extend(entry.time.as_deref().map(report::local_time));
    parts.extend(entry.manager.clone());
    printer.title(&parts.join("  "));
    printer.print_object(&format_heading(&entry.change), &entry.change.diff)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn narrow_terminal_has_each_change_below_its_object() {
        let rows = [["7", "pod/a", "-", "spec.a: 1 → 2, spec.b: 3"].map(str::to_owned).to_vec()];
        assert_eq!(measure_table(&["R", "OBJECT", "M", "C"], &rows), 38);
        assert_eq!(format_narrow(&rows, 20), "7  pod/a\n    spec.a: 1 → 2,\n    spec.b: 3\n");
    }
}
