//! Reads query parameters as .NET does: names match in any letter case, `+` is a space, and a percent
//! sign without two hexadecimal digits stays as it is.

use percent_encoding::percent_decode_str;
use remex_model::{Error, ErrorCode};

use crate::api;

/// Returns a parameter, or `None` if it is missing. Ignores other parameters.
pub(crate) fn optional(query: Option<&str>, name: &str) -> Result<Option<String>, Error> {
    let pairs = query.unwrap_or_default().split('&');
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let mut values = pairs.filter(|(text, _)| decode(text).eq_ignore_ascii_case(name.as_bytes()));
    let Some((_, value)) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        let detail = format!("the parameter `{name}` is given twice");
        return Err(Error::new(ErrorCode::BadRequest, detail));
    }
    api::parameter_text(name, decode(value)).map(Some)
}

/// Returns a parameter.
///
/// # Errors
/// Returns an error if the parameter is missing.
pub(crate) fn required(query: Option<&str>, name: &str) -> Result<String, Error> {
    optional(query, name)?.ok_or_else(|| {
        Error::new(ErrorCode::BadRequest, format!("the parameter `{name}` is missing"))
            .hint(format!("add {name}=… to the query"))
    })
}

fn decode(encoded: &str) -> Vec<u8> {
    percent_decode_str(&encoded.replace('+', " ")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn t7_values_are_decoded_as_in_dot_net() {
        for (query, expected) in [
            ("val=a%20b+c%2Bd", "a b c+d"),
            ("KEY=k&Val=%7B'a'%3A1%7D", "{'a':1}"),
            ("val=100%&key=k", "100%"),
            ("val=%zz%2", "%zz%2"),
            ("val=a=b==", "a=b=="),
            ("val=%C3%BC%26%23", "ü&#"),
            ("&val=&", ""),
            ("val", ""),
        ] {
            assert_eq!(required(Some(query), "val").unwrap(), expected, "{query}");
        }
    }

    #[test]
    fn t7_unknown_parameters_are_ignored() {
        for query in ["val=1&_=1734424101", "cache=&Key=k&val=1&x", "%ff=%ff&val=1"] {
            assert_eq!(required(Some(query), "val").unwrap(), "1", "{query}");
        }
        assert_eq!(required(Some("val=a&b"), "val").unwrap(), "a", "an ampersand ends the value");
    }

    #[test]
    fn missing_repeated_and_invalid_parameters_are_errors() {
        for (query, detail) in [
            ("key=k", "`val` is missing"),
            ("val=1&VAL=2", "twice"),
            ("val=a%ff", "UTF-8 from byte 1"),
        ] {
            let error = required(Some(query), "val").unwrap_err();
            assert!(error.detail.contains(detail), "{query}");
        }
        assert_eq!(optional(None, "val").unwrap(), None);
    }
}
