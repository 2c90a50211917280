//! [`EtcdSnapshot`]: the newest state in a database of etcd, and its history.
//!
//! etcd does not store its current keys. It stores one row for each change, ordered by revision, and builds an index in
//! memory at each start. This module does the same: it reads all rows once, and keeps the [`Place`] of the newest row of
//! each key. A replay of etcd's log can then add further changes, which stay in memory.
//!
//! An *import* copies the newest state into a running cluster, and an adoption also repeats the history.
//!
//! The database has these tables, which etcd's storage library bbolt calls buckets:
//!
//! | bucket | key | value |
//! |---|---|---|
//! | `key` | revision, `_`, number within the revision (big-endian), and `t` for a delete | `KeyValue`, or empty |
//! | `lease` | id | id and time to live |
//! | `meta` | `scheduledCompactRev`, `finishedCompactRev` | a revision, as in `key` |
//! | `auth` | `authEnabled`, `authRevision` | 0 or 1, and a counter of changes |
//! | `authUsers`, `authRoles` | name | the user or role |

mod breaks;
mod history;
mod last_change;
mod storage_version;
pub(crate) mod sums;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read, Seek};
use std::ops::{Bound, ControlFlow};
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use prost::Message;
use remex_etcd::proto::{AlarmMember, KeyValue, PrepareImportRequest, alarm_type};
use remex_model::{Import, Index, Key, Term};
use sha2::{Digest, Sha256};

use self::breaks::Breaks;
pub use self::history::KeyOutline;
use self::last_change::LastChange;
pub(super) use self::storage_version::StorageVersion;
use self::sums::{Sums, hash_put};
pub use self::versions::EtcdVersions;
use super::accounts::Accounts;
use super::bolt::{self, Database, Entry, damaged, decode};

/// A snapshot is a database followed by its SHA-256. The size of a database is a multiple of this number.
const BLOCK_BYTES: u64 = 512;
const HASH_BYTES: u64 = 32;

/// Length of a key in the bucket `key`, without the mark of a delete: two numbers of 8 bytes, and the `_` between them.
const ROW_KEY_BYTES: usize = 17;

/// Shortest time to live of a lease, in seconds. An import or an adoption raises a shorter one to this.
pub(super) const TTL_MIN_S: i64 = 2;

/// A row of the bucket `lease`. The time to live is in seconds.
#[derive(Clone, Message)]
pub(crate) struct StoredLease {
    #[prost(int64, tag = 1)]
    pub(crate) id: i64,
    #[prost(int64, tag = 2)]
    pub(crate) ttl: i64,
}

/// Where the newest `KeyValue` of a key is in the file, and its fields apart from the key and the value.
#[derive(Clone, Copy, Debug)]
struct Place {
    offset: u64,
    /// The length of the encoded `KeyValue`.
    bytes: usize,
    value_bytes: usize,
    /// The CRC-32C of the value, so that the sum over all keys, with which an adoption checks its copy, needs no second read.
    value_checksum: u32,
    /// Stands for the whole `KeyValue` in the [`Sums`].
    hash: u64,
    create_revision: i64,
    mod_revision: i64,
    version: i64,
    lease: i64,
}

impl Place {
    fn of(kv: &KeyValue, offset: u64, bytes: usize) -> Self {
        let value_checksum = crc32c::crc32c(&kv.value);
        Self {
            offset,
            bytes,
            value_bytes: kv.value.len(),
            value_checksum,
            hash: hash_put(kv, value_checksum),
            create_revision: kv.create_revision,
            mod_revision: kv.mod_revision,
            version: kv.version,
            lease: kv.lease,
        }
    }
}

