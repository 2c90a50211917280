//! Tests the disks of a node with a small write, so that a slow or hung disk shows on an idle node too.
//!
//! A test runs only on request, in its own thread. A node has at most one such thread, even if its disk hangs.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use remex_input::lookup;
use remex_input::resource::Exhausted;
use remex_replica::Capacity;

use crate::config::timeouts::STUCK;
use crate::disk::data_directory::Directory;
use crate::disk::quarantine::{LOSSES, SET_ASIDE};
use crate::disk::replica_storage::capacity;
use crate::unpoisoned::lock;

/// A disk is slow if each of [`SYNCS_MAX`] syncs takes this long.
pub(crate) const SLOW_SYNC: Duration = Duration::from_millis(20);
const SYNCS_MAX: usize = 5;

/// After this time, a test of one disk starts no further sync.
const SYNCING_MAX: Duration = Duration::from_secs(1);

/// Minimum time between two tests.
const PAUSE: Duration = Duration::from_millis(400);

#[derive(Debug, Default)]
pub(crate) struct DiskProbe(Arc<Mutex<ProbeState>>);

#[derive(Clone, Debug, Default)]
pub(crate) struct ProbeState {
    /// The start of the current step of a running test.
    pub(crate) waiting_since: Option<Instant>,
    /// The end of the last test, and its results for the log and the engine.
    pub(crate) last: Option<(Instant, Vec<TestedDisk>)>,
    /// Whether the thread for the last test could not be started.
    pub(crate) lacks_thread: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct TestedDisk {
    /// What the node stores on the disk.
    pub(crate) part: &'static str,
    pub(crate) mount_point: PathBuf,
    /// `None` after an error.
    pub(crate) fastest_sync: Option<Duration>,
    /// `None` after an error.
    pub(crate) capacity: Option<Capacity>,
    /// The resource without which the test could not create a file.
    pub(crate) exhausted: Option<Exhausted>,
    /// The folder with the data from before a repair, if it exists and may be deleted. After a salvage, it has the only
    /// copy of the lost data.
    pub(crate) quarantine: Option<PathBuf>,
}

impl DiskProbe {
    /// Returns the recent results, and starts the next test if it is due.
    pub(crate) fn poll(&self, directory: &Arc<Directory>) -> ProbeState {
        let mut state = lock(&self.0);
        if state.waiting_since.is_some() {
            return state.clone();
        }
        state.last.take_if(|(ended, _)| ended.elapsed() > STUCK);
        let before = state.clone();
        if state.last.as_ref().is_none_or(|(ended, _)| ended.elapsed() >= PAUSE) {
            let (shared, directory) = (Arc::clone(&self.0), Arc::clone(directory));
            let [log_parent, engine_parent] = directory.disks();
            let parts = [
                ("log", directory.log(), log_parent),
                ("engine", directory.engine(), engine_parent),
            ];
            // A task of tokio that hangs would keep its runtime from shutting down.
            let thread =
                std::thread::Builder::new().name("remex-probe".to_owned()).spawn(move || {
                    let disks =
                        parts.map(|(part, folder, parent)| test(part, &folder, &parent, &shared));
                    let last = Some((Instant::now(), disks.into()));
                    *lock(&shared) = ProbeState { waiting_since: None, last, lacks_thread: false };
                });
            state.lacks_thread = thread.is_err();
            state.waiting_since = thread.is_ok().then(Instant::now);
        }
        before
    }
}

fn test(part: &'static str, folder: &Path, parent: &Path, state: &Mutex<ProbeState>) -> TestedDisk {
    let parent = parent.canonicalize().unwrap_or_else(|_| parent.to_owned());
    let device = |path: &Path| path.metadata().map(|metadata| metadata.dev()).ok();
    let mount_point = parent.ancestors().take_while(|path| device(path) == device(&parent)).last();
    TestedDisk {
        part,
        mount_point: mount_point.unwrap_or(&parent).to_owned(),
        // A node that has not joined a cluster has no log and no engine.
        fastest_sync: time_syncs(if lookup::may_exist(folder) { folder } else { &parent }, state)
            .ok(),
        capacity: capacity(&parent).ok(),
        exhausted: open_unnamed(&parent).err().and_then(|error| Exhausted::of(&error)),
        quarantine: Some(parent.join(SET_ASIDE))
            .filter(|path| lookup::may_exist(path) && !lookup::may_exist(&path.join(LOSSES))),
    }
}

/// Syncs until one sync is fast, and returns the shortest time.
fn time_syncs(folder: &Path, state: &Mutex<ProbeState>) -> io::Result<Duration> {
    let (start, mut fastest) = (Instant::now(), Duration::MAX);
    let mut file = open_unnamed(folder).or_else(|_| File::open(folder))?;
    for _ in 0..SYNCS_MAX {
        let begun = Instant::now();
        lock(state).waiting_since = Some(begun);
        // A directory and a full disk take no bytes, but can still be synced.
        file.write_all(b"probe").ok();
        file.sync_data()?;
        fastest = fastest.min(begun.elapsed());
        if fastest < SLOW_SYNC || start.elapsed() >= SYNCING_MAX {
            break;
        }
    }
    Ok(fastest)
}

/// Creates a file without a name, so that a crash leaves nothing in the folder.
#[cfg(target_os = "linux")]
pub(super) fn open_unnamed(folder: &Path) -> io::Result<File> {
    use rustix::fs::{Mode, OFlags};
    let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
    Ok(rustix::fs::open(folder, flags, Mode::RUSR | Mode::WUSR)?.into())
}

#[cfg(not(target_os = "linux"))]
pub(super) fn open_unnamed(_: &Path) -> io::Result<File> {
    Err(io::ErrorKind::Unsupported.into())
}
