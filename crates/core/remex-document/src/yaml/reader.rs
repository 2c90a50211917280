//! Builds the tree from the events of the library, whose own loader rounds numbers and does not bound aliases.

use std::collections::BTreeMap;
use std::str::Chars;

use yaml_rust2::parser::{Event, Parser, Tag};
use yaml_rust2::scanner::{Marker, TScalarStyle};

use super::mistakes::{explain, indent_brackets};
use super::resolve;
use crate::error::{Error, Place, shown};
use crate::limits::{Budget, check_depth};
use crate::node::{Node, Table, insert_new};
use crate::read::Purpose;
use crate::scalar::is_json_number;

/// Limit of the memory for the copies that anchors and aliases need.
const COPIED_BYTES_MAX: usize = 16 << 20;

/// The approximate memory of a value in a table, without its text.
const VALUE_BYTES: usize = 100;

/// The approximate memory of the smallest table.
const TABLE_BYTES: usize = 640;

/// The prefix for which `!!` stands.
const STANDARD_TAGS: &str = "tag:yaml.org,2002:";

pub(crate) fn read(text: &str, purpose: Purpose) -> Result<Node, Error> {
    let text = &indent_brackets(text);
    let mut reader = Reader {
        text,
        purpose,
        parser: Parser::new_from_str(text),
        place: Place { line: 1, column: 1 },
        anchors: BTreeMap::new(),
        budget: Budget::default(),
        copies: Copies::default(),
    };
    reader.read_documents().map_err(|error| error.at(reader.place))
}

struct Reader<'a> {
    text: &'a str,
    purpose: Purpose,
    parser: Parser<Chars<'a>>,
    /// The start of the last event.
    place: Place,
    anchors: BTreeMap<usize, Node>,
    budget: Budget,
    copies: Copies,
}

impl Reader<'_> {
    fn next(&mut self) -> Result<Event, Error> {
        let place = |marker: &Marker| Place { line: marker.line(), column: marker.col() + 1 };
        let (event, marker) = self
            .parser
            .next_token()
            .map_err(|error| explain(error.info(), self.text, place(error.marker())))?;
        self.place = place(&marker);
        Ok(event)
    }

    fn read_documents(&mut self) -> Result<Node, Error> {
        let mut documents = Vec::new();
        loop {
            match self.next()? {
                Event::StreamEnd if documents.len() > 1 => return Ok(Node::List(documents)),
                Event::StreamEnd => return Ok(documents.pop().unwrap_or(Node::Null)),
                Event::StreamStart | Event::DocumentStart | Event::DocumentEnd => {}
                // A `---` in the last line starts an empty document.
                Event::Scalar(text, TScalarStyle::Plain, _, None) if text.is_empty() => {}
                _ if self.purpose == Purpose::Split && !documents.is_empty() => {
                    return Err(Error::new("a second document starts here")
                        .or_hint("put each document into a file of its own"));
                }
                event => documents.push(self.read_value(event, 0)?),
            }
        }
    }

    fn read_value(&mut self, event: Event, depth: usize) -> Result<Node, Error> {
        self.budget.admit(depth)?;
        let (node, anchor) = match event {
            Event::Alias(anchor) => {
                let Some(node) = self.anchors.get(&anchor) else {
                    return Err(
                        Error::new("the alias is inside of its own anchor").or_hint("remove it")
                    );
                };
                self.copies.admit(node, depth)?;
                return Ok(node.clone());
            }
            Event::Scalar(text, style, anchor, tag) => {
                (self.read_scalar(text, style, tag)?, anchor)
            }
            Event::SequenceStart(anchor, tag) => {
                self.check_tag(tag, &["seq"])?;
                (self.read_list(depth + 1)?, anchor)
            }
            Event::MappingStart(anchor, tag) => {
                self.check_tag(tag, &["map"])?;
                (self.read_table(depth + 1)?, anchor)
            }
            _ => return Err(Error::new("expected a value")),
        };
        if anchor > 0 {
            self.copies.admit(&node, depth)?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn read_scalar(
        &mut self,
        text: String,
        style: TScalarStyle,
        tag: Option<Tag>,
    ) -> Result<Node, Error> {
        let tag = self.check_tag(tag, &["str", "null", "bool", "int", "float", "timestamp"])?;
        let Some(tag) = tag else {
            return Ok(if style == TScalarStyle::Plain { resolve(text) } else { Node::Text(text) });
        };
        if tag == "str" {
            return Ok(Node::Text(text));
        }
        match (tag.as_str(), resolve(text)) {
            ("float", Node::Number(digits)) if !digits.contains('.') => {
                Ok(Node::Number(digits + ".0"))
            }
            ("float", Node::Bare(word)) if is_json_number(&word) => Ok(Node::Number(word)),
            ("null", node @ Node::Null)
            | ("bool", node @ Node::Bool(_))
            | ("int" | "float", node @ Node::Number(_))
            | (_, node @ Node::Bare(_)) => Ok(node),
            _ => Err(Error::new(format!("the value does not have the type !!{tag}"))
                .or_hint("correct the value, or remove the tag")),
        }
    }

    /// Returns the name of a tag if it is one of `known`. Only the application knows the meaning of other tags.
    fn check_tag(&mut self, tag: Option<Tag>, known: &[&str]) -> Result<Option<String>, Error> {
        let Some(Tag { handle, suffix }) = tag else { return Ok(None) };
        // The library copies the text of a `%TAG` directive for each use.
        self.copies.add_bytes(handle.len())?;
        if handle == STANDARD_TAGS && known.contains(&suffix.as_str()) {
            return Ok(Some(suffix));
        }
        if self.purpose == Purpose::Check {
            return Ok(None);
        }
        let name = handle.replace(STANDARD_TAGS, "!!") + &suffix;
        Err(Error::new(format!("a key cannot keep the tag {}", shown(&name)))
            .or_hint("remove the tag, or put a value that starts with ! in quotes"))
    }

    fn read_list(&mut self, depth: usize) -> Result<Node, Error> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                Event::SequenceEnd => return Ok(Node::List(items)),
                event => items.push(self.read_value(event, depth)?),
            }
        }
    }

    fn read_table(&mut self, depth: usize) -> Result<Node, Error> {
        let mut table = Table::new();
        let mut inherited = None;
        loop {
            let key = self.next()?;
            if key == Event::MappingEnd {
                break;
            }
            let place = self.place;
            let is_merge =
                matches!(&key, Event::Scalar(text, TScalarStyle::Plain, ..) if text == "<<");
            let name = self.read_name(key, depth).map_err(|error| error.at(place))?;
            let event = self.next()?;
            let value = self.read_value(event, depth)?;
            if !is_merge {
                insert_new(&mut table, name, value).map_err(|error| error.at(place))?;
            } else if inherited.is_none() {
                inherited = Some(merge(value).map_err(|error| error.at(place))?);
            } else {
                return Err(Error::new("the key `<<` occurs twice")
                    .or_hint("write <<: [*a, *b]")
                    .at(place));
            }
        }
        Ok(Node::Table(overlay(inherited.unwrap_or_default(), table)))
    }

    fn read_name(&mut self, mut event: Event, depth: usize) -> Result<String, Error> {
        // A name is its spelling, also if it looks like another type.
        if let Event::Scalar(_, style, ..) = &mut event {
            *style = TScalarStyle::DoubleQuoted;
        }
        match self.read_value(event, depth)? {
            Node::Text(name) | Node::Bare(name) | Node::Number(name) => Ok(name),
            _ => Err(Error::new("the key is not a string")
                .or_hint("put text that starts with { or [ in quotes")),
        }
    }
}

