//! The input of a target is a list of parts, such as the pages of a database or the records of a log.
//!
//! ```text
//! part: separator, u8 kind, data
//! ```
//!
//! A part has no length, padding or checksum. The target adds them, so that a mutation can insert or remove bytes and still
//! reach the code after these checks. Parts of the kind [`DAMAGE`] then test the checks themselves.

const SEPARATOR: &[u8] = b"\xf9PART";

/// Its data is `u8 file, u16 offset, new bytes`. Without new bytes, the file ends at the offset.
const DAMAGE: u8 = b'!';

#[derive(Clone, Copy)]
pub(crate) struct Part<'a> {
    pub(crate) kind: u8,
    pub(crate) data: &'a [u8],
}

/// Encodes one part.
pub(crate) fn part(kind: u8, data: &[u8]) -> Vec<u8> {
    [SEPARATOR, &[kind], data].concat()
}

/// Returns damage to a file that does not exist. In a seed, it changes nothing until the fuzzer mutates it.
pub(crate) fn inactive_damage() -> Vec<u8> {
    part(DAMAGE, &[0x80, 8, 0, 0xff])
}

pub(crate) struct Input<'a> {
    pub(crate) parts: Vec<Part<'a>>,
}

impl<'a> Input<'a> {
    pub(crate) fn split(mut bytes: &'a [u8]) -> Self {
        let mut parts = Vec::new();
        while let Some(start) = memchr::memmem::rfind(bytes, SEPARATOR) {
            if let Some((&kind, data)) = bytes[start + SEPARATOR.len()..].split_first() {
                parts.push(Part { kind, data });
            }
            bytes = &bytes[..start];
        }
        parts.reverse();
        Self { parts }
    }

    /// Returns the data of all parts of one kind.
    pub(crate) fn list(&self, kind: u8) -> impl Iterator<Item = &'a [u8]> {
        self.parts.iter().filter(move |part| part.kind == kind).map(|part| part.data)
    }

    /// Applies the damage to the complete file or stream with this number.
    pub(crate) fn damage(&self, number: usize, file: &mut Vec<u8>) {
        for damage in self.list(DAMAGE) {
            let Some((&[damaged_file, low, high], new)) = damage.split_first_chunk() else {
                continue;
            };
            if usize::from(damaged_file) != number {
                continue;
            }
            let offset = usize::from(u16::from_le_bytes([low, high]));
            if new.is_empty() {
                file.truncate(offset);
            } else if let Some(old) = file.get_mut(offset..offset + new.len()) {
                old.copy_from_slice(new);
            }
        }
    }
}

/// Removes the zeros at the end, on which the fuzzer would waste most mutations.
pub(crate) fn without_padding(block: &[u8]) -> &[u8] {
    let end = block.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    &block[..end]
}
