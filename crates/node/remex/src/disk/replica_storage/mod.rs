//! Access of the replica to the log, the engine and the snapshots of a node.

mod replace;
mod snapshot_dir;
mod snapshot_file;

pub(crate) use self::replace::{check_space, import_engine, replace_engine};
pub(crate) use self::snapshot_dir::{SnapshotDir, pending_in};
pub(crate) use self::snapshot_file::{has_hash, open_snapshot};

use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;
use std::sync::Arc;

use remex_engine::{EngineError, LsmEngine, LsmOptions};
use remex_input::resource::{INODES_MIN, lacks_inodes};
use remex_log::{FileDisk, LogError, Spare, SpareJob};
use remex_replica::{Capacity, Ending, Storage};
use remex_state::snapshot::{self, SnapshotError};

use crate::OpenError;
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{create_durably, open_file};
use crate::disk::probe::open_unnamed;

#[derive(Debug)]
pub(crate) struct NodeStorage {
    pub(crate) directory: Arc<Directory>,
    pub(crate) snapshots: SnapshotDir,
    pub(crate) options: LsmOptions,
}

impl Storage for NodeStorage {
    type Disk = FileDisk;
    type Engine = LsmEngine;
    type Snapshot = BufReader<File>;

    fn quarantine(&self) -> io::Result<()> {
        self.directory.quarantine().map_err(|error| match error {
            OpenError::DataDir { source, .. } => source,
            error => io::Error::other(error),
        })
    }

    fn engine(&self) -> Result<Arc<LsmEngine>, EngineError> {
        let path = self.directory.engine();
        create_durably(&path)?;
        LsmEngine::open_paced(&path, self.options, Arc::clone(&self.snapshots.pacer)).map(Arc::new)
    }

    fn log(&self) -> io::Result<FileDisk> {
        let path = self.directory.log();
        create_durably(&path)?;
        FileDisk::open(&path)
    }

    fn snapshot(&self) -> io::Result<Option<BufReader<File>>> {
        let path = self.snapshots.pending();
        path.map(|path| open_file(&path).map(BufReader::new)).transpose()
    }

    fn remove_snapshot(&self) -> io::Result<()> {
        self.snapshots.discard_pending()
    }

    fn replace_engine(
        &self,
        snapshot: snapshot::Reader<BufReader<File>>,
    ) -> Result<(), SnapshotError> {
        let path = self.snapshots.pending();
        let bytes = path.map_or(Ok(0), |path| path.metadata().map(|metadata| metadata.len()))?;
        replace_engine(&self.directory, (snapshot, bytes), None)
    }

    fn make_segment(&self, job: SpareJob<FileDisk>) -> Result<Spare<FileDisk>, LogError> {
        let pacer = &self.snapshots.pacer;
        job.run_in_pieces(&|| {
            pacer.pause();
            pacer.piece_bytes()
        })
    }

    fn measure(&self) -> Result<Vec<Capacity>, Ending> {
        self.directory.check().map_err(|error| Ending::Failed(error.to_string()))?;
        let failed =
            |error: io::Error| Ending::Failed(format!("cannot read the free disk space: {error}"));
        let disks = self.directory.disks().into_iter();
        disks.map(|folder| capacity(&folder).map_err(failed)).collect()
    }
}

/// Returns the size and the free space of the file system that contains `path`.
pub(crate) fn capacity(path: &Path) -> io::Result<Capacity> {
    let stat = rustix::fs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    let mut capacity = Capacity::new(bytes(stat.f_blocks), bytes(stat.f_bavail));
    if stat.f_files > 0 && stat.f_favail < INODES_MIN && lacks_inodes(path) {
        // Some network file systems always report 0, so that number needs a proof.
        capacity.lacks_inodes = stat.f_favail > 0
            || open_unnamed(path).is_err_and(|error| error.kind() == io::ErrorKind::StorageFull);
    }
    Ok(capacity)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_has_capacity() {
        let folder = tempfile::tempdir().unwrap();
        let capacity = capacity(folder.path()).unwrap();
        assert!(capacity.total_bytes >= capacity.free_bytes && capacity.total_bytes > 0);
    }
}
