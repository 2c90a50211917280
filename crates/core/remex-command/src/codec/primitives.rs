//! Encoder and decoder for integers (little-endian) and for byte strings with a length prefix.
//!
//! Log records, peer messages and stored rows use this encoding. Each of these formats has its own
//! types and its own version byte. Decoding never panics, and never allocates more memory than the
//! input has bytes.

use bytes::{Buf, BufMut, Bytes};
use thiserror::Error;

/// Why bytes could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// The input ended inside a field.
    #[error("the data ends in the middle of the field `{0}`")]
    Truncated(&'static str),
    /// A tag, a version or a flag has a value that this program does not know.
    #[error("the field `{field}` has the unknown value {value}")]
    Unknown {
        /// The field.
        field: &'static str,
        /// Its value.
        value: u64,
    },
    /// The input continues after the last field.
    #[error("the data has {0} more bytes after the last field")]
    Trailing(usize),
}

impl DecodeError {
    /// Creates the error for an unknown value of `field`.
    pub fn unknown(field: &'static str, value: impl Into<u64>) -> Self {
        Self::Unknown { field, value: value.into() }
    }
}

/// Appends encoded values to a byte vector.
#[derive(Debug)]
pub struct Encoder<'a> {
    out: &'a mut Vec<u8>,
}

impl<'a> Encoder<'a> {
    /// Creates an encoder that appends to `out`.
    pub fn new(out: &'a mut Vec<u8>) -> Self {
        Self { out }
    }

    /// Appends one byte.
    pub fn u8(&mut self, value: u8) {
        self.out.put_u8(value);
    }

    /// Appends a boolean as one byte.
    pub fn bool(&mut self, value: bool) {
        self.out.put_u8(u8::from(value));
    }

    /// Appends a 32-bit integer.
    pub fn u32(&mut self, value: u32) {
        self.out.put_u32_le(value);
    }

    /// Appends a 64-bit integer.
    pub fn u64(&mut self, value: u64) {
        self.out.put_u64_le(value);
    }

    /// Appends a number of items as a 32-bit integer.
    ///
    /// # Panics
    /// Panics if there are 2³² items or more. [`crate::Limits`] exclude this.
    pub fn count(&mut self, count: usize) {
        self.u32(u32::try_from(count).expect("limits keep counts far below 2^32"));
    }

    /// Appends the length of `bytes` as a 32-bit integer, and the bytes.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.out.put_slice(bytes);
    }

    /// Appends bytes without their length.
    pub fn raw(&mut self, bytes: &[u8]) {
        self.out.put_slice(bytes);
    }

    /// Appends a byte that shows whether a value follows, and the value.
    pub fn option<T>(&mut self, value: Option<T>, encode: impl FnOnce(&mut Self, T)) {
        self.bool(value.is_some());
        if let Some(value) = value {
            encode(self, value);
        }
    }
}

/// Reads encoded values from a buffer. Decoded byte strings share the memory of the buffer.
#[derive(Clone, Debug)]
pub struct Decoder {
    input: Bytes,
}

impl Decoder {
    /// Creates a decoder that reads `input` from its start.
    pub fn new(input: Bytes) -> Self {
        Self { input }
    }

    /// Returns the number of unread bytes.
    pub fn remaining(&self) -> usize {
        self.input.len()
    }

    /// Returns the next byte without reading it.
    #[doc(hidden)]
    pub fn peek(&self) -> Option<u8> {
        self.input.first().copied()
    }

    /// Reads a fixed number of bytes.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if the input is shorter.
    pub fn array<const N: usize>(&mut self, field: &'static str) -> Result<[u8; N], DecodeError> {
        let value = *self.input.first_chunk::<N>().ok_or(DecodeError::Truncated(field))?;
        self.input.advance(N);
        Ok(value)
    }

    /// Reads one byte.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] with the name `field` if the input ends too early.
    pub fn u8(&mut self, field: &'static str) -> Result<u8, DecodeError> {
        Ok(self.array::<1>(field)?[0])
    }

