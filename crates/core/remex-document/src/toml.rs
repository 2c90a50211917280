//! TOML. The writer is our own, because that of the library takes numbers and not their digits.

use toml::Spanned;
use toml::de::{DeTable, DeValue};
use toml::value::Datetime;
use toml_parser::lexer::{Token, TokenKind};
use toml_parser::parser::{RecursionGuard, parse_document};
use toml_parser::{Expected, ParseError, Source};

use crate::error::{Error, Place};
use crate::limits::Budget;
use crate::node::{Node, Table};
use crate::{json, scalar, yaml};

/// A table with a longer path is written inline, because the header of each table in it would repeat the path.
const HEADER_BYTES_MAX: usize = 200;

/// The limit of the library for nested brackets.
const BRACKETS_MAX: u32 = 80;

pub(crate) fn read(text: &str) -> Result<Table, Error> {
    check_tokens(text)?;
    let table = DeTable::parse(text).map_err(|error| {
        let offset = error.span().map_or(0, |span| span.start);
        Error::syntax(error.message(), text, Place::of(text, offset))
    })?;
    Reader { text, budget: Budget::default() }.read_table(table.into_inner(), 0)
}

/// Bounds the tree before the library builds it. Each dot of a key creates a table, and the library limits dots and
/// brackets only separately, which allows thousands of levels.
fn check_tokens(text: &str) -> Result<(), Error> {
    let tokens = Vec::from_iter(Source::new(text).lex());
    // After a syntax error, the library would go on to build a tree whose depth the tokens do not show.
    let mut first_error: Option<ParseError> = None;
    parse_document(&tokens, &mut RecursionGuard::new(&mut (), BRACKETS_MAX), &mut first_error);
    match first_error {
        Some(error) => Err(explain(text, &error)),
        None => check_nesting(text, &tokens),
    }
}

fn explain(text: &str, error: &ParseError) -> Error {
    let mut cause = error.description().to_owned();
    for (position, expected) in error.expected().unwrap_or_default().iter().enumerate() {
        cause.push_str(if position == 0 { ", expected " } else { " or " });
        cause.push_str(match expected {
            Expected::Literal("\n") => "a new line",
            Expected::Literal(token) | Expected::Description(token) => token,
            _ => "another token",
        });
    }
    let offset = error.unexpected().map_or(0, |span| span.start());
    Error::syntax(&cause, text, Place::of(text, offset))
}

fn check_nesting(text: &str, tokens: &[Token]) -> Result<(), Error> {
    let mut budget = Budget::default();
    // The depth inside of each open bracket.
    let mut open = Vec::new();
    let mut depth = 0;
    for token in tokens {
        match token.kind() {
            TokenKind::Dot | TokenKind::LeftCurlyBracket | TokenKind::LeftSquareBracket => {
                budget
                    .admit(depth)
                    .map_err(|error| error.at(Place::of(text, token.span().start())))?;
                depth += 1;
                if token.kind() != TokenKind::Dot {
                    open.push(depth);
                }
            }
            TokenKind::RightCurlyBracket | TokenKind::RightSquareBracket => {
                open.pop();
            }
            TokenKind::Comma => depth = open.last().copied().unwrap_or(0),
            TokenKind::Newline if open.is_empty() => depth = 0,
            _ => {}
        }
    }
    Ok(())
}

struct Reader<'a> {
    text: &'a str,
    budget: Budget,
}

impl Reader<'_> {
    fn read_table(&mut self, entries: DeTable<'_>, depth: usize) -> Result<Table, Error> {
        let mut table = Table::new();
        for (name, value) in entries {
            table.insert(name.into_inner().into_owned(), self.read_value(value, depth + 1)?);
        }
        Ok(table)
    }

    fn read_value(&mut self, value: Spanned<DeValue<'_>>, depth: usize) -> Result<Node, Error> {
        let offset = value.span().start;
        let locate = |error: Error| error.at(Place::of(self.text, offset));
        self.budget.admit(depth).map_err(locate)?;
        Ok(match value.into_inner() {
            DeValue::String(text) => Node::Text(text.into_owned()),
            DeValue::Boolean(value) => Node::Bool(value),
            DeValue::Integer(number) => read_number(number.to_string()).map_err(locate)?,
            DeValue::Float(number) => read_number(number.to_string()).map_err(locate)?,
            DeValue::Datetime(mut moment) => {
                // TOML 1.0 and YAML require the seconds.
                if let Some(time) = &mut moment.time {
                    time.second.get_or_insert(0);
                }
                Node::Bare(moment.to_string())
            }
            DeValue::Array(items) => {
                let items = items.into_iter().map(|item| self.read_value(item, depth + 1));
                Node::List(items.collect::<Result<_, _>>()?)
            }
            DeValue::Table(table) => Node::Table(self.read_table(table, depth)?),
        })
    }
}

fn read_number(word: String) -> Result<Node, Error> {
    match scalar::json_number(&word) {
        Some(digits) => Ok(Node::Number(digits)),
        None if is_bare(&word) => Ok(Node::Bare(word)),
        None => Err(Error::new("the number is invalid or too large").or_hint("put it in quotes")),
    }
}

/// Returns whether a word is a date, a time, or a float that JSON lacks.
pub(crate) fn is_bare(word: &str) -> bool {
    matches!(scalar::without_sign(word), "inf" | "nan") || word.parse::<Datetime>().is_ok()
}

/// Writes a table that has no null.
pub(crate) fn write(table: &Table) -> String {
    let mut out = String::new();
    write_section(table, &mut Vec::new(), &mut out);
    out.trim_start().to_owned()
}

fn write_section(table: &Table, path: &mut Vec<String>, out: &mut String) {
    let mut sections = Vec::new();
    let mut lines = String::new();
    let header = path.join(".");
    for (name, node) in table {
        match node {
            Node::Table(section) if header.len() + name.len() < HEADER_BYTES_MAX => {
                sections.push((name, section))
            }
            _ => lines.push_str(&format!("{} = {}\n", key(name), inline(node))),
        }
    }
    let is_implied = lines.is_empty() && !sections.is_empty();
    if !path.is_empty() && !is_implied {
        out.push_str(&format!("\n[{header}]\n"));
    }
    out.push_str(&lines);
    for (name, section) in sections {
        path.push(key(name));
        write_section(section, path, out);
        path.pop();
    }
}

fn key(name: &str) -> String {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-');
    if is_plain && !name.is_empty() { name.to_owned() } else { scalar::quoted(name) }
}

fn inline(node: &Node) -> String {
    match node {
        Node::List(items) => format!("[{}]", Vec::from_iter(items.iter().map(inline)).join(", ")),
        Node::Table(table) if !table.is_empty() => {
            let entries =
                table.iter().map(|(name, node)| format!("{} = {}", key(name), inline(node)));
            format!("{{ {} }}", Vec::from_iter(entries).join(", "))
        }
        Node::Bare(word) if is_bare(word) => word.clone(),
        Node::Bare(word) if yaml::is_special_float(word) => word.replace('.', "").to_lowercase(),
        _ => json::write(node, json::Style::Compact),
    }
}
