//! A blocking gRPC connection, and the fields of protobuf. It shares no code with the product.
//!
//! It does not decode headers, so a call that ends without a message has failed for an unknown reason. It ignores the
//! server's flow control, because a few short requests always fit into the window of a node.

use std::collections::BTreeMap;
use std::io::{BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, bail, ensure};

const FAILED: &str = "the node has responded with an error";
const TIMEOUT: Duration = Duration::from_secs(20);
const WINDOW_BYTES: u32 = 4 << 20;

// Frame types, flags and one setting of RFC 9113.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const INITIAL_WINDOW_SIZE: [u8; 2] = [0, 4];

#[derive(Debug)]
pub(crate) struct Connection {
    socket: BufReader<TcpStream>,
    output: Vec<u8>,
    /// For the stream of each current call, the part of the response that the caller has not taken.
    bodies: BTreeMap<u32, Vec<u8>>,
    /// The last stream, and the number of responses that have not ended.
    stream: u32,
    open_calls: usize,
    /// Received since the last `WINDOW_UPDATE`.
    received_bytes: u32,
}

impl Connection {
    pub(crate) fn open(address: SocketAddr) -> anyhow::Result<Self> {
        let socket = TcpStream::connect_timeout(&address, TIMEOUT)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        let mut connection = Self {
            socket: BufReader::with_capacity(64 << 10, socket),
            output: b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
            bodies: BTreeMap::new(),
            stream: 1,
            open_calls: 0,
            received_bytes: 0,
        };
        let window = WINDOW_BYTES.to_be_bytes();
        connection.queue(SETTINGS, 0, 0, &[&INITIAL_WINDOW_SIZE[..], &window].concat());
        connection.queue(WINDOW_UPDATE, 0, 0, &window);
        Ok(connection)
    }

    /// Calls a method of etcd that has one response, such as `KV/Put`.
    pub(crate) fn call(&mut self, method: &str, request: &Request) -> anyhow::Result<Vec<u8>> {
        let mut response = Vec::new();
        self.call_all(method, std::slice::from_ref(request), |_, it| response = it)?;
        Ok(response)
    }

    /// Makes several calls at the same time, and passes on each response with its position, also if another call fails.
    pub(crate) fn call_all(
        &mut self,
        method: &str,
        requests: &[Request],
        mut respond: impl FnMut(usize, Vec<u8>),
    ) -> anyhow::Result<()> {
        requests.iter().try_for_each(|request| self.send(method, request, END_STREAM))?;
        let mut result = Ok(());
        while self.open_calls > 0 && result.is_ok() {
            result = self.read_frame();
        }
        for (position, body) in std::mem::take(&mut self.bodies).values_mut().enumerate() {
            result = result.and(take_message(body).map(|it| respond(position, it)).context(FAILED));
        }
        result
    }

    /// Begins a call whose responses the caller takes with [`Self::receive`].
    pub(crate) fn begin(&mut self, method: &str, request: &Request) -> anyhow::Result<()> {
        self.send(method, request, 0)
    }

    /// Adds a request to the call of [`Self::begin`].
    pub(crate) fn send_next(&mut self, request: &Request) -> anyhow::Result<()> {
        self.queue_message(request, 0)
    }

    pub(crate) fn receive(&mut self) -> anyhow::Result<Vec<u8>> {
        loop {
            if let Some(message) = self.bodies.get_mut(&self.stream).and_then(take_message) {
                return Ok(message);
            }
            ensure!(self.open_calls > 0, FAILED);
            self.read_frame()?;
        }
    }

    fn send(&mut self, method: &str, request: &Request, flags: u8) -> anyhow::Result<()> {
        (self.stream, self.open_calls) = (self.stream + 2, self.open_calls + 1);
        self.bodies.insert(self.stream, Vec::new());
        // RFC 7541: `:method: POST` and `:scheme: http`, then the values of `:path`, `:authority` and `content-type`.
        let mut headers = vec![0x83, 0x86];
        let path = format!("/etcdserverpb.{method}");
        for (name, value) in
            [(&[4][..], path.as_str()), (&[1], "127.0.0.1"), (&[15, 16], "application/grpc")]
        {
            headers.extend([name, &[u8::try_from(value.len())?], value.as_bytes()].concat());
        }
        self.queue(HEADERS, END_HEADERS, self.stream, &headers);
        self.queue_message(request, flags)
    }

    fn queue_message(&mut self, request: &Request, flags: u8) -> anyhow::Result<()> {
        let length = u32::try_from(request.0.len())?.to_be_bytes();
        self.queue(DATA, flags, self.stream, &[&[0][..], &length, &request.0].concat());
        Ok(())
    }

