//! An HTTP client for tests. It shows every byte of a response.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// A response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) status_line: String,
    /// Headers in their order. The names are in lower case.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

impl Response {
    pub(crate) fn status(&self) -> u16 {
        self.status_line.split(' ').nth(1).and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).expect("the body is text")
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).expect("the body is JSON")
    }
}

/// A client with one connection.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) stream: TcpStream,
    unread: Vec<u8>,
}

impl Client {
    pub(crate) fn new(stream: TcpStream) -> Self {
        Self { stream, unread: Vec::new() }
    }

    pub(crate) async fn connect(port: u16) -> Self {
        Self::new(TcpStream::connect(("127.0.0.1", port)).await.expect("the server listens"))
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) {
        self.send_all(bytes).await.expect("the server reads");
    }

    pub(crate) async fn send_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await
    }

    /// Sends a request and reads the response: see [`encode_request`].
    pub(crate) async fn request(&mut self, head: &str, body: &[u8]) -> Response {
        self.send(&encode_request(head, body)).await;
        let is_head = head.starts_with("HEAD ");
        self.response(is_head).await.expect("the server responds")
    }

    /// Reads a response. `without_body` must be set for a response to HEAD.
    pub(crate) async fn response(&mut self, without_body: bool) -> io::Result<Response> {
        let mut response = self.head().await?;
        let length = response
            .header("content-length")
            .map_or(0, |text| text.parse().expect("a length is a number"));
        if !without_body && response.status() != 304 {
            while self.unread.len() < length {
                self.read_more().await?;
            }
            let rest = self.unread.split_off(length);
            response.body = std::mem::replace(&mut self.unread, rest);
        }
        Ok(response)
    }

    /// Reads the head of a response.
    pub(crate) async fn head(&mut self) -> io::Result<Response> {
        let end = loop {
            if let Some(end) = self.unread.windows(4).position(|bytes| bytes == b"\r\n\r\n") {
                break end;
            }
            self.read_more().await?;
        };
        let rest = self.unread.split_off(end + 4);
        let head = String::from_utf8(std::mem::replace(&mut self.unread, rest));
        let head = head.expect("heads are text");
        let mut lines = head.trim_end().split("\r\n");
        let status_line = lines.next().unwrap_or_default().to_owned();
        let split = |line: &str| {
            let (name, value) = line.split_once(": ").expect("a header has a colon");
            (name.to_ascii_lowercase(), value.to_owned())
        };
        Ok(Response { status_line, headers: lines.map(split).collect(), body: Vec::new() })
    }

    /// Returns whether the server closes the connection without sending more bytes.
    pub(crate) async fn is_closed(&mut self) -> bool {
        self.unread.is_empty() && self.read_more().await.is_err()
    }

    /// Reads until at least this number of bytes has arrived. Returns the number of bytes.
    pub(crate) async fn read(&mut self, bytes: usize) -> io::Result<usize> {
        while self.unread.len() < bytes {
            self.read_more().await?;
        }
        Ok(self.unread.len())
    }

    /// Reads until the server closes the connection. Returns the number of bytes.
    pub(crate) async fn read_to_end(&mut self) -> usize {
        while self.read_more().await.is_ok() {}
        self.unread.len()
    }

    async fn read_more(&mut self) -> io::Result<()> {
        if self.stream.read_buf(&mut self.unread).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(())
    }
}

/// Encodes a request. `head` has the request line and the headers. Adds `Host` and `Content-Length` if they are missing.
pub(crate) fn encode_request(head: &str, body: &[u8]) -> Vec<u8> {
    let mut out = head.trim_end().replace('\n', "\r\n");
    let has = |name: &str| {
        head.lines().any(|line| line.to_ascii_lowercase().starts_with(&format!("{name}:")))
    };
    out.push_str("\r\n");
    if !has("host") {
        out.push_str("Host: localhost\r\n");
    }
    if !has("content-length") && !has("transfer-encoding") && !body.is_empty() {
        out.push_str(&format!("Content-Length: {}\r\n", body.len()));
    }
    out.push_str("\r\n");
    let mut out = out.into_bytes();
    out.extend_from_slice(body);
    out
}
