//! [`Node`]: a value of a document in any format.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{Error, scalar};

pub(crate) type Table = BTreeMap<String, Node>;

/// Unlike the values of the libraries, a node keeps the digits of a number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Node {
    Null,
    Bool(bool),
    /// A number in the syntax of JSON.
    Number(String),
    Text(String),
    /// A word without quotes that JSON cannot express, or whose type depends on the reader: a date, `inf`, or `no` and
    /// `007` in YAML. Only the same spelling has the same meaning for every reader.
    Bare(String),
    List(Vec<Node>),
    Table(Table),
}

impl Node {
    pub(crate) fn has_null(&self) -> bool {
        match self {
            Self::List(items) => items.iter().any(Self::has_null),
            Self::Table(table) => table.values().any(Self::has_null),
            scalar => *scalar == Self::Null,
        }
    }

    /// Returns the number of values, including this one.
    pub(crate) fn count(&self) -> usize {
        1 + match self {
            Self::List(items) => items.iter().map(Self::count).sum(),
            Self::Table(table) => table.values().map(Self::count).sum(),
            _ => 0,
        }
    }

    pub(crate) fn into_value(self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Bool(value) => Value::Bool(value),
            Self::Number(digits) => nearest_number(&digits),
            Self::Text(text) => Value::String(text),
            Self::Bare(word) => match scalar::json_number(&word) {
                Some(digits) => nearest_number(&digits),
                None => Value::String(word),
            },
            Self::List(items) => items.into_iter().map(Self::into_value).collect(),
            Self::Table(table) => {
                table.into_iter().map(|(name, node)| (name, node.into_value())).collect()
            }
        }
    }
}

/// A number such as `1e999` is valid, although no float can hold it.
fn nearest_number(digits: &str) -> Value {
    let limit = if digits.starts_with('-') { f64::MIN } else { f64::MAX };
    digits.parse().unwrap_or_else(|_| Value::from(limit))
}

/// Adds an entry that the table must not have yet.
pub(crate) fn insert_new(table: &mut Table, name: String, node: Node) -> Result<(), Error> {
    if table.contains_key(&name) {
        return Err(Error::duplicate(&name));
    }
    table.insert(name, node);
    Ok(())
}
