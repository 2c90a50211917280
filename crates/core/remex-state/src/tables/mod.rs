//! The tables of the state.
//!
//! A table owns the encoding of its rows, what it keeps of them in memory, and the rules for changing them. Its methods
//! get the layers and other tables as arguments. [`Tables`] has only the steps that change several tables together.

pub(crate) mod audit;
pub(crate) mod backups;
pub(crate) mod change_log;
pub(crate) mod digest;
pub(crate) mod droppable;
pub(crate) mod forgotten;
pub(crate) mod history;
pub(crate) mod lease;
pub(crate) mod lease_keys;
pub(crate) mod leases;
pub(crate) mod maintenance;
pub(crate) mod meta;
pub(crate) mod requests;
pub(crate) mod rules;
pub(crate) mod sessions;
pub(crate) mod settings;
pub(crate) mod short_history;
pub(crate) mod space;
pub(crate) mod stamps;
pub(crate) mod timeline;
pub(crate) mod unwritten;
pub(crate) mod usage;

use std::sync::Arc;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::Revision;
use remex_model::quota::Quotas;

use self::audit::AuditIndex;
use self::backups::StoredBackups;
use self::droppable::Droppable;
use self::forgotten::StoredForgotten;
use self::leases::Leases;
use self::maintenance::StoredMaintenance;
use self::meta::Meta;
use self::requests::Requests;
use self::rules::StoredRules;
use self::sessions::Sessions;
use self::settings::StoredSettings;
use self::space::Space;
use self::stamps::Stamps;
use self::timeline::Timeline;
use self::usage::Usage;
use crate::error::Fatal;
use crate::layers::record::StoredRecord;
use crate::options::Options;

/// If the clock of a new leader is late by at most this many milliseconds, the store keeps its
/// previous time.
const CLOCK_DIFFERENCE_MS: u64 = 60_000;

#[derive(Debug)]
pub(crate) struct Tables {
    /// [`Meta::requests`] is outdated here: a flush copies the current values from [`Tables::requests`].
    pub(crate) meta: Meta,
    pub(crate) requests: Requests,
    pub(crate) leases: Leases,
    pub(crate) sessions: Sessions,
    pub(crate) settings: StoredSettings,
    pub(crate) rules: StoredRules,
    pub(crate) usage: Usage,
    pub(crate) audit: AuditIndex,
    pub(crate) maintenance: StoredMaintenance,
    pub(crate) backups: StoredBackups,
    pub(crate) forgotten: StoredForgotten,
    pub(crate) stamps: Stamps,
    pub(crate) space: Space,
    pub(crate) droppable: Arc<Droppable>,
}

impl Tables {
    /// Reads all tables, and tells the engine which rows its compaction may remove.
    pub(crate) fn read(engine: &impl Engine, meta: Meta, options: &Options) -> Result<Self, Fatal> {
        let Options { request_keys_max, request_bytes_max, .. } = *options;
        let (quotas, usage) = Usage::read(engine)?;
        let mut tables = Self {
            requests: Requests::read(engine, request_keys_max, request_bytes_max, meta.requests)?,
            meta,
            leases: Leases::read(engine)?,
            sessions: Sessions::read(engine)?,
            settings: StoredSettings::read(engine)?,
            rules: StoredRules::read(engine)?,
            usage,
            audit: AuditIndex::read(engine)?,
            maintenance: StoredMaintenance::read(engine)?,
            backups: StoredBackups::read(engine)?,
            forgotten: StoredForgotten::read(engine)?,
            stamps: Stamps::read(engine)?,
            space: Space::read(engine, options)?,
            droppable: Arc::default(),
        };
        tables.settings.set_quotas(quotas);
        tables.publish_sizes();
        let (filter, prefixes) = (Arc::clone(&tables.droppable), tables.settings.limits());
        filter.raise(&tables.meta, prefixes, tables.audit, &tables.forgotten.current);
        engine.set_drop_filter(Box::new(move |row, _| filter.drops(row)));
        Ok(tables)
    }

    pub(crate) fn timeline(&self) -> Timeline<'_> {
        let Self { meta, settings, forgotten, space, .. } = self;
        Timeline { meta, settings, forgotten: &forgotten.current, space }
    }

    /// Adds the change of a key at the revision of the store to the state hash and to the usage.
    pub(crate) fn count_change(
        &mut self,
        key: &Bytes,
        old: Option<&StoredRecord>,
        new: Option<&StoredRecord>,
    ) {
        match new {
            Some(record) => self.meta.digest.put(key, record),
            None => {
                self.meta.digest.delete(key, self.meta.revision, old.map_or(0, |it| it.version))
            }
        }
        self.usage.replace(key, old, new);
        self.space.replace(key, old, new);
    }

    /// Removes a lease without keys, and its session.
    pub(crate) fn end_lease(&mut self, lease: u64) {
        self.sessions.remove(lease);
        if self.leases.remove(lease).is_some() {
            self.meta.digest.lease(lease, 0);
        }
    }

    pub(crate) fn set_quotas(&mut self, quotas: Quotas) {
        self.usage.set_prefixes(&quotas);
        self.meta.digest.quotas(&self.usage.to_row(&quotas).unwrap_or_default());
        self.settings.set_quotas(quotas);
    }

    /// Sets the time of the store to the time in a batch. A small difference between the clocks of
    /// two leaders does not turn the time back. A corrected clock does.
    pub(crate) fn set_time(&mut self, batch_ms: u64) {
        let before_ms = self.meta.time_ms;
        if batch_ms < before_ms && before_ms - batch_ms <= CLOCK_DIFFERENCE_MS {
            return;
        }
        self.meta.time_ms = batch_ms;
        let retention = self.timeline().retention();
        self.meta.history.adapt_marks(before_ms, batch_ms, &retention);
        self.settings.update(|history, retention| {
            history.adapt_marks(before_ms, batch_ms, retention);
        });
    }

    /// Makes `next` the revision of the store.
    pub(crate) fn add_revision_gap(&mut self, next: Revision) {
        let (last, time_ms) = (self.meta.revision, self.meta.time_ms);
        assert!(last < next, "revisions only increase");
        self.meta.revision = next;
        self.meta.history.skip(last, next, time_ms);
        self.settings.update(|history, _| history.skip(last, next, time_ms));
    }

    /// Applies the limits of the history after a batch.
    pub(crate) fn expire_history(&mut self) {
        let (revision, time_ms) = (self.meta.revision, self.meta.time_ms);
        let retention = self.timeline().retention();
        self.meta.history.advance(revision, time_ms, &retention);
        self.settings.update(|history, retention| history.advance(revision, time_ms, retention));
        self.settings.forget_prefixes(self.meta.history.oldest());
        self.publish_sizes();
    }

    /// Shows the sizes that count for the quota to readers without a lock.
    pub(crate) fn publish_sizes(&self) {
        if let Some(live) = self.space.live_bytes() {
            self.maintenance.current.set_sizes(live, self.meta.history.sizes().0);
        }
    }
}
