//! Reads keys, ranges of keys, and changes, at the newest or an older revision.
//!
//! A read searches the layers from the newest to the oldest. It sees either all writes of a command
//! or none: the caller holds a reference to the state while the read copies data from the buffers,
//! and the read of the engine uses a consistent view.

mod bounds;
mod changes;
mod counts;
mod cursor;
mod list;
mod merge;
mod past;
mod scan;

use std::cmp::Ordering;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{GetResponse, Key, KeyRange, Revision};

use crate::buffer::Lookup;
use crate::error::ReadError;
use crate::state::State;

pub(crate) use bounds::Bounds;
pub use changes::{ChangePage, ChangedKeys};
pub(crate) use counts::Counts;
pub use list::list;
pub use scan::RangeScan;

impl<E: Engine> State<E> {
    /// Reads a key at the newest or the requested revision.
    ///
    /// # Errors
    /// Returns an error if the revision is no longer available or does not exist yet, or if the
    /// engine fails.
    pub fn get(&self, key: &Key, at: Option<Revision>) -> Result<GetResponse, ReadError> {
        let (revision, at) = self.readable(at, || self.oldest_in(&KeyRange::single(key)))?;
        // The record cache is faster than the write buffer, and its records are always the newest ones.
        if let Some(record) = self.lower.record_cache.get(key.bytes(), Bytes::copy_from_slice)
            && record.mod_revision <= revision
        {
            return Ok(GetResponse { revision, record: Some(record) });
        }
        let chain = self.active.chain(key.bytes());
        let record = match chain.map_or(Lookup::Unknown, |chain| chain.at(at)) {
            Lookup::Record(record) => Some(record.clone()),
            Lookup::Absent => None,
            Lookup::Unknown => self.lower.record(key.bytes(), at)?,
        };
        Ok(GetResponse { revision, record })
    }

    /// Returns the revision that a read uses. The second value is `None` if this is the newest
    /// revision.
    fn readable(
        &self,
        at: Option<Revision>,
        oldest: impl FnOnce() -> Revision,
    ) -> Result<(Revision, Option<Revision>), ReadError> {
        let current = self.revision();
        let Some(at) = at else { return Ok((current, None)) };
        let oldest = oldest();
        if at < oldest {
            return Err(ReadError::Compacted { oldest });
        }
        self.check_not_skipped(at)?;
        match at.cmp(&current) {
            Ordering::Less => Ok((at, Some(at))),
            Ordering::Equal => Ok((current, None)),
            Ordering::Greater => Err(ReadError::Future { current }),
        }
    }
}
