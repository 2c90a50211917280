//! Lets an HTTP/2 request have any `:authority`.
//!
//! etcd ignores this header, so its clients send texts that are no host: a URL (Go 3.4), `#initially=[…]` (Go 3.5.0), or a
//! list of addresses (gRPC's C core). The HTTP library resets such a request, and has no option to accept it. So this module
//! follows the frames of the input, and replaces the value before the library reads it.
//!
//! - Frames that need no repair stay in the buffer of the reader. Only a block of headers that arrives in parts is copied.
//! - Input that breaks the protocol passes unchanged, so the library reports the error.

#![warn(clippy::indexing_slicing)]

mod fields;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, ReadBuf};

use self::fields::Fields;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEAD_BYTES: usize = 9;
/// The library refuses a longer payload.
const PAYLOAD_BYTES_MAX: usize = 16 * 1024;
/// The library refuses a block of headers with more frames.
const BLOCK_FRAMES_MAX: usize = 12;

// Kinds and flags of frames (RFC 9113, section 6).
const HEADERS: u8 = 0x01;
const CONTINUATION: u8 = 0x09;
const END_STREAM: u8 = 0x01;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;

/// The input of a connection, with a valid authority in each HTTP/2 request.
#[derive(Debug)]
pub(crate) struct AnyAuthority<S> {
    pub(super) stream: S,
    position: Position,
    fields: Fields,
    /// The start of a frame head or of a block of headers.
    incomplete: Vec<u8>,
    /// Checked bytes that the reader has not taken.
    output: Bytes,
}

#[derive(Clone, Copy, Debug)]
enum Position {
    /// These bytes of the preface have not arrived.
    Preface(&'static [u8]),
    /// The next frame starts after this number of bytes.
    BeforeFrame(usize),
    /// The input is not valid HTTP/2.
    Outside,
}

/// Why the input does not start with a block of headers.
enum NoBlock {
    Incomplete,
    Invalid,
}

#[derive(Clone, Copy)]
struct Head {
    length: usize,
    kind: u8,
    flags: u8,
    stream: [u8; 4],
}

impl<S> AnyAuthority<S> {
    pub(crate) fn new(stream: S) -> Self {
        let (position, fields) = (Position::Preface(PREFACE), Fields::default());
        Self { stream, position, fields, incomplete: Vec::new(), output: Bytes::new() }
    }

    /// Returns whether the next read needs no bytes from the stream.
    pub(super) fn has_output(&self) -> bool {
        !self.output.is_empty()
    }

    /// Checks new bytes. Returns how many of them the reader gets in place, and keeps the others.
    fn check(&mut self, new: &[u8]) -> usize {
        let mut input = Cow::Borrowed(new);
        if !self.incomplete.is_empty() {
            self.incomplete.extend_from_slice(new);
            input = Cow::Owned(std::mem::take(&mut self.incomplete));
        }
        let (mut rest, mut in_place, mut output) = (&*input, 0, Vec::new());
        while let Some(part) = self.take_part(&mut rest) {
            match (&input, &part) {
                (Cow::Borrowed(_), Cow::Borrowed(_)) if output.is_empty() => in_place += part.len(),
                _ => output.extend_from_slice(&part),
            }
        }
        self.incomplete =
            if rest.len() == input.len() { input.into_owned() } else { rest.to_vec() };
        self.output = output.into();
        in_place
    }

    /// Takes the next part from the input, and returns it or its replacement. Returns `None` if more bytes are needed.
    fn take_part<'a>(&mut self, input: &mut &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let bytes = Some(*input).filter(|bytes| !bytes.is_empty())?;
        let (length, position) = match self.position {
            Position::Preface(rest) if bytes.starts_with(rest) => {
                (rest.len(), Position::BeforeFrame(0))
            }
            Position::Preface(rest) => {
                (bytes.len(), rest.strip_prefix(bytes).map_or(Position::Outside, Position::Preface))
            }
            Position::BeforeFrame(0) => match Head::read(bytes)? {
                head @ Head { kind: HEADERS, .. } => return self.take_block(head, input),
                head => (HEAD_BYTES, Position::BeforeFrame(head.length)),
            },
            Position::BeforeFrame(rest) => {
                (rest.min(bytes.len()), Position::BeforeFrame(rest.saturating_sub(bytes.len())))
            }
            Position::Outside => (bytes.len(), Position::Outside),
        };
        self.position = position;
        input.split_off(..length).map(Cow::Borrowed)
    }

