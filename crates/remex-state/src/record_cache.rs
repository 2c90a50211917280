//! A cache of the newest records of recently used keys.
//!
//! A put must know the record that it replaces. Reading this record from the engine costs more than
//! the rest of the put. So the cache keeps records up to a memory limit.
//!
//! A cached record is always the newest one. Each write of a key updates the cache
//! ([`RecordCache::put`], [`RecordCache::remove`]), and a read adds records only while writes are
//! locked out. The cache changes only the speed of reads, not their results.

use std::sync::{PoisonError, RwLock, RwLockWriteGuard};

use bytes::Bytes;
use quick_cache::Weighter;
use quick_cache::unsync::{Cache, DefaultLifecycle};
use remex_model::{Record, Value};
use rustc_hash::FxBuildHasher;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::prefetch::prefetch;

/// Memory of a cached record without key and value, in bytes.
const ENTRY_BYTES: usize = 192;

/// Values above this size are not cached, because copying them costs as much as reading them.
const VALUE_BYTES_MAX: usize = 64 * 1024;

/// The records by the hash of their key. Keys with the same hash replace each other.
type Records = Cache<u64, CachedRecord, Weight, FxBuildHasher>;

/// The cache shares no memory with readers. So a put can overwrite a record without an allocation.
#[derive(Debug)]
struct CachedRecord {
    /// The record without the bytes of its value.
    metadata: Record,
    key_bytes: usize,
    key_and_value: Vec<u8>,
}

impl CachedRecord {
    /// Copies a record into `memory`.
    fn new(key: &[u8], record: &Record, mut memory: Vec<u8>) -> Self {
        memory.clear();
        memory.extend_from_slice(key);
        memory.extend_from_slice(&record.value.bytes);
        let metadata = with_value(record, Bytes::new());
        Self { metadata, key_bytes: key.len(), key_and_value: memory }
    }
}

fn with_value(record: &Record, bytes: Bytes) -> Record {
    Record { value: Value { bytes, ..record.value }, ..*record }
}

#[derive(Clone, Debug)]
struct Weight;

impl Weighter<u64, CachedRecord> for Weight {
    fn weight(&self, _: &u64, cached: &CachedRecord) -> u64 {
        (cached.key_and_value.capacity() + ENTRY_BYTES) as u64
    }
}

/// A cache of the newest records of recently used keys.
#[derive(Debug)]
pub(crate) struct RecordCache {
    records: RwLock<Records>,
    seed: u64,
}

impl RecordCache {
    /// Creates a cache with a memory limit in bytes. 0 disables the cache. Clients must not know `seed`, or they could
    /// choose keys that make the hash table slow.
    pub(crate) fn new(bytes_max: usize, seed: u64) -> Self {
        let (count, lifecycle) = (bytes_max / (2 * ENTRY_BYTES), DefaultLifecycle::default());
        let mut records = Cache::with(count, bytes_max as u64, Weight, FxBuildHasher, lifecycle);
        // Without the reservation, all nodes would enlarge this table at the same log entry, and no node would respond.
        records.reserve(bytes_max / ENTRY_BYTES);
        Self { records: RwLock::new(records), seed }
    }

    /// Returns the record of a key. `copy` copies its value out of the cache.
    pub(crate) fn get(&self, key: &[u8], copy: impl FnOnce(&[u8]) -> Bytes) -> Option<Record> {
        let records = self.records.read().unwrap_or_else(PoisonError::into_inner);
        let cached = records.get(&self.hash(key))?;
        let (cached_key, value) = cached.key_and_value.split_at(cached.key_bytes);
        (cached_key == key).then(|| with_value(&cached.metadata, copy(value)))
    }

    /// Loads the records of these keys into the processor cache.
    pub(crate) fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        let hashes: Vec<u64> = keys.map(|key| self.hash(key)).collect();
        let records = self.records.read().unwrap_or_else(PoisonError::into_inner);
        let found: Vec<_> = hashes.iter().filter_map(|hash| records.peek(hash)).collect();
        found.iter().for_each(|cached| prefetch(&cached.key_and_value));
    }

    /// Stores the new record of a key.
    pub(crate) fn put(&self, key: &[u8], record: &Record) {
        if record.value.bytes.len() > VALUE_BYTES_MAX {
            return self.remove(key);
        }
        let (hash, bytes) = (self.hash(key), key.len() + record.value.bytes.len());
        let mut records = self.write();
        if let Some(mut cached) = records.get_mut(&hash)
            && (bytes..=2 * bytes).contains(&cached.key_and_value.capacity())
        {
            *cached = CachedRecord::new(key, record, std::mem::take(&mut cached.key_and_value));
            return;
        }
        records.insert(hash, CachedRecord::new(key, record, Vec::with_capacity(bytes)));
    }

    /// Removes a key from the cache, because the key was deleted.
    pub(crate) fn remove(&self, key: &[u8]) {
        self.write().remove(&self.hash(key));
    }

    fn hash(&self, key: &[u8]) -> u64 {
        xxh3_64_with_seed(key, self.seed)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Records> {
        self.records.write().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{Revision, Value};

    use super::*;

    fn record(revision: u64, bytes: usize) -> Record {
        Record {
            create_revision: Revision(revision),
            mod_revision: Revision(revision),
            version: 1,
            lease: 0,
            owner: 0,
            time_ms: 0,
            value: Value::raw(vec![b'x'; bytes]),
        }
    }

    #[test]
    fn cache_never_returns_an_old_record() {
        let cache = RecordCache::new(256 * 1024, 1);
        for revision in 1..20_000 {
            let key = (revision % 997).to_string();
            let bytes = if revision % 13 == 0 { VALUE_BYTES_MAX + 1 } else { 300 };
            cache.put(key.as_bytes(), &record(revision, bytes));
            let found = cache.get(key.as_bytes(), Bytes::copy_from_slice);
            assert!(found.is_none_or(|found| found == record(revision, bytes)), "{revision}");
        }
        cache.put(b"k", &record(1, 1));
        cache.remove(b"k");
        assert_eq!(cache.get(b"k", Bytes::copy_from_slice), None);
    }

    #[test]
    fn put_replaces_a_record_of_any_size() {
        let cache = RecordCache::new(4096, 1);
        for (revision, bytes) in (1..).zip([300, 300, 200, 300, 0, 301, 5000, 1]) {
            cache.put(b"k", &record(revision, bytes));
            let expected = (bytes < 4096).then(|| record(revision, bytes));
            assert_eq!(cache.get(b"k", Bytes::copy_from_slice), expected);
        }
    }

    #[test]
    fn get_ignores_another_key_with_the_same_hash() {
        let cache = RecordCache::new(4096, 1);
        cache.write().insert(cache.hash(b"k"), CachedRecord::new(b"kk", &record(1, 1), Vec::new()));
        assert_eq!(cache.get(b"k", Bytes::copy_from_slice), None);
    }

    #[test]
    fn cache_without_memory_is_empty() {
        let cache = RecordCache::new(0, 1);
        cache.put(b"k", &record(1, 1));
        assert_eq!(cache.get(b"k", Bytes::copy_from_slice), None);
    }
}
