//! Refuses JSON that would need far more memory after decoding than the server has reserved for it.

use remex_model::{Error, ErrorCode, Limits};

/// Every string of the longest batch fits. Decoders copy a string several times, also into their errors.
const STRING_BYTES_MAX: usize = Limits::HUGE_REQUEST_BYTES_MAX;

/// Checks a body before it is decoded. An item is an element of a list or a member of an object, at any depth.
///
/// # Errors
/// [`ErrorCode::RequestTooLarge`] for too many items, or a string that no request needs. Invalid JSON is left to the decoder.
pub fn check_json_shape(json: &[u8], items_max: usize) -> Result<(), Error> {
    let too_large = |what: String| {
        Error::new(ErrorCode::RequestTooLarge, format!("the request body has {what}"))
            .hint("split the request, or send less data")
    };
    let mut items = 0;
    let mut rest = json;
    while let [byte, after @ ..] = rest {
        rest = after;
        match byte {
            b'{' | b'[' | b',' if items == items_max => {
                return Err(too_large(format!("more than {items_max} fields and list items")));
            }
            b'{' | b'[' | b',' => items += 1,
            b'"' => rest = skip_string(after),
            _ => {}
        }
        if after.len() - rest.len() > STRING_BYTES_MAX {
            return Err(too_large(format!("a string of more than {STRING_BYTES_MAX} bytes")));
        }
    }
    Ok(())
}

/// Returns the text after the closing quote.
fn skip_string(mut text: &[u8]) -> &[u8] {
    loop {
        text = match text {
            [] => return text,
            [b'"', rest @ ..] => return rest,
            [b'\\', _, rest @ ..] | [_, rest @ ..] => rest,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_counted_outside_of_strings() {
        let json = br#"{"a,\"[":[1,"\\",{"b":"{,"}]}"#;
        assert_eq!([4, 5].map(|max| check_json_shape(json, max).is_ok()), [false, true]);
        assert_eq!(check_json_shape(br#""open\"#, 0), Ok(()));
    }

    #[test]
    fn string_that_no_request_needs_is_refused() {
        let json = format!("\"{}\"", "x".repeat(STRING_BYTES_MAX + 1));
        assert_eq!(
            check_json_shape(json.as_bytes(), 1).unwrap_err().code,
            ErrorCode::RequestTooLarge
        );
    }
}
