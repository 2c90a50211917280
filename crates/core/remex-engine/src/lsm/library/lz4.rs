//! Decompresses into the memory of a `Slice`, which can be filled only from a reader.

use std::io::{self, Read};

use lsm_tree::Slice;

/// Returns `None` unless the result has exactly this length.
pub(crate) fn decompress(compressed: &[u8], bytes: usize) -> Option<Slice> {
    Slice::from_reader(&mut Lz4(compressed), bytes).ok()
}

/// Compressed bytes, which a single read must take.
struct Lz4<'a>(&'a [u8]);

impl Read for Lz4<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        lz4_flex::decompress_into(std::mem::take(&mut self.0), out)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.to_string()))
    }
}
