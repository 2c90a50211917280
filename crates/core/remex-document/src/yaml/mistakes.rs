//! The usual mistakes in YAML that people write.

use yaml_rust2::scanner::Scanner;

use crate::error::{Error, Place};

/// Limit of all passes of [`indent_brackets`] together.
const SCANNED_BYTES_MAX: usize = 2 << 20;

/// Indents each closing bracket that is in the column of its key. The specification and our library refuse such a
/// bracket, but most other readers accept it.
pub(super) fn indent_brackets(text: &str) -> String {
    let mut text = text.to_owned();
    if !text.lines().any(starts_with_bracket) {
        return text;
    }
    for _ in 0..SCANNED_BYTES_MAX / text.len() {
        let Some(offset) = find_unindented_bracket(&text) else { break };
        text.insert(offset, ' ');
    }
    text
}

/// Returns the start of its line. Only the scanner can tell such a line from one inside of a string.
fn find_unindented_bracket(text: &str) -> Option<usize> {
    let mut scanner = Scanner::new(text.chars());
    scanner.by_ref().for_each(drop);
    // The errors of the library have no codes.
    let error = scanner.get_error().filter(|error| error.info() == "invalid indentation")?;
    let before = text.split_inclusive('\n').take(error.marker().line().saturating_sub(1));
    let offset: usize = before.map(str::len).sum();
    starts_with_bracket(&text[offset..]).then_some(offset)
}

fn starts_with_bracket(line: &str) -> bool {
    line.trim_start_matches(' ').starts_with([']', '}'])
}

/// Returns the error for invalid syntax. For wrong white space, the library names an adjacent line and another cause.
pub(super) fn explain(cause: &str, text: &str, place: Place) -> Error {
    let nearby = text.lines().zip(1..).skip(place.line.saturating_sub(2)).take(3);
    for (content, line) in nearby {
        let start = Place { line, column: 1 };
        if content.starts_with('\t') && !content.trim().is_empty() {
            return Error::new("the line is indented with a tab")
                .or_hint("indent it with spaces")
                .at(start);
        }
        if content.contains(":\u{a0}") {
            return Error::new("a no-break space (U+00A0) follows the colon")
                .or_hint("replace it by a space")
                .at(start);
        }
    }
    Error::syntax(cause, text, place)
}
