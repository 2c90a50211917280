//! Detects request bodies that are not the whole, plain content. Storing such a body would damage the value.

use http::header::{CONTENT_ENCODING, CONTENT_RANGE, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderName};
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode};

/// Checks the headers of a request whose body the handler uses.
///
/// # Errors
/// [`ErrorCode::BadRequest`] for a fragment (RFC 9110 §14.5), [`ErrorCode::UnsupportedMediaType`] for a compressed body.
pub fn check_whole_body(headers: &HeaderMap) -> Result<(), Error> {
    if headers.contains_key(CONTENT_RANGE) {
        let detail = "the request has a Content-Range, but a write replaces the whole value";
        return Err(Error::new(ErrorCode::BadRequest, detail)
            .hint("send the whole value, without a Content-Range"));
    }
    if let Some(coding) = other_coding(headers, &CONTENT_ENCODING, "identity") {
        return Err(unsupported(coding, "Content-Encoding"));
    }
    // The HTTP library removes only the coding `chunked`.
    match other_coding(headers, &TRANSFER_ENCODING, "chunked") {
        Some(coding) => Err(unsupported(coding, "Transfer-Encoding")),
        None => Ok(()),
    }
}

/// Returns the first coding in a header that is not `supported`.
fn other_coding<'a>(
    headers: &'a HeaderMap,
    name: &HeaderName,
    supported: &str,
) -> Option<&'a [u8]> {
    let lists = headers.get_all(name).into_iter();
    lists
        .flat_map(|list| list.as_bytes().split(|byte| *byte == b','))
        .map(<[u8]>::trim_ascii)
        .find(|coding| !coding.is_empty() && !coding.eq_ignore_ascii_case(supported.as_bytes()))
}

fn unsupported(coding: &[u8], header: &str) -> Error {
    let coding = String::from_utf8_lossy(coding);
    let detail = format!("the request body has the unsupported encoding `{coding}`");
    Error::new(ErrorCode::UnsupportedMediaType, detail)
        .hint(for_http(format!("send the body without a {header}")))
}
