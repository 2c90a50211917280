//! Backups: the jobs that create them, the names of their files, the [`Storage`] that has them, and their retention.
//!
//! A backup is a snapshot. `offline` verifies and restores it, and the leader creates it when a job is due.
//!
//! Invariants:
//! - A file gets the name of a backup only when it is complete.
//! - A cluster deletes only files whose names contain its own id, and only after it has read back a newer backup.
//!
//! This crate has only directories. A program adds S3 with [`Node::set_object_storage`](crate::Node::set_object_storage).

pub(crate) mod access;
mod directory;
pub(crate) mod names;
pub(crate) mod runner;
pub(crate) mod service;
pub(crate) mod upload;

use std::io::{self, Read};
use std::path::PathBuf;

pub use remex_model::backup::{BackupFile, Destination};

use self::directory::DirectoryStorage;
pub use self::names::{parse_name, partial_name};

/// The files in a [`Destination`]. All methods block, and errors must not contain credentials.
pub trait Storage {
    /// Returns the names and sizes of all files, without those in subfolders.
    ///
    /// # Errors
    /// Fails if the destination cannot be read. A directory that does not exist is empty.
    fn list(&self) -> io::Result<Vec<(String, u64)>>;

    /// Stores a new file of this size. The name appears only when all bytes are durable. An interrupted call leaves at most a
    /// file with the [`partial_name`].
    ///
    /// # Errors
    /// Fails if `content` fails, or if the file cannot be stored.
    fn write(&self, name: &str, content: &mut dyn Read, bytes: u64) -> io::Result<()>;

    /// Opens a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    fn read(&self, name: &str) -> io::Result<Box<dyn Read + '_>>;

    /// Deletes a file. For a [`partial_name`], also deletes the bytes that were uploaded.
    ///
    /// # Errors
    /// Fails if the file exists and cannot be deleted.
    fn remove(&self, name: &str) -> io::Result<()>;
}

/// Opens the [`Storage`] for a bucket and a prefix.
pub type OpenObjectStorage = fn(&str, &str) -> io::Result<Box<dyn Storage>>;

/// Opens the storage of a destination.
///
/// # Errors
/// Returns the error of `open_objects`.
pub fn open(to: &Destination, open_objects: OpenObjectStorage) -> io::Result<Box<dyn Storage>> {
    match to.as_s3() {
        Some((bucket, prefix)) => open_objects(bucket, prefix),
        None => Ok(Box::new(DirectoryStorage {
            path: PathBuf::from(to.as_str()),
            pacer: Default::default(),
        })),
    }
}

/// Returns the complete backups of all clusters, ordered by cluster and then from the oldest to the newest.
///
/// # Errors
/// See [`Storage::list`].
pub fn list(storage: &dyn Storage) -> io::Result<Vec<BackupFile>> {
    let files = storage.list()?.into_iter().filter_map(|(name, bytes)| parse_name(&name, bytes));
    let mut files: Vec<BackupFile> = files.collect();
    files.sort_by_key(|file| (file.cluster, file.job, file.revision));
    Ok(files)
}
