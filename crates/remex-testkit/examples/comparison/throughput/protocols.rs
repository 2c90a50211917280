//! Small clients for HTTP/1.1 (Remex) and gRPC (etcd). They only do what the benchmark needs. A complete client
//! would take processor time from the measured nodes.

use std::collections::BTreeSet;
use std::iter::repeat_with;
use std::sync::LazyLock;

use anyhow::{Context, bail, ensure};

use crate::systems::VALUE_BYTES;

/// Returns random letters and digits. Equal values would favor a store that compresses its data.
fn value() -> &'static [u8] {
    static LETTERS: LazyLock<String> =
        LazyLock::new(|| repeat_with(fastrand::alphanumeric).take(1 << 20).collect());
    &LETTERS.as_bytes()[fastrand::usize(..LETTERS.len() - VALUE_BYTES)..][..VALUE_BYTES]
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Put,
    /// A linearizable read.
    Get,
}

/// The client side of one connection. It does no I/O.
pub(crate) trait Protocol: Send {
    /// Appends a request to `output`, and returns its id.
    fn request(&mut self, key: &str, output: &mut Vec<u8>) -> u32;

    /// Handles the first message in `input`. Returns `None` if the message is incomplete, and an error if a request has
    /// failed.
    fn receive(&mut self, input: &[u8], output: &mut Vec<u8>) -> anyhow::Result<Option<Message>>;
}

/// A received message.
pub(crate) struct Message {
    pub(crate) bytes: usize,
    /// The id of the request that this message completes.
    pub(crate) completes: Option<u32>,
}

/// The native API of Remex. A connection has one request at a time.
pub(crate) struct Http(pub(crate) Operation);

impl Protocol for Http {
    fn request(&mut self, key: &str, output: &mut Vec<u8>) -> u32 {
        let (method, body): (_, &[u8]) = match self.0 {
            Operation::Put => ("PUT", value()),
            Operation::Get => ("GET", &[]),
        };
        let head = format!(
            "{method} /v1/kv/{key} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        output.extend_from_slice(head.as_bytes());
        output.extend_from_slice(body);
        0
    }

    fn receive(&mut self, input: &[u8], _: &mut Vec<u8>) -> anyhow::Result<Option<Message>> {
        let mut headers = [httparse::EMPTY_HEADER; 24];
        let mut response = httparse::Response::new(&mut headers);
        let httparse::Status::Complete(head_bytes) = response.parse(input)? else {
            return Ok(None);
        };
        ensure!(matches!(response.code, Some(200 | 201)), "{}", String::from_utf8_lossy(input));
        let length = response.headers.iter().find(|header| header.name == "content-length");
        let length = str::from_utf8(length.context("a response has no length")?.value)?;
        let bytes = head_bytes + length.parse::<usize>()?;
        Ok((input.len() >= bytes).then_some(Message { bytes, completes: Some(0) }))
    }
}

// Frame types and flags of HTTP/2 (RFC 9113, section 6).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// The client allows the server to send this many bytes at a time.
const WINDOW_BYTES: u32 = 1 << 29;

/// The KV service of etcd. A connection has many requests at a time.
pub(crate) struct Grpc {
    operation: Operation,
    next_stream: u32,
    /// Streams that have received their response message. A failed call ends without a message.
    successful: BTreeSet<u32>,
    /// Received bytes since the last window update.
    received_bytes: usize,
}

impl Grpc {
    /// The client ignores the flow control window of the server. This many requests always fit into the initial window.
    pub(crate) const REQUESTS_MAX: usize = 100;

