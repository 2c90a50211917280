//! Replaces the files of a node that may be the only copy of their data. They move to the folder `set-aside`, and nothing
//! in that folder is overwritten.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use remex_input::lookup;
use remex_input::resource::{Exhausted, lacks_inodes};

use crate::disk::access::holds_anything;
use crate::disk::file_ops::{create_durably, if_exists, read_file, remove_folder, replace};
use crate::disk::placement::{DataDirs, DataPart};

pub(crate) const SET_ASIDE: &str = "set-aside";

/// The list of what a salvage could not read. The files beside it may still have that data.
pub(crate) const LOSSES: &str = "losses";

/// Extension of a complete log or engine that is about to replace a damaged one.
const REBUILT: &str = "rebuilt";

/// Returns the quarantine below `parent`, and a name that is free there: `name`, or else `name.2`, `name.3` and so on.
fn find_free_name(parent: &Path, name: &str) -> io::Result<(PathBuf, String)> {
    let folder = parent.join(SET_ASIDE);
    create_durably(&folder)?;
    let mut free = name.to_owned();
    let mut number = 1;
    while lookup::exists(&folder.join(&free))? {
        number += 1;
        free = format!("{name}.{number}");
    }
    Ok((folder, free))
}

/// Writes a new file to the quarantine below `parent`, and returns its path.
pub(crate) fn store_file(parent: &Path, name: &str, content: &[u8]) -> io::Result<PathBuf> {
    let (folder, name) = find_free_name(parent, name)?;
    replace(&folder, &name, content)?;
    Ok(folder.join(name))
}

/// Copies a small file of the data directory to the quarantine, if it exists.
pub(crate) fn keep_file(data_dir: &Path, name: &str) -> io::Result<()> {
    let Some(content) = if_exists(read_file(&data_dir.join(name)))? else { return Ok(()) };
    store_file(data_dir, name, &content).map(drop)
}

/// Replaces a damaged small file. After a failure, the next start derives the content again.
pub(super) fn rewrite_file(data_dir: &Path, name: &str, content: &[u8]) {
    let path = data_dir.join(name);
    let file = path.display();
    match keep_file(data_dir, name).and_then(|()| replace(data_dir, name, content)) {
        Ok(()) => tracing::warn!(%file, "rebuilt a damaged file without a loss; check the disk"),
        Err(error) => {
            tracing::warn!(%file, %error, "cannot replace a damaged file; check the disk")
        }
    }
}

/// Moves the log or the engine to the quarantine, if it exists.
pub(crate) fn keep_part(data_dirs: &DataDirs, part: DataPart) -> io::Result<()> {
    if !lookup::exists(&data_dirs.folder(part))? {
        return Ok(());
    }
    let parent = data_dirs.parent_dir(part);
    let (folder, name) = find_free_name(parent, part.folder())?;
    fs::rename(data_dirs.folder(part), folder.join(name))?;
    File::open(folder)?.sync_all()?;
    File::open(parent)?.sync_all()
}

/// Replaces the log or the engine by a complete folder beside it.
pub(crate) fn replace_part(data_dirs: &DataDirs, part: DataPart, new: &Path) -> io::Result<()> {
    fs::rename(new, data_dirs.folder(part).with_extension(REBUILT))?;
    File::open(data_dirs.parent_dir(part))?.sync_all()?;
    keep_part(data_dirs, part)?;
    finish_replacement(data_dirs, part)
}

/// Completes or cancels a [`replace_part`] that was interrupted.
pub(super) fn finish_replacement(data_dirs: &DataDirs, part: DataPart) -> io::Result<()> {
    let folder = data_dirs.folder(part);
    let rebuilt = folder.with_extension(REBUILT);
    if !lookup::exists(&rebuilt)? {
        return Ok(());
    }
    // The original is still in place, so the repair can begin again.
    if holds_anything(&folder)? {
        return remove_folder(&rebuilt);
    }
    fs::rename(rebuilt, folder)?;
    File::open(data_dirs.parent_dir(part))?.sync_all()
}

/// Describes why a repair has failed. The system reports missing inodes as a lack of space.
pub(crate) fn describe_failure(data_dir: &Path, error: &dyn std::fmt::Display) -> String {
    match lacks_inodes(data_dir) {
        true => format!("{error}; {}", Exhausted::Inodes),
        false => error.to_string(),
    }
}

/// Returns the end of a message about damage that the node cannot repair without a loss.
pub(crate) fn salvage_hint(data_dir: &Path) -> String {
    // The reader of a log is rarely in the working directory of the node.
    let path = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
    format!(
        "save what is readable, list what is not, and keep the damaged files with: remex cluster \
         recover --salvage --data-dir {}",
        remex_input::shell::quoted(&path.to_string_lossy())
    )
}
