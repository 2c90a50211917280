//! A value inside of JSON: the fields that a response has for it, and the fields of a put.
//!
//! The field `value` is convenient, but ambiguous: text looks like a JSON string, and a JSON parser forgets white space
//! and digits. With `json` and `text`, every client can recover the stored bytes, and write them again.

mod canonical;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_model::{Error, ErrorCode, Value};
use serde::ser::{SerializeMap, Serializer};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

pub(super) const BATCH_HINT: &str =
    r#"an operation is {"put":{"key":"a","value":1}} or {"delete":{"key":"b"}}"#;

/// Bytes as JSON: a string, or `{"base64": …}` if they are not text.
#[derive(Debug)]
pub(crate) struct BytesBody<'a>(pub(crate) &'a [u8]);

impl Serialize for BytesBody<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Ok(text) = std::str::from_utf8(self.0) {
            return serializer.serialize_str(text);
        }
        let mut map = serializer.serialize_map(Some(1))?;
        map.serialize_entry("base64", &STANDARD.encode(self.0))?;
        map.end()
    }
}

/// The fields of a value in a response.
#[derive(Debug, Serialize)]
pub(crate) struct ValueFields<'a> {
    value: ValueBody<'a>,
    /// Whether the value is stored as JSON.
    json: bool,
    /// The stored JSON, unless a client gets the same bytes by writing `value` as compact JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<&'a str>,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum ValueBody<'a> {
    Json(&'a RawValue),
    Bytes(BytesBody<'a>),
}

impl<'a> From<&'a Value> for ValueFields<'a> {
    fn from(value: &'a Value) -> Self {
        // Checks the JSON again, so that one damaged value does not make the whole response invalid.
        if value.json
            && let Ok(text) = std::str::from_utf8(&value.bytes)
            && let Ok(json) = serde_json::from_str(text)
        {
            let text = (!canonical::is_canonical(text)).then_some(text);
            return Self { value: ValueBody::Json(json), json: true, text };
        }
        Self { value: ValueBody::Bytes(BytesBody(&value.bytes)), json: false, text: None }
    }
}

/// Returns the value of a put in a batch or a transaction. Exactly one of `value`, `text` and `base64` must be set.
/// `is_json` is the field `json`. Without it, only `value` is stored as JSON.
pub(crate) fn of_put(
    value: Option<&RawValue>,
    text: Option<&str>,
    base64: Option<&str>,
    is_json: Option<bool>,
) -> Result<Value, Error> {
    let bytes = match (value, text, base64) {
        (Some(value), None, None) if is_json == Some(false) => bytes_in(value)?,
        (Some(value), None, None) => return Ok(Value::json(value.get().to_owned())),
        (None, Some(text), None) => text.into(),
        (None, None, Some(base64)) => decode(base64)?,
        _ => {
            let detail = "a put must have exactly one of `value`, `text` and `base64`";
            return Err(Error::new(ErrorCode::BadRequest, detail).hint(BATCH_HINT));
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
fn bytes_in(value: &RawValue) -> Result<Vec<u8>, Error> {
    #[derive(Deserialize)]
    #[serde(untagged, deny_unknown_fields)]
    enum Shown {
        Text(String),
        Bytes { base64: String },
    }
    match serde_json::from_str(value.get()) {
        Ok(Shown::Text(text)) => Ok(text.into()),
        Ok(Shown::Bytes { base64 }) => decode(&base64),
        Err(_) => {
            let detail = r#"`json` is false, so `value` must be a string or {"base64":…}"#;
            Err(Error::new(ErrorCode::BadRequest, detail)
                .hint("omit `json` to store the value as JSON"))
        }
    }
}

fn decode(base64: &str) -> Result<Vec<u8>, Error> {
    STANDARD.decode(base64).map_err(|error| {
        Error::new(ErrorCode::BadRequest, format!("`base64` is invalid: {error}"))
            .hint("encode the value as standard Base64 with padding")
    })
}
