//! A connection with one request at a time, and the parser for its responses.
//!
//! The parser supports only HTTP/1.1 responses with a `Content-Length`. A Remex node sends such a response to every
//! read and write of a key.

use std::io;

use httparse::{EMPTY_HEADER, Response, Status};
use remex_client::Endpoint;
use remex_tls::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Maximum size of the status line and headers, in bytes.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Maximum number of headers of a response.
const HEADERS_MAX: usize = 64;

/// A persistent connection, with a buffer for one response.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    buffer: Vec<u8>,
}

impl Connection {
    pub(crate) async fn open(endpoint: &Endpoint) -> io::Result<Self> {
        let stream = remex_tls::connect_tcp((endpoint.host(), endpoint.port())).await?;
        let stream = endpoint.start(stream).await?;
        Ok(Self { stream, buffer: Vec::with_capacity(4096) })
    }

    /// Sends a request and reads the whole response. Returns its head and its body.
    pub(crate) async fn exchange(&mut self, request: &[u8]) -> io::Result<(Head, &[u8])> {
        self.stream.write_all(request).await?;
        self.stream.flush().await?;
        self.buffer.clear();
        let mut head = None;
        let head = loop {
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if head.is_none() {
                head = parse(&self.buffer)?;
            }
            let Some(head) = head else { continue };
            let end = head.head_bytes.saturating_add(head.body_bytes);
            if self.buffer.len() > end {
                return Err(invalid("the server sent more than one response to a single request"));
            }
            if self.buffer.len() == end {
                break head;
            }
        };
        Ok((head, &self.buffer[head.head_bytes..]))
    }
}

/// The status line and headers of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) status: u16,
    /// Length of the status line and the headers.
    pub(crate) head_bytes: usize,
    pub(crate) body_bytes: usize,
    /// Whether the server closes the connection after this response.
    pub(crate) closes: bool,
    /// Value of the header `Retry-After`. 0 without the header.
    pub(crate) retry_after_s: u64,
}

/// Parses the head at the start of `buffer`. Returns `None` if the head is incomplete.
pub(crate) fn parse(buffer: &[u8]) -> io::Result<Option<Head>> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut response = Response::new(&mut headers);
    let head_bytes = match response.parse(buffer) {
        Ok(Status::Complete(bytes)) => bytes,
        Ok(Status::Partial) if buffer.len() <= HEAD_BYTES_MAX => return Ok(None),
        Ok(Status::Partial) => {
            return Err(invalid("the headers of the response are longer than 16 KiB"));
        }
        Err(_) => return Err(invalid("the response is not HTTP/1.1")),
    };
    let status = response.code.unwrap_or_default();
    if response.version != Some(1) || status < 200 {
        return Err(invalid("the response is not a final response in HTTP/1.1"));
    }
    let (mut length, mut closes, mut retry_after_s) = (None, false, 0);
    for header in response.headers.iter() {
        let value = str::from_utf8(header.value).unwrap_or_default();
        if header.name.eq_ignore_ascii_case("content-length") {
            let bytes = value.parse::<usize>().ok();
            if bytes.is_none() || length.replace(bytes).is_some_and(|other| other != bytes) {
                return Err(invalid("the response has an invalid Content-Length"));
            }
        } else if header.name.eq_ignore_ascii_case("transfer-encoding") {
            return Err(invalid(
                "the response has a chunked body, which the benchmark does not support",
            ));
        } else if header.name.eq_ignore_ascii_case("connection") {
            closes |= value.eq_ignore_ascii_case("close");
        } else if header.name.eq_ignore_ascii_case("retry-after") {
            retry_after_s = value.parse().unwrap_or(0);
        }
    }
    let body_bytes = match length.flatten() {
        _ if matches!(status, 204 | 304) => 0,
        Some(length) => length,
        None => return Err(invalid("the response has no Content-Length")),
    };
    Ok(Some(Head { status, head_bytes, body_bytes, closes, retry_after_s }))
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// Returns the header lines that all requests to an endpoint have.
pub(super) fn common_headers(endpoint: &Endpoint) -> String {
    let token = endpoint.token().map(|it| format!("authorization: {}\r\n", it.authorization()));
    format!("host: {}\r\n{}", endpoint.authority(), token.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_waits_for_the_whole_head() {
        let response = b"HTTP/1.1 200 OK\r\nContent-Type: a\r\ncontent-LENGTH:  3\r\n\r\nabc";
        let head = response.len() - 3;
        for end in 0..head {
            assert_eq!(parse(&response[..end]).unwrap(), None, "{end}");
        }
        let want =
            Head { status: 200, head_bytes: head, body_bytes: 3, closes: false, retry_after_s: 0 };
        assert_eq!(parse(&response[..head]).unwrap(), Some(want));
        assert_eq!(parse(response).unwrap(), Some(want));
    }

    #[test]
    fn parse_recognizes_closing_connection_and_missing_body() {
        let response = b"HTTP/1.1 503 X\r\nconnection: Close\r\ncontent-length: 0\r\n\r\n";
        let head = parse(response).unwrap().unwrap();
        assert!(head.closes);
        assert_eq!((head.status, head.body_bytes), (503, 0));
        let head = parse(b"HTTP/1.1 304 X\r\ncontent-length: 9\r\n\r\n").unwrap().unwrap();
        assert_eq!(head.body_bytes, 0);
    }

    #[test]
    fn parse_rejects_unsupported_responses() {
        for (response, want) in [
            (&b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n"[..], "chunked"),
            (b"HTTP/1.1 200 OK\r\n\r\n", "no Content-Length"),
            (b"HTTP/1.1 200 OK\r\ncontent-length: -1\r\n\r\n", "invalid Content-Length"),
            (b"HTTP/1.1 200 OK\r\ncontent-length:\r\n\r\n", "invalid Content-Length"),
            (
                b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\n",
                "invalid Content-Length",
            ),
            (b"HTTP/1.0 200 OK\r\n\r\n", "HTTP/1.1"),
            (b"HTTP/1.1 2x0 OK\r\n\r\n", "HTTP/1.1"),
            (b"HTTP/1.1 20\r\n\r\n", "HTTP/1.1"),
            (b"HTTP/1.1 200 OK\r\nnonsense\r\n\r\n", "HTTP/1.1"),
            (b"HTTP/1.1 100 Continue\r\n\r\n", "not a final response"),
            (&[b'\n'; HEAD_BYTES_MAX + 1], "longer than 16 KiB"),
        ] {
            let error = parse(response).unwrap_err().to_string();
            assert!(error.contains(want), "{error}: {}", String::from_utf8_lossy(response));
        }
    }
}
