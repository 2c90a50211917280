//! Reads the values to which rows refer.

use std::sync::Arc;

use bytes::Bytes;
use lsm_tree::table::block::{BlockType, Header};
use lsm_tree::table::{Block, BlockOffset};
use lsm_tree::{Checksum, Slice, TableId};

use super::file::ValueFile;
use super::format::{Reference, Span, decode_frame, is_intact};
use crate::lsm::block_rows::{READ_BYTES_MAX, admits};
use crate::lsm::scan::Scan;
use crate::lsm::view::View;
use crate::{EngineError, Rows};

/// The block cache keeps values as the blocks of this table, with their addresses as offsets.
const CACHED_TABLE: TableId = TableId::MAX;

/// The part of a file that was read last. It grows while the caller asks for one frame after the other.
#[derive(Default)]
pub(super) struct Window {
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

    fn cached_value(&mut self, view: &View, span: Span) -> Result<Option<Slice>, EngineError> {
        let Some((file, offset)) = view.values.locate(span.address)? else { return Ok(None) };
        let (cache, table) = (&view.indexing.cache, (view.indexing.tree, CACHED_TABLE).into());
        if let Some(block) = cache.get_block(table, BlockOffset(span.address)) {
            return Ok(Some(block.data));
        }
        let value = self.value(file, offset, span)?;
        if admits(&view.indexing) {
            let header = Header {
                block_type: BlockType::Data,
                checksum: Checksum::from_raw(0),
                data_length: span.bytes,
                uncompressed_length: u32::try_from(value.len()).unwrap_or(u32::MAX),
            };
            cache.insert_block(
                table,
                BlockOffset(span.address),
                Block { header, data: value.clone() },
            );
        }
        Ok(Some(value))
    }
}

/// Reads one value without the cache, unless a sweep has removed it.
pub(crate) fn read_value(view: &View, span: Span) -> Result<Option<Bytes>, EngineError> {
    let Some((file, offset)) = view.values.locate(span.address)? else { return Ok(None) };
    Ok(Some(Bytes::from_owner(Window::default().value(file, offset, span)?)))
}

/// Replaces the references in the rows of a scan by their values.
pub(crate) fn with_values(mut scan: Scan) -> Rows {
    if scan.view.values.is_unused() {
        return Box::new(scan);
    }
    let (view, mut window) = (Arc::clone(&scan.view), Window::default());
    Box::new(std::iter::from_fn(move || {
        loop {
            let (key, row) = match scan.next()? {
                Ok(row) => row,
                Err(error) => return Some(Err(error)),
            };
            let Some(reference) = Reference::decode(&row) else { return Some(Ok((key, row))) };
            if let Some(value) = window.cached_value(&view, reference.span).transpose() {
                scan.has_ended = value.is_err();
                return Some(value.map(|value| (key, Bytes::from_owner(value))));
            }
        }
    }))
}
