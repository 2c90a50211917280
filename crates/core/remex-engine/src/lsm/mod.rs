//! The engine on disk, based on the storage library lsm-tree (a log-structured merge tree).
//!
//! This module uses only three functions of the storage library: sorted ingestion, reads and
//! compaction. The memtable of the library stays empty. All calls go through the module `library`.
//!
//! A sorted run becomes durable in this order (lsm-tree 3.1.10): the storage library syncs the new
//! tables, their directory, and the new list of tables. Then it replaces the file `current`, which
//! names the list. If the process dies earlier, the next start deletes the new tables.
//!
//! All rows of a sorted run have the same sequence number, which is higher than the numbers of all
//! earlier runs. Reads always use the latest state, so compaction removes every overwritten row.
//! A table therefore has one version of a key, and the first run with a key has its newest version.
//! A scan keeps its files until it is dropped. Reads use the tables of a `view`, so they take no lock
//! of the library. `tombstones` lets scans skip deleted keys. `key_index`, `run_filter` and `read_ahead` speed up
//! reads of single keys. Scans merge the tables with `cursor`, find their blocks with `block_starts`, and
//! read them with `block_rows`. Large and cold values are not in the tables, but in the files of `values`.
//!
//! The storage library checks the checksum of each block that it reads. The submodules add more
//! protection:
//!
//! - `library` checks the list of tables and the end of each file, and finds the damaged file after an error.
//! - `scrub` reads all data to find damage when the caller requests it.
//! - `salvage` copies what is readable of a damaged store.
//! - `failed_writes` removes the files of failed writes.

mod block_rows;
mod block_starts;
mod cleanup;
mod cursor;
mod damaged_file;
mod descent;
mod failed_writes;
mod hooks;
mod key_index;
mod library;
mod merging;
mod open_files;
mod private;
mod range_size;
mod read_ahead;
mod reclaim;
mod run;
mod run_filter;
mod salvage;
mod scan;
mod scrub;
#[cfg(test)]
mod tests;
mod tombstones;
mod values;
mod version;
mod view;
mod view_gaps;
mod writeback;

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::ops::Bound;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Once, OnceLock, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;

pub use self::cleanup::Cleanup;
use self::descent::Descents;
use self::failed_writes::FailedWrites;
use self::hooks::Hooks;
use self::key_index::Indexing;
use self::library::{Compaction, Manifest, Tree, check_table, convert_error, locate_damage};
pub use self::merging::Pace;
use self::read_ahead::ReadAhead;
pub use self::salvage::{Hole, Unreadable};
use self::scan::{with_lazy_values, with_values};
use self::scrub::ScrubParts;
use self::tombstones::find_stored_gaps;
use self::values::{Folder, Sweeper, Thoroughness, Windows};
use self::view::Views;
use crate::{
    Direction, DropFilter, Engine, EngineError, HeadLength, LazyRows, LazyValue, Pacer, RowSink,
    Rows, Scrub,
};

/// Maximum number of sorted runs that are not merged yet. The storage library stores their number
/// in one byte and would lose all of them at 256. So writes wait for compaction at this limit.
const PENDING_RUNS_MAX: usize = 128;

/// One step of compaction builds the missing indexes of at most this many tables. After a start all indexes are
/// missing, and no merge can run during the step.
const INDEXED_TABLES_MAX: usize = 64;

/// One step of compaction copies large values with the size of at most this many tables. The old files stay until the
/// step ends, so this limits the additional disk space, and the wait of the next merge.
const SWEPT_TABLES_MAX: u64 = 2;

/// Settings for memory and disk usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LsmOptions {
    /// Size of the block cache.
    pub cache_bytes: u64,
    /// New tables are merged once this number of them exists. A higher number makes writes cheaper
    /// and reads slower.
    pub pending_tables_max: u8,
    /// Size of the tables that compaction writes, and of value files. Files are replaced whole, so larger ones need
    /// more free space for each step, and smaller ones more syncs and open files.
    pub table_bytes: u64,
    /// See [`RowSink::is_large`]. Smaller values share blocks, so they compress better and are listed faster.
    /// Cold values from a sixteenth of this size on are stored in packs of twice this size.
    pub large_bytes_min: usize,
}

impl Default for LsmOptions {
    fn default() -> Self {
        Self {
            cache_bytes: remex_input::memory::scale(64 << 20) as u64,
            pending_tables_max: 12,
            table_bytes: 32 << 20,
            large_bytes_min: 2048,
        }
    }
}

