//! A cache of the newest records of recently used keys.
//!
//! A put must know the record that it replaces, and the cache spares it a read of the engine.
//!
//! A cached record is always the newest one. Each write of a key updates the cache
//! ([`RecordCache::put`], [`RecordCache::remove`]), and a read adds records only while writes are
//! locked out. The cache changes only the speed of reads, not their results.
//!
//! In a large store, most puts add a record and evict another. So records are appended to chunks of
//! memory, and the oldest chunk is evicted as a whole, without touching its records. A record that
//! does not grow is overwritten in place.

use std::collections::VecDeque;
use std::hint::black_box;
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;
use remex_model::{Revision, Value};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::prefetch::prefetch;
use super::record::StoredRecord;

/// A write does not cache a longer value, because the copy costs more than it saves. A read does.
const WRITTEN_BYTES_MAX: usize = 2 * 1024;

const CHUNK_BYTES: usize = 256 * 1024;

/// The hash table has one bucket for this much memory of the cache.
const BYTES_PER_BUCKET: usize = 640;

/// A record starts with this many numbers. Its key and its value follow.
const HEADER_WORDS: usize = 7;
const HEADER_BYTES: usize = 8 * HEADER_WORDS;

/// The hash of a key with the size of its record in the lowest bits, and the position of the record. Position 0 is unused.
/// Plain numbers let the allocator return untouched memory for an empty table.
type Slot = [u64; 2];
const SIZE_MASK: u64 = (1 << 20) - 1;

/// The slots for some hashes, in one line of the processor cache. Keys with the same hash replace each other.
type Bucket = [Slot; 4];

#[derive(Debug, Default)]
struct Chunk {
    bytes: Vec<u8>,
    /// The size of the records that a slot refers to.
    used: usize,
}

#[derive(Debug)]
struct Records {
    buckets: Vec<Bucket>,
    chunks: VecDeque<Chunk>,
    /// The position of the oldest chunk. Positions only grow, so a slot with a lower one is free.
    start: u64,
    chunk_bytes: usize,
    chunks_max: usize,
    used: usize,
}

impl Records {
    fn bucket(&self, hash: u64) -> usize {
        (hash & SIZE_MASK) as usize % self.buckets.len()
    }

    /// Returns the chunk of a slot, and the place of its record in the chunk.
    fn locate(&self, [head, position]: Slot) -> Option<(usize, std::ops::Range<usize>)> {
        let offset = usize::try_from(position.checked_sub(self.start)?).ok()?;
        let (chunk, start) = (offset / self.chunk_bytes, offset % self.chunk_bytes);
        Some((chunk, start..start + (head & SIZE_MASK) as usize))
    }

    fn find(&self, hash: u64) -> Option<&[u8]> {
        let slots = &self.buckets[self.bucket(hash)];
        let (chunk, place) = self.locate(*slots.iter().find(|slot| has_hash(slot, hash))?)?;
        Some(&self.chunks[chunk].bytes[place])
    }

    fn remove(&mut self, hash: u64) {
        let bucket = self.bucket(hash);
        if let Some(way) = self.buckets[bucket].iter().position(|slot| has_hash(slot, hash)) {
            self.clear_slot(bucket, way);
        }
    }

    fn clear_slot(&mut self, bucket: usize, way: usize) {
        let slot = std::mem::take(&mut self.buckets[bucket][way]);
        if let Some((chunk, place)) = self.locate(slot) {
            self.chunks[chunk].used -= place.len();
            self.used -= place.len();
        }
    }

    /// Returns at least `bytes` of memory for the record with this hash. They must fit into a chunk.
    fn reserve(&mut self, hash: u64, bytes: usize) -> &mut [u8] {
        let bucket = self.bucket(hash);
        let slots = self.buckets[bucket];
        let own = slots.iter().position(|slot| has_hash(slot, hash));
        if let Some((chunk, place)) = own.and_then(|way| self.locate(slots[way]))
            && (bytes..=2 * bytes).contains(&place.len())
        {
            return &mut self.chunks[chunk].bytes[place];
        }
        let oldest = || (0..slots.len()).min_by_key(|way| slots[*way][1]).unwrap_or_default();
        let way = own.unwrap_or_else(oldest);
        self.clear_slot(bucket, way);
        if self.chunks.back().is_none_or(|last| last.bytes.len() + bytes > self.chunk_bytes) {
            self.add_chunk();
        }
        let last = self.chunks.len() - 1;
        let chunk = &mut self.chunks[last];
        let start = chunk.bytes.len();
        let position = self.start + (last * self.chunk_bytes + start) as u64;
        self.buckets[bucket][way] = [hash & !SIZE_MASK | bytes as u64, position];
        (chunk.used, self.used) = (chunk.used + bytes, self.used + bytes);
        chunk.bytes.resize(start + bytes, 0);
        &mut chunk.bytes[start..]
    }

