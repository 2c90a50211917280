//! [`DirectoryPlan`]: compares the files of an export with a directory.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use remex_input::{lookup, text};
use remex_model::{Error, ErrorCode, Key};

use super::paths::{is_file, metadata, name_of, parents, relative};
use super::rules::{FileRules, Pruning};
use crate::import::entry::{Entry, quoted};
use crate::import::files::{self, Walk};
use crate::import::spool::{Sorted, Spool};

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
    pub(super) root: PathBuf,
    pub(super) rules: FileRules,
    /// The files of all prefixes, including those that are overridden.
    layered: Sorted,
    added: Sorted,
    changed: Sorted,
    stale: Sorted,
    unchanged: u64,
}

impl DirectoryPlan {
    pub(super) fn new(root: PathBuf, layered: Sorted, rules: FileRules) -> Result<Self, Error> {
        let stale = find_stale(&root, &layered, &rules)?;
        if rules.pruning != Pruning::None && layered.len() == 0 && stale.len() > 0 {
            let detail = "no key has the prefix, so pruning would delete all files";
            return Err(Error::new(ErrorCode::Conflict, detail).hint("check the prefix"));
        }
        let mut added = Spool::default();
        let mut changed = Spool::default();
        let mut unchanged = 0;
        for file in first_of_each_name(&layered)? {
            let file = file?;
            match compare(&root, &file, &rules)? {
                Some(FileChange::Added) => added.push(&file)?,
                Some(_) => changed.push(&file)?,
                None => unchanged += 1,
            }
        }
        Ok(Self {
            root,
            rules,
            layered,
            added: added.finish()?,
            changed: changed.finish()?,
            stale,
            unchanged,
        })
    }

    /// Returns the number of files that have their content already.
    pub fn unchanged(&self) -> u64 {
        self.unchanged
    }

    /// Returns the number of files that the export deletes: either all stale files, or none.
    pub fn removed(&self) -> u64 {
        if self.rules.pruning == Pruning::None { 0 } else { self.stale.len() }
    }

    /// Returns whether the export writes or deletes a file.
    pub fn differs(&self) -> bool {
        self.added.len() + self.changed.len() + self.removed() > 0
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

    pub(super) fn files(&self, change: FileChange) -> &Sorted {
        match change {
            FileChange::Added => &self.added,
            FileChange::Changed => &self.changed,
            FileChange::Stale => &self.stale,
        }
    }

    /// Returns all files of the export, whether they change or not.
    pub(super) fn all_files(&self) -> Result<impl Iterator<Item = Result<Entry, Error>>, Error> {
        first_of_each_name(&self.layered)
    }
}

fn first_of_each_name(
    sorted: &Sorted,
) -> Result<impl Iterator<Item = Result<Entry, Error>> + use<>, Error> {
    let mut cursor = sorted.cursor()?;
    let mut previous = None;
    let entries = std::iter::from_fn(move || cursor.next().transpose());
    Ok(entries.filter(move |entry| {
        let Ok(entry) = entry else { return true };
        previous.replace(entry.key.clone()).as_ref() != Some(&entry.key)
    }))
}

/// Returns the files of the directory that have no key.
fn find_stale(root: &Path, keys: &Sorted, rules: &FileRules) -> Result<Sorted, Error> {
    let mut found = Spool::default();
    let mut named: BTreeSet<&Key> = rules.delivered.iter().collect();
    if rules.pruning != Pruning::Delivered && lookup::may_exist(root) {
        let mut walk = Walk::new(root)?;
        while let Some((name, _)) = walk.next()? {
            found.push(&Entry::delete(name))?;
        }
        named.extend(&rules.hidden);
    }
    let mut unlisted = keys.cursor()?;
    for name in named {
        if !unlisted.skip_to(name)? && is_file(root, name)? {
            found.push(&Entry::delete(name.clone()))?;
        }
    }
    let mut stale = Spool::default();
    let mut keys = keys.cursor()?;
    for file in first_of_each_name(&found.finish()?)? {
        let file = file?;
        if !keys.skip_to(&file.key)? && !rules.templates.contains(&file.key) {
            stale.push(&file)?;
        }
    }
    stale.finish()
}

/// Returns the change that the file of a key needs.
fn compare(root: &Path, entry: &Entry, rules: &FileRules) -> Result<Option<FileChange>, Error> {
    let refuse = |path: &Path, kind: &str, hint: &str| {
        let detail = format!("cannot write {}: {} is {kind}", quoted(&entry.key), path.display());
        Err(Error::new(ErrorCode::Conflict, detail).hint(hint))
    };
    let link = |path: &Path| {
        refuse(path, "a symbolic link", "remove the link, or export into another directory")
    };
    let prunes =
        |path: &Path| path.strip_prefix(root).is_ok_and(|name| rules.prunes(&name_of(name)));
    let stale = "delete it, or prune the files that have no key";
    for parent in parents(root, &entry.key) {
        match metadata(&parent)? {
            Some(found) if found.is_symlink() => return link(&parent),
            Some(found) if found.is_dir() => {}
            Some(_) if !prunes(&parent) => return refuse(&parent, "a file", stale),
            _ => break,
        }
    }
    let path = root.join(relative(&entry.key));
    match metadata(&path)? {
        None => Ok(Some(FileChange::Added)),
        Some(found) if found.is_symlink() => link(&path),
        Some(found) if found.is_file() => {
            let content = entry.content.bytes();
            let is_equal = found.len() == content.len() as u64
                && text::read_bytes(&path, found.len()).map_err(files::unreadable)? == content;
            let is_generated = entry.number == 0;
            if !is_equal && !is_generated && found.len() > 0 && rules.protects(&entry.key) {
                return refuse(
                    &path,
                    "a file that --follow has not written",
                    "rename the key, or empty the file so that the key may fill it",
                );
            }
            Ok((!is_equal).then_some(FileChange::Changed))
        }
        Some(found) if found.is_dir() => {
            let mut walk = Walk::new(&path)?;
            while let Some((inner, _)) = walk.next()? {
                if !prunes(&path.join(relative(&inner))) {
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