/// An [`Engine`] that stores its data in a directory.
pub struct LsmEngine {
    /// Only writes and the scrub may call the tree, because its calls can wait for syncs.
    tree: Tree,
    views: Views,
    folder: Folder,
    sweeper: Sweeper,
    descents: Descents,
    /// How many runs the scans have opened since the new tables became many.
    scanned_runs: AtomicU64,
    stored_gaps_found: Once,
    indexing: Arc<Indexing>,
    read_ahead: ReadAhead,
    options: LsmOptions,
    hooks: Arc<Hooks>,
    failed_writes: FailedWrites,
    /// Locked during a compaction or a sweep. To avoid deadlocks, locks are taken in this order: `compacting`,
    /// `ingesting`, and the publisher of the views.
    compacting: Mutex<()>,
    /// Locked while a sorted run is written. Each run extends the list of value files of the previous run, so runs must
    /// not overlap.
    ingesting: Mutex<()>,
    commit_observer: OnceLock<Box<dyn Fn(Duration) + Send + Sync>>,
}

impl LsmEngine {
    /// Opens the store in a directory, or creates an empty one. The caller must prevent that
    /// another process opens it.
    ///
    /// # Errors
    /// Fails if the directory cannot be read or written, or the store is damaged.
    pub fn open(directory: &Path, options: LsmOptions) -> Result<Self, EngineError> {
        Self::open_paced(directory, options, Arc::default())
    }

    /// Like [`Self::open`], for a store that shares its disk with other work.
    ///
    /// # Errors
    /// See [`Self::open`].
    pub fn open_paced(
        directory: &Path,
        options: LsmOptions,
        pacer: Arc<Pacer>,
    ) -> Result<Self, EngineError> {
        // The check comes first, because the library deletes every table that its list does not name, even if the list
        // is damaged.
        let manifest = Manifest::read(directory)?;
        if let Some(manifest) = &manifest {
            manifest.check_tables()?;
            // A killed process may not have synced its last rename of `current`. A power cut must not take that back once the
            // replaced tables and the entries of the log are gone.
            File::open(directory)?.sync_all()?;
            remove_temporary_files(directory)?;
        }
        let hooks = Arc::new(Hooks { directory: directory.to_owned(), pacer, ..Hooks::default() });
        let tree = Tree::open(
            directory,
            options.cache_bytes,
            open_files::cache(),
            Arc::clone(&hooks) as _,
        )
        .map_err(|error| open_error(error, manifest.as_ref()))?;
        if manifest.is_none() {
            private::close_new_tree(&tree);
            sync_parent(directory)?;
        }
        let seed = RandomState::new().hash_one(0);
        let indexing = Arc::new(Indexing {
            bound: OnceLock::new(),
            seed,
            caches: tree.caches(),
            pacer: Arc::clone(&hooks.pacer),
            last_tables: OnceLock::new(),
            reads_with_full_cache: AtomicU64::new(0),
        });
        let failed_writes = FailedWrites::default();
        let (compacting, ingesting) = (Mutex::default(), Mutex::default());
        let folder = Folder::new(directory, Arc::clone(&indexing));
        Ok(Self {
            views: Views::open(&tree, &folder)?,
            folder,
            sweeper: Sweeper::new(),
            descents: Descents::default(),
            scanned_runs: AtomicU64::new(0),
            stored_gaps_found: Once::new(),
            tree,
            indexing,
            read_ahead: ReadAhead::default(),
            options,
            hooks,
            failed_writes,
            compacting,
            ingesting,
            commit_observer: OnceLock::new(),
        })
    }

    /// Returns the pacer for other background work on the same disk.
    pub fn pacer(&self) -> &Arc<Pacer> {
        &self.hooks.pacer
    }

    /// Reports for each later sorted run how long it took to make it durable after its last row. Only the first call counts.
    pub fn observe_commits(&self, observer: impl Fn(Duration) + Send + Sync + 'static) {
        self.commit_observer.get_or_init(|| Box::new(observer));
    }