    /// Also evicts while more than half of the memory is unused, so that a small store keeps a small cache.
    fn add_chunk(&mut self) {
        let mut bytes = Vec::new();
        while self.chunks.len() >= self.chunks_max.min(2 * self.used / self.chunk_bytes + 4)
            && let Some(oldest) = self.chunks.pop_front()
        {
            self.start += self.chunk_bytes as u64;
            self.used -= oldest.used;
            bytes = oldest.bytes;
        }
        bytes.clear();
        bytes.reserve_exact(self.chunk_bytes);
        self.chunks.push_back(Chunk { bytes, used: 0 });
    }
}

fn has_hash(slot: &Slot, hash: u64) -> bool {
    (slot[0] ^ hash) & !SIZE_MASK == 0
}

/// A cache of the newest records of recently used keys.
#[derive(Debug)]
pub(crate) struct RecordCache {
    records: RwLock<Records>,
    seed: u64,
}

impl RecordCache {
    /// Creates a cache with a memory limit in bytes. 0 disables the cache. Clients must not know `seed`, or they could
    /// choose keys that evict the records of others.
    pub(crate) fn new(bytes_max: usize, seed: u64) -> Self {
        let buckets = vec![Bucket::default(); bytes_max / BYTES_PER_BUCKET + 1];
        let bytes_max = bytes_max.saturating_sub(size_of_val(&buckets[..]));
        let chunk_bytes = (bytes_max / 4).clamp(1, CHUNK_BYTES);
        let (chunks, chunks_max) = (VecDeque::new(), bytes_max / chunk_bytes);
        let records = Records { buckets, chunks, start: 1, chunk_bytes, chunks_max, used: 0 };
        Self { records: RwLock::new(records), seed }
    }

    /// Returns the record of a key. `copy` copies its value out of the cache.
    pub(crate) fn get(
        &self,
        key: &[u8],
        copy: impl FnOnce(&[u8]) -> Bytes,
    ) -> Option<StoredRecord> {
        let records = self.read();
        let (header, rest) = records.find(self.hash(key))?.split_first_chunk::<HEADER_BYTES>()?;
        let words: &[[u8; 8]; HEADER_WORDS] = header.as_chunks().0.try_into().ok()?;
        let [created, modified, version, lease, owner, time_ms, sizes] =
            words.map(u64::from_le_bytes);
        let (cached_key, value) = rest.split_at((sizes & SIZE_MASK) as usize);
        let value = &value[..(sizes >> 32 & SIZE_MASK) as usize];
        (cached_key == key).then(|| StoredRecord {
            create_revision: Revision(created),
            mod_revision: Revision(modified),
            version,
            lease,
            owner,
            time_ms,
            value: Value { bytes: copy(value), json: sizes >> 63 == 1 },
        })
    }

