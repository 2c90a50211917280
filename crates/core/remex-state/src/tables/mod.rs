//! The tables of the state: everything that it keeps beside the records of the keys, such as leases, users and settings.
//!
//! A table owns the encoding of its rows, what it keeps of them in memory, and the rules for changing them. Its methods
//! get the layers (the write buffers above the engine) and other tables as arguments. [`Tables`] has only the steps that
//! change several tables together.
//!
//! Most of these steps concern the *history*, the earlier values of the keys:
//!
//! - The store has one history, and each of the [`folders`] has another. Each knows its size and its oldest readable
//!   revision. The engine removes the rows before that revision later, during its compaction.
//! - How much history remains is a decision of each node. So it is not a part of the state hash (`meta.digest`), by which
//!   the members check that they have equal data.

pub(crate) mod audit;
pub(crate) mod backups;
pub(crate) mod change_log;
pub(crate) mod count_index;
pub(crate) mod deletes;
pub(crate) mod digest;
pub(crate) mod droppable;
pub(crate) mod folders;
pub(crate) mod forgotten;
pub(crate) mod history;
pub(crate) mod lease;
pub(crate) mod lease_keys;
mod lease_pace;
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
use remex_model::{Limits, Message, Revision};

use self::audit::AuditIndex;
use self::backups::StoredBackups;
use self::count_index::CountIndex;
use self::deletes::Deletes;
use self::droppable::Droppable;
use self::folders::PrefixLimits;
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
use self::usage::{Amount, Usage};
use crate::error::Fatal;
use crate::layers::buffer::{Buffer, ChangeKind};
use crate::layers::record::StoredRecord;
use crate::options::Options;

/// If the clock of a new leader is late by at most this many milliseconds, the store keeps its
/// previous time.
const CLOCK_DIFFERENCE_MS: u64 = 60_000;

/// What the tables keep in memory, as of the last applied entry.
#[derive(Debug)]
pub(crate) struct Tables {
    /// The applied index, the revision, the membership and other global values. [`Meta::requests`] is outdated here: a
    /// flush copies the current values from [`Tables::requests`].
    pub(crate) meta: Meta,
    /// The idempotency keys of recent writes.
    pub(crate) requests: Requests,
    pub(crate) leases: Leases,
    /// The results of the latest writes in each client session. A session is also a lease, which ends it in time.
    pub(crate) sessions: Sessions,
    /// The settings of the cluster, and the histories of prefixes.
    pub(crate) settings: StoredSettings,
    /// Users, roles and tokens.
    pub(crate) rules: StoredRules,
    /// The keys and bytes that count for quotas.
    pub(crate) usage: Usage,
    pub(crate) audit: AuditIndex,
    /// The compaction mark and the alarms of etcd's API.
    pub(crate) maintenance: StoredMaintenance,
    pub(crate) mirror: StoredMirror,
    pub(crate) backups: StoredBackups,
    /// The queue of large deletes.
    pub(crate) deletes: Deletes,
    /// The keys whose earlier values were erased.
    pub(crate) forgotten: StoredForgotten,
    /// The time and the user of each revision.
    pub(crate) stamps: Stamps,
    /// How much history fits on the disk of this node.
    pub(crate) space: Space,
    /// Tells the compaction of the engine, which runs on other threads, which rows it may remove.
    pub(crate) droppable: Arc<Droppable>,
    /// Counts the keys of a range. It has a lock of its own, because readers of the state complete it.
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

