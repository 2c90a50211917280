//! Reads an [`EtcdSnapshot`] for an adoption: the keys at an earlier revision, and the changes after it.
//!
//! The history has two parts. The changes up to [`EtcdSnapshot::newest_stored`] are rows of the database, and are read
//! from the file each time. The later ones come from the replay of etcd's log, and are in memory.
//!
//! An adoption copies the keys as they were at one revision, and then *repeats* each later revision as a write. The *place* of
//! a current key has its position in the file and its metadata.
//!
//! These methods return the types of Remex, while the rest of the module uses those of etcd.

use std::io;
use std::ops::ControlFlow;

use bytes::Bytes;
use remex_etcd::convert;
use remex_etcd::proto::KeyValue;
use remex_model::{ImportedChange, ImportedLease, Revision};

use super::{EtcdSnapshot, Place, TTL_MIN_S, decode_change, is_delete, revision_of};
use crate::import::bolt::{Database, Entry};

/// A current key without its value.
// Exhaustive: only the program `remex` uses it, through hidden methods.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the fields have the names and the meanings of etcd")]
pub struct KeyOutline<'a> {
    pub key: &'a [u8],
    pub create_revision: Revision,
    pub mod_revision: Revision,
    pub version: u64,
    pub lease: u64,
    pub value_bytes: usize,
    /// The CRC-32C of the value.
    pub value_checksum: u32,
}

impl<'a> KeyOutline<'a> {
    fn of(key: &'a [u8], place: &Place) -> Self {
        Self {
            key,
            create_revision: revision(place.create_revision),
            mod_revision: revision(place.mod_revision),
            version: place.version.cast_unsigned(),
            lease: convert::lease(place.lease),
            value_bytes: place.value_bytes,
            value_checksum: place.value_checksum,
        }
    }
}

impl EtcdSnapshot {
    /// Returns the revision of the store.
    pub fn newest(&self) -> Revision {
        revision(self.revision)
    }

    /// Returns the last revision in the database. The later ones come from the log, so they may not be committed.
    pub fn newest_stored(&self) -> Revision {
        match self.logged.first() {
            Some(first_logged) => revision(first_logged.mod_revision - 1),
            None => self.newest(),
        }
    }

    /// Returns the revision after which all changes can be repeated.
    ///
    /// A *break* is a revision that Remex cannot repeat, because etcd lacks rows for it or because it is too large.
    pub fn oldest(&self) -> Revision {
        revision(self.breaks.last.max(self.compacted))
    }

    /// Returns the revision at which clients have compacted the history.
    pub fn compacted(&self) -> Option<Revision> {
        if self.compacted <= 0 {
            return None;
        }
        Some(revision(self.compacted))
    }

