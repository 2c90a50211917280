//! Writes the keys of an export as files.
//!
//! All names are checked before the first file is written. No write follows a symbolic link below the directory, and no
//! name begins with a dot, so a key can reach neither another directory nor the files of Git.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Metadata};
use std::io::{self, ErrorKind, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use remex_input::lookup;
use remex_input::text;
use remex_model::{Error, ErrorCode, Key};

use crate::import::entry::{Content, Entry, quoted};
use crate::import::files::{self, FILE_BYTES_MAX, INCOMPLETE, Walk};
use crate::import::spool::{Sorted, Spool};
use crate::side_effects::{SideEffect, SideEffects, is_lock};

/// Collects the lines of an export for a directory.
#[derive(Debug)]
pub struct DirectoryExport {
    root: PathBuf,
    prefix: Key,
    /// The values, under the names of their files.
    spool: Spool,
    previous: Bytes,
    /// The lengths of the earlier names with which the previous name begins, including its own.
    starts: Vec<usize>,
    /// The error of the first key that cannot be a file, and the number of further such keys.
    refusal: Option<(Error, u64)>,
    effects: SideEffects,
}

/// What an export does with a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileChange {
    /// The file is new.
    Added,
    /// The file gets another content.
    Changed,
    /// The file has no key.
    Stale,
}

/// The changes that make a directory equal to an export.
#[derive(Debug)]
pub struct DirectoryPlan {
    root: PathBuf,
    added: Sorted,
    changed: Sorted,
    stale: Sorted,
    is_pruned: bool,
    keys: u64,
}

impl DirectoryExport {
    /// Begins an export. The name of a file is its key without the prefix.
    ///
    /// # Errors
    /// Fails if the prefix ends in the middle of a name.
    pub fn new(root: &Path, prefix: Key) -> Result<Self, Error> {
        files::check_prefix(&prefix)?;
        let (root, spool) = (root.to_owned(), Spool::default());
        Ok(Self {
            root,
            prefix,
            spool,
            previous: Bytes::new(),
            starts: Vec::new(),
            refusal: None,
            effects: SideEffects::default(),
        })
    }

    /// Adds the next whole lines of the export.
    ///
    /// # Errors
    /// Fails if a line is invalid, or if a temporary file cannot be written.
    pub fn add(&mut self, lines: &[u8]) -> Result<(), Error> {
        for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let (entry, _) = Entry::parse(line, 0)?;
            if let Content::Value { lease: lease @ 1.., .. } = entry.content {
                // An import would turn the file into a permanent key, for which the clients of etcd wait forever.
                if is_lock(&entry.key, lease) {
                    self.effects.add(SideEffect::SkipsLock, &entry.key);
                    continue;
                }
                self.effects.add(SideEffect::FileLacksLease, &entry.key);
            }
            match (self.name(&entry.key), &mut self.refusal) {
                (Ok(name), None) => self.spool.push(&Entry { key: Key::new(name), ..entry })?,
                (Ok(_), Some(_)) => {}
                (Err(_), Some((_, others))) => *others += 1,
                (Err(reason), refusal @ None) => {
                    let detail =
                        format!("the key {} cannot be a file: {reason}", quoted(&entry.key));
                    let hint = match entry.key.as_bytes().strip_prefix(self.prefix.as_bytes()) {
                        Some([b'/', ..]) => {
                            "export the keys under this slash by adding it to the prefix"
                        }
                        _ => {
                            "rename or delete such keys, choose a longer prefix, or export NDJSON, which takes any key"
                        }
                    };
                    *refusal = Some((Error::new(ErrorCode::InvalidKey, detail).hint(hint), 0));
                }
            }
        }
        Ok(())
    }

    /// Returns what the files do not preserve.
    pub fn warnings(&self) -> Vec<String> {
        self.effects.warnings()
    }

    /// Returns the name of the file for the next key, or why it has no name.
    fn name(&mut self, key: &Key) -> Result<Bytes, String> {
        let name = key.as_bytes().strip_prefix(self.prefix.as_bytes());
        let name = Bytes::copy_from_slice(name.ok_or("it does not begin with the prefix")?);
        files::check_name(&name)?;
        let previous = std::mem::replace(&mut self.previous, name.clone());
        self.starts.retain(|length| name.starts_with(&previous[..*length]));
        let parent = self.starts.iter().copied().find(|length| name.get(*length) == Some(&b'/'));
        self.starts.push(name.len());
        let Some(length) = parent else { return Ok(name) };
        let other = Key::new([self.prefix.as_bytes(), &name[..length]].concat());
        Err(format!("the key {} is a file, so it cannot also be a directory", quoted(&other)))
    }

    /// Compares the keys with the directory. With `prune`, the plan deletes the files that have no key.
    ///
    /// # Errors
    /// Fails if a key cannot be a file, if something is in the way of its file, or if an empty export would prune.
    pub fn plan(self, prune: bool) -> Result<DirectoryPlan, Error> {
        if let Some((mut error, others)) = self.refusal {
            if others > 0 {
                error.detail += &format!("; {} keys cannot be files", others + 1);
            }
            return Err(error);
        }
        let (root, keys) = (self.root, self.spool.finish()?);
        let stale = find_stale(&root, &keys)?;
        if prune && keys.len() == 0 && stale.len() > 0 {
            let detail = "no key has the prefix, so pruning would delete all files";
            return Err(Error::new(ErrorCode::Conflict, detail).hint("check the prefix"));
        }
        let (mut added, mut changed) = (Spool::default(), Spool::default());
        let mut cursor = keys.cursor()?;
        while let Some(entry) = cursor.next()? {
            match compare(&root, &entry, prune)? {
                Some(FileChange::Added) => added.push(&entry)?,
                Some(_) => changed.push(&entry)?,
                None => {}
            }
        }
        let (added, changed) = (added.finish()?, changed.finish()?);
        Ok(DirectoryPlan { root, added, changed, stale, is_pruned: prune, keys: keys.len() })
    }
}

