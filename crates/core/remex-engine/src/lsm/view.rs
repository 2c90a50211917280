//! The tables that reads use.
//!
//! The storage library holds the lock on its list of tables while it syncs a new list, which takes
//! five syncs or more. So reads never call its tree. They use a [`View`], which each write replaces
//! when it has finished.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use bytes::Bytes;

use super::key_index::{IndexedTable, Indexing, Stored};
use super::library::{self, BlockPlace, Table, Tree, convert_error, locate_damage};
use super::run_filter::RunFilters;
use super::values::{FileList, Folder, Reader, Reference};
use super::version::to_bytes;
use super::view_gaps::ViewGaps;
use crate::EngineError;
use crate::engine::END;

/// The tables and value files of the store at one moment. Their files exist as long as the view does.
pub(crate) struct View {
    /// The number of the list of tables.
    number: u64,
    /// The sorted runs, newest first. The tables of a run are ordered by their keys.
    pub(super) runs: Vec<Vec<Arc<IndexedTable>>>,
    filters: RunFilters,
    pub(super) indexing: Arc<Indexing>,
    /// The size of each level in bytes.
    pub(super) level_bytes: Vec<u64>,
    pub(super) gaps: ViewGaps,
    pub(super) values: Arc<FileList>,
    /// The size of all value files.
    pub(super) value_bytes: u64,
}

impl View {
    /// Returns a view of the current tables, with the indexes of this view. Waits for the lock of the storage library.
    pub(super) fn next(&self, tree: &Tree, gaps: ViewGaps, values: Arc<FileList>) -> Arc<Self> {
        let known: BTreeMap<_, _> = self.tables().map(|it| (it.table.id(), it)).collect();
        let indexed = |table: &Table| match known.get(&table.id()) {
            Some(known) => Arc::clone(known),
            None => Arc::new(IndexedTable::new(table.clone())),
        };
        let list = tree.list();
        let runs: Vec<Vec<_>> =
            list.runs.iter().map(|run| run.iter().map(indexed).collect()).collect();
        Arc::new(Self {
            number: list.number,
            filters: self.filters.next(&runs[..list.new_runs]),
            runs,
            indexing: Arc::clone(&self.indexing),
            level_bytes: list.level_bytes,
            gaps,
            value_bytes: values.disk_bytes(),
            values,
        })
    }

    pub(super) fn reader(&self) -> Reader<'_> {
        Reader { files: &self.values, indexing: &self.indexing }
    }

    pub(super) fn table_bytes(&self) -> u64 {
        self.level_bytes.iter().sum()
    }

    /// Returns the size of all levels above the lowest one.
    pub(super) fn upper_bytes(&self) -> u64 {
        self.level_bytes.iter().rev().skip(1).sum()
    }

    pub(super) fn tables(&self) -> impl Iterator<Item = &Arc<IndexedTable>> {
        self.runs.iter().flatten()
    }

    /// Builds the missing indexes of at most this many tables, newest first. Returns whether any was missing.
    pub(super) fn build_indexes(&self, tables_max: usize) -> bool {
        self.tables().filter(|it| it.build_index(&self.indexing)).take(tables_max).count() > 0
    }

    /// Builds the indexes of the newest run.
    pub(super) fn index_newest_run(&self) {
        for table in self.runs.first().into_iter().flatten() {
            table.build_index(&self.indexing);
        }
    }

    /// Returns the table of each run that may contain a key, newest first.
    fn candidates<'a>(
        &'a self,
        key: &'a [u8],
        hash: Option<u64>,
    ) -> impl Iterator<Item = &'a Arc<IndexedTable>> + Clone {
        let mut absent = hash.map_or(0, |hash| self.filters.absent(hash));
        let mut runs = self.runs.iter();
        let runs = std::iter::from_fn(move || {
            let skipped = absent.trailing_ones();
            absent = absent.unbounded_shr(skipped + 1);
            runs.nth(skipped as usize)
        });
        runs.filter_map(move |run| {
            let (last, others) = run.split_last()?;
            let next = others.partition_point(|it| it.table.last_key() < key);
            Some(others.get(next).unwrap_or(last))
        })
    }

    /// Loads the parts of the filters and indexes for these keys into the processor cache, many at the same time.
    pub(super) fn prefetch(&self, keys: &[Vec<u8>]) {
        let hashed: Vec<_> =
            keys.iter().filter_map(|key| Some((key, self.indexing.hash(key)?))).collect();
        black_box(hashed.iter().fold(0, |sum, (_, hash)| sum ^ self.filters.absent(*hash)));
        let tables = hashed.iter().flat_map(|&(key, hash)| {
            self.candidates(key, Some(hash)).map(move |table| (table, hash))
        });
        black_box(
            Vec::from_iter(tables).iter().fold(0, |sum, (table, hash)| sum ^ table.touch(*hash)),
        );
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        match self.row(key)? {
            Stored::Value(value) => Ok(Some(to_bytes(&value, 0..value.len()))),
            Stored::Reference(reference) => self.reader().read(key, reference),
            Stored::Deleted => Ok(None),
        }
    }

    /// Returns the reference of a key with a large value.
    pub(super) fn reference(&self, key: &[u8]) -> Result<Option<Reference>, EngineError> {
        let Stored::Reference(reference) = self.row(key)? else { return Ok(None) };
        Ok(Some(reference))
    }

    /// Returns what the tables store for a key.
    pub(super) fn row(&self, key: &[u8]) -> Result<Stored, EngineError> {
        let hash = self.indexing.hash(key);
        let candidates = self.candidates(key, hash);
        // In this short loop, the processor waits for all cache misses at the same time.
        black_box(
            hash.map(|hash| candidates.clone().fold(0, |sum, table| sum ^ table.touch(hash))),
        );
        // The newest run comes first, so the first row or tombstone decides.
        for candidate in candidates {
            let row = candidate.get(key, hash, &self.indexing);
            let locate = |error| locate_damage(convert_error(error), [&candidate.table]);
            if let Some(row) = row.map_err(locate)? {
                return Ok(row);
            }
        }
        Ok(Stored::Deleted)
    }

    /// Returns whether a newer run has a row or a tombstone for a key of this table.
    pub(super) fn is_replaced(
        &self,
        key: &[u8],
        table: &Arc<IndexedTable>,
    ) -> library::Result<bool> {
        let hash = self.indexing.hash(key);
        for newer in self.candidates(key, hash).take_while(|it| !Arc::ptr_eq(it, table)) {
            if newer.get(key, hash, &self.indexing)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the block that [`Self::get`] would read for a key, if an index knows it.
    pub(super) fn block<'a>(&'a self, key: &'a [u8]) -> Option<(&'a IndexedTable, BlockPlace)> {
        let hash = self.indexing.hash(key)?;
        self.candidates(key, Some(hash)).find_map(|it| Some((&**it, it.block(hash)?)))
    }
}

