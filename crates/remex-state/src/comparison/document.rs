//! [`Document`]: parsed JSON in one buffer of at most three times its size. A `serde_json::Value` can need 200 times its size.
//!
//! Nodes of earlier releases evaluate the same log entries with `serde_json::Value`, so a document must accept the same texts
//! and give them the same meaning. It leaves escapes and numbers to that library.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde_json::Number;

/// Maximum number of nested arrays and objects, as in `serde_json`.
const DEPTH_MAX: usize = 127;

/// `serde_json` replaces an object that starts with this member by the JSON inside the member's string.
const EMBEDDED: &str = "$serde_json::private::RawValue";
/// Each embedded text has its own limit of depth, so their nesting needs a limit too, or the stack could overflow.
const EMBEDDINGS_MAX: usize = 4;

const ARRAY: u8 = b'[';
const OBJECT: u8 = b'{';
const STRING: u8 = b'"';
const NUMBER: u8 = b'0';
/// `true`, `false` or `null`.
const WORD: u8 = b'w';

const HEAD_BYTES: usize = 5;

/// Each value is `u8 kind, u32 length, content`. An array contains its elements, an object its names and values in turn, and
/// a string its decoded text.
#[derive(Debug)]
pub(super) struct Document(Vec<u8>);

impl Document {
    /// Returns `None` if the bytes are not JSON.
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let rest = str::from_utf8(bytes).ok()?.as_bytes();
        let mut out = Vec::with_capacity(3 * bytes.len() + HEAD_BYTES);
        Parser { rest, out: &mut out, embeddings_left: EMBEDDINGS_MAX }.parse_all()?;
        Some(Self(out))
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
        tokens.next().filter(|first| first.is_empty())?;
        tokens.try_fold(self, |part, token| match part.kind {
            OBJECT => {
                let name = token.replace("~1", "/").replace("~0", "~");
                let named = part.members().filter(|(other, _)| *other == name.as_bytes());
                named.last().map(|(_, value)| value)
            }
            ARRAY if token == "0" || !token.starts_with(['0', '+']) => {
                parts(part.content).nth(token.parse().ok()?)
            }
            _ => None,
        })
    }

    /// Compares two numbers or two strings. Returns `None` if two other values differ.
    pub(super) fn compare(self, operand: Self) -> Option<Ordering> {
        let is_equal = match (self.kind, operand.kind) {
            (NUMBER, NUMBER) if self != operand => {
                let (a, b) = (parse_number(self.content)?, parse_number(operand.content)?);
                return match (a.as_i128(), b.as_i128()) {
                    (Some(a), Some(b)) => Some(a.cmp(&b)),
                    _ => a.as_f64()?.partial_cmp(&b.as_f64()?),
                };
            }
            (STRING, STRING) => return Some(self.content.cmp(operand.content)),
            (ARRAY, ARRAY) => {
                let mut own = parts(self.content);
                parts(operand.content).all(|it| equals(own.next(), it)) && own.next().is_none()
            }
            (OBJECT, OBJECT) => {
                // The map has the members of the operand, so a short request needs little memory.
                let mut pairs = BTreeMap::new();
                pairs.extend(operand.members().map(|(name, value)| (name, (None, value))));
                for (name, value) in self.members() {
                    pairs.get_mut(name)?.0 = Some(value);
                }
                pairs.into_values().all(|(own, value)| equals(own, value))
            }
            _ => self == operand,
        };
        is_equal.then_some(Ordering::Equal)
    }
}

fn equals(part: Option<Part<'_>>, operand: Part<'_>) -> bool {
    part.and_then(|part| part.compare(operand)) == Some(Ordering::Equal)
}

fn parse_number(text: &[u8]) -> Option<Number> {
    serde_json::from_slice(text).ok()
}

/// Converts UTF-8 to a document. Each method returns `None` for invalid JSON.
struct Parser<'a> {
    rest: &'a [u8],
    out: &'a mut Vec<u8>,
    embeddings_left: usize,
}

