//! Files such as `.env`. The reader is our own, because `dotenvy` replaces `$NAME` by the variables of the process.

use std::str::Chars;

use remex_input::shell;
use remex_input::text::TYPOGRAPHIC_QUOTES;

use crate::error::{Error, Place};
use crate::limits::Budget;
use crate::node::{Node, Table, insert_new};

const BLANKS: [char; 2] = [' ', '\t'];

/// A backslash before one of these characters stands for the character, inside of double quotes.
const ESCAPED: [char; 4] = ['\\', '"', '$', '`'];

/// Returns a path in upper case, with `_` for every character except A to Z and digits.
pub fn variable_name(path: &str) -> String {
    let convert = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
    path.chars().map(convert).collect()
}

pub(crate) fn read(text: &str) -> Result<Table, Error> {
    let mut reader = Reader { text, rest: text };
    let mut budget = Budget::default();
    let mut table = Table::new();
    while reader.skip_comments() {
        let start = reader.offset();
        let locate = |error: Error| error.at(Place::of(text, start));
        budget.admit(1).map_err(locate)?;
        let name = reader.read_name()?;
        let value = reader.read_value()?;
        insert_new(&mut table, name, Node::Text(value)).map_err(locate)?;
    }
    Ok(table)
}

struct Reader<'a> {
    text: &'a str,
    rest: &'a str,
}

impl<'a> Reader<'a> {
    /// Advances to the next assignment. Returns `false` at the end of the text.
    fn skip_comments(&mut self) -> bool {
        loop {
            self.rest = self.rest.trim_start();
            if !self.rest.starts_with('#') {
                return !self.rest.is_empty();
            }
            self.take_while(|c| c != '\n');
        }
    }

    /// Reads up to and including the `=`.
    fn read_name(&mut self) -> Result<String, Error> {
        let mut name = self.take_word();
        if name == "export" && !self.rest.starts_with('=') {
            name = self.take_word();
        }
        if name.is_empty() || !self.rest.starts_with('=') {
            return Err(self
                .error("expected NAME=value")
                .or_hint("start a comment with #, and put a value with several lines in quotes"));
        }
        self.rest = &self.rest[1..];
        Ok(name.to_owned())
    }

    fn read_value(&mut self) -> Result<String, Error> {
        let start = self.rest.trim_start_matches(BLANKS);
        if start.starts_with(['"', '\'']) {
            self.rest = start;
            return self.read_quoted();
        }
        if start.starts_with(TYPOGRAPHIC_QUOTES) {
            return Err(self.error("the value starts with a typographic quote"));
        }
        let line = self.take_while(|c| c != '\n');
        // A `#` inside of a word belongs to the value, as in a shell.
        let mut hashes = line.match_indices('#').map(|(position, _)| &line[..position]);
        let value = hashes.find(|before| before.ends_with(BLANKS)).unwrap_or(line);
        Ok(value.trim_matches(BLANKS).to_owned())
    }

    /// Reads adjacent parts in quotes, such as `'it'\''s'`.
    fn read_quoted(&mut self) -> Result<String, Error> {
        let start = self.offset();
        let mut value = String::new();
        loop {
            let mut characters = self.rest.chars();
            match characters.next() {
                Some(quote @ ('"' | '\'')) => {
                    let Some(part) = unquote(&mut characters, quote) else {
                        return Err(self
                            .error("the quote is not closed")
                            .or_hint("add the closing quote"));
                    };
                    value.push_str(&part);
                }
                Some('\\') if self.rest.starts_with("\\'") => value.extend(characters.next()),
                _ => break,
            }
            self.rest = characters.as_str();
        }
        let end = self.offset();
        let trailing = self.take_while(|c| c != '\n').trim_start();
        if trailing.is_empty() || trailing.starts_with('#') {
            return Ok(value);
        }
        // If a closing quote is missing, the value extends to the opening quote of a later line.
        let line = Place::of(self.text, end).line;
        Err(Error::new(format!("text follows the quote that closes this value in line {line}"))
            .or_hint(
                "put the whole value in double quotes, and write \\\" for a quote inside of it",
            )
            .at(Place::of(self.text, start)))
    }

    /// Takes a name and the blanks after it.
    fn take_word(&mut self) -> &'a str {
        let word = self.take_while(|c| c.is_alphanumeric() || "_.-".contains(c));
        self.rest = self.rest.trim_start_matches(BLANKS);
        word
    }

    fn take_while(&mut self, is_taken: impl Fn(char) -> bool) -> &'a str {
        let end = self.rest.find(|c| !is_taken(c)).unwrap_or(self.rest.len());
        let (taken, rest) = self.rest.split_at(end);
        self.rest = rest;
        taken
    }

    fn offset(&self) -> usize {
        self.text.len() - self.rest.len()
    }

    fn error(&self, cause: &str) -> Error {
        Error::syntax(cause, self.text, Place::of(self.text, self.offset()))
    }
}

/// Reads up to and including the closing quote. Returns `None` if it is missing.
fn unquote(characters: &mut Chars<'_>, quote: char) -> Option<String> {
    let mut text = String::new();
    loop {
        match characters.next()? {
            character if character == quote => return Some(text),
            '\\' if quote == '"' => match characters.next()? {
                'n' => text.push('\n'),
                'r' => text.push('\r'),
                't' => text.push('\t'),
                '\n' => {}
                escaped if ESCAPED.contains(&escaped) => text.push(escaped),
                other => text.extend(['\\', other]),
            },
            character => text.push(character),
        }
    }
}

/// Returns the name of a leaf. A valid name keeps its letter case, because `http_proxy` is not `HTTP_PROXY`.
pub(crate) fn name(path: &str) -> String {
    let converted = variable_name(path);
    if path.starts_with(|c: char| c.is_ascii_digit()) {
        return format!("_{converted}");
    }
    if converted.eq_ignore_ascii_case(path) { path.to_owned() } else { converted }
}

/// Returns an assignment in which a shell expands nothing.
pub(crate) fn line(name: &str, value: &str) -> String {
    // Most libraries do not know `'it'\''s'`, and some take a backslash in single quotes for an escape.
    let has_escape = value.contains("\\\\") || value.ends_with('\\');
    let needs_double_quotes = value.contains('\'') || has_escape;
    let word = if needs_double_quotes { double_quoted(value) } else { shell::quoted(value) };
    // Without the two quotes, a reader would take this for a line end of the file, and drop the `\r`.
    let separated = if needs_double_quotes { "\r\"\"\n" } else { "\r''\n" };
    format!("{name}={}\n", word.replace("\r\n", separated))
}

fn double_quoted(value: &str) -> String {
    let mut word = String::from('"');
    for character in value.chars() {
        if ESCAPED.contains(&character) {
            word.push('\\');
        }
        word.push(character);
    }
    word + "\""
}
