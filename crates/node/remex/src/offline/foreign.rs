//! Finds files of other programs in a directory that will become a data directory.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read};
use std::path::Path;

use remex_input::lookup;

use crate::disk::data_directory::read_identity;
use crate::disk::file_ops::{if_exists, open_file};
use crate::disk::names::{RECOVERING, is_own};

/// Start of an identity file of any version.
const MAGIC: [u8; 7] = *b"remexid";

/// Returns the names of files and directories that do not belong to Remex, in alphabetical order. The result
/// is empty if the directory belongs to a node or does not exist. Directories without files do not count.
///
/// # Errors
/// Returns an error if the directory cannot be read.
pub fn foreign_files(data_dir: &Path) -> io::Result<Vec<OsString>> {
    if is_identity(&data_dir.join("identity"))? || is_identity(&data_dir.join(RECOVERING))? {
        return Ok(Vec::new());
    }
    let Some(entries) = if_exists(fs::read_dir(data_dir))? else { return Ok(Vec::new()) };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry?;
        if !is_own(&entry.file_name()) && !has_no_files(&entry) {
            names.push(entry.file_name());
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// Returns whether this is the identity file of a node. Other programs may use the same file name.
fn is_identity(path: &Path) -> io::Result<bool> {
    if !lookup::is_file(path)? {
        return Ok(false);
    }
    let mut start = Vec::new();
    open_file(path)?.take(MAGIC.len() as u64).read_to_end(&mut start)?;
    // The flipped bit of a damaged file may be in these bytes.
    Ok(start == MAGIC || read_identity(path).is_ok())
}

/// Returns whether this is a directory without any file in it or its subdirectories.
fn has_no_files(entry: &fs::DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| kind.is_dir())
        && fs::read_dir(entry.path())
            .is_ok_and(|mut inner| inner.all(|inner| inner.is_ok_and(|inner| has_no_files(&inner))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::data_directory::Directory;

    #[test]
    fn foreign_files_excludes_files_of_remex() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        assert!(foreign_files(&data).unwrap().is_empty(), "it does not exist");
        // The first start was interrupted, so the directory has a file `lock` but no identity.
        drop(Directory::open(&data).unwrap());
        fs::create_dir_all(data.join("lost+found")).unwrap();
        fs::create_dir_all(data.join("state/metadata")).unwrap();
        fs::write(data.join("identity.new"), "").unwrap();
        assert!(foreign_files(&data).unwrap().is_empty());
        fs::write(data.join("passwd"), "").unwrap();
        fs::write(data.join("state/metadata/x"), "").unwrap();
        assert_eq!(foreign_files(&data).unwrap(), ["passwd", "state"]);
        fs::write(data.join("identity"), "ssh-rsa").unwrap();
        assert_eq!(foreign_files(&data).unwrap(), ["passwd", "state"]);
        fs::write(data.join("identity"), "remexid\x01").unwrap();
        assert!(foreign_files(&data).unwrap().is_empty(), "the directory belongs to a node");
    }
}
