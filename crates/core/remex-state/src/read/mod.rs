//! Reads keys, ranges of keys, and changes, at the newest or an older revision.
//!
//! A read searches the layers from the newest to the oldest. It sees either all writes of a command
//! or none: the caller holds a reference to the state while the read copies data from the buffers,
//! and the read of the engine uses a consistent view.

mod bounds;
mod changes;
mod counts;
mod cursor;
mod history;
mod list;
mod merge;
mod past;
mod scan;
mod time;

use std::cmp::Ordering;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{GetResponse, Key, KeyRange, Record, Revision};

use crate::buffer::Lookup;
use crate::error::{Fatal, ReadError};
use crate::state::State;

pub(crate) use bounds::Bounds;
pub use changes::{ChangePage, ChangedKeys};
pub(crate) use counts::Counts;
pub use history::history;
pub use list::{list, list_short};
pub use scan::RangeScan;
pub use time::revision_at;

impl<E: Engine> State<E> {
    /// Reads a key at the newest or the requested revision.
    ///
    /// # Errors
    /// Returns an error if the revision is no longer available or does not exist yet, or if the
    /// engine fails.
    pub fn get(&self, key: &Key, at: Option<Revision>) -> Result<GetResponse, ReadError> {
        let (revision, at) = match at {
            Some(_) => self.readable(at, &KeyRange::single(key))?,
            None => (self.revision(), None),
        };
        // The record cache is faster than the write buffer, and its records are always the newest ones.
        if let Some(record) = self.lower.record_cache.get(key.bytes(), Bytes::copy_from_slice)
            && record.mod_revision <= revision
        {
            return Ok(GetResponse { revision, record: Some(record) });
        }
        Ok(GetResponse { revision, record: self.record_at(key.bytes(), at)? })
    }

    /// Returns the record of a key at a readable revision. `None` means the newest revision.
    pub(crate) fn record_at(
        &self,
        key: &Bytes,
        at: Option<Revision>,
    ) -> Result<Option<Record>, Fatal> {
        match self.active.chain(key).map_or(Lookup::Unknown, |chain| chain.at(at)) {
            Lookup::Record(record) => Ok(Some(record.clone())),
            Lookup::Absent => Ok(None),
            Lookup::Unknown => self.lower.record(key, at),
        }
    }

    /// Checks that the history has all keys of a range at a revision.
    fn check_stored(&self, range: &KeyRange, at: Revision) -> Result<(), ReadError> {
        self.check_retained(range, at)?;
        self.forgotten.current.check(range, at)
    }

    /// Returns the revision that a read uses. The second value is `None` if this is the newest
    /// revision.
    fn readable(
        &self,
        at: Option<Revision>,
        range: &KeyRange,
    ) -> Result<(Revision, Option<Revision>), ReadError> {
        let current = self.revision();
        let Some(at) = at else { return Ok((current, None)) };
        self.check_stored(range, at)?;
        self.check_not_skipped(at)?;
        match at.cmp(&current) {
            Ordering::Less => Ok((at, Some(at))),
            Ordering::Equal => Ok((current, None)),
            Ordering::Greater => Err(ReadError::Future { current }),
        }
    }
}
