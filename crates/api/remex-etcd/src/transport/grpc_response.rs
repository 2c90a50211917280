//! The responses of gRPC, whose status follows their messages.

use std::pin::Pin;
use std::task::{self, Poll};

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue};
use http_body::Frame;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use crate::status::Status;

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");

/// The ASCII characters that `grpc-message` escapes.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// Maximum length of the text of an error before it is escaped. Some clients refuse more than 8 KiB of headers.
const MESSAGE_BYTES_MAX: usize = 2_000;

pub(super) fn response(body: Body) -> Response {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// Returns a response without messages. Its headers have the status.
pub(super) fn failure(status: &Status) -> Response {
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
    use crate::status::Code;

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
