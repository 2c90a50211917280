//! The layers in which the rows are stored: the active write buffer, the frozen one during a flush, and the engine.
//!
//! A read searches them in this order. This module knows the records of keys and how to find them, but no rule of a
//! table and no command.

pub(crate) mod bounds;
pub(crate) mod buffer;
pub(crate) mod deleted_keys;
pub(crate) mod lazy_record;
mod lower;
pub(crate) mod merge;
pub(crate) mod past;
pub(crate) mod prefetch;
pub(crate) mod record;
mod record_cache;
pub(crate) mod record_sink;
pub(crate) mod rows;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use remex_engine::{Direction, Engine};
use remex_model::{KeyRange, Order, Revision};

use self::buffer::{Buffer, Effect, Lookup, ValueArena, Version};
use self::lazy_record::LazyRecord;
use self::lower::LowerLayers;
use self::merge::{Merge, existing_records};
use self::record::StoredRecord;
use self::record_cache::RecordCache;
use crate::error::Fatal;

/// Size of the write buffer of a small store.
const BUFFER_BYTES_MIN: usize = 8 << 20;

/// Records of keys with a condition. The writes of the same command use them, so that no key is read
/// twice. Keys in the active write buffer are not included.
pub(crate) type Fetched = BTreeMap<Bytes, Option<StoredRecord>>;

/// An empty buffer for the next call of [`Layers::freeze`].
pub(crate) type SpareBuffer = Arc<Mutex<Option<Buffer>>>;

#[derive(Debug)]
pub(crate) struct Layers<E> {
    /// The write buffer that receives the changes of applied entries.
    pub(crate) active: Buffer,
    pub(crate) lower: LowerLayers<E>,
    /// The size at which the active buffer is full.
    pub(crate) flush_bytes: usize,
    pub(crate) buffer_bytes_max: usize,
    pub(crate) spare: SpareBuffer,
    pub(crate) written_bytes: u64,
    /// See [`crate::State::set_needs_previous`].
    pub(crate) needs_previous: bool,
}

impl<E: Engine> Layers<E> {
    /// Starts with an empty write buffer. The last two arguments are those of [`RecordCache::new`].
    pub(crate) fn new(
        engine: Arc<E>,
        buffer_bytes_max: usize,
        cache_bytes_max: usize,
        seed: u64,
    ) -> Self {
        engine.expect_gets_below(&[rows::HISTORY]);
        engine.keep_heads(StoredRecord::head_length);
        let flush_bytes = flush_bytes(buffer_bytes_max, engine.disk_bytes(), 0);
        let record_cache = RecordCache::new(cache_bytes_max, seed);
        Self {
            active: Buffer::default().reserved(flush_bytes),
            lower: LowerLayers { engine, frozen: None, record_cache },
            flush_bytes,
            buffer_bytes_max,
            spare: SpareBuffer::default(),
            written_bytes: 0,
            needs_previous: true,
        }
    }

    pub(crate) fn engine(&self) -> &E {
        &self.lower.engine
    }

    /// Returns the write buffers, from the newest to the oldest.
    pub(crate) fn buffers(&self) -> impl DoubleEndedIterator<Item = &Buffer> {
        [Some(&self.active), self.lower.frozen.as_deref()].into_iter().flatten()
    }

    /// Returns whether the buffers contain all changes after a revision, and so all records that
    /// these changes have replaced.
    fn buffers_changes_after(&self, revision: Revision) -> bool {
        // The flush of the frozen buffer may already have moved its unread bases to the history.
        if self.lower.frozen.as_ref().is_some_and(|frozen| frozen.has_unread_bases) {
            return false;
        }
        let buffers = self.buffers().rev();
        buffers.flat_map(|it| &it.log).next().is_some_and(|it| it.revision <= revision.next())
    }

    /// Like [`Self::record_at`], but tries the record cache first. It is faster than the write buffer, and its records
    /// are always the newest ones.
    pub(crate) fn get(
        &self,
        key: &Bytes,
        at: Option<Revision>,
    ) -> Result<Option<StoredRecord>, Fatal> {
        match self.lower.record_cache.get(key, Bytes::copy_from_slice) {
            Some(record) if at.is_none_or(|at| record.mod_revision <= at) => Ok(Some(record)),
            Some(_) | None => self.record_at(key, at),
        }
    }

    /// Returns the record of a key at a readable revision. `None` means the newest revision.
    pub(crate) fn record_at(
        &self,
        key: &Bytes,
        at: Option<Revision>,
    ) -> Result<Option<StoredRecord>, Fatal> {
        match self.active.chain(key).map_or(Lookup::Unknown, |chain| chain.at(at)) {
            Lookup::Record(record) => Ok(Some(record.clone())),
            Lookup::Absent => Ok(None),
            Lookup::Unknown => self.lower.record(key, at),
        }
    }

    /// Like [`Self::get`], for a caller that may not need the value.
    pub(crate) fn get_lazy(
        &self,
        key: &Bytes,
        at: Option<Revision>,
    ) -> Result<Option<LazyRecord>, Fatal> {
        match self.active.chain(key).map_or(Lookup::Unknown, |chain| chain.at(at)) {
            Lookup::Record(record) => Ok(Some(LazyRecord::Loaded(record.clone()))),
            Lookup::Absent => Ok(None),
            Lookup::Unknown => self.lower.lazy_record(key, at),
        }
    }

    /// Like [`Self::get`], but the value of the record is empty.
    pub(crate) fn get_without_value(
        &self,
        key: &Bytes,
        at: Option<Revision>,
    ) -> Result<Option<StoredRecord>, Fatal> {
        let Some(found) = self.get_lazy(key, at)? else { return Ok(None) };
        let mut record = found.head()?.record;
        record.value.bytes = Bytes::new();
        Ok(Some(record))
    }

