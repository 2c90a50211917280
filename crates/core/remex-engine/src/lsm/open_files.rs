//! Keeps all engines of the process within their parts of the [`FileBudget`].

use std::sync::{Condvar, LazyLock, Mutex, PoisonError};

use remex_input::open_files::FileBudget;

use super::key_index::Indexing;
use super::library::OpenFiles;
use super::{LsmEngine, PENDING_RUNS_MAX};

/// A merge has this many open files besides one for each new run: older tables, and its output.
const OTHER_MERGE_FILES: usize = 4;

/// The cache cannot change its size, so the limit at the start of the first engine counts.
static BUDGET: LazyLock<FileBudget> = LazyLock::new(FileBudget::of_process);

/// Its keys contain the id of the tree, which is unique in the process.
static CACHE: LazyLock<OpenFiles> = LazyLock::new(|| OpenFiles::new(BUDGET.cached));

static MERGED_FILES: Mutex<usize> = Mutex::new(0);
static MERGE_ENDED: Condvar = Condvar::new();

/// Returns the tables and value files that stay open for reads.
pub(super) fn cache() -> OpenFiles {
    CACHE.clone()
}

/// Returns the number of new runs at which writes wait for a merge, because that opens all of them at once.
pub(super) fn pending_runs_max() -> usize {
    (BUDGET.merged - OTHER_MERGE_FILES).min(PENDING_RUNS_MAX)
}

/// The files of one merge, which the storage library opens without the cache.
pub(super) struct MergeFiles(usize);

impl MergeFiles {
    /// Waits until the merges of other engines leave enough files for this number of runs.
    pub(super) fn take(runs: usize) -> Self {
        // A merge that asked for more than the whole budget would wait forever.
        let files = (runs + OTHER_MERGE_FILES).min(BUDGET.merged);
        let used = MERGED_FILES.lock().unwrap_or_else(PoisonError::into_inner);
        let used = MERGE_ENDED.wait_while(used, |used| *used + files > BUDGET.merged);
        *used.unwrap_or_else(PoisonError::into_inner) += files;
        Self(files)
    }
}

impl Drop for MergeFiles {
    fn drop(&mut self) {
        *MERGED_FILES.lock().unwrap_or_else(PoisonError::into_inner) -= self.0;
        MERGE_ENDED.notify_all();
    }
}

/// The storage library closes only the tables that it deletes. The others would stay in the cache, and keep their disk space
/// after their directory is removed. Scans can outlive the engine, so the last owner of `Indexing` closes them.
impl Drop for LsmEngine {
    fn drop(&mut self) {
        // After a panic, the locks of the storage library can be poisoned.
        if std::thread::panicking() {
            return;
        }
        self.indexing.last_tables.get_or_init(|| self.tree.table_ids());
    }
}

impl Drop for Indexing {
    fn drop(&mut self) {
        for table in self.last_tables.take().unwrap_or_default() {
            self.caches.close_table(table);
        }
    }
}