    /// Reads a boolean.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if the input is empty. [`DecodeError::Unknown`] if the byte is
    /// neither 0 nor 1.
    pub fn bool(&mut self, field: &'static str) -> Result<bool, DecodeError> {
        match self.u8(field)? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(DecodeError::unknown(field, other)),
        }
    }

    /// Reads a version byte, which must be one of the `known` versions.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if the input is empty. [`DecodeError::Unknown`] if the version is
    /// not in `known`.
    pub fn version(&mut self, field: &'static str, known: &[u8]) -> Result<u8, DecodeError> {
        match self.u8(field)? {
            version if known.contains(&version) => Ok(version),
            other => Err(DecodeError::unknown(field, other)),
        }
    }

    /// Reads a 32-bit integer.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if the input ends too early.
    pub fn u32(&mut self, field: &'static str) -> Result<u32, DecodeError> {
        Ok(u32::from_le_bytes(self.array(field)?))
    }

    /// Reads a 64-bit integer.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if the input ends too early.
    pub fn u64(&mut self, field: &'static str) -> Result<u64, DecodeError> {
        Ok(u64::from_le_bytes(self.array(field)?))
    }

    /// Reads a number of items, each at least `item_bytes_min` bytes long. Rejects a number that does not
    /// fit into the rest of the input, so that the caller can allocate memory for the items.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if the input is too short for this number of items.
    pub fn count(
        &mut self,
        item_bytes_min: usize,
        field: &'static str,
    ) -> Result<usize, DecodeError> {
        let count = self.u32(field)? as usize;
        if count.saturating_mul(item_bytes_min.max(1)) > self.remaining() {
            return Err(DecodeError::Truncated(field));
        }
        Ok(count)
    }

    /// Reads a number of items like [`Decoder::count`], and then the items with `decode`.
    ///
    /// # Errors
    /// Fails if the input is too short for the number of items, or if `decode` fails for an item.
    pub fn list<T, L: FromIterator<T>>(
        &mut self,
        item_bytes_min: usize,
        field: &'static str,
        decode: impl Fn(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<L, DecodeError> {
        (0..self.count(item_bytes_min, field)?).map(|_| decode(self)).collect()
    }

    /// Reads a byte string. The result shares the memory of the input.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if the input ends too early.
    pub fn bytes(&mut self, field: &'static str) -> Result<Bytes, DecodeError> {
        let length = self.count(1, field)?;
        Ok(self.input.split_to(length))
    }

    /// Skips a byte string.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if the input ends too early.
    pub fn skip_bytes(&mut self, field: &'static str) -> Result<(), DecodeError> {
        let length = self.count(1, field)?;
        self.input.advance(length);
        Ok(())
    }

    /// Reads a byte string as UTF-8 text.
    ///
    /// # Errors
    /// [`DecodeError::Truncated`] if the input ends too early. [`DecodeError::Unknown`] with the
    /// first invalid byte if the bytes are not UTF-8.
    pub fn text(&mut self, field: &'static str) -> Result<String, DecodeError> {
        String::from_utf8(self.bytes(field)?.into()).map_err(|error| {
            let invalid = error.as_bytes()[error.utf8_error().valid_up_to()];
            DecodeError::unknown(field, invalid)
        })
    }

    /// Reads the encoding of [`Encoder::option`].
    ///
    /// # Errors
    /// Fails if the input is too short, or if `decode` fails.
    pub fn option<T>(
        &mut self,
        field: &'static str,
        decode: impl FnOnce(&mut Self, &'static str) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, DecodeError> {
        self.bool(field)?.then(|| decode(self, field)).transpose()
    }

    /// Returns the unread bytes.
    pub fn rest(&mut self) -> Bytes {
        std::mem::take(&mut self.input)
    }

    /// Checks that the whole input was read.
    ///
    /// # Errors
    /// [`DecodeError::Trailing`] if there are unread bytes.
    pub fn finish(self) -> Result<(), DecodeError> {
        match self.input.len() {
            0 => Ok(()),
            unread => Err(DecodeError::Trailing(unread)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoder_reads_values_of_encoder() {
        let mut out = Vec::new();
        let mut encoder = Encoder::new(&mut out);
        encoder.u8(7);
        encoder.bool(true);
        encoder.u32(0xdead_beef);
        encoder.u64(u64::MAX);
        encoder.bytes(b"abc");
        let mut decoder = Decoder::new(Bytes::from(out));
        assert_eq!(decoder.u8("a"), Ok(7));
        assert_eq!(decoder.bool("b"), Ok(true));
        assert_eq!(decoder.u32("c"), Ok(0xdead_beef));
        assert_eq!(decoder.u64("d"), Ok(u64::MAX));
        assert_eq!(decoder.bytes("e").as_deref(), Ok(&b"abc"[..]));
        assert_eq!(decoder.finish(), Ok(()));
    }

    #[test]
    fn decoder_rejects_length_beyond_end_of_input() {
        let huge = Bytes::from_static(&[0xff, 0xff, 0xff, 0xff, 0]);
        assert_eq!(Decoder::new(huge.clone()).bytes("x"), Err(DecodeError::Truncated("x")));
        assert_eq!(Decoder::new(huge.clone()).skip_bytes("x"), Err(DecodeError::Truncated("x")));
        assert_eq!(Decoder::new(huge).count(8, "y"), Err(DecodeError::Truncated("y")));
        assert_eq!(Decoder::new(Bytes::new()).u64("z"), Err(DecodeError::Truncated("z")));
    }
}
