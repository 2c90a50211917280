//! Backups in a directory of this machine.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use remex_input::lookup::{self, Need};

use super::{Storage, parse_name, partial_name};
use crate::disk::file_ops::{create_durably, if_exists, open_file, remove_file};
use crate::disk::private;

/// A file is synced after this many bytes. One large sync would delay the syncs of the log on the same disk.
const SYNC_BYTES: u64 = 4 << 20;

pub(super) struct DirectoryStorage(pub(super) PathBuf);

impl Storage for DirectoryStorage {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        lookup::check_access(&self.0, Need::Read)?;
        for entry in if_exists(fs::read_dir(&self.0))?.into_iter().flatten() {
            let Ok(name) = entry?.file_name().into_string() else { continue };
            match lookup::find(&self.0.join(&name)) {
                Ok(Some(found)) if found.is_file() => files.push((name, found.len())),
                // Without this backup in the list, a restore would take an older one.
                Err(error) if parse_name(&name, 0).is_some() => return Err(error.into()),
                _ => {}
            }
        }
        Ok(files)
    }

    fn write(&self, name: &str, content: &mut dyn Read, bytes: u64) -> io::Result<()> {
        if !lookup::is_dir(&self.0)? {
            create_durably(&self.0)?;
        }
        let partial = self.0.join(partial_name(name));
        let stored = fill(&partial, content, bytes)
            .and_then(|()| fs::rename(&partial, self.0.join(name)))
            .and_then(|()| File::open(&self.0)?.sync_all());
        // If the file cannot be deleted, the next backup deletes it.
        stored.inspect_err(|_| drop(remove_file(&partial)))
    }

    fn read(&self, name: &str) -> io::Result<Box<dyn Read + '_>> {
        Ok(Box::new(open_file(&self.0.join(name))?))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        remove_file(&self.0.join(name))
    }
}

/// Creates a file that only this user can read, because a backup contains all secrets of the store.
fn fill(path: &Path, content: &mut dyn Read, bytes: u64) -> io::Result<()> {
    let mut file = private::file_options().write(true).create_new(true).open(path)?;
    let mut content = io::BufReader::with_capacity(1 << 18, content);
    let mut written = 0;
    while let count @ 1.. = io::copy(&mut content.by_ref().take(SYNC_BYTES), &mut file)? {
        file.sync_data()?;
        written += count;
    }
    if written == bytes { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}
