//! [`Unwritten`]: what the tables contribute to one flush.

use std::hint::black_box;
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{EngineError, RowSink};

use super::audit::AuditIndex;
use super::droppable::Droppable;
use super::folders::PrefixLimits;
use super::forgotten::Forgotten;
use super::lease::LeaseRows;
use super::meta::Meta;
use super::mirror::MirrorRows;
use super::requests::RequestRows;
use super::rules::StoredRules;
use super::sessions::SessionRows;
use super::settings::SettingRows;
use super::{Tables, change_log, lease_keys, stamps};
use crate::layers::buffer::{Buffer, Chain, Version};
use crate::layers::prefetch::prefetch;
use crate::layers::record::StoredRecord;
use crate::layers::record_sink::RecordSink;
use crate::layers::rows;

/// The changes of the tables that are not in the write buffer, and the limits of the history at the same entry.
#[derive(Debug)]
pub(crate) struct Unwritten {
    pub(crate) meta: Meta,
    requests: RequestRows,
    leases: LeaseRows,
    sessions: SessionRows,
    settings: SettingRows,
    rules: StoredRules,
    quotas: Option<Vec<u8>>,
    audit: AuditIndex,
    maintenance: Option<Vec<u8>>,
    backups: Option<Vec<u8>>,
    deletes: Option<Vec<u8>>,
    mirror: MirrorRows,
    prefix_limits: PrefixLimits,
    forgotten: Arc<Forgotten>,
    has_erasure: bool,
    droppable: Arc<Droppable>,
}

impl Unwritten {
    /// Takes the changes since the previous flush.
    pub(crate) fn take(tables: &mut Tables) -> Self {
        let requests = (tables.requests.first, tables.requests.next());
        Self {
            meta: Meta { requests, ..tables.meta.clone() },
            requests: tables.requests.take_unwritten(),
            leases: tables.leases.take_unwritten(),
            sessions: tables.sessions.take_unwritten(),
            settings: tables.settings.take_unwritten(&tables.meta.history),
            rules: tables.rules.take_unwritten(),
            quotas: tables.usage.to_row(&tables.settings.current.quotas),
            audit: tables.audit,
            maintenance: tables.maintenance.unwritten.take(),
            backups: tables.backups.unwritten.take(),
            deletes: tables.deletes.unwritten.take(),
            mirror: tables.mirror.take_unwritten(),
            prefix_limits: tables.prefix_limits(),
            forgotten: Arc::clone(&tables.forgotten.current),
            has_erasure: std::mem::take(&mut tables.forgotten.is_unwritten),
            droppable: Arc::clone(&tables.droppable),
        }
    }

    /// Writes the rows of all tables, ordered by key.
    pub(crate) fn fill(&self, buffer: &Buffer, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        self.meta.fill(sink)?;
        if self.has_erasure {
            self.forgotten.fill(sink)?;
        }
        self.fill_records(buffer, sink)?;
        change_log::fill(buffer, self.meta.history.floor(), sink)?;
        self.requests.fill(sink)?;
        self.leases.fill(sink)?;
        lease_keys::fill(buffer, sink)?;
        self.sessions.fill(sink)?;
        self.settings.fill(sink)?;
        self.rules.fill(sink)?;
        self.quotas.iter().try_for_each(|row| sink.put(&[rows::QUOTAS], row))?;
        self.audit.fill(buffer, sink)?;
        self.maintenance.iter().try_for_each(|row| sink.put(&[rows::MAINTENANCE], row))?;
        self.backups.iter().try_for_each(|row| sink.put(&[rows::BACKUPS], row))?;
        self.deletes.iter().try_for_each(|row| sink.put(&[rows::DELETES], row))?;
        self.mirror.fill(sink)
    }

    /// Writes the tables `current` and `history`.
    fn fill_records(&self, buffer: &Buffer, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        let (mut key, mut value) = (Vec::new(), Vec::new());
        let mut sink = RecordSink::new(sink, self.meta.membership.version());
        // History that has expired while it was in the buffer is not written.
        let oldest = self.meta.history.floor();
        let chains: Vec<_> = buffer.chains(..).collect();
        for (name, chain) in prefetched(&chains, |chain| chain.latest.record()) {
            rows::current_key(name, &mut key);
            match &chain.latest {
                Version::Put(record) => sink.put(&key, record)?,
                Version::Deleted(_) if chain.base.is_some() => sink.rows.delete(&key)?,
                // The key was created and deleted within this buffer, so the engine does not
                // contain it.
                Version::Deleted(_) => {}
            }
        }
        for stamp in buffer.stamps.iter().filter(|stamp| stamp.last >= oldest) {
            let keys = stamps::sample_keys(stamp, buffer, &self.prefix_limits);
            stamps::fill(stamp, keys, &mut value, sink.rows)?;
        }
        for (name, chain) in prefetched(&chains, |chain| chain.base.as_ref()) {
            let limited = self.prefix_limits.oldest_of(name);
            let oldest = oldest.max(limited).max(self.forgotten.until(name));
            for (record, superseded) in chain.superseded().filter(|(_, by)| *by > oldest) {
                rows::history_key(name, superseded, &mut key);
                match chain.base.as_ref().is_some_and(|base| std::ptr::eq(base, record)) {
                    true if chain.is_base_unread => sink.put_unread(&key, name, record)?,
                    true => sink.put_again(&key, name, record)?,
                    false => sink.put_replaced(&key, record)?,
                }
            }
        }
        Ok(())
    }

    /// Lets compaction remove the rows that this state no longer needs. The flush must be durable.
    pub(crate) fn release_rows(&self) {
        self.droppable.raise(&self.meta, self.prefix_limits.clone(), self.audit, &self.forgotten);
    }
}

/// Iterates over `chains`, and loads the next keys and records into the processor cache in advance.
///
/// The order of the keys is unrelated to their addresses. In these short loops, the processor waits for many cache misses
/// at the same time.
fn prefetched<'a>(
    chains: &[(&'a Bytes, &'a Chain)],
    record_of: impl Fn(&Chain) -> Option<&StoredRecord>,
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
