//! The header `Idempotency-Key`, with which the cluster applies a repeated write once.
#![warn(clippy::indexing_slicing)]

use bytes::Bytes;
use http::{HeaderMap, HeaderName};
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, RequestKey, SESSION_ID_MIN, SessionRequest};

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Returns the idempotency key of a write: any text, or `session=ID; request=NUMBER`, optionally with `; first=NUMBER`.
pub(crate) fn request_key(headers: &HeaderMap) -> Result<Option<RequestKey>, Error> {
    let Some(value) = headers.get(IDEMPOTENCY_KEY) else { return Ok(None) };
    if !value.as_bytes().starts_with(b"session=") {
        return Ok(Some(RequestKey::Text(Bytes::copy_from_slice(value.as_bytes()))));
    }
    let request = value.to_str().ok().and_then(session_request);
    request.map(|request| Some(RequestKey::Session(request))).ok_or_else(|| {
        let detail = format!("the Idempotency-Key {value:?} is not a valid request of a session");
        Error::new(ErrorCode::BadRequest, detail).hint(for_http(
            "use the format `session=ID; request=NUMBER`, with an id from POST /v1/sessions",
        ))
    })
}

fn session_request(text: &str) -> Option<SessionRequest> {
    let mut fields = text.split(';').map(str::trim);
    let lease = session_id(fields.next()?.strip_prefix("session=")?)?;
    // The state computes the number after that of a request, which must not overflow.
    let number =
        fields.next()?.strip_prefix("request=")?.parse().ok().filter(|it| *it < u64::MAX)?;
    let first_open = match fields.next() {
        Some(field) => field.strip_prefix("first=")?.parse().ok()?,
        None => number,
    };
    fields.next().is_none().then_some(SessionRequest { lease, number, first_open })
}

/// Parses the id of a session.
pub(crate) fn session_id(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok().filter(|id| *id >= SESSION_ID_MIN)
}
