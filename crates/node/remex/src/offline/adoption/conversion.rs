//! [`Conversion`]: the engine of a future member, which gets the keys of the other store.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Engine, LsmEngine, LsmOptions};
use remex_model::auth::Rules;
use remex_model::{
    Import, ImportedLease, Index, Item, Key, KeyRange, Limits, List, Membership, Order,
    ReadOptions, Record, Revision, SettingChange, SupportedVersions, Write,
};
use remex_state::{FirstTables, Options, Retention, State};

use super::Founding;
use super::key_sum::KeySum;
use super::space::{DiskNeed, Disks, available_bytes};
use crate::Config;
use crate::disk::file_ops::{create_durably, folder_bytes, remove_folder};
use crate::peers::protocol::first_state::FirstState;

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

/// An engine that no node has opened yet. Its files always have a complete revision or a part of the first copy, so a later
/// process can continue with them.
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
        let sizes = Disks::measure(config)?.sizes;
        create_durably(folder)?;
        // The conversion reads few values twice.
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

    pub fn key_sum(&self) -> KeySum {
        KeySum(self.state.hash())
    }

    /// Applies the keys of a step.
    pub fn apply(&mut self, step: &Import) -> io::Result<()> {
        let mut sum = self.key_sum();
        for change in self.state.load(step).map_err(io::Error::other)? {
            sum.replace(&change.key, change.previous.as_ref(), change.record.as_ref());
        }
        self.state.set_hash(sum.0);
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

    /// Fails with [`io::ErrorKind::StorageFull`] if the changes in memory would use the reserve of the disk.
    pub fn check_space(&self) -> io::Result<()> {
        match available_bytes(&self.folder)? > self.state.buffer_bytes() as u64 {
            true => Ok(()),
            false => Err(io::ErrorKind::StorageFull.into()),
        }
    }

    /// Writes all changes to the disk, if they leave its reserve free.
    pub fn flush(&mut self) -> io::Result<()> {
        self.check_space()?;
        self.state.flush().map_err(|error| match error.is_full() {
            true => io::ErrorKind::StorageFull.into(),
            false => io::Error::other(error),
        })?;
        self.note_size()
    }

    /// Does the compaction that a running node would do in the background.
    pub fn merge(&mut self) -> io::Result<()> {
        while self.engine.maintain().map_err(io::Error::other)? {
            self.note_size()?;
        }
        Ok(())
    }

    fn note_size(&mut self) -> io::Result<()> {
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
        let Founding { mut membership, index, term, time_ms } = founding;
        membership.raise_version(SupportedVersions::OWN.newest);
        for lease in &tables.leases {
            let ttl = std::time::Duration::from_millis(lease.ttl_ms);
            Write::grant_lease(lease.id, ttl).map_err(io::Error::other)?;
        }
        let mut leases = Import::default();
        leases.leases = tables.leases;
        let changed = limits.as_settings().filter(|(id, value)| *value != id.default_value());
        let settings =
            changed.map(|(id, value)| SettingChange::new(id, Bytes::new(), Some(value))).collect();
        let SmallTables { rules, compacted, .. } = tables;
        let tables =
            FirstTables { index, term, time_ms, membership, compacted, settings, leases, rules };
        let first = FirstState { revision: self.revision(), key_sum: self.key_sum().0, tables };
        // The other members get the encoded form, so this one must not use more than that.
        self.complete(FirstState::decode(first.to_bytes()).map_err(io::Error::other)?)
    }

    /// Adds the tables on which the members have agreed, if the keys are the agreed ones too. Modifies only memory.
    pub(super) fn complete(&mut self, first: FirstState) -> io::Result<()> {
        if self.revision() != first.revision || self.key_sum().0 != first.key_sum {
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
        let leases = self.state.leases();
        let tables = SmallTables {
            leases: leases
                .map(|it| ImportedLease::new(it.lease, it.ttl_ms, it.remaining_ms))
                .collect(),
            rules: Rules::clone(self.state.rules()),
            compacted: self.state.maintenance().get().compaction_mark,
        };
        (tables, self.state.membership())
    }
}
