//! [`Staging`]: writes all new files of a plan, and then moves them into the directory.
//!
//! No system call replaces several files. So everything that is slow or can fail comes first, and only the renames remain.
//! They follow a list, with which the next process finishes the work if this one is killed.
//!
//! Each step of the list is a letter, the name of a file, and a zero byte. The new content is in the scratch directory, under
//! the number of its step.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use remex_input::{private_file, temporary};
use remex_model::{Error, Key};
use rustix::fs::{Access, OFlags, access};

use super::attributes;
use super::paths::{
    allow_absent, create_parents, is_directory, metadata, parents, relative, unwritable,
};
use super::plan::{DirectoryPlan, FileChange};
use super::rules::Pruning;
use super::scratch::Scratch;
use crate::import::files::INCOMPLETE;

const GROWING_LIST: &str = "draft";
/// Once the list has this name, the replacement is decided. No key can put a file with this name into a preview.
const LIST: &str = ".remex-steps";

const DELETE: u8 = b'D';
/// Removes the empty directories above a deleted file.
const CLEAN: u8 = b'C';
const ADD: u8 = b'A';
/// A rename, so that readers never see a part of the file, and other hard links keep their content.
const REPLACE: u8 = b'R';
/// A write to the old file, which is the only way to keep an owner that this user cannot assign.
const OVERWRITE: u8 = b'O';

/// New files that wait beside the old ones. Dropping this value leaves the directory as it was.
#[derive(Debug)]
pub struct Staging {
    root: PathBuf,
    scratch: Scratch,
    list: BufWriter<File>,
    steps: u64,
    is_synced: bool,
}

impl Staging {
    /// Writes the new files, and calls `progress` after each. With `is_synced`, they survive a power failure.
    ///
    /// # Errors
    /// Fails if a file cannot be written, or could not be moved to its place.
    pub async fn new(
        plan: &DirectoryPlan,
        is_synced: bool,
        mut progress: impl FnMut(),
    ) -> Result<Self, Error> {
        let root = plan.root.clone();
        let scratch = Scratch::new(&root)?;
        let list = private_file::create(scratch.path().join(GROWING_LIST));
        let list = BufWriter::new(list.map_err(|error| unwritable(&root, &error))?);
        let mut staging = Self { root, scratch, list, steps: 0, is_synced };
        // Deletions come first, because a new directory may need the name of an old file.
        if plan.removed() > 0 {
            for name in plan.names(FileChange::Stale)? {
                staging.add_step(DELETE, &name?)?;
            }
        }
        for change in [FileChange::Added, FileChange::Changed] {
            let mut cursor = plan.files(change).cursor()?;
            while let Some(file) = cursor.next()? {
                staging.add_file(&file.key, file.content.bytes())?;
                progress();
                // A signal can end the export here, which deletes the new files.
                tokio::task::yield_now().await;
            }
        }
        // A directory that stays in use must keep its owner and mode. So this comes last, and only with pruning.
        if plan.rules.pruning == Pruning::All {
            for name in plan.names(FileChange::Stale)? {
                staging.add_step(CLEAN, &name?)?;
            }
        }
        Ok(staging)
    }

    pub(super) fn add_file(&mut self, name: &Key, content: &[u8]) -> Result<(), Error> {
        let path = self.root.join(relative(name));
        let old = metadata(&path)?.filter(fs::Metadata::is_file);
        let step = self.write(&path, old, content).map_err(|error| unwritable(&path, &error))?;
        self.add_step(step, name)
    }

    /// Adds a file of the ledger. A new file gets the owner of the directory, so a run as root cannot lock that user out.
    /// The ledger has no values, unlike the other new files, which stay private to their writer.
    pub(super) fn add_state_file(&mut self, name: &Key, content: &[u8]) -> Result<(), Error> {
        let path = self.root.join(relative(name));
        if metadata(&path)?.is_some() {
            return self.add_file(name, content);
        }
        self.write_state(content).map_err(|error| unwritable(&path, &error))?;
        self.add_step(ADD, name)
    }

    fn write_state(&self, content: &[u8]) -> io::Result<()> {
        let mut new = private_file::create(self.next_path())?;
        new.write_all(content)?;
        let directory = self.root.metadata()?;
        // Only root may give a file away. Other users keep it.
        fchown(&new, Some(directory.uid()), Some(directory.gid())).ok();
        self.sync(&new, content)
    }

