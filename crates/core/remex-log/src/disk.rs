//! Interface to the files of the log.

use std::{fmt, io};

use crate::error::{IoFailure, failed_at};

/// A directory with files. The log accesses the disk only through this trait.
///
/// Written data is durable only after [`DiskFile::sync`]. Created, renamed and removed files are
/// durable only after [`Disk::sync_dir`]. A power failure may undo any part of other changes.
pub trait Disk: fmt::Debug + Send + Sync + 'static {
    /// An open file. It stays usable after a rename.
    type File: DiskFile;

    /// Returns the path of the directory, for error messages.
    fn location(&self) -> String;

    /// Returns the names of all files in any order.
    ///
    /// # Errors
    /// Returns the error of the operating system.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Creates an empty file. Truncates an existing file.
    ///
    /// # Errors
    /// See [`Disk::list`].
    fn create(&self, name: &str) -> io::Result<Self::File>;

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// See [`Disk::list`].
    fn open(&self, name: &str) -> io::Result<Self::File>;

    /// Renames a file atomically. Replaces an existing file.
    ///
    /// # Errors
    /// See [`Disk::list`].
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// See [`Disk::list`].
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes all created, renamed and removed files durable.
    ///
    /// # Errors
    /// See [`Disk::list`].
    fn sync_dir(&self) -> io::Result<()>;
}

/// An open file, addressed by offset.
pub trait DiskFile: fmt::Debug + Send + Sync + 'static {
    /// Writes all bytes at an offset. Extends the file if necessary.
    ///
    /// # Errors
    /// Errors of the operating system. Any part of the bytes may have been written.
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Reads up to `buffer.len()` bytes at an offset. Returns 0 only at the end of the file.
    ///
    /// # Errors
    /// Errors of the operating system.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Makes all written data durable, like `fdatasync`.
    ///
    /// # Errors
    /// After an error, it is unknown which data is durable. A second call proves nothing, because
    /// the kernel may have dropped the unwritten data. So a failed sync must not be retried.
    fn sync(&self) -> io::Result<()>;

    /// Returns the size of the file.
    ///
    /// # Errors
    /// Errors of the operating system.
    fn size(&self) -> io::Result<u64>;
}

/// Reads until the buffer is full or the file ends. Returns the number of bytes. `name` is the file
/// name for error messages.
pub(crate) fn read_full<F: DiskFile>(
    file: &F,
    name: &str,
    mut buffer: &mut [u8],
    mut offset: u64,
) -> Result<usize, IoFailure> {
    let mut total = 0;
    while !buffer.is_empty() {
        let count = match file.read_at(buffer, offset) {
            Ok(0) => break,
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(failed_at("read", name, offset)(error)),
        };
        total += count;
        offset += count as u64;
        buffer = buffer.split_at_mut(count).1;
    }
    Ok(total)
}
