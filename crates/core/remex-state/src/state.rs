//! The replicated state machine and its options.

use std::fmt;
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use remex_engine::{Direction, Engine};
use remex_model::{ClusterSettings, Index, KeyRange, Membership, Revision, Term};

use crate::audit::AuditIndex;
use crate::backups::StoredBackups;
use crate::buffer::Buffer;
use crate::error::Fatal;
use crate::flush::{SpareBuffer, flush_bytes};
use crate::forgotten::{Forgotten, StoredForgotten};
use crate::history::Retention;
use crate::layers::LowerLayers;
use crate::leases::Leases;
use crate::maintenance::StoredMaintenance;
use crate::meta::Meta;
use crate::read::Counts;
use crate::record_cache::RecordCache;
use crate::requests::Requests;
use crate::rows;
use crate::rules::StoredRules;
use crate::sessions::Sessions;
use crate::settings::{PrefixLimits, StoredSettings};
use crate::space::{SpaceOptions, count_keys};
use crate::stamps::Stamp;
use crate::usage::Usage;

/// Options for memory use and retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Size of the write buffer of a large store in bytes. [`State::should_flush`] returns true above
    /// it. During a flush, two buffers are in memory.
    pub buffer_bytes_max: usize,
    /// Memory limit of the record cache, in bytes.
    pub recent_bytes_max: usize,
    /// The limits of the history. They may differ between nodes.
    pub retention: Retention,
    /// Size of the history that fits on the disk. It also limits the setting of the cluster.
    pub history_disk_bytes: u64,
    /// The quota and the auto-compaction of this node.
    pub space: SpaceOptions,
    /// Maximum number of stored idempotency keys. It influences the outcome of commands, so it **must
    /// be the same on all nodes**. Therefore `remex serve` has no option for it.
    pub request_keys_max: usize,
    /// Maximum size of all stored idempotency keys and their outcomes, in bytes. **Must be the same on
    /// all nodes.**
    pub request_bytes_max: usize,
    /// The session of this node. A node responds only to its own proposals, so it does not execute the
    /// reads in transactions of other sessions. `None` executes all reads.
    pub session: Option<u64>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            buffer_bytes_max: 32 << 20,
            recent_bytes_max: 48 << 20,
            retention: Retention::default(),
            history_disk_bytes: u64::MAX,
            space: SpaceOptions::default(),
            request_keys_max: 65_536,
            request_bytes_max: 32 << 20,
            session: None,
        }
    }
}

/// The oldest revision and the oldest stored idempotency key that are still needed. Compaction removes
/// older rows. Both values increase only after a flush is durable: after a crash, the node continues
/// from the previous flush, which still needs the older rows.
#[derive(Debug, Default)]
pub(crate) struct Droppable {
    oldest: AtomicU64,
    first_request: AtomicU64,
    prefixes: RwLock<PrefixLimits>,
    audit: RwLock<AuditIndex>,
    forgotten: RwLock<Arc<Forgotten>>,
}

impl Droppable {
    pub(crate) fn raise(
        &self,
        meta: &Meta,
        prefixes: PrefixLimits,
        audit: AuditIndex,
        forgotten: &Arc<Forgotten>,
    ) {
        *self.audit.write().unwrap_or_else(PoisonError::into_inner) = audit;
        *self.prefixes.write().unwrap_or_else(PoisonError::into_inner) = prefixes;
        let oldest = self.oldest.swap(meta.history.oldest().get(), Ordering::Release);
        let first_request = self.first_request.swap(meta.requests.0, Ordering::Release);
        // The table loses a key only after the oldest revision has passed its values.
        *self.forgotten.write().unwrap_or_else(PoisonError::into_inner) = Arc::clone(forgotten);
        debug_assert!(oldest <= meta.history.oldest().get(), "removed history never returns");
        assert!(first_request <= meta.requests.0, "a removed idempotency key never returns");
    }

    pub(crate) fn oldest(&self) -> Revision {
        Revision(self.oldest.load(Ordering::Acquire))
    }