    /// Like [`Engine::maintain`], for one of several engines that get the same writes. `position` is the number of this
    /// engine. It raises [`LsmOptions::pending_tables_max`] by up to 50 %, so that the engines rarely compact at the same
    /// time.
    ///
    /// # Errors
    /// See [`Engine::maintain`].
    pub fn maintain_staggered(&self, position: usize, pace: Pace) -> Result<bool, EngineError> {
        let _compacting = self.compacting.lock().unwrap_or_else(PoisonError::into_inner);
        self.stored_gaps_found.call_once(|| find_stored_gaps(&self.views));
        let merged = self.merge_tables(position, pace)? || pace == Pace::Calm && self.descend()?;
        // The merge comes first, because indexes of the tables that it replaces would be wasted. The sweep then uses
        // the indexes to find replaced rows.
        let indexed = self.views.current().build_indexes(INDEXED_TABLES_MAX);
        let swept = self.sweep(SWEPT_TABLES_MAX * self.options.table_bytes, pace)?;
        // Head files come last, because reads work without them, and the sweep may delete their value files.
        let has_built_heads = pace == Pace::Calm && self.build_heads()?;
        Ok(merged || indexed || swept || has_built_heads)
    }

    /// Runs an operation that changes the tables but adds no rows, and shows the result to reads.
    fn rewrite<T>(&self, write: impl FnOnce() -> Result<T, EngineError>) -> Result<T, EngineError> {
        let _files = open_files::MergeFiles::take(self.tree.new_runs());
        let result = self.failed_writes.write(&self.tree, write);
        // This also runs after an error, because it frees the files of ended scans, which a full disk needs.
        self.views.refresh(&self.tree);
        result
    }

    fn compact_with(&self, compaction: Compaction) -> Result<bool, EngineError> {
        self.preload(compaction);
        self.rewrite(|| {
            self.hooks.first_table.store(self.tree.next_table_id(), Ordering::Relaxed);
            let before = self.tree.list_number();
            let compacted = self.tree.compact(compaction);
            compacted.map_err(|error| self.locate_damage(error))?;
            Ok(self.tree.list_number() != before)
        })
    }

    /// Merges all tables in one step. The caller holds the lock `compacting`.
    fn rewrite_tables(&self) -> Result<(), EngineError> {
        self.compact_with(Compaction::Whole { table_bytes: self.options.table_bytes }).map(drop)
    }

    /// See [`Engine::compact`]. The caller holds the lock `compacting`.
    fn rewrite_store(&self) -> Result<(), EngineError> {
        let sweep = |thoroughness| {
            self.plan_sweep(thoroughness)?;
            while self.continue_sweep(SWEPT_TABLES_MAX * self.options.table_bytes)? {}
            Ok(())
        };
        // This frees space for the new tables.
        sweep(Thoroughness::Regular)?;
        // A pack keeps its unneeded values as long as it has a needed one.
        let unpack =
            |view| *self.hooks.unpacked.write().unwrap_or_else(PoisonError::into_inner) = view;
        unpack(Some(self.views.current()));
        let rewritten = self.rewrite_tables();
        unpack(None);
        rewritten?;
        // Only now does no row refer to the old packs, so this sweep removes them.
        sweep(Thoroughness::Complete)
    }

    /// Finds the damaged table after an error of an operation that reads whole tables.
    fn locate_damage(&self, error: library::Error) -> EngineError {
        locate_damage(convert_error(error), &self.tree.tables())
    }
}

/// Finds the damaged table after an error at the start.
fn open_error(error: library::Error, manifest: Option<&Manifest>) -> EngineError {
    let tables = manifest.into_iter().flat_map(|manifest| &manifest.tables);
    match convert_error(error) {
        EngineError::Corrupt(what) => tables
            .map(|path| check_table(path))
            .find_map(Result::err)
            .unwrap_or(EngineError::Corrupt(what)),
        error @ EngineError::Io(_) => error,
    }
}

/// Removes temporary files. The storage library leaves one if the process dies while the list of
/// tables is written.
fn remove_temporary_files(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b".tmp") {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Syncs the parent directory, so that a new directory survives a crash.
fn sync_parent(directory: &Path) -> Result<(), EngineError> {
    let path = fs::canonicalize(directory)?;
    if let Some(parent) = path.parent() {
        File::open(parent)?.sync_all()?;
    }
    Ok(())
}

impl fmt::Debug for LsmEngine {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.tree.directory();
        formatter.debug_struct("LsmEngine").field("path", &path).finish_non_exhaustive()
    }
}

