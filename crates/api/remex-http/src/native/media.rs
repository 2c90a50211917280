//! The header `Content-Type` of a request.

use http::HeaderMap;
use http::header::CONTENT_TYPE;
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode};

use crate::whole_body::check_whole_body;

/// Determines how the body of a put becomes a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Media {
    /// `application/json`: the body must be JSON.
    Json,
    /// `application/octet-stream`: the body is stored as bytes.
    Bytes,
    /// `text/plain`: the body is stored as JSON if it is valid, otherwise as text.
    Text,
    /// All other media types, including those of `curl -d` and of browsers. The body is stored as with `text/plain`.
    /// But a body that begins like JSON must be valid JSON, or JSON Lines.
    Other,
}

/// Returns the media type of a request.
///
/// # Errors
/// [`ErrorCode::UnsupportedMediaType`] for a form, and the errors of [`check_whole_body`].
pub(crate) fn of(headers: &HeaderMap) -> Result<Media, Error> {
    let unsupported = |detail: &str, hint: &str| {
        Err(Error::new(ErrorCode::UnsupportedMediaType, detail).hint(for_http(hint)))
    };
    check_whole_body(headers)?;
    match &*name(headers) {
        "application/json" => Ok(Media::Json),
        "application/octet-stream" => Ok(Media::Bytes),
        "text/plain" => Ok(Media::Text),
        "application/json5" => unsupported("JSON5 is not supported", "send standard JSON"),
        media_type if media_type.starts_with("multipart/") => unsupported(
            "the request body is a multipart form",
            "send the value alone as the body: curl -X PUT --data-binary @FILE",
        ),
        _ => Ok(Media::Other),
    }
}

/// Returns the media type in lower case and without its parameters. It is empty without the header.
pub(crate) fn name(headers: &HeaderMap) -> String {
    let value = headers.get(CONTENT_TYPE).map(|it| it.as_bytes()).unwrap_or_default();
    let name = value.split(|byte| *byte == b';').next().unwrap_or_default();
    String::from_utf8_lossy(name).trim().to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use http::header::CONTENT_ENCODING;

    use super::*;

    #[test]
    fn content_type_determines_media() {
        let of = |value| {
            of(&HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(value))])).ok()
        };
        assert_eq!(of("Application/JSON; charset=utf-8"), Some(Media::Json));
        assert_eq!(of("application/octet-stream"), Some(Media::Bytes));
        assert_eq!(of("application/x-www-form-urlencoded"), Some(Media::Other));
        assert_eq!(of("text/plain;charset=UTF-8"), Some(Media::Text));
        assert_eq!(of(""), Some(Media::Other));
        assert_eq!(of("multipart/form-data; boundary=x"), None);
        assert_eq!(of("application/json5"), None);
    }

    #[test]
    fn compressed_body_is_rejected() {
        let of = |value| {
            of(&HeaderMap::from_iter([(CONTENT_ENCODING, HeaderValue::from_static(value))]))
        };
        assert_eq!(of("identity").unwrap(), Media::Other);
        assert_eq!(of("gzip").unwrap_err().code, ErrorCode::UnsupportedMediaType);
    }
}
