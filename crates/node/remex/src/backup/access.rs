//! The access of this node to a destination. All work with a destination runs in other threads, because it can hang.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use remex_engine::Pacer;
use remex_input::lookup;
use remex_model::backup::{BackupAdmin, Destination};
use tokio::sync::Semaphore;

use super::directory::DirectoryStorage;
use crate::backup::{self, OpenObjectStorage, Storage, upload};
use crate::disk::data_directory::Directory;
use crate::unpoisoned::lock;

/// Maximum number of threads for tests and listings. A hung disk keeps them forever.
const THREADS_MAX: usize = 8;

/// A test of a member without a client may take this long.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Time between two tests of a member, after a success and after a failure.
const TEST_PAUSES: (Duration, Duration) = (Duration::from_secs(600), Duration::from_secs(10));

#[derive(Debug)]
pub(crate) struct BackupAccess {
    pub(crate) open_objects: OnceLock<OpenObjectStorage>,
    directory: Arc<Directory>,
    pacer: Arc<Pacer>,
    threads: Arc<Semaphore>,
    /// The destination of the schedule with the error of its last test on this node.
    pub(crate) failed_test: Mutex<Option<(Destination, String)>>,
}

/// A destination, and what another thread needs to open it.
#[derive(Clone, Debug)]
pub(super) struct Place {
    to: Destination,
    open_objects: OpenObjectStorage,
    /// The directories of the node's own files.
    data_dirs: Vec<PathBuf>,
    pacer: Arc<Pacer>,
}

impl Place {
    /// Opens the destination, unless it is within the data of a node.
    pub(super) fn open(&self) -> io::Result<Box<dyn Storage>> {
        if let Some(existing) = self.existing_directory()? {
            for folder in existing.ancestors() {
                let is_own =
                    self.data_dirs.iter().any(|it| it.canonicalize().is_ok_and(|it| it == folder));
                let has = |name| lookup::is_file(&folder.join(name));
                if is_own || (has("identity")? && has("lock")?) {
                    let text = format!("it is inside the data directory {}", folder.display());
                    return Err(io::Error::other(text));
                }
            }
            let path = PathBuf::from(self.to.as_str());
            return Ok(Box::new(DirectoryStorage { path, pacer: Arc::clone(&self.pacer) }));
        }
        backup::open(&self.to, self.open_objects)
    }

    /// Returns the directory without symbolic links, or its nearest parent that exists. Returns `None` for S3.
    fn existing_directory(&self) -> io::Result<Option<PathBuf>> {
        if self.to.as_s3().is_some() {
            return Ok(None);
        }
        for folder in Path::new(self.to.as_str()).ancestors() {
            if lookup::exists(folder)? {
                return folder.canonicalize().map(Some);
            }
        }
        Ok(None)
    }

    /// Checks that a backup of this size leaves enough space for the data, if both are on one disk. `available_bytes` is the space
    /// that the node has for puts.
    pub(super) fn check_space(&self, bytes: u64, available_bytes: u64) -> io::Result<()> {
        let Some(existing) = self.existing_directory()? else { return Ok(()) };
        let device = existing.metadata()?.dev();
        let is_shared =
            self.data_dirs.iter().any(|it| it.metadata().is_ok_and(|it| it.dev() == device));
        if is_shared && bytes > available_bytes / 2 {
            let text = "it is on the disk of the data, and the backup would take more than half \
                        of the space that is left for puts";
            return Err(io::Error::new(io::ErrorKind::StorageFull, text));
        }
        Ok(())
    }

    /// Tests the destination. A missing directory is not created: its parent is tested instead.
    fn test(&self) -> io::Result<()> {
        let storage = self.open()?;
        let parent =
            self.existing_directory()?.filter(|_| !lookup::may_exist(Path::new(self.to.as_str())));
        match parent.and_then(|it| Destination::parse(it.to_str()?).ok()) {
            Some(parent) => upload::test(&*backup::open(&parent, self.open_objects)?),
            None => upload::test(&*storage),
        }
    }
}

fn without_object_storage(_bucket: &str, _prefix: &str) -> io::Result<Box<dyn Storage>> {
    let text = "the program that embeds this node has no access to S3";
    Err(io::Error::new(io::ErrorKind::Unsupported, text))
}

impl BackupAccess {
    pub(super) fn new(directory: Arc<Directory>, pacer: Arc<Pacer>) -> Self {
        let threads = Arc::new(Semaphore::new(THREADS_MAX));
        Self {
            open_objects: OnceLock::new(),
            directory,
            pacer,
            threads,
            failed_test: Mutex::default(),
        }
    }

    pub(super) fn place(&self, to: &Destination) -> Place {
        let open_objects = self.open_objects.get().copied();
        let directory = &self.directory;
        let others = [directory.path(), directory.snapshots_parent()].map(Path::to_owned);
        let data_dirs = directory.disks().into_iter().chain(others).collect();
        Place {
            to: to.clone(),
            pacer: Arc::clone(&self.pacer),
            open_objects: open_objects.unwrap_or(without_object_storage),
            data_dirs,
        }
    }

    /// Runs short work with a destination. Fails shortly before the deadline, so that the caller can still name the cause.
    pub(super) async fn briefly<T: Send + 'static>(
        &self,
        deadline: Instant,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let limit = deadline.saturating_duration_since(Instant::now()).mul_f32(0.8);
        let running = async {
            let threads = Arc::clone(&self.threads);
            let permit = threads.acquire_owned().await.map_err(io::Error::other)?;
            let work = move || {
                let _permit = permit;
                work()
            };
            tokio::task::spawn_blocking(work).await?
        };
        let late = || io::Error::other(format!("no response within {limit:.0?}"));
        tokio::time::timeout(limit, running).await.unwrap_or_else(|_elapsed| Err(late()))
    }

    pub(super) async fn test_destination(
        &self,
        to: &Destination,
        deadline: Instant,
    ) -> io::Result<()> {
        let place = self.place(to);
        self.briefly(deadline, move || place.test()).await
    }

    /// Tests the destination of the schedule from time to time, so that a mistake is known before this member becomes the leader.
    pub(crate) async fn test_regularly(&self, backups: &dyn BackupAdmin) {
        let mut next: Option<(Destination, Instant)> = None;
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let Some(to) = backups.known().active_schedule().map(|it| it.to.clone()) else {
                continue;
            };
            if next.as_ref().is_some_and(|(tested, due)| *tested == to && Instant::now() < *due) {
                continue;
            }
            let error = self.test_destination(&to, Instant::now() + TEST_TIMEOUT).await.err();
            let pause = if error.is_none() { TEST_PAUSES.0 } else { TEST_PAUSES.1 };
            *lock(&self.failed_test) = error.map(|it| (to.clone(), it.to_string()));
            next = Some((to, Instant::now() + pause));
        }
    }
}