impl Engine for LsmEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.hooks.pacer.time_read(|| self.views.current().get(key))
    }

    fn get_lazy(&self, key: &[u8]) -> Result<Option<LazyValue>, EngineError> {
        self.hooks.pacer.time_read(|| self.views.current().get_lazy(key))
    }

    fn keep_heads(&self, length: HeadLength) {
        self.folder.heads.length.get_or_init(|| length);
    }

    fn scan(&self, start: Bound<&[u8]>, end: Bound<&[u8]>, direction: Direction) -> Rows {
        // Only a snapshot reads the whole store.
        let is_whole = start == Bound::Unbounded && end == Bound::Unbounded;
        let windows = if is_whole { Windows::in_background() } else { Windows::default() };
        with_values(self.start_scan(start, end, direction), windows)
    }

    fn scan_lazy(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
        deleted_cost_max: u64,
    ) -> LazyRows {
        with_lazy_values(self.start_scan(start, end, direction).limit(deleted_cost_max))
    }

    fn ingest(
        &self,
        fill: &mut dyn FnMut(&mut dyn RowSink) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        // Merges must catch up before this function has to wait for them.
        if self.tree.new_runs() > open_files::pending_runs_max() * 3 / 4 {
            self.hooks.pacer.hurry();
        }
        // Below the limit, a flush does not take this lock, so it need not wait for a running merge.
        if self.tree.new_runs() >= open_files::pending_runs_max() {
            let _compacting = self.compacting.lock().unwrap_or_else(PoisonError::into_inner);
            self.make_room_for_run()?;
        }
        let mut changed_bytes = 0;
        let view = self.write_run(|run| fill(run).map(|()| changed_bytes = run.changed_bytes()))?;
        self.sweeper.count_run(changed_bytes);
        self.descents.count_run(changed_bytes);
        // Every get examines the newest run first, so its index does not wait for the compaction thread.
        view.index_newest_run();
        Ok(())
    }

    fn expect_gets_below(&self, bound: &[u8]) {
        self.indexing.bound.get_or_init(|| bound.into());
    }

    fn read_ahead(&self, keys: &mut dyn Iterator<Item = Vec<u8>>, with_large_values: bool) {
        self.read_ahead.start(&self.views.current(), keys, with_large_values);
    }

    fn set_drop_filter(&self, filter: Box<DropFilter>) {
        *self.hooks.filter.write().unwrap_or_else(PoisonError::into_inner) =
            Some(Arc::from(filter));
    }

    fn maintain(&self) -> Result<bool, EngineError> {
        self.maintain_staggered(0, Pace::Calm)
    }

    fn reclaim(&self) -> Result<bool, EngineError> {
        let _compacting = self.compacting.lock().unwrap_or_else(PoisonError::into_inner);
        // A scan that has ended may have kept replaced files.
        self.views.refresh(&self.tree);
        // The limit 0 copies only one group of files, which needs the least free space.
        match self.sweep(0, Pace::Calm) {
            Ok(false) => self.reclaim_step(),
            // The tables may free the space that the sweep needs.
            Err(error) if error.is_full() && self.reclaim_step()? => Ok(true),
            swept => swept,
        }
    }

    fn drop_range(&self, start: &[u8], end: &[u8]) -> Result<(), EngineError> {
        let _compacting = self.compacting.lock().unwrap_or_else(PoisonError::into_inner);
        self.rewrite(|| self.tree.drop_range(start, end).map_err(convert_error))?;
        // The dropped rows may have been the last references to some value files.
        self.plan_sweep(Thoroughness::Tight)
    }

    fn compact(&self) -> Result<(), EngineError> {
        let _compacting = self.compacting.lock().unwrap_or_else(PoisonError::into_inner);
        self.rewrite_store()
    }

    fn scrub(&self) -> Scrub {
        Box::new(ScrubParts::new(
            self.tree.clone(),
            &self.views.current().values,
            Arc::clone(&self.hooks.pacer),
        ))
    }

    fn disk_bytes(&self) -> u64 {
        let view = self.views.current();
        view.table_bytes() + view.value_bytes
    }

    fn reclaimable_bytes(&self) -> u64 {
        let view = self.views.current();
        let sizes = &view.level_bytes;
        let last = sizes.iter().rposition(|&bytes| bytes > 0).unwrap_or(0);
        let merged = sizes.get(last).copied().unwrap_or(0);
        sizes.iter().take(last).sum::<u64>().min(merged)
            + self.sweeper.unneeded_bytes().min(view.value_bytes)
    }

    fn unmerged_bytes(&self) -> u64 {
        self.views.current().upper_bytes() + self.sweeper.planned_bytes()
    }
}
