//! The tables of the state.
//!
//! A table owns the encoding of its rows, what it keeps of them in memory, and the rules for changing them. Its methods
//! get the layers and other tables as arguments. [`Tables`] has only the steps that change several tables together.

pub(crate) mod audit;
pub(crate) mod backups;
pub(crate) mod change_log;
pub(crate) mod count_index;
pub(crate) mod deletes;
pub(crate) mod digest;
pub(crate) mod droppable;
pub(crate) mod expendable;
pub(crate) mod forgotten;
pub(crate) mod history;
pub(crate) mod lease;
pub(crate) mod lease_keys;
pub(crate) mod leases;
pub(crate) mod maintenance;
pub(crate) mod meta;
pub(crate) mod mirror;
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

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::quota::Quotas;
use remex_model::{ClusterVersion, Limits, Revision};

use self::audit::AuditIndex;
use self::backups::StoredBackups;
use self::count_index::CountIndex;
use self::deletes::Deletes;
use self::droppable::Droppable;
use self::forgotten::StoredForgotten;
use self::leases::Leases;
use self::maintenance::StoredMaintenance;
use self::meta::Meta;
use self::mirror::StoredMirror;
use self::requests::Requests;
use self::rules::StoredRules;
use self::sessions::Sessions;
use self::settings::StoredSettings;
use self::space::Space;
use self::stamps::{STAMP_ROW_BYTES, Stamps};
use self::timeline::Timeline;
use self::usage::Usage;
use crate::error::Fatal;
use crate::layers::buffer::{Buffer, ChangeKind, ChangeLine};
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
    pub(crate) mirror: StoredMirror,
    pub(crate) backups: StoredBackups,
    pub(crate) deletes: Deletes,
    pub(crate) forgotten: StoredForgotten,
    pub(crate) stamps: Stamps,
    pub(crate) space: Space,
    pub(crate) droppable: Arc<Droppable>,
    /// Readers of the state complete the index.
    count_index: Mutex<CountIndex>,
}

impl Tables {
    /// Reads all tables, and tells the engine which rows its compaction may remove.
    pub(crate) fn read(engine: &impl Engine, meta: Meta, options: &Options) -> Result<Self, Fatal> {
        let Options { request_keys_max, request_bytes_max, .. } = *options;
        let (quotas, usage) = Usage::read(engine)?;
        let settings = StoredSettings::read(engine, options.space.expendable, meta.revision)?;
        let maintenance = StoredMaintenance::read(engine)?;
        let mirror = StoredMirror::read(engine, maintenance.current.clone(), &meta)?;
        let mut tables = Self {
            requests: Requests::read(engine, request_keys_max, request_bytes_max, meta.requests)?,
            count_index: Mutex::new(CountIndex::new(meta.revision, options)),
            meta,
            leases: Leases::read(engine)?,
            sessions: Sessions::read(engine)?,
            settings,
            rules: StoredRules::read(engine)?,
            usage,
            audit: AuditIndex::read(engine)?,
            mirror,
            maintenance,
            backups: StoredBackups::read(engine)?,
            deletes: Deletes::read(engine)?,
            forgotten: StoredForgotten::read(engine)?,
            stamps: Stamps::read(engine)?,
            space: Space::read(engine, options)?,
            droppable: Arc::default(),
        };
        tables.settings.set_quotas(quotas);
        let (filter, prefixes) = (Arc::clone(&tables.droppable), tables.settings.limits());
        filter.raise(&tables.meta, prefixes, tables.audit, &tables.forgotten.current);
        engine.set_drop_filter(Box::new(move |row, value| filter.drops(row, value)));
        // This can drop history, which the filter may learn only from a flush.
        tables.update_sizes();
        Ok(tables)
    }

