//! gRPC over HTTP/2: the headers of a request, and the status after a response.

use std::collections::HashMap;
use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Version};
use http_body::Frame;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use remex_model::{Error, ErrorCode, Limits};
use remex_ops::Call;
use remex_server::{Class, Conventions, Handler, Protocol, RequestBody, bearer_token};

use super::streaming::{self, Running};
use super::table::{Function, RPCS, Rpc};
use super::{class, unary};
use crate::api::Api;
use crate::context::Context;
use crate::frame::Encoding;
use crate::status::{Code, Status};

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
const TOKEN: HeaderName = HeaderName::from_static("token");
const HAS_LEADER: HeaderName = HeaderName::from_static("hasleader");

/// The ASCII characters that `grpc-message` escapes.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// Maximum length of the text of an error before it is escaped. Some clients refuse more than 8 KiB of headers.
const MESSAGE_BYTES_MAX: usize = 2_000;

/// The protocol of all requests with the media type of gRPC.
#[derive(Debug)]
pub(super) struct Grpc {
    api: Arc<Api>,
    rpcs: HashMap<&'static str, &'static Rpc>,
}

impl Grpc {
    pub(super) fn new(api: Arc<Api>) -> Self {
        Self { api, rpcs: RPCS.iter().map(|rpc| (rpc.path, rpc)).collect() }
    }
}

impl Protocol for Grpc {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn classify(&self, head: &Parts, limits: &Limits) -> Option<Class> {
        let is_grpc = head.version == Version::HTTP_2
            && head.method == Method::POST
            && head.headers.get(CONTENT_TYPE)?.as_bytes().starts_with(b"application/grpc");
        is_grpc.then(|| class(self.rpcs.get(head.uri.path()).copied(), limits))
    }

    fn conventions(&self) -> &dyn Conventions {
        self
    }

    fn routes(&self) -> Router {
        Router::new()
    }

    fn fast_path(&self, head: Parts, body: RequestBody, call: Call) -> Handler {
        let Some(&rpc) = self.rpcs.get(head.uri.path()) else {
            let message = format!("unknown method {}", head.uri.path());
            return Box::pin(ready(failure(&Status::new(Code::Unimplemented, message))));
        };
        let needs_leader = head.headers.get(HAS_LEADER).is_some_and(|value| value == "true");
        let context =
            Context::new(Arc::clone(&self.api), call, body.connection(), Encoding::Protobuf);
        match rpc.function {
            Function::Unary(function) => Box::pin(async move {
                match unary::run(&context, (rpc, function), body, needs_leader).await {
                    Ok(body) => response(body),
                    Err(status) => failure(&context.explain(status)),
                }
            }),
            Function::Streaming(function) => Box::pin(async move {
                match streaming::open(&context, rpc, needs_leader).await {
                    Ok(stream) => {
                        let end =
                            |result: Result<(), Status>| Some(trailers(result.err().as_ref()));
                        let running = Running::new(context, function, body, needs_leader, end);
                        response(running.into_body(stream))
                    }
                    Err(status) => failure(&status),
                }
            }),
        }
    }
}

impl Conventions for Grpc {
    fn token<'a>(&self, headers: &'a HeaderMap) -> Option<&'a [u8]> {
        token(headers)
    }

    fn timeout(&self, headers: &HeaderMap) -> Result<Option<Duration>, Error> {
        let Some(value) = headers.get(GRPC_TIMEOUT) else { return Ok(None) };
        let timeout = parse_timeout(value.as_bytes());
        timeout
            .map(Some)
            .ok_or_else(|| Error::new(ErrorCode::BadRequest, "the header grpc-timeout is invalid"))
    }

    fn refuse(&self, error: Error) -> Response {
        failure(&refusal(error))
    }

    fn counted_status(&self, response: &Response) -> StatusCode {
        response.extensions().get::<Code>().map_or(StatusCode::OK, |code| code.http_status())
    }

    fn is_for_programs_only(&self) -> bool {
        true
    }
}