    /// Appends the start of a connection to `output`.
    pub(crate) fn new(operation: Operation, output: &mut Vec<u8>) -> Self {
        output.extend_from_slice(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        append_frame(output, SETTINGS, 0, 0, &[]);
        append_frame(output, WINDOW_UPDATE, 0, 0, &(2 * WINDOW_BYTES).to_be_bytes());
        Self { operation, next_stream: 1, successful: BTreeSet::new(), received_bytes: 0 }
    }

    /// Returns the headers of the first request (RFC 7541). They add four entries to the header table of the server.
    fn first_headers(&self) -> Vec<u8> {
        let path = match self.operation {
            Operation::Put => "/etcdserverpb.KV/Put",
            Operation::Get => "/etcdserverpb.KV/Range",
        };
        let mut headers = b"\x83\x86".to_vec();
        let fields: [(&[u8], _); 4] = [
            (b"\x44", path),
            (b"\x41", "localhost"),
            (b"\x5f", "application/grpc"),
            (b"\x40\x02te", "trailers"),
        ];
        for (name, value) in fields {
            headers.extend_from_slice(name);
            append_with_length(&mut headers, value.as_bytes());
        }
        headers
    }
}

impl Protocol for Grpc {
    fn request(&mut self, key: &str, output: &mut Vec<u8>) -> u32 {
        let stream = self.next_stream;
        self.next_stream += 2;
        if stream == 1 {
            append_frame(output, HEADERS, END_HEADERS, stream, &self.first_headers());
        } else {
            append_frame(output, HEADERS, END_HEADERS, stream, b"\x83\x86\xc1\xc0\xbf\xbe");
        }
        // Protobuf: field 1 is the key, and field 2 is the value.
        let mut message = vec![0x0a];
        append_with_length(&mut message, key.as_bytes());
        if self.operation == Operation::Put {
            message.push(0x12);
            append_with_length(&mut message, value());
        }
        let data = [&[0], &length_of(&message)[..], &message].concat();
        append_frame(output, DATA, END_STREAM, stream, &data);
        stream
    }

    fn receive(&mut self, input: &[u8], output: &mut Vec<u8>) -> anyhow::Result<Option<Message>> {
        let &[l2, l1, l0, kind, flags, s3, s2, s1, s0, ref rest @ ..] = input else {
            return Ok(None);
        };
        let Some(payload) = rest.get(..u32::from_be_bytes([0, l2, l1, l0]) as usize) else {
            return Ok(None);
        };
        let (stream, mut completes) = (u32::from_be_bytes([s3, s2, s1, s0]), None);
        match kind {
            DATA => {
                self.successful.insert(stream);
                self.received_bytes += payload.len();
                if let Some(rest) = self.received_bytes.checked_sub(WINDOW_BYTES as usize) {
                    self.received_bytes = rest;
                    append_frame(output, WINDOW_UPDATE, 0, 0, &WINDOW_BYTES.to_be_bytes());
                }
            }
            HEADERS if flags & END_STREAM != 0 => {
                ensure!(self.successful.remove(&stream), "a request failed; see the log of etcd");
                completes = Some(stream);
            }
            SETTINGS if flags & ACK == 0 => append_frame(output, SETTINGS, ACK, 0, &[]),
            PING if flags & ACK == 0 => append_frame(output, PING, ACK, 0, payload),
            RST_STREAM | GOAWAY => bail!("etcd closed a stream or the connection: {payload:?}"),
            _ => {}
        }
        Ok(Some(Message { bytes: input.len() - rest.len() + payload.len(), completes }))
    }
}

fn append_frame(output: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    output.extend_from_slice(&length_of(payload)[1..]);
    output.extend_from_slice(&[kind, flags]);
    output.extend_from_slice(&stream.to_be_bytes());
    output.extend_from_slice(payload);
}

fn length_of(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len()).expect("requests are short").to_be_bytes()
}

/// Appends bytes after their length, as Protobuf does. Below 127 bytes, this is also the encoding of a header value.
fn append_with_length(output: &mut Vec<u8>, bytes: &[u8]) {
    let mut length = bytes.len();
    while length >= 0x80 {
        output.push(length.to_le_bytes()[0] | 0x80);
        length >>= 7;
    }
    output.push(length.to_le_bytes()[0]);
    output.extend_from_slice(bytes);
}
