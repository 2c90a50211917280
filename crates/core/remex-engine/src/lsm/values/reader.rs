//! Reads the values to which rows refer.

use bytes::Bytes;

use super::file::ValueFile;
use super::format::{Reference, Span, decode_frame, into_value, is_intact};
use super::list::FileList;
use super::pieces::Pieces;
use crate::EngineError;
use crate::lsm::block_rows::{READ_BYTES_MAX, admits};
use crate::lsm::key_index::Indexing;
use crate::lsm::library::TableId;

/// The block cache keeps values as the blocks of this table, with their addresses as offsets.
const CACHED_TABLE: TableId = TableId::MAX;

/// The part of a file that was read last. It grows while the caller asks for one frame after the other.
#[derive(Default)]
pub(super) struct Window {
    file: u64,
    start: u64,
    stored: Bytes,
    /// The size of the frames that were taken from `stored`.
    used_bytes: u64,
}

impl Window {
    /// Returns a frame with a correct checksum. It shares its memory with the window.
    pub(super) fn frame(
        &mut self,
        file: &ValueFile,
        offset: u64,
        span: Span,
    ) -> Result<Bytes, EngineError> {
        let (bytes, end) = (u64::from(span.bytes), self.start + self.stored.len() as u64);
        let continues = self.file == file.entry.id && (self.start..=end).contains(&offset);
        if !continues || offset + bytes > end {
            // A single get reads only its frame. Reads grow only as far as the caller has used the previous one.
            let wanted = if continues { READ_BYTES_MAX.min(2 * self.used_bytes) } else { 0 };
            let available = file.entry.frame_bytes - offset;
            self.stored = file.read(offset, wanted.min(available).max(bytes))?;
            (self.file, self.start, self.used_bytes) = (file.entry.id, offset, 0);
        }
        self.used_bytes += bytes;
        let start = usize::try_from(offset - self.start).map_err(std::io::Error::other)?;
        let frame = match self.stored.get(start..start + span.bytes as usize) {
            Some(frame) if is_intact(span.address, frame) => self.stored.slice_ref(frame),
            Some(_) | None => return Err(file.damage("value", offset)),
        };
        // This was one large frame, which should not stay in memory beside its decoded value.
        if self.stored.len() as u64 > READ_BYTES_MAX {
            self.stored = Bytes::new();
        }
        Ok(frame)
    }
}

/// A scan reads ahead in at most this many files. Each window keeps up to [`READ_BYTES_MAX`], so they need at most 1
/// MiB together.
const WINDOWS_MAX: usize = 16;

/// The windows of one scan. After overwrites, neighboring keys are in different files, but each file has them in order.
#[derive(Default)]
pub(crate) struct Windows {
    /// The most recently used one is the last.
    windows: Vec<Window>,
    pieces: Option<Pieces>,
}

impl Windows {
    pub(crate) fn in_background() -> Self {
        Self { windows: Vec::new(), pieces: Some(Pieces::default()) }
    }

    fn select(&mut self, file: &ValueFile) -> &mut Window {
        let window = match self.windows.iter().rposition(|it| it.file == file.entry.id) {
            Some(position) => self.windows.remove(position),
            None if self.windows.len() == WINDOWS_MAX => self.windows.remove(0),
            None => Window::default(),
        };
        self.windows.push(window);
        self.windows.last_mut().expect("a window was just added")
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
        if reference.part().is_some() {
            return self.read_row(key, reference, &mut Windows::default());
        }
        let Some((file, offset)) = self.files.locate(reference.span.address)? else {
            return self.removed(key, reference.span);
        };
        let frame = Window::default().frame(file, offset, reference.span)?;
        into_value(frame).ok_or_else(|| file.damage("value", offset)).map(Some)
    }

    /// Reads the value of a row of a scan.
    pub(crate) fn read_row(
        &self,
        key: &[u8],
        reference: Reference,
        windows: &mut Windows,
    ) -> Result<Option<Bytes>, EngineError> {
        match self.read_cached(reference, windows)? {
            Some(value) => Ok(Some(value)),
            None => self.removed(key, reference.span),
        }
    }

    /// Reads a value through the block cache.
    pub(super) fn read_cached(
        &self,
        reference: Reference,
        windows: &mut Windows,
    ) -> Result<Option<Bytes>, EngineError> {
        let span = reference.span;
        let part = reference.part();
        let caches = &self.indexing.caches;
        let value = match caches.frame(CACHED_TABLE, span.address) {
            Some(value) => value,
            None => {
                let Some((file, offset)) = self.files.locate(span.address)? else {
                    return Ok(None);
                };
                if let Some(pieces) = &mut windows.pieces {
                    pieces.request(file, offset, span.bytes, &self.indexing.pacer)?;
                }
                let frame = windows.select(file).frame(file, offset, span)?;
                let damage = || file.damage("value", offset);
                // The scan soon needs the other values of a pack. Background work must not displace the heads that puts need.
                let is_cached =
                    part.is_some() || (windows.pieces.is_none() && admits(self.indexing));
                if !is_cached {
                    return into_value(frame).ok_or_else(damage).map(Some);
                }
                // The cache gets a copy, because it would not count the rest of the window.
                let value = decode_frame(&frame).ok_or_else(damage)?;
                caches.insert_frame(CACHED_TABLE, span.address, &value);
                value
            }
        };
        let Some(part) = part else { return Ok(Some(Bytes::from_owner(value))) };
        Ok(Some(Bytes::copy_from_slice(value.get(part).ok_or_else(|| missing(span))?)))
    }

    /// Returns the result for a row whose value is in no file.
    fn removed(&self, key: &[u8], span: Span) -> Result<Option<Bytes>, EngineError> {
        // The drop filter keeps the indexed keys. Without this error, such a key would silently be lost.
        if self.indexing.contains(key) { Err(missing(span)) } else { Ok(None) }
    }
}

pub(super) fn missing(span: Span) -> EngineError {
    EngineError::Corrupt(format!("no value file has the value at address {}", span.address))
}
