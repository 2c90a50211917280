//! Checks that this process can use the files of a node, before it draws a conclusion from what it finds. Otherwise, a
//! wrong owner or a missing disk would look like a new node, or like damage that needs a repair.

use std::io;
use std::path::Path;

use remex_input::lookup::{self, Inaccessible, Need};

use crate::disk::data_directory::{DEFAULTS, RESTORED, prior_use, read_identity};
use crate::disk::file_ops::not_a_file;
use crate::disk::identity_file::describe_remedy;
use crate::disk::names::RECOVERING;
use crate::disk::placement::{self, DataDirs, DataPart};
use crate::{Config, OpenError};

/// Depth to which [`check_files`] searches subdirectories. The directories of a node are less deep.
const DEPTH_MAX: usize = 4;

/// Returns the error with which a start would refuse the directories of a node. Changes and locks nothing.
pub fn check_directories(config: &Config) -> Result<(), OpenError> {
    let path = &config.data_dir;
    check_access(path, Need::Write)?;
    let data_dirs = DataDirs::preview(path, &placement::configured(config), prior_use(path)?)?;
    match read_identity(&path.join("identity"))? {
        Some(_) => Ok(()),
        None => check_unused(path, &data_dirs),
    }
}

/// Checks that this process can use a data directory and its small files. Some of these are optional, and their readers
/// treat a file that they cannot read as missing.
pub(super) fn check_access(path: &Path, need: Need) -> Result<(), Inaccessible> {
    lookup::check_access(path, Need::Read)?;
    // The remedy changes the owner of all files, which is only right for the directory of a node.
    if lookup::exists(&path.join("identity"))? {
        lookup::check_access(path, need)?;
    }
    let check = |name, need| {
        lookup::check_access(&path.join(name), need).map_err(|error| error.within(path))
    };
    for name in ["identity", "places", "owner", "members", "applied", "first-peer", "protections"] {
        check(name, Need::Read)?;
    }
    for marker in [RESTORED, DEFAULTS] {
        lookup::find(&path.join(marker))?;
    }
    check("lock", need)
}

/// Checks that a directory without an identity has no data, so that a new node can use it.
pub(crate) fn check_unused(path: &Path, data_dirs: &DataDirs) -> Result<(), OpenError> {
    let has_data = |part| holds_anything(&data_dirs.folder(part));
    let remedy = if lookup::exists(&path.join(RECOVERING))? {
        "a recovery was interrupted, so run `remex cluster recover` again".to_owned()
    } else if lookup::exists(&path.join(RESTORED))? {
        "a restore was interrupted, so repeat it with an empty directory".to_owned()
    } else if has_data(DataPart::Log)? || has_data(DataPart::Engine)? {
        describe_remedy(path)
    } else {
        return Ok(());
    };
    Err(OpenError::Identity(format!(
        "the data directory {} contains data, but no file `identity`; {remedy}",
        path.display()
    )))
}

/// Returns whether a directory contains anything except `lost+found`.
pub(crate) fn holds_anything(path: &Path) -> Result<bool, Inaccessible> {
    Ok(!lookup::list_contents(path)?.is_empty())
}

/// What a process will do with everything in a directory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Needs<'a> {
    pub(crate) folders: Need,
    pub(crate) files: Need,
    /// The directory that the remedy for a missing permission names.
    pub(crate) root: &'a Path,
}

/// Checks that a directory contains only regular files and directories that this process can use. The log and the
/// engine open all files in their directories, and would take a broken link for lost data.
pub(crate) fn check_files(folder: &Path, needs: Needs<'_>) -> io::Result<()> {
    check_below(folder, needs, DEPTH_MAX)
}

fn check_below(folder: &Path, needs: Needs<'_>, depth: usize) -> io::Result<()> {
    let check = |path: &Path, need| {
        lookup::check_access(path, need).map_err(|error| error.within(needs.root))
    };
    check(folder, needs.folders)?;
    for name in lookup::list_contents(folder)? {
        let is_hidden = name.as_encoded_bytes().starts_with(b".");
        let path = folder.join(name);
        match lookup::find(&path)? {
            // File systems add read-only folders such as `.snapshot` and `.zfs`, which no `chown` can change.
            Some(found) if found.is_dir() && is_hidden => {}
            Some(found) if found.is_dir() && depth > 0 => check_below(&path, needs, depth - 1)?,
            Some(found) if found.is_dir() || found.is_file() => check(&path, needs.files)?,
            Some(_) => return Err(not_a_file(&path)),
            None => {}
        }
    }
    Ok(())
}
