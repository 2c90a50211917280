//! Converts JSON to a [`Document`].
//!
//! Nodes of earlier releases evaluate the same log entries with `serde_json::Value`, so the parser must accept the same texts
//! and give them the same meaning. It does not recurse, because [embedded](EMBEDDED) texts can nest without a limit.

use super::document::{ARRAY, Document, HEAD_BYTES, NUMBER, OBJECT, STRING, WORD, parse_number};

/// Maximum number of nested arrays and objects in one text, as in `serde_json`.
const DEPTH_MAX: u8 = 127;

/// `serde_json` replaces an object that starts with this member by the JSON inside the member's string.
pub(super) const EMBEDDED: &str = "$serde_json::private::RawValue";

/// Follows a decoded embedded text. Valid JSON never contains this byte.
const EMBEDDED_END: u8 = 0;

impl Document {
    /// Returns `None` if the bytes are not JSON.
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        str::from_utf8(bytes).ok()?;
        let out = Vec::with_capacity(3 * bytes.len() + HEAD_BYTES);
        Parser { text: bytes.to_vec(), position: 0, out }.parse_all().map(Self)
    }
}

/// Returns about how many bytes the parser may decode for the embedded texts of a value.
pub(crate) fn embedded_bytes_max(bytes: &[u8]) -> usize {
    let text = str::from_utf8(bytes).unwrap_or_default();
    let is_name = |rest: &str| {
        let name = rest.split('"').nth(1).filter(|name| name.len() >= EMBEDDED.len());
        name.and_then(|name| Document::parse(format!("\"{name}\"").as_bytes()))
            .is_some_and(|parsed| parsed.0[HEAD_BYTES..] == *EMBEDDED.as_bytes())
    };
    // `contains` is much faster than `match_indices`.
    let starts = ["\"$", "\"\\u0024"].into_iter().filter(|start| text.contains(start));
    let has_name = starts.flat_map(|it| text.match_indices(it)).any(|(at, _)| is_name(&text[at..]));
    // Each level escapes the quotes of all inner levels again, so n levels need about 10 n² bytes.
    if has_name { text.len() * (text.len() / 10).isqrt() } else { 0 }
}

/// An array, an object or an embedded text that has not ended yet.
#[derive(Clone, Copy)]
struct Open {
    end: u8,
    /// Position of its content in the output.
    start: usize,
    depth_left: u8,
}

/// Each method returns `None` for invalid JSON.
struct Parser {
    text: Vec<u8>,
    position: usize,
    out: Vec<u8>,
}

impl Parser {
    fn parse_all(mut self) -> Option<Vec<u8>> {
        let mut stack = Vec::new();
        self.begin_value(&mut stack, DEPTH_MAX)?;
        while let Some(open) = stack.last_mut() {
            let is_empty = self.out.len() == open.start;
            match open.end {
                EMBEDDED_END => self.skip(EMBEDDED_END).and_then(|()| self.skip(b'}'))?,
                end if self.skip(end).is_some() => self.end_part(open.start)?,
                end => {
                    if !is_empty {
                        self.skip(b',')?;
                    }
                    if end == b'}' {
                        let name = self.parse_string()?;
                        self.skip(b':')?;
                        if is_empty && self.out[name..] == *EMBEDDED.as_bytes() {
                            self.begin_embedded(open)?;
                        }
                    }
                    let depth_left = open.depth_left;
                    self.begin_value(&mut stack, depth_left)?;
                    continue;
                }
            }
            stack.pop();
        }
        self.peek().is_none().then_some(self.out)
    }

