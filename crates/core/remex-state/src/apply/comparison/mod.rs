//! Evaluates the comparisons of transactions. Their results are part of the log format.

mod document;
mod parser;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;

use bytes::Bytes;
use remex_model::{Comparison, Failure, Field, Relation, Transaction, Value};

use crate::layers::record::StoredRecord;
use document::{Document, Part};
pub(crate) use parser::embedded_bytes_max;

/// Maximum number and size of the documents that stay in memory while another value is parsed.
const KEPT_MAX: usize = 8;
const KEPT_BYTES_MAX: usize = 10 << 20;

/// Evaluates the comparisons of one command.
#[derive(Debug, Default)]
pub(crate) struct Comparer {
    /// Sum of [`json_bytes`] for all comparisons so far.
    json_bytes: usize,
    /// Parsed values, with `None` if one is not JSON. Conditions often name several parts of a few values.
    parsed: Vec<(Bytes, Option<Document>)>,
}

/// Returns the size of the data that a comparison reads as JSON.
pub(crate) fn json_bytes(comparison: &Comparison, record: &StoredRecord) -> usize {
    let Field::Json { pointer, operand } = &comparison.field else { return 0 };
    pointer.len() + operand.len() + record.value.bytes.len()
}

/// Returns whether the result of a comparison depends on the value of a record.
pub(crate) fn needs_value(comparison: &Comparison) -> bool {
    match comparison.field {
        Field::Value(_) | Field::Json { .. } => true,
        Field::CreateRevision(_) | Field::ModRevision(_) | Field::Version(_) | Field::Lease(_) => {
            false
        }
    }
}

impl Comparer {
    /// Returns whether a comparison is true for a key, or a failure above the limit for JSON. `record` is `None` if the key
    /// does not exist.
    pub(crate) fn holds(
        &mut self,
        comparison: &Comparison,
        record: Option<&StoredRecord>,
    ) -> Result<bool, Failure> {
        let number =
            |field: fn(&StoredRecord) -> u64, operand| Some(record.map_or(0, field).cmp(operand));
        let order = match (&comparison.field, record) {
            (Field::Value(_) | Field::Json { .. }, None) => return Ok(false),
            (Field::Value(operand), Some(record)) => Some(record.value.bytes.cmp(operand)),
            (Field::Json { pointer, operand }, Some(record)) => {
                self.json_bytes += json_bytes(comparison, record);
                if self.json_bytes > Transaction::JSON_BYTES_MAX {
                    return Err(Failure::TooMuchJson);
                }
                let Some(part) = self.select(&record.value, pointer) else { return Ok(false) };
                let Some(operand) = Document::parse(operand) else { return Ok(false) };
                operand.root().and_then(|operand| part.compare(operand))
            }
            (Field::CreateRevision(operand), _) => number(|it| it.create_revision.get(), operand),
            (Field::ModRevision(operand), _) => number(|it| it.mod_revision.get(), operand),
            (Field::Version(operand), _) => number(|it| it.version, operand),
            (Field::Lease(operand), _) => number(|it| it.lease, operand),
        };
        Ok(match comparison.relation {
            Relation::Equal => order == Some(Ordering::Equal),
            Relation::NotEqual => order != Some(Ordering::Equal),
            Relation::Less => order == Some(Ordering::Less),
            Relation::Greater => order == Some(Ordering::Greater),
        })
    }

    fn select<'a>(&'a mut self, value: &'a Value, pointer: &str) -> Option<Part<'a>> {
        let bytes = &value.bytes;
        if pointer.is_empty() && !value.json {
            // All APIs with JSON responses show text as a string, so it is equal to this string.
            return str::from_utf8(bytes).ok().map(Part::string);
        }
        let known = self.parsed.iter().position(|(known, _)| known == bytes);
        let position = known.unwrap_or_else(|| self.parse(bytes));
        self.parsed[position].1.as_ref()?.root()?.select(pointer)
    }

    /// Returns the position of the new document. Beyond the limits, it replaces the newest one, so that conditions which
    /// cycle through many values still find the others.
    fn parse(&mut self, bytes: &Bytes) -> usize {
        let sizes = self
            .parsed
            .iter()
            .map(|(text, it)| text.len() + it.as_ref().map_or(0, Document::bytes));
        if self.parsed.len() > KEPT_MAX || sizes.sum::<usize>() > KEPT_BYTES_MAX {
            self.parsed.pop();
        }
        self.parsed.push((bytes.clone(), Document::parse(bytes)));
        self.parsed.len() - 1
    }
}
