//! [`Extent`]: one entry of the index at the end of a file.

use bytes::{Buf, BufMut};
use xxhash_rust::xxh3::xxh3_64;

/// Frames with consecutive addresses, up to the offset of the next extent.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    pub(super) address: u64,
    pub(super) offset: u64,
}

impl Extent {
    /// Returns the position of a frame, if a file with these extents and this size of its frames contains it.
    pub(super) fn find_offset(extents: &[Self], frame_bytes: u64, address: u64) -> Option<u64> {
        let (before, after) = extents.split_at(extents.partition_point(|it| it.address <= address));
        let end = after.first().map_or(frame_bytes, |next| next.offset);
        let offset = before.last().map(|it| it.offset.saturating_add(address - it.address));
        offset.filter(|offset| *offset < end)
    }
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
