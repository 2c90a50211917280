//! Writes data again that may not be durable. After a failed sync, this data may exist only in the
//! page cache. Writing and syncing it again makes it durable.

use std::ops::Range;

use super::replay::Reader;
use crate::error::{IoFailure, failed, failed_at};
use crate::format::{BLOCK_BYTES, GroupBuffer};
use crate::segment::Segment;
use crate::{Disk, DiskFile, OpenError, Spare};

/// Number of bytes in one write. It limits the memory, because the range can be almost a whole segment.
const PIECE_BYTES: usize = 1024 * 1024;

/// Copies groups from a segment to the start of a spare file, with checksums for their new
/// positions. The copy becomes durable together with the header of the new segment.
pub(super) fn copy_groups<D: Disk>(
    old: &Segment<D::File>,
    range: Range<u64>,
    spare: &Spare<D>,
    salt: u64,
    disk_error: impl Fn(IoFailure) -> OpenError,
) -> Result<(), OpenError> {
    let mut reader = Reader::new(old);
    let mut buffer = GroupBuffer::new();
    let mut offset = range.start;
    while offset < range.end {
        let proof = "the group was intact a moment ago";
        let (header, payload) = reader.synced_group(offset, range.end, proof)?;
        buffer.clear();
        buffer.push_payload(&payload, header.records);
        let new_offset = offset - range.start + BLOCK_BYTES;
        // The header of the new segment will contain the offset up to which its data is synced. So
        // the copied records need not contain it.
        let group = buffer.finish(salt, new_offset, BLOCK_BYTES);
        let written = spare.file.write_all_at(group, new_offset);
        written.map_err(failed_at("write", &spare.name, new_offset)).map_err(&disk_error)?;
        offset += header.bytes_padded();
    }
    Ok(())
}

/// Writes groups again at their old position and syncs them. This works on a full disk, because
/// existing data can be overwritten. The written bytes do not change, so a crash is harmless.
pub(super) fn rewrite_in_place<F: DiskFile>(
    segment: &Segment<F>,
    range: Range<u64>,
    disk_error: impl Fn(IoFailure) -> OpenError,
) -> Result<(), OpenError> {
    let mut reader = Reader::new(segment);
    let mut offset = range.start;
    while offset < range.end {
        let count = usize::try_from(range.end - offset).unwrap_or(usize::MAX).min(PIECE_BYTES);
        let piece = reader.bytes(offset, count)?;
        if piece.len() < count {
            return Err(
                reader.corrupt(offset, "the file ends in the middle of a group of log records")
            );
        }
        let written = segment.file.write_all_at(piece, offset);
        written.map_err(failed_at("write", &segment.name, offset)).map_err(&disk_error)?;
        offset += count as u64;
    }
    segment.file.sync().map_err(failed("sync", &segment.name)).map_err(disk_error)
}
