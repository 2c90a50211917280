//! [`Ledger`]: what the next process must know about a directory to which files are delivered.
//!
//! The facts are hidden files in the directory. They change in the same [`Staging`] as the delivered files.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use remex_input::text;
use remex_model::{Error, ErrorCode, Key};

use super::paths::{allow_absent, create_root, metadata, unwritable};
use super::plan::DirectoryPlan;
use super::rules::FileRules;
use super::scratch::Scratch;
use super::staging::{self, Staging};
use crate::import::files::{INCOMPLETE, unreadable};

/// Has the name of each delivered file in a line.
const DELIVERED: &str = ".remex-files";
const DELIVERED_BYTES_MAX: u64 = 256 << 20;
/// Exists until the application has loaded the current files.
const RELOAD: &str = ".remex-reload";

/// The state of the delivery to a directory. Its methods fail if they cannot read or write that directory.
#[derive(Debug)]
pub struct Ledger {
    root: PathBuf,
    /// The directory that had this path at the time of [`Self::lock`].
    locked: Option<File>,
}

impl Ledger {
    /// Returns the ledger of a directory, which need not exist.
    pub fn new(root: &Path) -> Self {
        Self { root: root.to_owned(), locked: None }
    }

    /// Keeps other followers out of the directory while this value exists, because they would delete each other's files.
    /// If the directory has been replaced since the last call, locks the new one.
    pub fn lock(&mut self) -> Result<(), Error> {
        if self.is_locked()? {
            return Ok(());
        }
        create_root(&self.root)?;
        let directory = File::open(&self.root).map_err(|error| unwritable(&self.root, &error))?;
        match directory.try_lock() {
            Err(TryLockError::WouldBlock) => {
                let detail =
                    format!("another process already keeps {} current", self.root.display());
                let hint =
                    "use another directory, or give one process all prefixes by repeating --prefix";
                Err(Error::new(ErrorCode::Conflict, detail).hint(hint))
            }
            // Some network file systems cannot lock a directory.
            Ok(()) | Err(TryLockError::Error(_)) => {
                self.locked = Some(directory);
                Ok(())
            }
        }
    }

    /// Returns whether the path still leads to the directory that this value has locked.
    pub fn is_locked(&self) -> Result<bool, Error> {
        let Some(locked) = &self.locked else { return Ok(false) };
        let failed = |error| unwritable(&self.root, &error);
        let current = match self.root.metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            found => found.map_err(failed)?,
        };
        let locked = match locked.metadata() {
            Err(error) if error.kind() == ErrorKind::StaleNetworkFileHandle => return Ok(false),
            found => found.map_err(failed)?,
        };
        Ok(current.dev() == locked.dev() && current.ino() == locked.ino())
    }

    /// Finishes a replacement that a killed process has begun, and deletes its other temporary files.
    pub fn recover(&self) -> Result<(), Error> {
        Scratch::abandoned(&self.root)
            .iter()
            .try_for_each(|scratch| staging::finish(&self.root, scratch))
    }

    /// Returns whether a replacement has failed halfway, so that the files have different revisions.
    pub fn is_mixed(&self) -> Result<bool, Error> {
        Ok(metadata(&self.root.join(INCOMPLETE))?.is_some())
    }

    /// Returns the names of the files that were delivered last.
    pub fn delivered(&self) -> Result<BTreeSet<Key>, Error> {
        let path = self.root.join(DELIVERED);
        if metadata(&path)?.is_none() {
            return Ok(BTreeSet::new());
        }
        let lines = text::read_bytes(&path, DELIVERED_BYTES_MAX).map_err(unreadable)?;
        let names =
            lines.split(|byte| *byte == b'\n').filter(|name| FileRules::check_chosen(name).is_ok());
        Ok(names.map(|name| Key::new(name.to_vec())).collect())
    }

    /// Returns the names of all files of a plan, unless the ledger has exactly these names already.
    pub fn new_names(plan: &DirectoryPlan) -> Result<Option<BTreeSet<Key>>, Error> {
        let names = plan.all_files()?.map(|file| Ok(file?.key));
        let names = names.collect::<Result<BTreeSet<Key>, Error>>()?;
        Ok((names != plan.rules.delivered).then_some(names))
    }

    /// Makes a replacement record the names of the delivered files.
    pub fn record_names(staging: &mut Staging, names: &BTreeSet<Key>) -> Result<(), Error> {
        let lines: Vec<&[u8]> = names.iter().flat_map(|name| [name.as_bytes(), b"\n"]).collect();
        staging.add_state_file(&DELIVERED.into(), &lines.concat())
    }

    /// Makes a replacement record that the application must load the files.
    pub fn require_reload(staging: &mut Staging) -> Result<(), Error> {
        staging.add_state_file(&RELOAD.into(), b"")
    }

    /// Returns whether the files are complete, but the application has not loaded them.
    pub fn needs_reload(&self) -> Result<bool, Error> {
        Ok(metadata(&self.root.join(RELOAD))?.is_some() && !self.is_mixed()?)
    }

    /// Records that the application has loaded the files.
    pub fn confirm_reload(&self) -> Result<(), Error> {
        let path = self.root.join(RELOAD);
        allow_absent(fs::remove_file(&path)).map_err(|error| unwritable(&path, &error))
    }
}
