//! An HTTP/1.1 client that sends each request exactly once.
//!
//! The linearizability check needs one recorded event for each attempt. So this client does not
//! retry, does not follow redirects, and reuses a connection only if it is open. Its errors
//! distinguish whether the server may have received the request.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// A client for one server. It uses one connection at a time.
#[derive(Debug)]
pub struct HttpClient {
    address: SocketAddr,
    timeout: Duration,
    connection: Option<BufReader<TcpStream>>,
}

/// A response.
#[derive(Clone, Debug)]
pub struct Reply {
    /// The status code.
    pub status: u16,
    /// All headers in their order. The names are in lower case.
    pub headers: Vec<(String, String)>,
    /// The body without its transfer encoding.
    pub body: Vec<u8>,
}

impl Reply {
    /// Returns the response if it meets a condition.
    ///
    /// # Errors
    /// Otherwise, the error has its status and body.
    pub fn require(self, is_right: impl Fn(&Self) -> bool) -> anyhow::Result<Self> {
        anyhow::ensure!(is_right(&self), "{} {}", self.status, self.text());
        Ok(self)
    }

    /// Returns the first header with this name, which must be in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Returns the body as text. Replaces bytes that are not valid UTF-8.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Returns the body as JSON.
    ///
    /// # Errors
    /// Fails if the body is not JSON. The error contains the body.
    pub fn json(&self) -> anyhow::Result<serde_json::Value> {
        serde_json::from_slice(&self.body).map_err(|error| {
            anyhow::anyhow!(
                "status {} with a body that is not JSON: {error}: {}",
                self.status,
                self.text()
            )
        })
    }
}

/// Reason why a request has no response.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The connection failed, so the server has not received the request.
    #[error("not sent: {0}")]
    NotSent(io::Error),
    /// The connection closed or timed out after the request was sent. The server may have received
    /// it.
    #[error("response lost: {0}")]
    Lost(io::Error),
}

impl HttpClient {
    /// Creates a client. A request fails if the server sends or receives nothing for the time `timeout`.
    pub fn new(address: SocketAddr, timeout: Duration) -> Self {
        Self { address, timeout, connection: None }
    }

    /// Sends a GET request.
    ///
    /// # Errors
    /// See [`HttpClient::request`].
    pub fn get(&mut self, target: &str) -> Result<Reply, Failure> {
        self.request("GET", target, &[], b"")
    }

    /// Sends one request. `target` is the escaped path and query.
    ///
    /// # Errors
    /// Fails if there is no response. The error tells whether the server may have received the
    /// request.
    pub fn request(
        &mut self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<Reply, Failure> {
        let mut connection = self.connect().map_err(Failure::NotSent)?;
        let mut head = format!("{method} {target} HTTP/1.1\r\nHost: {}\r\n", self.address);
        for (name, value) in headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        head.push_str(&format!("Content-Length: {}\r\n\r\n", body.len()));
        let mut message = head.into_bytes();
        message.extend_from_slice(body);
        let reply = exchange(&mut connection, method, &message).map_err(Failure::Lost)?;
        self.connection = (reply.header("connection") != Some("close")).then_some(connection);
        Ok(reply)
    }

    fn connect(&mut self) -> io::Result<BufReader<TcpStream>> {
        if let Some(connection) = self.connection.take()
            && is_quiet(connection.get_ref())?
        {
            return Ok(connection);
        }
        let stream = TcpStream::connect_timeout(&self.address, self.timeout)?;
        // While no server listens on a local port, a connection to this port can connect to itself.
        if stream.local_addr()? == self.address {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(self.timeout))?;
        stream.set_write_timeout(Some(self.timeout))?;
        Ok(BufReader::new(stream))
    }
}

/// Returns whether an idle connection is still open.
fn is_quiet(stream: &TcpStream) -> io::Result<bool> {
    stream.set_nonblocking(true)?;
    let peeked = stream.peek(&mut [0]);
    stream.set_nonblocking(false)?;
    Ok(matches!(peeked, Err(error) if error.kind() == io::ErrorKind::WouldBlock))
}

/// Sends a request and reads the response.
fn exchange(
    connection: &mut BufReader<TcpStream>,
    method: &str,
    message: &[u8],
) -> io::Result<Reply> {
    connection.get_mut().write_all(message)?;
    let mut reply = read_head(connection)?;
    if method == "HEAD" || matches!(reply.status, 204 | 304) {
        return Ok(reply);
    }
    reply.body = if reply.header("transfer-encoding") == Some("chunked") {
        read_chunks(connection)?
    } else {
        let length = reply.header("content-length").and_then(|length| length.parse().ok());
        let length = length.ok_or_else(|| invalid("no valid content-length".to_owned()))?;
        read_exactly(connection, length)?
    };
    Ok(reply)
}

fn read_head(input: &mut BufReader<TcpStream>) -> io::Result<Reply> {
    let status_line = read_line(input)?;
    let status = status_line
        .strip_prefix("HTTP/1.1 ")
        .and_then(|rest| rest.get(..3))
        .and_then(|code| code.parse().ok())
        .ok_or_else(|| invalid(format!("status line {status_line:?}")))?;
    let mut headers = Vec::new();
    loop {
        let line = read_line(input)?;
        if line.is_empty() {
            return Ok(Reply { status, headers, body: Vec::new() });
        }
        let (name, value) =
            line.split_once(':').ok_or_else(|| invalid(format!("header line {line:?}")))?;
        headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
    }
}

fn read_chunks(input: &mut BufReader<TcpStream>) -> io::Result<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let line = read_line(input)?;
        let digits = line.split(';').next().unwrap_or_default();
        let length = usize::from_str_radix(digits.trim(), 16)
            .map_err(|error| invalid(format!("chunk length {line:?}: {error}")))?;
        if length == 0 {
            while !read_line(input)?.is_empty() {}
            return Ok(body);
        }
        body.extend(read_exactly(input, length)?);
        if !read_line(input)?.is_empty() {
            return Err(invalid("a chunk that is longer than its length".to_owned()));
        }
    }
}

