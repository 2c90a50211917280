//! Small request bodies, for requests about the node and its cluster.

use axum::body::Body;
use bytes::Bytes;
use http::request::Parts;
use remex_model::{Error, ErrorCode};
use remex_ops::Call;
use serde::de::DeserializeOwned;

use crate::conventions::Problem;
use crate::native::media;
use crate::parse::text_body;

/// Maximum size of a request body about the node or its cluster.
const BYTES_MAX: usize = 16 * 1024;

/// Reads the body, and returns it as UTF-8.
pub(crate) async fn bytes(call: &Call, parts: &Parts, body: Body) -> Result<Bytes, Problem> {
    media::of(&parts.headers)?;
    let too_large = |length| {
        let detail = format!("the request body has {length} bytes, the limit is {BYTES_MAX}");
        Error::new(ErrorCode::RequestTooLarge, detail)
            .hint("send less data in the body of the request")
    };
    Ok(text_body(&remex_server::read(body, BYTES_MAX, call.deadline(), too_large).await?)?)
}

/// Reads the body of a request with several writes. `name` is its name in error messages.
pub(crate) async fn writes(
    call: &Call,
    parts: &Parts,
    body: Body,
    name: &str,
) -> Result<Bytes, Problem> {
    media::of(&parts.headers)?;
    let bytes_max = call.service().limits().request_bytes_max;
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

/// Parses JSON.
pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8], hint: &'static str) -> Result<T, Error> {
    serde_json::from_slice(bytes).map_err(|error| {
        let code = if error.is_data() { ErrorCode::BadRequest } else { ErrorCode::InvalidJson };
        Error::new(code, format!("the request body is invalid: {error}")).hint(hint)
    })
}

/// Returns the error for a missing body.
pub(crate) fn missing(hint: &'static str) -> Problem {
    Error::new(ErrorCode::BadRequest, "the request has no body").hint(hint).into()
}
