//! Decides when new tables are merged.
//!
//! A merge rewrites the whole level below them, so it is cheaper for each put if it waits for more tables. Reads of single
//! keys hardly notice these (`run_filter`), but a scan must open each one. So under heavy writes, merges wait longer, unless
//! scans have paid too much for that.

use std::fs::File;
use std::io;
use std::ops::Bound;
use std::sync::atomic::Ordering;

use super::LsmEngine;
use super::library::Compaction;
use super::open_files::pending_runs_max;
use super::scan::Scan;
use crate::{Direction, EngineError, PacedReader};

/// Each level holds this many times the data of the level above. A merge rewrites up to that many old rows for each new one.
const LEVEL_RATIO: f32 = 5.0;

/// Under heavy writes, a merge waits for this many times the usual number of tables. The storage library then lets each level
/// grow by the same factor.
pub(super) const BUSY_FACTOR: u8 = 4;

/// A merge with the size of this many tables waits no longer, because it needs disk space for its copy.
const WAITING_TABLES_MAX: u64 = 48;

/// Each run that a scan opens justifies merging this many bytes. That costs more time than the scan has lost, but no client
/// waits for it.
const BYTES_PER_SCANNED_RUN: u64 = 16 << 10;

/// The page cache of a small machine would not keep more until the merge needs it.
const PRELOADED_BYTES_MAX: u64 = 256 << 20;

/// How fast clients write at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// The engine does all work that is due.
    Calm,
    /// The engine postpones work that is cheaper in larger steps, and needs more disk space meanwhile.
    Busy,
}

impl LsmEngine {
    pub(super) fn start_scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Scan {
        let view = self.views.current();
        self.scanned_runs.fetch_add(view.runs.len() as u64, Ordering::Relaxed);
        Scan::new(view, start, end, direction)
    }

    /// Merges until one more run stays within [`pending_runs_max`]. The caller holds the lock `compacting`.
    pub(super) fn make_room_for_run(&self) -> Result<(), EngineError> {
        while self.tree.new_runs() >= pending_runs_max() && self.merge_tables(0, Pace::Calm)? {}
        Ok(())
    }

    /// Loads the tables of a merge into the page cache in small pieces. For the storage library, Linux would read megabytes at once.
    pub(super) fn preload(&self, compaction: Compaction) {
        let mut bytes = 0;
        for table in self.tree.inputs(compaction) {
            bytes += table.file_bytes();
            if bytes > PRELOADED_BYTES_MAX || self.pacer().is_hurried() {
                return;
            }
            // Errors are left to the merge.
            let Ok(file) = File::open(table.path()) else { return };
            io::copy(&mut PacedReader::new(file, self.pacer()), &mut io::sink()).ok();
        }
    }

    /// Runs one merge if it is due. See [`Self::maintain_staggered`] for `position`.
    pub(super) fn merge_tables(&self, position: usize, pace: Pace) -> Result<bool, EngineError> {
        let usual = self.options.pending_tables_max;
        // A merge of the new tables rewrites the first two levels that have data.
        let merged_bytes: u64 =
            self.views.current().level_bytes.iter().filter(|it| **it > 0).take(2).sum();
        let may_wait = pace == Pace::Busy
            && merged_bytes < WAITING_TABLES_MAX * self.options.table_bytes
            && self.scanned_runs.load(Ordering::Relaxed) <= merged_bytes / BYTES_PER_SCANNED_RUN;
        let tables = if may_wait { usual.saturating_mul(BUSY_FACTOR) } else { usual };
        // All voters get the same writes. With equal limits, a majority would merge and be slow at the same time.
        let more_tables = [0, tables / 4, tables / 2][position % 3];
        // With a low limit for open files, the merge must still begin before writes have to wait for it.
        let tables_max = u8::try_from(pending_runs_max() * 3 / 4).unwrap_or(u8::MAX);
        let compaction = Compaction::Leveled {
            new_tables_max: tables.saturating_add(more_tables).min(tables_max),
            table_bytes: self.options.table_bytes,
            ratio: LEVEL_RATIO,
        };
        // Freeing space can leave an empty level below a filled one, which the library does not allow for a merge.
        self.pack_levels()?;
        let runs = self.tree.new_runs();
        let has_merged = self.compact_with(compaction)?;
        if self.tree.new_runs() < runs.max(usize::from(usual) / 2) {
            self.scanned_runs.store(0, Ordering::Relaxed);
        }
        Ok(has_merged)
    }
}
