//! [`DiskNeed`]: the disk space that a node needs to accept writes after an adoption.
//!
//! The files of the other store stay, so the node needs space beside them: for its engine, for the first segment of its
//! log, and for a reserve. The log and the engine can be on different disks.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use remex_input::lookup;
use remex_replica::{Capacity, store_bytes};

use crate::Config;
use crate::disk::replica_storage::capacity;
use crate::replica::recovery::StorageSizes;

/// The need on one disk.
// Exhaustive: only the program `remex` uses it, through a hidden module.
#[derive(Clone, Debug)]
pub struct DiskNeed {
    /// An existing directory on this disk.
    pub path: PathBuf,
    /// The size of the files of the node.
    pub data_bytes: u64,
    /// What must stay free in addition, because the node refuses writes on a nearly full disk.
    pub reserve_bytes: u64,
    pub free_bytes: u64,
}

/// The disks of a data directory, which need not exist yet.
#[derive(Debug)]
pub(super) struct Disks {
    log: Disk,
    engine: Disk,
    /// The sizes of buffers and files that a node chooses on these disks.
    pub(super) sizes: StorageSizes,
}

#[derive(Debug)]
struct Disk {
    path: PathBuf,
    /// Equal for two directories on the same file system.
    device: u64,
    capacity: Capacity,
}

impl Disks {
    pub(super) fn measure(config: &Config) -> io::Result<Self> {
        let log = Disk::of(config.log_dir.as_ref().unwrap_or(&config.data_dir))?;
        let engine = Disk::of(config.engine_dir.as_ref().unwrap_or(&config.data_dir))?;
        let sizes = StorageSizes::on_disks(config, log.capacity, engine.capacity);
        Ok(Self { log, engine, sizes })
    }

    /// Returns the needs of a node whose engine has this size. The first one is for the disk of the engine.
    pub(super) fn needs(&self, engine_bytes: u64) -> Vec<DiskNeed> {
        let log_bytes = self.sizes.segment_bytes;
        // On one disk, both compete for the same free space, and the reserve counts once.
        if self.log.device == self.engine.device {
            return vec![self.engine.need(engine_bytes + log_bytes, engine_bytes)];
        }
        vec![self.engine.need(engine_bytes, engine_bytes), self.log.need(log_bytes, engine_bytes)]
    }
}

impl Disk {
    /// Measures the disk on which a directory is, or would be created.
    fn of(path: &Path) -> io::Result<Self> {
        let path = std::path::absolute(path)?;
        // A missing directory will be on the disk of its nearest existing parent.
        for folder in path.ancestors() {
            if let Some(found) = lookup::find(folder)? {
                let capacity = capacity(folder)?;
                return Ok(Self { path: folder.to_owned(), device: found.dev(), capacity });
            }
        }
        Err(io::ErrorKind::NotFound.into())
    }

    fn need(&self, data_bytes: u64, engine_bytes: u64) -> DiskNeed {
        DiskNeed {
            path: self.path.clone(),
            data_bytes,
            reserve_bytes: with_reserve(self.capacity, engine_bytes).kept_free_bytes(),
            free_bytes: self.capacity.free_bytes,
        }
    }
}

/// Returns how much may be written to a directory before its disk counts as full. The other store may still run on that disk.
pub fn available_bytes(path: &Path, data_bytes: u64) -> io::Result<u64> {
    Ok(with_reserve(capacity(path)?, data_bytes).available_bytes())
}

/// The reserve includes that of a long log, which also covers the next log file of the other store.
fn with_reserve(disk: Capacity, data_bytes: u64) -> Capacity {
    disk.for_store(store_bytes(u64::MAX, data_bytes))
}
