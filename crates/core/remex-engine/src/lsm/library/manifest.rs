//! Checks the manifest, which lists all tables of a store, before the storage library opens the
//! store.
//!
//! The storage library (lsm-tree 3.1.10) does not compare the checksum of the manifest, so a
//! flipped bit could remove a table without an error. The library also creates an empty store if
//! the file `current` is missing. This module reports an error in both cases, and if a table is
//! missing or has no valid end.
//!
//! The file `current` names the current manifest, which is the file `v<n>`. It contains the number
//! `n` as u64, the XXH3-128 of the manifest, and a byte 0.
//!
//! The section `tables` of a manifest starts with the number of levels (u8). Each level has the
//! number of its sorted runs (u8), and each sorted run has the number of its tables (u32). A table
//! has its number (u64), the checksum type 0 (u8), the XXH3-128 of its file, and a sequence number
//! (u64).

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use bytes::{Buf, Bytes};
use xxhash_rust::xxh3::xxh3_128;

use super::archive;
use crate::EngineError;
use crate::error::{corrupt, read_error};

const CURRENT_BYTES: usize = 8 + 16 + 1;
const TABLE_BYTES: usize = 8 + 1 + 16 + 8;

/// The current list of all tables of a store.
#[derive(Debug)]
pub(crate) struct Manifest {
    /// Version number of the manifest, which is also in its file name.
    pub(crate) number: u64,
    /// Total size of the manifest and of the file `current`, in bytes.
    pub(crate) bytes: u64,
    /// Paths of all tables.
    pub(crate) tables: Vec<PathBuf>,
}

impl Manifest {
    /// Reads and checks the manifest of a store. Returns `None` if the directory has no store.
    ///
    /// # Errors
    /// [`EngineError::Corrupt`] if the manifest is damaged.
    pub(crate) fn read(directory: &Path) -> Result<Option<Self>, EngineError> {
        let name = directory.join("current");
        let Some(current) = read(&name)? else {
            if holds_tables(directory)? {
                return Err(corrupt(&name, "the file is missing"));
            }
            return Ok(None);
        };
        if current.len() != CURRENT_BYTES {
            let what = format!("the file has {} bytes, which is a wrong size", current.len());
            return Err(corrupt(&name, &what));
        }
        let mut current = &current[..];
        let (number, checksum) = (current.get_u64_le(), current.get_u128_le());
        if current != [0] {
            return Err(corrupt(&name, "the file has an unknown checksum type"));
        }
        let list = directory.join(format!("v{number}"));
        let content = read(&list)?.ok_or_else(|| corrupt(&list, "the file is missing"))?;
        if xxh3_128(&content) != checksum {
            return Err(corrupt(&list, "the file has a wrong checksum"));
        }
        let bytes = (content.len() + CURRENT_BYTES) as u64;
        let file = File::open(&list).map_err(|error| read_error(&list, error))?;
        let sections = archive::sections(&list, &file)?;
        let runs = sections
            .iter()
            .find(|section| section.name == "tables")
            .and_then(|section| decode_runs(&Bytes::from(content), section))
            .ok_or_else(|| corrupt(&list, "the list of tables is invalid"))?;
        let folder = directory.join("tables");
        let tables = runs.iter().flat_map(|run| &run.tables);
        let tables = tables.map(|table| folder.join(table.id.to_string())).collect();
        Ok(Some(Self { number, bytes, tables }))
    }

    /// Checks that all table files exist, and that the list of sections at the end of each file is
    /// valid.
    pub(crate) fn check_tables(&self) -> Result<(), EngineError> {
        for path in &self.tables {
            let file = File::open(path).map_err(|error| read_error(path, error))?;
            archive::sections(path, &file)?;
        }
        Ok(())
    }
}

/// A sorted run in a manifest.
pub(crate) struct ListedRun {
    pub(crate) level: u8,
    pub(crate) tables: Vec<ListedTable>,
}

pub(crate) struct ListedTable {
    pub(crate) id: u64,
    pub(crate) seqno: u64,
}

/// Returns all sorted runs, newest first.
pub(super) fn decode_runs(content: &Bytes, section: &archive::Section) -> Option<Vec<ListedRun>> {
    let start = usize::try_from(section.offset).ok()?;
    let length = usize::try_from(section.length).ok()?;
    let mut input = content.slice(start..start.checked_add(length)?);
    let mut runs = Vec::new();
    for level in 0..input.try_get_u8().ok()? {
        for _ in 0..input.try_get_u8().ok()? {
            let mut tables = Vec::new();
            for _ in 0..input.try_get_u32_le().ok()? {
                if input.remaining() < TABLE_BYTES {
                    return None;
                }
                let id = input.get_u64_le();
                input.advance(TABLE_BYTES - 16);
                tables.push(ListedTable { id, seqno: input.get_u64_le() });
            }
            runs.push(ListedRun { level, tables });
        }
    }
    input.is_empty().then_some(runs)
}

fn read(path: &Path) -> Result<Option<Vec<u8>>, EngineError> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn holds_tables(directory: &Path) -> Result<bool, EngineError> {
    match fs::read_dir(directory.join("tables")) {
        Ok(mut entries) => Ok(entries.next().transpose()?.is_some()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error.into()),
    }
}
