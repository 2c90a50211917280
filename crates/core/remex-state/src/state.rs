//! [`State`]: opens the layers and the tables, and returns what the tables have in memory.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::auth::Rules;
use remex_model::quota::QuotaUsage;
use remex_model::{ClusterSettings, HistoryEnd, Index, Key, KeyRange, Membership, Revision, Term};

use crate::apply::OperationCounts;
use crate::error::Fatal;
use crate::layers::Layers;
use crate::options::{Options, SpaceOptions};
use crate::tables::Tables;
use crate::tables::backups::BackupsView;
use crate::tables::change_log::ChangeLog;
use crate::tables::deletes::QueuedDelete;
use crate::tables::forgotten::ForgottenView;
use crate::tables::leases::LeaseTime;
use crate::tables::maintenance::MaintenanceView;
use crate::tables::meta::Meta;
use crate::tables::short_history::{HistoryLimit, ShortHistory};

/// The replicated state machine.
pub struct State<E> {
    pub(crate) layers: Layers<E>,
    pub(crate) tables: Tables,
    /// See [`Options::run_id`].
    pub(crate) run_id: Option<u64>,
    pub(crate) durable: Index,
    /// Whether the next flush removes the history from the engine: see [`State::drop_history`].
    pub(crate) drops_history: bool,
    pub(crate) poisoned: bool,
    /// The operations of the entry that is being applied.
    pub(crate) operations: OperationCounts,
}

impl<E: Engine> State<E> {
    /// Opens the state in an engine. Then the caller must apply the log entries after
    /// [`State::applied`].
    ///
    /// With `founded`, an empty engine gets the state of a new cluster with this membership, at
    /// index 1 and term 1. Without it, the state is empty and has no members. Such a node needs a
    /// snapshot to join a cluster. If the engine is not empty, `founded` is ignored.
    ///
    /// # Errors
    /// Returns an error if the engine is damaged, cannot be read or written, or has a newer
    /// version.
    pub fn open(
        engine: Arc<E>,
        options: Options,
        founded: Option<Membership>,
    ) -> Result<Self, Fatal> {
        let Options { buffer_bytes_max, recent_bytes_max, run_id, .. } = options;
        let tables = Tables::read(&*engine, Meta::open(&*engine, founded)?, &options)?;
        let layers = Layers::new(engine, buffer_bytes_max, recent_bytes_max, run_id.unwrap_or(0));
        let durable = tables.meta.applied;
        // The mark of auto-compaction is not stored, but the history ends there.
        let oldest = tables.meta.history.oldest();
        if tables.space.options.compaction_age.is_some() && oldest > Revision(1) {
            tables.maintenance.current.raise_own_mark(oldest);
        }
        let operations = OperationCounts::default();
        Ok(Self {
            layers,
            tables,
            run_id,
            durable,
            drops_history: false,
            poisoned: false,
            operations,
        })
    }

    /// Returns the last applied entry, or 0 before the first one.
    pub fn applied(&self) -> Index {
        self.tables.meta.applied
    }

    /// Returns the term of the last applied entry.
    pub fn applied_term(&self) -> Term {
        self.tables.meta.term
    }

    /// Returns the last entry whose changes are in the engine. The log must keep all entries after
    /// it.
    pub fn durable(&self) -> Index {
        self.durable
    }

    /// Returns the membership after the last applied entry.
    pub fn membership(&self) -> Arc<Membership> {
        Arc::clone(&self.tables.meta.membership)
    }

    /// Returns the revision of the store.
    pub fn revision(&self) -> Revision {
        self.tables.meta.revision
    }

    /// Returns the time of the last batch, in milliseconds since 1970.
    pub fn time_ms(&self) -> u64 {
        self.tables.meta.time_ms
    }

    /// Returns the state hash, which is equal on all nodes after the same entry.
    pub fn hash(&self) -> u64 {
        self.tables.meta.digest.0
    }

    /// Returns whether the store has ever had a [huge value](remex_model::ClusterVersion::HUGE_VALUES).
    pub fn has_huge_values(&self) -> bool {
        self.tables.meta.has_huge_values
    }

    /// Returns the settings of the cluster.
    pub fn settings(&self) -> &Arc<ClusterSettings> {
        &self.tables.settings.current
    }

    /// Returns the users, roles and tokens.
    pub fn rules(&self) -> &Arc<Rules> {
        &self.tables.rules.current
    }

    /// Returns all quotas with their usage of bytes, keys and leases.
    pub fn quotas(&self) -> Vec<QuotaUsage> {
        let Tables { usage, rules, leases, .. } = &self.tables;
        let quotas = self.settings().quotas.0.values();
        quotas.map(|quota| usage.report(quota, &rules.current, leases)).collect()
    }

    /// Returns the compaction mark and the alarms. A clone of the view shows later changes too.
    pub fn maintenance(&self) -> &MaintenanceView {
        &self.tables.maintenance.current
    }

    /// Returns the schedule and the jobs of backups.
    pub fn backups(&self) -> &BackupsView {
        &self.tables.backups.current
    }