/// Returns the entries that `<<` inserts. In a list, an earlier mapping overrides a later one.
fn merge(value: Node) -> Result<Table, Error> {
    let sources = if let Node::List(items) = value { items } else { vec![value] };
    let mut merged = Table::new();
    for source in sources.into_iter().rev() {
        let Node::Table(table) = source else {
            return Err(
                Error::new("`<<` needs a mapping or a list of mappings").or_hint("write <<: *name")
            );
        };
        merged = overlay(merged, table);
    }
    Ok(merged)
}

/// Returns the entries of both tables, and those of `upper` for equal names.
fn overlay(mut lower: Table, mut upper: Table) -> Table {
    // Nested merges would otherwise insert the entries of a large table once for each level.
    if lower.len() > upper.len() {
        lower.extend(upper);
        return lower;
    }
    for (name, node) in lower {
        upper.entry(name).or_insert(node);
    }
    upper
}

/// Counts copied values, because a few lines of aliases can stand for billions of them.
#[derive(Default)]
struct Copies {
    bytes: usize,
}

impl Copies {
    fn admit(&mut self, node: &Node, depth: usize) -> Result<(), Error> {
        check_depth(depth)?;
        self.add_bytes(VALUE_BYTES)?;
        match node {
            Node::Null | Node::Bool(_) => Ok(()),
            Node::Number(text) | Node::Text(text) | Node::Bare(text) => self.add_bytes(text.len()),
            Node::List(items) => items.iter().try_for_each(|item| self.admit(item, depth + 1)),
            Node::Table(table) => {
                self.add_bytes(TABLE_BYTES + table.keys().map(String::len).sum::<usize>())?;
                table.values().try_for_each(|value| self.admit(value, depth + 1))
            }
        }
    }

    fn add_bytes(&mut self, bytes: usize) -> Result<(), Error> {
        self.bytes += bytes;
        if self.bytes > COPIED_BYTES_MAX {
            let cause = format!("the aliases expand to more than {} MiB", COPIED_BYTES_MAX >> 20);
            return Err(Error::new(cause).or_hint("use fewer aliases, or smaller anchors"));
        }
        Ok(())
    }
}
