//! The paths of exported files. Nothing here follows a symbolic link below the directory.

use std::ffi::OsStr;
use std::fs::{DirBuilder, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use remex_model::{Error, ErrorCode, Key};

/// New directories are private, because a value can be a secret.
pub(super) const DIRECTORY_MODE: u32 = 0o700;

pub(super) fn relative(name: &Key) -> &Path {
    Path::new(OsStr::from_bytes(name.as_bytes()))
}

pub(super) fn name_of(relative: &Path) -> Key {
    Key::new(relative.as_os_str().as_bytes().to_vec())
}

/// Returns the directories between the root and a file, from the top.
pub(super) fn parents(root: &Path, name: &Key) -> impl Iterator<Item = PathBuf> {
    let name = name.as_bytes();
    let ends = (0..name.len()).filter(move |end| name[*end] == b'/');
    ends.map(move |end| root.join(OsStr::from_bytes(&name[..end])))
}

/// Does not follow a link at the end of the path.
pub(super) fn metadata(path: &Path) -> Result<Option<Metadata>, Error> {
    match path.symlink_metadata() {
        Ok(found) => Ok(Some(found)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        Err(error) => Err(unwritable(path, &error)),
    }
}

/// Returns false for a link to a directory, and for a path that does not exist.
pub(super) fn is_directory(path: &Path) -> io::Result<bool> {
    match path.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        found => Ok(found?.is_dir()),
    }
}

/// Returns whether a name is a regular file, with no link on the way to it.
pub(super) fn is_file(root: &Path, name: &Key) -> Result<bool, Error> {
    for parent in parents(root, name) {
        if !metadata(&parent)?.is_some_and(|found| found.is_dir()) {
            return Ok(false);
        }
    }
    Ok(metadata(&root.join(relative(name)))?.is_some_and(|found| found.is_file()))
}

pub(super) fn create_root(root: &Path) -> Result<(), Error> {
    let created = DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(root);
    created.map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => unwritable(root, &ErrorKind::NotADirectory.into()),
        _ => unwritable(root, &error),
    })
}

pub(super) fn create_parents(root: &Path, name: &Key) -> io::Result<()> {
    for parent in parents(root, name) {
        if !is_directory(&parent)? {
            DirBuilder::new().mode(DIRECTORY_MODE).create(parent)?;
        }
    }
    Ok(())
}

/// Returns success for the removal of a file that does not exist.
pub(super) fn allow_absent(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

pub(super) fn unwritable(path: &Path, error: &io::Error) -> Error {
    let hint = match error.kind() {
        ErrorKind::InvalidFilename => "shorten the key, or export NDJSON, which takes any key",
        ErrorKind::AlreadyExists => "check for keys that differ only in the case of their letters",
        ErrorKind::PermissionDenied => {
            "name a writable directory; if root has exported into this one, give the files to this user with chown"
        }
        _ => "name a directory that is writable and has enough disk space",
    };
    Error::new(ErrorCode::Internal, format!("cannot write {}: {error}", path.display())).hint(hint)
}
