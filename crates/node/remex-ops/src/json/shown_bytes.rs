//! [`ShownBytes`]: a key or a value inside of JSON.

use serde::Deserialize;
use serde_json::value::RawValue;

/// Bytes as a response shows them.
#[derive(Debug, PartialEq, Eq)]
pub enum ShownBytes {
    /// A string.
    Text(String),
    /// The string in `{"base64":…}`.
    Base64(String),
}

impl ShownBytes {
    /// Stops at the first token that does not fit. An untagged enum of `serde` would first build a tree of any JSON.
    pub fn parse(json: &RawValue) -> Option<Self> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Encoded {
            base64: String,
        }
        if json.get().starts_with('{') {
            let Encoded { base64 } = serde_json::from_str(json.get()).ok()?;
            return Some(Self::Base64(base64));
        }
        serde_json::from_str(json.get()).ok().map(Self::Text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_string_and_an_object_with_base64_are_bytes() {
        let parse = |text| ShownBytes::parse(serde_json::from_str(text).unwrap());
        assert_eq!(parse(r#""a""#), Some(ShownBytes::Text("a".into())));
        assert_eq!(parse(r#" { "base64": "YQ==" }"#), Some(ShownBytes::Base64("YQ==".into())));
        for text in ["1", "{}", r#"["YQ=="]"#, r#"{"base64":[]}"#, r#"{"base64":"","a":0}"#] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
