//! Writes the write buffer to the engine.
//!
//! [`State::freeze`] starts a new buffer, and reads still use the frozen one.
//! [`FrozenBuffer::write`] writes the frozen buffer as one sorted run, without a lock on the state.
//! [`State::finish_flush`] removes it from memory.
//!
//! After a crash, the engine contains either the whole written buffer or no part of it. Each flush
//! also writes the index of the last applied entry, so this index always matches the other rows.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use remex_engine::{Engine, EngineError, RowSink};
use remex_model::{Index, Record};

use crate::audit::AuditIndex;
use crate::buffer::{Buffer, Chain, Version};
use crate::error::Fatal;
use crate::forgotten::Forgotten;
use crate::leases::{Clock, Lease};
use crate::meta::Meta;
use crate::prefetch::prefetch;
use crate::requests::StoredRequest;
use crate::rows;
use crate::rules::StoredRules;
use crate::sessions::SessionRow;
use crate::settings::{PrefixLimits, SettingRows, oldest_of_key};
use crate::state::{Droppable, Options, State};

/// Size of the write buffer of a small store.
const BUFFER_BYTES_MIN: usize = 8 << 20;

/// Returns the size of a full write buffer. It grows with the store, in which each flush causes more compaction.
pub(crate) fn flush_bytes(options: &Options, store_bytes: u64) -> usize {
    let share = usize::try_from(store_bytes / 6).unwrap_or(usize::MAX);
    share.max(BUFFER_BYTES_MIN).min(options.buffer_bytes_max)
}

/// A write buffer that must be written to the engine.
#[derive(Debug)]
#[must_use = "a frozen buffer must be written and passed to `finish_flush`"]
pub struct FrozenBuffer<E> {
    engine: Arc<E>,
    buffer: Arc<Buffer>,
    meta: Meta,
    tables: Box<SmallTables>,
    droppable: Arc<Droppable>,
    drops_history: bool,
    written: AtomicBool,
}

/// Changes of the tables that do not contain keys and values.
#[derive(Debug)]
struct SmallTables {
    requests: Vec<(u64, Arc<StoredRequest>)>,
    lease_clock: Clock,
    leases: Vec<(u64, Option<Lease>)>,
    sessions: Vec<((u64, Option<u64>), SessionRow)>,
    settings: SettingRows,
    rules: StoredRules,
    quotas: Option<Vec<u8>>,
    audit: AuditIndex,
    maintenance: Option<Vec<u8>>,
    backups: Option<Vec<u8>>,
    prefix_limits: PrefixLimits,
    forgotten: Arc<Forgotten>,
    has_erasure: bool,
}

/// The memory of a buffer that the engine contains now. Freeing some hundred thousand changes takes
/// milliseconds. So drop this value after the lock on the state is released: `let flushed =
/// state.write().finish_flush(frozen); drop(flushed);`
#[derive(Debug)]
pub struct FlushedBuffer {
    buffer: Arc<Buffer>,
    spare: SpareBuffer,
}

