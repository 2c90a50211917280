//! [`Rest`]: the bucket with what only Remex reads. [`remex_model::container`] describes its contents.

use std::io;

use remex_model::container::{MARK, Place};

use super::bolt::{Pages, Tree};
use super::sorter::Sorter;

/// A block fills 16 pages, together with the header of its leaf and its key.
const BLOCK_BYTES: usize = 64 * 1024 - 40;

#[derive(Debug)]
pub(super) struct Rest {
    tree: Tree<()>,
    block: Vec<u8>,
    /// The places of the blocks since the last list.
    list: Vec<u8>,
    /// The size of the bucket so far.
    pub(super) bytes: u64,
}

impl Rest {
    pub(super) fn new() -> Self {
        Self { tree: Tree::new(), block: Vec::new(), list: Vec::new(), bytes: 0 }
    }

    pub(super) fn write(&mut self, pages: &mut Pages<'_>, mut data: &[u8]) -> io::Result<()> {
        while let Some((now, later)) = data.split_at_checked(BLOCK_BYTES - self.block.len()) {
            self.block.extend_from_slice(now);
            self.end_block(pages)?;
            data = later;
        }
        self.block.extend_from_slice(data);
        Ok(())
    }

    /// Adds the table of values, whose places are ranked by row. Returns the mark of the container.
    pub(super) fn finish(mut self, pages: &mut Pages<'_>, places: Sorter) -> io::Result<Vec<u8>> {
        let rest = self.end_list(pages)?;
        places.finish(|(row, _), place| {
            self.write(pages, &row.to_le_bytes())?;
            self.write(pages, &place)
        })?;
        let table = self.end_list(pages)?;
        pages.add_bucket("remex", self.tree)?;
        Ok([&MARK[..], &rest.encode(), &table.encode()].concat())
    }

    fn end_block(&mut self, pages: &mut Pages<'_>) -> io::Result<()> {
        let place = self.store_block(pages)?;
        self.list.extend(place.encode());
        Ok(())
    }

    fn end_list(&mut self, pages: &mut Pages<'_>) -> io::Result<Place> {
        self.end_block(pages)?;
        self.block.append(&mut self.list);
        self.store_block(pages)
    }

    fn store_block(&mut self, pages: &mut Pages<'_>) -> io::Result<Place> {
        // No reader needs the keys, so they only have to ascend.
        let (key, bytes) = (pages.bytes().to_be_bytes(), self.block.len() as u64);
        self.tree.put(pages, &key, &self.block, Some(()))?;
        self.tree.end_leaf(pages)?;
        self.block.clear();
        self.bytes += bytes;
        let ((), offset) = self.tree.placed.pop().expect("the leaf is written");
        Ok(Place { offset, bytes })
    }
}
