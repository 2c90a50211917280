//! Recognizes and decodes the encoding of a text.

use std::borrow::Cow;

use super::{BYTE_ORDER_MARK, Cause};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Utf8,
    Utf16Le,
    Utf16Be,
    Utf32,
}

impl Encoding {
    /// Recognizes the encoding from the first bytes. Without a byte-order mark, the zero bytes of a first character
    /// from ASCII show it (RFC 4627, section 3).
    pub(super) fn of(start: &[u8]) -> Self {
        match start {
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Self::Utf32,
            [0xff, 0xfe, ..] | [b'\t'..=b'~', 0, ..] => Self::Utf16Le,
            [0xfe, 0xff, ..] | [0, b'\t'..=b'~', ..] => Self::Utf16Be,
            _ => Self::Utf8,
        }
    }

    pub(super) fn newline(self) -> &'static [u8] {
        match self {
            Self::Utf8 | Self::Utf32 => b"\n",
            Self::Utf16Le => b"\n\0",
            Self::Utf16Be => b"\0\n",
        }
    }
}

/// Decodes UTF-8 or UTF-16, and removes the byte-order mark at the start. Line ends stay as they are, and UTF-8 is
/// not copied.
///
/// # Errors
/// Fails if the bytes are not text in one of these encodings.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Cause> {
    match Encoding::of(bytes) {
        Encoding::Utf8 => decode_utf8(bytes).map(Cow::Borrowed),
        Encoding::Utf16Le => decode_utf16(bytes, u16::from_le_bytes).map(Cow::Owned),
        Encoding::Utf16Be => decode_utf16(bytes, u16::from_be_bytes).map(Cow::Owned),
        Encoding::Utf32 => Err(Cause::Utf32),
    }
}

fn decode_utf8(bytes: &[u8]) -> Result<&str, Cause> {
    let error = match str::from_utf8(bytes) {
        Ok(text) => return Ok(text.trim_start_matches(BYTE_ORDER_MARK)),
        Err(error) => error,
    };
    if let Some(cause) = compression(bytes) {
        return Err(cause);
    }
    if bytes.contains(&0) {
        return Err(Cause::Binary);
    }
    let before = bytes.iter().take(error.valid_up_to());
    Err(Cause::NotUtf8 { line: 1 + before.filter(|byte| **byte == b'\n').count() })
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, Cause> {
    let (pairs, []) = bytes.as_chunks() else { return Err(Cause::BrokenUtf16) };
    let characters = char::decode_utf16(pairs.iter().copied().map(unit));
    let characters = characters.skip_while(|character| *character == Ok(BYTE_ORDER_MARK));
    match characters.collect::<Result<String, _>>() {
        Ok(text) if text.contains('\0') => Err(Cause::Binary),
        Ok(text) => Ok(text),
        Err(_) => Err(Cause::BrokenUtf16),
    }
}

/// Returns the name of the encoding, if the bytes start with a byte-order mark.
pub fn marked_encoding(bytes: &[u8]) -> Option<&'static str> {
    match bytes {
        [0xef, 0xbb, 0xbf, ..] => Some("UTF-8"),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Some("UTF-32"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Some("UTF-16"),
        _ => None,
    }
}

/// Returns [`Cause::Compressed`], if a file with these first bytes is compressed.
pub fn compression(start: &[u8]) -> Option<Cause> {
    let (format, program) = match start {
        [0x1f, 0x8b, ..] => ("gzip", "gunzip"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => ("zstd", "unzstd"),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => ("xz", "unxz"),
        [b'B', b'Z', b'h', b'1'..=b'9', ..] => ("bzip2", "bunzip2"),
        [0x04, 0x22, 0x4d, 0x18, ..] => ("lz4", "unlz4"),
        [b'P', b'K', 3, 4, ..] => ("zip", "unzip"),
        [b'7', b'z', 0xbc, 0xaf, ..] => ("7-Zip", "7z x"),
        _ => return None,
    };
    Some(Cause::Compressed { format, program })
}
