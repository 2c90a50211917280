//! Writes new tables to the disk in small steps.
//!
//! The storage library syncs a table only when it is complete. The sync then writes many megabytes
//! at once, and the syncs of the Raft log on the same disk wait for up to 150 ms. So this module
//! syncs a new table in [`Steps`].

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::library::TableId;
use crate::pacing::{Pacer, Steps};

/// The tables are checked after rows of this size. A check costs system calls, and no step is smaller than this.
const CHECK_BYTES: u64 = 256 << 10;

/// A pause at each check. On a busy machine, a request would otherwise wait for a whole time slice of this
/// thread, at each switch between the threads that serve it.
const PAUSE: Duration = Duration::from_micros(200);

/// Syncs the tables of one flush or one compaction.
///
/// The storage library does not report which tables it writes. A flush and a compaction can run at the same time, so
/// any table since the start may still grow.
pub(super) struct Writeback {
    tables: PathBuf,
    first: TableId,
    /// The synced bytes of the table `first` and of each later table.
    synced: Vec<u64>,
    /// Size of the rows since the last check of the tables.
    row_bytes: u64,
    steps: Steps,
}

impl Writeback {
    /// `first` is the number of the next table that the storage library creates.
    pub(super) fn new(directory: &Path, first: TableId, pacer: &Arc<Pacer>) -> Self {
        let tables = directory.join("tables");
        Self { tables, first, synced: Vec::new(), row_bytes: 0, steps: Steps::new(pacer) }
    }

    /// Counts a written row, and syncs the tables that have grown by one step.
    pub(super) fn add(&mut self, row_bytes: usize) -> io::Result<()> {
        self.row_bytes += row_bytes as u64;
        if self.row_bytes < CHECK_BYTES {
            return Ok(());
        }
        self.row_bytes = 0;
        std::thread::sleep(PAUSE);
        for path in self.grown_tables() {
            // A compaction may have deleted the table. Otherwise, the storage library syncs it when it is complete.
            let Ok(table) = File::open(&path) else { continue };
            // That later sync may not report an error again: only Linux promises to report it to each open file.
            self.steps.sync(|| table.sync_data())?;
        }
        Ok(())
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "a table that is missed here is synced at its end"
    )]
    fn grown_tables(&mut self) -> Vec<PathBuf> {
        let path_of = |table: TableId| self.tables.join(table.to_string());
        // The storage library deletes an empty table, so a number can be missing.
        while (self.first + self.synced.len() as u64..).take(2).any(|table| path_of(table).exists())
        {
            self.synced.push(0);
        }
        let (mut grown, step_bytes) = (Vec::new(), self.steps.bytes());
        for (path, synced) in (self.first..).map(path_of).zip(&mut self.synced) {
            let bytes = fs::metadata(&path).map_or(0, |table| table.len());
            if bytes.saturating_sub(*synced) >= step_bytes {
                *synced = bytes;
                grown.push(path);
            }
        }
        grown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP_BYTES: u64 = 1 << 20;

    #[test]
    fn table_of_compaction_is_still_synced_after_flushes_created_later_tables() {
        let folder = tempfile::tempdir().unwrap();
        let mut writeback = Writeback::new(folder.path(), 7, &Arc::default());
        fs::create_dir(&writeback.tables).unwrap();
        let resize = |table: TableId, bytes| {
            let path = folder.path().join(format!("tables/{table}"));
            File::create(&path).unwrap().set_len(bytes).unwrap();
            path
        };
        let tables = [6, 7, 8, 10, 11].map(|table| resize(table, STEP_BYTES));
        assert_eq!(writeback.grown_tables(), tables[1..]);
        resize(7, 2 * STEP_BYTES - 1);
        assert!(writeback.grown_tables().is_empty());
        let compacted = resize(7, 2 * STEP_BYTES);
        assert_eq!(writeback.grown_tables(), [compacted]);
    }
}