impl DirectoryPlan {
    /// Returns the number of exported keys.
    pub fn keys(&self) -> u64 {
        self.keys
    }

    /// Returns the number of files with this change.
    pub fn count(&self, change: FileChange) -> u64 {
        self.files(change).len()
    }

    /// Returns the names of the files with this change, in order.
    ///
    /// # Errors
    /// Fails if a temporary file cannot be read.
    pub fn names(
        &self,
        change: FileChange,
    ) -> Result<impl Iterator<Item = Result<Key, Error>> + use<>, Error> {
        let mut cursor = self.files(change).cursor()?;
        Ok(std::iter::from_fn(move || cursor.next_key().transpose()))
    }

    fn files(&self, change: FileChange) -> &Sorted {
        match change {
            FileChange::Added => &self.added,
            FileChange::Changed => &self.changed,
            FileChange::Stale => &self.stale,
        }
    }

    /// Changes the directory. Calls `progress` after each written file.
    ///
    /// # Errors
    /// Fails if a file cannot be written or deleted. An import then refuses the directory until the next export.
    pub fn write(&self, mut progress: impl FnMut()) -> Result<(), Error> {
        let (root, marker) = (&self.root, self.root.join(INCOMPLETE));
        let created = DirBuilder::new().recursive(true).mode(0o700).create(root);
        created.map_err(|error| unwritable(root, &error))?;
        match File::create_new(&marker) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                return Err(unwritable(root, &error));
            }
            _ => {}
        }
        for name in self.names(FileChange::Stale)?.take_while(|_| self.is_pruned) {
            let path = root.join(relative(&name?));
            fs::remove_file(&path).map_err(|error| unwritable(&path, &error))?;
            for parent in path.ancestors().skip(1).take_while(|parent| parent != root) {
                if fs::remove_dir(parent).is_err() {
                    break;
                }
            }
        }
        for (files, is_new) in [(&self.added, true), (&self.changed, false)] {
            let mut cursor = files.cursor()?;
            while let Some(entry) = cursor.next()? {
                let written = write_file(root, &entry, is_new);
                written.map_err(|error| unwritable(&root.join(relative(&entry.key)), &error))?;
                progress();
            }
        }
        fs::remove_file(&marker).map_err(|error| unwritable(&marker, &error))
    }
}

fn relative(name: &Key) -> &Path {
    Path::new(OsStr::from_bytes(name.as_bytes()))
}

/// Returns the directories between the root and a file, from the top.
fn parents(root: &Path, name: &Key) -> impl Iterator<Item = PathBuf> {
    let name = name.as_bytes();
    let ends = (0..name.len()).filter(move |end| name[*end] == b'/');
    ends.map(move |end| root.join(OsStr::from_bytes(&name[..end])))
}

