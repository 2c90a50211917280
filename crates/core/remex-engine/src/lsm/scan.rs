//! Iterator over the rows of a scan.

use std::io;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use super::cursor::Versions;
use super::key_index::IndexedTable;
use super::library::{self, UserKey, convert_error, locate_damage};
use super::values::{Reference, ValueSource, Windows};
use super::view::View;
use crate::engine::{END, is_empty};
use crate::{
    Direction, EngineError, LazyRows, LazyValue, Row, Rows, SEEK_COST, range_through, row_cost,
};

/// A sequence of tombstones becomes a gap if reading it has cost this much. A scan pays [`SEEK_COST`] before it looks
/// for a gap, and again for the seek, so a much shorter gap would save nothing.
const GAP_COST_MIN: u64 = 4 * SEEK_COST;

/// An iterator that ends after the first read error, because the storage library does not define
/// what follows. The error contains the name of the damaged file.
pub(super) struct Scan {
    /// The rows of the tables. They are opened at the first read, and again after each gap. This
    /// field is dropped before the view, so it never holds the last reference to a table.
    versions: Option<Versions>,
    view: Arc<View>,
    /// The keys that remain to be read.
    start: Bound<Vec<u8>>,
    end: Bound<Vec<u8>>,
    direction: Direction,
    has_ended: bool,
    /// The scan fails after deleted rows with this cost.
    deleted_cost_left: u64,
    /// The sum of the [`row_cost`] of all rows that were passed. An unread value costs nothing.
    pub(super) cost: u64,
}

impl Scan {
    pub(super) fn new(
        view: Arc<View>,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Self {
        // The row `END` belongs to the engine, and callers must not see it.
        let end = if end == Bound::Unbounded { Bound::Excluded(END) } else { end };
        let (start, end) = (start.map(Vec::from), end.map(Vec::from));
        Self {
            versions: None,
            view,
            start,
            end,
            direction,
            has_ended: false,
            deleted_cost_left: u64::MAX,
            cost: 0,
        }
    }

    /// See [`crate::Engine::scan_lazy`].
    pub(super) fn limit(self, deleted_cost_max: u64) -> Self {
        Self { deleted_cost_left: deleted_cost_max, ..self }
    }

    /// Returns the next row that is not deleted. Skips known gaps, and records new ones.
    fn next_row(&mut self) -> library::Result<Option<(Bytes, Bytes)>> {
        // The first and the last tombstone before the row.
        let mut deleted: Option<(Bytes, Bytes)> = None;
        let (cost_before, mut cost_at_seek) = (self.cost, self.cost);
        let mut deleted_cost = 0;
        let row = loop {
            if deleted_cost >= self.deleted_cost_left {
                break Err(io::Error::other("the scan has reached its limit").into());
            }
            let key = match self.next_key()? {
                Some((key, None)) => key,
                Some((key, Some(value))) => break Ok(Some((key, value))),
                None => break Ok(None),
            };
            deleted_cost = self.cost - cost_before;
            if self.cost - cost_at_seek >= SEEK_COST && self.skip_gap(&key) {
                cost_at_seek = self.cost;
            }
            deleted = Some((deleted.map_or_else(|| key.clone(), |(first, _)| first), key));
        };
        self.deleted_cost_left = self.deleted_cost_left.saturating_sub(deleted_cost);
        if let Some((first, last)) = deleted.filter(|_| deleted_cost >= GAP_COST_MIN) {
            let gap = match self.direction {
                Direction::Forward => range_through(&first, &last),
                Direction::Backward => range_through(&last, &first),
            };
            self.view.gaps.insert(gap, deleted_cost);
        }
        row
    }

    /// Returns the next key with its newest value, or without a value if it is deleted.
    fn next_key(&mut self) -> library::Result<Option<(Bytes, Option<Bytes>)>> {
        if self.versions.is_none() {
            let (start, end) = self.bounds();
            if is_empty(start, end) {
                return Ok(None);
            }
            let bounds = (start.map(UserKey::from), end.map(UserKey::from));
            self.versions = Some(Versions::new(&self.view, bounds, self.direction)?);
        }
        let versions = self.versions.as_mut().expect("the tables were just opened");
        let Some(first) = versions.read_first(&self.view)? else { return Ok(None) };
        let (key, value) = (Bytes::copy_from_slice(&first.key), first.value());
        while let Some(version) = versions.first().filter(|it| it.key == key) {
            self.cost += row_cost(version.value_bytes());
            versions.advance(&self.view)?;
        }
        let passed = match self.direction {
            Direction::Forward => &mut self.start,
            Direction::Backward => &mut self.end,
        };
        match passed {
            Bound::Excluded(last) => key[..].clone_into(last),
            Bound::Included(_) | Bound::Unbounded => *passed = Bound::Excluded(key.to_vec()),
        }
        Ok(Some((key, value)))
    }

    /// Continues after the gap that contains a key. Returns whether there is such a gap.
    fn skip_gap(&mut self, key: &[u8]) -> bool {
        let Some(gap) = self.view.gaps.find(key) else { return false };
        match self.direction {
            Direction::Forward => self.start = Bound::Included(gap.end[..].into()),
            Direction::Backward => self.end = Bound::Excluded(gap.start[..].into()),
        }
        self.versions = None;
        true
    }

    fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        (self.start.as_ref().map(|key| &key[..]), self.end.as_ref().map(|key| &key[..]))
    }

    /// Searches for damage in the tables that could contain the next row.
    fn locate_damage(&self, error: library::Error) -> EngineError {
        let ahead = |it: &&Arc<IndexedTable>| it.table.overlaps(self.bounds());
        let mut near = Vec::new();
        for run in &self.view.runs {
            // The last key, the next one and the row after it can each be in another table.
            match self.direction {
                Direction::Forward => near.extend(run.iter().filter(ahead).take(3)),
                Direction::Backward => near.extend(run.iter().rev().filter(ahead).take(3)),
            }
        }
        let near = near.into_iter().map(|it| &it.table);
        locate_damage(convert_error(error), near)
    }
}

impl Iterator for Scan {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        if self.has_ended {
            return None;
        }
        let row = self.next_row().map_err(|error| self.locate_damage(error)).transpose();
        self.has_ended = !matches!(row, Some(Ok(_)));
        row
    }
}

/// Replaces the references in the rows of a scan by values that the caller can read later.
pub(super) fn with_lazy_values(scan: Scan) -> LazyRows {
    let source = ValueSource::new(Arc::clone(&scan.view));
    Box::new(scan.map(move |row| {
        let (key, stored) = row?;
        match Reference::decode(&stored) {
            Some(reference) => Ok((key, source.value(reference))),
            None => Ok((key, LazyValue::Loaded(stored))),
        }
    }))
}

/// Replaces the references in the rows of a scan by their values.
pub(super) fn with_values(mut scan: Scan, mut windows: Windows) -> Rows {
    if scan.view.values.is_unused() {
        return Box::new(scan);
    }
    let view = Arc::clone(&scan.view);
    let mut resolve = move |(key, row): (Bytes, Bytes)| {
        let value = match Reference::decode(&row) {
            Some(reference) => view.reader().read_row(&key, reference, &mut windows)?,
            None => Some(row),
        };
        Ok(value.map(|value| (key, value)))
    };
    Box::new(std::iter::from_fn(move || {
        let row = scan.find_map(|row| row.and_then(&mut resolve).transpose())?;
        scan.has_ended = row.is_err();
        Some(row)
    }))
}
