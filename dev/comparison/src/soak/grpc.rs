//! A blocking gRPC connection with one call at a time, and the fields of protobuf. It shares no code with the product.
//!
//! It does not decode headers, so a call that ends without a message has failed for an unknown reason. It ignores the
//! server's flow control, because one short request always fits into the window of a node.

use std::io::{BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, bail, ensure};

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
pub(super) struct Connection {
    socket: BufReader<TcpStream>,
    output: Vec<u8>,
    /// The part of the response that the caller has not taken.
    body: Vec<u8>,
    stream: u32,
    has_ended: bool,
    /// Received since the last `WINDOW_UPDATE`.
    received_bytes: u32,
}

impl Connection {
    pub(super) fn open(address: SocketAddr) -> anyhow::Result<Self> {
        let socket = TcpStream::connect_timeout(&address, TIMEOUT)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        let mut connection = Self {
            socket: BufReader::with_capacity(64 << 10, socket),
            output: b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
            body: Vec::new(),
            stream: 1,
            has_ended: true,
            received_bytes: 0,
        };
        let window = WINDOW_BYTES.to_be_bytes();
        connection.queue(SETTINGS, 0, 0, &[&INITIAL_WINDOW_SIZE[..], &window].concat());
        connection.queue(WINDOW_UPDATE, 0, 0, &window);
        Ok(connection)
    }

    /// Calls a method of etcd that has one response, such as `KV/Put`.
    pub(super) fn call(&mut self, method: &str, request: &Request) -> anyhow::Result<Vec<u8>> {
        self.send(method, request, END_STREAM)?;
        while !self.has_ended {
            self.read_frame()?;
        }
        self.receive()
    }

    /// Begins a call whose responses the caller takes with [`Self::receive`].
    pub(super) fn begin(&mut self, method: &str, request: &Request) -> anyhow::Result<()> {
        self.send(method, request, 0)
    }

    pub(super) fn receive(&mut self) -> anyhow::Result<Vec<u8>> {
        loop {
            if let Some(([_, length @ ..], rest)) = self.body.split_first_chunk::<5>()
                && let Some(message) = rest.get(..u32::from_be_bytes(*length) as usize)
            {
                let message = message.to_vec();
                self.body.drain(..5 + message.len());
                return Ok(message);
            }
            ensure!(!self.has_ended, "the node has responded with an error");
            self.read_frame()?;
        }
    }

    fn send(&mut self, method: &str, request: &Request, flags: u8) -> anyhow::Result<()> {
        (self.stream, self.has_ended) = (self.stream + 2, false);
        // RFC 7541: `:method: POST` and `:scheme: http`, then the values of `:path`, `:authority` and `content-type`.
        let mut headers = vec![0x83, 0x86];
        let path = format!("/etcdserverpb.{method}");
        for (name, value) in
            [(&[4][..], path.as_str()), (&[1], "127.0.0.1"), (&[15, 16], "application/grpc")]
        {
            headers.extend([name, &[u8::try_from(value.len())?], value.as_bytes()].concat());
        }
        self.queue(HEADERS, END_HEADERS, self.stream, &headers);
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
        match kind {
            DATA => {
                self.has_ended = flags & END_STREAM != 0;
                self.body.append(&mut payload);
                self.received_bytes += length;
            }
            HEADERS => self.has_ended = flags & END_STREAM != 0,
            SETTINGS if flags & ACK == 0 => self.queue(SETTINGS, ACK, 0, &[]),
            PING if flags & ACK == 0 => self.queue(PING, ACK, 0, &payload),
            RST_STREAM if stream == self.stream.to_be_bytes() => {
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

/// An encoded message. It must fit into one frame of 16 KiB.
#[derive(Debug, Default)]
pub(super) struct Request(pub(super) Vec<u8>);

impl Request {
    pub(super) fn number(self, field: u64, value: u64) -> Self {
        self.varint(field << 3).varint(value)
    }

    pub(super) fn bytes(self, field: u64, value: impl AsRef<[u8]>) -> Self {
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
pub(super) struct Message<'a>(pub(super) &'a [u8]);

impl Message<'_> {
    pub(super) fn number(self, field: u64) -> u64 {
        self.find(field).next().map_or(0, |(number, _)| number)
    }

    pub(super) fn part(self, field: u64) -> Self {
        self.parts(field).next().unwrap_or_default()
    }

    pub(super) fn parts(self, field: u64) -> impl Iterator<Item = Self> {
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
