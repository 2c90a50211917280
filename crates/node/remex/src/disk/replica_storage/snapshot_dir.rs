//! The directory of a node's snapshots.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use remex_engine::{PacedFile, Pacer};
use remex_input::lookup;
use remex_model::SnapshotSource;
use remex_model::container::{Container, Outline, Unpacker};
use remex_replica::{Capacity, snapshot_bytes_max, store_bytes};
use remex_state::snapshot::{self, Reader, SnapshotError};

use super::capacity;
use crate::OpenError;
use crate::disk::file_ops::remove_file;
use crate::disk::pacing::{Link, OutgoingFile};
use crate::disk::private;
use crate::unpoisoned::lock;

/// Name of a complete, verified snapshot. The next recovery replaces the engine by it.
const INSTALL: &str = "install";

/// Start of the name of an incomplete download. The digest of the complete file follows.
const PART: &str = "incoming-";

/// Start of the names of snapshots for other members. The next start of the process deletes them.
const OUTGOING: &str = "outgoing-";

#[derive(Clone, Debug)]
pub(crate) struct SnapshotDir {
    folder: PathBuf,
    /// Paces all background work of the node. Like `link`, it outlasts a replica, because transfers do.
    pub(crate) pacer: Arc<Pacer>,
    pub(crate) link: Arc<Link>,
    /// Number of the next snapshot file for other members. The numbers continue when the replica restarts,
    /// because other members may still fetch older files.
    exported: Arc<AtomicU64>,
    /// The writes to these files so far. Asking for the size of a file could hang with the disk.
    writes: Arc<AtomicU64>,
    /// Size of a snapshot for which the disk had no space, and the time when another member offered it.
    refused: Arc<Mutex<Option<(u64, Instant)>>>,
}

/// For this time, a node without enough disk space does not request a snapshot again. Each request makes
/// another member write a snapshot to its own disk. Later, the snapshot may be smaller.
const REFUSED_TIME: Duration = Duration::from_secs(600);

impl SnapshotDir {
    /// Opens the directory. Deletes snapshots for other members that an earlier process has left.
    pub(crate) fn open(folder: PathBuf) -> Result<Self, OpenError> {
        let at = |source| OpenError::DataDir { path: folder.clone(), source };
        private::create_folder(&folder).map_err(at)?;
        for entry in fs::read_dir(&folder).map_err(at)? {
            let entry = entry.map_err(at)?;
            if entry.file_name().to_string_lossy().starts_with(OUTGOING) {
                fs::remove_file(entry.path()).map_err(at)?;
            }
        }
        Ok(Self {
            folder,
            pacer: Arc::default(),
            link: Arc::default(),
            exported: Arc::default(),
            writes: Arc::default(),
            refused: Arc::default(),
        })
    }

    /// Returns the size and the free space of the disk.
    pub(crate) fn capacity(&self) -> io::Result<Capacity> {
        capacity(&self.folder)
    }

    /// Paces a file that this node sends.
    pub(crate) fn outgoing(&self, file: File) -> OutgoingFile {
        OutgoingFile::new(file, Arc::clone(&self.pacer), Arc::clone(&self.link))
    }

    /// Returns an unused path for a snapshot for other members.
    pub(crate) fn new_export_path(&self) -> PathBuf {
        self.folder.join(format!("{OUTGOING}{}", self.exported.fetch_add(1, Ordering::Relaxed)))
    }

    /// Notes that a new snapshot has grown.
    pub(crate) fn record_progress(&self) {
        self.writes.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the size of a snapshot for which the disk had no space recently.
    pub(crate) fn refused_bytes(&self) -> Option<u64> {
        let refused = *lock(&self.refused);
        refused.filter(|(_, at)| at.elapsed() < REFUSED_TIME).map(|(bytes, _)| bytes)
    }

    /// Stores the size of a snapshot for which the disk has no space, or `None` if the last one fits.
    pub(crate) fn set_refused(&self, bytes: Option<u64>) {
        *lock(&self.refused) = bytes.map(|bytes| (bytes, Instant::now()));
    }

    /// Returns the path of an incomplete download with this digest.
    pub(crate) fn part(&self, sha256: &[u8; 32]) -> PathBuf {
        let digits: String = sha256.iter().map(|byte| format!("{byte:02x}")).collect();
        self.folder.join(format!("{PART}{digits}"))
    }

    /// Returns all incomplete downloads, with the digests of the complete files.
    pub(crate) fn parts(&self) -> io::Result<Vec<(PathBuf, [u8; 32])>> {
        let mut parts = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let entry = entry?;
            let name = entry.file_name();
            let digits = name.to_str().and_then(|name| name.strip_prefix(PART));
            if let Some(sha256) = digits.and_then(parse_digest) {
                parts.push((entry.path(), sha256));
            }
        }
        Ok(parts)
    }

    /// Returns the snapshot that the next recovery installs.
    pub(crate) fn pending(&self) -> Option<PathBuf> {
        pending_in(&self.folder)
    }

    /// Deletes the snapshot that waits for installation. It was installed, or is no longer needed.
    pub(crate) fn discard_pending(&self) -> io::Result<()> {
        remove_file(&self.folder.join(INSTALL))?;
        self.sync()
    }

    /// Marks a complete file for installation by the next recovery.
    pub(crate) fn mark_for_install(&self, complete: &Path) -> io::Result<()> {
        File::open(complete)?.sync_all()?;
        fs::rename(complete, self.folder.join(INSTALL))?;
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()
    }
}

impl Unpacker for SnapshotDir {
    fn unpack(&self, source: SnapshotSource, container: &mut dyn Container) -> io::Result<Outline> {
        let unpacked = Reader::new(source.read).and_then(|it| snapshot::unpack(it, container));
        unpacked.map_err(|error| match error {
            SnapshotError::Io(error) => error,
            other => io::Error::other(other),
        })
    }

    fn progress(&self) -> u64 {
        self.writes.load(Ordering::Relaxed)
    }

    fn pace_writing(&self, file: File) -> Box<dyn io::Write> {
        Box::new(PacedFile::new(file, &self.pacer))
    }

    fn pace_sending(&self, file: File) -> Box<dyn io::Read + Send> {
        Box::new(self.outgoing(file))
    }

    fn scratch_dir(&self, bytes: u64) -> io::Result<PathBuf> {
        // The copy is at least as large as the data. The size of the log is unknown here.
        let disk = self.capacity()?.for_store(store_bytes(u64::MAX, bytes));
        snapshot_bytes_max(disk, bytes).ok_or(io::ErrorKind::StorageFull)?;
        Ok(self.folder.clone())
    }
}

/// Returns the snapshot in this directory that the next recovery installs. Returns `None` if no snapshot waits.
pub(crate) fn pending_in(folder: &Path) -> Option<PathBuf> {
    Some(folder.join(INSTALL)).filter(|path| lookup::may_exist(path))
}

fn parse_digest(digits: &str) -> Option<[u8; 32]> {
    let mut sha256 = [0; 32];
    for (position, byte) in sha256.iter_mut().enumerate() {
        *byte = u8::from_str_radix(digits.get(2 * position..2 * position + 2)?, 16).ok()?;
    }
    (digits.len() == 64).then_some(sha256)
}