    /// Loads the records of these keys into the processor cache, and returns the keys without a record.
    pub(crate) fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) -> Vec<&'a [u8]> {
        let keys: Vec<_> = keys.map(|key| (key, self.hash(key))).collect();
        let records = self.read();
        let slots = keys.iter().map(|(_, hash)| records.buckets[records.bucket(*hash)][0][1]);
        black_box(slots.fold(0, |sum, slot| sum ^ slot));
        let missing = keys.iter().filter(|(_, hash)| records.find(*hash).map(prefetch).is_none());
        missing.map(|(key, _)| *key).collect()
    }

    /// Stores the new record of a key.
    pub(crate) fn put(&self, key: &[u8], record: &StoredRecord) {
        match record.value.bytes.len() > WRITTEN_BYTES_MAX {
            true => self.remove(key),
            false => self.add(key, record),
        }
    }

    /// Stores the newest record of a key, which was read from the engine.
    pub(crate) fn add(&self, key: &[u8], record: &StoredRecord) {
        let StoredRecord {
            create_revision,
            mod_revision,
            version,
            lease,
            owner,
            time_ms,
            value: _,
        } = *record;
        let (hash, value) = (self.hash(key), &record.value.bytes[..]);
        let bytes = (HEADER_BYTES + key.len() + value.len()).next_multiple_of(8);
        let mut records = self.write();
        if bytes > records.chunk_bytes / 4 {
            return records.remove(hash);
        }
        let json = u64::from(record.value.json);
        let sizes = key.len() as u64 | (value.len() as u64) << 32 | json << 63;
        let words =
            [create_revision.get(), mod_revision.get(), version, lease, owner, time_ms, sizes];
        let (header, rest) = records.reserve(hash, bytes).split_at_mut(HEADER_BYTES);
        header.copy_from_slice(words.map(u64::to_le_bytes).as_flattened());
        rest[..key.len()].copy_from_slice(key);
        rest[key.len()..][..value.len()].copy_from_slice(value);
    }

    /// Removes a key from the cache, because the key was deleted.
    pub(crate) fn remove(&self, key: &[u8]) {
        self.write().remove(self.hash(key));
    }

    fn hash(&self, key: &[u8]) -> u64 {
        xxh3_64_with_seed(key, self.seed)
    }

    fn read(&self) -> RwLockReadGuard<'_, Records> {
        self.records.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Records> {
        self.records.write().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn record(revision: u64, bytes: usize) -> StoredRecord {
        StoredRecord {
            create_revision: Revision(revision),
            mod_revision: Revision(revision + 1),
            version: revision + 2,
            lease: revision + 3,
            owner: revision + 4,
            time_ms: revision + 5,
            value: Value {
                bytes: vec![revision.to_le_bytes()[0]; bytes].into(),
                json: revision.is_multiple_of(2),
            },
        }
    }

    fn get(cache: &RecordCache, key: &[u8]) -> Option<StoredRecord> {
        cache.get(key, Bytes::copy_from_slice)
    }

    fn memory(cache: &RecordCache) -> usize {
        cache.read().chunks.iter().map(|chunk| chunk.bytes.capacity()).sum()
    }

    #[test]
    fn cache_never_returns_an_old_record_and_keeps_its_limit() {
        let (mut rng, mut hits) = (fastrand::Rng::with_seed(1), 0);
        let (cache, mut newest) = (RecordCache::new(256 * 1024, 1), BTreeMap::new());
        for revision in 1..50_000 {
            let key = rng.u32(..997).to_string().into_bytes();
            let found = get(&cache, &key);
            assert!(found.is_none() || found.as_ref() == newest.get(&key), "{revision}");
            hits += usize::from(found.is_some());
            let bytes = [0, 10, 300, 300, 310, 700, 3000, 70_000][rng.usize(..8)];
            let record = record(revision, bytes);
            match rng.u8(..8) {
                0 => {
                    cache.remove(&key);
                    newest.remove(&key);
                    continue;
                }
                1 => cache.add(&key, &record),
                _ => cache.put(&key, &record),
            }
            newest.insert(key, record);
            assert!(memory(&cache) <= 256 * 1024);
        }
        assert!(hits > 10_000, "{hits}");
    }

    #[test]
    fn put_replaces_a_record_of_any_size() {
        let cache = RecordCache::new(16 * 1024, 1);
        for (revision, bytes) in (1..).zip([300, 300, 200, 300, 0, 301, 5000, 1]) {
            cache.put(b"k", &record(revision, bytes));
            assert_eq!(get(&cache, b"k"), (bytes < 4096).then(|| record(revision, bytes)));
        }
    }

    #[test]
    fn cache_of_a_small_store_stays_small() {
        let cache = RecordCache::new(48 << 20, 1);
        for revision in 0..50_000_u64 {
            cache.put(&revision.to_le_bytes(), &record(revision, 1000));
            cache.remove(&revision.wrapping_sub(100).to_le_bytes());
        }
        assert_eq!(memory(&cache), 4 * CHUNK_BYTES);
        assert!(get(&cache, &49_900_u64.to_le_bytes()).is_some());
    }

    #[test]
    fn get_ignores_another_key_with_the_same_hash() {
        let cache = RecordCache::new(4096, 1);
        cache.put(b"kk", &record(1, 1));
        let other = cache.read().find(cache.hash(b"kk")).unwrap().to_vec();
        cache.write().reserve(cache.hash(b"k"), other.len()).copy_from_slice(&other);
        assert_eq!(get(&cache, b"k"), None);
    }

    #[test]
    fn cache_without_memory_is_empty() {
        let cache = RecordCache::new(0, 1);
        cache.put(b"k", &record(1, 1));
        assert_eq!(get(&cache, b"k"), None);
    }
}
