//! Keys and ranges of keys.

use std::fmt;

use bytes::Bytes;

use crate::{DecodeError, Decoder, Encoder};

/// A key. The store accepts any bytes, the HTTP APIs accept only text. Keys are compared byte by byte,
/// without Unicode normalization. Clones share their memory.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(Bytes);

impl Key {
    /// Creates a key from any bytes. [`crate::Limits::admit_key`] checks the length.
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        Self(bytes.into())
    }

    /// Returns the bytes of the key.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the bytes of the key as a shared buffer.
    pub fn bytes(&self) -> &Bytes {
        &self.0
    }

    /// Returns the key as text. `None` if the key is not UTF-8.
    pub fn as_text(&self) -> Option<&str> {
        std::str::from_utf8(&self.0).ok()
    }

    /// Returns the length that the key limit applies to: characters for UTF-8, otherwise bytes.
    pub fn chars(&self) -> usize {
        self.as_text().map_or(self.0.len(), |text| text.chars().count())
    }
}

impl<T: AsRef<str>> From<T> for Key {
    fn from(text: T) -> Self {
        Self(Bytes::copy_from_slice(text.as_ref().as_bytes()))
    }
}

impl From<&Key> for Key {
    fn from(key: &Key) -> Self {
        key.clone()
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Key({:?})", String::from_utf8_lossy(&self.0))
    }
}

/// The keys from `start` (included) to `end` (excluded).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRange {
    /// Start of the range.
    pub start: Bytes,
    /// End of the range. `None` for a range without an upper bound.
    pub end: Option<Bytes>,
}

impl KeyRange {
    /// Returns the range of all keys.
    pub fn all() -> Self {
        Self::default()
    }

    /// Returns the range that contains only this key.
    pub fn single(key: &Key) -> Self {
        let end = [key.as_bytes(), &[0]].concat();
        Self { start: key.bytes().clone(), end: Some(end.into()) }
    }

    /// Returns the range of all keys that begin with `prefix`.
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        let start: Bytes = prefix.into();
        // The end is the prefix up to its last byte below 0xff, with that byte incremented.
        let end = start.iter().rposition(|&byte| byte != 0xff).map(|last| {
            let mut end = start[..=last].to_vec();
            end[last] += 1;
            end.into()
        });
        Self { start, end }
    }

    /// Returns the key if the range contains exactly one possible key.
    pub fn as_key(&self) -> Option<Key> {
        let start = self.end.as_ref()?.strip_suffix(&[0])?;
        (start == self.start).then(|| Key::new(self.start.clone()))
    }

    /// Returns whether `key` is in the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        key >= &self.start[..] && self.end.as_ref().is_none_or(|end| key < &end[..])
    }

    /// Returns whether the range cannot contain any key.
    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| end <= &self.start)
    }

    /// Returns the keys that are in both ranges.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let end = self.end.iter().chain(&other.end).min().cloned();
        Self { start: self.start.clone().max(other.start.clone()), end }
    }

    /// Encodes the range as `bytes start, u8 has end, [bytes end]`.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.bytes(&self.start);
        encoder.bool(self.end.is_some());
        if let Some(end) = &self.end {
            encoder.bytes(end);
        }
    }

    /// Decodes a range.
    ///
    /// # Errors
    /// Returns an error if the input is incomplete or not a range.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let start = decoder.bytes("range start")?;
        let end = match decoder.bool("range has end")? {
            true => Some(decoder.bytes("range end")?),
            false => None,
        };
        Ok(Self { start, end })
    }

    /// Returns the number of bytes of both bounds.
    pub(crate) fn data_bytes(&self) -> usize {
        self.start.len() + self.end.as_ref().map_or(0, Bytes::len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_range_contains_only_keys_with_the_prefix() {
        let range = KeyRange::prefix("app/");
        assert!(range.contains(b"app/"));
        assert!(range.contains("app/\u{10ffff}".as_bytes()));
        assert!(!range.contains(b"app"));
        assert!(!range.contains(b"app0"));
    }

    #[test]
    fn single_range_contains_only_its_key() {
        let range = KeyRange::single(&"app".into());
        assert!(range.contains(b"app"));
        assert!(!range.contains(b"ap") && !range.contains(b"app\0") && !range.contains(b"appa"));
    }

    #[test]
    fn prefix_range_of_ff_bytes_has_no_end() {
        assert_eq!(KeyRange::prefix(&b"\xff\xff"[..]).end, None);
        assert_eq!(KeyRange::prefix(&b"a\xff"[..]).end.as_deref(), Some(&b"b"[..]));
        assert!(KeyRange::prefix("").contains(b"anything"));
    }

    #[test]
    fn length_of_key_counts_characters_of_text_and_bytes_of_other_keys() {
        assert_eq!(Key::from("äöü").chars(), 3);
        assert_eq!(Key::new(&b"\xff\xfe"[..]).chars(), 2);
    }
}
