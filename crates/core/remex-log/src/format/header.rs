//! The segment header, which is the first block of a segment.

use bytes::Bytes;
use remex_model::{DecodeError, Decoder, Encoder};

use super::{BLOCK, COUNTER_MAX, VERSION};
use crate::{HardState, Owner, Position};

const MAGIC: &[u8; 8] = b"REMEXLOG";

/// Offset of the header checksum. All format versions have it in the last four bytes of the block.
const CHECKSUM_OFFSET: usize = BLOCK - 4;

/// Describes a segment and the state of the log before it. The header is synced before the file
/// gets its final name, and never changes afterwards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) owner: Owner,
    /// Number of the segment, which is also its file name. Starts at 1 and increases, possibly with
    /// gaps.
    pub(crate) sequence: u64,
    /// Random key for the checksums of all log records in the segment.
    pub(crate) salt: u64,
    /// The previous segment, or `None` for the first segment of a log.
    pub(crate) previous: Option<Previous>,
    /// The last entry before this segment, or zeros.
    pub(crate) base: Position,
    /// The hard state before this segment.
    pub(crate) hard_state: HardState,
    /// Size of the file.
    pub(crate) segment_bytes: u64,
    /// All log records before this offset were synced before the segment file got its final name.
    pub(crate) synced_to: u64,
}

/// Description of the previous segment. All its data was durable before the new header was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Previous {
    pub(crate) sequence: u64,
    pub(crate) salt: u64,
    /// Offset where the valid data of the previous segment ends. Recovery ignores any later data in
    /// that segment.
    pub(crate) end: u64,
}

/// Reason why a block is not a valid header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderError {
    Damaged(&'static str),
    Version(u32),
}

impl From<DecodeError> for HeaderError {
    fn from(_: DecodeError) -> Self {
        Self::Damaged("length")
    }
}

impl Header {
    /// Offset of the salt in the block. A new segment reads the old salt of its file, to choose a
    /// different one.
    pub(crate) const SALT_OFFSET: u64 = 40;

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut block = Vec::with_capacity(BLOCK);
        let mut encoder = Encoder::new(&mut block);
        encoder.raw(MAGIC);
        encoder.u32(VERSION);
        encoder.u32(0);
        encoder.u64(self.owner.cluster);
        encoder.u64(self.owner.node);
        encoder.u64(self.sequence);
        encoder.u64(self.salt);
        let previous = self.previous.unwrap_or(Previous { sequence: 0, salt: 0, end: 0 });
        encoder.u64(previous.sequence);
        encoder.u64(previous.salt);
        encoder.u64(previous.end);
        encoder.u64(self.base.index);
        encoder.u64(self.base.term);
        encoder.u64(self.hard_state.term);
        encoder.u64(self.hard_state.vote);
        encoder.u64(self.hard_state.commit);
        encoder.u64(self.segment_bytes);
        encoder.u64(self.synced_to);
        block.resize(CHECKSUM_OFFSET, 0);
        let checksum = crc32c::crc32c(&block);
        Encoder::new(&mut block).u32(checksum);
        block
    }

    /// Decodes a header. Checks the checksum first, because a damaged version number must not look
    /// like a newer release.
    pub(crate) fn decode(block: &[u8]) -> Result<Self, HeaderError> {
        let whole = block.get(..BLOCK).and_then(|block| block.split_last_chunk::<4>());
        let (body, checksum) = whole.ok_or(HeaderError::Damaged("length"))?;
        if crc32c::crc32c(body) != u32::from_le_bytes(*checksum) {
            return Err(HeaderError::Damaged("checksum"));
        }
        let fields = body.strip_prefix(MAGIC).ok_or(HeaderError::Damaged("magic"))?;
        let mut decoder = Decoder::new(Bytes::copy_from_slice(fields));
        let version = decoder.u32("version")?;
        if version != VERSION {
            return Err(HeaderError::Version(version));
        }
        if decoder.u32("reserved")? != 0 {
            return Err(HeaderError::Damaged("reserved"));
        }
        let mut next = || decoder.u64("field");
        let owner = Owner { cluster: next()?, node: next()? };
        let (sequence, salt) = (next()?, next()?);
        let previous = Previous { sequence: next()?, salt: next()?, end: next()? };
        let base = Position { index: next()?, term: next()? };
        let hard_state = HardState { term: next()?, vote: next()?, commit: next()? };
        let (segment_bytes, synced_to) = (next()?, next()?);
        let previous = (previous.sequence != 0).then_some(previous);
        if sequence <= previous.map_or(0, |previous| previous.sequence) {
            return Err(HeaderError::Damaged("order of segments"));
        }
        if sequence > COUNTER_MAX {
            return Err(HeaderError::Damaged("sequence"));
        }
        if base.index > COUNTER_MAX {
            return Err(HeaderError::Damaged("index"));
        }
        Ok(Self { owner, sequence, salt, previous, base, hard_state, segment_bytes, synced_to })
    }
}
