//! Writes value files.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::sync::Arc;

use xxhash_rust::xxh3::Xxh3Default;

use super::extent::{Extent, encode_extents};
use super::file::{Entry, Folder, ValueFile};
use super::format::{Span, encode_frame};
use super::head_file::Heads;
use super::list::FileList;
use crate::lsm::sync_parent;
use crate::{EngineError, PacedFile};

/// Writes are multiples of this size, so that Linux caches the file in large units, which cost less.
const WRITE_BYTES: usize = 256 * 1024;

/// Writes one file. Dropping the writer deletes it.
pub(super) struct FileWriter {
    out: PacedFile,
    file: ValueFile,
    heads: Option<Heads>,
    unwritten: Vec<u8>,
    extents: Vec<Extent>,
    next_address: Option<u64>,
    hasher: Box<Xxh3Default>,
}

impl FileWriter {
    pub(super) fn create(folder: &Folder, first_address: u64) -> io::Result<Self> {
        // A scan can outlive its engine. With random names, it never deletes a file of the next engine in this folder.
        let id = RandomState::new().hash_one(first_address);
        // The file counts as listed until it is created. If the name is taken, the error must not delete the existing
        // file.
        let file = ValueFile::new(folder, Entry { id, first_address, ..Entry::default() }, true);
        let out =
            File::options().read(true).write(true).create_new(true).mode(0o600).open(&file.path)?;
        file.set_listed(false);
        let out = PacedFile::new(out, &folder.indexing.pacer);
        let (unwritten, extents, next_address, hasher) = Default::default();
        let heads = folder.heads.begin_file()?;
        Ok(Self { out, file, heads, unwritten, extents, next_address, hasher })
    }

    /// Adds an intact frame of another file.
    pub(super) fn push(&mut self, address: u64, frame: &[u8]) -> io::Result<()> {
        if let Some(heads) = &mut self.heads {
            heads.add_frame(address, frame)?;
        }
        self.push_without_head(address, frame)
    }

    fn push_without_head(&mut self, address: u64, frame: &[u8]) -> io::Result<()> {
        assert!(self.next_address <= Some(address), "the addresses in a file ascend");
        if self.next_address != Some(address) {
            self.extents.push(Extent { address, offset: self.file.entry.frame_bytes });
        }
        self.next_address = Some(address + frame.len() as u64);
        self.file.entry.frame_bytes += frame.len() as u64;
        self.unwritten.extend_from_slice(frame);
        if self.unwritten.len() >= WRITE_BYTES {
            self.write(self.unwritten.len() / WRITE_BYTES * WRITE_BYTES)?;
        }
        Ok(())
    }

    fn write(&mut self, bytes: usize) -> io::Result<()> {
        let written = self.unwritten.drain(..bytes);
        self.hasher.update(written.as_slice());
        self.out.write_all(written.as_slice())?;
        self.file.entry.file_bytes += bytes as u64;
        Ok(())
    }

    /// Syncs the content of the file, but not its folder.
    pub(super) fn finish(mut self) -> io::Result<Arc<ValueFile>> {
        self.unwritten.extend(encode_extents(&self.extents));
        self.write(self.unwritten.len())?;
        self.out.sync_all()?;
        self.file.entry.checksum = self.hasher.digest128();
        // The head file needs no sync, because the engine can build it again from the values.
        if let Some(heads) = self.heads {
            self.file.heads.write(heads)?;
        }
        Ok(Arc::new(self.file))
    }
}

/// Makes the changes of the value files that belong to one sorted run.
pub(crate) struct Appender<'a> {
    folder: &'a Folder,
    file_bytes: u64,
    list: FileList,
    writer: Option<FileWriter>,
    has_new_files: bool,
    frame: Vec<u8>,
}

impl<'a> Appender<'a> {
    /// A new file ends when it has reached `file_bytes`.
    pub(crate) fn new(folder: &'a Folder, list: FileList, file_bytes: u64) -> Self {
        Self { folder, file_bytes, list, writer: None, has_new_files: false, frame: Vec::new() }
    }

    pub(crate) fn append(&mut self, value: &[u8]) -> Result<Span, EngineError> {
        if self.list.files.is_empty() && !self.has_new_files {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.folder.path)?;
            // The folder itself must survive a power cut before a list names a file in it.
            sync_parent(&self.folder.path)?;
        }
        self.has_new_files = true;
        let address = self.list.next_address;
        encode_frame(address, value, &mut self.frame)?;
        let bytes = u32::try_from(self.frame.len()).map_err(io::Error::other)?;
        let writer = match &mut self.writer {
            Some(writer) => writer,
            None => self.writer.insert(FileWriter::create(self.folder, address)?),
        };
        if let Some(heads) = &mut writer.heads {
            heads.add(address, value)?;
        }
        writer.push_without_head(address, &self.frame)?;
        self.list.next_address += u64::from(bytes);
        if writer.file.entry.frame_bytes >= self.file_bytes {
            self.end_file()?;
        }
        Ok(Span { address, bytes })
    }

    /// Records that the row with this key has a reference.
    pub(crate) fn add_key(&mut self, key: &[u8]) {
        self.list.first_byte_max = self.list.first_byte_max.max(key.first().copied().unwrap_or(0));
    }

    /// Replaces the files with some ids by the copies of their needed values.
    pub(super) fn replace(&mut self, ids: &BTreeSet<u64>, copies: Vec<Arc<ValueFile>>) {
        self.has_new_files |= !copies.is_empty();
        self.list.files.retain(|file| !ids.contains(&file.entry.id));
        self.list.files.extend(copies);
        // `locate` searches the list by address. The sort is stable, so siblings stay in the order that `copy` has
        // chosen.
        self.list.files.sort_by_key(|file| file.entry.first_address);
    }

    fn end_file(&mut self) -> io::Result<()> {
        self.list.files.extend(self.writer.take().map(FileWriter::finish).transpose()?);
        Ok(())
    }

    /// Makes the new files durable, and returns the list with them.
    pub(crate) fn finish(mut self) -> io::Result<FileList> {
        self.end_file()?;
        if self.has_new_files {
            // Syncing a file does not make its name durable. One sync of the folder covers all new files.
            File::open(&self.folder.path)?.sync_all()?;
        }
        Ok(self.list)
    }
}
