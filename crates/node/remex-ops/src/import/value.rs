//! The fields that give a value inside of JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_model::{Error, ErrorCode, Value};
use serde_json::value::RawValue;

use crate::json::{Json, ShownBytes};

/// [`is_same_json`] does not compare longer values, which bounds its time and memory.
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
    match (Json::parse(value.get().as_bytes()), Json::parse(text.as_bytes())) {
        (Ok(value), Ok(text)) => value.is_equal_by(text, may_be_rounded),
        _ => true,
    }
}

/// A number outside the range of `f64` can become any other, depending on the tool.
fn may_be_rounded(one: &str, other: &str) -> bool {
    let parse = |text| serde_json::from_str::<f64>(text).ok();
    let Some((one, other)) = parse(one).zip(parse(other)) else { return true };
    (one - other).abs() <= one.abs() * 1e-15
}
