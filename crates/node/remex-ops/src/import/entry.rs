//! [`Entry`]: one key of an import, and its form as a line of JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use remex_input::text;
use remex_model::{Error, ErrorCode, Key, Value};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::value::{bytes_in, is_same_json, value_of_fields};

const LINE_HINT: &str =
    r#"a line looks like {"key":"app/a","value":1} or {"key":"app/b","text":"blue"}"#;

/// One key of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub(crate) key: Key,
    pub(crate) content: Content,
    /// The position in the input, counted from 1. 0 if the key alone names the entry.
    pub(crate) number: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// `lease` is 0 without a lease, and `ttl_ms` is 0 if it is unknown.
    Value {
        value: Value,
        lease: u64,
        ttl_ms: u64,
    },
    /// The bytes of a file. The stored value decides what they mean.
    File(Bytes),
    Delete,
}

/// The place of a line in an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// A person or another program has written the line.
    None,
    More,
    Last {
        count: u64,
    },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `key` and `value`")]
struct Line<'a> {
    #[serde(borrow)]
    key: &'a RawValue,
    #[serde(borrow, default, deserialize_with = "present")]
    value: Option<&'a RawValue>,
    text: Option<String>,
    base64: Option<String>,
    json: Option<bool>,
    #[serde(default)]
    file: bool,
    #[serde(default)]
    delete: bool,
    lease: Option<String>,
    ttl_ms: Option<u64>,
    #[serde(default)]
    more: bool,
    count: Option<u64>,
    #[serde(rename = "revision")]
    _revision: Option<IgnoredAny>,
    #[serde(rename = "create_revision")]
    _create_revision: Option<IgnoredAny>,
    #[serde(rename = "version")]
    _version: Option<IgnoredAny>,
    #[serde(rename = "time")]
    _time: Option<IgnoredAny>,
}

/// Distinguishes the value `null` from a missing value.
fn present<'de, D: Deserializer<'de>>(input: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(input).map(Some)
}

impl Content {
    pub(crate) fn without_lease(value: Value) -> Self {
        Self::Value { value, lease: 0, ttl_ms: 0 }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Value { value: Value { bytes, .. }, .. } | Self::File(bytes) => bytes,
            Self::Delete => &[],
        }
    }
}

impl Entry {
    pub(crate) fn delete(key: Key) -> Self {
        Self { key, content: Content::Delete, number: 0 }
    }

    pub(crate) fn parse(line: &[u8], number: u64) -> Result<(Self, Mark), Error> {
        // `serde` would also accept a list with the fields in their order.
        if line.trim_ascii_start().starts_with(b"[") {
            return Err(invalid("the line is a list, not an object").hint(LINE_HINT));
        }
        let line: Line<'_> = serde_json::from_slice(line).map_err(|error| explain(line, &error))?;
        let mark = match line.count {
            _ if line.more => Mark::More,
            Some(count) => Mark::Last { count },
            None => Mark::None,
        };
        Ok((Self { key: key_in(line.key)?, content: line.content()?, number }, mark))
    }