        let filter = Arc::clone(&tables.droppable);
        let prefixes = tables.prefix_limits();
        filter.raise(&tables.meta, prefixes, tables.audit, &tables.forgotten.current);
        engine.set_drop_filter(Box::new(move |row, value| filter.drops(row, value)));
        let age_ms = tables.timeline().retention().history_age_ms;
        tables.settings.folders.resume(&mut tables.meta, age_ms);
        tables.update_sizes();
        Ok(tables)
    }

    /// Returns a view that tells which revisions are readable.
    pub(crate) fn timeline(&self) -> Timeline<'_> {
        let Self { meta, settings, forgotten, space, mirror, .. } = self;
        Timeline { meta, settings, forgotten: &forgotten.current, space, mirror }
    }

    pub(crate) fn prefix_limits(&self) -> PrefixLimits {
        self.settings.folders.limits(&self.meta.history)
    }

    pub(crate) fn lock_count_index(&self) -> MutexGuard<'_, CountIndex> {
        self.count_index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the change of a key at the revision of the store to the state hash, the usage and the index of counts. `old` is
    /// `None` if the key is created, and `new` if it is deleted.
    /// `unread_bytes` is the length of a value that `old` lacks.
    pub(crate) fn count_change(
        &mut self,
        key: &Bytes,
        old: Option<&StoredRecord>,
        unread_bytes: usize,
        new: Option<&StoredRecord>,
    ) {
        match new {
            Some(record) => self.meta.digest.put(key, record),
            None => {
                let deleted_version = old.map_or(0, |record| record.version);
                self.meta.digest.delete(key, self.meta.revision, deleted_version);
            }
        }
        if new.is_some_and(|record| record.value.bytes.len() > Limits::VALUE_BYTES_CEILING) {
            // The limits cannot show that the store has had such a value, because they can fall, and differ between nodes.
            self.meta.has_huge_values = true;
        }
        let mut freed = Amount::of(key, old);
        freed.bytes += unread_bytes as u64;
        self.usage.replace(key, old.map(|old| old.owner), freed, new);
        self.space.replace(key, freed, new);
        // Most writes replace a value, which changes no count.
        if old.is_some() != new.is_some() {
            let index = self.count_index.get_mut().unwrap_or_else(PoisonError::into_inner);
            index.record(key, self.meta.revision, new.is_some());
        }
    }

    /// Adds the size of a change at the revision of the store to the history.
    pub(crate) fn extend_history(&mut self, key: &[u8], bytes: usize) {
        self.settings.folders.record(key, bytes, &mut self.meta);
    }

    /// Stores the time and the user of the revision that was just created. Its changes begin at `first_line` of the buffer.
    pub(crate) fn stamp_revision(&mut self, buffer: &mut Buffer, first_line: usize, user_id: u64) {
        // A stamp stays as long as the history of the store, even if the folder of its revision has dropped the changes.
        let is_short_lived = self.settings.folders.is_short_lived(self.meta.revision);
        if is_short_lived {
            // A dropped change must leave almost nothing behind, so those of one second share a stamp (decision 020). Only
            // puts can, because their records have the exact time and the user.
            let has_only_puts =
                buffer.log[first_line..].iter().all(|line| line.kind == ChangeKind::Put);
            if has_only_puts && self.stamps.share(buffer, &self.meta) {
                return;
            }
        }
        let count = buffer.stamps.len();
        self.stamps.add(buffer, &self.meta, user_id);
        if is_short_lived && buffer.stamps.len() > count {
            self.meta.history.add(STAMP_ROW_BYTES);
        }
    }

    /// Stores the message of the revision that was just created. Its changes begin at `first_line` of the buffer.
    pub(crate) fn store_message(
        &mut self,
        buffer: &mut Buffer,
        first_line: usize,
        message: Message,
    ) {
        let bytes = message.as_str().len();
        // The message stays until all its keys have lost the revision, so it counts for a lasting folder if it has one.
        let keys = buffer.log[first_line..].iter().map(|line| &line.key);
        if let Some(key) = keys.max_by_key(|key| self.settings.folders.is_lasting(key)) {
            self.extend_history(key, bytes);
        }
        buffer.bytes += bytes;
        buffer.messages.insert(self.meta.revision, message);
    }

    /// Removes a lease without keys. If the lease belongs to a client session, the session ends too.
    pub(crate) fn end_lease(&mut self, lease: u64) {
        self.sessions.remove(lease);
        if self.leases.remove(lease).is_some() {
            self.meta.digest.lease(lease, 0);
        }
    }

    /// Replaces all quotas, and adds them to the state hash.
    pub(crate) fn set_quotas(&mut self, quotas: Quotas) {
        self.usage.set_prefixes(&quotas);
        let row = self.usage.to_row(&quotas).unwrap_or_default();
        self.meta.digest.quotas(&row);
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
        // The age of the history follows from stored times, so these must move along if the clock has jumped.
        let retention = self.timeline().retention();
        let has_jumped = self.meta.history.adapt_marks(before_ms, batch_ms, &retention);
        self.settings.folders.adapt_marks(before_ms, batch_ms, has_jumped.then_some(&retention));
    }

    /// Makes `next` the revision of the store. All histories record that the revisions in between do not exist.
    pub(crate) fn add_revision_gap(&mut self, next: Revision) {
        let Meta { revision: last, time_ms, .. } = self.meta;
        assert!(last < next, "revisions only increase");
        self.meta.revision = next;
        self.meta.history.skip(last, next, time_ms);
        self.settings.folders.skip(last, next, time_ms);
    }

    /// Applies the limits of the history after a batch.
    pub(crate) fn expire_history(&mut self) {
        let Meta { revision, time_ms, .. } = self.meta;
        let retention = self.timeline().retention();
        self.settings.folders.protect_lasting(&mut self.meta, retention.history_age_ms);
        self.meta.history.advance(revision, time_ms, &retention);
        self.settings.folders.expire(&mut self.meta, retention.history_bytes_max);
        self.publish_sizes();
    }

    /// Returns the size of the readable history.
    pub(crate) fn history_bytes(&self) -> u64 {
        self.settings.folders.total_bytes(&self.meta)
    }

    /// Counts the sizes again after the store has dropped history outside of a log entry.
    pub(crate) fn update_sizes(&mut self) {
        self.settings.folders.follow(&self.meta.history);
        self.publish_sizes();
    }

    /// Publishes the sizes that count for etcd's quota of space, so that requests can read them without a lock.
    fn publish_sizes(&self) {
        if let Some(live) = self.space.live_bytes() {
            self.maintenance.current.set_sizes(live, self.history_bytes());
        }
    }
}