    /// Returns all current keys in order.
    pub fn outlines(&self) -> impl Iterator<Item = KeyOutline<'_>> {
        self.places.iter().map(|(key, place)| KeyOutline::of(key, place))
    }

    /// Returns a current key.
    pub fn outline<'a>(&self, key: &'a [u8]) -> Option<KeyOutline<'a>> {
        self.places.get(key).map(|place| KeyOutline::of(key, place))
    }

    /// Leaves a key out of [`EtcdSnapshot::outlines`] and [`EtcdSnapshot::current`]. An adoption skips the keys that an
    /// earlier run has already copied.
    pub fn skip(&mut self, key: &[u8]) {
        self.places.remove(key);
    }

    /// Reads all current keys in order, each as the put that has written it.
    pub fn current(&self) -> impl Iterator<Item = io::Result<ImportedChange>> {
        self.records().map(|record| record.map(to_change))
    }

    /// Reads the changes of the newest revision, or returns `None` if they are too many or too large for one step of an
    /// import. `bytes_max` limits the sum of their values.
    pub fn last_changes(&self, bytes_max: usize) -> io::Result<Option<Vec<ImportedChange>>> {
        let Some(keys) = self.last_changed_keys() else { return Ok(None) };
        // The size is checked before any value is read. A deleted key has no place.
        let mut bytes = 0;
        for key in keys {
            if let Some(place) = self.places.get(key.as_bytes()) {
                bytes += place.value_bytes;
            }
        }
        if bytes > bytes_max {
            return Ok(None);
        }
        let mut changes = Vec::new();
        for key in keys {
            changes.push(to_change(self.last_change_of(key)?));
        }
        Ok(Some(changes))
    }

    /// Reads the keys as they were at a revision that etcd has not compacted. The result has no leases or accounts.
    pub fn as_of(&self, revision: Revision) -> io::Result<Self> {
        let last = convert::signed(revision.get());
        let mut earlier = Self::empty(self.file.try_clone()?, self.file_bytes);
        earlier.read_keys(last)?;
        earlier.detach_keys_of(self.missing_leases.clone());
        for change in &self.logged {
            if change.mod_revision > last {
                break;
            }
            earlier.revision = change.mod_revision;
            if is_delete(change) {
                earlier.remove(&change.key);
            } else {
                earlier.insert(change.clone());
            }
        }
        // A compaction may have removed all rows of this revision.
        earlier.revision = last;
        Ok(earlier)
    }

    /// Estimates the work for the changes after a revision: returns their number, and their size in bytes. All changes from
    /// the log count.
    pub fn measure_changes(&self, after: Revision) -> io::Result<(u64, u64)> {
        let mut count = self.logged.len() as u64;
        let mut bytes = self.logged.iter().map(|change| change.value.len() as u64).sum();
        self.visit_rows(after, &mut |row| {
            count += 1;
            bytes += row.value.len() as u64;
            Ok(ControlFlow::Continue(()))
        })?;
        Ok((count, bytes))
    }

    /// Passes each change after the revision `after` and up to `through` to `visit`, in order.
    pub fn visit_changes(
        &self,
        after: Revision,
        through: Revision,
        visit: &mut dyn FnMut(ImportedChange) -> io::Result<()>,
    ) -> io::Result<()> {
        self.visit_rows(after, &mut |row| {
            if revision(revision_of(row.key)?) > through {
                return Ok(ControlFlow::Break(()));
            }
            let mut change = decode_change(row)?;
            // A key whose lease does not exist never expires in etcd, so the current keys were read without such leases.
            // Repeating the history must lead to those keys.
            if self.missing_leases.contains(&change.lease) {
                change.lease = 0;
            }
            // A row without a key only carries its revision. A restore with `--bump-revision` adds one, for example.
            if !change.key.is_empty() {
                visit(to_change(change))?;
            }
            Ok(ControlFlow::Continue(()))
        })?;
        for change in &self.logged {
            let changed_at = revision(change.mod_revision);
            if after < changed_at && changed_at <= through {
                visit(to_change(change.clone()))?;
            }
        }
        Ok(())
    }

    /// Visits the rows of the database that have a later revision than `after`.
    fn visit_rows(
        &self,
        after: Revision,
        visit: &mut dyn FnMut(Entry<'_>) -> io::Result<ControlFlow<()>>,
    ) -> io::Result<()> {
        let database = Database::open(&self.file, self.file_bytes)?;
        // The key of a row begins with its revision.
        let start = after.next().get().to_be_bytes();
        database.visit_from("key", &start, visit)?;
        Ok(())
    }

    /// Returns the leases, ordered by id. Their time to live starts again, as after a restart of etcd.
    pub fn restarted_leases(&self) -> Vec<ImportedLease> {
        let mut leases = Vec::new();
        for (&id, &ttl_s) in &self.leases {
            let ttl_ms = ttl_s.max(TTL_MIN_S).cast_unsigned().saturating_mul(1000);
            let remaining_ms = ttl_ms;
            leases.push(ImportedLease::new(convert::lease(id), ttl_ms, remaining_ms));
        }
        leases
    }
}

fn revision(number: i64) -> Revision {
    Revision(number.cast_unsigned())
}

fn to_change(mut change: KeyValue) -> ImportedChange {
    // The state keeps the key longer than the value, so it must not share the memory of the whole row.
    change.key = Bytes::copy_from_slice(&change.key);
    convert::imported_change(change)
}