impl Parser<'_> {
    fn parse_all(mut self) -> Option<()> {
        self.parse_value(DEPTH_MAX)?;
        self.peek().is_none().then_some(())
    }

    /// Skips white space, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        while let [b' ' | b'\t' | b'\n' | b'\r', rest @ ..] = self.rest {
            self.rest = rest;
        }
        self.rest.first().copied()
    }

    /// Skips a byte if it is the next one.
    fn skip(&mut self, byte: u8) -> Option<()> {
        self.peek()?;
        self.rest = self.rest.strip_prefix(&[byte])?;
        Some(())
    }

    fn parse_value(&mut self, depth_left: usize) -> Option<()> {
        match self.peek()? {
            ARRAY => self.parse_items([ARRAY, b']'], depth_left.checked_sub(1)?),
            OBJECT => self.parse_items([OBJECT, b'}'], depth_left.checked_sub(1)?),
            STRING => self.parse_string(),
            _ => {
                let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
                let length = self.rest.iter().take_while(is_part).count();
                match self.rest.split_off(..length)? {
                    word @ (b"true" | b"false" | b"null") => self.push(WORD, word),
                    digit @ [b'0'..=b'9'] => self.push(NUMBER, digit),
                    number => parse_number(number).and_then(|_| self.push(NUMBER, number)),
                }
            }
        }
    }

    fn parse_items(&mut self, [kind, end]: [u8; 2], depth_left: usize) -> Option<()> {
        self.skip(kind)?;
        let head = self.out.len();
        self.out.extend_from_slice(&[kind; HEAD_BYTES]);
        let start = self.out.len();
        while self.skip(end).is_none() {
            let is_first = self.out.len() == start;
            if !is_first {
                self.skip(b',')?;
            }
            if kind == OBJECT {
                self.parse_string()?;
                self.skip(b':')?;
                if is_first && self.out.get(start + HEAD_BYTES..)? == EMBEDDED.as_bytes() {
                    self.out.truncate(head);
                    return self.parse_embedded().and_then(|()| self.skip(end));
                }
            }
            self.parse_value(depth_left)?;
        }
        let length = u32::try_from(self.out.len() - start).ok()?;
        self.out.get_mut(head + 1..start)?.copy_from_slice(&length.to_le_bytes());
        Some(())
    }

    fn parse_embedded(&mut self) -> Option<()> {
        let (head, embeddings_left) = (self.out.len(), self.embeddings_left.checked_sub(1)?);
        self.parse_string()?;
        let text = self.out.split_off(head + HEAD_BYTES);
        self.out.truncate(head);
        Parser { rest: &text, out: self.out, embeddings_left }.parse_all()
    }

    fn parse_string(&mut self) -> Option<()> {
        self.peek().filter(|first| *first == STRING)?;
        let (mut end, mut has_escapes) = (1, false);
        loop {
            match *self.rest.get(end)? {
                STRING => break,
                b'\\' => (end, has_escapes) = (end + 2, true),
                ..b' ' => return None,
                _ => end += 1,
            }
        }
        let quoted = self.rest.split_off(..=end)?;
        match has_escapes {
            true => self.push(STRING, serde_json::from_slice::<String>(quoted).ok()?.as_bytes()),
            false => self.push(STRING, quoted.get(1..end)?),
        }
    }

    fn push(&mut self, kind: u8, content: &[u8]) -> Option<()> {
        self.out.push(kind);
        self.out.extend_from_slice(&u32::try_from(content.len()).ok()?.to_le_bytes());
        self.out.extend_from_slice(content);
        Some(())
    }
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

    #[test]
    fn embedded_json_replaces_its_object_up_to_a_limit() {
        let embed = |text: &String| Some(serde_json::json!({EMBEDDED: text}).to_string());
        let texts = std::iter::successors(Some("[1]".to_owned()), embed).take(EMBEDDINGS_MAX + 2);
        let mut parsed: Vec<_> = texts.map(|it| Some(Document::parse(it.as_bytes())?.0)).collect();
        assert_eq!(parsed.pop(), Some(None));
        assert!(parsed.iter().all(|it| it.is_some() && *it == parsed[0]));
    }
}
