//! Reads the values to which rows refer.

use std::sync::Arc;

use bytes::Bytes;
use lsm_tree::table::block::{BlockType, Header};
use lsm_tree::table::{Block, BlockOffset};
use lsm_tree::{Checksum, Slice, TableId};

use super::file::ValueFile;
use super::format::{Reference, Span, decode_frame, into_value, is_intact};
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

    /// Reads a value through the cache, unless a sweep has removed it.
    fn cached_value(
        &mut self,
        view: &View,
        reference: Reference,
    ) -> Result<Option<Bytes>, EngineError> {
        let (span, part) = (reference.span, reference.part());
        let (cache, table) = (&view.indexing.cache, (view.indexing.tree, CACHED_TABLE).into());
        let value = match cache.get_block(table, BlockOffset(span.address)) {
            Some(block) => block.data,
            None => {
                let Some((file, offset)) = view.values.locate(span.address)? else {
                    return Ok(None);
                };
                let value = self.value(file, offset, span)?;
                // A scan soon needs the other values of a pack.
                if part.is_some() || admits(&view.indexing) {
                    cache.insert_block(table, BlockOffset(span.address), to_block(span, &value));
                }
                value
            }
        };
        let Some(part) = part else { return Ok(Some(Bytes::from_owner(value))) };
        Ok(Some(Bytes::copy_from_slice(value.get(part).ok_or_else(|| missing(span))?)))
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

/// Checks that a sweep was allowed to remove the value of a key. Otherwise, the key would silently be lost.
fn check_removed(view: &View, key: &[u8], span: Span) -> Result<(), EngineError> {
    view.indexing.hash(key).map_or(Ok(()), |_| Err(missing(span)))
}

/// Reads the value of one key, unless a sweep has removed it. The caller caches large values.
pub(crate) fn read_value(
    view: &View,
    key: &[u8],
    reference: Reference,
) -> Result<Option<Bytes>, EngineError> {
    let (mut window, span) = (Window::default(), reference.span);
    if reference.part().is_some() {
        return window.cached_value(view, reference);
    }
    let Some((file, offset)) = view.values.locate(span.address)? else {
        return check_removed(view, key, span).map(|()| None);
    };
    window.frame(file, offset, span)?;
    into_value(window.stored).ok_or_else(|| file.damage("value", offset)).map(Some)
}

/// Replaces the references in the rows of a scan by their values. See [`crate::Engine::scan_sparse`] for `needs_value`.
pub(crate) fn with_values(
    mut scan: Scan,
    mut needs_value: impl FnMut(&[u8]) -> bool + Send + 'static,
) -> Rows {
    if scan.view.values.is_unused() {
        return Box::new(scan);
    }
    let (view, mut window) = (Arc::clone(&scan.view), Window::default());
    let mut resolve = move |(key, row): (Bytes, Bytes)| {
        let value = match (Reference::decode(&row), needs_value(&key)) {
            (None, _) => row,
            (Some(_), false) => Bytes::new(),
            (Some(reference), true) => match window.cached_value(&view, reference)? {
                Some(value) => value,
                None => return check_removed(&view, &key, reference.span).map(|()| None),
            },
        };
        Ok(Some((key, value)))
    };
    Box::new(std::iter::from_fn(move || {
        let row = scan.find_map(|row| row.and_then(&mut resolve).transpose())?;
        scan.has_ended = row.is_err();
        Some(row)
    }))
}
