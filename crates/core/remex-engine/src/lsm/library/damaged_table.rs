//! Reads the rows of a table without its index, its filter and its metadata, any of which may be damaged.
//!
//! The blocks with rows follow each other from the start of the file, and each has a header with its length and checksum.

use std::io;
use std::path::Path;

use lsm_tree::CompressionType;
use lsm_tree::coding::Decode;
use lsm_tree::table::block::{BlockType, Header};
use xxhash_rust::xxh3::xxh3_128;

use super::block::{Block, decode};
use super::{archive, lz4};
use crate::lsm::damaged_file::{Corrector, DamagedFile};

/// Size of one read in the search for the next header. It is small, because one unreadable sector can fail the rest of
/// a read.
const SEARCHED_BYTES: u64 = 4096;

pub(crate) enum TablePart {
    Rows(Block),
    Unreadable,
}

pub(crate) struct DamagedTable {
    file: DamagedFile,
    corrector: Corrector,
    /// The next block, or `None` after the last one.
    offset: Option<u64>,
    /// The end of the rows, if the list of sections is readable.
    end: Option<u64>,
}

impl DamagedTable {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = DamagedFile::open(path)?;
        let sections = file.file.as_ref().and_then(|file| archive::sections(path, file).ok());
        let data = sections.into_iter().flatten().find(|section| section.name == "data");
        let end = data.map(|section| section.length);
        Ok(Self { file, corrector: Corrector::default(), offset: Some(0), end })
    }

    pub(crate) fn read_next(&mut self) -> io::Result<Option<TablePart>> {
        let Some(offset) = self.offset.take() else { return Ok(None) };
        if self.end.is_some_and(|end| offset >= end) {
            return Ok(None);
        }
        let header_bytes = Header::serialized_len() as u64;
        let mut stored = self.file.read(offset, header_bytes)?;
        self.corrector.correct(&mut stored, |bytes| parse_header(bytes).is_some());
        let Some(header) = parse_header(&stored) else {
            self.offset = self.find_header(offset + 1)?;
            return Ok(Some(TablePart::Unreadable));
        };
        if header.block_type != BlockType::Data {
            return Ok(None);
        }
        self.offset = Some(offset + header_bytes + u64::from(header.data_length));
        let mut data = self.file.read(offset + header_bytes, header.data_length.into())?;
        self.corrector.correct(&mut data, |bytes| xxh3_128(bytes) == header.checksum.into_u128());
        // The first release did not compress all tables, and only the metadata tells which.
        let is_plain = header.data_length == header.uncompressed_length
            && lz4::decompress(&data, data.len()).is_none();
        stored.append(&mut data);
        let block =
            decode(&stored, if is_plain { CompressionType::None } else { CompressionType::Lz4 });
        Ok(Some(block.and_then(Block::new).map_or(TablePart::Unreadable, TablePart::Rows)))
    }

    fn find_header(&self, mut offset: u64) -> io::Result<Option<u64>> {
        while offset < self.file.bytes {
            let part = self.file.read(offset, SEARCHED_BYTES + Header::serialized_len() as u64)?;
            let mut candidates = part.windows(Header::serialized_len());
            if let Some(found) = candidates.position(|bytes| parse_header(bytes).is_some()) {
                return Ok(Some(offset + found as u64));
            }
            offset += SEARCHED_BYTES;
        }
        Ok(None)
    }
}

fn parse_header(mut bytes: &[u8]) -> Option<Header> {
    Header::decode_from(&mut bytes).ok()
}
