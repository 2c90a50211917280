//! Names the resource that has run out.
//!
//! The texts of the system mislead: it reports missing inodes as "No space left on device", and a limit for threads as
//! "Resource temporarily unavailable".

use std::path::Path;
use std::{fmt, io};

use rustix::io::Errno;

/// With fewer free inodes, a node may not be able to create the files of one flush.
pub const INODES_MIN: u64 = 16;

/// A resource that has run out. Its text is the cause and the remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exhausted {
    /// The bytes of a file system.
    DiskSpace,
    /// The number of files in a file system.
    Inodes,
    /// The share of a user, a group or a project in a file system.
    DiskQuota,
    /// The size of one file.
    FileSize,
    /// The file system takes no writes at all.
    ReadOnly,
    /// The file descriptors of the process or the machine.
    OpenFiles,
    /// The threads of the user or the container.
    Threads,
    /// The memory of the process.
    Memory,
}

impl Exhausted {
    /// Returns what an operation on a file has lacked, if that is why it has failed.
    pub fn of(error: &io::Error) -> Option<Self> {
        if matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE)) {
            return Some(Self::OpenFiles);
        }
        match error.kind() {
            io::ErrorKind::StorageFull => Some(Self::DiskSpace),
            io::ErrorKind::QuotaExceeded => Some(Self::DiskQuota),
            io::ErrorKind::FileTooLarge => Some(Self::FileSize),
            io::ErrorKind::ReadOnlyFilesystem => Some(Self::ReadOnly),
            io::ErrorKind::OutOfMemory => Some(Self::Memory),
            _ => None,
        }
    }

    /// Like [`Self::of`], but also tells inodes from bytes. The path need not exist.
    pub fn at(path: &Path, error: &io::Error) -> Option<Self> {
        match Self::of(error)? {
            Self::DiskSpace if lacks_inodes(path) => Some(Self::Inodes),
            other => Some(other),
        }
    }

    /// Returns a clause that names the resource.
    pub fn cause(self) -> &'static str {
        match self {
            Self::DiskSpace => "the disk is full",
            Self::Inodes => "the file system has run out of inodes",
            Self::DiskQuota => "the disk quota is exceeded",
            Self::FileSize => "a file has reached the file size limit",
            Self::ReadOnly => "the file system is read-only",
            Self::OpenFiles => "the limit for open files (file descriptors) is reached",
            Self::Threads => {
                "the limit for threads is reached, or there is no memory for another one"
            }
            Self::Memory => "the process is out of memory",
        }
    }

    /// Returns what an operator can do.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::DiskSpace => "free disk space",
            Self::Inodes => "delete files of other programs there",
            Self::DiskQuota => "raise the disk quota, or delete other files that count for it",
            Self::FileSize => "raise `ulimit -f`, or LimitFSIZE of the service",
            Self::ReadOnly => "look for disk errors with `dmesg`, and mount it for writing",
            Self::OpenFiles => "raise `ulimit -n`, or LimitNOFILE of the service",
            Self::Threads => {
                "raise `ulimit -u`, TasksMax of the service, or pids.max of the container"
            }
            Self::Memory => "raise `ulimit -v`, or the memory limit of the container",
        }
    }
}

impl fmt::Display for Exhausted {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}; {}", self.cause(), self.remedy())
    }
}

/// Returns whether the file system of a path has free bytes, but hardly any inodes. The path need not exist.
pub fn lacks_inodes(path: &Path) -> bool {
    let Ok(path) = std::path::absolute(path) else { return false };
    let stat = path.ancestors().find_map(|folder| rustix::fs::statvfs(folder).ok());
    // btrfs reports no inodes at all. XFS and ZFS create them from free blocks, so there both run out together.
    stat.is_some_and(|it| it.f_files > 0 && it.f_favail < INODES_MIN && it.f_bavail > INODES_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_of_a_limit_names_its_resource() {
        for (number, name) in [
            (Errno::NOSPC, "disk space"),
            (Errno::DQUOT, "disk quota"),
            (Errno::FBIG, "file size limit"),
            (Errno::ROFS, "read-only"),
            (Errno::MFILE, "open files"),
            (Errno::NOMEM, "memory"),
        ] {
            assert!(Exhausted::of(&number.into()).unwrap().to_string().contains(name), "{name}");
        }
        assert_eq!(Exhausted::of(&Errno::IO.into()), None);
    }
}
