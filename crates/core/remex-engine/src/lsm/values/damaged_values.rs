//! Reads the value files of a damaged store.
//!
//! The checksum of a frame includes its address. So a wrong guess about the position of a frame never yields a value.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::extent::{Extent, decode_extents};
use super::file::{Entry, Folder, stored_files};
use super::format::{Reference, Span, into_value, is_intact};
use super::list::FileList;
use crate::lsm::damaged_file::{Corrector, DamagedFile};

/// Without the list of files, the index is searched in this many bytes at the end of a file. That holds about 65,000
/// extents of 16 bytes.
const INDEX_BYTES_MAX: u64 = 1 << 20;

pub(crate) enum FoundValue {
    Readable(Bytes),
    Damaged,
    /// No index has the address, so a sweep has removed the value, or its file is lost.
    Absent,
}

struct IndexedFile {
    path: PathBuf,
    extents: Box<[Extent]>,
    frame_bytes: u64,
    corrector: Corrector,
}

pub(crate) struct DamagedValues {
    files: Vec<IndexedFile>,
    /// Whether the list and the index of each listed file are readable.
    pub(crate) has_all_indexes: bool,
}

impl DamagedValues {
    /// `list` is the encoded list of files, if it is readable. `decoder` is any folder, and stays unchanged.
    pub(crate) fn open(path: &Path, list: Option<&[u8]>, decoder: &Folder) -> io::Result<Self> {
        let list = list.and_then(|row| FileList::decode(decoder, row));
        let listed = list.iter().flat_map(|list| &list.files);
        let mut entries: BTreeMap<u64, Entry> =
            listed.map(|file| (file.entry.id, file.entry)).collect();
        let mut values = Self { files: Vec::new(), has_all_indexes: list.is_some() };
        for (id, path) in stored_files(path)? {
            match entries.remove(&id) {
                Some(entry) => values.add_listed(path, entry)?,
                None if list.is_none() => values.add_unlisted(path)?,
                None => {}
            }
        }
        values.has_all_indexes &= entries.is_empty();
        Ok(values)
    }

    fn add_listed(&mut self, path: PathBuf, entry: Entry) -> io::Result<()> {
        let Entry { frame_bytes, file_bytes, first_address, .. } = entry;
        let mut index =
            DamagedFile::open(&path)?.read(frame_bytes, file_bytes.saturating_sub(frame_bytes))?;
        let corrector = Corrector::default();
        corrector.correct(&mut index, |bytes| decode_extents(bytes).is_some());
        let extents = decode_extents(&index);
        self.has_all_indexes &= extents.is_some();
        // A file has only this extent, unless a sweep has written it.
        let extents =
            extents.unwrap_or_else(|| [Extent { address: first_address, offset: 0 }].into());
        self.files.push(IndexedFile { path, extents, frame_bytes, corrector });
        Ok(())
    }

    fn add_unlisted(&mut self, path: PathBuf) -> io::Result<()> {
        let file = DamagedFile::open(&path)?;
        let end = file.read(file.bytes.saturating_sub(INDEX_BYTES_MAX), INDEX_BYTES_MAX)?;
        let Some((rest, checksum)) = end.split_last_chunk::<8>() else { return Ok(()) };
        // Only the first extent has the offset 0.
        let later = rest.rchunks_exact(16).position(|extent| extent.ends_with(&[0; 8]));
        let Some(later) = later else { return Ok(()) };
        let (_, index) = end.split_at(end.len() - checksum.len() - 16 * (later + 1));
        if let Some(extents) = decode_extents(index) {
            let frame_bytes = file.bytes - index.len() as u64;
            self.files.push(IndexedFile {
                path,
                extents,
                frame_bytes,
                corrector: Corrector::default(),
            });
        }
        Ok(())
    }

    pub(crate) fn read(&self, reference: Reference) -> io::Result<FoundValue> {
        let Span { address, bytes } = reference.span;
        let mut found = FoundValue::Absent;
        for file in &self.files {
            let Some(offset) = Extent::find_offset(&file.extents, file.frame_bytes, address) else {
                continue;
            };
            found = FoundValue::Damaged;
            // A store can have more files than the process may keep open.
            let mut frame = DamagedFile::open(&file.path)?.read(offset, bytes.into())?;
            if !file.corrector.correct(&mut frame, |frame| is_intact(address, frame)) {
                continue;
            }
            let Some(value) = into_value(frame.into()) else { continue };
            if let Some(part) = value.get(reference.part().unwrap_or(0..value.len())) {
                return Ok(FoundValue::Readable(value.slice_ref(part)));
            }
        }
        Ok(found)
    }
}