/// Returns the token of an etcd client, which usually has no scheme.
pub(super) fn token(headers: &HeaderMap) -> Option<&[u8]> {
    let plain =
        |name| headers.get(name).map(HeaderValue::as_bytes).filter(|token| !token.is_empty());
    plain(TOKEN).or_else(|| bearer_token(headers)).or_else(|| plain(AUTHORIZATION))
}

/// Returns the status for a refusal of the server. It has the reason, because no client expects a certain text.
pub(super) fn refusal(error: Error) -> Status {
    if error.code == ErrorCode::Denied {
        Status::PERMISSION_DENIED.with_detail(&error)
    } else {
        error.into()
    }
}

/// Parses digits that a unit follows.
fn parse_timeout(text: &[u8]) -> Option<Duration> {
    let (unit, digits) = text.split_last()?;
    let count = u64::from(str::from_utf8(digits).ok()?.parse::<u32>().ok()?);
    Some(match unit {
        b'H' => Duration::from_secs(count * 3600),
        b'M' => Duration::from_secs(count * 60),
        b'S' => Duration::from_secs(count),
        b'm' => Duration::from_millis(count),
        b'u' => Duration::from_micros(count),
        b'n' => Duration::from_nanos(count),
        _ => return None,
    })
}

fn response(body: Body) -> Response {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// Returns a response without messages. Its headers have the status.
fn failure(status: &Status) -> Response {
    let mut response = response(Body::empty());
    add_status(response.headers_mut(), Some(status));
    response.extensions_mut().insert(status.code());
    response
}

pub(super) fn trailers(error: Option<&Status>) -> Frame<Bytes> {
    let mut headers = HeaderMap::with_capacity(2);
    add_status(&mut headers, error);
    Frame::trailers(headers)
}

fn add_status(headers: &mut HeaderMap, error: Option<&Status>) {
    let Some(error) = error else {
        headers.insert(GRPC_STATUS, HeaderValue::from_static("0"));
        return;
    };
    headers.insert(GRPC_STATUS, HeaderValue::from(error.code() as u16));
    let message = &error.message()[..error.message().floor_char_boundary(MESSAGE_BYTES_MAX)];
    let escaped = utf8_percent_encode(message.trim(), ESCAPED).to_string();
    headers
        .insert(GRPC_MESSAGE, HeaderValue::try_from(escaped).expect("the text is printable ASCII"));
}

/// Returns the body of a successful response with one message.
pub(super) fn single(message: Bytes) -> Body {
    Body::new(Single { message: Some(message), has_ended: false })
}

#[derive(Debug)]
struct Single {
    message: Option<Bytes>,
    has_ended: bool,
}

impl http_body::Body for Single {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _context: &mut task::Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Poll::Ready(match self.message.take() {
            Some(message) => Some(Ok(Frame::data(message))),
            None if self.has_ended => None,
            None => {
                self.has_ended = true;
                Some(Ok(trailers(None)))
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_timeout_knows_every_unit_and_refuses_other_text() {
        for (text, ms) in [
            ("2H", 7_200_000),
            ("2M", 120_000),
            ("2S", 2_000),
            ("2m", 2),
            ("2000u", 2),
            ("2000000n", 2),
        ] {
            assert_eq!(parse_timeout(text.as_bytes()), Some(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "S", "5", "-1S", "1.5S", "5s", "99999999999H"] {
            assert_eq!(parse_timeout(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn add_status_escapes_and_shortens_the_text() {
        let mut headers = HeaderMap::new();
        add_status(&mut headers, Some(&Status::new(Code::NotFound, "50%\r\nü\u{7f}")));
        assert_eq!(
            (&headers[GRPC_STATUS], &headers[GRPC_MESSAGE]),
            (&5.into(), &"50%25%0D%0A%C3%BC%7F".parse().unwrap())
        );
        add_status(&mut headers, Some(&Status::new(Code::NotFound, "€".repeat(5_000))));
        assert!(headers[GRPC_MESSAGE].len() <= 3 * MESSAGE_BYTES_MAX);
    }
}
