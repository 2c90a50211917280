//! One value file.
//!
//! ```text
//! frames   in the order of their addresses
//! extents  for each sequence of frames with consecutive addresses: u64 address, u64 offset in the file
//! end      u64 XXH3-64 of the extents
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use rustix::buffer::spare_capacity;
use rustix::io::{pread, retry_on_intr};

use super::cached_file::CachedFile;
use super::extent::{Extent, decode_extents};
use super::head_file::HeadFile;
use super::head_folder::HeadFolder;
use crate::EngineError;
use crate::error::{corrupt, read_error};
use crate::lsm::key_index::Indexing;

/// What the value files of one engine have in common.
pub(crate) struct Folder {
    pub(crate) path: PathBuf,
    /// Tables and value files share the limit for open files.
    pub(crate) indexing: Arc<Indexing>,
    pub(crate) heads: HeadFolder,
}

impl Folder {
    /// `directory` is that of the engine.
    pub(crate) fn new(directory: &Path, indexing: Arc<Indexing>) -> Self {
        let heads = HeadFolder::new(directory.join("heads"));
        Self { path: directory.join("values"), indexing, heads }
    }
}

/// Returns the files in a folder whose names are ids.
pub(super) fn stored_files(folder: &Path) -> io::Result<BTreeMap<u64, PathBuf>> {
    let mut files = BTreeMap::new();
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(files),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if let Ok(id) = u64::from_str_radix(&entry.file_name().to_string_lossy(), 16) {
            files.insert(id, entry.path());
        }
    }
    Ok(files)
}

/// What the list stores about a file.
#[derive(Clone, Copy, Default)]
pub(crate) struct Entry {
    pub(super) id: u64,
    /// No frame has a lower address. Siblings have the same one.
    pub(super) first_address: u64,
    pub(super) frame_bytes: u64,
    pub(super) file_bytes: u64,
    /// The XXH3-128 of the whole file.
    pub(crate) checksum: u128,
}

pub(crate) struct ValueFile {
    pub(crate) entry: Entry,
    pub(crate) path: PathBuf,
    descriptor: CachedFile,
    pub(super) heads: HeadFile,
    /// They are read at the first use, so that a start reads no value file.
    extents: OnceLock<Box<[Extent]>>,
    /// Whether the list on disk may name the file. Otherwise, dropping it deletes the file.
    is_listed: AtomicBool,
}

impl ValueFile {
    pub(super) fn new(folder: &Folder, entry: Entry, is_listed: bool) -> Self {
        let name = format!("{:016x}", entry.id);
        Self {
            entry,
            path: folder.path.join(&name),
            descriptor: CachedFile::new(&folder.indexing, entry.id),
            heads: HeadFile::new(folder.heads.path.join(name), &folder.indexing, entry.id),
            extents: OnceLock::new(),
            is_listed: is_listed.into(),
        }
    }

    pub(super) fn set_listed(&self, is_listed: bool) {
        self.is_listed.store(is_listed, Ordering::Relaxed);
    }

    pub(super) fn check_length(&self) -> Result<(), EngineError> {
        let bytes = fs::metadata(&self.path).map_err(|error| read_error(&self.path, error))?.len();
        if bytes == self.entry.file_bytes {
            return Ok(());
        }
        let what = format!("the file has {bytes} bytes instead of {}", self.entry.file_bytes);
        Err(corrupt(&self.path, &what))
    }

    pub(crate) fn open(&self) -> Result<Arc<File>, EngineError> {
        self.descriptor.open(&self.path).map_err(|error| read_error(&self.path, error))
    }

    /// Returns a part of the file.
    pub(super) fn read(&self, offset: u64, bytes: u64) -> Result<Bytes, EngineError> {
        let bytes = usize::try_from(bytes).map_err(io::Error::other)?;
        let file = self.open()?;
        let stored =
            read_at(&file, offset, bytes).map_err(|error| read_error(&self.path, error))?;
        Ok(stored.into())
    }

    /// Returns the position of a frame, if the file contains it.
    pub(super) fn offset_of(&self, address: u64) -> Result<Option<u64>, EngineError> {
        Ok(Extent::find_offset(self.extents()?, self.entry.frame_bytes, address))
    }

    /// Returns the addresses of each extent, in ascending order.
    pub(super) fn addresses(&self) -> Result<impl Iterator<Item = Range<u64>>, EngineError> {
        let extents = self.extents()?;
        let ends = extents.iter().skip(1).map(|next| next.offset).chain([self.entry.frame_bytes]);
        Ok(extents
            .iter()
            .zip(ends)
            .map(|(it, end)| it.address..it.address.saturating_add(end.saturating_sub(it.offset))))
    }

    fn extents(&self) -> Result<&[Extent], EngineError> {
        if let Some(extents) = self.extents.get() {
            return Ok(extents);
        }
        let offset = self.entry.frame_bytes;
        let stored = self.read(offset, self.entry.file_bytes.saturating_sub(offset))?;
        let extents = decode_extents(&stored).ok_or_else(|| self.damage("index", offset))?;
        Ok(self.extents.get_or_init(|| extents))
    }

    pub(super) fn damage(&self, part: &str, offset: u64) -> EngineError {
        corrupt(&self.path, &format!("the {part} at byte {offset} has a wrong checksum"))
    }
}

impl Drop for ValueFile {
    fn drop(&mut self) {
        if !*self.is_listed.get_mut() {
            // After an error, the next start deletes the file.
            fs::remove_file(&self.path).ok();
            self.heads.delete();
        }
    }
}

/// Like `read_exact_at`, but does not fill the buffer with zeros first.
fn read_at(file: &File, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
    let mut stored = Vec::with_capacity(bytes);
    while stored.len() < bytes {
        let position = offset + stored.len() as u64;
        if retry_on_intr(|| pread(file, spare_capacity(&mut stored), position))? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    stored.truncate(bytes);
    Ok(stored)
}
