//! Reads all data of a store to find damage.
//!
//! The manifest of a store contains a checksum for each whole table, which the storage library
//! writes but never compares. The scrub checks the manifest first and then each table from its
//! first to its last byte. So it also finds blocks at a wrong position. Value files follow in the same way.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use xxhash_rust::xxh3::Xxh3Default;

use super::library::{Manifest, TableId, Tree, check_table};
use super::values::{FileList, ValueFile};
use crate::error::{corrupt, read_error};
use crate::{EngineError, PacedReader, Pacer};

/// Number of bytes in one step. The caller can pause or stop only between steps.
const SLICE_BYTES: u64 = 1 << 20;

/// Iterator that reads all files in parts.
pub(super) struct ScrubParts {
    tree: Tree,
    pacer: Arc<Pacer>,
    /// Tables that must still be read, in reverse order. `None` before the manifest was checked.
    left: Option<Vec<TableId>>,
    /// Value files that must still be read, unless a sweep deletes them first.
    value_files: Vec<Weak<ValueFile>>,
    current: Option<FileReader>,
    buffer: Vec<u8>,
    ended: bool,
}

struct FileReader {
    path: PathBuf,
    is_table: bool,
    file: PacedReader,
    bytes: u64,
    hasher: Box<Xxh3Default>,
    checksum: u128,
}

impl ScrubParts {
    pub(super) fn new(tree: Tree, values: &FileList, pacer: Arc<Pacer>) -> Self {
        // A scrub is slow, and must not keep the space of files that a sweep replaces meanwhile.
        let value_files = values.files.iter().map(Arc::downgrade).collect();
        Self {
            tree,
            pacer,
            left: None,
            value_files,
            current: None,
            buffer: Vec::new(),
            ended: false,
        }
    }

    fn slice(&mut self) -> Result<Option<u64>, EngineError> {
        loop {
            if let Some(reading) = &mut self.current {
                self.pacer.yield_to_others();
                match reading.slice(&mut self.buffer)? {
                    Some(bytes) => return Ok(Some(bytes)),
                    None => self.current = None,
                }
            }
            let Some(left) = &mut self.left else {
                self.left = Some(self.tree.table_ids());
                return self.check_list().map(Some);
            };
            if let Some(id) = left.pop() {
                self.current = self.open(id)?;
                continue;
            }
            let Some(file) = self.value_files.pop() else { return Ok(None) };
            if let Some(file) = file.upgrade() {
                self.current =
                    Some(FileReader::open(&file.path, file.entry.checksum, false, &self.pacer)?);
            }
        }
    }

    /// Checks the manifest of the store for damage. Returns its size.
    fn check_list(&self) -> Result<u64, EngineError> {
        let directory = self.tree.directory();
        let version = || self.tree.list_number();
        loop {
            let before = version();
            match Manifest::read(directory) {
                Ok(Some(manifest)) => return Ok(manifest.bytes),
                // A write has replaced the manifest during the read, so the manifest must be read
                // again.
                _ if version() != before => {}
                Ok(None) => return Err(corrupt(&directory.join("current"), "the file is missing")),
                Err(error) => return Err(error),
            }
        }
    }

    /// Opens a table. Returns `None` if compaction has replaced it.
    fn open(&self, id: TableId) -> Result<Option<FileReader>, EngineError> {
        let Some(table) = self.tree.tables().into_iter().find(|table| table.id() == id) else {
            return Ok(None);
        };
        FileReader::open(table.path(), table.checksum(), true, &self.pacer).map(Some)
    }
}

impl Iterator for ScrubParts {
    type Item = Result<u64, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        let slice = self.slice().transpose();
        self.ended = !matches!(slice, Some(Ok(_)));
        slice
    }
}

impl FileReader {
    fn open(
        path: &Path,
        checksum: u128,
        is_table: bool,
        pacer: &Arc<Pacer>,
    ) -> Result<Self, EngineError> {
        let file = File::open(path).map_err(|error| read_error(path, error))?;
        Ok(Self {
            path: path.to_owned(),
            is_table,
            file: PacedReader::new(file, pacer),
            bytes: 0,
            hasher: Box::default(),
            checksum,
        })
    }

    /// Reads the next part of the file. Returns `None` at its end if the checksum is
    /// correct.
    fn slice(&mut self, buffer: &mut Vec<u8>) -> Result<Option<u64>, EngineError> {
        buffer.clear();
        let read = (&mut self.file).take(SLICE_BYTES).read_to_end(buffer);
        let read = read.map_err(|error| read_error(&self.path, error))? as u64;
        if read == 0 {
            return match self.hasher.digest128() == self.checksum {
                true => Ok(None),
                false => {
                    // If a single block is damaged, this check returns an error with its position.
                    if self.is_table {
                        check_table(&self.path)?;
                    }
                    let what = format!("the file has {} bytes and a wrong checksum", self.bytes);
                    Err(corrupt(&self.path, &what))
                }
            };
        }
        self.hasher.update(buffer);
        self.bytes += read;
        Ok(Some(read))
    }
}
