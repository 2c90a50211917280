//! Backups in a directory of this machine.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use remex_engine::{PacedFile, PacedReader, Pacer};
use remex_input::lookup::{self, Need};
use remex_input::temporary::Listed;

use super::{Storage, parse_name, partial_name};
use crate::disk::file_ops::{create_durably, if_exists, open_file, remove_file};
use crate::disk::private;

pub(super) struct DirectoryStorage {
    pub(super) path: PathBuf,
    /// The directory may be on the disk of the log.
    pub(super) pacer: Arc<Pacer>,
}

impl Storage for DirectoryStorage {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        lookup::check_access(&self.path, Need::Read)?;
        for entry in if_exists(fs::read_dir(&self.path))?.into_iter().flatten() {
            let Ok(name) = entry?.file_name().into_string() else { continue };
            match lookup::find(&self.path.join(&name)) {
                Ok(Some(found)) if found.is_file() => files.push((name, found.len())),
                // Without this backup in the list, a restore would take an older one.
                Err(error) if parse_name(&name, 0).is_some() => return Err(error.into()),
                _ => {}
            }
        }
        Ok(files)
    }

    fn write(&self, name: &str, content: &mut dyn Read, bytes: u64) -> io::Result<()> {
        if !lookup::is_dir(&self.path)? {
            create_durably(&self.path)?;
        }
        let partial = self.path.join(partial_name(name));
        let _listed = Listed::new(&partial);
        let stored = fill(&partial, content, bytes, &self.pacer)
            .and_then(|()| fs::rename(&partial, self.path.join(name)))
            .and_then(|()| File::open(&self.path)?.sync_all());
        // If the file cannot be deleted, the next backup deletes it.
        stored.inspect_err(|_| drop(remove_file(&partial)))
    }

    fn read(&self, name: &str) -> io::Result<Box<dyn Read + '_>> {
        Ok(Box::new(PacedReader::new(open_file(&self.path.join(name))?, &self.pacer)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        remove_file(&self.path.join(name))
    }
}

/// Creates a file that only this user can read, because a backup contains all secrets of the store.
fn fill(path: &Path, content: &mut dyn Read, bytes: u64, pacer: &Arc<Pacer>) -> io::Result<()> {
    let file = private::file_options().write(true).create_new(true).open(path)?;
    let mut content = io::BufReader::with_capacity(1 << 18, content);
    let mut file = PacedFile::new(file, pacer);
    let written = io::copy(&mut content, &mut file)?;
    file.sync_all()?;
    if written == bytes { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}
