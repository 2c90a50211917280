//! The difference of two texts, by line.

use similar::{DiffOp, DiffTag};

use super::{Budget, Hunk, counted, excerpt};

/// Number of equal lines before and after a change.
const CONTEXT_LINES: usize = 3;
const NO_LINE_BREAK: &str = "\\ No newline at end of value";

/// Returns the changed lines, and a summary.
pub(super) fn compare(texts: [Option<&str>; 2], budget: &mut Budget) -> (Vec<Hunk>, String) {
    let [old, new] = texts.map(Option::unwrap_or_default);
    let lines = Lines::new(old, new);
    let operations = budget.align(&lines.old, &lines.new);
    let summary = match texts {
        [Some(_), Some(_)] if old.lines().eq(new.lines()) => "only line breaks changed".to_owned(),
        [Some(_), Some(_)] => lines.summarize(&operations),
        [text, None] | [None, text] => summarize_whole(text.unwrap_or_default()),
    };
    let groups = similar::group_diff_ops(operations, CONTEXT_LINES);
    let hunks = groups.iter().map_while(|group| lines.hunk(group, budget));
    (hunks.collect(), summary)
}

/// The lines of two texts. They keep their line breaks only as far as the texts differ in them.
struct Lines<'a> {
    old: Vec<&'a str>,
    new: Vec<&'a str>,
    /// Whether only one text ends with a line break.
    has_other_end: bool,
    /// The line break of all lines. With mixed line breaks, a carriage return is part of its line.
    line_break: &'static str,
}

impl<'a> Lines<'a> {
    fn new(old: &'a str, new: &'a str) -> Self {
        let is_crlf = |text: &str| {
            text.split_inclusive('\n').all(|line| line.ends_with("\r\n") || !line.ends_with('\n'))
        };
        let line_break = if is_crlf(old) && is_crlf(new) { "\r\n" } else { "\n" };
        let has_other_end =
            !old.is_empty() && !new.is_empty() && old.ends_with('\n') != new.ends_with('\n');
        let [old, new] = [old, new].map(|text| {
            let lines = text.split_inclusive('\n');
            match has_other_end {
                true => lines.collect(),
                false => lines.map(|line| line.strip_suffix(line_break).unwrap_or(line)).collect(),
            }
        });
        Self { old, new, has_other_end, line_break }
    }

    /// Returns `None` if the difference is full.
    fn hunk(&self, group: &[DiffOp], budget: &mut Budget) -> Option<Hunk> {
        let marked = group.iter().flat_map(|operation| {
            let (tag, old, new) = operation.as_tag_tuple();
            let (mark, new) = if tag == DiffTag::Equal { (' ', 0..0) } else { ('-', new) };
            let old = self.old[old].iter().map(move |line| (mark, *line));
            old.chain(self.new[new].iter().map(|line| ('+', *line)))
        });
        let mut lines = Vec::new();
        for (mark, line) in marked {
            if !budget.admit() {
                break;
            }
            let bare = line.strip_suffix(self.line_break);
            lines.push(format!("{mark}{}", budget.take(bare.unwrap_or(line))));
            if self.has_other_end && bare.is_none() {
                lines.push(NO_LINE_BREAK.to_owned());
            }
        }
        let first = group.first().filter(|_| !lines.is_empty())?;
        let (old_start, new_start) = (first.old_range().start + 1, first.new_range().start + 1);
        Some(Hunk { old_start, new_start, lines })
    }

    fn summarize(&self, operations: &[DiffOp]) -> String {
        let changes = || operations.iter().filter(|operation| operation.tag() != DiffTag::Equal);
        let old = || changes().flat_map(DiffOp::old_range);
        let new = || changes().flat_map(DiffOp::new_range);
        let (removed, added) = (old().count(), new().count());
        if removed > 1 || added > 1 {
            return format!("{} added, {removed} removed", counted(added, "line"));
        }
        let before = old().next().map(|index| (index + 1, self.old[index].trim_end_matches('\n')));
        let after = new().next().map(|index| (index + 1, self.new[index].trim_end_matches('\n')));
        match (before, after) {
            (Some((_, old)), Some((_, new))) if self.old.len() == 1 => excerpt::change(old, new),
            (Some((number, old)), Some((other, new))) if number == other => {
                format!("line {number}: {}", excerpt::change(old, new))
            }
            (None, Some((number, line))) => format!("line {number} added: {}", short(line)),
            (Some((number, line)), None) => format!("line {number} removed: {}", short(line)),
            _ => "1 line added, 1 removed".to_owned(),
        }
    }
}

fn summarize_whole(text: &str) -> String {
    match text.lines().count() {
        0 | 1 => short(text.lines().next().unwrap_or_default()),
        count => counted(count, "line"),
    }
}

fn short(line: &str) -> String {
    if line.is_empty() { "(empty)".to_owned() } else { excerpt::start(line, excerpt::CHARS_MAX) }
}
