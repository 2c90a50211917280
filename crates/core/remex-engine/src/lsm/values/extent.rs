//! [`Extent`]: one entry of the index at the end of a file.

use bytes::{Buf, BufMut};
use xxhash_rust::xxh3::xxh3_64;

/// Frames with consecutive addresses, up to the offset of the next extent.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    pub(super) address: u64,
    pub(super) offset: u64,
}

pub(super) fn encode_extents(extents: &[Extent]) -> Vec<u8> {
    let numbers = extents.iter().flat_map(|extent| [extent.address, extent.offset]);
    let mut stored: Vec<u8> = numbers.flat_map(u64::to_le_bytes).collect();
    stored.put_u64_le(xxh3_64(&stored));
    stored
}

pub(super) fn decode_extents(stored: &[u8]) -> Option<Box<[Extent]>> {
    let (extents, checksum) = stored.split_last_chunk()?;
    let decode = |mut it: &[u8]| Extent { address: it.get_u64_le(), offset: it.get_u64_le() };
    (xxh3_64(extents) == u64::from_le_bytes(*checksum))
        .then(|| extents.chunks_exact(2 * size_of::<u64>()).map(decode).collect())
}
