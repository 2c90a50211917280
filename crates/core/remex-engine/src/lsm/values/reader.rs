//! Reads the values to which rows refer.

use bytes::Bytes;
use lsm_tree::table::block::{BlockType, Header};
use lsm_tree::table::{Block, BlockOffset};
use lsm_tree::{Checksum, Slice, TableId};

use super::file::ValueFile;
use super::format::{Reference, Span, decode_frame, into_value, is_intact};
use super::list::FileList;
use crate::EngineError;
use crate::lsm::block_rows::{READ_BYTES_MAX, admits};
use crate::lsm::key_index::Indexing;

/// The block cache keeps values as the blocks of this table, with their addresses as offsets.
const CACHED_TABLE: TableId = TableId::MAX;

/// The part of a file that was read last. It grows while the caller asks for one frame after the other.
#[derive(Default)]
pub(crate) struct Window {
    file: u64,
    start: u64,
    stored: Vec<u8>,
    /// The size of the frames that were taken from `stored`.
    used_bytes: u64,
}

impl Window {
    /// Returns a frame with a correct checksum.
    pub(super) fn frame(
        &mut self,
        file: &ValueFile,
        offset: u64,
        span: Span,
    ) -> Result<&[u8], EngineError> {
        let (bytes, end) = (u64::from(span.bytes), self.start + self.stored.len() as u64);
        let continues = self.file == file.entry.id && (self.start..=end).contains(&offset);
        if !continues || offset + bytes > end {
            let wanted = if continues { READ_BYTES_MAX.min(2 * self.used_bytes) } else { 0 };
            let available = file.entry.frame_bytes - offset;
            file.read(offset, wanted.min(available).max(bytes), &mut self.stored)?;
            (self.file, self.start, self.used_bytes) = (file.entry.id, offset, 0);
        }
        self.used_bytes += bytes;
        let start = usize::try_from(offset - self.start).map_err(std::io::Error::other)?;
        let frame = self.stored.get(start..start + span.bytes as usize);
        frame.filter(|it| is_intact(span.address, it)).ok_or_else(|| file.damage("value", offset))
    }

    fn value(&mut self, file: &ValueFile, offset: u64, span: Span) -> Result<Slice, EngineError> {
        let value = decode_frame(self.frame(file, offset, span)?);
        // This was one large frame, which should not be in memory twice.
        if self.stored.len() as u64 > READ_BYTES_MAX {
            self.stored = Vec::new();
        }
        value.ok_or_else(|| file.damage("value", offset))
    }
}

/// Reads the values of one view. A result is `None` if a sweep has removed the value.
pub(crate) struct Reader<'a> {
    pub(crate) files: &'a FileList,
    pub(crate) indexing: &'a Indexing,
}

impl Reader<'_> {
    /// Reads the value of a single key. The caller caches large values.
    pub(crate) fn read(
        &self,
        key: &[u8],
        reference: Reference,
    ) -> Result<Option<Bytes>, EngineError> {
        let mut window = Window::default();
        if reference.part().is_some() {
            return self.read_cached(key, reference, &mut window);
        }
        let Some((file, offset)) = self.locate(key, reference.span)? else { return Ok(None) };
        window.frame(file, offset, reference.span)?;
        into_value(window.stored).ok_or_else(|| file.damage("value", offset)).map(Some)
    }

    /// Reads a value for a scan, through the block cache.
    pub(crate) fn read_cached(
        &self,
        key: &[u8],
        reference: Reference,
        window: &mut Window,
    ) -> Result<Option<Bytes>, EngineError> {
        let (span, part) = (reference.span, reference.part());
        let (cache, table) = (&self.indexing.cache, (self.indexing.tree, CACHED_TABLE).into());
        let value = match cache.get_block(table, BlockOffset(span.address)) {
            Some(block) => block.data,
            None => {
                let Some((file, offset)) = self.locate(key, span)? else { return Ok(None) };
                let value = window.value(file, offset, span)?;
                // The scan soon needs the other values of a pack.
                if part.is_some() || admits(self.indexing) {
                    cache.insert_block(table, BlockOffset(span.address), to_block(span, &value));
                }
                value
            }
        };
        let Some(part) = part else { return Ok(Some(Bytes::from_owner(value))) };
        Ok(Some(Bytes::copy_from_slice(value.get(part).ok_or_else(|| missing(span))?)))
    }

    fn locate(&self, key: &[u8], span: Span) -> Result<Option<(&ValueFile, u64)>, EngineError> {
        match self.files.locate(span.address)? {
            // The drop filter keeps the indexed keys. Without this error, such a key would silently be lost.
            None if self.indexing.contains(key) => Err(missing(span)),
            place => Ok(place),
        }
    }
}

fn to_block(span: Span, value: &Slice) -> Block {
    let header = Header {
        block_type: BlockType::Data,
        checksum: Checksum::from_raw(0),
        data_length: span.bytes,
        uncompressed_length: u32::try_from(value.len()).unwrap_or(u32::MAX),
    };
    Block { header, data: value.clone() }
}

fn missing(span: Span) -> EngineError {
    EngineError::Corrupt(format!("no value file has the value at address {}", span.address))
}