    /// Returns the recently finished and the unfinished large deletes, in order.
    pub fn queued_deletes(&self) -> impl Iterator<Item = &QueuedDelete> {
        self.tables.deletes.queue.iter()
    }

    /// Returns the erased keys.
    pub fn forgotten(&self) -> &ForgottenView {
        &self.tables.forgotten.view
    }

    /// Returns the last entry that has erased a key, or 0. Older snapshots contain the erased values.
    pub fn last_erasure(&self) -> Index {
        self.tables.forgotten.current.index
    }

    /// Returns the keys that the table must keep, each with the size of its entry. The result can differ between nodes.
    pub fn erased_keys(&self) -> impl Iterator<Item = (&Bytes, usize)> {
        self.tables.forgotten.current.needed(self.tables.meta.history.floor(), &self.tables.audit)
    }
}

/// The extent of the history, which can differ between nodes.
impl<E: Engine> State<E> {
    /// Returns the oldest readable revision. Changes after this revision are available, but its own
    /// changes may not be. Lasting folders can have earlier revisions.
    pub fn oldest_revision(&self) -> Revision {
        self.tables.meta.history.oldest()
    }

    /// Returns the oldest readable revision of the state in the engine.
    pub fn durable_oldest_revision(&self) -> Revision {
        self.tables.droppable.oldest()
    }

    /// Returns the oldest revision at which all keys of a range are readable.
    pub fn oldest_in(&self, range: &KeyRange) -> Revision {
        self.tables.timeline().oldest_in(range)
    }

    /// Returns the revision from which on a key is readable at every revision.
    pub fn oldest_of(&self, key: &Key) -> Revision {
        self.tables.timeline().oldest_of(key)
    }

    /// Returns [`State::oldest_in`] with the setting that has removed the earlier revisions. The result has no time.
    pub fn history_end(&self, range: &KeyRange) -> HistoryEnd {
        self.tables.timeline().history_end(range)
    }

    /// Returns the size of the readable history before compression.
    pub fn history_bytes(&self) -> u64 {
        self.tables.history_bytes()
    }

    /// Returns the prefixes that have or recently had their own history limits. The result can differ between nodes.
    pub fn history_prefixes(&self) -> impl Iterator<Item = &Bytes> {
        self.tables.settings.folders.configured().map(|folder| folder.prefix)
    }

    /// Returns the quota and the auto-compaction of this node.
    pub fn space_options(&self) -> SpaceOptions {
        self.tables.space.options
    }

    /// Returns the short histories of the store, and of the prefixes that have their own age limit.
    pub fn short_histories(&self, now_ms: u64) -> Vec<ShortHistory> {
        ShortHistory::find(&self.tables, now_ms)
    }

    /// Returns the oldest readable revision if the quota of this node has ended the history there.
    pub fn dropped_for_quota(&self) -> Option<Revision> {
        let short = self.short_histories(self.time_ms());
        let is_quota = short.iter().any(|it| matches!(it.limit, HistoryLimit::Quota(_)));
        let store = &self.tables.meta.history;
        let displaced = self.tables.settings.folders.most_displaced(store);
        is_quota.then(|| displaced.map_or(store, |folder| folder.history).oldest())
    }

    /// Drops the whole history, independent of retention. The current revision becomes the oldest
    /// readable one, and the next flush removes the history from the engine. This frees space on a
    /// full disk. Other nodes and the state hash are not affected.
    pub fn drop_history(&mut self) {
        self.tables.meta.drop_history();
        self.drops_history = true;
        self.tables.update_sizes();
    }

    /// Drops the history before the compaction mark. After the next flush, a compaction of the engine removes its rows.
    /// Other nodes and the state hash are not affected.
    pub fn drop_compacted_history(&mut self) {
        let mark = self.maintenance().get().compaction_mark.unwrap_or_default();
        self.drop_history_before(mark);
    }

    /// Drops the history that neither a read nor a watch at this mark needs.
    fn drop_history_before(&mut self, mark: Revision) {
        let history = &self.tables.meta.history;
        let oldest = match history.end_of_gap(mark) {
            // The oldest revision is readable, so it must not be in a gap.
            Some(end) => end,
            None if self.has_changes_at(mark) => mark,
            // As the oldest revision, one without changes would look like one whose changes are lost. So its predecessor
            // stays, which has the same keys.
            None => history.before(mark, 0).min(Revision(mark.get().saturating_sub(1))),
        };
        self.tables.meta.history.drop_before(oldest);
        self.tables.update_sizes();
    }

    /// Returns whether a watch is known to get changes of this revision. The watch itself reports a failure of the engine.
    fn has_changes_at(&self, revision: Revision) -> bool {
        ChangeLog(&self.layers).lines_at(revision).is_ok_and(|lines| !lines.is_empty())
    }

