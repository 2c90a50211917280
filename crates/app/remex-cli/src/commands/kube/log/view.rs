//! [`View`]: the entries of the log as text.

use std::collections::BTreeSet;

use remex_client::KubeLogEntry;

use crate::commands::history::report;
use crate::commands::kube::changes::{PAGE_CHANGES, format_heading, format_name};
use crate::terminal::diff::Printer;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, on_a_line};
use crate::terminal::width;

/// If a table would have to wrap its changes in a narrower column, each change gets its own lines.
const CHANGE_CHARS_MIN: usize = 50;
/// One long name does not widen a continued table beyond this.
const PADDED_CHARS_MAX: usize = 60;
const INDENT: &str = "    ";

pub(super) enum View {
    Table(Table),
    Patches(Printer),
    /// Has the names that were printed since the last [`View::flush`], so that an object with many changes appears once.
    Names(BTreeSet<String>),
}

impl View {
    pub(super) fn add(&mut self, entries: Vec<KubeLogEntry>) -> Result<(), Failure> {
        match self {
            Self::Table(table) => {
                table.entries.extend(entries);
                if table.entries.len() >= PAGE_CHANGES {
                    table.print()?;
                }
            }
            Self::Patches(printer) => {
                entries.iter().try_for_each(|entry| print_patch(printer, entry))?;
            }
            Self::Names(printed) => {
                for entry in entries {
                    let name = format_name(&entry.change);
                    if printed.insert(name.clone()) {
                        output::write(&output::record(name.as_bytes()))?;
                    }
                }
            }
        }
        Ok(())
    }

    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        match self {
            Self::Table(table) => table.print()?,
            Self::Patches(_) => {}
            Self::Names(printed) => printed.clear(),
        }
        Ok(())
    }
}

/// Collects entries, so that short pages are not visible in the alignment.
pub(super) struct Table {
    /// Whether the objects can be in different namespaces.
    is_mixed: bool,
    /// Whether later rows continue the table, instead of beginning a new one.
    is_continued: bool,
    /// The widths of the columns so far, if the table is continued.
    widths: Vec<usize>,
    entries: Vec<KubeLogEntry>,
}

impl Table {
    pub(super) fn new(is_mixed: bool, is_continued: bool) -> Self {
        Self { is_mixed, is_continued, widths: Vec::new(), entries: Vec::new() }
    }

    fn print(&mut self) -> Result<(), Failure> {
        let entries = std::mem::take(&mut self.entries);
        if entries.is_empty() {
            return Ok(());
        }
        let has_namespaces = self.is_mixed
            && (self.is_continued || entries.iter().any(|it| it.change.namespace.is_some()));
        let mut heading = vec!["REVISION", "TIME"];
        heading.extend(has_namespaces.then_some("NAMESPACE"));
        heading.extend(["OBJECT", "MANAGER", "CHANGE"]);
        let today = format!("{} ", jiff::Zoned::now().date());
        let rows =
            Vec::from_iter(entries.into_iter().map(|it| to_cells(it, has_namespaces, &today)));
        let text = match width::of_output().filter(|width| *width < measure_table(&heading, &rows))
        {
            Some(width) => format_narrow(&rows, width),
            None if self.is_continued => self.format_continuation(&heading, rows),
            None => output::table(&heading, rows),
        };
        output::write(text.as_bytes())
    }

    /// Formats rows with columns that are at least as wide as before. Only the first rows get the heading.
    fn format_continuation(&mut self, heading: &[&str], mut rows: Vec<Vec<String>>) -> String {
        if self.widths.is_empty() {
            // The last column needs no padding.
            self.widths = vec![0; heading.len() - 1];
            rows.insert(0, heading.iter().map(|name| (*name).to_owned()).collect());
        }
        for row in &mut rows {
            for (cell, width) in row.iter_mut().zip(&mut self.widths) {
                *width = cell.chars().count().max(*width);
                *cell = format!("{cell:0$}", (*width).min(PADDED_CHARS_MAX));
            }
        }
        let first = rows.remove(0);
        output::table(&Vec::from_iter(first.iter().map(String::as_str)), rows)
    }
}

fn to_cells(entry: KubeLogEntry, has_namespace: bool, today: &str) -> Vec<String> {
    let mut summary = entry.change.diff.summary.clone();
    summary.extend(describe_folded(&entry).map(|folded| format!(" ({folded})")));
    let time = entry.time.map(|time| report::local_time(&time).replacen(today, "", 1));
    let mut cells = vec![Some(entry.revision.to_string()), time];
    cells.extend(has_namespace.then_some(entry.change.namespace));
    cells.extend([Some(entry.change.object), entry.manager, Some(summary)]);
    cells.into_iter().map(|cell| cell.unwrap_or("-".to_owned())).collect()
}

fn describe_folded(entry: &KubeLogEntry) -> Option<String> {
    Some(format!("+{} folded", entry.folded.as_ref()?.count))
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
    parts.extend(describe_folded(entry));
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
