//! Interface between the state machine and the store of its rows.

use std::fmt;
use std::ops::Bound;

use bytes::Bytes;

use crate::{EngineError, HeadLength, LazyRows, LazyValue};

/// The key and value of one row, or a read error.
pub type Row = Result<(Bytes, Bytes), EngineError>;

/// The rows of a scan in the requested order. No rows follow an error.
pub type Rows = Box<dyn Iterator<Item = Row> + Send>;

/// An iterator that reads all data of an engine to find damage, see [`Engine::scrub`]. Each step
/// reads up to one megabyte and returns the number of bytes. No items follow an error.
pub type Scrub = Box<dyn Iterator<Item = Result<u64, EngineError>> + Send>;

/// Order of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Ascending keys.
    Forward,
    /// Descending keys.
    Backward,
}

/// Decides whether compaction may remove a row. Compaction calls the filter in its own thread, for
/// some rows in any order. The filter must be fast and must not call the engine. After it has
/// returned `true` for a row, it must never return `false` for this row. It may remove only rows
/// whose key was written once, because otherwise an older value of the key could reappear. For
/// a value that is stored apart from its key, it gets an empty one.
pub type DropFilter = dyn Fn(&[u8], &[u8]) -> bool + Send + Sync;

/// Receives the rows of a sorted run in strictly ascending order of their keys.
pub trait RowSink {
    /// Writes a row and replaces its older value.
    ///
    /// # Errors
    /// Fails if the row cannot be written. The engine then discards all rows of the sorted run.
    ///
    /// # Panics
    /// Panics if `key` is not larger than the previous key, or if an [`Engine`] does not allow it.
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError>;

    /// Like [`RowSink::put`], for a row that is rarely read and never replaced. The engine may store its value apart from
    /// its key, as in [`RowSink::put_large`], so that compaction does not rewrite it.
    ///
    /// # Errors
    /// See [`RowSink::put`].
    fn put_cold(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        self.put(key, value)
    }

    /// Returns whether [`RowSink::put_large`] is cheaper than [`RowSink::put`] for a value of this size.
    fn is_large(&self, _value_bytes: usize) -> bool {
        false
    }

    /// Like [`RowSink::put`], but stores the value apart from its key, where later rows can [share](RowSink::share) it.
    /// `tag` distinguishes the values of this key. Releases before 0.4 cannot read such a row.
    ///
    /// # Errors
    /// See [`RowSink::put`].
    fn put_large(&mut self, key: &[u8], value: &[u8], _tag: u64) -> Result<(), EngineError> {
        self.put(key, value)
    }

    /// Writes a row with the large value that the key `source` had before this sorted run, without copying it. Returns
    /// false and writes nothing unless that value has this tag. The [`DropFilter`] must never accept `source`.
    ///
    /// # Errors
    /// See [`RowSink::put`].
    fn share(&mut self, _key: &[u8], _source: &[u8], _tag: u64) -> Result<bool, EngineError> {
        Ok(false)
    }

    /// Deletes a key that an earlier sorted run may contain.
    ///
    /// # Errors
    /// See [`RowSink::put`].
    ///
    /// # Panics
    /// See [`RowSink::put`].
    fn delete(&mut self, key: &[u8]) -> Result<(), EngineError>;
}

