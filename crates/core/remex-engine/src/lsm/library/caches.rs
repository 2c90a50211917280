//! The caches of blocks and of open files. The engine shares them with the library, so that each has one limit.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use lsm_tree::table::block::{BlockType, Header};
use lsm_tree::table::{Block as RawBlock, BlockOffset};
use lsm_tree::{Cache, Checksum, DescriptorTable, GlobalTableId, Result, Slice, TreeId};

use super::TableId;
use super::block::Block;
use super::table::Table;

/// A cache of open files, which several trees can share.
#[derive(Clone)]
pub(crate) struct OpenFiles(pub(super) Arc<DescriptorTable>);

impl OpenFiles {
    pub(crate) fn new(files_max: usize) -> Self {
        Self(Arc::new(DescriptorTable::new(files_max)))
    }
}

/// The access of one tree to both caches.
#[derive(Clone)]
pub(crate) struct Caches {
    /// It is unique in the process.
    pub(super) tree: TreeId,
    pub(super) files: Arc<DescriptorTable>,
    pub(super) blocks: Arc<Cache>,
}

impl Caches {
    fn key(&self, id: u64) -> GlobalTableId {
        (self.tree, id).into()
    }

    pub(crate) fn block_bytes(&self) -> u64 {
        self.blocks.size()
    }

    pub(crate) fn block_bytes_max(&self) -> u64 {
        self.blocks.capacity()
    }

    pub(crate) fn block(&self, table: &Table, offset: u64) -> Option<Result<Block>> {
        self.blocks.get_block(self.key(table.id()), BlockOffset(offset)).map(Block::new)
    }

    pub(crate) fn insert_block(&self, table: &Table, offset: u64, block: &Block) {
        self.blocks.insert_block(self.key(table.id()), BlockOffset(offset), block.0.inner.clone());
    }

    /// Returns what [`Self::insert_frame`] has stored.
    pub(crate) fn frame(&self, table: TableId, address: u64) -> Option<Slice> {
        Some(self.blocks.get_block(self.key(table), BlockOffset(address))?.data)
    }

    /// Keeps a decoded frame as a block of a table that must not exist.
    pub(crate) fn insert_frame(&self, table: TableId, address: u64, content: &Slice) {
        let bytes = u32::try_from(content.len()).unwrap_or(u32::MAX);
        let header = Header {
            block_type: BlockType::Data,
            checksum: Checksum::from_raw(0),
            data_length: bytes,
            uncompressed_length: bytes,
        };
        let block = RawBlock { header, data: content.clone() };
        self.blocks.insert_block(self.key(table), BlockOffset(address), block);
    }

    pub(crate) fn open_table(&self, table: &Table) -> io::Result<Arc<File>> {
        let key = self.key(table.id());
        if let Some(file) = self.files.access_for_table(&key) {
            return Ok(file);
        }
        let file = Arc::new(File::open(table.path())?);
        self.files.insert_for_table(key, Arc::clone(&file));
        Ok(file)
    }

    pub(crate) fn close_table(&self, table: TableId) {
        self.files.remove_for_table(&self.key(table));
    }

    /// Opens a file that is not a table. It takes the place of a blob file, which the engine does not use.
    pub(crate) fn open_file(&self, id: u64, path: &Path) -> io::Result<Arc<File>> {
        if let Some(file) = self.files.access_for_blob_file(&self.key(id)) {
            return Ok(file);
        }
        let file = Arc::new(File::open(path)?);
        self.files.insert_for_blob_file(self.key(id), Arc::clone(&file));
        Ok(file)
    }

    pub(crate) fn close_file(&self, id: u64) {
        self.files.remove_for_blob_file(&self.key(id));
    }
}
