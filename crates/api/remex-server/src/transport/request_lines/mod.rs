//! Escapes request lines with characters that are invalid in a URL.
//!
//! Some clients send such lines: `GET /set?key=a&val={ 'b': 1 } HTTP/1.1`. The HTTP library
//! would reject them. So [`RequestLines`] escapes them before the HTTP library reads them. It changes only lines
//! that begin with a registered prefix.
//!
//! To find the next request line of a connection, [`RequestLines`] must read all headers. It does so only while all
//! request lines begin with a registered prefix and no request has a body. From the first other request on,
//! [`RequestLines`] copies all bytes unchanged. So it never changes a byte of a body, and other connections have almost
//! no cost.
#![warn(clippy::indexing_slicing)]

use std::sync::Arc;

/// Number of bytes of a header line that are examined. It is enough for every header that announces a body.
const HEADER_BYTES: usize = 64;

/// Escapes invalid characters in the request lines of one connection, because the HTTP library would reject such lines.
#[derive(Debug)]
pub(crate) struct RequestLines {
    prefixes: Arc<[&'static [u8]]>,
    line_bytes_max: usize,
    phase: Phase,
    /// Bytes for the HTTP library. The first `consumed` bytes were already read.
    out: Vec<u8>,
    consumed: usize,
}

#[derive(Debug)]
enum Phase {
    /// At the start of a request. Has the received part of the request line, which is not in the output yet.
    Start(Vec<u8>),
    /// In the headers of a request whose request line was escaped. Has the first bytes of the current header line,
    /// which are already in the output.
    Headers(Vec<u8>),
    /// The HTTP library gets the rest of the input of the connection unchanged.
    Done,
}

impl RequestLines {
    /// Creates the converter for the request lines of a new connection. It escapes invalid characters only in lines
    /// that begin with one of `prefixes` and are not longer than `line_bytes_max`.
    pub(crate) fn new(prefixes: Arc<[&'static [u8]]>, line_bytes_max: usize) -> Self {
        let phase = Phase::Start(Vec::new());
        Self { prefixes, line_bytes_max, phase, out: Vec::new(), consumed: 0 }
    }

    /// Returns the bytes that the HTTP library has not read yet.
    pub(crate) fn output(&self) -> &[u8] {
        self.out.get(self.consumed..).unwrap_or_default()
    }

    /// Removes bytes from the start of the output.
    pub(crate) fn consume(&mut self, length: usize) {
        self.consumed += length;
        if self.consumed >= self.out.len() {
            self.out.clear();
            self.consumed = 0;
        }
    }

    /// Returns whether the HTTP library gets all further bytes of the connection unchanged.
    pub(crate) fn is_done(&self) -> bool {
        matches!(self.phase, Phase::Done)
    }

    /// Passes an incomplete request line to the HTTP library, and all further bytes unchanged.
    pub(crate) fn finish(&mut self) {
        if let Phase::Start(line) = std::mem::replace(&mut self.phase, Phase::Done) {
            self.out.extend_from_slice(&line);
        }
    }

    /// Processes received bytes.
    pub(crate) fn feed(&mut self, mut input: &[u8]) {
        while !input.is_empty() {
            input = match &self.phase {
                Phase::Start(_) => self.feed_start(input),
                Phase::Headers(_) => self.feed_headers(input),
                Phase::Done => {
                    self.out.extend_from_slice(input);
                    &[]
                }
            };
        }
    }

    /// Processes a part of a request line. Returns the rest of the input.
    fn feed_start<'a>(&mut self, input: &'a [u8]) -> &'a [u8] {
        let Phase::Start(line) = &mut self.phase else { return input };
        // The HTTP library ignores empty lines before a request.
        if line.is_empty()
            && let [byte @ (b'\r' | b'\n'), rest @ ..] = input
        {
            self.out.push(*byte);
            return rest;
        }
        let (part, rest) = split_line(input);
        line.extend_from_slice(part);
        let matches = |prefix: &&[u8]| line.starts_with(prefix) || prefix.starts_with(line);
        if !self.prefixes.iter().any(matches) || line.len() > self.line_bytes_max {
            self.finish();
        } else if line.ends_with(b"\n") {
            match escape(line) {
                Some(line) => {
                    self.out.extend_from_slice(&line);
                    self.phase = Phase::Headers(Vec::new());
                }
                // The HTTP library reports the error of an invalid request line, so the line is passed on unchanged.
                None => self.finish(),
            }
        }
        rest
    }

    /// Processes a part of a header line. Returns the rest of the input.
    fn feed_headers<'a>(&mut self, input: &'a [u8]) -> &'a [u8] {
        let Phase::Headers(seen) = &mut self.phase else { return input };
        let (part, rest) = split_line(input);
        self.out.extend_from_slice(part);
        seen.extend(part.iter().take(HEADER_BYTES.saturating_sub(seen.len())));
        if part.ends_with(b"\n") {
            match seen.trim_ascii() {
                [] => self.phase = Phase::Start(Vec::new()),
                header if may_announce_body(header) => self.phase = Phase::Done,
                _ => seen.clear(),
            }
        }
        rest
    }
}

/// Splits the input after its first line feed.
fn split_line(input: &[u8]) -> (&[u8], &[u8]) {
    let length = input.iter().position(|&byte| byte == b'\n').map_or(input.len(), |end| end + 1);
    input.split_at_checked(length).unwrap_or((input, &[]))
}

/// Returns whether this header announces a body or another protocol, so that no request line may follow the headers.
fn may_announce_body(header: &[u8]) -> bool {
    let mut parts = header.splitn(2, |&byte| byte == b':').map(<[u8]>::trim_ascii);
    let (name, value) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
    // A header with an empty value can continue on the next line, so it may announce a body.
    (is("content-length") && value != b"0") || is("transfer-encoding") || is("upgrade")
}

/// Escapes the target of a request line. `None` if the line does not end like an HTTP/1 request line.
fn escape(line: &[u8]) -> Option<Vec<u8>> {
    let space = line.iter().position(|&byte| byte == b' ')? + 1;
    let (method, rest) = line.split_at_checked(space)?;
    let (target, version) = rest.split_at_checked(version_position(rest)?)?;
    let mut out = Vec::with_capacity(line.len() + line.len() / 2);
    out.extend_from_slice(method);
    for &byte in target {
        if is_valid_in_target(byte) {
            out.push(byte);
        } else {
            out.extend_from_slice(format!("%{byte:02X}").as_bytes());
        }
    }
    out.extend_from_slice(version);
    Some(out)
}

/// Returns the position of ` HTTP/1.x` at the end of the line.
fn version_position(line: &[u8]) -> Option<usize> {
    let line = line.strip_suffix(b"\n")?;
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    let target = line.strip_suffix(b" HTTP/1.1").or_else(|| line.strip_suffix(b" HTTP/1.0"))?;
    Some(target.len())
}

/// Returns whether a byte is valid in a request target: unreserved and reserved characters of RFC 3986, and the
/// percent sign. `#` is escaped, because the HTTP library would ignore the rest of the target.
fn is_valid_in_target(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~:/?[]@!$&'()*+,;=%".contains(&byte)
}

#[cfg(test)]
mod tests;
