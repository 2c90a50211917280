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

use lsm_tree::coding::Decode;
use lsm_tree::table::block::Header;
use lsm_tree::table::data_block::DataBlockParsedItem;
use lsm_tree::table::{Block, BlockOffset, DataBlock};
use lsm_tree::{CompressionType, Slice};
use xxhash_rust::xxh3::xxh3_128;

use super::key_index::{IndexedTable, Indexing, data_block, write_key};
use super::lz4::Lz4;
use super::version::Version;

/// The first read of a long range has this size, because the scan may stop early. Each further read is twice as long as
/// the used part of the previous one.
const READ_BYTES_MIN: u64 = 8 * 1024;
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
    rows: Vec<DataBlockParsedItem>,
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
    ) -> lsm_tree::Result<bool> {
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
    ) -> lsm_tree::Result<()> {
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
        write_key(&row, &version.data, &mut version.key);
        (version.value, version.is_unread) = (row.value.map(|value| value.0..value.1), false);
        true
    }

    /// Finds the rows of the current block.
    fn open(
        &mut self,
        table: &IndexedTable,
        indexing: &Indexing,
        version: &mut Version,
    ) -> lsm_tree::Result<()> {
        let offsets = &table.block_offsets()[self.current()..=self.blocks.end];
        let block = self.load(table, indexing, offsets)?;
        self.rows.extend(block.iter());
        self.rows.reverse();
        version.data = block.inner.data;
        Ok(())
    }

    /// Returns the current block. `offsets` has its start, that of each later block, and the end of the last one.
    fn load(
        &mut self,
        table: &IndexedTable,
        indexing: &Indexing,
        offsets: &[u64],
    ) -> lsm_tree::Result<DataBlock> {
        let (id, start, end) = (table.id(indexing), offsets[0], offsets[1]);
        if let Some(block) = indexing.cache.get_block(id, BlockOffset(start)) {
            return data_block(block);
        }
        if end > self.stored_start + self.stored.len() as u64 {
            self.read(&*table.file(indexing)?, offsets)?;
            self.is_admitted = admits(indexing);
        }
        let skipped = usize::try_from(start - self.stored_start).map_err(io::Error::other)?;
        let compression = table.table.metadata.data_block_compression;
        let block = data_block(decode(&self.stored[skipped..], compression)?)?;
        self.used_bytes += end - start;
        // This was one large block, which should not be in memory twice.
        if self.stored.len() as u64 > READ_BYTES_MAX {
            self.stored = Vec::new();
        }
        if self.is_admitted {
            indexing.cache.insert_block(id, BlockOffset(start), block.inner.clone());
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
pub(super) fn admits(Indexing { cache, reads_with_full_cache, .. }: &Indexing) -> bool {
    // The shards of the cache do not fill evenly.
    cache.size() < cache.capacity() / 8 * 7
        || reads_with_full_cache.fetch_add(1, Ordering::Relaxed).is_multiple_of(READS_PER_ADMISSION)
}

/// Decodes the block at the start of `stored`. The storage library would first copy it, so it only handles errors.
fn decode(mut stored: &[u8], compression: CompressionType) -> lsm_tree::Result<Block> {
    let intact = (compression == CompressionType::Lz4).then(|| decompress(stored)).flatten();
    intact.map_or_else(|| Block::from_reader(&mut stored, compression), Ok)
}

fn decompress(mut stored: &[u8]) -> Option<Block> {
    let header = Header::decode_from(&mut stored).ok()?;
    let compressed = stored.get(..header.data_length as usize)?;
    if xxh3_128(compressed) != header.checksum.into_u128() {
        return None;
    }
    let data =
        Slice::from_reader(&mut Lz4(compressed), header.uncompressed_length as usize).ok()?;
    Some(Block { header, data })
}

#[cfg(test)]
mod tests {
    use lsm_tree::table::block::BlockType;

    use super::*;

    fn stored(data: &[u8], compression: CompressionType) -> Vec<u8> {
        let mut stored = Vec::new();
        Block::write_into(&mut stored, data, BlockType::Data, compression).unwrap();
        stored
    }

    #[test]
    fn block_of_the_library_is_decoded_whatever_follows_it() {
        let mut rng = fastrand::Rng::with_seed(1);
        for (bytes, symbols) in [(1, 1), (20, 255), (21, 2), (4200, 1), (4200, 255), (70_000, 4)] {
            let data: Vec<u8> = (0..bytes).map(|_| rng.u8(..symbols)).collect();
            let followed = |compression| [stored(&data, compression), vec![7; 50]].concat();
            assert_eq!(decompress(&followed(CompressionType::Lz4)).unwrap().data, data);
            let plain = decode(&followed(CompressionType::None), CompressionType::None);
            assert_eq!(plain.unwrap().data, data);
        }
    }

    #[test]
    fn each_changed_or_missing_byte_is_an_error() {
        let stored = stored(&b"a row, and another row. ".repeat(9), CompressionType::Lz4);
        for position in 0..stored.len() {
            let mut changed = stored.clone();
            changed[position] ^= 1;
            assert!(decode(&changed, CompressionType::Lz4).is_err(), "{position}");
            assert!(decode(&stored[..position], CompressionType::Lz4).is_err(), "{position}");
        }
    }
}
