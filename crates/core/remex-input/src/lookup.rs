//! Questions about files, with three answers: yes, no, and [`Inaccessible`].
//!
//! `Path::exists` returns false for a folder that this user cannot enter. Even `Path::try_exists` does so for a link to a
//! disk that is not mounted. Clippy forbids both, because a node would start without its data.

use std::ffi::OsString;
use std::fmt;
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::io::Errno;
use rustix::process::geteuid;

use crate::shell::quoted;

/// The directory that every new file system contains. Only root can enter it.
pub const LOST_AND_FOUND: &str = "lost+found";

/// A path that this process cannot examine or use. `Display` writes the cause and the remedy in one line.
#[derive(Debug)]
pub struct Inaccessible {
    path: PathBuf,
    cause: Cause,
}

#[derive(Debug)]
enum Cause {
    /// `tree` is the path whose whole content should belong to this user. A parent such as `/home` has none.
    Denied {
        owner: u32,
        mode: u32,
        tree: Option<PathBuf>,
    },
    BrokenLink {
        target: PathBuf,
    },
    Other(io::Error),
}

impl Inaccessible {
    /// Returns the part of the path that is in the way.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether a permission is missing.
    pub fn is_denied(&self) -> bool {
        matches!(self.cause, Cause::Denied { .. })
    }

    /// Extends the remedy to a whole folder if the path is in it, so that one command corrects all its files.
    #[must_use]
    pub fn within(mut self, folder: &Path) -> Self {
        if let Cause::Denied { tree, .. } = &mut self.cause
            && let Ok(folder) = folder.canonicalize()
            && self.path.canonicalize().is_ok_and(|path| path.starts_with(&folder))
        {
            *tree = Some(folder);
        }
        self
    }

    fn denied(path: &Path, found: &Metadata) -> Self {
        let cause = Cause::Denied { owner: found.uid(), mode: found.mode() & 0o777, tree: None };
        Self { path: path.to_owned(), cause }
    }

    fn other(path: &Path, error: io::Error) -> Self {
        Self { path: path.to_owned(), cause: Cause::Other(error) }
    }
}

impl fmt::Display for Inaccessible {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "cannot access {}: ", self.path.display())?;
        match &self.cause {
            Cause::Denied { owner, mode, tree } => {
                let user = geteuid().as_raw();
                let remedy = match tree.as_ref().map(|tree| quoted(&tree.to_string_lossy())) {
                    Some(tree) if *owner == user => format!("run: chmod -R u+rwX {tree}"),
                    Some(tree) => format!("run Remex as the owner, or run: chown -R {user} {tree}"),
                    None => "let this user enter it, with chown or chmod".to_owned(),
                };
                write!(
                    formatter,
                    "permission denied for user {user} (owner {owner}, mode {mode:04o}); {remedy}"
                )
            }
            Cause::BrokenLink { target } => write!(
                formatter,
                "it is a link to {}, which does not exist; mount its disk, or correct the link",
                target.display()
            ),
            Cause::Other(error) => {
                write!(formatter, "{error}; check this path, its permissions and its disk")
            }
        }
    }
}

impl std::error::Error for Inaccessible {}

impl From<Inaccessible> for io::Error {
    fn from(error: Inaccessible) -> Self {
        let kind = match &error.cause {
            Cause::Denied { .. } => ErrorKind::PermissionDenied,
            // Callers take `NotFound` to mean that nothing is there.
            Cause::BrokenLink { .. } => ErrorKind::Other,
            Cause::Other(error) => error.kind(),
        };
        Self::new(kind, error)
    }
}

