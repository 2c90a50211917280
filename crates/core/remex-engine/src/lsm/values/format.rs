//! The encoding of a frame, and of a row that refers to it. A frame has one large value, or a pack of small ones.
//!
//! ```text
//! reference  4 bytes ff "ref", u32 length of the frame, u64 address, u64 tag
//!         or 4 bytes ff "par", u32 length of the frame, u64 address, u32 start and u32 length of a part of its value
//! frame      u64 XXH3-64 of the rest with the address as seed,
//!            u32 length of the value if it is compressed with LZ4 or else 0, the value
//! ```

use std::io;
use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::lsm::library::{Slice, decompress};

const WHOLE: &[u8; 4] = b"\xffref";
const PART: &[u8; 4] = b"\xffpar";
const REFERENCE_BYTES: usize = 24;
const HEADER_BYTES: usize = 12;

/// The addresses of one frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) address: u64,
    pub(crate) bytes: u32,
}

/// What a table stores instead of a value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reference {
    pub(crate) span: Span,
    pub(crate) content: Content,
}

/// What a row takes from its frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// See [`crate::RowSink::put_large`].
    Whole { tag: u64 },
    /// See [`crate::RowSink::put_cold`].
    Part { start: u32, bytes: u32 },
}

impl Reference {
    /// Returns `None` for an ordinary value.
    #[inline]
    pub(crate) fn decode(row: &[u8]) -> Option<Self> {
        let (kind, mut row) = <&[u8; REFERENCE_BYTES]>::try_from(row).ok()?.split_first_chunk()?;
        let span = Span { bytes: row.get_u32_le(), address: row.get_u64_le() };
        let content = match kind {
            WHOLE => Content::Whole { tag: row.get_u64_le() },
            PART => Content::Part { start: row.get_u32_le(), bytes: row.get_u32_le() },
            _ => return None,
        };
        Some(Self { span, content })
    }

    pub(crate) fn encode(self) -> [u8; REFERENCE_BYTES] {
        let (kind, content) = match self.content {
            Content::Whole { tag } => (WHOLE, tag),
            Content::Part { start, bytes } => (PART, u64::from(start) | u64::from(bytes) << 32),
        };
        let mut row = [0; REFERENCE_BYTES];
        let mut out = row.as_mut_slice();
        out.put_slice(kind);
        out.put_u32_le(self.span.bytes);
        out.put_u64_le(self.span.address);
        out.put_u64_le(content);
        row
    }

    /// Returns the place of the value in its pack, if it is in one.
    pub(crate) fn part(self) -> Option<Range<usize>> {
        let Content::Part { start, bytes } = self.content else { return None };
        Some(start as usize..start.saturating_add(bytes) as usize)
    }
}

/// Replaces the content of `frame`.
pub(super) fn encode_frame(address: u64, value: &[u8], frame: &mut Vec<u8>) -> io::Result<()> {
    frame.resize(HEADER_BYTES + lz4_flex::block::get_maximum_output_size(value.len()), 0);
    let (_, body) = frame.split_at_mut(HEADER_BYTES);
    let compressed_bytes = lz4_flex::compress_into(value, body)
        .map_err(|error| io::Error::other(error.to_string()))?;
    let original_bytes = if compressed_bytes < value.len() {
        frame.truncate(HEADER_BYTES + compressed_bytes);
        u32::try_from(value.len()).map_err(io::Error::other)?
    } else {
        frame.truncate(HEADER_BYTES);
        frame.extend_from_slice(value);
        0
    };
    let (mut checksum, rest) = frame.split_at_mut(size_of::<u64>());
    (&mut *rest).put_u32_le(original_bytes);
    checksum.put_u64_le(xxh3_64_with_seed(rest, address));
    Ok(())
}

pub(super) fn is_intact(address: u64, mut frame: &[u8]) -> bool {
    frame.try_get_u64_le().is_ok_and(|checksum| checksum == xxh3_64_with_seed(frame, address))
}

/// Returns the value in a frame that [`is_intact`].
pub(super) fn decode_frame(frame: &[u8]) -> Option<Slice> {
    let mut rest = frame.get(size_of::<u64>()..)?;
    match rest.try_get_u32_le().ok()? {
        0 => Some(Slice::new(rest)),
        bytes => decompress(rest, bytes as usize),
    }
}

/// Like [`decode_frame`], but does not copy a value that is not compressed.
pub(super) fn into_value(mut frame: Bytes) -> Option<Bytes> {
    if frame.get(size_of::<u64>()..HEADER_BYTES)? != [0; 4] {
        return decode_frame(&frame).map(Bytes::from_owner);
    }
    frame.advance(HEADER_BYTES);
    Some(frame)
}
