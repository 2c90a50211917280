//! Functions that create responses.

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::header::{ALLOW, CONTENT_TYPE, ETAG, LINK};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri};
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, List, Record, Revision, Value, Written};
use serde::Serialize;

use super::lease;
use super::query::Query;
use crate::conventions::{Problem, entity_tag};
use crate::pretty::indent;

const JSON: HeaderValue = HeaderValue::from_static("application/json");
pub(crate) const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
const BYTES: HeaderValue = HeaderValue::from_static("application/octet-stream");

/// Revision of the store.
const REVISION: HeaderName = HeaderName::from_static("remex-revision");
const CREATE_REVISION: HeaderName = HeaderName::from_static("remex-create-revision");
const VERSION: HeaderName = HeaderName::from_static("remex-version");
const LEASE: HeaderName = HeaderName::from_static("remex-lease");
const REPLAYED: HeaderName = HeaderName::from_static("idempotency-replayed");

/// Usual number of headers in a response, including those that the server adds.
const HEADERS_USUAL: usize = 12;

/// The result of a handler.
pub(crate) type HandlerResult = Result<Response, Problem>;

/// Returns a response without a body.
pub(crate) fn empty(status: StatusCode) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

/// Returns a JSON response.
pub(crate) fn json<T: Serialize>(status: StatusCode, body: &T, is_pretty: bool) -> Response {
    let mut bytes = Vec::with_capacity(128);
    serde_json::to_writer(&mut bytes, body)
        .expect("a structure of texts, numbers and checked JSON is valid JSON");
    encoded_json(status, bytes, is_pretty)
}

/// Returns a response with compact JSON that is already encoded.
pub(crate) fn encoded_json(status: StatusCode, mut bytes: Vec<u8>, is_pretty: bool) -> Response {
    if is_pretty {
        bytes = indent(&bytes);
    } else {
        bytes.push(b'\n');
    }
    with_body(status, bytes.into(), JSON)
}

/// Returns the JSON response to a request whose only query parameter is `pretty`.
pub(crate) fn info<T: Serialize>(uri: &Uri, body: &T) -> HandlerResult {
    Ok(json(StatusCode::OK, body, is_pretty(uri)?))
}

/// Parses a query whose only parameter is `pretty`.
pub(crate) fn is_pretty(uri: &Uri) -> Result<bool, Error> {
    Query::parse(uri.query(), &["pretty"])?.flag("pretty")
}

/// Returns a text response.
pub(crate) fn text(media_type: HeaderValue, body: String) -> Response {
    with_body(StatusCode::OK, body.into(), media_type)
}

/// Returns a response with the value of a key as its body.
pub(crate) fn value(value: &Value, is_pretty: bool) -> Response {
    if value.json && is_pretty {
        return with_body(StatusCode::OK, indent(&value.bytes).into(), JSON);
    }
    let media_type = if value.json {
        JSON
    } else if std::str::from_utf8(&value.bytes).is_ok() {
        TEXT
    } else {
        BYTES
    };
    with_body(StatusCode::OK, value.bytes.clone(), media_type)
}

fn with_body(status: StatusCode, body: Bytes, media_type: HeaderValue) -> Response {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    response.headers_mut().reserve(HEADERS_USUAL);
    response.headers_mut().insert(CONTENT_TYPE, media_type);
    response
}

/// Returns a number as a header value. `HeaderValue::from` needs one more allocation.
fn number(number: u64) -> HeaderValue {
    HeaderValue::from_str(itoa::Buffer::new().format(number)).expect("digits are a header value")
}

/// Adds a header with the revision of the store.
pub(crate) fn add_revision(response: &mut Response, revision: Revision) {
    response.headers_mut().insert(REVISION, number(revision.get()));
}

/// Adds the header `Link` with the URL of the next page of a listing, if it has a cursor.
pub(crate) fn add_next_link(
    response: &mut Response,
    next: Option<&str>,
    list: &List,
    is_pretty: bool,
) {
    let Some(next) = next else { return };
    let (limit, keys) = (list.limit, if list.keys_only { "&keys" } else { "" });
    let pretty = if is_pretty { "&pretty" } else { "" };
    let link = format!("</v1/kv?cursor={next}&limit={limit}{keys}{pretty}>; rel=\"next\"");
    let link = HeaderValue::try_from(link).expect("a cursor is base64url, so visible ASCII");
    response.headers_mut().insert(LINK, link);
}

/// Adds headers with the metadata of a key.
pub(crate) fn add_metadata(headers: &mut HeaderMap, record: &Record) {
    headers.insert(ETAG, entity_tag(record.mod_revision));
    headers.insert(CREATE_REVISION, number(record.create_revision.get()));
    headers.insert(VERSION, number(record.version));
    if record.lease != 0 {
        add_lease(headers, record.lease);
    }
}

/// Adds a header with the id of a lease.
pub(crate) fn add_lease(headers: &mut HeaderMap, lease: u64) {
    let lease = HeaderValue::try_from(lease::text(lease));
    headers.insert(LEASE, lease.expect("hexadecimal digits are a header value"));
}

/// Returns the JSON response to a write.
pub(crate) fn written<T: Serialize>(
    status: StatusCode,
    body: &T,
    written: &Written,
    is_pretty: bool,
) -> Response {
    let mut response = json(status, body, is_pretty);
    add_revision(&mut response, written.revision);
    if written.repeated {
        response.headers_mut().insert(REPLAYED, HeaderValue::from_static("true"));
    }
    response
}

/// Returns the response to a method that the path does not support. OPTIONS gets the supported methods.
pub(crate) fn other_method(method: &Method, allow: &str) -> HandlerResult {
    let header = HeaderValue::from_str(allow).expect("the names of methods are visible ASCII");
    if method == Method::OPTIONS {
        let mut response = empty(StatusCode::NO_CONTENT);
        response.headers_mut().insert(ALLOW, header);
        return Ok(response);
    }
    let detail = format!("this path does not support {method}");
    let error = Error::new(ErrorCode::MethodNotAllowed, detail)
        .hint(format!("this path supports only the methods {allow}"));
    Err(Problem::from(error).allow(header))
}

/// Returns the response to a path that does not exist.
pub(crate) fn unknown_path(method: &Method, uri: &Uri) -> HandlerResult {
    let path = uri.path();
    if method == Method::OPTIONS && path == "*" {
        return other_method(method, "GET, HEAD, PUT, POST, DELETE, OPTIONS");
    }
    Err(no_such_path(path))
}

pub(crate) fn no_such_path(path: &str) -> Problem {
    let error = Error::new(ErrorCode::NotFound, format!("the path {path} does not exist"));
    Problem::from(error.hint(for_http("for a list of all paths, send GET /"))).path(path)
}
