//! The value that a file stands for.
//!
//! A file has no kind, and editors add bytes that a person does not see. So an edited file keeps the form and the kind of the
//! stored value where it can, and a [`Warning`] reports the other cases. A new key gets all bytes of its text.

use std::borrow::Cow;

use bytes::Bytes;
use remex_input::text::{self, Cause};
use remex_model::{Error, ErrorCode, Key, Record, Value};
use serde_json::value::RawValue;

use super::entry::{quoted, without_position};
use super::files::unreadable;
use crate::diff::as_text;

/// Number of keys that a warning names.
const NAMED_KEYS_MAX: usize = 5;

/// An effect of a file that its content does not show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Warning {
    OtherKind { old: &'static str, new: &'static str },
    KeepsAdditions,
    DropsAdditions,
}

impl Warning {
    /// Returns the warnings for a file that gives its key this value.
    pub(super) fn find(file: &[u8], value: &Value, stored: Option<&Record>) -> Vec<Self> {
        let Some(stored) = stored else {
            let is_line = |text: &str| text.ends_with('\n') && !text.trim_end().contains('\n');
            let has_additions = text::marked_encoding(&value.bytes).is_some()
                || as_text(&value.bytes).is_some_and(is_line) && !is_document(value);
            return Vec::from_iter(has_additions.then_some(Self::KeepsAdditions));
        };
        let (old, new) = (kind(&stored.value), kind(value));
        let warnings = [
            (old != new).then_some(Self::OtherKind { old, new }),
            (!value.json && value.bytes != file).then_some(Self::DropsAdditions),
        ];
        warnings.into_iter().flatten().collect()
    }

    pub(super) fn describe(self, keys: &[Key]) -> String {
        let mut names = Vec::from_iter(keys.iter().take(NAMED_KEYS_MAX).map(quoted)).join(", ");
        if keys.len() > NAMED_KEYS_MAX {
            names += &format!(" and {} more", keys.len() - NAMED_KEYS_MAX);
        }
        let effect = match self {
            Self::OtherKind { old, new } => &format!("the value changes from {old} to {new}"),
            Self::KeepsAdditions => {
                "the new value keeps the final line break or the byte-order mark of its file; \
                 printf writes a file without them"
            }
            Self::DropsAdditions => {
                "a final line break, Windows line ends or a byte-order mark of the file is left \
                 out, as in the previous value"
            }
        };
        format!("{names}: {effect}")
    }
}

fn kind(value: &Value) -> &'static str {
    match as_text(&value.bytes) {
        _ if value.json => "JSON",
        Some(_) => "text",
        None => "bytes that are not UTF-8 text",
    }
}

/// Returns whether a value is an object or a list of JSON.
fn is_document(value: &Value) -> bool {
    value.json && matches!(value.bytes.trim_ascii_start(), [b'{' | b'[', ..])
}

/// Returns whether a file has a value, apart from what editors and Git add to a text: a byte-order mark, the line ends of
/// Windows, and a final line break.
pub(super) fn is_saved_form(file: &[u8], value: &[u8]) -> bool {
    if file == value {
        return true;
    }
    let text = match text::marked_encoding(file) {
        Some(_) => text::decode(file).ok(),
        None => str::from_utf8(file).ok().map(Cow::Borrowed),
    };
    text.is_some_and(|text| {
        [&*text, &text.replace("\r\n", "\n")].into_iter().any(|text| {
            let forms = [Some(text), text.strip_suffix('\n'), text.strip_suffix("\r\n")];
            forms.into_iter().flatten().any(|form| form.as_bytes() == value)
        })
    })
}

/// Returns the value with which a file replaces the stored one.
///
/// # Errors
/// Fails for broken JSON in a file whose name ends with `.json`, or that would replace JSON.
pub(super) fn value_of_file(
    key: &Key,
    file: &Bytes,
    stored: Option<&Value>,
) -> Result<Value, Error> {
    let is_named_json = key.as_bytes().to_ascii_lowercase().ends_with(b".json");
    let is_text = as_text(file).is_some()
        || text::marked_encoding(file).is_some() && text::decode(file).is_ok();
    let Some(old) = stored.filter(|old| is_text && as_text(&old.bytes).is_some()) else {
        return parse(is_named_json, file, stored);
    };
    let edited = Bytes::from(text::without_additions(file.to_vec(), &old.bytes));
    let value = parse(is_named_json, &edited, stored)?;
    // A password of digits is no number, and JSON that was stored as text on purpose stays text.
    let becomes_json = is_named_json
        || is_document(&value) && serde_json::from_slice::<&RawValue>(&old.bytes).is_err();
    Ok(if old.json || becomes_json { value } else { Value::raw(edited) })
}

/// Returns the value for the bytes of a file. JSON becomes plain UTF-8, and everything else keeps its bytes.
fn parse(is_named_json: bool, file: &Bytes, stored: Option<&Value>) -> Result<Value, Error> {
    let text = match is_named_json || text::marked_encoding(file).is_some() {
        true => text::decode(file),
        false => str::from_utf8(file).map(Cow::Borrowed).map_err(|_binary| Cause::Binary),
    };
    let text = match text {
        Ok(text) => text,
        Err(cause) if is_named_json => return Err(unreadable(cause.of("the file"))),
        Err(_) => return Ok(Value::raw(file.clone())),
    };
    let Err(error) = serde_json::from_str::<&RawValue>(&text) else {
        return Ok(Value::json(text.into_owned()));
    };
    let hint = match stored.is_some_and(|it| it.json) && Value::begins_like_json(text.as_bytes()) {
        _ if is_named_json => "correct the file, or remove .json from its name to store it as text",
        true => "correct the file, or delete the key first to store the file as text",
        false => return Ok(Value::raw(file.clone())),
    };
    let (line, column, reason) = (error.line(), error.column(), without_position(&error));
    let cause = text::explain_syntax(&text, line);
    let detail = format!("invalid JSON in line {line}, column {column}: {reason}{cause}");
    Err(Error::new(ErrorCode::InvalidJson, detail).hint(hint))
}