    fn drops(&self, row: &[u8]) -> bool {
        if row.first() == Some(&rows::AUDIT) {
            return self.audit.read().unwrap_or_else(PoisonError::into_inner).drops(row);
        }
        if self.forgotten.read().unwrap_or_else(PoisonError::into_inner).drops(row) {
            return true;
        }
        let oldest = self.oldest();
        let prefixes = self.prefixes.read().unwrap_or_else(PoisonError::into_inner);
        rows::is_expired(row, oldest, self.first_request.load(Ordering::Acquire), &prefixes)
    }
}

/// The replicated state machine.
pub struct State<E> {
    pub(crate) options: Options,
    /// The write buffer that receives the changes of applied entries.
    pub(crate) active: Buffer,
    /// The size at which the active buffer is full.
    pub(crate) flush_bytes: usize,
    pub(crate) spare: SpareBuffer,
    pub(crate) lower: LowerLayers<E>,
    pub(crate) counts: Counts,
    /// The values of the row `meta`. [`Meta::requests`] is outdated here: a flush copies the current
    /// values from [`State::requests`].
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
    pub(crate) last_stamp: Option<Stamp>,
    /// The last entry that has created a revision since the state was opened, or 0.
    pub(crate) stamped_entry: Index,
    pub(crate) durable: Index,
    /// Whether the next flush removes the history from the engine: see [`State::drop_history`].
    pub(crate) drops_history: bool,
    pub(crate) droppable: Arc<Droppable>,
    pub(crate) poisoned: bool,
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
        let meta = match (engine.get(&[rows::META])?, founded) {
            (Some(row), _) => Meta::decode(row)?,
            (None, Some(membership)) => {
                let (meta, mut row) = (Meta::initial(membership), Vec::new());
                meta.encode(&mut row);
                engine.ingest(&mut |sink| sink.put(&[rows::META], &row))?;
                meta
            }
            (None, None) => Meta::new(),
        };
        let requests = read_requests(&*engine, &options, meta.requests)?;
        let (leases, sessions) = (Leases::read(&*engine)?, Sessions::read(&*engine)?);
        let droppable = Arc::new(Droppable::default());
        let mut settings = StoredSettings::read(&*engine)?;
        let ((quotas, mut usage), audit) = (Usage::read(&*engine)?, AuditIndex::read(&*engine)?);
        usage.total = options.space.quota_bytes.map(|_| count_keys(&*engine)).transpose()?;
        Arc::make_mut(&mut settings.settings).set_quotas(Arc::new(quotas));
        let (forgotten, last_stamp) =
            (StoredForgotten::read(&*engine)?, Stamp::read_last(&*engine)?);
        droppable.raise(&meta, settings.limits(), audit, &forgotten.current);
        let filter = Arc::clone(&droppable);
        engine.set_drop_filter(Box::new(move |row, _| filter.drops(row)));
        engine.expect_gets_below(&[rows::HISTORY]);
        let flush_bytes = flush_bytes(&options, engine.disk_bytes());
        let durable = meta.applied;
        let rules = StoredRules::read(&*engine)?;
        let maintenance = StoredMaintenance::read(&*engine)?;
        let backups = StoredBackups::read(&*engine)?;
        let state = Self {
            options,
            active: Buffer::default().reserved(flush_bytes),
            flush_bytes,
            spare: SpareBuffer::default(),
            lower: LowerLayers {
                engine,
                frozen: None,
                record_cache: RecordCache::new(
                    options.recent_bytes_max,
                    options.session.unwrap_or(0),
                ),
            },
            counts: Counts::default(),
            meta,
            requests,
            leases,
            sessions,
            settings,
            rules,
            usage,
            audit,
            maintenance,
            backups,
            forgotten,
            last_stamp,
            stamped_entry: Index(0),
            durable,
            drops_history: false,
            droppable,
            poisoned: false,
        };
        state.publish_sizes();
        Ok(state)
    }

    /// Returns the last applied entry, or 0 before the first one.
    pub fn applied(&self) -> Index {
        self.meta.applied
    }

    /// Returns the term of the last applied entry.
    pub fn applied_term(&self) -> Term {
        self.meta.term
    }

    /// Returns the last entry whose changes are in the engine. The log must keep all entries after
    /// it.
    pub fn durable(&self) -> Index {
        self.durable
    }

    /// Returns the membership after the last applied entry.
    pub fn membership(&self) -> Arc<Membership> {
        Arc::clone(&self.meta.membership)
    }

    /// Returns the revision of the store.
    pub fn revision(&self) -> Revision {
        self.meta.revision
    }

    /// Returns the time of the last batch, in milliseconds since 1970.
    pub fn time_ms(&self) -> u64 {
        self.meta.time_ms
    }

    /// Returns the oldest readable revision. Changes after this revision are available, but its own
    /// changes may not be.
    pub fn oldest_revision(&self) -> Revision {
        self.meta.history.oldest()
    }

    /// Returns the oldest revision at which all keys of a range are readable.
    pub fn oldest_in(&self, range: &KeyRange) -> Revision {
        self.settings.oldest_in(range).unwrap_or_default().max(self.oldest_revision())
    }

    /// Returns the settings of the cluster.
    pub fn settings(&self) -> &Arc<ClusterSettings> {
        &self.settings.settings
    }

    /// Drops the whole history, independent of retention. The current revision becomes the oldest
    /// readable one, and the next flush removes the history from the engine. This frees space on a
    /// full disk. Other nodes and the state hash are not affected.
    pub fn drop_history(&mut self) {
        self.meta.drop_history();
        self.drops_history = true;
        self.publish_sizes();
    }

    /// Drops the history before the compaction mark. After the next flush, a compaction of the engine removes its rows.
    /// Other nodes and the state hash are not affected.
    pub fn drop_compacted_history(&mut self) {
        let mark = self.maintenance().get().compaction_mark.unwrap_or_default();
        // The oldest revision is readable, so it must not be in a gap.
        let oldest = self.meta.history.end_of_gap(mark).unwrap_or(mark);
        self.meta.history.drop_before(oldest);
        self.publish_sizes();
    }

    /// Returns the oldest readable revision of the state in the engine.
    pub fn durable_oldest_revision(&self) -> Revision {
        self.droppable.oldest()
    }

    /// Returns the state hash, which is equal on all nodes after the same entry.
    pub fn hash(&self) -> u64 {
        self.meta.digest.0
    }

    /// Returns the write buffers, from the newest to the oldest.
    pub(crate) fn buffers(&self) -> impl Iterator<Item = &Buffer> {
        [Some(&self.active), self.lower.frozen.as_deref()].into_iter().flatten()
    }

    /// Returns the memory use of changes that are not in the engine yet, in bytes.
    pub fn buffer_bytes(&self) -> usize {
        self.active.bytes + self.lower.frozen.as_ref().map_or(0, |frozen| frozen.bytes)
    }
}

impl<E> fmt::Debug for State<E> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("State")
            .field("applied", &self.meta.applied)
            .field("durable", &self.durable)
            .field("revision", &self.meta.revision)
            .field("buffered_changes", &self.active.log.len())
            .finish_non_exhaustive()
    }
}

fn read_requests<E: Engine>(
    engine: &E,
    options: &Options,
    (first, next): (u64, u64),
) -> Result<Requests, Fatal> {
    let mut requests = Requests::new(options.request_keys_max, options.request_bytes_max, first);
    let start = rows::numbered_key(rows::REQUESTS, first);
    let end = rows::numbered_key(rows::REQUESTS, next);
    let (start, end) = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
    for row in engine.scan(start, end, Direction::Forward) {
        let (key, value) = row?;
        if rows::number(&key) != Some(requests.next()) {
            break;
        }
        requests.restore(value)?;
    }
    if requests.next() != next {
        let found = requests.next() - first;
        return Err(Fatal::Missing { table: "requests", found, expected: next - first });
    }
    Ok(requests)
}
