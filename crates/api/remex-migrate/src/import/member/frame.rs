//! Reads the frames in a file of etcd's write-ahead log, and tells an interrupted write from damage.
//!
//! ```text
//! file:   frames, and then zeros, because etcd allocates the file in advance
//! frame:  u56 length of the record, u8 0x80 + length of the padding (little-endian), record, padding to 8 bytes
//! record: kind, CRC-32C of the data of all records so far, data (protobuf)
//! ```
//!
//! etcd has never acknowledged a write that a crash has interrupted, so such a frame can be ignored. Ignoring any other
//! invalid frame would lose acknowledged writes.
#![warn(clippy::indexing_slicing)]

use bytes::Bytes;
use prost::Message;

/// A disk writes this many bytes atomically.
const SECTOR_BYTES: usize = 512;

const HEADER_BYTES: usize = 8;

/// The bits of the header that have the length of the record.
const LENGTH_MASK: u64 = u64::MAX >> 8;

/// Maximum size of a record without its data: three tags, 1 byte for the kind, and 5 each for the checksum and the data's length.
const FIELDS_BYTES_MAX: usize = 14;

// In protobuf, these bytes begin the three fields of a `Record`.
const KIND_TAG: u8 = 0x08;
const CHECKSUM_TAG: u8 = 0x10;
const DATA_TAG: u8 = 0x1a;

#[derive(Clone, Message)]
pub(super) struct Record {
    #[prost(int64, tag = 1)]
    pub(super) kind: i64,
    #[prost(uint32, tag = 2)]
    pub(super) checksum: u32,
    #[prost(bytes = "bytes", tag = 3)]
    pub(super) data: Bytes,
}

impl Record {
    /// Returns whether this record is intact, and follows the record that has `checksum`.
    pub(super) fn continues(&self, checksum: u32) -> bool {
        crc32c::crc32c_append(checksum, &self.data) == self.checksum
    }
}

/// A record at its place in a file.
pub(super) struct Frame {
    pub(super) record: Record,
    /// The offset of the next frame.
    pub(super) end: usize,
}

impl Frame {
    /// Returns `None` if no complete frame begins at this offset. The caller must check the checksum.
    pub(super) fn read(file: &[u8], offset: usize) -> Option<Self> {
        let bytes = file.get(offset..)?;
        let record_end = read_length(bytes)?.checked_add(HEADER_BYTES)?;
        let record = Record::decode(bytes.get(HEADER_BYTES..record_end)?).ok()?;
        Some(Self { record, end: offset + record_end.next_multiple_of(8) })
    }
}

/// Returns the length of the record in the frame with which these bytes begin. `None` unless the header and the fields
/// of the record agree on it.
fn read_length(frame: &[u8]) -> Option<usize> {
    let (header, record) = frame.split_first_chunk::<HEADER_BYTES>()?;
    let length = usize::try_from(u64::from_le_bytes(*header) & LENGTH_MASK).ok()?;
    // The header has no checksum, so the fields of the record must confirm it. Otherwise, a damaged length could reach
    // beyond all later frames, and would look like an interrupted write.
    if length == 0 || measure_record(record, length)? != length {
        return None;
    }
    Some(length)
}

/// Returns the length that a record has according to its own fields. Only fields that begin before `limit`, the length in the
/// header, count, because the next frame may follow. The data itself need not be there.
fn measure_record(record: &[u8], limit: usize) -> Option<usize> {
    let mut rest = record;
    let mut data_bytes = 0;
    // Each field is optional. It begins with its tag and a number, which for the data is the length.
    for tag in [KIND_TAG, CHECKSUM_TAG, DATA_TAG] {
        if record.len() - rest.len() >= limit {
            break;
        }
        let Some(after_tag) = rest.strip_prefix(&[tag]) else { continue };
        rest = after_tag;
        let number = prost::decode_length_delimiter(&mut rest).ok()?;
        if tag == DATA_TAG {
            data_bytes = number;
        }
    }
    let fields_bytes = record.len() - rest.len();
    fields_bytes.checked_add(data_bytes)
}

/// Returns whether a crash has interrupted the write of an invalid frame. `rest` is the file from that frame on, which
/// is at `offset`.
pub(super) fn is_interrupted(rest: &[u8], offset: usize) -> bool {
    // Without a confirmed length, the write can only have ended within the header or the fields.
    let record_bytes = read_length(rest).unwrap_or(FIELDS_BYTES_MAX);
    let frame_bytes = record_bytes.saturating_add(HEADER_BYTES);
    let Some((frame, after)) = rest.split_at_checked(frame_bytes) else {
        // The file ends within the frame.
        return true;
    };
    // No data may follow the frame: it could be acknowledged entries, and the frame could have lost a sector later.
    if !is_blank(after) {
        return false;
    }
    // The disk has written each sector completely or not at all, so the part of the frame in some sector must be blank.
    let first_part_bytes = frame_bytes.min(SECTOR_BYTES - offset % SECTOR_BYTES);
    let (first_part, later_parts) = frame.split_at(first_part_bytes);
    is_blank(first_part) || later_parts.chunks(SECTOR_BYTES).any(is_blank)
}

/// Returns whether all bytes are 0.
pub(super) fn is_blank(bytes: &[u8]) -> bool {
    // The blank end of a file can have 64 MB, so this compares whole sectors instead of single bytes.
    bytes.chunks(SECTOR_BYTES).all(|part| [0; SECTOR_BYTES].starts_with(part))
}
