//! Reads the rows of adjacent blocks of an indexed table.
//!
//! The iterators of the storage library search and copy more than a listing needs. This reader uses the same
//! block cache, and reads many missing blocks with one system call. The index knows the key of a block
//! with only one row, as most values from 4 KiB on have. Such a block is not read if a newer run has replaced its row.

use std::fs::File;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering;

use super::key_index::{IndexedTable, Indexing};
use super::library::{self, Block, BlockRow};
use super::version::Version;

/// The first read of a long range has this size, because the scan may stop early. Each further read is twice as long as
/// the used part of the previous one.
const READ_BYTES_MIN: u64 = 8 * 1024;
/// Limits the memory of a scan, which keeps one such buffer for each sorted run.
pub(super) const READ_BYTES_MAX: u64 = 64 * 1024;

/// A full cache takes the blocks of only one in this many reads. If scans exceed the cache, replacing its blocks costs more
/// than it saves.
const READS_PER_ADMISSION: u64 = 8;

pub(super) struct BlockRows {
    /// The blocks after the current one.
    blocks: Range<usize>,
    /// A part of the file, its position, and the size of the blocks that were decoded from it.
    stored: Vec<u8>,
    stored_start: u64,
    used_bytes: u64,
    /// Whether the cache takes the blocks of this part.
    is_admitted: bool,
    /// The remaining rows of the current block, from the last to the first.
    rows: Vec<BlockRow>,
}

impl BlockRows {
    pub(super) fn new(blocks: Range<usize>) -> Self {
        Self {
            blocks,
            stored: Vec::new(),
            stored_start: 0,
            used_bytes: 0,
            is_admitted: false,
            rows: Vec::new(),
        }
    }

    /// Replaces `version` by the next one, and returns whether there is one. If the index knows its key, it stays
    /// [unread](Version::is_unread).
    pub(super) fn advance(
        &mut self,
        table: &IndexedTable,
        indexing: &Indexing,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
        version: &mut Version,
    ) -> library::Result<bool> {
        let is_within = |key: &[u8]| RangeBounds::<[u8]>::contains(&bounds, key);
        loop {
            while self.next_row(version) {
                if is_within(&version.key) {
                    return Ok(true);
                }
            }
            let Some(number) = self.blocks.next() else { return Ok(false) };
            match table.only_key(number) {
                Some(key) if is_within(key) => {
                    version.set_unread(key);
                    return Ok(true);
                }
                Some(_) => {}
                None => self.open(table, indexing, version)?,
            }
        }
    }

    /// Reads the version that [`Self::advance`] has left unread.
    pub(super) fn complete(
        &mut self,
        table: &IndexedTable,
        indexing: &Indexing,
        version: &mut Version,
    ) -> library::Result<()> {
        self.open(table, indexing, version)?;
        match self.next_row(version) && table.only_key(self.current()) == Some(&version.key) {
            true => Ok(()),
            false => Err(io::Error::new(io::ErrorKind::InvalidData, "a block has changed").into()),
        }
    }

    /// Returns the number of the current block.
    fn current(&self) -> usize {
        self.blocks.start - 1
    }

    /// Replaces `version` by the next row of the current block, and returns whether there is one.
    fn next_row(&mut self, version: &mut Version) -> bool {
        let Some(row) = self.rows.pop() else { return false };
        row.write_key(&version.data, &mut version.key);
        version.value = row.value_range();
        version.is_unread = false;
        true
    }

    /// Finds the rows of the current block.
    fn open(
        &mut self,
        table: &IndexedTable,
        indexing: &Indexing,
        version: &mut Version,
    ) -> library::Result<()> {
        let offsets = &table.block_offsets()[self.current()..=self.blocks.end];
        let block = self.load(table, indexing, offsets)?;
        self.rows.extend(block.rows());
        self.rows.reverse();
        version.data = block.into_data();
        Ok(())
    }

    /// Returns the current block. `offsets` has its start, that of each later block, and the end of the last one.
    fn load(
        &mut self,
        table: &IndexedTable,
        indexing: &Indexing,
        offsets: &[u64],
    ) -> library::Result<Block> {
        let start = offsets[0];
        let end = offsets[1];
        if let Some(block) = indexing.caches.block(&table.table, start) {
            return block;
        }
        if end > self.stored_start + self.stored.len() as u64 {
            self.read(&*table.file(indexing)?, offsets)?;
            self.is_admitted = admits(indexing);
        }
        let skipped = usize::try_from(start - self.stored_start).map_err(io::Error::other)?;
        let block = table.table.decode_block(&self.stored[skipped..])?;
        self.used_bytes += end - start;
        // This was one large block, which should not be in memory twice.
        if self.stored.len() as u64 > READ_BYTES_MAX {
            self.stored = Vec::new();
        }
        if self.is_admitted {
            indexing.caches.insert_block(&table.table, start, &block);
        }
        Ok(block)
    }

    /// Reads at least the current block from the file.
    fn read(&mut self, file: &File, offsets: &[u64]) -> io::Result<()> {
        let (start, end) = (offsets[0], offsets[offsets.len() - 1]);
        let bytes_max = match end - start <= READ_BYTES_MAX {
            true => READ_BYTES_MAX,
            false => (2 * self.used_bytes).clamp(READ_BYTES_MIN, READ_BYTES_MAX),
        };
        let blocks = offsets[1..].iter().take_while(|end| *end - start <= bytes_max).count().max(1);
        self.stored.resize(usize::try_from(offsets[blocks] - start).map_err(io::Error::other)?, 0);
        (self.stored_start, self.used_bytes) = (start, 0);
        file.read_exact_at(&mut self.stored, start)
    }
}

/// Returns whether the cache takes the blocks of one more read.
pub(super) fn admits(Indexing { caches, reads_with_full_cache, .. }: &Indexing) -> bool {
    // The shards of the cache do not fill evenly.
    caches.block_bytes() < caches.block_bytes_max() / 8 * 7
        || reads_with_full_cache.fetch_add(1, Ordering::Relaxed).is_multiple_of(READS_PER_ADMISSION)
}