/// A checked snapshot or database file of etcd 3. The names of its keys are in memory, and the values stay in the file.
#[derive(Debug)]
pub struct EtcdSnapshot {
    file: File,
    /// The length of the database in the file.
    file_bytes: u64,
    /// All current keys.
    places: BTreeMap<Box<[u8]>, Place>,
    /// The keys that come from the log. Their places have no position in the file.
    inserted: BTreeMap<Bytes, KeyValue>,
    /// The changes that come from the log, in order. A delete has the version 0.
    logged: Vec<KeyValue>,
    /// The keys that the last revision has changed. An import writes them separately, for watches that start at that revision.
    last_change: LastChange,
    /// Finds the last revision that an adoption cannot repeat as a write. The adopted history cannot begin before it.
    breaks: Breaks,
    pub(crate) sums: Sums,
    /// The first revision for which the sums are right. A compaction that is only in the log has removed no rows yet.
    pub(crate) first_summed: i64,
    /// The index of each log entry with which the replay has created a revision.
    pub(super) writing_entries: Vec<u64>,
    /// Whether the replay has taken an entry with an unknown effect for refused.
    pub(crate) has_skipped_entry: bool,
    /// The leases that current keys name, but that do not exist. etcd keeps such keys forever.
    missing_leases: BTreeSet<i64>,
    pub(super) revision: i64,
    /// The first revision that etcd can read, or -1 before its first compaction.
    pub(super) compacted: i64,
    /// The time to live of each lease, in seconds.
    pub(super) leases: BTreeMap<i64, i64>,
    pub(super) accounts: Accounts,
    pub(super) has_corruption_alarm: bool,
    /// The end of the log, if the data is from one member of several that were not asked.
    pub(super) uncompared_log_end: Option<(Term, Index)>,
    /// Whether it was read with a log that ends before the database.
    pub(crate) has_short_log: bool,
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
    /// [`io::ErrorKind::InvalidData`] if the file is damaged, incomplete or has another format, and
    /// [`io::ErrorKind::Unsupported`] for the format of a later release.
    pub fn read(file: File) -> io::Result<Self> {
        let file_bytes = check_hash(&file)?;
        StorageVersion::check(&Database::open(&file, file_bytes)?)?;
        let mut snapshot = Self::empty(file, file_bytes);
        snapshot.read_keys(i64::MAX)?;
        let database = Database::open(&snapshot.file, file_bytes)?;
        database.visit("meta", &mut |entry| {
            // An unfinished compaction counts too, because it may have removed some rows already.
            if matches!(entry.key, b"scheduledCompactRev" | b"finishedCompactRev") {
                snapshot.compacted = snapshot.compacted.max(revision_of(entry.value)?);
            }
            Ok(())
        })?;
        database.visit("lease", &mut |entry| {
            let StoredLease { id, ttl } = decode(entry.value)?;
            snapshot.leases.insert(id, ttl);
            Ok(())
        })?;
        database.visit("alarm", &mut |entry| {
            let AlarmMember { alarm, .. } = decode(entry.key)?;
            snapshot.has_corruption_alarm |= alarm == alarm_type::CORRUPT;
            Ok(())
        })?;
        snapshot.accounts = Accounts::read(&database)?;
        // A compaction may have removed the last revisions, if they only deleted keys. An empty etcd has the revision 1.
        snapshot.revision = snapshot.revision.max(snapshot.compacted).max(1);
        snapshot.first_summed = snapshot.compacted.max(1);
        snapshot.detach_keys_of(snapshot.find_missing_leases());
        Ok(snapshot)
    }

    fn empty(file: File, file_bytes: u64) -> Self {
        Self {
            file,
            file_bytes,
            places: BTreeMap::new(),
            inserted: BTreeMap::new(),
            logged: Vec::new(),
            last_change: LastChange::default(),
            breaks: Breaks::new(),
            sums: Sums::default(),
            first_summed: 1,
            writing_entries: Vec::new(),
            has_skipped_entry: false,
            missing_leases: BTreeSet::new(),
            revision: 1,
            compacted: -1,
            leases: BTreeMap::new(),
            accounts: Accounts::default(),
            has_corruption_alarm: false,
            uncompared_log_end: None,
            has_short_log: false,
        }
    }

    /// Applies the changes in the file up to a revision.
    fn read_keys(&mut self, last: i64) -> io::Result<()> {
        let file = self.file.try_clone()?;
        let database = Database::open(&file, self.file_bytes)?;
        let mut previous = Vec::new();
        let has_bucket = database.visit_from("key", &[], &mut |entry| {
            // A later row replaces an earlier one, so damage that changes their order would bring old values back.
            if entry.key <= &previous[..] {
                return Err(damaged("its revisions are not in order"));
            }
            entry.key.clone_into(&mut previous);
            let change = decode_change(entry)?;
            if change.mod_revision > last {
                return Ok(ControlFlow::Break(()));
            }
            self.revision = change.mod_revision;
            if is_delete(&change) {
                self.note_change(&change.key, None);
            } else {
                let place = Place::of(&change, entry.offset, entry.value.len());
                self.note_change(&change.key, Some(place));
            }
            Ok(ControlFlow::Continue(()))
        })?;
        // Other programs use bbolt too, but even an empty etcd has this bucket.
        if !has_bucket {
            return Err(damaged("it is the database of another program"));
        }
        Ok(())
    }