/// The current view, and the earlier views that reads may still use.
pub(super) struct Views {
    current: RwLock<Arc<View>>,
    /// Dropping the last view of a replaced table deletes its file, which can be slow. This list
    /// keeps the views until no read uses them, so that only writes delete files.
    replaced: Mutex<Vec<Arc<View>>>,
}

/// The exclusive right to replace the current view.
pub(super) struct Publisher<'a> {
    current: &'a RwLock<Arc<View>>,
    replaced: MutexGuard<'a, Vec<Arc<View>>>,
}

impl Views {
    pub(super) fn open(tree: &Tree, folder: &Folder) -> Result<Self, EngineError> {
        let (runs, filters, level_bytes, gaps, values) = Default::default();
        let indexing = Arc::clone(&folder.indexing);
        let empty =
            View { number: 0, runs, filters, indexing, level_bytes, gaps, values, value_bytes: 0 };
        // The list of value files is a row, so a view of only the tables must read it first.
        let tables = empty.next(tree, ViewGaps::default(), Arc::default());
        let values = FileList::open(folder, &tables.get(END)?.unwrap_or_default())?;
        let current = RwLock::new(tables.next(tree, ViewGaps::default(), Arc::new(values)));
        Ok(Self { current, replaced: Mutex::default() })
    }

    /// Returns the current view. Never waits for the disk.
    pub(super) fn current(&self) -> Arc<View> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// A new sorted run must be added to the tree under this lock. Otherwise [`Self::refresh`] could
    /// publish it with gaps that hide its rows.
    pub(super) fn publisher(&self) -> Publisher<'_> {
        let replaced = self.replaced.lock().unwrap_or_else(PoisonError::into_inner);
        Publisher { current: &self.current, replaced }
    }

    /// Publishes the result of a compaction, which adds no rows and so keeps all gaps. Deletes the
    /// files that no read uses any more.
    pub(super) fn refresh(&self, tree: &Tree) {
        let mut publisher = self.publisher();
        if self.current().number != tree.list_number() {
            let old = self.current();
            publisher.publish(old.next(tree, old.gaps.clone(), Arc::clone(&old.values)));
        }
        publisher.release();
    }
}

impl Publisher<'_> {
    pub(super) fn publish(&mut self, view: Arc<View>) {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        self.replaced.push(std::mem::replace(&mut current, view));
        // Releasing a view can delete files, and reads must not wait for that.
        drop(current);
        self.release();
    }

    fn release(&mut self) {
        self.replaced.retain(|view| Arc::strong_count(view) > 1);
    }
}
