//! A value inside of JSON: the fields that a response has for it, and the fields of a put.
//!
//! The field `value` is convenient, but ambiguous: text looks like a JSON string, and a JSON parser forgets white space
//! and digits. With `json` and `text`, every client can recover the stored bytes, and write them again.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_model::{Error, Value};
use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};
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
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ValueFields<'a> {
    /// JSON as it is, text as a string, other bytes as `{"base64": …}`.
    #[cfg_attr(test, schema(value_type = Value))]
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
            let text = (!remex_ops::export::is_canonical(text)).then_some(text);
            return Self { value: ValueBody::Json(json), json: true, text };
        }
        Self { value: ValueBody::Bytes(BytesBody(&value.bytes)), json: false, text: None }
    }
}

/// Returns the value of a put in a batch or a transaction.
pub(crate) fn of_put(
    value: Option<&RawValue>,
    text: Option<&str>,
    base64: Option<&str>,
    is_json: Option<bool>,
) -> Result<Value, Error> {
    remex_ops::import::value_of_fields(value, text, base64, is_json, BATCH_HINT)
}
