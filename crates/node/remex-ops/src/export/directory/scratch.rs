//! [`Scratch`]: a private temporary directory that a later export finds if its process was killed.

use std::fs::{self, File, Permissions};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use remex_input::lookup;
use remex_input::temporary::Listed;
use remex_model::Error;
use rustix::process::geteuid;

use super::paths::{DIRECTORY_MODE, create_root, unwritable};

const NAME_START: &str = ".remex-new-";

/// A directory that is deleted with this value, or before a signal ends the program.
#[derive(Debug)]
pub struct Scratch {
    path: PathBuf,
    /// The lock on the directory tells other exports that its process still runs.
    _lock: File,
    _listed: Listed,
}

impl Scratch {
    /// Creates a directory in `parent`, and deletes those that killed processes have left there.
    ///
    /// # Errors
    /// Fails if `parent` cannot be created or written.
    pub fn new(parent: &Path) -> Result<Self, Error> {
        drop(Self::abandoned(parent));
        create_root(parent)?;
        let failed = |error| unwritable(parent, &error);
        let mut builder = tempfile::Builder::new();
        builder.prefix(NAME_START).permissions(Permissions::from_mode(DIRECTORY_MODE));
        let directory = builder.tempdir_in(parent).map_err(failed)?;
        let lock = File::open(directory.path()).map_err(failed)?;
        // On a file system without locks, `abandoned` gets no lock either, and leaves the directory alone.
        lock.try_lock().ok();
        Ok(Self { _listed: Listed::new(directory.path()), path: directory.keep(), _lock: lock })
    }

    /// Takes over the directories that killed processes of this user have left. Dropping the result deletes them.
    pub(super) fn abandoned(parent: &Path) -> Vec<Self> {
        // The export itself reports a directory that it cannot read.
        let entries = fs::read_dir(parent).into_iter().flatten().flatten();
        let own =
            entries.filter(|entry| entry.file_name().as_bytes().starts_with(NAME_START.as_bytes()));
        own.filter_map(|entry| Self::take_over(entry.path())).collect()
    }

    fn take_over(path: PathBuf) -> Option<Self> {
        let found = path.symlink_metadata().ok()?;
        let is_own = found.is_dir()
            && found.uid() == geteuid().as_raw()
            && found.mode() & 0o777 == DIRECTORY_MODE;
        // An empty directory may be so new that its process has not locked it yet.
        if !is_own || lookup::list(&path).ok()?.is_empty() {
            return None;
        }
        let lock = File::open(&path).ok()?;
        lock.try_lock().ok()?;
        Some(Self { _listed: Listed::new(&path), path, _lock: lock })
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // After a failure, the next export tries again.
        fs::remove_dir_all(&self.path).ok();
    }
}
