//! A lock that gives one process exclusive use of a directory.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::folder_lock";

/// [`File::try_lock`] for writing or [`File::try_lock_shared`] for reading.
pub(crate) type TryLock = fn(&File) -> Result<(), TryLockError>;

/// The lock of a directory. The operating system releases it when the process ends.
///
/// The lock is on the directory itself. A lock on a file would not be safe: if an operator deletes the file, the
/// next process creates and locks a new one. Then two processes write to the same data.
#[derive(Debug)]
pub(crate) struct FolderLock {
    path: PathBuf,
    folder: File,
    /// A file that versions up to 0.1 lock. Locking it excludes these versions too.
    file: Option<File>,
}

impl FolderLock {
    /// Locks an existing directory. The error has the kind `WouldBlock` if another process has locked it.
    /// `file_name` is the file that the caller locks with [`FolderLock::add_file`].
    pub(crate) fn take(path: &Path, file_name: &str, try_lock: TryLock) -> io::Result<Self> {
        let folder = File::open(path)?;
        match try_lock(&folder) {
            Err(TryLockError::Error(error)) if cannot_lock_folders(&error) => {
                tracing::warn!(
                    target: LOG_TARGET,
                    file = %path.join(file_name).display(), %error,
                    "file system cannot lock directories; do not delete the lock file"
                );
            }
            locked => locked?,
        }
        Ok(Self { path: path.to_owned(), folder, file: None })
    }

    /// Locks a file in the directory, in addition to the directory itself.
    pub(crate) fn add_file(&mut self, file: File, try_lock: TryLock) -> io::Result<&mut File> {
        try_lock(&file)?;
        Ok(self.file.insert(file))
    }

    pub(crate) fn release(&self) -> io::Result<()> {
        self.file.as_ref().map_or(Ok(()), File::unlock)?;
        self.folder.unlock()
    }

    /// Checks that the path still leads to the locked directory. The operator may have moved, deleted or
    /// unmounted it.
    pub(crate) fn check(&self) -> io::Result<()> {
        let (locked, found) = (self.folder.metadata()?, fs::metadata(&self.path)?);
        if (locked.dev(), locked.ino()) == (found.dev(), found.ino()) {
            return Ok(());
        }
        Err(io::Error::other("the path now leads to a different directory"))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

/// Returns whether the file system cannot lock directories. NFS returns `EBADF`, because it only locks files
/// that are open for writing.
fn cannot_lock_folders(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::Unsupported
        || error.raw_os_error() == Some(Errno::BADF.raw_os_error())
}