    /// Returns the place for the content of the next step.
    fn next_path(&self) -> PathBuf {
        self.scratch.path().join(self.steps.to_string())
    }

    fn sync(&self, new: &File, content: &[u8]) -> io::Result<()> {
        if self.is_synced && !content.is_empty() { new.sync_all() } else { Ok(()) }
    }

    /// Writes the new content for a path, and returns the step that puts it there.
    fn write(&self, path: &Path, old: Option<fs::Metadata>, content: &[u8]) -> io::Result<u8> {
        let new_path = self.next_path();
        let mut new = private_file::create(&new_path)?;
        new.write_all(content)?;
        let step = match old.map(|old| attributes::copy(path, &old, &new_path, &new)) {
            None => ADD,
            Some(Ok(())) => REPLACE,
            // In a user namespace, an owner from outside is invalid.
            Some(Err(error))
                if matches!(
                    error.kind(),
                    ErrorKind::PermissionDenied | ErrorKind::InvalidInput
                ) =>
            {
                OVERWRITE
            }
            Some(Err(error)) => return Err(error),
        };
        if step == OVERWRITE {
            reserve(&open_in_place(path)?, content.len() as u64)?;
        }
        self.sync(&new, content)?;
        Ok(step)
    }

    fn add_step(&mut self, step: u8, name: &Key) -> Result<(), Error> {
        let path = self.root.join(relative(name));
        let failed = |error| unwritable(&path, &error);
        self.check_step(step, name).map_err(failed)?;
        self.steps += 1;
        self.list.write_all(&[&[step], name.as_bytes(), &[0]].concat()).map_err(failed)
    }

    /// Finds the usual reasons for which a step would fail after others have succeeded.
    fn check_step(&self, step: u8, name: &Key) -> io::Result<()> {
        if step == OVERWRITE {
            return Ok(());
        }
        let mut deepest = None;
        for parent in parents(&self.root, name) {
            if !is_directory(&parent)? {
                break;
            }
            deepest = Some(parent);
        }
        // The root is writable, because the scratch directory is in it.
        let Some(parent) = deepest else {
            return Ok(());
        };
        if matches!(step, ADD | REPLACE) && parent.metadata()?.dev() != self.root.metadata()?.dev()
        {
            return Err(ErrorKind::CrossesDevices.into());
        }
        Ok(access(parent, Access::WRITE_OK)?)
    }

    /// Changes the directory.
    ///
    /// # Errors
    /// Fails if a file cannot be moved or deleted. An import then refuses the directory until the next export.
    pub fn replace(mut self) -> Result<(), Error> {
        self.decide().map_err(|error| unwritable(&self.root, &error))?;
        finish(&self.root, &self.scratch)
    }

    fn decide(&mut self) -> io::Result<()> {
        self.list.flush()?;
        if self.is_synced {
            self.list.get_ref().sync_all()?;
        }
        let scratch = self.scratch.path();
        fs::rename(scratch.join(GROWING_LIST), scratch.join(LIST))
    }
}

/// Takes the remaining steps of the list in a scratch directory, if its replacement was decided.
pub(super) fn finish(root: &Path, scratch: &Scratch) -> Result<(), Error> {
    let failed = |error| unwritable(root, &error);
    let list_path = scratch.path().join(LIST);
    let list = match File::open(&list_path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        list => list.map_err(failed)?,
    };
    // A signal must not stop the steps halfway.
    let result = temporary::postpone_removal(|| take_steps(root, scratch.path(), list));
    // The list goes before the new files, so that a missing file always means a finished step.
    fs::remove_file(list_path).map_err(failed)?;
    result
}

fn take_steps(root: &Path, scratch: &Path, list: File) -> Result<(), Error> {
    let failed = |error| unwritable(root, &error);
    let marker = root.join(INCOMPLETE);
    match File::create_new(&marker) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(failed(error)),
        _ => {}
    }
    for (number, line) in BufReader::new(list).split(0).enumerate() {
        let line = line.map_err(failed)?;
        let Some((&step, name)) = line.split_first() else { continue };
        let name = Key::new(name.to_vec());
        let path = root.join(relative(&name));
        let new = scratch.join(number.to_string());
        let result = match step {
            DELETE if metadata(&path)?.is_some_and(|found| !found.is_dir()) => {
                fs::remove_file(&path)
            }
            CLEAN => {
                remove_empty_parents(root, &path);
                Ok(())
            }
            // The killed process has taken this step.
            _ if metadata(&new)?.is_none() => Ok(()),
            OVERWRITE => overwrite(&new, &path),
            _ => create_parents(root, &name).and_then(|()| rename(&new, &path, step)),
        };
        result.map_err(|error| unwritable(&path, &error))?;
    }
    allow_absent(fs::remove_file(&marker)).map_err(failed)
}

