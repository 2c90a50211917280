//! Writes YAML that has the same meaning in the versions 1.1 and 1.2.

use super::{is_bare, portable_number};
use crate::node::Node;
use crate::{json, scalar};

/// Some readers accept these words in any letter case.
const RESERVED: [&str; 9] = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"];

/// YAML requires a `?` before a key of more than 1,024 characters.
const IMPLICIT_KEY_BYTES_MAX: usize = 1000;

pub(crate) fn write(node: &Node) -> String {
    block(node, "\n") + "\n"
}

/// `newline` is a line break with the indentation of the node.
fn block(node: &Node, newline: &str) -> String {
    let deeper = format!("{newline}  ");
    let lines: Vec<String> = match node {
        Node::List(items) if is_block(node) => {
            items.iter().map(|item| format!("- {}", block(item, &deeper))).collect()
        }
        Node::Table(table) if is_block(node) => {
            let entries = table.iter().map(|(name, value)| {
                let gap = if is_block(value) { &deeper } else { " " };
                format!("{}:{gap}{}", key(name, newline), block(value, &deeper))
            });
            entries.collect()
        }
        _ => return inline(node),
    };
    lines.join(newline)
}

fn is_block(node: &Node) -> bool {
    match node {
        Node::List(items) => !items.is_empty(),
        Node::Table(table) => !table.is_empty(),
        _ => false,
    }
}

fn key(name: &str, newline: &str) -> String {
    let key = string(name);
    if key.len() > IMPLICIT_KEY_BYTES_MAX { format!("? {key}{newline}") } else { key }
}

fn inline(node: &Node) -> String {
    match node {
        Node::Number(digits) => portable_number(digits),
        Node::Text(text) => string(text),
        Node::Bare(word) if is_bare(word) => word.clone(),
        // The spellings of TOML.
        Node::Bare(word) if word.ends_with("inf") => word.replace("inf", ".inf"),
        Node::Bare(word) if word.ends_with("nan") => ".nan".to_owned(),
        _ => json::write(node, json::Style::Compact),
    }
}

fn string(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_alphabetic() || c == '/')
        && text.chars().all(|c| c.is_alphanumeric() || " _-./@".contains(c))
        && !text.ends_with(' ')
        && !RESERVED.iter().any(|word| text.eq_ignore_ascii_case(word));
    if is_plain { text.to_owned() } else { scalar::quoted(text) }
}
