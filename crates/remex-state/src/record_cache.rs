//! A cache of the newest records of recently used keys.
//!
//! A put must know the record that it replaces. Reading this record from the engine costs more than
//! the rest of the put. So the cache keeps records up to a memory limit.
//!
//! A cached record is always the newest one. Each write of a key updates the cache
//! ([`RecordCache::put`], [`RecordCache::remove`]), and a read adds records only while writes are
//! locked out. The cache changes only the speed of reads, not their results.

use bytes::Bytes;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};
use remex_model::{Record, Value};
use rustc_hash::FxBuildHasher;

/// Memory of a cached record without key and value, in bytes.
const ENTRY_BYTES: usize = 192;

/// Values above this size are not cached, because copying them costs as much as reading them.
const VALUE_BYTES_MAX: usize = 64 * 1024;

/// The hash function is fast and has no random seed. Keys with intended collisions can only slow
/// down one cache shard of limited size.
type Records = Cache<Bytes, Record, Weight, FxBuildHasher, DefaultLifecycle<Bytes, Record>>;

#[derive(Clone, Debug)]
struct Weight;

impl Weighter<Bytes, Record> for Weight {
    fn weight(&self, key: &Bytes, record: &Record) -> u64 {
        (key.len() + record.value.bytes.len() + ENTRY_BYTES) as u64
    }
}

/// A cache of the newest records of recently used keys.
#[derive(Debug)]
pub(crate) struct RecordCache {
    /// `None` if the cache is disabled.
    cache: Option<Records>,
}

impl RecordCache {
    /// Creates a cache with a memory limit in bytes. 0 disables the cache.
    pub(crate) fn new(bytes_max: usize) -> Self {
        let options = OptionsBuilder::new()
            .estimated_items_capacity((bytes_max / (2 * ENTRY_BYTES)).max(1))
            .weight_capacity(bytes_max as u64)
            .build();
        let cache = options.ok().filter(|_| bytes_max > 0).map(|options| {
            Cache::with_options(options, Weight, FxBuildHasher, DefaultLifecycle::default())
        });
        Self { cache }
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<Record> {
        self.cache.as_ref()?.get(key)
    }

    /// Stores the new record of a key as a copy, so that it does not keep a log entry in memory.
    pub(crate) fn put(&self, key: &[u8], record: &Record) {
        let Some(cache) = &self.cache else { return };
        if record.value.bytes.len() > VALUE_BYTES_MAX {
            cache.remove(key);
        } else {
            // Key and value share one allocation, so reading them causes fewer cache misses.
            let mut bytes = Bytes::from([key, &record.value.bytes].concat());
            let key = bytes.split_to(key.len());
            cache.insert(key, Record { value: Value { bytes, ..record.value }, ..*record });
        }
    }

    /// Removes a key from the cache, because the key was deleted.
    pub(crate) fn remove(&self, key: &[u8]) {
        if let Some(cache) = &self.cache {
            cache.remove(key);
        }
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
        let cache = RecordCache::new(256 * 1024);
        for revision in 1..20_000 {
            let key = (revision % 997).to_string();
            let bytes = if revision % 13 == 0 { VALUE_BYTES_MAX + 1 } else { 300 };
            cache.put(key.as_bytes(), &record(revision, bytes));
            let found = cache.get(key.as_bytes()).map(|record| record.mod_revision);
            assert!(found.is_none_or(|found| found == Revision(revision)), "{found:?}");
        }
        cache.put(b"k", &record(1, 1));
        cache.remove(b"k");
        assert_eq!(cache.get(b"k"), None);
    }

    #[test]
    fn cache_without_memory_is_empty() {
        let cache = RecordCache::new(0);
        cache.put(b"k", &record(1, 1));
        assert_eq!(cache.get(b"k"), None);
    }
}
