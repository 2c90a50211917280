//! [`Conversion`]: the engine of a future member, which gets the keys of the other store (etcd) in an adoption.
//!
//! One member is the *creator* of the cluster, and its data becomes the *first state* of all members. The
//! *key sum* is a checksum of all current keys, which shows whether two conversions are equal.
//!
//! A conversion has three phases:
//!
//! 1. [`Conversion::apply`] adds keys and revisions that the other store has committed. They go to the disk, and a later
//!    process can continue with them.
//! 2. After [`Conversion::hold`], changes stay in memory. They come from the end of this member's log, and count only if
//!    this member creates the cluster.
//! 3. [`Conversion::found`] on the creator, or `complete` on the others, adds leases, accounts, settings and members.
//!    Only a real swap then writes the result, and a trial before the swap drops it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use remex_engine::{Engine, LsmEngine, LsmOptions};
use remex_model::auth::Rules;
use remex_model::{
    ClusterVersion, Import, ImportedLease, Index, Item, Key, KeyRange, Limits, List, Membership,
    Order, ReadOptions, Record, Revision, SettingChange, Write,
};
use remex_state::{FirstTables, Options, Retention, State};

use super::Founding;
use super::key_sum::KeySum;
use super::space::{DiskNeed, Disks, available_bytes};
use crate::Config;
use crate::config::timeouts::millis;
use crate::disk::file_ops::{create_durably, folder_bytes, remove_folder};
use crate::peers::protocol::first_state::FirstState;
use crate::shared::clock::WallTime;

/// Number of keys in a page of [`Conversion::keys_after`].
const PAGE_KEYS: usize = 1000;

/// What the other store has apart from its keys and members.
// Exhaustive: only the program `remex` uses it, through a hidden module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SmallTables {
    /// Ordered by id.
    pub leases: Vec<ImportedLease>,
    pub rules: Rules,
    /// The revision at which its clients have compacted the history.
    pub compacted: Option<Revision>,
}

/// An engine that no node has opened yet. Its files always end with a complete revision, or have a part of the keys with
/// which the history begins. So a later process can continue with them.
#[derive(Debug)]
pub struct Conversion {
    folder: PathBuf,
    engine: Arc<LsmEngine>,
    pub(super) state: State<LsmEngine>,
    /// Whether changes stay in memory until the engine gets its final content.
    is_held: bool,
    /// The largest size that the files have had.
    peak_bytes: u64,
    /// Set once the state has all its tables.
    pub(super) first: Option<FirstState>,
}

impl Conversion {
    /// Opens or creates the engine in a folder. It gets the sizes and the retention of a node with these settings, even if the
    /// folder is on another disk.
    pub fn open(folder: &Path, config: &Config) -> io::Result<Self> {
        // The option `--check` converts in a temporary directory, and must still predict the result on the real disk.
        let sizes = Disks::measure(config)?.sizes;
        create_durably(folder)?;
        // A small cache is enough, because the conversion reads few values twice.
        let options = LsmOptions { cache_bytes: 16 << 20, ..sizes.engine };
        let engine = Arc::new(LsmEngine::open(folder, options).map_err(io::Error::other)?);
        let options = Options {
            buffer_bytes_max: sizes.buffer_bytes,
            retention: Retention {
                history_bytes_max: config.history_bytes,
                history_age_ms: config.history_age_ms,
                ..Retention::UNLIMITED
            },
            history_disk_bytes: sizes.history_bytes,
            ..Options::default()
        };
        let state = State::open(Arc::clone(&engine), options, None).map_err(io::Error::other)?;
        // Only phase 3 sets a log position. An engine that has one may have other data than the cluster.
        if state.applied() > Index(0) {
            return Err(io::Error::other("it belongs to a swap that was interrupted"));
        }
        let peak_bytes = folder_bytes(folder)?;
        Ok(Self {
            folder: folder.to_owned(),
            engine,
            state,
            is_held: false,
            peak_bytes,
            first: None,
        })
    }

    /// Deletes the engine in a folder. It must not be open.
    pub fn remove(folder: &Path) -> io::Result<()> {
        remove_folder(folder)
    }

    /// Returns the last revision that it has. An empty store has the revision 1.
    pub fn revision(&self) -> Revision {
        self.state.revision()
    }

    /// Returns the revision with which its history begins.
    pub fn oldest_revision(&self) -> Revision {
        self.state.oldest_revision()
    }

    /// Returns the sum of the current keys.
    pub fn key_sum(&self) -> KeySum {
        KeySum { total: self.state.hash() }
    }

    /// Applies the keys of a step, which is the next part of the data of the other store.
    pub fn apply(&mut self, step: &Import) -> io::Result<()> {
        let mut sum = self.key_sum();
        let changes = self.state.load(step).map_err(io::Error::other)?;
        for change in changes {
            sum.replace(&change.key, change.previous.as_ref(), change.record.as_ref());
        }
        // The sum takes the place of the state hash, so that each flush stores it atomically with the keys.
        self.state.set_hash(sum.total);
        if self.state.should_flush() && !self.is_held {
            self.flush()?;
            self.merge()?;
        }
        Ok(())
    }

    /// Keeps all further changes in memory, because the other store may never commit them.
    pub fn hold(&mut self) {
        self.is_held = true;
    }