    /// Returns the newest record of a key.
    pub(crate) fn current<'a>(
        &'a self,
        key: &Bytes,
        fetched: &'a mut Fetched,
    ) -> Result<Option<&'a StoredRecord>, Fatal> {
        if let Some(chain) = self.active.chain(key) {
            return Ok(chain.latest.record());
        }
        if !fetched.contains_key(key) {
            fetched.insert(key.clone(), self.lower.base(key)?);
        }
        Ok(fetched[key].as_ref())
    }

    /// Returns the existing keys of a range in ascending order.
    pub(crate) fn records(
        &self,
        range: &KeyRange,
    ) -> impl Iterator<Item = Result<(Bytes, LazyRecord), Fatal>> {
        let order = Order::Ascending;
        existing_records(range, order, move |bounds, keys| {
            Merge::new(self, bounds, order, None, keys)
        })
    }

    /// Looks at the records of a key that were replaced after `oldest`. Returns the revision that wrote the first one,
    /// and the revision that replaced the last one.
    pub(crate) fn replaced_span(
        &self,
        key: &Bytes,
        oldest: Revision,
    ) -> Result<Option<(Revision, Revision)>, Fatal> {
        let chains = self.buffers().filter_map(|buffer| buffer.chain(key));
        let buffered = chains.flat_map(|chain| chain.superseded()).filter(|(_, by)| *by > oldest);
        let mut stored = Vec::new();
        let (mut start, mut end) = (Vec::new(), Vec::new());
        rows::history_key(key, oldest, &mut start);
        rows::history_key(key, Revision(u64::MAX), &mut end);
        let (start, end) = (Bound::Excluded(&start[..]), Bound::Included(&end[..]));
        for direction in [Direction::Forward, Direction::Backward] {
            if let Some(row) = self.lower.engine.scan(start, end, direction).next() {
                let (row_key, value) = row?;
                let written = StoredRecord::decode("history", value)?.mod_revision;
                stored.push((written, rows::parse_history_key(&row_key)?.1));
            }
        }
        let spans = buffered.map(|(record, by)| (record.mod_revision, by)).chain(stored);
        Ok(spans.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))))
    }

    /// Writes the record that `make` derives from the previous one, and returns it.
    pub(crate) fn put(
        &mut self,
        key: &Bytes,
        fetched: &mut Fetched,
        make: impl FnOnce(Option<&StoredRecord>) -> StoredRecord,
    ) -> Result<(Effect, StoredRecord), Fatal> {
        let below = |key: &Bytes, bases: &mut ValueArena| match fetched.remove(key) {
            Some(record) => Ok(record.map(Into::into)),
            None => self.lower.base_with(key, self.needs_previous, |value| bases.copy(value)),
        };
        let mut written = None;
        let effect = self.active.write(key.clone(), below, |previous| {
            Some(Version::Put(written.insert(make(previous)).clone()))
        })?;
        let (effect, record) = effect.zip(written).expect("a put always makes a version");
        self.lower.record_cache.put(key, &record);
        self.written_bytes += (key.len() + record.value.bytes.len()) as u64;
        Ok((effect, record))
    }

    /// Deletes a key at `revision`, unless it was written after `through`. `stored` is its record below the active buffer,
    /// if the caller has read it already.
    pub(crate) fn delete(
        &mut self,
        key: &Bytes,
        stored: Option<StoredRecord>,
        fetched: &mut Fetched,
        revision: Revision,
        through: Revision,
    ) -> Result<Option<Effect>, Fatal> {
        let below = |key: &Bytes, _: &mut ValueArena| match (stored, fetched.remove(key)) {
            (Some(record), _) => Ok(Some(record.into_owned().into())),
            (None, Some(record)) => Ok(record.map(Into::into)),
            (None, None) => Ok(self.lower.base(key)?.map(Into::into)),
        };
        let effect = self.active.write(key.clone(), below, |previous| {
            previous.filter(|it| it.mod_revision <= through).map(|_| Version::Deleted(revision))
        })?;
        Ok(effect.inspect(|_| self.lower.record_cache.remove(key)))
    }

    /// See [`Buffer::overwrite`].
    pub(crate) fn overwrite(
        &mut self,
        key: &Bytes,
        previous: Option<StoredRecord>,
        latest: Version,
    ) {
        match latest.record() {
            Some(record) => self.lower.record_cache.put(key, record),
            None => self.lower.record_cache.remove(key),
        }
        self.active.overwrite(key, previous, latest);
    }

    /// Starts a new write buffer, and returns the previous one.
    pub(crate) fn freeze(&mut self) -> Arc<Buffer> {
        let spare = self.spare.lock().unwrap_or_else(PoisonError::into_inner).take();
        let store_bytes = self.engine().disk_bytes();
        self.flush_bytes =
            flush_bytes(self.buffer_bytes_max, store_bytes, self.active.overwritten_bytes());
        let empty = spare.unwrap_or_default().reserved(self.flush_bytes);
        let buffer = Arc::new(std::mem::replace(&mut self.active, empty));
        self.active.deletes_before = buffer.deletes;
        Arc::clone(self.lower.frozen.insert(buffer))
    }
}

/// Returns the size of a full write buffer. It grows with the store, in which each flush causes more compaction. It also
/// grows while overwrites fill it, because a key that is still in the buffer needs no read and one row less.
fn flush_bytes(bytes_max: usize, store_bytes: u64, overwritten_bytes: usize) -> usize {
    let share = usize::try_from(store_bytes / 6).unwrap_or(usize::MAX);
    share.max(2 * overwritten_bytes).max(BUFFER_BYTES_MIN).min(bytes_max)
}
