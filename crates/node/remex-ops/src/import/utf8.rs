//! Reads a text of any length as UTF-8. [`text::decode`] needs the whole text in memory.

use std::io::{self, Cursor, Read};

use remex_input::text::{self, Cause};

/// Number of bytes in which the encoding and the format of a text show.
const START_BYTES: u64 = 4096;

/// Returns the start of a text, and the whole text. Both are UTF-8 without a byte-order mark, unless the text is invalid.
pub(super) fn open<'a>(mut input: impl Read + 'a) -> Result<(Vec<u8>, Box<dyn Read + 'a>), Cause> {
    let mut start = take_start(&mut input)?;
    if let Some(cause) = text::compression(&start) {
        return Err(cause);
    }
    let unit = match start[..] {
        _ if text::marked_encoding(&start) == Some("UTF-32") => return Err(Cause::Utf32),
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => Some(u16::from_le_bytes as fn([u8; 2]) -> u16),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => Some(u16::from_be_bytes as fn([u8; 2]) -> u16),
        _ => None,
    };
    let rest: Box<dyn Read + 'a> = match unit {
        None => Box::new(input),
        Some(unit) => {
            let input = Cursor::new(start).chain(input);
            let mut decoded = Utf16 { input, unit, decoded: Cursor::default() };
            start = take_start(&mut decoded)?;
            Box::new(decoded)
        }
    };
    if start.contains(&0) {
        return Err(Cause::Binary);
    }
    let start = without_mark(&start).to_vec();
    Ok((start.clone(), Box::new(Cursor::new(start).chain(rest))))
}

pub(super) fn without_mark(mut text: &[u8]) -> &[u8] {
    while let Some(rest) = text.strip_prefix("\u{feff}".as_bytes()) {
        text = rest;
    }
    text
}

fn take_start(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    input.take(START_BYTES).read_to_end(&mut start)?;
    Ok(start)
}

struct Utf16<R> {
    input: R,
    unit: fn([u8; 2]) -> u16,
    decoded: Cursor<Vec<u8>>,
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let read @ 1.. = self.decoded.read(buffer)? {
            return Ok(read);
        }
        let mut bytes = take_start(&mut self.input)?;
        // The second half of a surrogate pair belongs to the same part.
        if bytes.last_chunk().is_some_and(|last| (0xd800..0xdc00).contains(&(self.unit)(*last))) {
            self.input.by_ref().take(2).read_to_end(&mut bytes)?;
        }
        let (pairs, rest) = bytes.as_chunks();
        let text: Result<String, _> =
            char::decode_utf16(pairs.iter().copied().map(self.unit)).collect();
        let text = text.ok().filter(|_| rest.is_empty());
        let text = text.ok_or_else(|| io::Error::other(Cause::BrokenUtf16.of("it")))?;
        self.decoded = Cursor::new(text.into());
        self.decoded.read(buffer)
    }
}
