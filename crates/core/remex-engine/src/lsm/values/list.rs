//! The list of all value files. Its encoding is empty until the store gets its first large value.
//!
//! ```text
//! u8 version = 2, u64 next address, u8 highest first byte of a key with a reference,
//! for each file: u64 id, u64 first address, u64 length of its frames, u64 its length, u128 its XXH3-128
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;

use bytes::{Buf, BufMut};

use super::file::{Entry, Folder, ValueFile, stored_files};
use crate::EngineError;
use crate::error::corrupt;

/// Version 1 has the same encoding, but its readers know no siblings.
const VERSION: u8 = 2;

#[derive(Clone, Default)]
pub(crate) struct FileList {
    /// Ordered by their addresses.
    pub(crate) files: Vec<Arc<ValueFile>>,
    pub(super) next_address: u64,
    /// No key with a higher first byte has a reference, so a sweep ends there.
    pub(super) first_byte_max: u8,
}

impl FileList {
    /// Checks that the listed files exist, and deletes all others.
    pub(crate) fn open(folder: &Folder, row: &[u8]) -> Result<Self, EngineError> {
        let list = if row.is_empty() { Some(Self::default()) } else { Self::decode(folder, row) };
        let list =
            list.ok_or_else(|| corrupt(&folder.path, "the list of value files is invalid"))?;
        // The check comes before any deletion, so that a damaged store keeps its value files. Comparing checksums would
        // read all values at each start, and is left to the scrub.
        list.files.iter().try_for_each(|file| file.check_length())?;
        let mut unlisted = stored_files(&folder.path)?;
        let mut unlisted_heads = stored_files(&folder.heads.path)?;
        for file in &list.files {
            unlisted.remove(&file.entry.id);
            if let Some(path) = unlisted_heads.remove(&file.entry.id) {
                file.heads.reset(fs::metadata(path)?.len());
            }
        }
        unlisted.values().chain(unlisted_heads.values()).try_for_each(fs::remove_file)?;
        Ok(list)
    }

    pub(super) fn decode(folder: &Folder, row: &[u8]) -> Option<Self> {
        let (1..=VERSION, mut row) = row.split_first()? else { return None };
        let (next_address, first_byte_max) = (row.try_get_u64_le().ok()?, row.try_get_u8().ok()?);
        let mut files = Vec::new();
        while !row.is_empty() {
            let entry = Entry {
                id: row.try_get_u64_le().ok()?,
                first_address: row.try_get_u64_le().ok()?,
                frame_bytes: row.try_get_u64_le().ok()?,
                file_bytes: row.try_get_u64_le().ok()?,
                checksum: row.try_get_u128_le().ok()?,
            };
            files.push(Arc::new(ValueFile::new(folder, entry, true)));
        }
        Some(Self { files, next_address, first_byte_max })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        if self.is_unused() {
            return Vec::new();
        }
        let mut row = vec![VERSION];
        row.put_u64_le(self.next_address);
        row.put_u8(self.first_byte_max);
        for file in &self.files {
            let Entry { id, first_address, frame_bytes, file_bytes, checksum } = file.entry;
            for number in [id, first_address, frame_bytes, file_bytes] {
                row.put_u64_le(number);
            }
            row.put_u128_le(checksum);
        }
        row
    }

    /// Returns whether the store has never had a large value.
    pub(crate) fn is_unused(&self) -> bool {
        self.next_address == 0
    }

    pub(crate) fn disk_bytes(&self) -> u64 {
        self.files.iter().map(|file| file.entry.file_bytes + file.heads.bytes()).sum()
    }

    /// Returns the file and the offset of a frame, unless a sweep has removed it.
    pub(crate) fn locate(&self, address: u64) -> Result<Option<(&ValueFile, u64)>, EngineError> {
        let end = self.files.partition_point(|file| file.entry.first_address <= address);
        for file in siblings(self.files.split_at(end).0).next_back().unwrap_or_default() {
            if let Some(offset) = file.offset_of(address)? {
                return Ok(Some((file, offset)));
            }
        }
        Ok(None)
    }

    /// Keeps the files on disk, because this list may become the valid one.
    pub(crate) fn keep(&self) {
        self.files.iter().for_each(|file| file.set_listed(true));
    }

    /// Deletes the files that the list on disk does not name, once no read uses them.
    pub(crate) fn delete_except(&self, valid: &Self) {
        let listed: BTreeSet<_> = valid.files.iter().map(|file| file.entry.id).collect();
        self.files.iter().for_each(|file| file.set_listed(listed.contains(&file.entry.id)));
    }
}

/// Groups the files of a list by their first address.
pub(super) fn siblings(
    files: &[Arc<ValueFile>],
) -> impl DoubleEndedIterator<Item = &[Arc<ValueFile>]> {
    files.chunk_by(|a, b| a.entry.first_address == b.entry.first_address)
}