fn remove_empty_parents(root: &Path, path: &Path) {
    for parent in path.ancestors().skip(1).take_while(|parent| *parent != root) {
        if fs::remove_dir(parent).is_err() {
            break;
        }
    }
}

fn rename(new: &Path, path: &Path, step: u8) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => remove_empty(path)?,
        // A new name can exist by now if the file system ignores the case of letters.
        Ok(_) if step == ADD => return Err(ErrorKind::AlreadyExists.into()),
        Ok(_) | Err(_) => {}
    }
    match fs::rename(new, path) {
        // The file is a mount point, as in a container.
        Err(error) if error.kind() == ErrorKind::ResourceBusy => overwrite(new, path),
        renamed => renamed,
    }
}

fn open_in_place(path: &Path) -> io::Result<File> {
    let no_link = OFlags::NOFOLLOW.bits().cast_signed();
    File::options().write(true).custom_flags(no_link).open(path)
}

/// Allocates disk space without changing the content, so that a full disk cannot leave half of each version.
#[cfg(target_os = "linux")]
fn reserve(file: &File, bytes: u64) -> io::Result<()> {
    match rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, 0, bytes.max(1)) {
        Err(rustix::io::Errno::NOTSUP) => Ok(()),
        reserved => Ok(reserved?),
    }
}

#[cfg(not(target_os = "linux"))]
fn reserve(_file: &File, _bytes: u64) -> io::Result<()> {
    Ok(())
}

fn overwrite(new: &Path, path: &Path) -> io::Result<()> {
    let mut old = open_in_place(path)?;
    reserve(&old, new.metadata()?.len())?;
    let length = io::copy(&mut File::open(new)?, &mut old)?;
    old.set_len(length)?;
    old.sync_all()
}

/// Removes a directory that contains only directories.
fn remove_empty(directory: &Path) -> io::Result<()> {
    for inner in fs::read_dir(directory)? {
        let inner = inner?;
        if inner.file_type()?.is_dir() {
            remove_empty(&inner.path())?;
        }
    }
    fs::remove_dir(directory)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::export::{DirectoryExport, FileRules, Ledger};

    #[tokio::test]
    async fn failed_lookup_of_a_parent_stops_before_the_replacement() {
        let directory = tempfile::tempdir().unwrap();
        let export = DirectoryExport::new(directory.path(), Vec::new(), FileRules::default());
        let staging = Staging::new(&export.plan().unwrap(), false, || ()).await.unwrap();
        staging.check_step(ADD, &"absent/a".into()).unwrap();
        let too_long = format!("{}/a", "x".repeat(300));
        let error = staging.check_step(ADD, &too_long.into()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidFilename);
    }

    #[tokio::test]
    async fn next_process_has_all_old_or_all_new_files() {
        for is_decided in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            let root = directory.path();
            for name in ["gone", "tls.crt", "tls.key"] {
                fs::write(root.join(name), "old").unwrap();
            }
            let rules = FileRules { pruning: Pruning::All, ..FileRules::default() };
            let mut export = DirectoryExport::new(root, Vec::new(), rules);
            export.add_generated("tls.crt", "new".into()).unwrap();
            export.add_generated("tls.key", "new".into()).unwrap();
            let mut staging = Staging::new(&export.plan().unwrap(), true, || ()).await.unwrap();
            assert!(Scratch::abandoned(root).is_empty());
            if is_decided {
                staging.decide().unwrap();
                fs::remove_file(root.join("gone")).unwrap();
                fs::rename(staging.scratch.path().join("1"), root.join("tls.crt")).unwrap();
            }
            // Under another name, the scratch directory outlives its lock, as after a kill.
            fs::rename(staging.scratch.path(), root.join(".remex-new-killed")).unwrap();
            drop(staging);

            Ledger::new(root).recover().unwrap();
            let files = fs::read_dir(root).unwrap();
            let contents: Vec<_> =
                files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect();
            assert_eq!(contents, if is_decided { vec!["new"; 2] } else { vec!["old"; 3] });
        }
    }
}
