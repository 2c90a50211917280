//! Frees the space of values in the tables whose successors are in value files, for example after an upgrade.
//!
//! Compaction merges a level down only when it is full. References are so small that this may never happen again, and
//! the values that they replace would stay in the lowest level. So all levels are merged down once the new value files
//! have the size of the tables. The interval doubles each time, which limits the cost if there is nothing to free.
//! Flushes may have to wait for a step, so it runs only while the writes are calm.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use super::LsmEngine;
use super::reclaim::ABOVE;
use crate::EngineError;

#[derive(Default)]
pub(super) struct Descents {
    finished: AtomicU32,
    /// The size of the values that have changed since the last one.
    changed_bytes: AtomicU64,
    /// Until a descent ends, it stays due even if the tables grow.
    is_running: AtomicBool,
}

impl Descents {
    pub(super) fn count_run(&self, changed_bytes: u64) {
        self.changed_bytes.fetch_add(changed_bytes, Ordering::Relaxed);
    }
}

impl LsmEngine {
    /// Merges some tables into the lowest level if that is due. Returns whether the store has changed.
    pub(super) fn descend(&self) -> Result<bool, EngineError> {
        let Descents { finished, changed_bytes, is_running } = &self.descents;
        let factor = 2_u64.saturating_pow(finished.load(Ordering::Relaxed));
        let due_bytes = self.views.current().table_bytes().saturating_mul(factor);
        let is_due =
            is_running.load(Ordering::Relaxed) || changed_bytes.load(Ordering::Relaxed) > due_bytes;
        if !is_due || !self.is_filled(ABOVE) {
            return Ok(false);
        }
        is_running.store(true, Ordering::Relaxed);
        let merged = match self.needs_long_split() {
            true => Ok(false),
            false => self.reclaim_step().and_then(|merged| self.pack_levels().map(|()| merged)),
        };
        if !matches!(merged, Ok(true)) || !self.is_filled(ABOVE) {
            finished.fetch_add(1, Ordering::Relaxed);
            changed_bytes.store(0, Ordering::Relaxed);
            is_running.store(false, Ordering::Relaxed);
        }
        merged
    }
}
