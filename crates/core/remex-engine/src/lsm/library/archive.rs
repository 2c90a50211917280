//! Reads the section list at the end of each file that the storage library lsm-tree writes.
//!
//! The storage library uses the lengths in the section list of a file before it compares checksums.
//! A flipped bit in a length could cause a huge allocation, which ends the process. So this module
//! checks all lengths first.
//!
//! ```text
//! sections   4 bytes "TOC!", u32 number, each: u64 offset, u64 length, u16 length of the name, name
//! trailer    4 bytes "SFA!", u8 version = 1, u8 kind of checksum = 0, u128 XXH3-128 of the sections,
//!            u64 their offset, u64 their length
//! ```

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::{Buf, Bytes};
use xxhash_rust::xxh3::xxh3_128;

use crate::EngineError;
use crate::error::{corrupt, read_error};

const TRAILER_BYTES: u64 = 38;
/// Maximum size of the section list at the end of a file of the engine, in bytes. Real lists have about ten short
/// names.
const SECTIONS_BYTES_MAX: u64 = 64 * 1024;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Section {
    pub(super) name: Bytes,
    pub(super) offset: u64,
    pub(super) length: u64,
}

/// Returns the sections of a file in the order of their positions.
pub(super) fn sections(path: &Path, file: &File) -> Result<Vec<Section>, EngineError> {
    let io = |error| read_error(path, error);
    let length = file.metadata().map_err(io)?.len();
    let Some(trailer_offset) = length.checked_sub(TRAILER_BYTES) else {
        return Err(corrupt(path, &format!("the table file has only {length} bytes")));
    };
    let damaged = |what: &str| corrupt(path, &format!("at byte {trailer_offset}: {what}"));
    let mut trailer = read(file, trailer_offset, TRAILER_BYTES).map_err(io)?;
    if trailer.split_to(6)[..] != *b"SFA!\x01\x00" {
        return Err(damaged("the last bytes of the table file are invalid"));
    }
    let checksum = trailer.get_u128_le();
    let (offset, bytes) = (trailer.get_u64_le(), trailer.get_u64_le());
    if offset.checked_add(bytes) != Some(trailer_offset) || bytes > SECTIONS_BYTES_MAX {
        return Err(damaged("the section list of the table file has an invalid position"));
    }
    let sections = read(file, offset, bytes).map_err(io)?;
    if xxh3_128(&sections) != checksum {
        return Err(damaged("the section list of the table file has a wrong checksum"));
    }
    parse(sections, offset).ok_or_else(|| damaged("the section list of the table file is invalid"))
}

/// Returns the sections of a file in memory, without a check of their checksum.
pub(super) fn sections_in(content: &Bytes) -> Option<Vec<Section>> {
    let mut position = &content.last_chunk::<16>()?[..];
    let (offset, bytes) = (position.get_u64_le(), position.get_u64_le());
    let rest = content.get(usize::try_from(offset).ok()?..)?;
    parse(content.slice_ref(rest.get(..usize::try_from(bytes).ok()?)?), offset)
}

fn read(file: &File, offset: u64, length: u64) -> std::io::Result<Bytes> {
    let length = usize::try_from(length).expect("the callers limit the length");
    let mut out = vec![0; length];
    file.read_exact_at(&mut out, offset)?;
    Ok(Bytes::from(out))
}

/// Decodes the section list. Returns `None` if the list is invalid, or a section ends after `end`.
fn parse(mut input: Bytes, end: u64) -> Option<Vec<Section>> {
    if input.remaining() < 8 || input.split_to(4)[..] != *b"TOC!" {
        return None;
    }
    let mut sections = Vec::new();
    for _ in 0..input.get_u32_le() {
        if input.remaining() < 18 {
            return None;
        }
        let (offset, length) = (input.get_u64_le(), input.get_u64_le());
        let name_bytes = usize::from(input.get_u16_le());
        if input.remaining() < name_bytes || offset.checked_add(length)? > end {
            return None;
        }
        sections.push(Section { name: input.split_to(name_bytes), offset, length });
    }
    input.is_empty().then_some(sections)
}
