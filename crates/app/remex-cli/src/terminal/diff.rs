//! Prints differences to standard output, in color on a terminal.

use clap::ColorChoice;
use remex_client::{ChangeType, DiffDetail, KeyDifference, ObjectDifference};
use remex_ops::diff::{Detail, Difference};

use super::exit::Failure;
use super::output::{self, on_a_line};

/// ANSI codes.
const PLAIN: u8 = 0;
const BOLD: u8 = 1;
const RED: u8 = 31;
const GREEN: u8 = 32;
const YELLOW: u8 = 33;
const CYAN: u8 = 36;

/// If the old and the new part of JSON are longer together, each has its own line.
const INLINE_CHARS_MAX: usize = 80;

/// An object with a longer value in a changed field is shown by the lines of its YAML.
const FIELD_BYTES_MAX: usize = 200;

/// Returns a difference in a few words.
pub(crate) fn summarize(difference: &KeyDifference) -> String {
    let Some(object) = choose_object(difference) else { return difference.summary.clone() };
    difference.notes.iter().fold(object.summary.clone(), |text, note| text + "; " + note)
}

/// Returns the object of Kubernetes to show instead of the stored values. Scripts get all JSON by its pointers, except
/// for Secrets.
fn choose_object(difference: &KeyDifference) -> Option<&ObjectDifference> {
    let is_piped_json =
        matches!(difference.detail, DiffDetail::Json { .. }) && !output::is_terminal();
    difference.object.as_ref().filter(|object| object.masked || !is_piped_json)
}

/// Collects the lines of differences. All text is escaped, so that only the printer controls the terminal.
#[derive(Debug)]
pub(crate) struct Printer {
    text: String,
    is_colored: bool,
    /// Whether the next heading needs an empty line before it.
    needs_gap: bool,
}

impl Printer {
    /// `color` is the option `--color`.
    pub(crate) fn new(color: ColorChoice) -> Self {
        let is_colored = output::allows_color(color, output::is_terminal());
        Self { text: String::new(), is_colored, needs_gap: false }
    }

    /// Prints a difference that a node has computed.
    pub(crate) fn print(&mut self, difference: &KeyDifference) -> Result<(), Failure> {
        let KeyDifference { key, change, .. } = difference;
        let change = match (change, difference.from_revision.zip(difference.to_revision)) {
            (ChangeType::Changed, Some((from, to))) => format!("changed, revision {from} → {to}"),
            (ChangeType::Changed, None) => "changed".to_owned(),
            (ChangeType::Added, _) => "added".to_owned(),
            (ChangeType::Removed, _) => "removed".to_owned(),
        };
        self.print_under(&format!("{key} ({change})"), difference)
    }

    /// Like [`Printer::print`], with another heading than the key and its change.
    pub(crate) fn print_under(
        &mut self,
        heading: &str,
        difference: &KeyDifference,
    ) -> Result<(), Failure> {
        let KeyDifference { summary, truncated, detail, .. } = difference;
        let start = self.heading(BOLD, heading);
        if let Some(object) = choose_object(difference) {
            self.object(object);
            return self.finish(start, &summarize(difference), &difference.notes, object.truncated);
        }
        match detail {
            DiffDetail::Json { paths } => {
                paths.iter().for_each(|it| self.path(&it.path, &it.old, &it.new));
            }
            DiffDetail::Text { hunks } => {
                hunks.iter().for_each(|it| self.hunk((it.old_start, it.new_start), &it.lines));
            }
            DiffDetail::Bytes { old, new } => {
                self.digests([old, new].map(|it| it.as_ref().map(|it| (it.bytes, &*it.sha256))));
            }
        }
        self.finish(start, summary, &difference.notes, *truncated)
    }

    /// Prints the difference of an object of Kubernetes under a heading.
    pub(crate) fn print_object(
        &mut self,
        heading: &str,
        object: &ObjectDifference,
    ) -> Result<(), Failure> {
        let start = self.heading(BOLD, heading);
        self.object(object);
        self.finish(start, &object.summary, &[], object.truncated)
    }

    /// Prints a difference of [`remex_ops::diff::between`] under a heading, such as `app/config (changed)`.
    pub(crate) fn print_local(
        &mut self,
        heading: &str,
        difference: &Difference,
    ) -> Result<(), Failure> {
        let start = self.heading(BOLD, heading);
        match &difference.detail {
            Detail::Json(paths) => {
                paths.iter().for_each(|it| self.path(&it.path, &it.old, &it.new))
            }
            Detail::Text(hunks) => {
                hunks.iter().for_each(|it| self.hunk((it.old_start, it.new_start), &it.lines));
            }
            Detail::Bytes { old, new } => {
                self.digests([old, new].map(|it| it.as_ref().map(|it| (it.bytes, &*it.sha256))));
            }
        }
        self.finish(start, &difference.summary, &difference.notes, difference.is_truncated)
    }

