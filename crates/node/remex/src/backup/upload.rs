//! The steps of a job in a [`Storage`], and the test of a storage.

use std::io::{self, BufReader, Read};
use std::sync::atomic::{AtomicBool, Ordering};

use remex_model::ClusterId;
use remex_model::backup::{BackupFile, Backups};
use remex_state::snapshot::{Reader, SnapshotError};

use super::names::parse_partial_name;
use super::{Storage, list};
use crate::disk::random;

/// A reader that fails once a flag is set.
struct Cancellable<'a, R>(R, &'a AtomicBool);

impl<R: Read> Read for Cancellable<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.1.load(Ordering::Acquire) {
            return Err(io::Error::other("the backup was cancelled"));
        }
        self.0.read(buffer)
    }
}

/// Makes all kinds of requests that a backup needs, with a small file.
pub(crate) fn test(storage: &dyn Storage) -> io::Result<()> {
    const CONTENT: &[u8] = b"Remex tests whether it can store backups here.\n";
    let name = format!(".remex-test-{:016x}", random::id().map_err(io::Error::other)?);
    storage.write(&name, &mut &*CONTENT, CONTENT.len() as u64)?;
    let read = storage.read(&name).and_then(|file| io::copy(&mut file.take(1024), &mut io::sink()));
    read.and(storage.remove(&name))?;
    storage.list().map(drop)
}

/// Deletes the unfinished uploads of a cluster up to a job. Returns the backup of that job, if an earlier leader has stored it.
pub(crate) fn prepare(
    storage: &dyn Storage,
    cluster: ClusterId,
    job: u64,
) -> io::Result<Option<BackupFile>> {
    let mut stored = None;
    for (name, bytes) in storage.list()? {
        if parse_partial_name(&name).is_some_and(|it| it.cluster == cluster && it.job <= job)
            && let Err(error) = storage.remove(&name)
        {
            tracing::warn!(file = name, %error, "cannot delete an unfinished backup; the next backup retries");
        }
        let file = super::parse_name(&name, bytes);
        stored = stored.or(file.filter(|it| (it.cluster, it.job) == (cluster, job)));
    }
    Ok(stored)
}

/// Stores a snapshot.
pub(crate) fn store(
    storage: &dyn Storage,
    file: &BackupFile,
    snapshot: impl Read,
    is_cancelled: &AtomicBool,
) -> io::Result<()> {
    storage.write(&file.name, &mut Cancellable(snapshot, is_cancelled), file.bytes)
}

/// Reads a new backup back, and checks all its checksums. Deletes a damaged file, so that it does not count as a backup.
pub(crate) fn read_back(
    storage: &dyn Storage,
    file: &BackupFile,
    is_cancelled: &AtomicBool,
) -> io::Result<()> {
    let content = BufReader::new(Cancellable(storage.read(&file.name)?, is_cancelled));
    match Reader::new(content).and_then(Reader::verify) {
        Ok(_) => Ok(()),
        Err(SnapshotError::Io(error)) => Err(error),
        Err(error) => {
            storage.remove(&file.name)?;
            Err(io::Error::other(format!("the stored file was unusable, and is deleted: {error}")))
        }
    }
}

/// Deletes the backups of a cluster that are older than `good`, unless the schedule keeps them.
pub(crate) fn prune(storage: &dyn Storage, good: &BackupFile, backups: &Backups) -> io::Result<()> {
    let mut files = list(storage)?;
    files.retain(|file| file.cluster == good.cluster && file.job < good.job);
    files.push(good.clone());
    backups.expired(&files).iter().try_for_each(|file| storage.remove(&file.name))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use remex_model::Revision;
    use remex_model::backup::{Destination, Schedule};

    use super::super::directory::DirectoryStorage;
    use super::super::names::{new_file, partial_name};
    use super::*;

    /// Later jobs have earlier times, as after a correction of the clock.
    fn file(cluster: u64, job: u64) -> BackupFile {
        new_file(ClusterId(cluster), job, 1_000_000 - job * 1000, Revision(job), 3)
    }

    fn names(storage: &dyn Storage) -> Vec<String> {
        let mut names: Vec<_> = storage.list().unwrap().into_iter().map(|it| it.0).collect();
        names.sort();
        names
    }

    #[test]
    fn cluster_deletes_only_its_own_older_files() {
        let folder = tempfile::tempdir().unwrap();
        let storage =
            DirectoryStorage { path: folder.path().to_owned(), pacer: Default::default() };
        let mut kept = [(1, 9), (1, 10), (1, 11), (2, 1)].map(|it| file(it.0, it.1).name).to_vec();
        kept.extend([partial_name(&file(2, 2).name), "notes.snapshot".to_owned()]);
        let deleted = [file(1, 1).name, file(1, 2).name, partial_name(&file(1, 3).name)];
        kept.iter()
            .chain(&deleted)
            .for_each(|it| fs::write(folder.path().join(it), "abc").unwrap());
        assert_eq!(prepare(&storage, ClusterId(1), 10).unwrap(), Some(file(1, 10)));
        let mut backups = Backups::default();
        backups.schedule = Schedule::new(Destination::parse("/b").unwrap(), 1000, 2).ok();
        prune(&storage, &file(1, 10), &backups).unwrap();
        kept.sort();
        assert_eq!(names(&storage), kept);
    }

    #[test]
    fn cancelled_short_and_damaged_uploads_leave_no_file() {
        let folder = tempfile::tempdir().unwrap();
        let (storage, file) = (
            DirectoryStorage { path: folder.path().join("new"), pacer: Default::default() },
            file(1, 1),
        );
        let (yes, no) = (AtomicBool::new(true), AtomicBool::new(false));
        store(&storage, &file, &b"abc"[..], &yes).unwrap_err();
        store(&storage, &file, &b"ab"[..], &no).unwrap_err();
        store(&storage, &file, &b"abc"[..], &no).unwrap();
        read_back(&storage, &file, &no).unwrap_err();
        test(&storage).unwrap();
        assert_eq!(names(&storage), [""; 0]);
    }
}