/// An ordered map from keys to values. All changes are written as sorted runs, and each run is
/// atomic. A key must not be empty or begin with 32 bytes of `ff`.
pub trait Engine: fmt::Debug + Send + Sync + 'static {
    /// Returns the value of a key.
    ///
    /// # Errors
    /// Fails if the store cannot be read or is damaged.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// Like [`Engine::get`], but does not read a value that is stored apart from its key.
    ///
    /// # Errors
    /// See [`Engine::get`].
    fn get_lazy(&self, key: &[u8]) -> Result<Option<LazyValue>, EngineError> {
        Ok(self.get(key)?.map(LazyValue::Loaded))
    }

    /// Tells the engine to keep a copy of the [head](crate::UnreadValue::head) of each large value. Only the first call
    /// counts. [`Engine::maintain`] copies the heads of earlier values.
    fn keep_heads(&self, _length: HeadLength) {}

    /// Tells the engine that [`Engine::get`] is mostly called for keys below `bound`. The engine may use
    /// some bytes of memory for each such key to find and scan it faster. Only the first call counts.
    /// The [`DropFilter`] must keep such a key if it has a large value. The large value of any other key can keep its space
    /// until a compaction, although it was replaced or deleted.
    fn expect_gets_below(&self, _bound: &[u8]) {}

    /// Tells the engine that [`Engine::get`] will soon be called for these keys. Does not wait for the disk.
    /// Without `with_large_values`, the call will be [`Engine::get_lazy`].
    fn read_ahead(&self, _keys: &mut dyn Iterator<Item = Vec<u8>>, _with_large_values: bool) {}

    /// Returns the rows between two keys. Later changes do not affect the iterator.
    fn scan(&self, start: Bound<&[u8]>, end: Bound<&[u8]>, direction: Direction) -> Rows;

    /// Like [`Engine::scan`], but does not read the values that are stored apart from their keys. The scan ends with an
    /// error once it has read deleted rows with the [`crate::row_cost`] `deleted_cost_max`, which limits optional work.
    fn scan_lazy(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
        _deleted_cost_max: u64,
    ) -> LazyRows {
        Box::new(self.scan(start, end, direction).map(|row| {
            let (key, value) = row?;
            Ok((key, LazyValue::Loaded(value)))
        }))
    }

    /// Writes rows as one atomic sorted run. `fill` passes the rows to the sink. When this function
    /// returns, the rows are durable and visible. After a crash or an error, the store contains
    /// all of these rows or none. Sorted runs are written one after another, while reads and
    /// [`Engine::maintain`] continue.
    ///
    /// # Errors
    /// Fails if the sorted run cannot be written, or if `fill` fails. After an error with
    /// [`EngineError::is_full`], the disk space of the run is free again and the caller may retry.
    fn ingest(
        &self,
        fill: &mut dyn FnMut(&mut dyn RowSink) -> Result<(), EngineError>,
    ) -> Result<(), EngineError>;

    /// Sets the filter that decides which rows compaction removes. Without a filter, compaction
    /// keeps all rows.
    fn set_drop_filter(&self, filter: Box<DropFilter>);

    /// Runs one step of compaction if it is due. A step usually processes some hundred megabytes.
    /// Returns whether more steps may be due.
    ///
    /// # Errors
    /// Fails if the store cannot be read or written, or is damaged. A call that failed on a full
    /// disk can be retried.
    fn maintain(&self) -> Result<bool, EngineError>;

    /// Frees some space of deleted rows, for a disk that is almost full. Returns whether another
    /// call may free more. In total, it writes more data than [`Engine::maintain`].
    ///
    /// # Errors
    /// See [`Engine::maintain`].
    fn reclaim(&self) -> Result<bool, EngineError> {
        self.maintain()
    }

    /// Tells the engine that all rows from `start` up to `end` are unneeded. The engine may remove
    /// some of them immediately, without writing data. The range may contain only rows that the
    /// [`DropFilter`] accepts. No call of [`Engine::ingest`] may run at the same time.
    ///
    /// # Errors
    /// See [`Engine::maintain`].
    fn drop_range(&self, _start: &[u8], _end: &[u8]) -> Result<(), EngineError> {
        Ok(())
    }

    /// Rewrites the whole store without deleted and unneeded rows. This frees their space at once,
    /// but reads and writes all data.
    ///
    /// # Errors
    /// See [`Engine::maintain`].
    fn compact(&self) -> Result<(), EngineError>;

    /// Reads all data on disk and compares it with its checksums, so that it finds every changed
    /// bit. The iterator reads only when the caller requests the next part, so the caller controls
    /// the speed. It skips files that compaction has replaced. Data in the page cache is read from
    /// there.
    fn scrub(&self) -> Scrub;

    /// Returns the size of all rows on disk.
    fn disk_bytes(&self) -> u64;

    /// Returns an upper limit for the space that compaction can free. Each row that is not merged
    /// yet may replace an older row of the same size.
    fn reclaimable_bytes(&self) -> u64;

    /// Returns the size of the rows that are not merged with the oldest ones yet. [`Engine::reclaim`]
    /// may need space for a copy of them. It includes the large values that are about to be removed.
    fn unmerged_bytes(&self) -> u64 {
        self.reclaimable_bytes()
    }
}

/// All keys are lower than this one, which an engine may use for itself.
pub(crate) const END: &[u8] = &[0xff; 32];

/// Asserts that an engine can store this key.
pub(crate) fn assert_key(key: &[u8]) {
    assert!(!key.is_empty() && key < END, "a key is not empty, and is lower than the reserved one");
}

/// Whether no key can be between these bounds.
pub(crate) fn is_empty(start: Bound<&[u8]>, end: Bound<&[u8]>) -> bool {
    match (start, end) {
        (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        (Bound::Included(start), Bound::Included(end)) => start > end,
        (Bound::Excluded(start), Bound::Included(end))
        | (Bound::Included(start) | Bound::Excluded(start), Bound::Excluded(end)) => start >= end,
    }
}
