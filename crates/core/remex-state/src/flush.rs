//! Writes the write buffer to the engine.
//!
//! [`State::freeze`] starts a new buffer, and reads still use the frozen one.
//! [`FrozenBuffer::write`] writes the frozen buffer as one sorted run, without a lock on the state.
//! [`State::finish_flush`] removes it from memory.
//!
//! After a crash, the engine contains either the whole written buffer or no part of it. Each flush
//! also writes the index of the last applied entry, so this index always matches the other rows.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError};

use remex_engine::Engine;
use remex_model::{Index, Revision};

use crate::error::Fatal;
use crate::layers::buffer::Buffer;
use crate::layers::{SpareBuffer, rows};
use crate::state::State;
use crate::tables::unwritten::Unwritten;

/// The buffer is flushed early after this number of deletes.
const DELETES_BEFORE_FLUSH: usize = 2048;

/// A write buffer that must be written to the engine.
#[derive(Debug)]
#[must_use = "a frozen buffer must be written and passed to `finish_flush`"]
pub struct FrozenBuffer<E> {
    engine: Arc<E>,
    buffer: Arc<Buffer>,
    tables: Box<Unwritten>,
    drops_history: bool,
    is_ingested: AtomicBool,
    written: AtomicBool,
}

/// The memory of a buffer that the engine contains now. Freeing some hundred thousand changes takes
/// milliseconds. So drop this value after the lock on the state is released: `let flushed =
/// state.write().finish_flush(frozen); drop(flushed);`
#[derive(Debug)]
pub struct FlushedBuffer {
    buffer: Arc<Buffer>,
    spare: SpareBuffer,
}

impl Drop for FlushedBuffer {
    /// Frees the changes, and keeps the empty buffer for reuse.
    fn drop(&mut self) {
        if let Some(buffer) = Arc::get_mut(&mut self.buffer) {
            let empty = std::mem::take(buffer).recycle();
            *self.spare.lock().unwrap_or_else(PoisonError::into_inner) = Some(empty);
        }
    }
}

impl<E: Engine> State<E> {
    /// Returns whether the write buffer is full. During a flush, a second buffer is in memory. Then
    /// the caller should finish the flush before it applies more entries.
    pub fn should_flush(&self) -> bool {
        self.layers.active.bytes >= self.layers.flush_bytes
    }

    /// Returns whether the write buffer exceeds its size by half, so that its flush cannot wait any longer.
    pub fn must_flush(&self) -> bool {
        self.layers.active.bytes >= self.layers.flush_bytes.saturating_mul(3) / 2
    }

    /// Returns whether the changes in memory exceed one buffer by half. Large deletes then wait for a flush.
    pub fn is_crowded(&self) -> bool {
        self.buffer_bytes() >= self.layers.buffer_bytes_max.saturating_mul(3) / 2
    }

    /// Returns whether a change should be flushed at once, because it may withdraw access or erases values.
    pub fn has_urgent_changes(&self) -> bool {
        self.tables.rules.needs_flush || self.tables.forgotten.is_unwritten
    }

    /// Returns whether the write buffer contains many deletes, or the last ones of many. The searches
    /// after each entry can miss gaps, for example if keys are deleted in random order. A flush finds
    /// them all.
    pub fn has_many_unflushed_deletes(&self) -> bool {
        let Buffer { deletes, deletes_before, .. } = self.layers.active;
        deletes > 0 && deletes + deletes_before >= DELETES_BEFORE_FLUSH
    }

    /// Returns the memory use of changes that are not in the engine yet, in bytes.
    pub fn buffer_bytes(&self) -> usize {
        self.layers.buffers().map(|buffer| buffer.bytes).sum()
    }

    /// Returns the size of the keys and values of all puts since the start.
    pub fn written_bytes(&self) -> u64 {
        self.layers.written_bytes
    }

    /// Returns whether a frozen buffer is not in the engine yet.
    pub fn is_flushing(&self) -> bool {
        self.layers.lower.frozen.is_some()
    }

    /// Returns whether the engine includes the entry `applied`, and needs no history before the revision `oldest`.
    pub fn is_durable(&self, applied: Index, oldest: Revision) -> bool {
        self.durable >= applied && self.durable_oldest_revision() >= oldest
    }