    /// Returns the key in a line of an export without values.
    ///
    /// # Errors
    /// Fails if the line has no key.
    pub fn parse_key(line: &[u8]) -> Result<Key, Error> {
        #[derive(Deserialize)]
        struct Listed<'a> {
            #[serde(borrow)]
            key: &'a RawValue,
        }
        let listed: Listed<'_> = serde_json::from_slice(line).map_err(|it| explain(line, &it))?;
        key_in(listed.key)
    }

    /// Appends the entry as a line.
    pub fn encode(&self, out: &mut String) {
        let key = match self.key.as_text() {
            Some(text) => serde_json::Value::from(text).to_string(),
            None => format!(r#"{{"base64":"{}"}}"#, STANDARD.encode(self.key.as_bytes())),
        };
        let fields = match &self.content {
            Content::Delete => {
                return out.push_str(&format!("{{\"key\":{key},\"delete\":true}}\n"));
            }
            Content::File(_) => r#""file":true"#.to_owned(),
            Content::Value { value, lease: 0, .. } => format!(r#""json":{}"#, value.json),
            Content::Value { value, lease, ttl_ms } => {
                format!(r#""json":{},"lease":"{lease:x}","ttl_ms":{ttl_ms}"#, value.json)
            }
        };
        out.push_str(&format!(r#"{{"key":{key},{fields},"base64":""#));
        STANDARD.encode_string(self.content.bytes(), out);
        out.push_str("\"}\n");
    }

    /// Returns an upper bound for the length of the line.
    pub(crate) fn encoded_bytes_max(&self) -> usize {
        6 * self.key.as_bytes().len() + self.content.bytes().len() * 4 / 3 + 128
    }

    /// Returns the bytes that count for the limit of a request.
    pub(crate) fn data_bytes(&self) -> usize {
        self.key.as_bytes().len() + self.content.bytes().len()
    }
}

impl Line<'_> {
    fn content(&self) -> Result<Content, Error> {
        let (text, base64) = (self.text.as_deref(), self.base64.as_deref());
        let value = match (self.value, text, base64) {
            (None, None, None) if self.delete => return Ok(Content::Delete),
            _ if self.delete => return Err(invalid("a delete cannot have a value").hint(LINE_HINT)),
            (None, None, None) => return Err(invalid("the line has no value").hint(LINE_HINT)),
            (Some(value), Some(text), None) if self.json == Some(true) => {
                if !is_same_json(value, text) {
                    return Err(invalid("`value` and `text` have different contents")
                        .hint("after you change one of these fields, remove the other"));
                }
                value_of_fields(None, Some(text), None, self.json, LINE_HINT)?
            }
            (value, ..) => value_of_fields(value, text, base64, self.json, LINE_HINT)?,
        };
        if self.file {
            return Ok(Content::File(value.bytes));
        }
        let ttl_ms = self.ttl_ms.unwrap_or_default();
        let lease = match &self.lease {
            None if ttl_ms == 0 => 0,
            None => return Err(invalid("`ttl_ms` needs a `lease`").hint("add the id of a lease")),
            Some(id) => {
                let lease = i64::from_str_radix(id, 16).ok().and_then(|id| id.try_into().ok());
                lease.ok_or_else(|| {
                    invalid("`lease` is not the id of a lease").hint(
                        "an id has up to 16 hexadecimal digits, and is at most 7fffffffffffffff",
                    )
                })?
            }
        };
        Ok(Content::Value { value, lease, ttl_ms })
    }
}

fn key_in(key: &RawValue) -> Result<Key, Error> {
    let not_bytes = |_| invalid(r#"`key` must be a string or {"base64":…}"#).hint(LINE_HINT);
    bytes_in(key).map(Key::new).map_err(not_bytes)
}

fn explain(line: &[u8], error: &serde_json::Error) -> Error {
    if line.starts_with(br#"{"error":"#) {
        let detail =
            format!("the export has failed here: {}", String::from_utf8_lossy(line).trim_end());
        return invalid(detail).hint("export again");
    }
    let line = match text::decode(line) {
        Ok(line) => line,
        Err(cause) => {
            return Error::new(ErrorCode::InvalidJson, "the line is not UTF-8")
                .hint(cause.of("").remedy());
        }
    };
    let reason = without_position(error);
    if error.is_data() {
        // The list of all fields would hide the usual ones.
        let reason = reason.split_once(", expected one of").map_or(&*reason, |(start, _)| start);
        return invalid(reason).hint(LINE_HINT);
    }
    if error.is_eof() {
        return Error::new(ErrorCode::InvalidJson, "the line ends in the middle of its JSON").hint(
            "if the file was cut short, export again; to put each object on one line, use jq -c",
        );
    }
    let cause = text::explain_syntax(line.trim_end_matches(['\r', '\n']), 1);
    let detail = format!("invalid JSON in column {}: {reason}{cause}", error.column());
    Error::new(ErrorCode::InvalidJson, detail).hint(LINE_HINT)
}

/// Returns the message of an error without its line and column.
pub(crate) fn without_position(error: &serde_json::Error) -> String {
    let message = error.to_string();
    message.rsplit_once(" at line ").map_or(&*message, |(reason, _)| reason).to_owned()
}

pub(crate) fn invalid(detail: impl Into<String>) -> Error {
    Error::new(ErrorCode::BadRequest, detail)
}

/// Puts the place of an error before its message.
pub(crate) fn located(mut error: Error, place: impl std::fmt::Display) -> Error {
    error.detail = format!("{place}: {}", error.detail);
    error
}

/// Returns a key for a message.
pub(crate) fn quoted(key: &Key) -> String {
    const CHARS_MAX: usize = 120;
    let text =
        key.as_text().map_or_else(|| key.as_bytes().escape_ascii().to_string(), str::to_owned);
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("`{}…`", &text[..end]),
        None => format!("`{text}`"),
    }
}
