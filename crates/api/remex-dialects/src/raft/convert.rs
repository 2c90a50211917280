//! Converts between JSON bodies and the types of `remex-model`.

use remex_model::{Error, Key, Value, Write};
use serde_json::json;

use crate::api;

/// Reads the write in the body of `POST /v1/data`.
pub(crate) fn put(body: &[u8]) -> Result<Vec<Write>, Error> {
    api::put(body, ["k", "v"], r#"{"k":"a","v":"1"}"#)
}

/// Returns the body of `GET /v1/data/{key}`.
pub(crate) fn pair(key: &Key, value: &Value) -> String {
    let key = String::from_utf8_lossy(key.as_bytes());
    json!({ "k": key, "v": api::value_text(value) }).to_string()
}

#[cfg(test)]
mod tests {
    use remex_model::ErrorCode;

    use super::*;

    fn write(key: &str, value: &str) -> Write {
        Write::Put { key: key.into(), value: Value::from(value), lease: 0 }
    }

    #[test]
    fn u1_member_names_match_in_any_case_and_the_last_one_counts() {
        for body in [
            r#"{"k":"a","v":"1"}"#,
            r#" {"V":"1","K":"a"} "#,
            r#"{"k":"x","v":"0","K":"a","other":[1],"v":"1"}"#,
            r#"{"\u006b":"a","v":"\u0031"}"#,
        ] {
            assert_eq!(put(body.as_bytes()).unwrap(), [write("a", "1")], "{body}");
        }
        assert_eq!(put(br#"{"k":"a","v":"{\"x\":1}"}"#).unwrap(), [write("a", "{\"x\":1}")]);
    }

    #[test]
    fn u1_put_rejects_a_body_without_two_texts() {
        for body in [
            "",
            "a",
            "{",
            "[]",
            "{}",
            r#"{"k":"a"}"#,
            r#"{"v":"1"}"#,
            r#"{"k":"a","v":1}"#,
            r#"{"k":"a","v":null}"#,
            r#"{"k":"a","v":"1"} x"#,
        ] {
            let error = put(body.as_bytes()).unwrap_err();
            assert_eq!(error.code, ErrorCode::InvalidJson, "{body}");
        }
        let error = put(b"{\"k\":\"a\\u0000\",\"v\":\"1\"}").unwrap_err();
        assert_eq!(error.code, ErrorCode::InvalidKey);
    }

    #[test]
    fn u2_key_is_the_rest_of_the_path() {
        for (encoded, expected) in [("a", "a"), ("a%2Fb/c+d%20", "a/b/c+d "), ("/a//", "/a//")] {
            assert_eq!(api::key_in_path(encoded).unwrap(), Key::from(expected));
        }
        for encoded in ["", "%", "%00", "%ff"] {
            assert!(api::key_in_path(encoded).is_err(), "{encoded}");
        }
    }

    #[test]
    fn u2_every_value_is_returned_as_text() {
        for (value, expected) in [
            (Value::raw("1"), r#"{"k":"k\"","v":"1"}"#),
            (Value::json("\"a\\u00e4\""), r#"{"k":"k\"","v":"aä"}"#),
            (Value::json("{ \"a\": 1.0 }"), r#"{"k":"k\"","v":"{\"a\":1.0}"}"#),
            (Value::raw(vec![0xff]), r#"{"k":"k\"","v":"/w=="}"#),
        ] {
            assert_eq!(pair(&Key::from("k\""), &value), expected);
        }
    }
}
