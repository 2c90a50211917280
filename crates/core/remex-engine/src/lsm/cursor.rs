//! Reads the rows of all sorted runs in the order of their keys.
//!
//! A forward scan of indexed keys finds its blocks in the `key_index`, and reads them with `block_rows`. Other scans use
//! the iterators of the storage library.

use std::cmp::Ordering;
use std::ops::{Bound, Range};

use super::block_rows::BlockRows;
use super::key_index::IndexedTable;
use super::library::{self, TableRow, UserKey};
use super::version::Version;
use super::view::View;
use crate::Direction;

/// The first and the last key of a scan.
pub(super) type Bounds = (Bound<UserKey>, Bound<UserKey>);

/// All versions of the keys in a range, with the newest version of a key first. Each call must get the same view.
pub(super) struct Versions {
    bounds: Bounds,
    direction: Direction,
    cursors: Vec<Cursor>,
    /// The positions of the cursors that have a version, in the order of these versions.
    order: Vec<usize>,
}

impl Versions {
    pub(super) fn new(view: &View, bounds: Bounds, direction: Direction) -> library::Result<Self> {
        let (start, end) = as_slices(&bounds);
        let mut cursors = Vec::with_capacity(view.runs.len());
        for (run, tables) in view.runs.iter().enumerate() {
            let overlaps = |it: &IndexedTable, bounds| it.table.overlaps(bounds);
            let tables = tables.partition_point(|it| !overlaps(it, (start, Bound::Unbounded)))
                ..tables.partition_point(|it| overlaps(it, (Bound::Unbounded, end)));
            let mut cursor = Cursor { run, tables, source: None, version: Version::default() };
            if cursor.advance(view, &bounds, direction)? {
                cursors.push(cursor);
            }
        }
        let mut order: Vec<usize> = (0..cursors.len()).collect();
        order.sort_by(|a, b| cursors[*a].compare(&cursors[*b], direction));
        Ok(Self { bounds, direction, cursors, order })
    }

    pub(super) fn first(&self) -> Option<&Version> {
        Some(&self.cursors[*self.order.first()?].version)
    }

    /// Like [`Self::first`], but reads the version if only its key is known.
    pub(super) fn read_first(&mut self, view: &View) -> library::Result<Option<&Version>> {
        let Some(&first) = self.order.first() else { return Ok(None) };
        let Cursor { run, source, version, .. } = &mut self.cursors[first];
        if let (true, Some(Source::Blocks(table, rows))) = (version.is_unread, source) {
            rows.complete(&view.runs[*run][*table], &view.indexing, version)?;
        }
        Ok(Some(version))
    }

    /// Removes the first version.
    pub(super) fn advance(&mut self, view: &View) -> library::Result<()> {
        let Self { bounds, direction, cursors, order } = self;
        let Some(&first) = order.first() else { return Ok(()) };
        if !cursors[first].advance(view, bounds, *direction)? {
            order.remove(0);
            return Ok(());
        }
        let is_earlier =
            |other: &usize| cursors[*other].compare(&cursors[first], *direction).is_lt();
        // Most rows are in one of a few large runs, so the cursor often stays the first.
        if order.get(1).is_some_and(is_earlier) {
            let end = 2 + order[2..].partition_point(is_earlier);
            order.copy_within(1..end, 0);
            order[end - 1] = first;
        }
        Ok(())
    }
}

fn as_slices((start, end): &Bounds) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (start.as_ref().map(|key| &key[..]), end.as_ref().map(|key| &key[..]))
}

/// A position in one sorted run.
struct Cursor {
    run: usize,
    /// The tables of the run that are not opened yet.
    tables: Range<usize>,
    source: Option<Source>,
    version: Version,
}

/// The remaining rows of a table.
enum Source {
    Library(Box<dyn DoubleEndedIterator<Item = library::Result<TableRow>> + Send>),
    Blocks(usize, BlockRows),
}

impl Cursor {
    /// Orders by key, and then puts the newest run first.
    fn compare(&self, other: &Self, direction: Direction) -> Ordering {
        match direction {
            Direction::Forward => self.version.key.cmp(&other.version.key),
            Direction::Backward => other.version.key.cmp(&self.version.key),
        }
        .then(self.run.cmp(&other.run))
    }

    /// Moves to the next version, and returns whether there is one.
    fn advance(
        &mut self,
        view: &View,
        bounds: &Bounds,
        direction: Direction,
    ) -> library::Result<bool> {
        let (tables, version) = (&view.runs[self.run], &mut self.version);
        loop {
            let has_version = match &mut self.source {
                Some(Source::Blocks(table, rows)) => {
                    rows.advance(&tables[*table], &view.indexing, as_slices(bounds), version)?
                }
                Some(Source::Library(rows)) => {
                    next(rows, direction).transpose()?.map(|row| version.set(row)).is_some()
                }
                None => false,
            };
            if has_version {
                return Ok(true);
            }
            let Some(position) = next(&mut self.tables, direction) else { return Ok(false) };
            let table = &tables[position];
            let blocks = match direction {
                Direction::Forward => table.blocks_between(as_slices(bounds), &view.indexing),
                Direction::Backward => None,
            };
            self.source = Some(match blocks {
                Some(blocks) => Source::Blocks(position, BlockRows::new(blocks)),
                None => Source::Library(Box::new(table.table.range(bounds.clone()))),
            });
        }
    }
}

fn next<I: DoubleEndedIterator>(items: &mut I, direction: Direction) -> Option<I::Item> {
    match direction {
        Direction::Forward => items.next(),
        Direction::Backward => items.next_back(),
    }
}
