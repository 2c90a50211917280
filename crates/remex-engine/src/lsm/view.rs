//! The tables that reads use.
//!
//! The storage library holds the lock on its list of tables while it syncs a new list, which takes
//! five syncs or more. So reads never call its tree. They use a [`View`], which each write replaces
//! when it has finished.

use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use bytes::Bytes;
use lsm_tree::merge::Merger;
use lsm_tree::table::filter::standard_bloom::Builder;
use lsm_tree::{AbstractTree, AnyTree, InternalValue, Table, UserKey};

use super::NEWEST;
use super::damage::{convert_error, locate_damage};
use super::view_gaps::ViewGaps;
use crate::{Direction, EngineError};

/// All versions and tombstones of a range of keys, ordered by key.
pub(super) type Versions = Box<dyn Iterator<Item = lsm_tree::Result<InternalValue>> + Send>;

/// The tables of the store at one moment. Their files exist as long as the view does.
pub(super) struct View {
    /// The number of the list of tables.
    number: u64,
    /// The sorted runs, newest first. The tables of a run are ordered by their keys.
    pub(super) runs: Vec<Arc<[Table]>>,
    /// The size of each level in bytes.
    pub(super) level_bytes: Vec<u64>,
    pub(super) gaps: ViewGaps,
}

impl View {
    /// Returns a view of the current tables. Waits for the lock of the storage library.
    pub(super) fn new(tree: &AnyTree, gaps: ViewGaps) -> Arc<Self> {
        let version = tree.current_version();
        let runs = version.iter_levels().flat_map(|level| level.iter());
        Arc::new(Self {
            number: version.id(),
            runs: runs.map(|run| run.iter().cloned().collect()).collect(),
            level_bytes: version.iter_levels().map(|level| level.size()).collect(),
            gaps,
        })
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let hash = Builder::get_hash(key);
        for run in &self.runs {
            let next = run.partition_point(|table| &table.metadata.key_range.max()[..] < key);
            let Some(table) = run.get(next).filter(|it| &it.metadata.key_range.min()[..] <= key)
            else {
                continue;
            };
            let row = table.get(key, NEWEST, hash);
            if let Some(row) = row.map_err(|error| locate_damage(convert_error(error), [table]))? {
                // The copy prevents that a small value keeps a whole block in memory.
                return Ok((!row.is_tombstone()).then(|| Bytes::copy_from_slice(&row.value)));
            }
        }
        Ok(None)
    }

    /// Merges the rows of all tables between two keys.
    pub(super) fn versions(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Versions {
        let bounds = (start.map(UserKey::from), end.map(UserKey::from));
        let runs = self.runs.iter().filter_map(|run| {
            let overlaps =
                |table: &Table, bounds| table.metadata.key_range.overlaps_with_bounds(&bounds);
            let tables = run.partition_point(|table| !overlaps(table, (start, Bound::Unbounded)))
                ..run.partition_point(|table| overlaps(table, (Bound::Unbounded, end)));
            (!tables.is_empty()).then(|| {
                let (run, bounds) = (Arc::clone(run), bounds.clone());
                tables.flat_map(move |table| run[table].range(bounds.clone()))
            })
        });
        let merged = Merger::new(runs.collect());
        match direction {
            Direction::Forward => Box::new(merged),
            Direction::Backward => Box::new(merged.rev()),
        }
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
    pub(super) fn new(tree: &AnyTree) -> Self {
        let current = RwLock::new(View::new(tree, ViewGaps::default()));
        Self { current, replaced: Mutex::default() }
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
    pub(super) fn refresh(&self, tree: &AnyTree) {
        let mut publisher = self.publisher();
        if self.current().number != tree.current_version().id() {
            let view = View::new(tree, self.current().gaps.clone());
            publisher.publish(view);
        }
        publisher.release();
    }
}

impl Publisher<'_> {
    pub(super) fn publish(&mut self, view: Arc<View>) {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        self.replaced.push(std::mem::replace(&mut current, view));
        drop(current);
        self.release();
    }

    fn release(&mut self) {
        self.replaced.retain(|view| Arc::strong_count(view) > 1);
    }
}