/// Returns what a path leads to, or `None` if it is certain that nothing is there.
pub fn find(path: &Path) -> Result<Option<Metadata>, Inaccessible> {
    let error = match fs::metadata(path) {
        Ok(found) => return Ok(Some(found)),
        Err(error) => error,
    };
    let is_missing = matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
    // A slash at the end would make the system follow a link.
    let path = path.components().as_path();
    // The longest visible part of the path shows why the rest is not visible.
    let Some(visible) = path.ancestors().find(|part| part.symlink_metadata().is_ok()) else {
        return if is_missing { Ok(None) } else { Err(Inaccessible::other(path, error)) };
    };
    match (fs::metadata(visible), fs::read_link(visible)) {
        (Err(_), Ok(target)) if is_missing => {
            Err(Inaccessible { path: visible.to_owned(), cause: Cause::BrokenLink { target } })
        }
        _ if is_missing => Ok(None),
        (Ok(found), _) if error.kind() == ErrorKind::PermissionDenied => {
            Err(Inaccessible::denied(visible, &found))
        }
        _ => Err(Inaccessible::other(path, error)),
    }
}

/// Returns whether a path leads to anything.
pub fn exists(path: &Path) -> Result<bool, Inaccessible> {
    Ok(find(path)?.is_some())
}

/// Returns whether a path leads to a directory.
pub fn is_dir(path: &Path) -> Result<bool, Inaccessible> {
    Ok(find(path)?.is_some_and(|found| found.is_dir()))
}

/// Returns whether a path leads to a regular file.
pub fn is_file(path: &Path) -> Result<bool, Inaccessible> {
    Ok(find(path)?.is_some_and(|found| found.is_file()))
}

/// Returns false only if it is certain that nothing is there. For callers that go on to open the path, and report the
/// error then.
pub fn may_exist(path: &Path) -> bool {
    exists(path).unwrap_or(true)
}

/// Returns the sorted names in a directory, or no names if it does not exist.
pub fn list(folder: &Path) -> Result<Vec<OsString>, Inaccessible> {
    check_access(folder, Need::Read)?;
    let failed = |error| Inaccessible::other(folder, error);
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(failed)?,
    };
    let mut names = Vec::new();
    for entry in entries {
        names.push(entry.map_err(failed)?.file_name());
    }
    names.sort_unstable();
    Ok(names)
}

/// Like [`list`], but without [`LOST_AND_FOUND`], so that a new volume is empty.
pub fn list_contents(folder: &Path) -> Result<Vec<OsString>, Inaccessible> {
    let mut names = list(folder)?;
    names.retain(|name| name != LOST_AND_FOUND);
    Ok(names)
}

/// What a process will do with a file or a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Only read it.
    Read,
    /// Read and change it.
    Write,
}

/// Checks that this process can use a path, unless nothing is there.
pub fn check_access(path: &Path, need: Need) -> Result<(), Inaccessible> {
    let Some(found) = find(path)? else { return Ok(()) };
    let mut access = Access::READ_OK;
    access.set(Access::WRITE_OK, need == Need::Write);
    access.set(Access::EXEC_OK, found.is_dir());
    match accessat(CWD, path, access, AtFlags::EACCESS) {
        Err(Errno::ACCESS) => Err(Inaccessible::denied(path, &found).within(path)),
        // Some sandboxes forbid this system call. Other errors appear when the caller opens the path.
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn broken_link_at_any_level_is_not_absence() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::write(path("file"), "").unwrap();
        for (link, target) in [("good", "."), ("broken", "ssd"), ("circle", "circle")] {
            symlink(target, path(link)).unwrap();
        }
        assert!(is_file(&path("good/file")).unwrap());
        for name in ["absent", "absent/a/b", "good/absent", "file/a"] {
            assert!(!may_exist(&path(name)), "{name}");
        }
        for name in ["broken", "broken/", "broken/.", "broken/a/b", "good/broken/a"] {
            let error = io::Error::from(list(&path(name)).unwrap_err());
            assert_ne!(error.kind(), ErrorKind::NotFound);
            assert!(error.to_string().contains("broken: it is a link to ssd"), "{error}");
        }
        assert!(exists(&path("circle/a")).is_err());
    }

    #[test]
    fn remedy_never_changes_all_files_of_a_parent() {
        let parent = tempfile::tempdir().unwrap();
        let data = parent.path().join("data");
        fs::create_dir(&data).unwrap();
        let denied = |path: &Path| Inaccessible::denied(path, &path.metadata().unwrap());
        assert!(denied(&data).within(&data).to_string().contains(" -R "));
        assert!(!denied(parent.path()).within(&data).to_string().contains(" -R "));
    }
}
