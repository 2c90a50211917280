//! [`Document`]: parsed JSON in one buffer of at most three times its size. A `serde_json::Value` can need 200 times its size.
//!
//! All results must equal those of `serde_json::Value`, because nodes of earlier releases apply the same entries with it.
//! They are a part of the log format, so this module does not share the equality of `remex_ops::json`, which may change.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde_json::Number;

pub(super) const ARRAY: u8 = b'[';
pub(super) const OBJECT: u8 = b'{';
pub(super) const STRING: u8 = b'"';
pub(super) const NUMBER: u8 = b'0';
/// `true`, `false` or `null`.
pub(super) const WORD: u8 = b'w';

/// Size of the kind and the length in front of each value.
pub(super) const HEAD_BYTES: usize = 5;

/// Each value is `u8 kind, u32 length, content`. An array contains its elements, an object its names and values in turn, and
/// a string its decoded text.
#[derive(Debug)]
pub(super) struct Document(pub(super) Vec<u8>);

impl Document {
    pub(super) fn bytes(&self) -> usize {
        self.0.len()
    }

    pub(super) fn root(&self) -> Option<Part<'_>> {
        parts(&self.0).next()
    }
}

/// One value of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Part<'a> {
    kind: u8,
    content: &'a [u8],
}

fn parts(mut bytes: &[u8]) -> impl Iterator<Item = Part<'_>> {
    std::iter::from_fn(move || {
        let (&[kind, length @ ..], rest) = bytes.split_first_chunk::<HEAD_BYTES>()?;
        let (content, rest) = rest.split_at_checked(u32::from_le_bytes(length) as usize)?;
        bytes = rest;
        Some(Part { kind, content })
    })
}

impl<'a> Part<'a> {
    pub(super) fn string(text: &'a str) -> Self {
        Self { kind: STRING, content: text.as_bytes() }
    }

    /// Returns the members of an object. Of several members with the same name, only the last one counts.
    fn members(self) -> impl Iterator<Item = (&'a [u8], Self)> {
        let mut parts = parts(self.content);
        std::iter::from_fn(move || Some((parts.next()?.content, parts.next()?)))
    }

    /// Follows a JSON pointer (RFC 6901).
    pub(super) fn select(self, pointer: &str) -> Option<Self> {
        let mut tokens = pointer.split('/');
        // A valid pointer is empty or starts with a slash.
        tokens.next().filter(|first| first.is_empty())?;
        tokens.try_fold(self, |part, token| match part.kind {
            OBJECT => {
                let name = token.replace("~1", "/").replace("~0", "~");
                let named = part.members().filter(|(other, _)| *other == name.as_bytes());
                named.last().map(|(_, value)| value)
            }
            // An index has no leading zero and no sign, which `parse` would accept.
            ARRAY if token == "0" || !token.starts_with(['0', '+']) => {
                parts(part.content).nth(token.parse().ok()?)
            }
            _ => None,
        })
    }

    /// Returns the order of two numbers or two strings. Other values have no order, so the result is `Equal` or `None`.
    pub(super) fn compare(self, operand: Self) -> Option<Ordering> {
        // Embedded texts can nest too deeply for recursion.
        let mut open = Vec::new();
        let order = self.compare_top(operand, &mut open)?;
        while let Some(pairs) = open.last_mut() {
            let Some((stored, expected)) = pairs.next() else {
                open.pop();
                continue;
            };
            let child_order = stored?.compare_top(expected, &mut open)?;
            if child_order.is_ne() {
                return None;
            }
        }
        Some(order)
    }

    /// Returns whether two arrays have the same number of elements. Unlike `count`, it stops at the end of the shorter one.
    fn has_same_length(self, other: Self) -> bool {
        parts(self.content).map(drop).eq(parts(other.content).map(drop))
    }

    /// Compares two values without their children, which it adds to `open`.
    fn compare_top(self, operand: Self, open: &mut Vec<Pairs<'a>>) -> Option<Ordering> {
        match (self.kind, operand.kind) {
            (NUMBER, NUMBER) if self != operand => {
                let (a, b) = (parse_number(self.content)?, parse_number(operand.content)?);
                return match (a.as_i128(), b.as_i128()) {
                    (Some(a), Some(b)) => Some(a.cmp(&b)),
                    _ => a.as_f64()?.partial_cmp(&b.as_f64()?),
                };
            }
            (STRING, STRING) => return Some(self.content.cmp(operand.content)),
            (ARRAY, ARRAY) if self.has_same_length(operand) => {
                open.push(Box::new(parts(self.content).map(Some).zip(parts(operand.content))));
            }
            (OBJECT, OBJECT) => {
                // The map has the members of the operand, so a short request needs little memory.
                let mut pairs = BTreeMap::new();
                pairs.extend(operand.members().map(|(name, value)| (name, (None, value))));
                for (name, value) in self.members() {
                    let (stored, _) = pairs.get_mut(name)?;
                    *stored = Some(value);
                }
                open.push(Box::new(pairs.into_values()));
            }
            _ if self == operand => {}
            _ => return None,
        }
        Some(Ordering::Equal)
    }
}

/// Pairs of a stored child and the operand's child that must equal it. The stored one is `None` if its object lacks the name.
type Pairs<'a> = Box<dyn Iterator<Item = (Option<Part<'a>>, Part<'a>)> + 'a>;

pub(super) fn parse_number(text: &[u8]) -> Option<Number> {
    serde_json::from_slice(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_has_at_most_three_times_the_size_of_its_text() {
        for item in ["0", "[[[[]]]]", r#"{"":{"":{"":0}}}"#] {
            let text = format!("[{}]", [item; 1000].join(","));
            let document = Document::parse(text.as_bytes()).unwrap();
            assert!(document.0.capacity() <= 3 * text.len() + HEAD_BYTES, "{item}");
        }
    }
}