/// An empty buffer for the next call of [`State::freeze`].
pub(crate) type SpareBuffer = Arc<Mutex<Option<Buffer>>>;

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
        self.active.bytes >= self.flush_bytes
    }

    /// Returns whether the write buffer exceeds its size by half, so that its flush cannot wait any longer.
    pub fn must_flush(&self) -> bool {
        self.active.bytes >= self.flush_bytes.saturating_mul(3) / 2
    }

    /// Returns whether the changes in memory exceed one buffer by half. Large deletes then wait for a flush.
    pub fn is_crowded(&self) -> bool {
        self.buffer_bytes() >= self.options.buffer_bytes_max.saturating_mul(3) / 2
    }

    /// Returns whether a change should be flushed at once, because it may withdraw access or erases values.
    pub fn has_urgent_changes(&self) -> bool {
        self.rules.needs_flush || self.forgotten.is_unwritten
    }

    /// Returns whether a frozen buffer is not in the engine yet.
    pub fn is_flushing(&self) -> bool {
        self.lower.frozen.is_some()
    }

    /// Freezes the write buffer and starts a new one. Returns `None` during another flush, or if
    /// there are no changes.
    pub fn freeze(&mut self) -> Option<FrozenBuffer<E>> {
        assert!(self.durable <= self.meta.applied, "the engine contains only applied entries");
        let is_written = self.meta.applied == self.durable
            && !self.drops_history
            && self.durable_oldest_revision() >= self.oldest_revision();
        (self.lower.frozen.is_none() && !is_written).then(|| self.freeze_active())
    }

    /// Writes the whole state to the engine, also if no entry was applied since the last flush.
    ///
    /// # Errors
    /// See [`FrozenBuffer::write`].
    ///
    /// # Panics
    /// Panics if another flush is running.
    pub fn flush(&mut self) -> Result<(), Fatal> {
        assert!(self.lower.frozen.is_none(), "only one flush runs at a time");
        let frozen = self.freeze_active();
        frozen.write()?;
        drop(self.finish_flush(frozen));
        Ok(())
    }

    fn freeze_active(&mut self) -> FrozenBuffer<E> {
        if self.drops_history {
            // Also drop the history of the changes since the last call of `drop_history`.
            self.meta.drop_history();
        }
        let spare = self.spare.lock().unwrap_or_else(PoisonError::into_inner).take();
        self.flush_bytes = flush_bytes(&self.options, self.lower.engine.disk_bytes());
        let empty = spare.unwrap_or_default().reserved(self.flush_bytes);
        let buffer = Arc::new(std::mem::replace(&mut self.active, empty));
        assert!(
            buffer.log.last().is_none_or(|line| line.revision <= self.meta.revision),
            "no change in a frozen buffer is after the revision of the store"
        );
        self.active.deletes_before = buffer.deletes;
        self.lower.frozen = Some(Arc::clone(&buffer));
        let tables = Box::new(SmallTables {
            requests: self.requests.take_unwritten(),
            lease_clock: self.leases.clock,
            leases: self.leases.take_unwritten(),
            sessions: self.sessions.take_unwritten(),
            settings: self.settings.take_unwritten(),
            rules: self.rules.take_unwritten(),
            quotas: self.usage.to_row(&self.settings().quotas),
            audit: self.audit,
            maintenance: self.maintenance.unwritten.take(),
            backups: self.backups.unwritten.take(),
            prefix_limits: self.settings.limits(),
            forgotten: Arc::clone(&self.forgotten.current),
            has_erasure: std::mem::take(&mut self.forgotten.is_unwritten),
        });
        let mut meta = self.meta.clone();
        meta.requests = (self.requests.first, self.requests.next());
        let (engine, droppable) = (Arc::clone(&self.lower.engine), Arc::clone(&self.droppable));
        let drops_history = std::mem::take(&mut self.drops_history);
        let written = AtomicBool::new(false);
        FrozenBuffer { engine, buffer, meta, tables, droppable, drops_history, written }
    }

    /// Removes a written buffer from memory, and increases [`State::durable`].
    ///
    /// # Panics
    /// Panics if the write buffer `frozen` has not been written to the storage engine yet.
    /// Also panics if `frozen` is not the buffer that this `State` is currently flushing.
    pub fn finish_flush(&mut self, frozen: FrozenBuffer<E>) -> FlushedBuffer {
        assert!(frozen.written.load(Ordering::Acquire), "the buffer must be written first");
        let current = self.lower.frozen.take();
        assert!(
            current.is_some_and(|current| Arc::ptr_eq(&current, &frozen.buffer)),
            "the buffer must be the frozen buffer of this state"
        );
        assert!(frozen.meta.applied >= self.durable, "the durable index never decreases");
        self.durable = frozen.meta.applied;
        FlushedBuffer { buffer: frozen.buffer, spare: Arc::clone(&self.spare) }
    }
}

impl<E: Engine> FrozenBuffer<E> {
    /// Returns the last entry whose changes are in the buffer.
    pub fn applied(&self) -> Index {
        self.meta.applied
    }

    /// Removes the history from the buffer, because the disk has no space for it. The state must
    /// have dropped its history too ([`State::drop_history`]).
    pub fn drop_history(&mut self) {
        self.meta.drop_history();
    }

    /// Writes the buffer to the engine. Returns after the data is durable.
    ///
    /// # Errors
    /// Returns an error if the engine cannot be written. If the disk is full ([`Fatal::is_full`]),
    /// the buffer is unchanged and can be written again later. After any other error the node must
    /// stop, because the contents of the disk are unknown.
    pub fn write(&self) -> Result<(), Fatal> {
        self.engine.ingest(&mut |sink| self.fill(sink))?;
        let SmallTables { prefix_limits, audit, forgotten, .. } = &*self.tables;
        self.droppable.raise(&self.meta, prefix_limits.clone(), *audit, forgotten);
        if self.drops_history {
            // The store has dropped its history to free disk space, so the engine can remove all
            // history rows.
            self.engine.drop_range(&[rows::HISTORY], &[rows::REQUESTS])?;
        }
        self.written.store(true, Ordering::Release);
        Ok(())
    }