    fn take_block<'a>(&mut self, head: Head, input: &mut &'a [u8]) -> Option<Cow<'a, [u8]>> {
        match read_block(head, input) {
            Ok((length, block)) => {
                let frames = input.split_off(..length)?;
                Some(
                    self.fields
                        .repair(&block)
                        .map_or(frames.into(), |it| write_block(head, &it).into()),
                )
            }
            Err(NoBlock::Incomplete) => None,
            Err(NoBlock::Invalid) => {
                self.position = Position::Outside;
                Some(std::mem::take(input).into())
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for AnyAuthority<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        while !self.has_output() {
            ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
            let (_, new) = buffer.filled().split_at(start);
            let (has_ended, in_place) = (new.is_empty(), self.check(new));
            buffer.set_filled(start + in_place);
            if has_ended || in_place > 0 {
                return Poll::Ready(Ok(()));
            }
        }
        let length = self.output.len().min(buffer.remaining());
        buffer.put_slice(&self.output.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl Head {
    fn read(bytes: &[u8]) -> Option<Self> {
        let [high, middle, low, kind, flags, stream @ ..] = *bytes.first_chunk::<HEAD_BYTES>()?;
        let length = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
        Some(Self { length, kind, flags, stream })
    }

    fn write(self, out: &mut Vec<u8>) {
        let [.., high, middle, low] = self.length.to_be_bytes();
        out.extend([high, middle, low, self.kind, self.flags].iter().chain(&self.stream));
    }

    /// Returns the payload of the first frame of a block without padding and priority.
    fn fields(self, mut payload: &[u8]) -> Option<&[u8]> {
        let padding = if self.flags & PADDED == 0 { 0 } else { *payload.split_off_first()? };
        let start = if self.flags & PRIORITY == 0 { 0 } else { PRIORITY_BYTES };
        payload.get(start..payload.len().checked_sub(padding.into())?)
    }
}

/// Reads the frames of a block of headers. Returns their length and the encoded fields.
fn read_block(first: Head, input: &[u8]) -> Result<(usize, Cow<'_, [u8]>), NoBlock> {
    let (mut rest, mut parts) = (input, Vec::new());
    loop {
        let head = rest.split_off(..HEAD_BYTES).and_then(Head::read).ok_or(NoBlock::Incomplete)?;
        let belongs = parts.is_empty() || (head.kind, head.stream) == (CONTINUATION, first.stream);
        if !belongs || head.length > PAYLOAD_BYTES_MAX || parts.len() == BLOCK_FRAMES_MAX {
            return Err(NoBlock::Invalid);
        }
        let mut part = rest.split_off(..head.length).ok_or(NoBlock::Incomplete)?;
        let (length, is_last) = (input.len() - rest.len(), head.flags & END_HEADERS != 0);
        if parts.is_empty() {
            part = head.fields(part).ok_or(NoBlock::Invalid)?;
            if is_last {
                return Ok((length, part.into()));
            }
        }
        parts.push(part);
        if is_last {
            return Ok((length, parts.concat().into()));
        }
    }
}

/// Returns the frames of a block of headers that is not empty. They have no priority, which the library ignores.
fn write_block(first: Head, block: &[u8]) -> Vec<u8> {
    let (mut kind, mut flags, mut frames) = (HEADERS, first.flags & END_STREAM, Vec::new());
    let mut parts = block.chunks(PAYLOAD_BYTES_MAX);
    while let Some(part) = parts.next() {
        flags |= if parts.len() == 0 { END_HEADERS } else { 0 };
        Head { length: part.len(), kind, flags, ..first }.write(&mut frames);
        frames.extend_from_slice(part);
        (kind, flags) = (CONTINUATION, 0);
    }
    frames
}
