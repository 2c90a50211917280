//! Removes the table files that failed writes to the engine have left.
//!
//! The storage library removes unused tables only when it opens a store. Without this module, the
//! tables of a failed write would occupy a full disk until then. A table is unused if its number is
//! higher than all numbers before the write began and it was never in the list of tables.

use std::collections::BTreeSet;
use std::fs;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::library::{Manifest, TableId, Tree};
use super::private;
use crate::EngineError;

#[derive(Default)]
pub(super) struct FailedWrites {
    state: Mutex<WriteState>,
}

/// State of the writes that are in progress.
#[derive(Default)]
struct WriteState {
    writers: usize,
    /// Whether a write has failed since unused tables were last removed.
    failed: bool,
    /// All tables of running writes and of failed writes have this number or a higher one.
    first: TableId,
    /// Tables that the store has used at some time. They are not leftovers of a failed write.
    listed: BTreeSet<TableId>,
}

impl FailedWrites {
    /// Runs an operation that writes tables of the engine.
    pub(super) fn write<T>(
        &self,
        tree: &Tree,
        write: impl FnOnce() -> Result<T, EngineError>,
    ) -> Result<T, EngineError> {
        {
            let mut state = self.lock();
            state.note(tree);
            // The leftovers of an earlier failure may occupy the space that this write needs.
            state.remove(tree)?;
            if state.writers == 0 && !state.failed {
                (state.first, state.listed) = (tree.next_table_id(), BTreeSet::new());
            }
            state.writers += 1;
        }
        let result = private::close_after(tree, write);
        let mut state = self.lock();
        state.writers -= 1;
        state.failed |= result.is_err();
        state.note(tree);
        match state.remove(tree) {
            // If the tables of a failed write cannot be removed now, the next write tries again.
            Err(_) if result.is_err() => result,
            Err(error) => Err(error),
            Ok(()) => result,
        }
    }

    fn lock(&self) -> MutexGuard<'_, WriteState> {
        // All changes of this data are complete after each step, so a panic in another thread
        // cannot damage it.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A failed write may still have replaced the list of tables on disk. Its files are then in use, and the store must be
/// opened again.
pub(super) fn is_list_unchanged(tree: &Tree) -> Result<bool, EngineError> {
    let stored = Manifest::read(tree.directory())?.map(|manifest| manifest.number);
    Ok(stored == Some(tree.list_number()))
}

impl WriteState {
    /// Records which tables are in use now. This happens at the start and at the end of each write,
    /// so that no table is missed.
    fn note(&mut self, tree: &Tree) {
        let first = self.first;
        self.listed.extend(tree.table_ids().into_iter().filter(|id| *id >= first));
    }

    /// Removes the unused tables of failed writes, if no write is in progress.
    fn remove(&mut self, tree: &Tree) -> Result<(), EngineError> {
        // The tables of a running write are not listed yet either, so they would look like leftovers.
        if self.writers > 0 || !self.failed {
            return Ok(());
        }
        let directory = tree.directory();
        if !is_list_unchanged(tree)? {
            let what = "a failed write may still exist on disk";
            return Err(EngineError::Io(std::io::Error::other(what)));
        }
        for entry in fs::read_dir(directory.join("tables"))? {
            let entry = entry?;
            let id = entry.file_name().to_str().and_then(|name| name.parse::<TableId>().ok());
            if id.is_some_and(|id| id >= self.first && !self.listed.contains(&id)) {
                fs::remove_file(entry.path())?;
            }
        }
        self.failed = false;
        Ok(())
    }
}
