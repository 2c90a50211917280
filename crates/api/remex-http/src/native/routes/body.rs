//! Reads and parses request bodies, within the limit that the table of routes has for them.

use axum::body::Body;
use bytes::Bytes;
use http::request::Parts;
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode};
use remex_ops::Call;
use serde::de::DeserializeOwned;

use crate::conventions::Problem;
use crate::json_shape::check_json_shape;
use crate::native::media;
use crate::parse::text_body;
use crate::payload::Payload;

/// No request with fixed fields has more JSON items.
const ITEMS_MAX: usize = 4 * 1024;

/// Returns the length for which the server has reserved memory at most.
pub(crate) fn bytes_max(call: &Call, parts: &Parts) -> usize {
    let payload = parts.extensions.get().copied().unwrap_or(Payload::Short);
    payload.bytes_max(&call.service().limits())
}

/// Reads the body, and returns it as UTF-8.
pub(crate) async fn bytes(call: &Call, parts: &Parts, body: Body) -> Result<Bytes, Problem> {
    media::of(&parts.headers)?;
    let bytes_max = bytes_max(call, parts);
    let too_large = |length| {
        let detail = format!("the request body has {length} bytes, the limit is {bytes_max}");
        Error::new(ErrorCode::RequestTooLarge, detail)
            .hint(for_http("send less data in the body of the request"))
    };
    Ok(text_body(&remex_server::read(body, bytes_max, call.deadline(), too_large).await?)?)
}

/// Reads the body of a request with several writes. `name` is its name in error messages.
pub(crate) async fn writes(
    call: &Call,
    parts: &Parts,
    body: Body,
    name: &str,
) -> Result<Bytes, Problem> {
    media::of(&parts.headers)?;
    let bytes_max = bytes_max(call, parts);
    let too_large = |length| {
        let detail = format!("the request body has {length} bytes, the limit is {bytes_max}");
        Error::new(ErrorCode::RequestTooLarge, detail)
            .hint(format!("split the {name}, or raise the cluster setting max-request-bytes"))
    };
    Ok(text_body(&remex_server::read(body, bytes_max, call.deadline(), too_large).await?)?)
}

/// Reads the body as JSON. Returns `None` for an empty body. `hint` has an example of the body.
pub(crate) async fn json<T: DeserializeOwned>(
    call: &Call,
    parts: &Parts,
    body: Body,
    hint: &'static str,
) -> Result<Option<T>, Problem> {
    let bytes = bytes(call, parts, body).await?;
    if bytes.trim_ascii().is_empty() {
        return Ok(None);
    }
    Ok(Some(parse(&bytes, hint)?))
}

/// Parses JSON that has a few fields.
pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8], hint: &'static str) -> Result<T, Error> {
    parse_items(bytes, ITEMS_MAX, hint)
}

/// Parses JSON with at most this number of fields and list items.
pub(crate) fn parse_items<T: DeserializeOwned>(
    bytes: &[u8],
    items_max: usize,
    hint: &'static str,
) -> Result<T, Error> {
    check_json_shape(bytes, items_max)?;
    serde_json::from_slice(bytes).map_err(|error| {
        let code = if error.is_data() { ErrorCode::BadRequest } else { ErrorCode::InvalidJson };
        Error::new(code, format!("the request body is invalid: {error}")).hint(for_http(hint))
    })
}

/// Returns the error for a missing body.
pub(crate) fn missing(hint: &'static str) -> Problem {
    Error::new(ErrorCode::BadRequest, "the request has no body").hint(for_http(hint)).into()
}
