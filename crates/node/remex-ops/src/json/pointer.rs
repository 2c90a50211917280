//! [`Pointer`]: the path of a part of a JSON value.

use std::fmt;

use remex_model::{Error, ErrorCode, ExtendedError, Reason, Value};

use super::scan::{children, split_head, split_space};
use super::value::{Kind, unquote};
use super::{DEPTH_MAX, Json};
use crate::compute::compute;

/// A longer value is searched on a thread for blocking work.
const INLINE_BYTES_MAX: usize = 16 * 1024;

/// Maximum length of a text that an error repeats, in characters.
const SHOWN_CHARS_MAX: usize = 120;

/// A JSON Pointer (RFC 6901), such as `/servers/0/port`. The default selects the whole value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pointer {
    /// The names and indexes, without escapes.
    pub(super) tokens: Vec<String>,
}

impl Pointer {
    /// Parses a pointer.
    ///
    /// # Errors
    /// [`ErrorCode::BadRequest`] if the text is not a pointer, or has more than [`DEPTH_MAX`] levels.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let problem = if !text.is_empty() && !text.starts_with('/') {
            "does not start with `/`".to_owned()
        } else if !text.split('~').skip(1).all(|rest| rest.starts_with(['0', '1'])) {
            "has a `~` without 0 or 1 after it".to_owned()
        } else if text.matches('/').count() > DEPTH_MAX {
            format!("has more than {DEPTH_MAX} levels")
        } else {
            return Ok(Self { tokens: text.split('/').skip(1).map(Self::unescape).collect() });
        };
        Err(Error::new(ErrorCode::BadRequest, format!("the path `{}` {problem}", shorten(text)))
            .hint("write a path such as /servers/0/port; in a name, write ~1 for / and ~0 for ~"))
    }

    /// Reverses [`Pointer::escape`].
    pub fn unescape(token: &str) -> String {
        token.replace("~1", "/").replace("~0", "~")
    }

    /// Returns a name as a token of a pointer: `a/b` becomes `a~1b`.
    pub fn escape(name: &str) -> String {
        name.replace('~', "~0").replace('/', "~1")
    }

    /// Returns the selected part of a value, whether or not the value is marked as JSON.
    ///
    /// # Errors
    /// [`Reason::PathNotFound`] if the part does not exist, or if the value is not JSON.
    pub async fn select(&self, value: Value) -> Result<Value, ExtendedError> {
        if self.tokens.is_empty() {
            return Ok(value);
        }
        if value.bytes.len() <= INLINE_BYTES_MAX {
            return self.select_now(&value.bytes);
        }
        let pointer = self.clone();
        compute(move || pointer.select_now(&value.bytes)).await?
    }

    fn select_now(&self, bytes: &[u8]) -> Result<Value, ExtendedError> {
        let not_found = |detail| Reason::PathNotFound.error(detail).hint(READ_HINT);
        let mut part = Json::parse(bytes).map_err(|why| not_found(format!("the value {why}")))?;
        for (depth, token) in self.tokens.iter().enumerate() {
            let mut children = children(part.0);
            let child = match part.is_object() {
                true => children.filter(|it| unquote(split_head(it.head).1) == **token).last(),
                false => index(token).and_then(|index| children.nth(index)),
            };
            let missing = || not_found(self.explain_missing(depth, part.kind()));
            part = Json(child.ok_or_else(missing)?.value);
        }
        // The last line of a part has the indentation of its first line.
        let indent = part.0.rsplit_once('\n').map_or("", |(_, last)| split_space(last).0);
        Ok(Value::json(part.0.replace(&format!("\n{indent}"), "\n")))
    }

    /// Describes that the token at `depth` selects nothing. `parent` is the type of its parent.
    pub(super) fn explain_missing(&self, depth: usize, parent: Kind) -> String {
        let start = |length| Self { tokens: self.tokens.iter().take(length).cloned().collect() };
        let missing = format!("{} does not exist", start(depth + 1).describe());
        match parent {
            Kind::Object => missing,
            Kind::Array => format!("{missing}: the array has no such index"),
            scalar => format!("{missing}: {} is {scalar}", start(depth).describe()),
        }
    }

    /// Returns the name of the selected part for a message.
    pub(super) fn describe(&self) -> String {
        match self.tokens.is_empty() {
            true => "the value".to_owned(),
            false => format!("`{}`", shorten(&self.to_string())),
        }
    }
}

impl fmt::Display for Pointer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.tokens.iter().try_for_each(|token| write!(formatter, "/{}", Self::escape(token)))
    }
}

pub(super) const READ_HINT: &str = "read the whole value to see what it contains";

/// Parses a token as the index of an array, which has no sign and no leading zero.
pub(super) fn index(token: &str) -> Option<usize> {
    token.parse().ok().filter(|_| token == "0" || !token.starts_with(['0', '+']))
}

/// Returns the start of a text for a message.
pub(super) fn shorten(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