    fn queue(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let length = (payload.len() as u64).to_be_bytes();
        for part in [&length[5..], &[kind, flags], &stream.to_be_bytes(), payload] {
            self.output.extend_from_slice(part);
        }
    }

    /// Sends the queued frames, and handles the next frame of the node.
    fn read_frame(&mut self) -> anyhow::Result<()> {
        self.socket.get_mut().write_all(&self.output)?;
        self.output.clear();
        let mut head = [0; 9];
        self.socket.read_exact(&mut head).context("reading the response")?;
        let [high, middle, low, kind, flags, stream @ ..] = head;
        let length = u32::from_be_bytes([0, high, middle, low]);
        let mut payload = vec![0; length as usize];
        self.socket.read_exact(&mut payload)?;
        let body = self.bodies.get_mut(&u32::from_be_bytes(stream));
        if matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0 {
            self.open_calls = self.open_calls.saturating_sub(1);
        }
        match kind {
            DATA => {
                body.context("the node has responded to an unknown call")?.append(&mut payload);
                self.received_bytes += length;
            }
            SETTINGS if flags & ACK == 0 => self.queue(SETTINGS, ACK, 0, &[]),
            PING if flags & ACK == 0 => self.queue(PING, ACK, 0, &payload),
            RST_STREAM if body.is_some() => {
                bail!("the node has reset the call")
            }
            GOAWAY => bail!("the node has closed the connection"),
            _ => {}
        }
        if self.received_bytes >= WINDOW_BYTES / 4 {
            let increment = std::mem::take(&mut self.received_bytes).to_be_bytes();
            self.queue(WINDOW_UPDATE, 0, 0, &increment);
            self.queue(WINDOW_UPDATE, 0, self.stream, &increment);
        }
        Ok(())
    }
}

/// Removes the first message from a body, if it is complete.
fn take_message(body: &mut Vec<u8>) -> Option<Vec<u8>> {
    let ([_, length @ ..], rest) = body.split_first_chunk::<5>()?;
    let message = rest.get(..u32::from_be_bytes(*length) as usize)?.to_vec();
    body.drain(..5 + message.len());
    Some(message)
}

/// An encoded message. It must fit into one frame of 16 KiB.
#[derive(Debug, Default)]
pub(crate) struct Request(pub(crate) Vec<u8>);

impl Request {
    pub(crate) fn number(self, field: u64, value: u64) -> Self {
        self.varint(field << 3).varint(value)
    }

    pub(crate) fn bytes(self, field: u64, value: impl AsRef<[u8]>) -> Self {
        let mut request = self.varint(field << 3 | 2).varint(value.as_ref().len() as u64);
        request.0.extend_from_slice(value.as_ref());
        request
    }

    fn varint(mut self, mut value: u64) -> Self {
        while value > 0x7f {
            self.0.push(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.0.push(value.to_le_bytes()[0]);
        self
    }
}

/// A received message. Missing and incomplete fields are zero or empty.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Message<'a>(pub(crate) &'a [u8]);

impl Message<'_> {
    /// Returns the revision in the header of a response.
    pub(crate) fn revision(self) -> u64 {
        self.part(1).number(3)
    }

    pub(crate) fn number(self, field: u64) -> u64 {
        self.find(field).next().map_or(0, |(number, _)| number)
    }

    pub(crate) fn part(self, field: u64) -> Self {
        self.parts(field).next().unwrap_or_default()
    }

    pub(crate) fn parts(self, field: u64) -> impl Iterator<Item = Self> {
        self.find(field).map(|(_, part)| part)
    }

    /// The messages of etcd have only varints and fields with a length.
    fn find(mut self, field: u64) -> impl Iterator<Item = (u64, Self)> {
        std::iter::from_fn(move || {
            loop {
                let (tag, number) = (self.take_varint()?, self.take_varint()?);
                let length = if tag & 7 == 2 { usize::try_from(number).ok()? } else { 0 };
                let part = self.0.split_off(..length)?;
                if tag >> 3 == field {
                    return Some((number, Self(part)));
                }
            }
        })
    }

    fn take_varint(&mut self) -> Option<u64> {
        let last = self.0.iter().position(|byte| *byte < 0x80)?;
        let bytes = self.0.split_off(..=last)?;
        Some(bytes.iter().rfold(0, |value, byte| value << 7 | u64::from(byte & 0x7f)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_have_the_encoding_of_protobuf() {
        let Request(bytes) = Request::default().number(1, 150).bytes(2, "ab");
        assert_eq!(bytes, b"\x08\x96\x01\x12\x02ab");
        let message = Message(&bytes);
        assert_eq!((message.number(1), message.part(2).0, message.number(3)), (150, &b"ab"[..], 0));
        assert_eq!(Message(&bytes[..6]).parts(2).count(), 0);
    }
}
