//! Finds the damaged file after an error of the storage library.
//!
//! The library reports a wrong checksum, but not the file. So the possible files are read again
//! until the damage is found. This takes time only once, because the node replaces a damaged store.

use std::fs::File;
use std::io::{BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;

use lsm_tree::coding::Decode;
use lsm_tree::table::block::Header;
use xxhash_rust::xxh3::xxh3_128;

use super::archive::{self, Section};
use super::table::Table;
use crate::EngineError;
use crate::error::{corrupt, read_error};

/// A larger block is damaged, because the engine never writes one.
const BLOCK_BYTES_MAX: u64 = 64 << 20;

/// Converts an error of the library. Distinguishes damaged files from failed reads and writes.
pub(crate) fn convert_error(error: lsm_tree::Error) -> EngineError {
    match error {
        lsm_tree::Error::Io(error) => match error.kind() {
            // A required file is missing, too short, or has invalid content.
            ErrorKind::UnexpectedEof | ErrorKind::InvalidData | ErrorKind::NotFound => {
                EngineError::Corrupt(error.to_string())
            }
            _ => EngineError::Io(error),
        },
        other => EngineError::Corrupt(other.to_string()),
    }
}

/// Adds the damaged file and the position to the error, if one of these tables is damaged.
pub(crate) fn locate_damage<'a>(
    error: EngineError,
    tables: impl IntoIterator<Item = &'a Table>,
) -> EngineError {
    let EngineError::Corrupt(what) = error else { return error };
    let paths = tables.into_iter().map(Table::path);
    match paths.map(check_table).find_map(Result::err) {
        Some(found) => found,
        None => EngineError::Corrupt(format!("{what}; a second read of the files found no damage")),
    }
}

/// Checks all blocks of a table file.
pub(crate) fn check_table(path: &Path) -> Result<(), EngineError> {
    let file = File::open(path).map_err(|error| read_error(path, error))?;
    let sections = archive::sections(path, &file)?;
    let mut input = BufReader::new(file);
    for section in sections {
        let end = section.offset + section.length;
        let mut offset = section.offset;
        input.seek(SeekFrom::Start(offset)).map_err(|error| read_error(path, error))?;
        // The section `table_version` of a table file is one byte long, and has no blocks to check.
        while offset < end && section.length > 1 {
            offset = check_block(&mut input, path, &section, offset)?;
        }
    }
    Ok(())
}

/// Checks the length and the checksum of a block in a table file. Returns the position of the next
/// block.
fn check_block(
    input: &mut BufReader<File>,
    path: &Path,
    section: &Section,
    offset: u64,
) -> Result<u64, EngineError> {
    let place = || {
        let name = String::from_utf8_lossy(&section.name);
        format!("the block at byte {offset} of section `{name}`")
    };
    let damaged = |what: &str| corrupt(path, &format!("{}: {what}", place()));
    let header = match Header::decode_from(input) {
        Ok(header) => header,
        Err(error) => match convert_error(error) {
            EngineError::Corrupt(_) => return Err(damaged("the data block has a damaged header")),
            error @ EngineError::Io(_) => return Err(error),
        },
    };
    let (head, length) = (Header::serialized_len() as u64, u64::from(header.data_length));
    let next = offset + head + length;
    if next > section.offset + section.length || length > BLOCK_BYTES_MAX {
        return Err(damaged("the data block is longer than its section"));
    }
    let mut data = Vec::new();
    input.take(length).read_to_end(&mut data)?;
    if data.len() as u64 != length || xxh3_128(&data) != header.checksum.into_u128() {
        return Err(damaged("the data block has a wrong checksum"));
    }
    Ok(next)
}
