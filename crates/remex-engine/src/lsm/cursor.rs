//! Reads the rows of all sorted runs in the order of their keys.
//!
//! The iterators of the storage library search, cache and copy more than a listing needs. So a forward
//! scan of indexed keys finds its blocks in the `key_index`, and reads many of them with one system
//! call. It does not use the block cache, whose lookups would cost as much as these reads.

use std::cmp::Ordering;
use std::ops::{Bound, Range, RangeBounds};
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use lsm_tree::table::Block;
use lsm_tree::table::data_block::DataBlockParsedItem;
use lsm_tree::{InternalValue, SeqNo, Slice, UserKey};

use super::key_index::{IndexedTable, Indexing, data_block, write_key};
use super::view::{View, to_bytes};
use crate::Direction;

/// The first read of a long range has this size, because the scan may stop early. Each further read is twice as long.
const READ_BYTES_MIN: u64 = 8 * 1024;
const READ_BYTES_MAX: u64 = 64 * 1024;

/// The first and the last key of a scan.
pub(super) type Bounds = (Bound<UserKey>, Bound<UserKey>);

/// A row or a tombstone in one table.
#[derive(Default)]
pub(super) struct Version {
    pub(super) key: Vec<u8>,
    /// The highest number belongs to the newest version of a key.
    pub(super) seqno: SeqNo,
    /// The place of the value in `data`. A tombstone has none.
    value: Option<Range<usize>>,
    data: Slice,
}

impl Version {
    fn set(&mut self, row: InternalValue) {
        row.key.user_key[..].clone_into(&mut self.key);
        self.value = (!row.is_tombstone()).then(|| 0..row.value.len());
        (self.seqno, self.data) = (row.key.seqno, row.value);
    }

    pub(super) fn value_bytes(&self) -> usize {
        self.value.as_ref().map_or(0, Range::len)
    }

    /// Returns `None` for a tombstone.
    pub(super) fn value(&self) -> Option<Bytes> {
        Some(to_bytes(&self.data, self.value.clone()?))
    }
}

/// All versions of the keys in a range. Each call must get the same view.
pub(super) struct Versions {
    bounds: Bounds,
    direction: Direction,
    cursors: Vec<Cursor>,
    /// The positions of the cursors that have a version, in the order of these versions.
    order: Vec<usize>,
}

impl Versions {
    pub(super) fn new(view: &View, bounds: Bounds, direction: Direction) -> lsm_tree::Result<Self> {
        let (start, end) = as_slices(&bounds);
        let mut cursors = Vec::with_capacity(view.runs.len());
        for (run, tables) in view.runs.iter().enumerate() {
            let overlaps = |it: &IndexedTable, bounds| {
                it.table.metadata.key_range.overlaps_with_bounds(&bounds)
            };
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

    /// Removes the first version.
    pub(super) fn advance(&mut self, view: &View) -> lsm_tree::Result<()> {
        let Self { bounds, direction, cursors, order } = self;
        let Some(&first) = order.first() else { return Ok(()) };
        if !cursors[first].advance(view, bounds, *direction)? {
            order.remove(0);
            return Ok(());
        }
        // Most rows are in one of a few large runs, so this loop ends soon.
        for next in 1..order.len() {
            if cursors[first].compare(&cursors[order[next]], *direction).is_le() {
                break;
            }
            order.swap(next - 1, next);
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
    Library(Box<dyn DoubleEndedIterator<Item = lsm_tree::Result<InternalValue>> + Send>),
    Blocks(usize, BlockRows),
}

impl Cursor {
    /// Orders by key, and then puts the newest version first.
    fn compare(&self, other: &Self, direction: Direction) -> Ordering {
        let (own, other) = (&self.version, &other.version);
        match direction {
            Direction::Forward => own.key.cmp(&other.key),
            Direction::Backward => other.key.cmp(&own.key),
        }
        .then(other.seqno.cmp(&own.seqno))
    }

    /// Moves to the next version, and returns whether there is one.
    fn advance(
        &mut self,
        view: &View,
        bounds: &Bounds,
        direction: Direction,
    ) -> lsm_tree::Result<bool> {
        let (tables, version) = (&view.runs[self.run], &mut self.version);
        loop {
            let has_version = match &mut self.source {
                Some(Source::Blocks(table, rows)) => {
                    rows.advance(&tables[*table], &view.indexing, bounds, version)?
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

/// The rows of adjacent blocks of an indexed table.
struct BlockRows {
    /// The blocks that are not read yet.
    blocks: Range<usize>,
    /// Blocks as they are in the file. Those before `decoded_bytes` are used up.
    stored: Vec<u8>,
    decoded_bytes: usize,
    /// The remaining rows of the current block, from the last to the first.
    rows: Vec<DataBlockParsedItem>,
}

impl BlockRows {
    fn new(blocks: Range<usize>) -> Self {
        Self { blocks, stored: Vec::new(), decoded_bytes: 0, rows: Vec::new() }
    }

    /// Replaces `version` by the next one, and returns whether there is one.
    fn advance(
        &mut self,
        table: &IndexedTable,
        indexing: &Indexing,
        bounds: &Bounds,
        version: &mut Version,
    ) -> lsm_tree::Result<bool> {
        loop {
            while let Some(row) = self.rows.pop() {
                write_key(&row, &version.data, &mut version.key);
                if RangeBounds::<[u8]>::contains(&as_slices(bounds), &version.key[..]) {
                    version.seqno = row.seqno + table.table.global_seqno();
                    version.value = row.value.map(|value| value.0..value.1);
                    return Ok(true);
                }
            }
            if self.decoded_bytes == self.stored.len() {
                if self.blocks.is_empty() {
                    return Ok(false);
                }
                self.read(table, indexing)?;
            }
            let mut rest = &self.stored[self.decoded_bytes..];
            let compression = table.table.metadata.data_block_compression;
            let block = data_block(Block::from_reader(&mut rest, compression)?)?;
            self.decoded_bytes = self.stored.len() - rest.len();
            // This was one large block, which should not be in memory twice.
            if self.stored.len() as u64 > READ_BYTES_MAX {
                (self.stored, self.decoded_bytes) = (Vec::new(), 0);
            }
            self.rows.extend(block.iter());
            self.rows.reverse();
            version.data = block.inner.data;
        }
    }

    /// Reads the next blocks from the file.
    fn read(&mut self, table: &IndexedTable, indexing: &Indexing) -> lsm_tree::Result<()> {
        let offsets = &table.block_offsets()[self.blocks.start..=self.blocks.end];
        let (start, end) = (offsets[0], offsets[offsets.len() - 1]);
        let bytes_max = match end - start <= READ_BYTES_MAX {
            true => READ_BYTES_MAX,
            false => (2 * self.stored.len() as u64).clamp(READ_BYTES_MIN, READ_BYTES_MAX),
        };
        let blocks = offsets[1..].iter().take_while(|end| *end - start <= bytes_max).count().max(1);
        let bytes = usize::try_from(offsets[blocks] - start).map_err(std::io::Error::other)?;
        self.stored.resize(bytes, 0);
        table.file(indexing)?.read_exact_at(&mut self.stored, start)?;
        (self.blocks.start, self.decoded_bytes) = (self.blocks.start + blocks, 0);
        Ok(())
    }
}
