//! Decides when a quiet node frees the space of deleted, expired and erased values.
//!
//! Regular compaction is driven by writes, so it stops when they do. The cleaner watches the [`Turnover`] of the state
//! instead, which costs no I/O. When that is large compared with the current writes, it flushes the state and runs a
//! [`Cleanup`] of the engine. After `remex forget`, it rewrites the whole engine, because even a few bytes must go.

#[cfg(test)]
mod tests;

use std::sync::{Arc, RwLock};
use std::time::{Duration, Instant};

use remex_engine::{Cleanup, Engine, EngineError, LsmEngine, Pace};
use remex_model::{Index, Revision};
use remex_state::{State, Turnover};

use crate::unpoisoned::read;

/// The cleaner compares the turnover with the writes at this interval.
const INTERVAL: Duration = Duration::from_secs(10);

/// The turnover must equal the writes of this many intervals, which is an hour. So steady writes rarely cause a cleanup.
const WRITTEN_INTERVALS: u64 = 360;

/// An unknown turnover counts as the whole engine, but at least as this, so that light writes never postpone its cleanup.
const UNKNOWN_BYTES_MIN: u64 = 256 << 20;

/// However often clients erase keys, the node rewrites no more than this on average.
const REWRITTEN_BYTES_PER_SECOND: u64 = 1 << 20;

/// A member assumes that the others rewrite at least this fast, which is 4 MiB per second.
const STAGGER_BYTES_PER_MS: u64 = 4 << 10;

/// What the caller must do after a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Pause,
    Flush,
    Continue,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Watching,
    /// The engine may remove rows only when it contains the state that no longer needs them.
    Flushing {
        applied: Index,
        oldest: Revision,
        erasure: Index,
    },
    Cleaning(Cleanup),
}

#[derive(Debug)]
pub(crate) struct Cleaner {
    engine: Arc<LsmEngine>,
    state: Arc<RwLock<State<LsmEngine>>>,
    phase: Phase,
    /// The start of the interval, and [`State::written_bytes`] at that time.
    checked_at: Instant,
    written_bytes: u64,
    /// The turnover at the start of the last cleanup. `None` if that was interrupted, or ran before the node started.
    cleaned: Option<Turnover>,
    /// The engine has no values that this entry or an earlier one has erased.
    erased: Index,
    next_rewrite_at: Instant,
    /// The number of members that rewrite before this one.
    position: usize,
    /// How long a rewrite has been due. Heavy writes do not count, or all members would start when they end.
    waited: Duration,
    /// The last erasure for which the operator was warned about the disk.
    warned_about: Index,
}

impl Cleaner {
    pub(crate) fn new(
        engine: &Arc<LsmEngine>,
        state: &Arc<RwLock<State<LsmEngine>>>,
        now: Instant,
    ) -> Self {
        Self {
            engine: Arc::clone(engine),
            state: Arc::clone(state),
            phase: Phase::Watching,
            checked_at: now,
            written_bytes: read(state).written_bytes(),
            cleaned: None,
            erased: Index(engine.last_erasure().unwrap_or(0)),
            next_rewrite_at: now,
            position: 0,
            waited: Duration::ZERO,
            warned_about: Index(0),
        }
    }

    pub(crate) fn set_position(&mut self, position: usize) {
        self.position = position;
    }

    /// Does the next piece of work, if any is due. `available_bytes` is the disk space that copies may take.
    pub(crate) fn step(
        &mut self,
        now: Instant,
        pace: Pace,
        available_bytes: u64,
    ) -> Result<Next, EngineError> {
        // An error ends the cleanup. On a full disk, the compactor has its own way to free space.
        let phase = std::mem::replace(&mut self.phase, Phase::Watching);
        if pace == Pace::Busy {
            if !matches!(phase, Phase::Watching) {
                self.cleaned = None;
            }
            self.start_interval(now);
            return Ok(Next::Pause);
        }
        match phase {
            Phase::Watching => return Ok(self.watch(now, available_bytes)),
            Phase::Flushing { applied, oldest, .. }
                if !read(&self.state).is_durable(applied, oldest) =>
            {
                self.phase = phase;
                return Ok(Next::Pause);
            }
            Phase::Flushing { erasure, .. }
                if self.should_rewrite(erasure, now, available_bytes) =>
            {
                self.rewrite(erasure, now)?;
            }
            Phase::Flushing { .. } => self.phase = Phase::Cleaning(Cleanup::default()),
            Phase::Cleaning(cleanup) => {
                if let Some(rest) = self.engine.clean_up(cleanup, available_bytes)? {
                    self.phase = Phase::Cleaning(rest);
                }
            }
        }
        Ok(Next::Continue)
    }