    /// See [`remex_model::Service::compact_revision`].
    pub fn compact_revision(&self, first_stored: Revision) -> Revision {
        let oldest = self.oldest_revision();
        let mut revision = first_stored.min(self.revision());
        if first_stored == oldest.next() && self.has_changes_at(oldest) {
            revision = oldest;
        }
        if let Some(mark) = self.maintenance().with_own_mark().compaction_mark {
            revision = revision.max(mark);
        }
        self.tables.meta.history.end_of_gap(revision).unwrap_or(revision)
    }

    /// Drops the history before the compaction mark, or else the oldest fraction `1 / part` of the history.
    pub fn shorten_history(&mut self, part: u64) {
        let oldest = self.oldest_revision();
        self.drop_compacted_history();
        if self.oldest_revision() == oldest {
            let Tables { settings, meta, .. } = &mut self.tables;
            // The oldest revisions are those of lasting folders. Dropping them helps only if they are large.
            let lasting_bytes = settings.folders.lasting_bytes();
            let is_small = lasting_bytes < settings.folders.total_bytes(meta) / 2;
            let spares_lasting = lasting_bytes > 0 && is_small && oldest < meta.revision;
            match settings.folders.end_of_oldest(meta, part, spares_lasting) {
                end if spares_lasting => meta.history.drop_before(end.unwrap_or(meta.revision)),
                Some(end) => meta.history.drop_all_before(end),
                None => meta.drop_history(),
            }
        }
        self.tables.update_sizes();
    }

    /// Drops the history before a revision that has reached [`SpaceOptions::compaction_age`].
    pub fn compact_automatically(&mut self, aged: Revision) {
        let history = &self.tables.meta.history;
        let mark = history.before(aged, self.tables.space.options.spared_revisions);
        if mark > Revision(1) {
            self.drop_history_before(mark);
            self.maintenance().raise_own_mark(mark);
        }
    }
}

/// Leases and client sessions.
impl<E: Engine> State<E> {
    /// Returns all leases except client sessions, ordered by id.
    pub fn leases(&self) -> impl Iterator<Item = LeaseTime> {
        self.tables.leases.after(0)
    }

    /// Returns a lease. `None` if it does not exist.
    pub fn lease(&self, lease: u64) -> Option<LeaseTime> {
        self.tables.leases.time(lease)
    }

    /// Returns the number of leases, without client sessions.
    pub fn lease_count(&self) -> usize {
        self.tables.leases.count()
    }

    /// Returns the number of client sessions.
    pub fn session_count(&self) -> usize {
        self.tables.leases.sessions
    }

    /// Returns the id of the user that has granted a lease, or 0. `None` if the lease does not exist.
    pub fn lease_owner(&self, lease: u64) -> Option<u64> {
        self.tables.leases.get(lease).map(|lease| lease.owner)
    }

    /// Returns the ids of all users that have a lease or a client session, including removed users.
    pub fn lease_owners(&self) -> BTreeSet<u64> {
        self.tables.leases.owners()
    }

    /// Returns the leases and client sessions of a user with a higher id than `after`.
    pub fn leases_of(&self, owner: u64, after: u64) -> impl Iterator<Item = u64> {
        self.tables.leases.owned_by(owner, after)
    }

    /// Returns the number of leases or of client sessions that a user has.
    pub fn count_owned(&self, owner: u64, is_session: bool) -> u64 {
        self.tables.leases.count_owned(owner, is_session)
    }

    /// Stores the clock of this node when it applied the last entry, for [`State::read_leases`].
    pub fn set_applied_at(&mut self, now: Duration) {
        self.tables.leases.applied_at = now;
    }

    /// Returns whether the leader must make a batch now: a lease has ended, the last batch is too old, or keys
    /// must be counted for a quota.
    /// `term` and `steady_ms` are the term and the monotonic clock of the leader.
    pub fn needs_lease_batch(&self, term: Term, steady_ms: u64) -> bool {
        self.tables.usage.is_counting() || self.tables.leases.needs_batch(term, steady_ms)
    }

    /// Returns the time of the lease clock after `ahead_ms`, and the leases that expire after `after_ms` and up to that
    /// time. Omits client sessions. `now` is the clock of [`State::set_applied_at`].
    pub fn leases_expiring(&self, after_ms: u64, ahead_ms: u64, now: Duration) -> (u64, Vec<u64>) {
        let leases = &self.tables.leases;
        let passed_ms = leases.passed_ms(self.applied_term(), now, Duration::ZERO);
        leases.expiring(after_ms, passed_ms + ahead_ms)
    }

    /// Returns whether a lease has ended, but still has keys.
    pub fn has_remaining_keys(&self, lease: u64) -> bool {
        self.tables.leases.has_remaining_keys(lease)
    }

    /// Returns the ended lease for which the leader must propose the next step, which is a revoke.
    pub fn next_unfinished_lease(&self) -> Option<u64> {
        self.tables.leases.next_unfinished()
    }
}

impl<E> fmt::Debug for State<E> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("State")
            .field("applied", &self.tables.meta.applied)
            .field("durable", &self.durable)
            .field("revision", &self.tables.meta.revision)
            .field("buffered_changes", &self.layers.active.log.len())
            .finish_non_exhaustive()
    }
}