    /// Applies a put, or without a place a delete, at the revision of the store.
    fn note_change(&mut self, key: &[u8], place: Option<Place>) {
        let old = match place {
            Some(place) => self.places.insert(key.into(), place),
            None => self.places.remove(key),
        };
        self.breaks.note(self.revision, key, old.as_ref(), place.as_ref());
        let hash = |place: Option<Place>| place.map_or(0, |place| place.hash);
        self.sums.note(self.revision, hash(old), hash(place));
        // A copy, because the key would keep its value in memory.
        self.last_change.note(self.revision, Bytes::copy_from_slice(key), place.is_none());
    }

    /// Returns the leases that current keys name, but that do not exist.
    fn find_missing_leases(&self) -> BTreeSet<i64> {
        let mut missing = BTreeSet::new();
        for place in self.places.values() {
            if place.lease != 0 && !self.leases.contains_key(&place.lease) {
                missing.insert(place.lease);
            }
        }
        missing
    }

    /// Turns the keys of these leases into keys without a lease, because they never expire in etcd either.
    fn detach_keys_of(&mut self, missing_leases: BTreeSet<i64>) {
        for place in self.places.values_mut() {
            if missing_leases.contains(&place.lease) {
                place.lease = 0;
            }
        }
        self.missing_leases = missing_leases;
    }

    /// Returns whether the file ends with a checksum, which a plain database lacks.
    pub fn has_checksum(&self) -> bool {
        self.file.metadata().is_ok_and(|found| found.len() == self.file_bytes + HASH_BYTES)
    }

    /// Returns the revision of the store.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns the id of a lease that Remex cannot keep, because it reserves negative ids for client sessions.
    pub fn find_negative_lease(&self) -> Option<i64> {
        let (&lowest, _) = self.leases.first_key_value()?;
        if lowest > 0 {
            return None;
        }
        Some(lowest)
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
        // An import also writes the deletes of the last revision, whose keys no longer exist.
        for key in self.last_changed_keys().unwrap_or_default() {
            needs.key_chars_max = needs.key_chars_max.max(key.chars() as u64);
        }
        needs
    }

    /// Returns the keys that the newest revision has changed, or `None` if one step of an import cannot write them all.
    pub(super) fn last_changed_keys(&self) -> Option<&[Key]> {
        self.last_change.keys_at(self.revision)
    }

    /// Reads the change of a key in the newest revision. A delete has the version 0.
    pub(super) fn last_change_of(&self, key: &Key) -> io::Result<KeyValue> {
        let key = key.bytes().clone();
        // The smallest key after `key`, so that the range has only that key.
        let end = [&key[..], &[0]].concat();
        let current = self.range(&key, Some(end)).next();
        current.unwrap_or_else(|| Ok(delete_of(key, self.revision)))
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
        let inside = places.take_while(move |(key, _)| is_inside(key));
        inside.map(|(key, place)| self.read_record(key, place))
    }

    /// Reads a current key with its value.
    fn read_record(&self, key: &[u8], place: &Place) -> io::Result<KeyValue> {
        if let Some(kv) = self.inserted.get(key) {
            return Ok(kv.clone());
        }
        let mut bytes = vec![0; place.bytes];
        self.file.read_exact_at(&mut bytes, place.offset)?;
        match KeyValue::decode(Bytes::from(bytes)) {
            // The row still names a lease from which the key was detached.
            Ok(kv) if kv.key == key => Ok(KeyValue { lease: place.lease, ..kv }),
            // The row was valid at the first read, so another process has written to the file.
            _ => Err(damaged("it has changed during the import")),
        }
    }

    /// Returns the keys that have a lease, as pairs of the lease id and the key.
    pub(super) fn leased_keys(&self) -> impl Iterator<Item = (i64, Bytes)> {
        let leased = self.places.iter().filter(|(_, place)| self.leases.contains_key(&place.lease));
        leased.map(|(key, place)| (place.lease, Bytes::copy_from_slice(key)))
    }