    /// Writes the rows of all tables, ordered by key.
    fn fill(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        let (mut key, mut value) = (Vec::new(), Vec::new());
        // History that has expired while it was in the buffer is not written.
        let oldest = self.meta.history.oldest();
        self.meta.encode(&mut value);
        sink.put(&[rows::META], &value)?;
        if self.tables.has_erasure {
            self.tables.forgotten.encode(&mut value);
            sink.put(&rows::FORGOTTEN, &value)?;
        }
        let chains: Vec<_> = self.buffer.chains(..).collect();
        for (name, chain) in prefetched(&chains, |chain| chain.latest.record()) {
            rows::current_key(name, &mut key);
            match &chain.latest {
                Version::Put(record) => {
                    rows::encode_record(record, &mut value);
                    sink.put(&key, &value)?;
                }
                Version::Deleted(_) if chain.base.is_some() => sink.delete(&key)?,
                // The key was created and deleted within this buffer, so the engine does not
                // contain it.
                Version::Deleted(_) => {}
            }
        }
        for stamp in self.buffer.stamps.iter().filter(|stamp| stamp.last >= oldest) {
            stamp.fill(&mut value, sink)?;
        }
        for (name, chain) in prefetched(&chains, |chain| chain.base.as_ref()) {
            let limited = oldest_of_key(&self.tables.prefix_limits, name).unwrap_or_default();
            let oldest = oldest.max(limited).max(self.tables.forgotten.until(name));
            for (record, superseded) in chain.superseded().filter(|(_, by)| *by > oldest) {
                rows::history_key(name, superseded, &mut key);
                rows::encode_record(record, &mut value);
                sink.put(&key, &value)?;
            }
        }
        let kept = self.buffer.log.partition_point(|line| line.revision <= oldest);
        for lines in self.buffer.log[kept..].chunk_by(|a, b| a.revision == b.revision) {
            let revision = lines[0].revision.get();
            rows::encode_changes(lines.iter().map(|line| (&line.key, line.kind)), &mut value);
            sink.put(&rows::numbered_key(rows::CHANGES, revision), &value)?;
        }
        for (number, entry) in &self.tables.requests {
            entry.encode(&mut value);
            sink.put(&rows::numbered_key(rows::REQUESTS, *number), &value)?;
        }
        self.fill_leases(sink)
    }

    fn fill_leases(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        let mut value = Vec::new();
        if self.tables.lease_clock != Clock::default() {
            rows::encode_lease_clock(&self.tables.lease_clock, &mut value);
            sink.put(&[rows::LEASES], &value)?;
        }
        for (id, lease) in &self.tables.leases {
            let key = rows::numbered_key(rows::LEASES, *id);
            match lease {
                Some(lease) => {
                    rows::encode_lease(lease, &mut value);
                    sink.put(&key, &value)?;
                }
                None => sink.delete(&key)?,
            }
        }
        for ((lease, key), is_attached) in &self.buffer.leased {
            let key = rows::leased_key(*lease, key);
            if *is_attached { sink.put(&key, &[])? } else { sink.delete(&key)? }
        }
        for ((lease, request), row) in &self.tables.sessions {
            let key = rows::session_key(*lease, *request);
            match row {
                SessionRow::First(first) => rows::encode_first_request(*first, &mut value),
                SessionRow::Outcome(stored) => stored.encode(&mut value),
                SessionRow::Removed => {
                    sink.delete(&key)?;
                    continue;
                }
            }
            sink.put(&key, &value)?;
        }
        self.fill_settings(sink)?;
        self.tables.rules.fill(sink)?;
        if let Some(row) = &self.tables.quotas {
            sink.put(&[rows::QUOTAS], row)?;
        }
        self.tables.audit.fill(&self.buffer, sink)?;
        self.tables.maintenance.iter().try_for_each(|row| sink.put(&[rows::MAINTENANCE], row))?;
        self.tables.backups.iter().try_for_each(|row| sink.put(&[rows::BACKUPS], row))
    }

    fn fill_settings(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        let mut value = Vec::new();
        let settings: BTreeMap<_, _> = self
            .tables
            .settings
            .values
            .iter()
            .map(|((prefix, setting), value)| (rows::setting_key(*setting, prefix), value))
            .collect();
        for (key, setting) in settings {
            match setting {
                Some(setting) => {
                    rows::value_encoder(&mut value).u64(*setting);
                    sink.put(&key, &value)?;
                }
                None => sink.delete(&key)?,
            }
        }
        for (prefix, history) in &self.tables.settings.prefixes {
            let key = [&[rows::PREFIXES], &prefix[..]].concat();
            match history {
                Some(history) => {
                    history.encode(&mut rows::value_encoder(&mut value));
                    sink.put(&key, &value)?;
                }
                None => sink.delete(&key)?,
            }
        }
        Ok(())
    }
}

/// Iterates over `chains`, and loads the next keys and records into the processor cache in advance.
///
/// The order of the keys is unrelated to their addresses. In these short loops, the processor waits for many cache misses
/// at the same time.
fn prefetched<'a>(
    chains: &[(&'a Bytes, &'a Chain)],
    record_of: impl Fn(&Chain) -> Option<&Record>,
) -> impl Iterator<Item = (&'a Bytes, &'a Chain)> {
    const CHAINS: usize = 32;
    chains.chunks(CHAINS).flat_map(move |chunk| {
        for (key, chain) in chunk {
            black_box((key.first().copied(), chain.base.is_some(), chain.latest.revision()));
        }
        for record in chunk.iter().filter_map(|(_, chain)| record_of(chain)) {
            prefetch(&record.value.bytes);
        }
        chunk.iter().copied()
    })
}
