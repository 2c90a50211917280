//! One sorted file of rows.

use std::fs::File;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

use lsm_tree::table::filter::standard_bloom::Builder;
use lsm_tree::table::{Block as RawBlock, BlockHandle, BlockOffset};
use lsm_tree::{Result, SeqNo, UserKey};

use super::block::{Block, BlockPlace, BlockRow, TableRow, decode};
use super::{NEWEST, TableId};
use crate::{PacedReader, Pacer};

/// The file of a replaced table is deleted when its last clone is dropped.
#[derive(Clone)]
pub(crate) struct Table(pub(super) lsm_tree::Table);

impl Table {
    pub(crate) fn id(&self) -> TableId {
        self.0.id()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0.path
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.0.metadata.file_size
    }

    /// Returns the XXH3-128 of the whole file.
    pub(crate) fn checksum(&self) -> u128 {
        self.0.checksum().into_u128()
    }

    pub(crate) fn tombstone_count(&self) -> u64 {
        self.0.tombstone_count()
    }

    pub(crate) fn first_key(&self) -> &[u8] {
        self.0.metadata.key_range.min()
    }

    pub(crate) fn last_key(&self) -> &[u8] {
        self.0.metadata.key_range.max()
    }

    pub(crate) fn overlaps(&self, bounds: (Bound<&[u8]>, Bound<&[u8]>)) -> bool {
        self.0.metadata.key_range.overlaps_with_bounds(&bounds)
    }

    /// Returns the sequence number of the sorted run that has written a row of this table.
    pub(crate) fn seqno_of(&self, row: &BlockRow) -> SeqNo {
        self.0.global_seqno().saturating_add(row.seqno_in_table())
    }

    /// Finds a key with the filter, the index and the cache of the library.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<TableRow>> {
        if !self.0.metadata.key_range.contains_key(key) {
            return Ok(None);
        }
        Ok(self.0.get(key, NEWEST, Builder::get_hash(key))?.map(TableRow))
    }

    /// Reads some rows through the cache.
    pub(crate) fn range(
        &self,
        bounds: (Bound<UserKey>, Bound<UserKey>),
    ) -> impl DoubleEndedIterator<Item = Result<TableRow>> + Send + use<> {
        self.0.range(bounds).map(|row| row.map(TableRow))
    }

    /// Reads all rows in order, without the cache.
    pub(crate) fn scan(&self) -> Result<impl Iterator<Item = Result<TableRow>>> {
        Ok(self.0.scan()?.map(|row| row.map(TableRow)))
    }

    /// Reads all blocks in order as background work, without the cache.
    pub(crate) fn read_blocks(
        &self,
        pacer: &Arc<Pacer>,
    ) -> Result<impl Iterator<Item = Result<Block>>> {
        let metadata = &self.0.metadata;
        let mut file = PacedReader::new(File::open(self.path())?, pacer);
        let read =
            move |_| Block::new(RawBlock::from_reader(&mut file, metadata.data_block_compression)?);
        Ok((0..metadata.data_block_count).map(read))
    }

    /// Reads one block from the open file of this table, without the cache.
    pub(crate) fn read_block(&self, file: &File, place: BlockPlace) -> Result<Block> {
        let handle = BlockHandle::new(BlockOffset(place.offset), place.bytes);
        Block::new(RawBlock::from_file(file, handle, self.0.metadata.data_block_compression)?)
    }

    /// Decodes the block at the start of some bytes of this table.
    pub(crate) fn decode_block(&self, stored: &[u8]) -> Result<Block> {
        Block::new(decode(stored, self.0.metadata.data_block_compression)?)
    }
}
