//! Groups of log records. Each write to the log is one group.

use bytes::{Buf, BufMut, Bytes};

use super::record::{self, Record};
use super::{BLOCK, BLOCK_BYTES, keyed_checksum};
use crate::LogEntry;

/// Size of the header before each group of log records, in bytes.
pub(crate) const GROUP_HEADER_BYTES: usize = 32;

pub(super) const MAGIC: &[u8; 4] = b"RXLG";

/// Size of the header fields that the header checksum covers.
const FIELD_BYTES: usize = 20;

/// Returns the first bytes of the salt of a log segment. They identify the groups of log records in
/// this segment even if a checksum is wrong.
fn tag(salt: u64) -> [u8; 4] {
    let [a, b, c, d, ..] = salt.to_le_bytes();
    [a, b, c, d]
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupHeader {
    pub(crate) payload_checksum: u32,
    pub(crate) payload_bytes: u32,
    /// Number of records in the payload.
    pub(crate) records: u32,
    /// All data before this offset of the log segment was synced when this group of log records was
    /// written.
    pub(crate) synced_to: u64,
}

/// Result of searching for a group of log records at the start of a disk block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    /// A valid header of a group of log records. The records are not checked yet.
    Header(GroupHeader),
    /// A header with the tag of this log segment, but a wrong checksum.
    Damaged,
    /// No log records of this segment: zeros, or old data of a reused file.
    Foreign,
}

impl Frame {
    /// Checks the first bytes of a block.
    ///
    /// The checksum of a group of log records does not cover the magic number and the tag. So a
    /// group with a valid checksum is valid without them. If the checksum is wrong, the tag still
    /// identifies the group. So a single flipped bit cannot make a group look as if it had never
    /// been written.
    pub(crate) fn parse(block: &[u8], salt: u64, offset: u64) -> Self {
        let Some(mut header) = block.get(..GROUP_HEADER_BYTES) else {
            return Self::Foreign;
        };
        header.advance(MAGIC.len() + tag(salt).len());
        let checksum = header.get_u32_le();
        if crc32c::crc32c_append(keyed_checksum(salt, offset), header) == checksum {
            return Self::Header(GroupHeader {
                payload_checksum: header.get_u32_le(),
                payload_bytes: header.get_u32_le(),
                records: header.get_u32_le(),
                synced_to: header.get_u64_le(),
            });
        }
        if Self::has_tag(block, salt) { Self::Damaged } else { Self::Foreign }
    }

    /// Whether the block has the tag of this segment. The search through old data checks the tag in
    /// addition to the checksum, because a 32-bit checksum can be valid by chance.
    pub(crate) fn has_tag(block: &[u8], salt: u64) -> bool {
        block.get(4..8) == Some(&tag(salt)[..])
    }
}

impl GroupHeader {
    /// Returns the size of the header and the payload.
    pub(crate) fn bytes(&self) -> usize {
        GROUP_HEADER_BYTES + self.payload_bytes as usize
    }

    /// Returns the size of a group of log records on disk, rounded up to whole blocks.
    pub(crate) fn bytes_padded(&self) -> u64 {
        (self.bytes() as u64).next_multiple_of(BLOCK_BYTES)
    }

    /// Returns the payload of a group of log records if its checksum is correct.
    pub(crate) fn payload<'a>(&self, group: &'a [u8], salt: u64, offset: u64) -> Option<&'a [u8]> {
        let payload = group.get(GROUP_HEADER_BYTES..self.bytes())?;
        let checksum = crc32c::crc32c_append(keyed_checksum(salt, offset), payload);
        (checksum == self.payload_checksum).then_some(payload)
    }

    /// Checks a whole group of log records. Returns its payload without copying it.
    pub(crate) fn open(group: Bytes, salt: u64, offset: u64) -> Option<(Self, Bytes)> {
        let Frame::Header(header) = Frame::parse(&group, salt, offset) else {
            return None;
        };
        header.payload(&group, salt, offset)?;
        Some((header, group.slice(GROUP_HEADER_BYTES..header.bytes())))
    }
}

/// A reusable buffer that encodes the records of one write.
#[derive(Debug)]
pub(crate) struct GroupBuffer {
    bytes: Vec<u8>,
    records: u32,
}

impl GroupBuffer {
    pub(crate) fn new() -> Self {
        Self { bytes: vec![0; GROUP_HEADER_BYTES], records: 0 }
    }

    /// Returns the current size of the header and the payload.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn clear(&mut self) {
        self.bytes.truncate(GROUP_HEADER_BYTES);
        self.records = 0;
    }

    pub(crate) fn push(&mut self, record: &Record) {
        record.encode(&mut self.bytes);
        self.records += 1;
    }

    pub(crate) fn push_entry(&mut self, entry: &LogEntry) {
        record::encode_entry(entry, &mut self.bytes);
        self.records += 1;
    }

    pub(crate) fn push_payload(&mut self, payload: &[u8], records: u32) {
        self.bytes.extend_from_slice(payload);
        self.records += records;
    }

    /// Completes a group of log records: writes the header, and pads the group to whole blocks.
    /// Returns the bytes to write at `offset`.
    pub(crate) fn finish(&mut self, salt: u64, offset: u64, synced_to: u64) -> &[u8] {
        let payload_bytes = self.bytes.len() - GROUP_HEADER_BYTES;
        self.bytes.resize(self.bytes.len().next_multiple_of(BLOCK), 0);
        let (mut header, rest) = self.bytes.split_at_mut(GROUP_HEADER_BYTES);
        let payload = rest.split_at(payload_bytes).0;
        let key = keyed_checksum(salt, offset);
        let mut fields = [0; FIELD_BYTES];
        let mut out = &mut fields[..];
        out.put_u32_le(crc32c::crc32c_append(key, payload));
        out.put_u32_le(u32::try_from(payload_bytes).expect("a group is far below 4 GiB"));
        out.put_u32_le(self.records);
        out.put_u64_le(synced_to);
        header.put_slice(MAGIC);
        header.put_slice(&tag(salt));
        header.put_u32_le(crc32c::crc32c_append(key, &fields));
        header.put_slice(&fields);
        &self.bytes
    }
}
