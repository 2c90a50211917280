//! [`EtcdVersions`]: reads the keys in a database of etcd at any revision that it has.
//!
//! The command line uses it to read a backup in etcd's format. The database has one row for each put or delete, in the bucket
//! (table) `key`, ordered by revision.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::{Bound, ControlFlow};
use std::os::unix::fs::FileExt;

use remex_etcd::convert;
use remex_etcd::proto::KeyValue;
use remex_model::{Item, List, ListResponse, Revision};

use super::{EtcdSnapshot, decode_change};
use crate::import::bolt::{Database, damaged, decode};

/// A page ends after this size of its values.
const PAGE_BYTES_MAX: usize = 4 << 20;

/// One change of a key, and where its row is in the file.
#[derive(Clone, Copy, Debug)]
struct Version {
    revision: i64,
    is_delete: bool,
    offset: u64,
    bytes: usize,
}

/// A checked snapshot or database file of etcd 3. The places of all changes are in memory, and the values stay in the file.
#[derive(Debug)]
pub struct EtcdVersions {
    file: File,
    /// The changes of each key, oldest first.
    versions: BTreeMap<Box<[u8]>, Vec<Version>>,
    /// The leases that current keys name, but that do not exist. Such keys never expire in etcd, so they are returned without a lease.
    missing_leases: BTreeSet<i64>,
    oldest: Revision,
    newest: Revision,
}

impl EtcdVersions {
    /// Reads and checks the whole file.
    ///
    /// # Errors
    /// See [`EtcdSnapshot::read`].
    pub fn read(file: File) -> io::Result<Self> {
        // This first pass checks the file, but keeps only the newest row of each key. The second one finds all rows.
        let snapshot = EtcdSnapshot::read(file)?;
        let oldest = snapshot.compacted().unwrap_or(Revision(1));
        let newest = snapshot.newest();
        let EtcdSnapshot { file, file_bytes, missing_leases, .. } = snapshot;
        let mut versions = BTreeMap::<Box<[u8]>, Vec<Version>>::new();
        // The empty start visits all rows.
        Database::open(&file, file_bytes)?.visit_from("key", &[], &mut |row| {
            let change = decode_change(row)?;
            versions.entry(change.key[..].into()).or_default().push(Version {
                revision: change.mod_revision,
                // `decode_change` gives a delete the version 0, as in the events of etcd.
                is_delete: change.version == 0,
                offset: row.offset,
                bytes: row.value.len(),
            });
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(Self { file, versions, missing_leases, oldest, newest })
    }

    /// Returns the first revision that etcd had not compacted.
    pub fn oldest(&self) -> Revision {
        self.oldest
    }

    /// Returns the last revision.
    pub fn newest(&self) -> Revision {
        self.newest
    }

    /// Reads a page of keys with their values, in ascending order. Returns `None` if the file does not have the revision.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or has changed.
    pub fn list(&self, list: &List) -> io::Result<Option<ListResponse>> {
        let revision = list.options.at.unwrap_or(self.newest);
        // Before the compaction, some changes remain and others are gone, so the result would be a state that never existed.
        if revision < self.oldest || revision > self.newest {
            return Ok(None);
        }
        let start = match &list.after {
            Some(after) if after.as_bytes() >= &list.range.start[..] => {
                Bound::Excluded(after.as_bytes())
            }
            _ => Bound::Included(&list.range.start[..]),
        };
        let mut page = ListResponse { revision, items: Vec::new(), more: false, count: None };
        let mut bytes = 0;
        for (key, versions) in self.versions.range::<[u8], _>((start, Bound::Unbounded)) {
            if !list.range.contains(key) {
                break;
            }
            let Some(version) = version_at(versions, revision) else { continue };
            if page.items.len() >= list.limit.max(1) || bytes >= PAGE_BYTES_MAX {
                page.more = true;
                break;
            }
            bytes += version.bytes;
            page.items.push(self.read_item(key, version)?);
        }
        Ok(Some(page))
    }

    fn read_item(&self, key: &[u8], version: Version) -> io::Result<Item> {
        let changed = || damaged("it has changed while it was read");
        let mut row = vec![0; version.bytes];
        self.file.read_exact_at(&mut row, version.offset)?;
        let mut put: KeyValue = decode(&row)?;
        if put.key != key || put.mod_revision != version.revision {
            return Err(changed());
        }
        if self.missing_leases.contains(&put.lease) {
            put.lease = 0;
        }
        // Only a delete has no record, and this row was a put when the file was opened.
        let change = convert::imported_change(put);
        Ok(Item { key: change.key, record: change.record.ok_or_else(changed)? })
    }
}

/// Returns the put that a key has at a revision. `None` if the key does not exist then.
fn version_at(versions: &[Version], revision: Revision) -> Option<Version> {
    let revision = convert::signed(revision.get());
    let count = versions.partition_point(|version| version.revision <= revision);
    let last = *versions[..count].last()?;
    if last.is_delete { None } else { Some(last) }
}
