//! The format of `java.util.Properties`.

use crate::error::{Error, Place};
use crate::limits::Budget;
use crate::node::{Node, Table, insert_new};

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];
const SEPARATORS: [char; 2] = ['=', ':'];

/// Returns the properties by their whole names.
pub(crate) fn read(text: &str) -> Result<Table, Error> {
    let mut budget = Budget::default();
    let mut table = Table::new();
    let mut lines = text.split(['\n', '\r']).map(|line| line.trim_start_matches(BLANKS)).zip(1..);
    while let Some((mut line, number)) = lines.next() {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut entry = String::new();
        while ends_with_escape(line) {
            entry.push_str(&line[..line.len() - 1]);
            line = lines.next().map_or("", |(next, _)| next);
        }
        entry.push_str(line);
        let locate = |error: Error| error.at(Place { line: number, column: 1 });
        budget.admit(1).map_err(locate)?;
        add_entry(&entry, &mut table).map_err(locate)?;
    }
    Ok(table)
}

fn add_entry(entry: &str, table: &mut Table) -> Result<(), Error> {
    let ends = entry.match_indices(|c| BLANKS.contains(&c) || SEPARATORS.contains(&c));
    let mut names = ends.map(|(end, _)| &entry[..end]);
    let name = names.find(|name| !ends_with_escape(name)).unwrap_or(entry);
    let rest = entry[name.len()..].trim_start_matches(BLANKS);
    let value = rest.strip_prefix(SEPARATORS).unwrap_or(rest).trim_start_matches(BLANKS);
    insert_new(table, unescape(name)?, Node::Text(unescape(value)?))
}

fn ends_with_escape(text: &str) -> bool {
    text.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

fn unescape(text: &str) -> Result<String, Error> {
    let invalid =
        || Error::new("a \\u escape is not a character").or_hint("write \\\\ for a backslash");
    // Two escapes can be the halves of one character.
    let mut units = Vec::new();
    let mut characters = text.chars();
    while let Some(mut character) = characters.next() {
        if character == '\\' {
            character = match characters.next() {
                Some('u') => {
                    let digits: String =
                        characters.by_ref().take(4).filter(char::is_ascii_hexdigit).collect();
                    match u16::from_str_radix(&digits, 16) {
                        Ok(unit) if digits.len() == 4 => units.push(unit),
                        _ => return Err(invalid()),
                    }
                    continue;
                }
                Some('n') => '\n',
                Some('r') => '\r',
                Some('t') => '\t',
                Some('f') => '\x0c',
                Some(other) => other,
                None => break,
            };
        }
        units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok().ok_or_else(invalid)
}

pub(crate) fn line(name: &str, value: &str) -> String {
    // Readers skip the blanks before a value.
    let guard = if value.starts_with(' ') { "\\" } else { "" };
    format!("{}={guard}{}\n", escape(name, "\\ =:#!"), escape(value, "\\"))
}

/// Returns ASCII, which is the same for readers of Latin-1 and of UTF-8.
fn escape(text: &str, special: &str) -> String {
    let mut out = String::new();
    for character in text.chars() {
        match character {
            _ if special.contains(character) => out.extend(['\\', character]),
            '\n' | '\r' | '\t' => out.extend(character.escape_default()),
            ' '..='~' => out.push(character),
            _ => {
                for unit in character.encode_utf16(&mut [0; 2]) {
                    out.push_str(&format!("\\u{unit:04X}"));
                }
            }
        }
    }
    out
}