    /// Skips white space, and returns the next byte.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.get(self.position)? {
                b' ' | b'\t' | b'\n' | b'\r' => self.position += 1,
                byte => return Some(byte),
            }
        }
    }

    /// Skips a byte if it is the next one.
    #[inline]
    fn skip(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.position += 1)
    }

    #[inline]
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let bytes = *self.text.get(self.position..)?.first_chunk()?;
        self.position += N;
        Some(bytes)
    }

    /// Opens an array or an object, or parses any other value completely.
    fn begin_value(&mut self, stack: &mut Vec<Open>, depth_left: u8) -> Option<()> {
        let first = self.peek()?;
        let rest = &self.text[self.position..];
        let (kind, length) = match first {
            ARRAY | OBJECT => {
                let end = if first == ARRAY { b']' } else { b'}' };
                let start = self.begin_part(first);
                stack.push(Open { end, start, depth_left: depth_left.checked_sub(1)? });
                return self.skip(first);
            }
            STRING => return self.parse_string().map(drop),
            _ if rest.starts_with(b"true") || rest.starts_with(b"null") => (WORD, 4),
            _ if rest.starts_with(b"false") => (WORD, 5),
            _ => (NUMBER, measure_number(rest)?),
        };
        let start = self.begin_part(kind);
        self.out.extend_from_slice(&self.text[self.position..][..length]);
        self.position += length;
        self.end_part(start)
    }

    /// Drops the open object, and overwrites the next string with its decoded text, which is never longer.
    fn begin_embedded(&mut self, open: &mut Open) -> Option<()> {
        let start = self.parse_string()?;
        self.out.push(EMBEDDED_END);
        let decoded = &self.out[start..];
        self.position -= decoded.len();
        self.text[self.position..][..decoded.len()].copy_from_slice(decoded);
        self.out.truncate(open.start - HEAD_BYTES);
        (open.end, open.depth_left) = (EMBEDDED_END, DEPTH_MAX);
        Some(())
    }

    /// Returns the position of the decoded text in the output.
    fn parse_string(&mut self) -> Option<usize> {
        self.skip(STRING)?;
        let start = self.begin_part(STRING);
        loop {
            let rest = &self.text[self.position..];
            let length = rest.iter().position(|byte| matches!(*byte, STRING | b'\\' | ..b' '))?;
            self.out.extend_from_slice(&rest[..length]);
            self.position += length;
            let escaped = match self.take()? {
                [STRING] => return self.end_part(start).map(|()| start),
                [b'\\'] => self.parse_escape()?,
                _ => return None,
            };
            self.out.extend_from_slice(escaped.encode_utf8(&mut [0; 4]).as_bytes());
        }
    }

    fn parse_escape(&mut self) -> Option<char> {
        Some(match self.take()? {
            [byte @ (b'"' | b'\\' | b'/')] => char::from(byte),
            [b'b'] => '\x08',
            [b'f'] => '\x0c',
            [b'n'] => '\n',
            [b'r'] => '\r',
            [b't'] => '\t',
            [b'u'] => {
                let first = self.parse_code_unit()?;
                // The decoder asks for a second unit only after the first half of a surrogate pair.
                let second = || (self.take()? == *b"\\u").then(|| self.parse_code_unit())?;
                let units = std::iter::once(first).chain(std::iter::from_fn(second));
                char::decode_utf16(units).next()?.ok()?
            }
            _ => return None,
        })
    }

    fn parse_code_unit(&mut self) -> Option<u16> {
        let add = |unit: u32, digit: u8| Some(16 * unit + char::from(digit).to_digit(16)?);
        self.take::<4>()?.into_iter().try_fold(0, add)?.try_into().ok()
    }

    /// Returns the position of the content in the output.
    #[inline]
    fn begin_part(&mut self, kind: u8) -> usize {
        self.out.extend_from_slice(&[kind; HEAD_BYTES]);
        self.out.len()
    }

    #[inline]
    fn end_part(&mut self, start: usize) -> Option<()> {
        let length = u32::try_from(self.out.len() - start).ok()?;
        *self.out[..start].last_chunk_mut()? = length.to_le_bytes();
        Some(())
    }
}

/// Returns the length of the number at the start of a text.
fn measure_number(text: &[u8]) -> Option<usize> {
    let skip_digits = |start: usize| {
        let count = text[start..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        (count > 0).then_some(start + count)
    };
    let mut end = usize::from(text.starts_with(b"-"));
    end = if text.get(end) == Some(&b'0') { end + 1 } else { skip_digits(end)? };
    if text.get(end) == Some(&b'.') {
        end = skip_digits(end + 1)?;
    }
    let mut exponent = end;
    if let Some(b'e' | b'E') = text.get(end) {
        exponent += 1 + usize::from(matches!(text.get(end + 1), Some(b'+' | b'-')));
        end = skip_digits(exponent)?;
    }
    // Such a number is below 1e300. The library decides whether another one is out of range.
    let is_small = end <= 200 && end - exponent <= 2;
    (is_small || parse_number(&text[..end]).is_some()).then_some(end)
}