    /// Adds a line that is printed above the next difference, such as its revision and user.
    pub(crate) fn title(&mut self, title: &str) {
        self.heading(YELLOW, title);
    }

    /// Returns where the lines under the heading begin.
    fn heading(&mut self, color: u8, heading: &str) -> usize {
        if std::mem::take(&mut self.needs_gap) {
            self.text.push('\n');
        }
        self.line(&[(color, heading)]);
        self.text.len()
    }

    fn finish(
        &mut self,
        start: usize,
        summary: &str,
        notes: &[String],
        is_truncated: bool,
    ) -> Result<(), Failure> {
        if self.text.len() == start {
            self.line(&[(PLAIN, "  "), (PLAIN, summary)]);
        } else {
            notes.iter().for_each(|note| self.line(&[(YELLOW, &format!("\\ {note}"))]));
        }
        if is_truncated {
            self.line(&[(CYAN, "… the difference is too large to show all of it")]);
        }
        self.needs_gap = true;
        output::write_escaped(std::mem::take(&mut self.text).as_bytes())
    }

    fn object(&mut self, ObjectDifference { fields, hunks, .. }: &ObjectDifference) {
        let mut values = fields.iter().flat_map(|field| field.old.iter().chain(&field.new));
        let needs_lines = values.any(|json| json.len() > FIELD_BYTES_MAX || json.contains("\\n"));
        if fields.is_empty() || (needs_lines && !hunks.is_empty()) {
            hunks.iter().for_each(|it| self.hunk((it.old_start, it.new_start), &it.lines));
        } else {
            fields.iter().for_each(|it| self.path(&it.path, &it.old, &it.new));
        }
    }

    fn path(&mut self, path: &str, old: &Option<String>, new: &Option<String>) {
        let label = if path.is_empty() { String::new() } else { format!("{path}: ") };
        if let (Some(old), Some(new)) = (old, new)
            && old.len() + new.len() <= INLINE_CHARS_MAX
        {
            self.line(&[(PLAIN, "  "), (PLAIN, &label), (RED, old), (PLAIN, " → "), (GREEN, new)]);
        } else {
            self.sides([old, new].map(|part| part.as_ref().map(|part| format!("{label}{part}"))));
        }
    }

    fn digests(&mut self, digests: [Option<(usize, &str)>; 2]) {
        let text = |(bytes, sha256)| format!("{bytes} bytes, sha256 {sha256}");
        self.sides(digests.map(|digest| digest.map(text)));
    }

    fn sides(&mut self, [old, new]: [Option<String>; 2]) {
        for (color, mark, text) in [(RED, '-', old), (GREEN, '+', new)] {
            if let Some(text) = text {
                self.line(&[(color, &format!("{mark} {text}"))]);
            }
        }
    }

    fn hunk(&mut self, (old_start, new_start): (usize, usize), lines: &[String]) {
        // In a unified diff, an empty side has the number of the line before it.
        let range = |start: usize, mark: char| {
            let count = lines.iter().filter(|line| line.starts_with([' ', mark])).count();
            format!("{mark}{},{count}", start.saturating_sub(usize::from(count == 0)))
        };
        let ranges = format!("@@ {} {} @@", range(old_start, '-'), range(new_start, '+'));
        self.line(&[(CYAN, &ranges)]);
        for line in lines {
            let color = match line.chars().next() {
                Some('-') => RED,
                Some('+') => GREEN,
                _ => PLAIN,
            };
            self.line(&[(color, line)]);
        }
    }

    fn line(&mut self, parts: &[(u8, &str)]) {
        for &(color, text) in parts {
            let cells: Vec<_> = text.split('\t').map(|cell| on_a_line(cell, usize::MAX)).collect();
            let text = cells.join("\t");
            match self.is_colored && color != PLAIN {
                true => self.text.push_str(&format!("\u{1b}[{color}m{text}\u{1b}[0m")),
                false => self.text.push_str(&text),
            }
        }
        self.text.push('\n');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_printer_writes_control_characters() {
        let lines = ["-a\u{1b}[2J\r".to_owned(), "+\tb".to_owned()];
        for (color, text) in [
            (ColorChoice::Never, "@@ -1,1 +1,1 @@\n-a\\u{1b}[2J\\r\n+\tb\n"),
            (
                ColorChoice::Always,
                "\x1b[36m@@ -1,1 +1,1 @@\x1b[0m\n\x1b[31m-a\\u{1b}[2J\\r\x1b[0m\n\x1b[32m+\tb\x1b[0m\n",
            ),
        ] {
            let mut printer = Printer::new(color);
            printer.hunk((1, 1), &lines);
            assert_eq!(printer.text, text);
        }
    }
}