    /// Returns the bytes that clients have written in the previous interval.
    fn start_interval(&mut self, now: Instant) -> u64 {
        let before = self.written_bytes;
        self.written_bytes = read(&self.state).written_bytes();
        self.checked_at = now;
        self.written_bytes.saturating_sub(before)
    }

    fn watch(&mut self, now: Instant, available_bytes: u64) -> Next {
        if now - self.checked_at < INTERVAL {
            return Next::Pause;
        }
        let written_bytes = self.start_interval(now);
        let state = read(&self.state);
        let turnover = state.turnover();
        let erasure = state.last_erasure();
        let flushing =
            Phase::Flushing { applied: state.applied(), oldest: state.oldest_revision(), erasure };
        drop(state);
        if self.is_rewrite_due(erasure, now, available_bytes) {
            self.waited += INTERVAL;
        }
        self.warn_if_rewrite_lacks_space(erasure, available_bytes);
        if !self.should_clean(&turnover, written_bytes)
            && !self.should_rewrite(erasure, now, available_bytes)
        {
            return Next::Pause;
        }
        self.cleaned = Some(turnover);
        self.phase = flushing;
        Next::Flush
    }

    fn should_clean(&self, turnover: &Turnover, written_bytes: u64) -> bool {
        let disk_bytes = self.engine.disk_bytes();
        let known_bytes = self.cleaned.as_ref().and_then(|cleaned| turnover.bytes_since(cleaned));
        let unneeded_bytes = known_bytes.unwrap_or(disk_bytes.max(UNKNOWN_BYTES_MIN));
        let is_enough = unneeded_bytes.min(disk_bytes) >= self.engine.cleanup_bytes_min();
        is_enough && unneeded_bytes / WRITTEN_INTERVALS >= written_bytes
    }

    fn should_rewrite(&self, erasure: Index, now: Instant, available_bytes: u64) -> bool {
        // A rewrite cannot be interrupted and can delay writes, so the members take turns.
        let turn_ms = self.engine.disk_bytes() / STAGGER_BYTES_PER_MS;
        let delay = Duration::from_millis(turn_ms.saturating_mul(self.position as u64));
        self.waited > delay && self.is_rewrite_due(erasure, now, available_bytes)
    }

    fn is_rewrite_due(&self, erasure: Index, now: Instant, available_bytes: u64) -> bool {
        // The copy must not fill the disk, because puts would be refused meanwhile.
        erasure > self.erased
            && now >= self.next_rewrite_at
            && self.engine.disk_bytes() <= available_bytes
    }

    /// `remex forget` has reported success, so only the log can tell that the bytes are still there.
    fn warn_if_rewrite_lacks_space(&mut self, erasure: Index, available_bytes: u64) {
        let engine_bytes = self.engine.disk_bytes();
        if erasure <= self.erased.max(self.warned_about) || engine_bytes <= available_bytes {
            return;
        }
        self.warned_about = erasure;
        tracing::warn!(
            engine_bytes,
            "erased values stay in the storage engine until twice its size is free on the disk"
        );
    }

    fn rewrite(&mut self, erasure: Index, now: Instant) -> Result<(), EngineError> {
        let result = self.engine.erase(erasure.get());
        self.next_rewrite_at =
            now + Duration::from_secs(self.engine.disk_bytes() / REWRITTEN_BYTES_PER_SECOND);
        self.waited = Duration::ZERO;
        result?;
        self.erased = erasure;
        tracing::info!(index = erasure.get(), "removed erased values from the storage engine");
        Ok(())
    }
}
