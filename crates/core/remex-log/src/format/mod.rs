//! Format of the log on disk, version 1. `docs/reference/data-format.md` describes it in tables,
//! and `tests/log/format-1.hex` contains an example.
//!
//! A segment consists of blocks of 4 KiB. The first block is the header, and each group starts at a
//! block. All integers are little-endian. Every CRC-32C checksum includes the salt of the segment
//! and the offset of the group. So old data in a reused file, or data at a wrong position, never
//! looks like a valid group.
//!
//! This module does no I/O, and its decoders never panic.
#![deny(clippy::indexing_slicing)]

mod correction;
mod group;
mod header;
mod record;

pub use correction::correct_flipped_bit;
pub(crate) use group::{Frame, GROUP_HEADER_BYTES, GroupBuffer, GroupHeader};
pub(crate) use header::{Header, HeaderError, Previous};
pub(crate) use record::{ENTRY_BYTES_MIN, LEAD_BYTES_MAX, Record, records};

pub(crate) const VERSION: u32 = 1;

/// Unit of all positions in a segment. It is a multiple of the usual sector sizes, so an append never changes a sector
/// with synced data. With larger memory pages or file system blocks, the kernel may write earlier blocks again with the
/// same bytes. That is safe if a power cut leaves each sector either old or new.
pub(crate) const BLOCK_BYTES: u64 = 4096;

pub(crate) const BLOCK: usize = 4096;

/// No real log reaches this index or this number of a file. The decoders refuse larger ones, so that the next one cannot overflow.
pub(crate) const COUNTER_MAX: u64 = 1 << 63;

/// Returns the initial checksum for data at an offset of a segment.
fn keyed_checksum(salt: u64, offset: u64) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&salt.to_le_bytes()), &offset.to_le_bytes())
}

#[cfg(test)]
mod tests;
