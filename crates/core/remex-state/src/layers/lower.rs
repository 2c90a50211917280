//! The layers of the store below the active write buffer: a cache of records, the frozen write
//! buffer during a flush, and the engine.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Direction, Engine};
use remex_model::Revision;

use super::buffer::{Buffer, Lookup};
use super::lazy_record::{LazyRecord, PartialRecord};
use super::record::StoredRecord;
use super::record_cache::RecordCache;
use super::rows;
use crate::error::Fatal;

/// The parts of the store other than the active write buffer.
#[derive(Debug)]
pub(crate) struct LowerLayers<E> {
    pub(crate) engine: Arc<E>,
    /// The buffer that is being written to the engine. The engine may contain it already. Reads
    /// must search this buffer first.
    pub(crate) frozen: Option<Arc<Buffer>>,
    pub(super) record_cache: RecordCache,
}

impl<E: Engine> LowerLayers<E> {
    /// Returns the record of a key at an available revision, without searching the record cache. `None` means the
    /// newest revision.
    pub(crate) fn record(
        &self,
        key: &Bytes,
        at: Option<Revision>,
    ) -> Result<Option<StoredRecord>, Fatal> {
        match self.look_up_frozen(key, at) {
            Lookup::Record(record) => Ok(Some(record.clone())),
            Lookup::Absent => Ok(None),
            Lookup::Unknown => {
                let found = read_stored(&*self.engine, key, at)?;
                if let (None, Some(record)) = (at, &found) {
                    self.record_cache.add(key, record);
                }
                Ok(found)
            }
        }
    }

    /// Like [`Self::record`], but leaves a large value unread.
    pub(crate) fn lazy_record(
        &self,
        key: &Bytes,
        at: Option<Revision>,
    ) -> Result<Option<LazyRecord>, Fatal> {
        match self.look_up_frozen(key, at) {
            Lookup::Record(record) => Ok(Some(LazyRecord::Loaded(record.clone()))),
            Lookup::Absent => Ok(None),
            Lookup::Unknown => find_stored(&*self.engine, key, at),
        }
    }

    /// Returns the newest record of a key as a copy, which does not keep log entries in memory.
    pub(crate) fn base(&self, key: &Bytes) -> Result<Option<StoredRecord>, Fatal> {
        Ok(self.base_with(key, true, Bytes::copy_from_slice)?.map(|base| base.record))
    }

    /// Like [`Self::base`]. `copy` copies a value out of the record cache. Without `needs_value`, a large value in
    /// the engine stays unread.
    pub(crate) fn base_with(
        &self,
        key: &Bytes,
        needs_value: bool,
        copy: impl FnOnce(&[u8]) -> Bytes,
    ) -> Result<Option<PartialRecord>, Fatal> {
        if let Some(record) = self.record_cache.get(key, copy) {
            return Ok(Some(record.into()));
        }
        match self.look_up_frozen(key, None) {
            Lookup::Record(record) => Ok(Some(record.clone().into_owned().into())),
            Lookup::Absent => Ok(None),
            Lookup::Unknown if needs_value => {
                Ok(read_stored(&*self.engine, key, None)?.map(Into::into))
            }
            Lookup::Unknown => {
                find_stored(&*self.engine, key, None)?.map(|it| it.read(false)).transpose()
            }
        }
    }

    /// Prepares the reads of the newest records of these keys, so that they wait for memory and disk at the same time.
    pub(crate) fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a [u8]>, needs_values: bool) {
        let missing = self.record_cache.prefetch(keys);
        if missing.len() > 1 {
            let mut row_keys = missing.into_iter().map(|key| {
                let mut row_key = Vec::new();
                rows::current_key(key, &mut row_key);
                row_key
            });
            self.engine.read_ahead(&mut row_keys, needs_values);
        }
    }

    fn look_up_frozen(&self, key: &Bytes, at: Option<Revision>) -> Lookup<&StoredRecord> {
        let chain = self.frozen.as_ref().and_then(|frozen| frozen.chain(key));
        chain.map_or(Lookup::Unknown, |chain| chain.at(at))
    }
}

/// Reads the record of a key from the engine.
fn read_stored<E: Engine>(
    engine: &E,
    key: &[u8],
    at: Option<Revision>,
) -> Result<Option<StoredRecord>, Fatal> {
    if at.is_some() {
        // The current value may not be the wanted one.
        return find_stored(engine, key, at)?.map(LazyRecord::load).transpose();
    }
    let mut row_key = Vec::new();
    rows::current_key(key, &mut row_key);
    engine.get(&row_key)?.map(|row| StoredRecord::decode("current", row)).transpose()
}

/// Like [`read_stored`], but leaves a large value unread.
fn find_stored<E: Engine>(
    engine: &E,
    key: &[u8],
    at: Option<Revision>,
) -> Result<Option<LazyRecord>, Fatal> {
    let mut row_key = Vec::new();
    rows::current_key(key, &mut row_key);
    let current = engine.get_lazy(&row_key)?.map(LazyRecord::current).transpose()?;
    match (at, &current) {
        (Some(at), Some(record)) if record.mod_revision() > at => read_history(engine, key, at),
        (Some(at), None) => read_history(engine, key, at),
        _ => Ok(current),
    }
}

/// Reads the record of a key at an older revision from the table `history`. This is the first
/// record that was replaced after the revision, unless it was also created after the revision.
pub(crate) fn read_history<E: Engine>(
    engine: &E,
    key: &[u8],
    at: Revision,
) -> Result<Option<LazyRecord>, Fatal> {
    let (mut start, mut end) = (Vec::new(), Vec::new());
    rows::history_key(key, at, &mut start);
    rows::history_key(key, Revision(u64::MAX), &mut end);
    let mut rows = engine.scan_lazy(
        Bound::Excluded(&start),
        Bound::Included(&end),
        Direction::Forward,
        u64::MAX,
    );
    let Some(row) = rows.next() else { return Ok(None) };
    let record = LazyRecord::replaced(row?.1)?;
    Ok(record.filter(|record| record.mod_revision() <= at))
}
