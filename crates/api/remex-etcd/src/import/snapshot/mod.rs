//! [`EtcdSnapshot`]: the newest state in a database of etcd.
//!
//! | bucket | key | value |
//! |---|---|---|
//! | `key` | revision, `_`, number within the revision (big-endian), and `t` for a delete | `KeyValue`, or empty |
//! | `lease` | id | id and time to live |
//! | `meta` | `scheduledCompactRev`, `finishedCompactRev` | a revision, as in `key` |
//! | `auth` | `authEnabled`, `authRevision` | 0 or 1, and a counter of changes |
//! | `authUsers`, `authRoles` | name | the user or role |

mod last_change;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::ops::Bound;
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use prost::Message;
use remex_model::{Import, Key};
use sha2::{Digest, Sha256};

use self::last_change::LastChange;
use super::accounts::Accounts;
use super::bolt::{self, Database, Entry, damaged, decode};
use crate::proto::{KeyValue, PrepareImportRequest};

/// A snapshot is a database followed by its SHA-256. The size of a database is a multiple of this number.
const BLOCK_BYTES: u64 = 512;
const HASH_BYTES: u64 = 32;

#[derive(Clone, Message)]
pub(crate) struct StoredLease {
    #[prost(int64, tag = 1)]
    pub(crate) id: i64,
    #[prost(int64, tag = 2)]
    pub(crate) ttl: i64,
}

/// Where the newest `KeyValue` of a key is in the file.
#[derive(Clone, Copy, Debug)]
struct Place {
    offset: u64,
    bytes: usize,
    value_bytes: usize,
    lease: i64,
}

/// A checked snapshot or database file of etcd 3. The names of its keys are in memory, and the values stay in the file.
#[derive(Debug)]
pub struct EtcdSnapshot {
    file: File,
    places: BTreeMap<Box<[u8]>, Place>,
    /// The keys that come from the log. Their places have no position in the file.
    inserted: BTreeMap<Bytes, KeyValue>,
    last_change: LastChange,
    pub(super) revision: i64,
    /// The first revision that etcd can read, or -1 before its first compaction.
    pub(super) compacted: i64,
    /// The time to live of each lease, in seconds.
    pub(super) leases: BTreeMap<i64, i64>,
    pub(super) accounts: Accounts,
}

impl EtcdSnapshot {
    /// Number of bytes that [`EtcdSnapshot::is_start`] needs.
    pub const START_BYTES: usize = bolt::START_BYTES;

    /// Returns whether a file with this start has the format of etcd.
    pub fn is_start(start: &[u8]) -> bool {
        bolt::is_start(start)
    }

    /// Reads and checks the whole file.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the file is damaged, incomplete or has another format.
    pub fn read(file: File) -> io::Result<Self> {
        let database = Database::open(&file, check_hash(&file)?)?;
        let (mut places, mut revision) = (BTreeMap::new(), 1);
        let mut previous = Vec::new();
        let mut last_change = LastChange::default();
        let has_keys = database.visit("key", &mut |entry| {
            if entry.key <= &previous[..] {
                return Err(damaged("its revisions are not in order"));
            }
            entry.key.clone_into(&mut previous);
            revision = revision_of(entry.key)?;
            note_change(&mut places, &mut last_change, entry, revision)
        })?;
        if !has_keys {
            return Err(damaged("it is the database of another program"));
        }
        let mut compacted = -1;
        database.visit("meta", &mut |entry| {
            if matches!(entry.key, b"scheduledCompactRev" | b"finishedCompactRev") {
                compacted = compacted.max(revision_of(entry.value)?);
            }
            Ok(())
        })?;
        let mut leases = BTreeMap::new();
        database.visit("lease", &mut |entry| {
            let StoredLease { id, ttl } = decode(entry.value)?;
            leases.insert(id, ttl);
            Ok(())
        })?;
        let accounts = Accounts::read(&database)?;
        // A compaction may have removed the last revisions, if they only deleted keys.
        let revision = revision.max(compacted).max(1);
        Ok(Self {
            file,
            places,
            inserted: BTreeMap::new(),
            last_change,
            revision,
            compacted,
            leases,
            accounts,
        })
    }

    /// Returns the revision of the store.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns the id of a lease that Remex cannot keep.
    pub fn find_negative_lease(&self) -> Option<i64> {
        self.leases.keys().next().copied().filter(|id| *id <= 0)
    }

    /// Returns the number of keys.
    pub fn keys(&self) -> u64 {
        self.places.len() as u64
    }

    /// Returns the limits that a cluster needs for these keys.
    pub fn needs(&self) -> PrepareImportRequest {
        let mut needs = PrepareImportRequest::default();
        for (key, place) in &self.places {
            let chars = Key::new(Bytes::copy_from_slice(key)).chars();
            let entry_bytes = key.len() + place.value_bytes;
            needs.key_chars_max = needs.key_chars_max.max(chars as u64);
            needs.value_bytes_max = needs.value_bytes_max.max(place.value_bytes as u64);
            needs.entry_bytes_max = needs.entry_bytes_max.max(entry_bytes as u64);
        }
        for key in self.last_changed_keys().unwrap_or_default() {
            needs.key_chars_max = needs.key_chars_max.max(key.chars() as u64);
        }
        needs
    }

    /// See [`LastChange::keys_at`].
    pub(super) fn last_changed_keys(&self) -> Option<&[Key]> {
        self.last_change.keys_at(self.revision)
    }

