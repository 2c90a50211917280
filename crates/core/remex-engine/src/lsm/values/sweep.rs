//! Frees the space of large values that no row needs.
//!
//! A sweep reads all references of one view, and plans which files to replace. Later steps carry out the plan, while
//! sorted runs continue. The plan stays correct, because a run can only share a value that is still needed.
//! Nothing of a sweep is stored, so a crash leaves no counter wrong.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use super::copy::copy;
use super::needed::Needs;
use super::plan::{Group, Thoroughness, choose};
use crate::EngineError;
use crate::lsm::LsmEngine;
use crate::lsm::merging::{BUSY_FACTOR, Pace};
use crate::lsm::view::View;

/// A sweep is due after changes of this fraction of the value files (1/20). Because it reads the tables, the changes must
/// also reach their size.
const CHANGED_PART: u64 = 20;

/// A sweep is also due after this many sorted runs, because small runs let history expire too, and add small files.
const RUNS_MAX: u64 = 64;

/// If the tables are larger than the value files, a sweep waits for up to this many times as many runs. It would read
/// much to free little, but must still run eventually.
const RARITY_MAX: u64 = 8;

/// The state of the sweeps of one engine.
#[derive(Default)]
pub(crate) struct Sweeper {
    /// It is used only under the lock `compacting`.
    plan: Mutex<VecDeque<Group>>,
    /// The space that the rest of the plan frees, and the unneeded space that it leaves.
    planned_bytes: AtomicU64,
    left_bytes: AtomicU64,
    unneeded_packed_bytes: AtomicU64,
    /// The sorted runs since the last plan.
    runs: AtomicU64,
    changed_bytes: AtomicU64,
}

impl Sweeper {
    /// The first sorted run makes a sweep due if most data is in value files, so that restarts do not postpone it.
    pub(crate) fn new() -> Self {
        Self { runs: (RUNS_MAX - 1).into(), ..Self::default() }
    }

    /// Counts a sorted run that has appended or replaced values of this size.
    pub(crate) fn count_run(&self, changed_bytes: u64) {
        self.runs.fetch_add(1, Ordering::Relaxed);
        self.changed_bytes.fetch_add(changed_bytes, Ordering::Relaxed);
    }

    pub(crate) fn planned_bytes(&self) -> u64 {
        self.planned_bytes.load(Ordering::Relaxed)
    }

    /// Returns a lower limit for the unneeded values that the last plan leaves because their packs are still needed.
    pub(crate) fn unneeded_packed_bytes(&self) -> u64 {
        self.unneeded_packed_bytes.load(Ordering::Relaxed)
    }

    /// Estimates the size of the unneeded values.
    pub(crate) fn unneeded_bytes(&self) -> u64 {
        let parts = [&self.planned_bytes, &self.left_bytes, &self.changed_bytes];
        parts.iter().map(|bytes| bytes.load(Ordering::Relaxed)).sum()
    }

    fn is_due(&self, view: &View, pace: Pace) -> bool {
        let bytes_min = view.table_bytes().max(view.value_bytes / CHANGED_PART);
        let rarity = (view.table_bytes() / view.value_bytes.max(1)).clamp(1, RARITY_MAX);
        let factor = if pace == Pace::Busy { BUSY_FACTOR } else { 1 };
        self.plan.lock().unwrap_or_else(PoisonError::into_inner).is_empty()
            && (self.changed_bytes.load(Ordering::Relaxed) > bytes_min
                || self.runs.load(Ordering::Relaxed) >= RUNS_MAX * rarity * u64::from(factor))
    }
}

/// The caller of these functions holds the lock `compacting`.
impl LsmEngine {
    /// Replaces the plan.
    pub(crate) fn plan_sweep(&self, thoroughness: Thoroughness) -> Result<(), EngineError> {
        let Sweeper { plan, planned_bytes, left_bytes, runs, changed_bytes, .. } = &self.sweeper;
        // The counters are reset before the view is taken, so that a run during the search counts for the next sweep.
        runs.store(0, Ordering::Relaxed);
        changed_bytes.store(0, Ordering::Relaxed);
        let Needs { files, unneeded_packed_bytes } = self.find_needed(&self.views.current())?;
        self.sweeper.unneeded_packed_bytes.store(unneeded_packed_bytes, Ordering::Relaxed);
        let all_bytes = unneeded_bytes(files.iter().flatten());
        let groups = choose(files, thoroughness, self.options.table_bytes);
        planned_bytes.store(unneeded_bytes(&groups), Ordering::Relaxed);
        left_bytes.store(all_bytes - unneeded_bytes(&groups), Ordering::Relaxed);
        *plan.lock().unwrap_or_else(PoisonError::into_inner) = groups;
        Ok(())
    }

    /// Starts a sweep if it is due, and then calls [`Self::continue_sweep`].
    pub(crate) fn sweep(&self, copied_bytes_max: u64, pace: Pace) -> Result<bool, EngineError> {
        if self.sweeper.is_due(&self.views.current(), pace) {
            self.plan_sweep(Thoroughness::Regular)?;
        }
        self.continue_sweep(copied_bytes_max)
    }

    /// Replaces the next group of the plan, and further ones within the limit. Returns whether there was one.
    pub(crate) fn continue_sweep(&self, copied_bytes_max: u64) -> Result<bool, EngineError> {
        let mut plan = self.sweeper.plan.lock().unwrap_or_else(PoisonError::into_inner);
        if plan.is_empty() {
            return Ok(false);
        }
        // Files without a needed value go first and alone, because their space may be needed for the copies.
        let has_empty_files = plan.front().is_some_and(|group| group.needed.is_empty());
        let (mut copied_bytes, copied_bytes_max) =
            (0, if has_empty_files { 0 } else { copied_bytes_max });
        let fitting = plan.iter().take_while(|group| {
            copied_bytes += group.needed_bytes;
            copied_bytes <= copied_bytes_max
        });
        // A group above the limit is still copied, or the plan would never end.
        let count = fitting.count().max(1);
        let replaced = self.replace_files(plan.drain(..count).collect());
        if replaced.is_err() {
            // On a full disk, the next plan may find files that need no copy.
            plan.clear();
            self.sweeper.runs.store(RUNS_MAX * RARITY_MAX, Ordering::Relaxed);
        }
        self.sweeper.planned_bytes.store(unneeded_bytes(&*plan), Ordering::Relaxed);
        replaced.map(|()| true)
    }

    fn replace_files(&self, mut groups: Vec<Group>) -> Result<(), EngineError> {
        // The copies are written before the run begins, so that flushes need not wait for them. Until then no list
        // names them, and an error deletes them.
        let mut copies = Vec::new();
        for Group { needed, .. } in &mut groups {
            // The addresses of siblings interleave, but a file needs them in ascending order.
            needed.sort_by_key(|frame| frame.span.address);
            let view = self.views.current();
            copies.extend(copy(&self.folder, &view.values, needed, self.options.table_bytes)?);
        }
        let ids = groups.iter().flat_map(|group| &group.ids).copied().collect();
        // A run with only the new list swaps the files atomically. It counts toward the limit of runs like any other.
        self.make_room_for_run()?;
        self.write_run(|run| {
            run.values.replace(&ids, copies);
            Ok(())
        })
        .map(drop)
    }
}

fn unneeded_bytes<'a>(groups: impl IntoIterator<Item = &'a Group>) -> u64 {
    groups.into_iter().map(|group| group.unneeded_bytes).sum()
}
