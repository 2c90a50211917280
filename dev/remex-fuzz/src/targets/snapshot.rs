//! A snapshot of Remex: its file, its rows, and the state that a node opens from them.
//!
//! `docs/reference/data-format.md` describes the header and the parts of the file.

use std::fs;
use std::io;
use std::sync::Arc;

use anyhow::{Context, Result};
use bytes::{Buf, BufMut};
use crc32c::{crc32c, crc32c_append};
use remex_engine::MemoryEngine;
use remex_model::{KeyRange, List};
use remex_state::snapshot::{self, Reader};
use remex_state::{Options, State};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::fixtures;
use crate::input::{Input, inactive_damage, part};

/// The body of the header.
const HEADER: u8 = b'H';
/// `u8 length of the key, key, value`.
const ROW: u8 = b'R';

const BODY_OFFSET: usize = 20;
/// The position of the salt in the body.
const SALT_OFFSET: usize = 48;

/// Far less than in a real snapshot, so that rows continue in the next chunk.
const CHUNK_BYTES: usize = 2048;

/// The seeds omit longer rows, on whose values the fuzzer would waste most mutations.
const SEED_ROW_BYTES_MAX: usize = 2048;

pub(super) fn run(input: &[u8]) -> Result<()> {
    let bytes = build_file(&Input::split(input))?;
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(&file, bytes).expect("the folder has space");
    let engine = Arc::new(MemoryEngine::new());
    let summary = snapshot::import(&*engine, remex::fuzzing::open_snapshot(file.path())?, None)?;

    let state = State::open(Arc::clone(&engine), Options::default(), None)?;
    let mut list = List { range: KeyRange::all(), limit: 100, ..List::default() };
    state.list(&list)?;
    snapshot::export(&*engine, summary.header.cluster, io::sink())?;
    // Some prefixes have a shorter history, so these reads can fail for a valid snapshot too.
    let oldest = state.history_end(&list.range).revision;
    list.options.at = Some(oldest);
    state.list(&list).ok();
    state.changes_within(&[list.range], oldest, 100, true).ok();
    Ok(())
}

fn build_file(input: &Input<'_>) -> Result<Vec<u8>> {
    let body = input.list(HEADER).next().context("the input has no header")?;
    let salt = body.get(SALT_OFFSET..).unwrap_or_default().try_get_u64_le()?;
    let mut file = b"REMEXSNP\x01\0\0\0".to_vec();
    file.put_u32_le(body.len().try_into()?);
    file.put_u32_le(crc32c_append(crc32c(&file), body));
    file.put_slice(body);

    let rows = Vec::from_iter(input.list(ROW).filter_map(build_row));
    let content = rows.concat();
    let mut checksum = salt;
    let mut number = 0;
    for chunk in content.chunks(CHUNK_BYTES) {
        file.extend(build_part(b"RXSC", salt, number, chunk));
        checksum = xxh3_64_with_seed(chunk, checksum);
        number += 1;
    }
    let totals = [rows.len() as u64, content.len() as u64, checksum].map(u64::to_le_bytes);
    file.extend(build_part(b"RXSE", salt, number, &totals.concat()));
    input.damage(0, &mut file);
    Ok(file)
}

fn build_row(data: &[u8]) -> Option<Vec<u8>> {
    let (&key_bytes, key_and_value) = data.split_first()?;
    let value_bytes = key_and_value.len().checked_sub(key_bytes.into())?;
    let lengths = [key_bytes.into(), value_bytes.try_into().ok()?].map(u32::to_le_bytes);
    Some([lengths.as_flattened(), key_and_value].concat())
}

fn build_part(magic: &[u8], salt: u64, number: u64, payload: &[u8]) -> Vec<u8> {
    let key = crc32c(&salt.to_le_bytes());
    let mut fields = number.to_le_bytes().to_vec();
    let payload_checksum = crc32c_append(crc32c_append(key, &fields), payload);
    fields.put_uint_le(payload.len() as u64, 4);
    fields.put_u32_le(payload_checksum);
    let checksum = crc32c_append(crc32c_append(key, magic), &fields);
    [magic, &checksum.to_le_bytes(), &fields, payload].concat()
}

pub(super) fn seeds() -> Result<Vec<Vec<u8>>> {
    fixtures::read_of_all_releases("backup.snapshot")?.iter().map(|file| split_file(file)).collect()
}

fn split_file(file: &[u8]) -> Result<Vec<u8>> {
    let mut reader = Reader::new(file)?;
    let mut seed = inactive_damage();
    seed.extend(part(HEADER, &file[BODY_OFFSET..reader.offset().try_into()?]));
    while let Some((key, value)) = reader.next_row()? {
        if let Ok(key_bytes) = u8::try_from(key.len())
            && value.len() <= SEED_ROW_BYTES_MAX
        {
            seed.extend(part(ROW, &[&[key_bytes], &key[..], &value].concat()));
        }
    }
    Ok(seed)
}
