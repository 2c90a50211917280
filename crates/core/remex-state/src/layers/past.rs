//! Reads the rows of the engine in order, at the newest or an older revision.

use std::iter::Peekable;
use std::ops::Bound;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use remex_engine::{Direction, Engine, LazyRow, LazyRows};
use remex_model::Revision;

use super::bounds::Bounds;
use super::buffer::Lookup;
use super::lazy_record::LazyRecord;
use super::lower::read_history;
use super::rows;
use crate::error::Fatal;

/// Number of `history` rows of one key that are read one by one. Then the iterator skips the
/// remaining rows, which costs about as much as reading this number.
const LINEAR_ROWS: usize = 16;

/// A key in a write buffer or in the engine, with its record at the requested revision.
pub(crate) type Found = Result<(Bytes, Lookup<LazyRecord>), Fatal>;

/// Reads the table `current`. Records that were written after the revision `at` are
/// [`Lookup::Unknown`].
pub(crate) fn stored_current<E: Engine>(
    engine: &E,
    bounds: &Bounds,
    direction: Direction,
    at: Option<Revision>,
    deleted_cost_max: u64,
) -> impl Iterator<Item = Found> + Send + use<E> {
    let row_key = |key: &Bytes| {
        let mut out = Vec::new();
        rows::current_key(key, &mut out);
        out
    };
    let start = match &bounds.start {
        Bound::Unbounded => Bound::Included(vec![rows::CURRENT]),
        bound => bound.as_ref().map(row_key),
    };
    let end = match &bounds.end {
        Bound::Unbounded => Bound::Excluded(vec![rows::CURRENT + 1]),
        bound => bound.as_ref().map(row_key),
    };
    engine.scan_lazy(slice(&start), slice(&end), direction, deleted_cost_max).map(move |row| {
        let (mut key, value) = row?;
        // Removes the byte of the table. `slice` would allocate a reference count.
        key.advance(1);
        let record = LazyRecord::current(value)?;
        let is_old = at.is_none_or(|at| record.mod_revision() <= at);
        Ok((key, if is_old { Lookup::Record(record) } else { Lookup::Unknown }))
    })
}

/// Reads the table `history`, which contains replaced records, one key at a time. The result for a
/// key is [`Lookup::Unknown`] if the table has no record that was valid at the revision `at`.
pub(crate) struct StoredHistory<E: Engine> {
    engine: Arc<E>,
    at: Revision,
    direction: Direction,
    /// Start of the rows that were not read yet. To skip rows, the scan begins again with a smaller
    /// range.
    start: Bound<Vec<u8>>,
    end: Bound<Vec<u8>>,
    rows: Peekable<LazyRows>,
}

impl<E: Engine> StoredHistory<E> {
    pub(crate) fn new(engine: Arc<E>, bounds: &Bounds, direction: Direction, at: Revision) -> Self {
        let before = |key: &Bytes| {
            let mut out = Vec::new();
            rows::history_bound(key, &mut out);
            out
        };
        let after = |key: &Bytes| {
            let mut out = Vec::new();
            rows::history_key(key, Revision(u64::MAX), &mut out);
            out
        };
        let start = match &bounds.start {
            Bound::Unbounded => Bound::Included(vec![rows::HISTORY]),
            Bound::Included(key) => Bound::Included(before(key)),
            Bound::Excluded(key) => Bound::Excluded(after(key)),
        };
        let end = match &bounds.end {
            Bound::Unbounded => Bound::Excluded(vec![rows::HISTORY + 1]),
            Bound::Included(key) => Bound::Included(after(key)),
            Bound::Excluded(key) => Bound::Excluded(before(key)),
        };
        let rows = scan(&*engine, &start, &end, direction).peekable();
        Self { engine, at, direction, start, end, rows }
    }

    /// Returns the key of `row`, and the value that this key had at the revision `at`.
    fn key(&mut self, row: LazyRow) -> Found {
        let (row_key, value) = row?;
        let (key, superseded) = rows::parse_history_key(&row_key)?;
        let prefix = row_key.slice(..row_key.len() - 8);
        let at = self.at;
        // The wanted record is the first record that was replaced after the revision `at`.
        let mut first = Some((superseded, value)).filter(|(by, _)| *by > at);
        for read in 1.. {
            let same = |row: &LazyRow| {
                matches!(row, Ok((other, _)) if other.len() == row_key.len()
                    && other.starts_with(&prefix))
            };
            let Some(row) = self.rows.next_if(same) else { break };
            if read == LINEAR_ROWS {
                self.skip_key(&prefix);
                let record = read_history(&*self.engine, &key, at)?;
                return Ok((key, record.map_or(Lookup::Unknown, Lookup::Record)));
            }
            let (row_key, value) = row?;
            let superseded = rows::superseded(&row_key).ok_or_else(|| rows::bad_key("history"))?;
            if superseded > at && first.as_ref().is_none_or(|(by, _)| superseded < *by) {
                first = Some((superseded, value));
            }
        }
        let Some((_, value)) = first else { return Ok((key, Lookup::Unknown)) };
        let record = LazyRecord::replaced(value)?;
        let record = record.filter(|record| record.mod_revision() <= at);
        Ok((key, record.map_or(Lookup::Unknown, Lookup::Record)))
    }

    /// Skips the remaining rows of a key.
    fn skip_key(&mut self, prefix: &[u8]) {
        match self.direction {
            Direction::Forward => {
                self.start = Bound::Excluded([prefix, &[0xff; 8]].concat());
            }
            Direction::Backward => self.end = Bound::Excluded(prefix.to_vec()),
        }
        self.rows = scan(&*self.engine, &self.start, &self.end, self.direction).peekable();
    }
}

impl<E: Engine> Iterator for StoredHistory<E> {
    type Item = Found;

    fn next(&mut self) -> Option<Found> {
        let row = self.rows.next()?;
        Some(self.key(row))
    }
}

fn scan<E: Engine>(
    engine: &E,
    start: &Bound<Vec<u8>>,
    end: &Bound<Vec<u8>>,
    direction: Direction,
) -> LazyRows {
    engine.scan_lazy(slice(start), slice(end), direction, u64::MAX)
}

fn slice(bound: &Bound<Vec<u8>>) -> Bound<&[u8]> {
    bound.as_ref().map(Vec::as_slice)
}
