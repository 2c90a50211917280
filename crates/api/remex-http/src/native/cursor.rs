//! The cursor of a listing: the last key of a page, and the parameters of the listing.
//!
//! A cursor is enough to request the next page from any node. All pages are read at the revision of the first one.
//! Clients must not interpret a cursor: it is the base64url encoding of a version, the fields and a checksum.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use remex_input::hint::for_http;
use remex_model::{
    DecodeError, Decoder, Encoder, Error, ErrorCode, Key, KeyRange, Order, Revision,
};

const VERSION: u8 = 1;
/// Value of the encoded field `count` if the keys were not counted.
const NOT_COUNTED: u64 = u64::MAX;

/// A shorter [`Stem`] is not taken out of its keys, so that nodes of earlier releases accept the usual cursors.
const STEM_BYTES_MIN: usize = 512;

/// The last key of a page, and the parameters of the listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// Revision of all pages.
    pub(crate) revision: Revision,
    /// Number of keys in the whole range. `None` if the first page had no count.
    pub(crate) count: Option<u64>,
    /// Range of the listing.
    pub(crate) range: KeyRange,
    /// Order of the listing.
    pub(crate) order: Order,
    /// Last key of the page.
    pub(crate) after: Key,
}

impl Cursor {
    /// Returns the cursor as text.
    pub(crate) fn to_text(&self) -> String {
        let (stem, range) = Stem::split(&self.range);
        seal(|encoder| {
            encoder.u8(VERSION);
            encoder.bool(self.order == Order::Descending);
            encoder.u64(self.revision.get());
            encoder.u64(self.count.unwrap_or(NOT_COUNTED));
            range.encode(encoder);
            encoder.bytes(stem.strip(&self.after));
            stem.encode(encoder);
        })
    }

    /// Parses a cursor.
    ///
    /// # Errors
    /// Returns an error if [`Cursor::to_text`] did not create the text.
    pub(crate) fn from_text(text: &str) -> Result<Self, Error> {
        let cursor = unseal(text, Self::decode)?;
        let is_valid =
            cursor.revision != Revision(0) && cursor.range.contains(cursor.after.as_bytes());
        if is_valid { Ok(cursor) } else { Err(invalid()) }
    }

    fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        decoder.version("cursor version", &[VERSION])?;
        let order = if decoder.bool("order")? { Order::Descending } else { Order::Ascending };
        let revision = Revision(decoder.u64("revision")?);
        let count = Some(decoder.u64("count")?).filter(|&count| count != NOT_COUNTED);
        let range = KeyRange::decode(decoder)?;
        let after = decoder.bytes("after")?;
        let stem = Stem::decode(decoder);
        let (range, after) = (stem.range(&range), stem.key(&after));
        Ok(Self { revision, count, range, order, after })
    }
}

/// The bytes with which all keys of a range begin. A cursor stores them once, as its last field, because three long keys would
/// not fit into a URL.
pub(crate) struct Stem(Bytes);

impl Stem {
    /// Returns the stem of a range, and the range without it.
    pub(crate) fn split(KeyRange { start, end }: &KeyRange) -> (Self, KeyRange) {
        let common = start.iter().zip(end.iter().flatten()).take_while(|(a, b)| a == b).count();
        let length = if common < STEM_BYTES_MIN { 0 } else { common };
        let end = end.as_ref().map(|end| end.slice(length..));
        (Self(start.slice(..length)), KeyRange { start: start.slice(length..), end })
    }

    /// Returns a key of the range without the stem.
    pub(crate) fn strip<'a>(&self, key: &'a Key) -> &'a [u8] {
        key.as_bytes().get(self.0.len()..).unwrap_or_default()
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.raw(&self.0);
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Self {
        Self(decoder.rest())
    }

    /// Reverses [`Self::strip`].
    pub(crate) fn key(&self, rest: &[u8]) -> Key {
        Key::new([&self.0[..], rest].concat())
    }

    /// Reverses [`Self::split`].
    pub(crate) fn range(&self, rest: &KeyRange) -> KeyRange {
        let whole = |rest: &Bytes| self.key(rest).bytes().clone();
        KeyRange { start: whole(&rest.start), end: rest.end.as_ref().map(whole) }
    }
}

/// Returns the text of a cursor with the fields that `encode` writes.
pub(crate) fn seal(encode: impl FnOnce(&mut Encoder<'_>)) -> String {
    let mut out = Vec::with_capacity(64);
    encode(&mut Encoder::new(&mut out));
    let checksum = crc32c::crc32c(&out);
    Encoder::new(&mut out).u32(checksum);
    URL_SAFE_NO_PAD.encode(out)
}

/// Checks a text of [`seal`], and decodes all its fields.
pub(crate) fn unseal<T>(
    text: &str,
    decode: impl FnOnce(&mut Decoder) -> Result<T, DecodeError>,
) -> Result<T, Error> {
    let bytes = URL_SAFE_NO_PAD.decode(text).unwrap_or_default();
    let (fields, _) = (bytes.split_last_chunk::<4>())
        .filter(|(fields, checksum)| **checksum == crc32c::crc32c(fields).to_le_bytes())
        .ok_or_else(invalid)?;
    let mut decoder = Decoder::new(Bytes::copy_from_slice(fields));
    decode(&mut decoder).ok().filter(|_| decoder.finish().is_ok()).ok_or_else(invalid)
}

fn invalid() -> Error {
    Error::new(ErrorCode::BadRequest, "the parameter `cursor` is invalid")
        .hint(for_http("send `next` of the last page unchanged, or omit the cursor parameter"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cursors() -> [Cursor; 2] {
        let ascending = Cursor {
            revision: Revision(42),
            count: Some(7),
            range: KeyRange::prefix("app/"),
            order: Order::Ascending,
            after: "app/ü".into(),
        };
        let descending = Cursor {
            range: KeyRange::all(),
            order: Order::Descending,
            count: None,
            after: Key::new(&b"\xff"[..]),
            ..ascending.clone()
        };
        [ascending, descending]
    }

    #[test]
    fn from_text_returns_encoded_cursor() {
        for cursor in cursors() {
            let text = cursor.to_text();
            assert!(text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)));
            assert_eq!(Cursor::from_text(&text).unwrap(), cursor);
        }
    }

    #[test]
    fn from_text_rejects_truncated_or_changed_cursor() {
        for text in cursors().map(|cursor| cursor.to_text()) {
            for length in 0..text.len() {
                assert!(Cursor::from_text(&text[..length]).is_err());
            }
            for position in 0..text.len() {
                let mut changed = text.clone().into_bytes();
                changed[position] = if changed[position] == b'A' { b'B' } else { b'A' };
                let changed = String::from_utf8(changed).unwrap();
                assert!(Cursor::from_text(&changed).is_err(), "{changed}");
            }
            assert!(Cursor::from_text(&format!("{text}A")).is_err());
        }
    }

    #[test]
    fn from_text_rejects_key_outside_of_range() {
        let [cursor, _] = cursors();
        let text = Cursor { after: "b".into(), ..cursor }.to_text();
        assert!(Cursor::from_text(&text).is_err());
    }
}
