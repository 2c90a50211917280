//! [`Error`]: why a document cannot be read or written.

use std::fmt;

use remex_input::text::explain_syntax;

/// A message cuts longer names.
const NAME_CHARS_MAX: usize = 120;

/// Why a document cannot be read or written. `Display` writes the place and the cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    place: Option<Place>,
    cause: String,
    hint: Option<String>,
}

/// A position in a text. Lines and characters count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) line: usize,
    pub(crate) column: usize,
}

impl Place {
    /// Scans the text up to the byte at `offset`, so readers call it only after an error.
    pub(crate) fn of(text: &str, offset: usize) -> Self {
        let before = &text[..text.floor_char_boundary(offset)];
        let column = 1 + before.chars().rev().take_while(|c| *c != '\n').count();
        Self { line: 1 + before.matches('\n').count(), column }
    }
}

impl Error {
    /// Returns what the user can do.
    pub fn hint(&self) -> Option<&str> {
        self.hint.as_deref()
    }

    pub(crate) fn new(cause: impl Into<String>) -> Self {
        Self { place: None, cause: cause.into(), hint: None }
    }

    /// Returns a syntax error, with a hint if the line has a trace of copied text.
    pub(crate) fn syntax(cause: &str, text: &str, place: Place) -> Self {
        let hint = explain_syntax(text, place.line).strip_prefix("; ").map(str::to_owned);
        // A library may quote the offending character.
        let cause = cause.replace(char::is_control, "\u{fffd}");
        Self { place: Some(place), cause, hint }
    }

    pub(crate) fn duplicate(name: &str) -> Self {
        Self::new(format!("the key {} occurs twice", shown(name))).or_hint("remove one of the two")
    }

    /// Returns the error for a leaf that cannot be joined.
    pub(crate) fn of_key(path: &str, problem: impl fmt::Display) -> Self {
        Self::new(format!("the key {} {problem}", shown(path)))
            .or_hint("change or move the key, or use a prefix that does not include it")
    }

    /// Sets the hint, unless the error has a more specific one.
    pub(crate) fn or_hint(mut self, hint: impl Into<String>) -> Self {
        self.hint.get_or_insert_with(|| hint.into());
        self
    }

    /// Sets the place, unless the error has a more specific one.
    pub(crate) fn at(mut self, place: Place) -> Self {
        self.place.get_or_insert(place);
        self
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(Place { line, column }) = self.place {
            write!(formatter, "line {line}, column {column}: ")?;
        }
        formatter.write_str(&self.cause)
    }
}

impl std::error::Error for Error {}

/// Returns a name for a message.
pub(crate) fn shown(name: &str) -> String {
    let start: String = name.chars().take(NAME_CHARS_MAX).collect();
    let ellipsis = if start.len() < name.len() { "…" } else { "" };
    format!("`{}{ellipsis}`", start.escape_debug())
}
