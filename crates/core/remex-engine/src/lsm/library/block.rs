//! The blocks of a table, and their rows.

use std::ops::Range;

use lsm_tree::coding::Decode;
use lsm_tree::table::block::{BlockType, Header};
use lsm_tree::table::data_block::DataBlockParsedItem;
use lsm_tree::table::{Block as RawBlock, DataBlock};
use lsm_tree::{CompressionType, Error, InternalValue, Result, SeqNo, Slice};
use xxhash_rust::xxh3::xxh3_128;

use super::{NEWEST, lz4};

/// A row or a tombstone that owns its key and its value.
pub(crate) struct TableRow(pub(super) InternalValue);

impl TableRow {
    pub(crate) fn key(&self) -> &[u8] {
        &self.0.key.user_key
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        self.0.is_tombstone()
    }

    /// The value of a tombstone is empty.
    pub(crate) fn value(&self) -> &[u8] {
        &self.0.value
    }

    pub(crate) fn into_value(self) -> Slice {
        self.0.value
    }
}

/// A row or a tombstone as positions in [`Block::data`].
pub(crate) struct BlockRow(DataBlockParsedItem);

impl BlockRow {
    /// Replaces `key` by the key of this row.
    pub(crate) fn write_key(&self, data: &[u8], key: &mut Vec<u8>) {
        key.clear();
        for part in self.0.prefix.iter().chain([&self.0.key]) {
            key.extend_from_slice(&data[part.0..part.1]);
        }
    }

    /// Returns `None` for a tombstone.
    pub(crate) fn value_range(&self) -> Option<Range<usize>> {
        self.0.value.as_ref().map(|value| value.0..value.1)
    }

    pub(super) fn seqno_in_table(&self) -> SeqNo {
        self.0.seqno
    }
}

/// Where a block is stored, including its header.
#[derive(Clone, Copy)]
pub(crate) struct BlockPlace {
    pub(crate) offset: u64,
    pub(crate) bytes: u32,
}

/// A decompressed block of rows, whose checksum was correct.
pub(crate) struct Block(pub(super) DataBlock);

impl Block {
    pub(super) fn new(block: RawBlock) -> Result<Self> {
        let kind = block.header.block_type;
        if kind != BlockType::Data {
            return Err(Error::InvalidTag(("BlockType", kind.into())));
        }
        Ok(Self(DataBlock::new(block)))
    }

    pub(crate) fn data(&self) -> &[u8] {
        self.0.as_slice()
    }

    pub(crate) fn into_data(self) -> Slice {
        self.0.inner.data
    }

    /// Returns the size in the file, including the header.
    pub(crate) fn stored_bytes(&self) -> u64 {
        Header::serialized_len() as u64 + u64::from(self.0.inner.header.data_length)
    }

    pub(crate) fn row_count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = BlockRow> {
        self.0.iter().map(BlockRow)
    }

    /// Returns `None` for a tombstone.
    pub(crate) fn value(&self, row: &BlockRow) -> Option<&[u8]> {
        self.data().get(row.value_range()?)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<TableRow> {
        self.0.point_read(key, NEWEST).map(TableRow)
    }
}

/// Decodes the block at the start of `stored`. The storage library would first copy it, so it only handles errors.
pub(super) fn decode(
    mut stored: &[u8],
    compression: CompressionType,
) -> lsm_tree::Result<RawBlock> {
    let intact = (compression == CompressionType::Lz4).then(|| decompress(stored)).flatten();
    intact.map_or_else(|| RawBlock::from_reader(&mut stored, compression), Ok)
}

fn decompress(mut stored: &[u8]) -> Option<RawBlock> {
    let header = Header::decode_from(&mut stored).ok()?;
    let compressed = stored.get(..header.data_length as usize)?;
    if xxh3_128(compressed) != header.checksum.into_u128() {
        return None;
    }
    let data = lz4::decompress(compressed, header.uncompressed_length as usize)?;
    Some(RawBlock { header, data })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(data: &[u8], compression: CompressionType) -> Vec<u8> {
        let mut stored = Vec::new();
        RawBlock::write_into(&mut stored, data, BlockType::Data, compression).unwrap();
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
