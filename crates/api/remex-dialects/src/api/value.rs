//! Converts values to text, for the APIs of stores whose values are strings.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use remex_model::Value;

/// Returns a value without JSON syntax: a JSON string as its text, other JSON without the white space
/// between its parts, and anything else unchanged.
pub(crate) fn value_bytes(value: &Value) -> Bytes {
    if !value.json {
        return value.bytes.clone();
    }
    match serde_json::from_slice::<Cow<'_, str>>(&value.bytes) {
        Ok(text) => Bytes::from(text.into_owned()),
        Err(_other_json) => compact(&value.bytes),
    }
}

/// Returns [`value_bytes`] as text. Bytes that are not UTF-8 become Base64.
pub(crate) fn value_text(value: &Value) -> String {
    String::from_utf8(value_bytes(value).into())
        .unwrap_or_else(|error| STANDARD.encode(error.as_bytes()))
}

/// Removes the white space outside of strings. Digits, escapes and order stay as they are.
fn compact(json: &[u8]) -> Bytes {
    let (mut in_string, mut is_escaped) = (false, false);
    let is_kept = |byte: &u8| {
        if in_string {
            in_string = is_escaped || *byte != b'"';
            is_escaped = !is_escaped && *byte == b'\\';
            return true;
        }
        in_string = *byte == b'"';
        !byte.is_ascii_whitespace()
    };
    json.iter().copied().filter(is_kept).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_string_loses_its_quotes_and_other_json_its_white_space() {
        for (json, text) in [
            (r#" "a\u00e4 \"b" "#, "aä \"b"),
            ("{ \"a b\" : [ 1.50, 1e400 ] }", "{\"a b\":[1.50,1e400]}"),
            (r#"{"a\\" : "b \" c"}"#, r#"{"a\\":"b \" c"}"#),
            ("12345678901234567890123", "12345678901234567890123"),
            (" null\n", "null"),
        ] {
            assert_eq!(value_bytes(&Value::json(json)), text, "{json}");
        }
    }

    #[test]
    fn values_that_are_not_json_stay_unchanged() {
        for text in ["", "23", "\"quoted\"", "{ \"a\": 1 }", " x "] {
            assert_eq!(value_bytes(&Value::raw(text)), text);
            assert_eq!(value_text(&Value::raw(text)), text);
        }
        assert_eq!(value_bytes(&Value::raw(vec![0xff, 0])), vec![0xff, 0]);
        assert_eq!(value_text(&Value::raw(vec![0xff, 0])), "/wA=");
    }
}
