//! The fields that give a value inside of JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_model::{Error, ErrorCode, Value};
use serde_json::value::RawValue;

use crate::json::{ShownBytes, TreeBudget};

/// [`is_same_json`] does not parse longer values, because their trees need much memory.
const COMPARED_BYTES_MAX: usize = 256 * 1024;

/// Returns the value of a put in a batch, a transaction or an import. Exactly one of `value`, `text` and `base64` must be set.
/// `is_json` is the field `json`. Without it, only `value` is stored as JSON.
///
/// # Errors
/// Fails if a field is invalid. `hint` is the advice for a wrong number of fields.
pub fn value_of_fields(
    value: Option<&RawValue>,
    text: Option<&str>,
    base64: Option<&str>,
    is_json: Option<bool>,
    hint: &str,
) -> Result<Value, Error> {
    let bytes = match (value, text, base64) {
        (Some(value), None, None) if is_json == Some(false) => bytes_in(value)?,
        (Some(value), None, None) => return Ok(Value::json(value.get().to_owned())),
        (None, Some(text), None) => text.into(),
        (None, None, Some(base64)) => decode(base64)?,
        _ => {
            let detail = "a put must have exactly one of `value`, `text` and `base64`";
            return Err(Error::new(ErrorCode::BadRequest, detail).hint(hint));
        }
    };
    if is_json != Some(true) {
        return Ok(Value::raw(bytes));
    }
    if let Err(error) = serde_json::from_slice::<&RawValue>(&bytes) {
        let detail = format!("`json` is true, but the value is not JSON: {error}");
        return Err(Error::new(ErrorCode::InvalidJson, detail)
            .hint("correct the JSON, or omit `json` to store the value as text"));
    }
    Ok(Value::json(bytes))
}

/// Returns the bytes that a response shows as this `value`, if they are not JSON.
pub(super) fn bytes_in(value: &RawValue) -> Result<Vec<u8>, Error> {
    match ShownBytes::parse(value) {
        Some(ShownBytes::Text(text)) => Ok(text.into()),
        Some(ShownBytes::Base64(base64)) => decode(&base64),
        None => {
            let detail = r#"`json` is false, so `value` must be a string or {"base64":…}"#;
            Err(Error::new(ErrorCode::BadRequest, detail)
                .hint("omit `json` to store the value as JSON"))
        }
    }
}

pub(super) fn decode(base64: &str) -> Result<Vec<u8>, Error> {
    STANDARD.decode(base64).map_err(|error| {
        Error::new(ErrorCode::BadRequest, format!("`base64` is invalid: {error}"))
            .hint("encode the value as standard Base64 with padding")
    })
}

/// Returns a value that is stored as JSON if it is JSON.
pub(super) fn by_content(bytes: impl Into<bytes::Bytes>) -> Value {
    let bytes = bytes.into();
    Value { json: serde_json::from_slice::<&RawValue>(&bytes).is_ok(), bytes }
}

/// Returns `false` if a user has edited only one of the fields `value` and `text`. A JSON tool may have reordered `value`,
/// and rounded its numbers.
pub(super) fn is_same_json(value: &RawValue, text: &str) -> bool {
    if value.get() == text.trim_ascii() || value.get().len().max(text.len()) > COMPARED_BYTES_MAX {
        return true;
    }
    let parse = |text: &str| TreeBudget::default().parse_json(text.as_bytes());
    match (parse(value.get()), parse(text)) {
        (Ok(value), Ok(text)) => is_similar(&value, &text),
        _ => true,
    }
}

fn is_similar(a: &serde_json::Value, b: &serde_json::Value) -> bool {
    use serde_json::Value::{Array, Number, Object};
    match (a, b) {
        (Number(a), Number(b)) => {
            a.as_f64().zip(b.as_f64()).is_none_or(|(a, b)| (a - b).abs() <= a.abs() * 1e-15)
        }
        (Array(a), Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_similar(a, b))
        }
        (Object(a), Object(b)) => {
            a.len() == b.len()
                && a.iter().all(|(name, a)| b.get(name).is_some_and(|b| is_similar(a, b)))
        }
        _ => a == b,
    }
}