    /// Fails with [`io::ErrorKind::StorageFull`] if the changes in memory would use the reserve of the disk, without
    /// which the disk counts as full.
    pub fn check_space(&self) -> io::Result<()> {
        let needed_bytes = self.state.buffer_bytes() as u64;
        if available_bytes(&self.folder, self.peak_bytes)? <= needed_bytes {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    /// Writes all changes to the disk, if they leave its reserve free.
    pub fn flush(&mut self) -> io::Result<()> {
        // The other store may still run on this disk, and would fail if it became full.
        self.check_space()?;
        match self.state.flush() {
            Ok(()) => self.update_peak(),
            Err(error) if error.is_full() => Err(io::ErrorKind::StorageFull.into()),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    /// Does the compaction that a running node would do in the background.
    pub fn merge(&mut self) -> io::Result<()> {
        while self.engine.maintain().map_err(io::Error::other)? {
            self.update_peak()?;
        }
        Ok(())
    }

    fn update_peak(&mut self) -> io::Result<()> {
        self.peak_bytes = self.peak_bytes.max(folder_bytes(&self.folder)?);
        Ok(())
    }

    /// Returns the most disk space that it has needed, including what is still in memory.
    pub fn peak_bytes(&self) -> u64 {
        self.peak_bytes + self.state.buffer_bytes() as u64
    }

    /// Returns what a node with these settings needs if its engine must still grow by this size.
    pub fn disk_needs(config: &Config, engine_bytes: u64) -> io::Result<Vec<DiskNeed>> {
        Ok(Disks::measure(config)?.needs(engine_bytes))
    }

    /// Returns the size of the files of an engine, or 0 if it does not exist.
    pub fn stored_bytes(folder: &Path) -> io::Result<u64> {
        folder_bytes(folder)
    }

    /// Returns the current record of a key.
    pub fn get(&self, key: &Key) -> io::Result<Option<Record>> {
        Ok(self.state.get(key, None).map_err(io::Error::other)?.record)
    }

    /// Returns the next current keys in order, or none at the end.
    pub fn keys_after(&self, after: Option<Key>, keys_only: bool) -> io::Result<Vec<Item>> {
        let request = List {
            range: KeyRange::all(),
            after,
            limit: PAGE_KEYS,
            order: Order::Ascending,
            keys_only,
            count_max: 0,
            options: ReadOptions::default(),
        };
        Ok(self.state.list(&request).map_err(io::Error::other)?.items)
    }

    /// Makes the present keys the first state of a new cluster. Modifies only memory.
    pub fn found(
        &mut self,
        founding: Founding,
        tables: SmallTables,
        limits: &Limits,
    ) -> io::Result<()> {
        let Founding { mut membership, index, term } = founding;
        let time_ms = millis(WallTime::now().since_1970());
        let SmallTables { leases, rules, compacted } = tables;
        membership.raise_version(ClusterVersion::ADOPTION);
        let leases = import_leases(leases)?;
        let settings = list_changed_settings(limits);
        let tables =
            FirstTables { index, term, time_ms, membership, compacted, settings, leases, rules };
        let first = FirstState { revision: self.revision(), key_sum: self.key_sum().total, tables };
        // The other members get the encoded form. If the encoding lost anything, their states would differ from this one.
        let as_received = FirstState::decode(first.to_bytes()).map_err(io::Error::other)?;
        self.complete(as_received)
    }

    /// Adds the tables on which the members have agreed, if the keys are the agreed ones too. Modifies only memory.
    pub(super) fn complete(&mut self, first: FirstState) -> io::Result<()> {
        if self.revision() != first.revision || self.key_sum().total != first.key_sum {
            return Err(io::Error::other(
                "the keys of this member differ from those of the cluster",
            ));
        }
        self.hold();
        self.state.found(first.tables.clone()).map_err(io::Error::other)?;
        self.first = Some(first);
        Ok(())
    }

    /// Reads the tables that [`Conversion::found`] has written.
    pub fn read_tables(&self) -> (SmallTables, Arc<Membership>) {
        let mut leases = Vec::new();
        for stored in self.state.leases() {
            leases.push(ImportedLease::new(stored.lease, stored.ttl_ms, stored.remaining_ms));
        }
        let rules = Rules::clone(self.state.rules());
        let compacted = self.state.maintenance().get().compaction_mark;
        (SmallTables { leases, rules, compacted }, self.state.membership())
    }
}

/// Returns the step of an import that creates these leases. Fails for a lease that no client of Remex could create.
fn import_leases(leases: Vec<ImportedLease>) -> io::Result<Import> {
    for lease in &leases {
        // The constructor of this write checks the time to live.
        Write::grant_lease(lease.id, Duration::from_millis(lease.ttl_ms))
            .map_err(io::Error::other)?;
    }
    let mut step = Import::default();
    step.leases = leases;
    Ok(step)
}

/// Returns the limits that differ from their defaults, as settings of the cluster.
fn list_changed_settings(limits: &Limits) -> Vec<SettingChange> {
    let mut changes = Vec::new();
    for (setting, value) in limits.as_settings() {
        if value != setting.default_value() {
            changes.push(SettingChange::new(setting, Bytes::new(), Some(value)));
        }
    }
    changes
}