fn find_stale(root: &Path, keys: &Sorted) -> Result<Sorted, Error> {
    let (mut found, mut stale) = (Spool::default(), Spool::default());
    if lookup::may_exist(root) {
        let mut walk = Walk::new(root)?;
        while let Some((name, _)) = walk.next()? {
            found.push(&Entry::delete(name))?;
        }
    }
    let (mut found, mut keys) = (found.finish()?.cursor()?, keys.cursor()?);
    while let Some(name) = found.next_key()? {
        if !keys.skip_to(&name)? {
            stale.push(&Entry::delete(name))?;
        }
    }
    stale.finish()
}

/// Returns the change that the file of a key needs.
fn compare(root: &Path, entry: &Entry, prune: bool) -> Result<Option<FileChange>, Error> {
    let refuse = |path: &Path, kind: &str, hint: &str| {
        let detail = format!("cannot write {}: {} is {kind}", quoted(&entry.key), path.display());
        Err(Error::new(ErrorCode::Conflict, detail).hint(hint))
    };
    let link = |path: &Path| {
        refuse(path, "a symbolic link", "remove the link, or export into another directory")
    };
    let stale = "delete it, or prune the files that have no key";
    for parent in parents(root, &entry.key) {
        match metadata(&parent)? {
            Some(found) if found.is_symlink() => return link(&parent),
            Some(found) if found.is_dir() => {}
            Some(_) if !prune => return refuse(&parent, "a file", stale),
            _ => break,
        }
    }
    let path = root.join(relative(&entry.key));
    match metadata(&path)? {
        None => Ok(Some(FileChange::Added)),
        Some(found) if found.is_symlink() => link(&path),
        Some(found) if found.is_file() => {
            let is_equal = found.len() <= FILE_BYTES_MAX
                && text::read_bytes(&path, FILE_BYTES_MAX).map_err(files::unreadable)?
                    == entry.content.bytes();
            Ok((!is_equal).then_some(FileChange::Changed))
        }
        Some(found) if found.is_dir() => {
            let mut walk = Walk::new(&path)?;
            while walk.next()?.is_some() {
                if !prune {
                    return refuse(&path, "a directory", stale);
                }
            }
            match walk.has_hidden {
                true => refuse(&path, "a directory with hidden files", "delete the directory"),
                false => Ok(Some(FileChange::Added)),
            }
        }
        Some(_) => refuse(&path, "not a regular file", "delete it"),
    }
}

/// Does not follow a link at the end of the path.
fn metadata(path: &Path) -> Result<Option<Metadata>, Error> {
    match path.symlink_metadata() {
        Ok(found) => Ok(Some(found)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        Err(error) => Err(unwritable(path, &error)),
    }
}

/// Renames a complete file into place, so that readers never see a part, and other hard links keep their content.
fn write_file(root: &Path, entry: &Entry, is_new: bool) -> io::Result<()> {
    for parent in parents(root, &entry.key) {
        if !parent.symlink_metadata().is_ok_and(|found| found.is_dir()) {
            DirBuilder::new().mode(0o700).create(parent)?;
        }
    }
    let path = root.join(relative(&entry.key));
    // A new file keeps the mode 0600 of the temporary one, because a value can be a secret.
    let mut file = tempfile::Builder::new().prefix(".remex-").tempfile_in(root)?;
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => remove_empty(&path)?,
        Ok(found) => file.as_file().set_permissions(found.permissions())?,
        Err(_) => {}
    }
    if let Content::Value { value, .. } = &entry.content {
        file.write_all(&value.bytes)?;
    }
    // A new name can exist by now if the file system ignores the case of letters.
    let moved = if is_new { file.persist_noclobber(path) } else { file.persist(path) };
    moved.map(drop).map_err(|failed| failed.error)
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

fn unwritable(path: &Path, error: &io::Error) -> Error {
    let hint = match error.kind() {
        ErrorKind::InvalidFilename => "shorten the key, or export NDJSON, which takes any key",
        ErrorKind::AlreadyExists => "check for keys that differ only in the case of their letters",
        _ => "name a directory that is writable and has enough disk space",
    };
    Error::new(ErrorCode::Internal, format!("cannot write {}: {error}", path.display())).hint(hint)
}
