//! A connection with one request at a time, and the parser for its responses.
//!
//! The parser supports only HTTP/1.1 responses that have a `Content-Length` or chunks.

use std::io;

use httparse::{EMPTY_HEADER, Response, Status};
use remex_client::Endpoint;
use remex_tls::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Maximum size of the status line and headers, in bytes.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Maximum number of headers of a response.
const HEADERS_MAX: usize = 64;
/// Size to which the buffer grows for long responses.
const READ_BYTES_MAX: usize = 256 * 1024;
/// Maximum size of a body that the caller gets.
const BODY_BYTES_MAX: usize = 64 << 20;

/// A persistent connection, with a buffer for one response.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    buffer: Vec<u8>,
    /// Number of bytes of `buffer` that are parsed.
    parsed: usize,
    body: Vec<u8>,
}

impl Connection {
    pub(crate) async fn open(endpoint: &Endpoint) -> io::Result<Self> {
        let addresses = remex_tls::dns::resolve(&endpoint.authority()).await?;
        let stream = remex_tls::connect_tcp(&*addresses).await?;
        let stream = endpoint.start(stream).await?;
        Ok(Self { stream, buffer: Vec::with_capacity(4096), parsed: 0, body: Vec::new() })
    }

    /// Sends a request and reads the whole response. Returns its head, which has the length of the body.
    /// [`Connection::body`] has the body if `keep_body` is set, or if the status is an error.
    pub(crate) async fn exchange(&mut self, request: &[u8], keep_body: bool) -> io::Result<Head> {
        self.stream.write_all(request).await?;
        self.stream.flush().await?;
        self.body.clear();
        let mut head = loop {
            self.receive().await?;
            if let Some(head) = parse(&self.buffer)? {
                break head;
            }
        };
        self.parsed = head.head_bytes;
        let keep_body = keep_body || head.status >= 300;
        if head.is_chunked {
            head.body_bytes = self.read_chunks(keep_body).await?;
        } else {
            self.read_body(head.body_bytes, keep_body).await?;
        }
        if self.parsed < self.buffer.len() {
            return Err(invalid("the server sent more than one response to a single request"));
        }
        Ok(head)
    }

    /// Returns the body of the last response.
    pub(crate) fn body(&self) -> &[u8] {
        &self.body
    }

    /// Replaces the parsed part of the buffer by new bytes.
    async fn receive(&mut self) -> io::Result<()> {
        let capacity = self.buffer.capacity();
        let is_too_small = self.buffer.len() == capacity && capacity < READ_BYTES_MAX;
        self.buffer.drain(..std::mem::take(&mut self.parsed));
        if is_too_small {
            self.buffer.reserve(2 * capacity);
        }
        match self.stream.read_buf(&mut self.buffer).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    async fn read_body(&mut self, mut bytes: usize, keep: bool) -> io::Result<()> {
        if keep && bytes > BODY_BYTES_MAX - self.body.len() {
            return Err(invalid("the response is longer than 64 MiB"));
        }
        loop {
            let part = bytes.min(self.buffer.len() - self.parsed);
            if keep {
                self.body.extend_from_slice(&self.buffer[self.parsed..][..part]);
            }
            (self.parsed, bytes) = (self.parsed + part, bytes - part);
            if bytes == 0 {
                return Ok(());
            }
            self.receive().await?;
        }
    }

    /// Reads a chunked body without trailers, and returns its length.
    async fn read_chunks(&mut self, keep: bool) -> io::Result<usize> {
        let mut total: usize = 0;
        loop {
            let rest = &self.buffer[self.parsed..];
            let (line_bytes, bytes) = match httparse::parse_chunk_size(rest) {
                Ok(Status::Complete(chunk)) => chunk,
                Ok(Status::Partial) if rest.len() <= HEAD_BYTES_MAX => {
                    self.receive().await?;
                    continue;
                }
                _ => return Err(invalid("the response has an invalid chunk")),
            };
            let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
            self.parsed += line_bytes;
            self.read_body(bytes, keep).await?;
            self.read_body("\r\n".len(), false).await?;
            if bytes == 0 {
                return Ok(total);
            }
            total = total.saturating_add(bytes);
        }
    }
}

/// The status line and headers of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) status: u16,
    /// Length of the status line and the headers.
    pub(crate) head_bytes: usize,
    pub(crate) body_bytes: usize,
    is_chunked: bool,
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
    let (mut length, mut closes, mut retry_after_s, mut is_chunked) = (None, false, 0, false);
    for header in response.headers.iter() {
        let value = str::from_utf8(header.value).unwrap_or_default();
        if header.name.eq_ignore_ascii_case("content-length") {
            let bytes = value.parse::<usize>().ok();
            if bytes.is_none() || length.replace(bytes).is_some_and(|other| other != bytes) {
                return Err(invalid("the response has an invalid Content-Length"));
            }
        } else if header.name.eq_ignore_ascii_case("transfer-encoding") {
            is_chunked = true;
        } else if header.name.eq_ignore_ascii_case("connection") {
            closes |= value.eq_ignore_ascii_case("close");
        } else if header.name.eq_ignore_ascii_case("retry-after") {
            retry_after_s = value.parse().unwrap_or(0);
        }
    }
    let body_bytes = match length.flatten() {
        _ if is_chunked || matches!(status, 204 | 304) => 0,
        Some(length) => length,
        None => return Err(invalid("the response has no Content-Length")),
    };
    Ok(Some(Head { status, head_bytes, body_bytes, is_chunked, closes, retry_after_s }))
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
        let want = Head {
            status: 200,
            head_bytes: head,
            body_bytes: 3,
            is_chunked: false,
            closes: false,
            retry_after_s: 0,
        };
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
            (&b"HTTP/1.1 200 OK\r\n\r\n"[..], "no Content-Length"),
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
