//! Keeps the files of a node from the other users of the machine.
//!
//! As in etcd, folders have the mode 0700 and files 0600. The modes do not come from the umask, because that belongs to the
//! program that embeds the node.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::disk::names::is_own;

const GROUP_AND_OTHERS: u32 = 0o077;
const OTHERS_READ: u32 = 0o004;
const OTHERS_ENTER: u32 = 0o001;

/// Marks a folder that all users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// The folders of a node are less deep.
const DEPTH_MAX: usize = 4;

/// Returns options with which a new file is private.
pub(crate) fn file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

/// Like [`File::create`], but a new file is private.
pub(crate) fn create_file(path: &Path) -> io::Result<File> {
    file_options().write(true).create(true).truncate(true).open(path)
}

/// Creates a private folder, unless it exists.
pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    // Missing parents get the usual mode. Otherwise, `chown -R` of a folder that root has restored would not be enough.
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// The result of [`close`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Closed {
    /// Whether a folder was open, and is private now. Files do not count, because a crash can leave an unfinished table
    /// with the mode of the umask, which its folder protects.
    pub(crate) has_changed: bool,
    /// A file that all users can still read.
    pub(crate) exposed: Option<PathBuf>,
}

/// Takes all permissions for the files of a node in these directories from the group and from other users.
///
/// Only the owner can change a mode. With `fsGroup` in Kubernetes, the volume belongs to root, and the node writes as a
/// member of the group. So a mode that stays is no error, and matters only if it exposes a file.
pub(crate) fn close(directories: &BTreeSet<&Path>) -> io::Result<Closed> {
    let mut closed = Closed::default();
    for directory in directories {
        let found = fs::metadata(directory)?;
        let mut is_shared = found.mode() & STICKY != 0;
        let mut own_paths = Vec::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            match is_own(&entry.file_name()) {
                true => own_paths.push(entry.path()),
                false => is_shared = true,
            }
        }
        // After a mistake such as `--data-dir /srv`, other programs must still reach their files.
        if !is_shared {
            closed.has_changed |= restrict(directory, &found)? != found.mode();
        }
        for path in own_paths {
            skip_unusable(closed.visit(&path, DEPTH_MAX))?;
        }
    }
    Ok(closed)
}

impl Closed {
    fn visit(&mut self, path: &Path, depth: usize) -> io::Result<()> {
        // The folders with the data can be links to other disks. Other links can lead to files of other programs.
        let holds_data = ["log", "engine", "snapshots"].iter().any(|name| path.ends_with(name));
        let found = if holds_data { fs::metadata(path)? } else { fs::symlink_metadata(path)? };
        if found.is_file() {
            let is_readable = restrict(path, &found)? & OTHERS_READ != 0;
            if is_readable && self.exposed.is_none() && can_others_reach(path)? {
                self.exposed = Some(path.to_owned());
            }
        }
        if found.is_dir() && depth > 0 {
            self.has_changed |= restrict(path, &found)? != found.mode();
            for entry in fs::read_dir(path)? {
                skip_unusable(self.visit(&entry?.path(), depth - 1))?;
            }
        }
        Ok(())
    }
}

/// Tries to make a file or folder private, and returns the mode that it has then.
fn restrict(path: &Path, found: &Metadata) -> io::Result<u32> {
    if found.mode() & GROUP_AND_OTHERS == 0 {
        return Ok(found.mode());
    }
    // The set-group-ID bit stays, so new files still get the group of `fsGroup`.
    let private = Permissions::from_mode(found.mode() & !GROUP_AND_OTHERS);
    if fs::set_permissions(path, private).is_err() {
        return Ok(found.mode());
    }
    // Some file systems report success, but have no modes.
    Ok(fs::metadata(path)?.mode())
}

fn can_others_reach(file: &Path) -> io::Result<bool> {
    for folder in fs::canonicalize(file)?.ancestors().skip(1) {
        if fs::metadata(folder)?.mode() & OTHERS_ENTER == 0 {
            return Ok(false);
        }
    }
    Ok(true)
}

/// A folder exposes nothing if it does not exist, or if even this user cannot read it, like `lost+found`.
fn skip_unusable(result: io::Result<()>) -> io::Result<()> {
    match result.as_ref().map_err(io::Error::kind) {
        Err(io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) => Ok(()),
        _ => result,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn close_keeps_special_bits_and_the_files_of_other_programs() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        let modes = [
            ("own/", 0o755, 0o700),
            ("other-disk/", 0o755, 0o700),
            ("sticky/", 0o1777, 0o1777),
            ("shared/", 0o755, 0o755),
            ("shared/www/", 0o755, 0o755),
            ("shared/log/", 0o2775, 0o2700),
            ("shared/log/segment", 0o664, 0o600),
            ("outside", 0o644, 0o644),
        ];
        for (name, before, _) in modes {
            match name.ends_with('/') {
                true => fs::create_dir(path(name)).unwrap(),
                false => fs::write(path(name), "").unwrap(),
            }
            fs::set_permissions(path(name), Permissions::from_mode(before)).unwrap();
        }
        symlink(path("outside"), path("shared/log/link")).unwrap();
        symlink(path("other-disk"), path("own/log")).unwrap();

        let folders = ["own", "shared", "sticky"].map(path);
        let folders = folders.iter().map(PathBuf::as_path).collect();
        assert_eq!(close(&folders).unwrap(), Closed { has_changed: true, exposed: None });
        for (name, _, after) in modes {
            assert_eq!(path(name).metadata().unwrap().mode() & 0o7777, after, "{name}");
        }
        assert_eq!(close(&folders).unwrap(), Closed::default());
    }
}
