//! JSON, as a document and as the value of a leaf.

use serde::de::IgnoredAny;

use crate::error::{Error, Place};
use crate::limits::Budget;
use crate::node::{Node, Table, insert_new};
use crate::{scalar, toml, yaml};

/// Follows the string of a [`Node::Bare`] in a leaf. It is white space, so all other readers see an ordinary string.
const BARE_MARK: char = '\t';

const SEPARATORS: [char; 6] = [' ', '\t', '\r', '\n', ',', ':'];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    /// Indented lines.
    Document,
    /// One line.
    Compact,
    /// One line, in which bare words are marked.
    Leaf,
}

/// Returns the word in the JSON of a leaf, if it had no quotes in its document: a date, `inf`, or `no` in YAML.
pub fn bare_word(json: &[u8]) -> Option<&str> {
    let string = str::from_utf8(json).ok()?.strip_suffix(BARE_MARK)?;
    string.strip_prefix('"')?.strip_suffix('"').filter(|word| is_bare(word))
}

/// Any client can write the mark, so it must not remove the quotes of arbitrary text.
fn is_bare(word: &str) -> bool {
    yaml::is_bare(word) || toml::is_bare(word)
}

pub(crate) fn read(text: &str, style: Style) -> Result<Node, Error> {
    serde_json::from_str::<IgnoredAny>(text).map_err(|error| explain(text, &error))?;
    Reader { text, rest: text, style, budget: Budget::default() }.read_value(0)
}

fn explain(text: &str, error: &serde_json::Error) -> Error {
    // The library counts columns in bytes.
    let lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let offset = lines.map(str::len).sum::<usize>() + error.column().saturating_sub(1);
    let place = Place::of(text, offset);
    let (before, after) = text.split_at(text.floor_char_boundary(offset));
    if error.is_syntax() && before.trim_end().ends_with(',') && after.starts_with([']', '}']) {
        return Error::new("trailing comma")
            .or_hint("remove the comma before this bracket")
            .at(place);
    }
    let message = error.to_string();
    let cause = message.rsplit_once(" at line ").map_or(&*message, |(cause, _)| cause);
    Error::syntax(cause, text, place)
}

/// Walks through a text whose syntax is valid. A visitor of `serde` would get rounded numbers.
struct Reader<'a> {
    text: &'a str,
    rest: &'a str,
    style: Style,
    budget: Budget,
}

impl Reader<'_> {
    fn read_value(&mut self, depth: usize) -> Result<Node, Error> {
        self.budget.admit(depth).map_err(|error| self.locate(error, self.rest))?;
        if self.take('{') {
            return self.read_table(depth).map(Node::Table);
        }
        if self.take('[') {
            let mut items = Vec::new();
            while !self.take(']') {
                items.push(self.read_value(depth + 1)?);
            }
            return Ok(Node::List(items));
        }
        if self.rest.starts_with('"') {
            let text = self.read_string()?;
            let is_marked = self.style == Style::Leaf && self.rest.starts_with(BARE_MARK);
            return Ok(if is_marked && is_bare(&text) {
                Node::Bare(text)
            } else {
                Node::Text(text)
            });
        }
        let end = self.rest.find(|c| SEPARATORS.contains(&c) || c == ']' || c == '}');
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        Ok(match word {
            "null" => Node::Null,
            "true" | "false" => Node::Bool(word == "true"),
            digits => Node::Number(digits.to_owned()),
        })
    }

    fn read_table(&mut self, depth: usize) -> Result<Table, Error> {
        let mut table = Table::new();
        while !self.take('}') {
            let start = self.rest;
            let name = self.read_string()?;
            let value = self.read_value(depth + 1)?;
            insert_new(&mut table, name, value).map_err(|error| self.locate(error, start))?;
        }
        Ok(table)
    }

    fn read_string(&mut self) -> Result<String, Error> {
        let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter();
        // The check of the syntax has found all other errors.
        let Some(Ok(text)) = strings.next() else {
            let error = Error::new("a \\u escape of the string is half of a surrogate pair");
            return Err(self.locate(error.or_hint("write the character itself"), self.rest));
        };
        self.rest = &self.rest[strings.byte_offset()..];
        Ok(text)
    }

    /// Advances to the next token, and takes it if it is this bracket.
    fn take(&mut self, bracket: char) -> bool {
        self.rest = self.rest.trim_start_matches(SEPARATORS);
        let Some(rest) = self.rest.strip_prefix(bracket) else { return false };
        self.rest = rest;
        true
    }

    fn locate(&self, error: Error, rest: &str) -> Error {
        error.at(Place::of(self.text, self.text.len() - rest.len()))
    }
}

pub(crate) fn write(node: &Node, style: Style) -> String {
    write_nested(node, style, 0)
}

fn write_nested(node: &Node, style: Style, depth: usize) -> String {
    let nested = |node| write_nested(node, style, depth + 1);
    let separated = |items: Vec<String>| {
        if style != Style::Document || items.is_empty() {
            return items.join(",");
        }
        let indent = "  ".repeat(depth);
        format!("\n{indent}  {}\n{indent}", items.join(&format!(",\n{indent}  ")))
    };
    match node {
        Node::Null => "null".to_owned(),
        Node::Bool(value) => value.to_string(),
        Node::Number(digits) => digits.clone(),
        Node::Text(text) => scalar::quoted(text),
        Node::Bare(word) if style == Style::Leaf => format!("{}{BARE_MARK}", scalar::quoted(word)),
        Node::Bare(word) => scalar::json_number(word).unwrap_or_else(|| scalar::quoted(word)),
        Node::List(items) => format!("[{}]", separated(items.iter().map(nested).collect())),
        Node::Table(table) => {
            let colon = if style == Style::Document { ": " } else { ":" };
            let entries =
                table.iter().map(|(name, node)| scalar::quoted(name) + colon + &nested(node));
            format!("{{{}}}", separated(entries.collect()))
        }
    }
}