    /// Freezes the write buffer and starts a new one. Returns `None` during another flush, or if
    /// there are no changes.
    pub fn freeze(&mut self) -> Option<FrozenBuffer<E>> {
        assert!(
            self.durable <= self.tables.meta.applied,
            "the engine contains only applied entries"
        );
        let is_written = self.is_durable(self.applied(), self.oldest_revision())
            && self.tables.droppable.floor() >= self.tables.meta.history.floor()
            && !self.drops_history;
        (self.layers.lower.frozen.is_none() && !is_written).then(|| self.freeze_active())
    }

    /// Writes the whole state to the engine, also if no entry was applied since the last flush.
    ///
    /// # Errors
    /// See [`FrozenBuffer::write`].
    ///
    /// # Panics
    /// Panics if another flush is running.
    pub fn flush(&mut self) -> Result<(), Fatal> {
        assert!(self.layers.lower.frozen.is_none(), "only one flush runs at a time");
        let frozen = self.freeze_active();
        frozen.write()?;
        drop(self.finish_flush(frozen));
        Ok(())
    }

    fn freeze_active(&mut self) -> FrozenBuffer<E> {
        if self.drops_history {
            // Also drop the history of the changes since the last call of `drop_history`.
            self.tables.meta.drop_history();
        }
        let buffer = self.layers.freeze();
        assert!(
            buffer.log.last().is_none_or(|line| line.revision <= self.tables.meta.revision),
            "no change in a frozen buffer is after the revision of the store"
        );
        FrozenBuffer {
            engine: Arc::clone(&self.layers.lower.engine),
            buffer,
            tables: Box::new(Unwritten::take(&mut self.tables)),
            drops_history: std::mem::take(&mut self.drops_history),
            is_ingested: AtomicBool::new(false),
            written: AtomicBool::new(false),
        }
    }

    /// Removes a written buffer from memory, and increases [`State::durable`].
    ///
    /// # Panics
    /// Panics if the write buffer `frozen` has not been written to the storage engine yet.
    /// Also panics if `frozen` is not the buffer that this `State` is currently flushing.
    pub fn finish_flush(&mut self, frozen: FrozenBuffer<E>) -> FlushedBuffer {
        assert!(frozen.written.load(Ordering::Acquire), "the buffer must be written first");
        let current = self.layers.lower.frozen.take();
        assert!(
            current.is_some_and(|current| Arc::ptr_eq(&current, &frozen.buffer)),
            "the buffer must be the frozen buffer of this state"
        );
        assert!(frozen.applied() >= self.durable, "the durable index never decreases");
        self.durable = frozen.applied();
        FlushedBuffer { buffer: frozen.buffer, spare: Arc::clone(&self.layers.spare) }
    }
}

impl<E: Engine> FrozenBuffer<E> {
    /// Returns the last entry whose changes are in the buffer.
    pub fn applied(&self) -> Index {
        self.tables.meta.applied
    }

    /// Removes the history from the buffer, because the disk has no space for it. The state must
    /// have dropped its history too ([`State::drop_history`]).
    pub fn drop_history(&mut self) {
        self.tables.meta.drop_history();
    }

    /// Writes the buffer to the engine. Returns after the data is durable.
    ///
    /// # Errors
    /// Returns an error if the engine cannot be written. If the disk is full ([`Fatal::is_full`]),
    /// the buffer is unchanged and can be written again later. After any other error the node must
    /// stop, because the contents of the disk are unknown.
    pub fn write(&self) -> Result<(), Fatal> {
        // A second run could not share the replaced values, because they are no longer the current ones.
        if !self.is_ingested.load(Ordering::Acquire) {
            self.engine.ingest(&mut |sink| self.tables.fill(&self.buffer, sink))?;
            self.is_ingested.store(true, Ordering::Release);
        }
        self.tables.release_rows();
        if self.drops_history {
            // The store has dropped its history to free disk space, so the engine can remove all
            // history rows.
            self.engine.drop_range(rows::HISTORY_ROWS.start, rows::HISTORY_ROWS.end)?;
        }
        self.written.store(true, Ordering::Release);
        Ok(())
    }
}