fn read_exactly(input: &mut BufReader<TcpStream>, length: usize) -> io::Result<Vec<u8>> {
    let mut body = vec![0; length];
    input.read_exact(&mut body)?;
    Ok(body)
}

fn read_line(input: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut line = String::new();
    input.take(64 * 1024).read_line(&mut line)?;
    match line.strip_suffix("\r\n") {
        Some(line) => Ok(line.to_owned()),
        None => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

fn invalid(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// Escapes a key for use in a URL path. Slashes are not escaped.
pub fn escape_key(key: &str) -> String {
    let mut path = String::with_capacity(key.len());
    for byte in key.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte) {
            path.push(char::from(byte));
        } else {
            path.push_str(&format!("%{byte:02X}"));
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::script::{Script, Step};

    /// Sends each response on a new connection.
    fn serve(responses: &[&'static str]) -> (SocketAddr, Script) {
        let script = Script::start(responses.iter().copied().map(Step::Raw).collect());
        (script.address.parse().unwrap(), script)
    }

    fn client(address: SocketAddr) -> HttpClient {
        HttpClient::new(address, crate::wait::TEST_TIMEOUT)
    }

    #[test]
    fn all_body_encodings_are_read() {
        let (address, server) = serve(&[
            "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nETag: \"7\"\r\nConnection: close\r\n\r\nhello",
            "HTTP/1.1 503 Service Unavailable\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n\
             3;x\r\nhel\r\n2\r\nlo\r\n0\r\n\r\n",
        ]);
        let mut client = client(address);
        let first = client.request("PUT", "/v1/kv/a", &[("If-Match", "\"6\"")], b"").unwrap();
        assert_eq!((first.status, first.text().as_str()), (200, "hello"));
        assert_eq!(first.header("etag"), Some("\"7\""));
        let last = client.get("/b").unwrap();
        assert_eq!((last.status, last.text().as_str()), (503, "hello"));
        let requests = server.finish();
        assert!(requests[0].starts_with("PUT /v1/kv/a HTTP/1.1\r\n"), "{requests:?}");
        assert!(requests[0].contains("\r\nIf-Match: \"6\"\r\n"), "{requests:?}");
    }

    #[test]
    fn lost_response_differs_from_unsent_request() {
        let (address, server) = serve(&["HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhel"]);
        assert!(matches!(client(address).get("/"), Err(Failure::Lost(_))));
        server.finish();
        // The port of the server can stay open for a moment in a process that another test starts. Port 0 is never open.
        let closed = SocketAddr::new(address.ip(), 0);
        assert!(matches!(client(closed).get("/"), Err(Failure::NotSent(_))));
    }

    #[test]
    fn timeout_is_reported_as_lost_response() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let mut client = HttpClient::new(address, Duration::from_millis(20));
        assert!(matches!(client.get("/"), Err(Failure::Lost(_))));
    }

    #[test]
    fn keys_are_escaped_except_slashes() {
        assert_eq!(escape_key("app/ü ?#%"), "app/%C3%BC%20%3F%23%25");
    }
}