    /// Adds or replaces a key in memory. The caller must first set `revision` to that of the change.
    pub(super) fn insert(&mut self, kv: KeyValue) {
        // The key has no row in the file, so its offset and its length are 0.
        self.note_change(&kv.key, Some(Place::of(&kv, 0, 0)));
        self.inserted.insert(kv.key.clone(), kv.clone());
        self.logged.push(kv);
    }

    /// Removes a key in memory. The caller must first set `revision` to that of the change.
    pub(super) fn remove(&mut self, key: &[u8]) {
        self.note_change(key, None);
        self.inserted.remove(key);
        self.logged.push(delete_of(Bytes::copy_from_slice(key), self.revision));
    }
}

/// Returns the change that deletes a key. As in the events of etcd, it has the version 0.
fn delete_of(key: Bytes, revision: i64) -> KeyValue {
    KeyValue { key, mod_revision: revision, ..KeyValue::default() }
}

fn is_delete(change: &KeyValue) -> bool {
    change.version == 0
}

/// Decodes a row of the bucket `key`. A row that only carries its revision becomes a delete of the empty key.
fn decode_change(entry: Entry<'_>) -> io::Result<KeyValue> {
    let revision = revision_of(entry.key)?;
    let kv: KeyValue = decode(entry.value)?;
    // A restore with `--bump-revision` adds an empty row, as the first one of its revision: its number there is 0.
    let is_blank = entry.value.is_empty() && entry.key.ends_with(&[0; 8]);
    let is_tombstone = entry.key.get(ROW_KEY_BYTES) == Some(&b't');
    if is_blank || is_tombstone {
        return Ok(delete_of(kv.key, revision));
    }
    // Rows have no checksum, so this is the only way to notice damage in a file without a hash.
    let is_valid_put = !kv.key.is_empty()
        && kv.mod_revision == revision
        && (1..=revision).contains(&kv.create_revision)
        && kv.version > 0;
    if !is_valid_put {
        return Err(damaged(format!("the key of the revision {revision} is invalid")));
    }
    Ok(kv)
}

/// Returns the revision with which these bytes begin.
fn revision_of(bytes: &[u8]) -> io::Result<i64> {
    let invalid = || damaged("it has an invalid revision");
    let revision = u64::from_be_bytes(*bytes.first_chunk().ok_or_else(invalid)?);
    // Remex needs this limit so that its later revisions stay exact in JSON.
    if revision > Import::REVISION_MAX.get() {
        return Err(invalid());
    }
    Ok(revision.cast_signed())
}

/// Checks the format of the file, and its hash if it has one. Returns the length of the database.
fn check_hash(file: &File) -> io::Result<u64> {
    let length = file.metadata()?.len();
    // For a shorter file, the zeros fail the check.
    let mut start = [0; bolt::START_BYTES];
    if length >= start.len() as u64 {
        file.read_exact_at(&mut start, 0)?;
    }
    if !bolt::is_start(&start) {
        return Err(damaged("it does not have the format of etcd"));
    }
    // Only the length tells the database of a member from a snapshot, which ends with a hash.
    match length % BLOCK_BYTES {
        0 => Ok(length),
        HASH_BYTES => {
            let database_bytes = length - HASH_BYTES;
            compare_hash(file, database_bytes)?;
            Ok(database_bytes)
        }
        _ => Err(damaged(format!("it is incomplete: {length} bytes are no valid length"))),
    }
}

/// Checks that the database at the start of a file has the SHA-256 that follows it.
fn compare_hash(mut file: &File, database_bytes: u64) -> io::Result<()> {
    file.rewind()?;
    let mut database = file.take(database_bytes);
    let mut hash = Sha256::new();
    let mut buffer = vec![0; 256 * 1024];
    loop {
        let count = database.read(&mut buffer)?;
        if count == 0 {
            break;
        }
        hash.update(&buffer[..count]);
    }
    let mut stored = [0; 32];
    file.read_exact(&mut stored)?;
    if hash.finalize()[..] != stored {
        return Err(damaged("its SHA-256 is wrong"));
    }
    Ok(())
}

#[cfg(test)]
pub(super) mod tests;
