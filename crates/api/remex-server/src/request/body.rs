//! Reads request bodies with a size limit and a deadline.

use std::fmt::Display;
use std::pin::pin;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use http::header::EXPECT;
use http::request::Parts;
use http_body::Body;
use http_body_util::BodyExt;
use remex_model::{Error, ErrorCode, Limits};

/// A body of a rejected request is still read up to this size, and discarded. Otherwise the client may not get the
/// response: closing a socket with unread input resets the connection. The longest request fits in Base64.
const DISCARD_BYTES_MAX: usize = Limits::HUGE_REQUEST_BYTES_MAX / 2 * 3;

/// Reads a body of at most `bytes_max` bytes until the deadline. Does not copy a body that arrives in one part.
///
/// # Errors
/// If the body exceeds the limit, returns the error that `too_large` creates from the size of the body in bytes.
pub async fn read(
    body: impl Body<Data = Bytes, Error: Display>,
    bytes_max: usize,
    deadline: Instant,
    too_large: impl FnOnce(usize) -> Error,
) -> Result<Bytes, Error> {
    let collected = tokio::time::timeout_at(deadline.into(), collect(body, bytes_max, too_large));
    collected.await.unwrap_or_else(|_elapsed| {
        Err(Error::new(ErrorCode::Timeout, "the request body did not arrive in time"))
    })
}

/// Reads the body of a refused request until the deadline, and discards it.
pub(crate) async fn discard_refused(
    head: &Parts,
    body: impl Body<Data = Bytes, Error: Display>,
    deadline: Instant,
) {
    // With the header `Expect`, the client sends the body only after the response `100 Continue`.
    if !head.headers.contains_key(EXPECT) {
        discard(body, deadline).await;
    }
}

/// Reads a body until the deadline, and discards it.
pub async fn discard(body: impl Body<Data = Bytes, Error: Display>, deadline: Instant) {
    let rejected = |_length| Error::new(ErrorCode::Overloaded, "the body is discarded");
    // The response to the request does not depend on the rest of its body.
    read(body, 0, deadline, rejected).await.ok();
}

async fn collect<B: Body<Data = Bytes, Error: Display>>(
    body: B,
    bytes_max: usize,
    too_large: impl FnOnce(usize) -> Error,
) -> Result<Bytes, Error> {
    let failed = |cause: B::Error| {
        let detail = format!("cannot read the request body: {cause}");
        Error::new(ErrorCode::BadRequest, detail).hint("send the complete request body")
    };
    let mut body = pin!(body);
    let announced = body.size_hint().exact();
    if let Some(announced) = announced
        && announced > bytes_max as u64
    {
        let length = usize::try_from(announced).unwrap_or(usize::MAX);
        if length <= DISCARD_BYTES_MAX {
            while let Some(frame) = body.frame().await {
                frame.map_err(failed)?;
            }
        }
        return Err(too_large(length));
    }
    let mut first = Bytes::new();
    let mut rest = BytesMut::new();
    let mut length = 0;
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(failed)?.into_data() else { continue };
        length += data.len();
        if length > bytes_max {
            if length > DISCARD_BYTES_MAX {
                return Err(too_large(length));
            }
            (first, rest) = (Bytes::new(), BytesMut::new());
        } else if first.is_empty() && rest.is_empty() {
            first = data;
        } else {
            if rest.is_empty() {
                rest.reserve(announced.and_then(|length| length.try_into().ok()).unwrap_or(length));
                rest.extend_from_slice(&first);
            }
            rest.extend_from_slice(&data);
        }
        if body.is_end_stream() {
            break;
        }
    }
    if length > bytes_max {
        return Err(too_large(length));
    }
    Ok(if rest.is_empty() { first } else { rest.freeze() })
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::convert::Infallible;
    use std::pin::Pin;
    use std::task::{Context, Poll};
    use std::time::Duration;

    use http_body::Frame;
    use http_body_util::Full;

    use super::*;

    /// A body of unknown length. After its last chunk it ends, or waits forever.
    struct Chunks {
        chunks: VecDeque<Bytes>,
        waits: bool,
    }

    impl Body for Chunks {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _context: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            match self.chunks.pop_front() {
                Some(chunk) => Poll::Ready(Some(Ok(Frame::data(chunk)))),
                None if self.waits => Poll::Pending,
                None => Poll::Ready(None),
            }
        }
    }

    fn chunks(chunks: &[&'static str], waits: bool) -> Chunks {
        Chunks { chunks: chunks.iter().map(|&chunk| Bytes::from(chunk)).collect(), waits }
    }

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(60)
    }

    fn too_large(length: usize) -> Error {
        Error::new(ErrorCode::RequestTooLarge, format!("{length} bytes"))
    }

    #[tokio::test]
    async fn read_joins_chunks_up_to_size_limit() {
        let read = async |parts: &[&'static str]| {
            super::read(chunks(parts, false), 5, soon(), too_large).await
        };
        assert_eq!(read(&["ab", "cd", "e"]).await.unwrap(), "abcde");
        assert_eq!(read(&[]).await.unwrap(), "");
        assert_eq!(read(&["ab", "cd", "ef", "gh"]).await.unwrap_err(), too_large(8));
    }

    #[tokio::test]
    async fn read_rejects_announced_length_over_size_limit() {
        let body = Full::new(Bytes::from_static(b"abcdef"));
        assert_eq!(read(body, 5, soon(), too_large).await.unwrap_err(), too_large(6));
    }

    #[tokio::test]
    async fn read_ends_at_deadline() {
        let result = read(chunks(&["ab"], true), 5, Instant::now(), too_large).await;
        assert_eq!(result.unwrap_err().code, ErrorCode::Timeout);
    }
}