    pub(crate) fn timeline(&self) -> Timeline<'_> {
        let Self { meta, settings, forgotten, space, mirror, .. } = self;
        Timeline { meta, settings, forgotten: &forgotten.current, space, mirror }
    }

    pub(crate) fn lock_count_index(&self) -> MutexGuard<'_, CountIndex> {
        self.count_index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the change of a key at the revision of the store to the state hash, the usage and the index of counts.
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
        self.meta.has_huge_values |=
            new.is_some_and(|it| it.value.bytes.len() > Limits::VALUE_BYTES_CEILING);
        self.usage.replace(key, old, new);
        self.space.replace(key, old, new);
        if old.is_some() != new.is_some() {
            let index = self.count_index.get_mut().unwrap_or_else(PoisonError::into_inner);
            index.record(key, self.meta.revision, new.is_some());
        }
    }

    /// Adds the size of a change at the revision of the store to the history.
    pub(crate) fn extend_history(&mut self, key: &[u8], bytes: usize) {
        let Self { meta, settings, .. } = self;
        // Releases with a lower cluster version cannot read the history of a prefix.
        if meta.membership.version() >= ClusterVersion::LEASES
            && let Some(folders) = settings.expendable.add_root_of(key, meta.revision)
        {
            folders.into_iter().for_each(|folder| settings.add_prefix(folder, meta));
        }
        if settings.expendable.record_change(key, meta.revision).is_none() {
            meta.history.add(bytes);
        }
        settings.add(key, bytes);
    }

    /// Stores the time and the user of the revision that was just created. Its changes begin at `first_line` of the buffer.
    ///
    /// Stamps outlive the history of a shortened folder. So its heartbeats share stamps, and these count for the store.
    pub(crate) fn stamp_revision(&mut self, buffer: &mut Buffer, first_line: usize, user_id: u64) {
        let (expendable, lines) = (&self.settings.expendable, &buffer.log[first_line..]);
        let folder = |line: &ChangeLine| expendable.folder_of(&line.key);
        if expendable.is_shortened && lines.iter().all(|line| folder(line).is_some()) {
            let is_heartbeat = |line: &ChangeLine| {
                line.kind == ChangeKind::Put && folder(line).is_some_and(|it| !it.is_mixed)
            };
            if lines.iter().all(is_heartbeat) && self.stamps.share(buffer, &self.meta) {
                return;
            }
            self.meta.history.add(STAMP_ROW_BYTES);
        }
        self.stamps.add(buffer, &self.meta, user_id);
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
        self.settings.update(retention.history_bytes_max, |history, retention| {
            history.adapt_marks(before_ms, batch_ms, retention);
        });
    }

    /// Makes `next` the revision of the store.
    pub(crate) fn add_revision_gap(&mut self, next: Revision) {
        let (last, time_ms) = (self.meta.revision, self.meta.time_ms);
        assert!(last < next, "revisions only increase");
        self.meta.revision = next;
        self.meta.history.skip(last, next, time_ms);
        self.settings.update(u64::MAX, |history, _| history.skip(last, next, time_ms));
    }

    /// Applies the limits of the history after a batch.
    pub(crate) fn expire_history(&mut self) {
        let (revision, time_ms) = (self.meta.revision, self.meta.time_ms);
        let retention = self.timeline().retention();
        let lasting = self.settings.expendable.remainder_of(retention);
        self.meta.history.advance(revision, time_ms, &lasting);
        self.settings.update(retention.history_bytes_max, |history, retention| {
            history.advance(revision, time_ms, retention)
        });
        self.settings.forget_prefixes(self.meta.history.oldest());
        self.update_sizes();
    }

    /// Returns the size of the readable history.
    pub(crate) fn history_bytes(&self) -> u64 {
        self.meta.history.sizes().0 + self.settings.expendable.kept_bytes
    }

    /// Fits the expendable folders to the history of the store, and shows the sizes that count for the quota to readers
    /// without a lock.
    pub(crate) fn update_sizes(&mut self) {
        if self.settings.expendable.has_roots() {
            let bytes_max = self.timeline().retention().history_bytes_max;
            self.settings.fit_expendable(&self.meta.history, bytes_max);
        }
        if let Some(live) = self.space.live_bytes() {
            self.maintenance.current.set_sizes(live, self.history_bytes());
        }
    }
}
