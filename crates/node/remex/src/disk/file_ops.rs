//! File operations that survive a power failure, and checks of directories.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;

use remex_input::lookup::{self, Need};

use crate::disk::private;

/// Maximum size of a file that is read into memory at once.
const SMALL_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Opens a regular file for reading. Other kinds are errors, because opening a named pipe would block until
/// another process writes to it.
pub(crate) fn open_file(path: &Path) -> io::Result<File> {
    lookup::check_access(path, Need::Read)?;
    if fs::metadata(path)?.is_file() { File::open(path) } else { Err(not_a_file(path)) }
}

/// Reads a file of at most [`SMALL_BYTES_MAX`] bytes.
pub(crate) fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    open_file(path)?.take(SMALL_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    match bytes.len() as u64 > SMALL_BYTES_MAX {
        true => Err(io::Error::other(format!("the file is longer than {SMALL_BYTES_MAX} bytes"))),
        false => Ok(bytes),
    }
}

/// Returns the size of all files in a directory and below. Ignores files that are deleted meanwhile.
pub(crate) fn folder_bytes(folder: &Path) -> io::Result<u64> {
    let Some(entries) = if_exists(fs::read_dir(folder))? else { return Ok(0) };
    let mut bytes = 0;
    for entry in entries {
        let entry = entry?;
        bytes += match if_exists(entry.metadata())? {
            Some(found) if found.is_dir() => folder_bytes(&entry.path())?,
            found => found.map_or(0, |found| found.len()),
        };
    }
    Ok(bytes)
}

pub(super) fn not_a_file(path: &Path) -> io::Error {
    io::Error::other(format!("{} is not a regular file", path.display()))
}

/// Deletes everything in a directory except `lost+found`.
pub(crate) fn remove_files(path: &Path) -> io::Result<()> {
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_name() == lookup::LOST_AND_FOUND {
            continue;
        }
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir_all(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}

/// Creates a private directory and its missing parents, and syncs them.
pub(crate) fn create_durably(path: &Path) -> io::Result<()> {
    let absolute = std::path::absolute(path)?;
    // For a broken link, the system would only report that the file exists.
    lookup::find(&absolute)?;
    let is_missing = |folder: &&Path| !lookup::may_exist(folder);
    let missing: Vec<&Path> = absolute.ancestors().take_while(is_missing).collect();
    private::create_folder(&absolute)?;
    // An interrupted start may have created the directory without syncing its parent, so the parent of an
    // existing directory is synced too.
    let made = missing.into_iter().chain([absolute.as_path()]);
    for folder in made.filter_map(Path::parent) {
        File::open(folder)?.sync_all()?;
    }
    Ok(())
}

/// Replaces the error `NotFound` by `None`.
pub(crate) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Removes a file if it exists.
pub(crate) fn remove_file(path: &Path) -> io::Result<()> {
    if_exists(fs::remove_file(path)).map(drop)
}

/// Removes a directory and its content if it exists.
pub(crate) fn remove_folder(path: &Path) -> io::Result<()> {
    if_exists(fs::remove_dir_all(path)).map(drop)
}

/// Appends the CRC-32C of the bytes.
pub(crate) fn add_checksum(bytes: &mut Vec<u8>) {
    let checksum = crc32c::crc32c(bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
}

/// Checks the CRC-32C at the end of the bytes, and returns the bytes before it.
pub(crate) fn verify_checksum(bytes: &[u8]) -> Result<&[u8], &'static str> {
    let (bytes, checksum) = bytes.split_last_chunk::<4>().ok_or("the file is too short")?;
    match crc32c::crc32c(bytes) == u32::from_le_bytes(*checksum) {
        true => Ok(bytes),
        false => Err("the checksum of the file is wrong"),
    }
}

/// Replaces a file atomically, and syncs it.
pub(crate) fn replace(folder: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    let new = folder.join(format!("{name}.new"));
    let mut file = private::create_file(&new)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&new, folder.join(name))?;
    File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;
    use crate::disk::access::{Needs, check_files};

    #[test]
    fn only_regular_files_are_opened() {
        let folder = tempfile::tempdir().unwrap();
        let (inner, file) = (folder.path().join("inner"), folder.path().join("file"));
        fs::create_dir(&inner).unwrap();
        fs::write(&file, "text").unwrap();
        std::os::unix::fs::symlink("nowhere", inner.join("link")).unwrap();
        std::os::unix::fs::symlink(&inner, inner.join("circle")).unwrap();
        assert_eq!(read_file(&file).unwrap(), b"text");
        let needs = Needs { folders: Need::Write, files: Need::Read, root: folder.path() };
        let error = check_files(folder.path(), needs).unwrap_err().to_string();
        assert!(error.contains("it is a link to nowhere"), "{error}");
        // A hidden folder is not that of the node.
        fs::create_dir(inner.join(".snapshot")).unwrap();
        fs::rename(inner.join("link"), inner.join(".snapshot/link")).unwrap();
        check_files(folder.path(), needs).unwrap();
        check_files(&folder.path().join("absent"), needs).unwrap();

        let _socket = UnixListener::bind(inner.join("socket")).unwrap();
        let error = check_files(folder.path(), needs).unwrap_err().to_string();
        assert!(error.contains("socket is not a regular file"), "{error}");
        assert!(read_file(&inner.join("socket")).is_err());
        assert!(read_file(Path::new("/dev/zero")).is_err());
    }

    #[test]
    fn read_file_rejects_file_over_limit() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        File::create(&path).unwrap().set_len(SMALL_BYTES_MAX + 1).unwrap();
        assert!(read_file(&path).unwrap_err().to_string().contains("longer"));
        File::create(&path).unwrap().set_len(SMALL_BYTES_MAX).unwrap();
        assert_eq!(read_file(&path).unwrap().len() as u64, SMALL_BYTES_MAX);
    }
}