    /// Reads the change of a key in the newest revision. A delete has the version 0.
    pub(super) fn last_change_of(&self, key: &Key) -> io::Result<KeyValue> {
        let key = key.bytes().clone();
        let end = [&key[..], &[0]].concat();
        let found = self.range(&key, Some(end)).next().transpose()?;
        Ok(found.unwrap_or(KeyValue { key, mod_revision: self.revision, ..KeyValue::default() }))
    }

    /// Reads the keys in order.
    pub(super) fn records(&self) -> impl Iterator<Item = io::Result<KeyValue>> {
        self.range(&[], None)
    }

    /// Reads the keys from `start` on that are before `end`.
    pub(super) fn range(
        &self,
        start: &[u8],
        end: Option<Vec<u8>>,
    ) -> impl Iterator<Item = io::Result<KeyValue>> {
        let places = self.places.range::<[u8], _>((Bound::Included(start), Bound::Unbounded));
        let is_inside = move |key: &[u8]| end.as_deref().is_none_or(|end| key < end);
        places.take_while(move |(key, _)| is_inside(key)).map(|(key, place)| {
            if let Some(kv) = self.inserted.get(&key[..]) {
                return Ok(kv.clone());
            }
            let mut bytes = vec![0; place.bytes];
            self.file.read_exact_at(&mut bytes, place.offset)?;
            let found = KeyValue::decode(Bytes::from(bytes)).ok().filter(|kv| kv.key == key[..]);
            let mut kv = found.ok_or_else(|| damaged("it has changed during the import"))?;
            // etcd keeps a key whose lease is missing forever.
            if !self.leases.contains_key(&kv.lease) {
                kv.lease = 0;
            }
            Ok(kv)
        })
    }

    /// Returns the keys that have a lease, each after its id.
    pub(super) fn leased_keys(&self) -> impl Iterator<Item = (i64, Bytes)> {
        let leased = self.places.iter().filter(|(_, place)| self.leases.contains_key(&place.lease));
        leased.map(|(key, place)| (place.lease, Bytes::copy_from_slice(key)))
    }

    /// Adds or replaces a key in memory.
    pub(super) fn insert(&mut self, kv: KeyValue) {
        let place = Place { offset: 0, bytes: 0, value_bytes: kv.value.len(), lease: kv.lease };
        self.places.insert(kv.key[..].into(), place);
        self.last_change.note(self.revision, kv.key.clone(), false);
        self.inserted.insert(kv.key.clone(), kv);
    }

    /// Removes a key in memory.
    pub(super) fn remove(&mut self, key: &[u8]) {
        self.places.remove(key);
        self.inserted.remove(key);
        self.last_change.note(self.revision, Bytes::copy_from_slice(key), true);
    }
}

fn note_change(
    places: &mut BTreeMap<Box<[u8]>, Place>,
    last_change: &mut LastChange,
    entry: Entry<'_>,
    revision: i64,
) -> io::Result<()> {
    // A restore with `--bump-revision` adds such an entry, which only carries its revision.
    if entry.value.is_empty() && entry.key.ends_with(&[0; 8]) {
        return Ok(());
    }
    let kv: KeyValue = decode(entry.value)?;
    let is_deleted = entry.key.get(17) == Some(&b't');
    last_change.note(revision, kv.key.clone(), is_deleted);
    if is_deleted {
        places.remove(&kv.key[..]);
        return Ok(());
    }
    let is_created = (1..=revision).contains(&kv.create_revision) && kv.version > 0;
    if kv.key.is_empty() || kv.mod_revision != revision || !is_created {
        return Err(damaged(format!("the key of the revision {revision} is invalid")));
    }
    let (offset, bytes, value_bytes) = (entry.offset, entry.value.len(), kv.value.len());
    places.insert(kv.key[..].into(), Place { offset, bytes, value_bytes, lease: kv.lease });
    Ok(())
}

fn revision_of(bytes: &[u8]) -> io::Result<i64> {
    let revision = bytes.first_chunk().map(|revision| u64::from_be_bytes(*revision));
    let revision = revision.filter(|revision| *revision <= Import::REVISION_MAX.get());
    revision.map(u64::cast_signed).ok_or_else(|| damaged("it has an invalid revision"))
}

/// Checks the format of the file, and its hash if it has one. Returns the length of the database.
fn check_hash(mut file: &File) -> io::Result<u64> {
    let (length, mut start) = (file.metadata()?.len(), [0; bolt::START_BYTES]);
    if length >= start.len() as u64 {
        file.read_exact_at(&mut start, 0)?;
    }
    if !bolt::is_start(&start) {
        return Err(damaged("it does not have the format of etcd"));
    }
    match length % BLOCK_BYTES {
        0 => return Ok(length),
        HASH_BYTES => {}
        _ => return Err(damaged(format!("it is incomplete: {length} bytes are no valid length"))),
    }
    file.rewind()?;
    let (mut input, mut hash) = (file.take(length - HASH_BYTES), Sha256::new());
    let mut buffer = vec![0; 256 * 1024];
    while let count @ 1.. = input.read(&mut buffer)? {
        hash.update(&buffer[..count]);
    }
    let mut stored = [0; 32];
    file.read_exact(&mut stored)?;
    if hash.finalize()[..] == stored {
        Ok(length - HASH_BYTES)
    } else {
        Err(damaged("its SHA-256 is wrong"))
    }
}

#[cfg(test)]
pub(super) mod tests;
