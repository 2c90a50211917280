//! The scans that complete the index of counts. Counts are exact without them, but read more keys.

use std::ops::Deref;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{Key, KeyRange, Order, Revision};

use crate::error::Fatal;
use crate::layers::bounds::Bounds;
use crate::layers::merge::Merge;
use crate::state::State;
use crate::tables::count_index::{CountIndexLoad, Sampler, Target, Task};

/// Number of keys that one step searches for boundaries.
const SEARCHED_KEYS_MAX: usize = 1024;

/// Reads the keys of a few buckets for the index of counts. Returns false if the index was complete. `state` is the
/// argument of [`list`](super::list()).
///
/// # Errors
/// Returns an error if the engine fails. The call can be repeated.
pub fn extend_count_index<E: Engine, S: Deref<Target = State<E>>>(
    state: impl Fn() -> S,
) -> Result<bool, Fatal> {
    let access = state();
    let Some(task) = access.tables.lock_count_index().next_task() else { return Ok(false) };
    let keys = begin_scan(&access, &task);
    drop(access);
    match task {
        Task::Search { sampler, .. } => {
            let (selected, next) = search(keys, sampler)?;
            state().tables.lock_count_index().finish_search(&selected, next);
        }
        Task::Measure { targets, .. } => {
            let counts = count_below(keys, &targets)?;
            let access = state();
            for (target, count) in targets.iter().zip(counts) {
                access.tables.lock_count_index().finish_measurement(target, count);
            }
        }
    }
    Ok(true)
}

impl<E: Engine> State<E> {
    /// Returns how much writes and counts use the index of counts.
    pub fn count_index_load(&self) -> CountIndexLoad {
        self.tables.lock_count_index().load
    }

    /// Frees memory of the index of counts. Afterwards, a count before the revision `aged` may scan its range.
    pub fn trim_count_index(&self, aged: Revision) {
        self.tables.lock_count_index().trim(aged, self.oldest_revision());
    }
}

/// Returns the current keys for a task. A single [`Merge`] sees no later write, and needs no history.
fn begin_scan(state: &State<impl Engine>, task: &Task) -> Merge {
    let (range, buffered_max) = match task {
        Task::Search { start, .. } => {
            (KeyRange { start: start.clone(), end: None }, SEARCHED_KEYS_MAX)
        }
        Task::Measure { start, targets } => {
            let end = targets.last().map(|target| target.key.clone());
            // The merge must not end early. Its range has only a few buckets.
            (KeyRange { start: start.clone(), end }, usize::MAX)
        }
    };
    Merge::new(&state.layers, Bounds::of(&range), Order::Ascending, None, buffered_max)
}

/// Returns the boundaries among the first keys, and the key at which the search must continue.
fn search(mut keys: Merge, sampler: Sampler) -> Result<(Vec<Bytes>, Option<Bytes>), Fatal> {
    let mut selected = Vec::new();
    for (position, found) in keys.by_ref().enumerate() {
        let (key, record) = found?;
        if position == SEARCHED_KEYS_MAX {
            // The key can share its memory with a log entry.
            return Ok((selected, Some(Bytes::copy_from_slice(&key))));
        }
        if record.is_some() && sampler.selects(&key) {
            selected.push(key);
        }
    }
    let next = keys.covered.and_then(|last| KeyRange::single(&Key::new(last)).end);
    Ok((selected, next))
}

/// Returns the number of existing keys below each target.
fn count_below(keys: Merge, targets: &[Target]) -> Result<Vec<i64>, Fatal> {
    let mut counts = Vec::with_capacity(targets.len());
    let mut count = 0;
    for found in keys {
        let (key, record) = found?;
        while targets.get(counts.len()).is_some_and(|target| target.key <= key) {
            counts.push(count);
        }
        count += i64::from(record.is_some());
    }
    counts.resize(targets.len(), count);
    Ok(counts)
}
