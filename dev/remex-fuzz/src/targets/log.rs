//! The log of Remex: recovery and salvage. The target `peer` covers the commands in its entries.
//!
//! `docs/reference/data-format.md` describes the headers of segments and groups.

use std::hint::black_box;

use anyhow::{Context, Result};
use bytes::{Buf, BufMut};
use crc32c::{crc32c, crc32c_append};
use remex_log::memory_disk::MemoryDisk;
use remex_log::{Disk, HardState, Log, LogEntry, Options, Owner, Position, SalvagedLog};

use crate::input::{Input, Part, inactive_damage, part, without_padding};

/// The fields of the header that begins a segment.
const SEGMENT: u8 = b'S';
/// A group without its first fields: `u32 records, u64 synced to, payload`.
const GROUP: u8 = b'G';
const GROUP_FIELDS_BYTES: usize = 12;
const GROUP_MAGIC: &[u8] = b"RXLG";

const BLOCK_BYTES: usize = 4096;
const SEGMENT_BYTES: usize = 6 * BLOCK_BYTES;
const SEQUENCE_OFFSET: usize = 32;
const SALT_OFFSET: usize = 40;
const PAYLOAD_LENGTH_OFFSET: usize = 16;

pub(super) fn run(input: &[u8]) -> Result<()> {
    let disk = build_disk(&Input::split(input));
    salvage(&disk).ok();
    let (mut log, summary) = Log::open(disk, options())?;
    let next = summary.last_index + 1;
    log.read(summary.first_index, next, usize::MAX)?;
    log.append(None, &[entry(next, summary.last_term)])?;
    while let Some(job) = log.trim_job(summary.last_index, 0) {
        drop(log.finish_trim(job.run()?));
    }
    Ok(())
}

fn salvage(disk: &MemoryDisk) -> Result<()> {
    let log = SalvagedLog::open(disk)?;
    black_box(log.continues(log.released_index()));
    log.read_damaged(0..=u64::MAX)?;
    Ok(log.read_after(0).try_for_each(|entries| entries.map(drop))?)
}

fn options() -> Options {
    Options {
        segment_bytes: SEGMENT_BYTES as u64,
        ..Options::new(Owner { cluster: 1, node: 2 }, 3)
    }
}

fn entry(index: u64, term: u64) -> LogEntry {
    LogEntry { index, term, kind: 1, data: "data".into() }
}

fn build_disk(input: &Input<'_>) -> MemoryDisk {
    let mut segments = Vec::new();
    for &Part { kind, data } in &input.parts {
        match (kind, segments.last_mut()) {
            (SEGMENT, _) => segments.push(build_header(data)),
            (GROUP, Some(segment)) => append_group(segment, data),
            _ => {}
        }
    }
    let disk = MemoryDisk::new(0);
    for (number, mut segment) in segments.into_iter().enumerate() {
        let sequence = (&segment[SEQUENCE_OFFSET..]).get_u64_le();
        set_length(&mut segment, SEGMENT_BYTES);
        input.damage(number, &mut segment);
        disk.put(&format!("{sequence:016x}.log"), segment);
    }
    disk
}

/// Like [`Vec::resize`], whose loop is slow with the instrumentation.
fn set_length(file: &mut Vec<u8>, bytes: usize) {
    file.extend_from_slice(&vec![0; bytes.saturating_sub(file.len())]);
    file.truncate(bytes);
}

fn build_header(fields: &[u8]) -> Vec<u8> {
    let mut block = fields.to_vec();
    set_length(&mut block, BLOCK_BYTES - 4);
    block.put_u32_le(crc32c(&block));
    block
}

fn append_group(segment: &mut Vec<u8>, group: &[u8]) {
    let Some((last_fields, payload)) = group.split_at_checked(GROUP_FIELDS_BYTES) else { return };
    let salt = (&segment[SALT_OFFSET..]).get_u64_le().to_le_bytes();
    let key = crc32c_append(crc32c(&salt), &(segment.len() as u64).to_le_bytes());
    let mut fields = Vec::new();
    fields.put_u32_le(crc32c_append(key, payload));
    fields.put_uint_le(payload.len() as u64, 4);
    fields.put_slice(last_fields);

    segment.put_slice(GROUP_MAGIC);
    segment.put_slice(&salt[..4]);
    segment.put_u32_le(crc32c_append(key, &fields));
    segment.put_slice(&fields);
    segment.put_slice(payload);
    set_length(segment, segment.len().next_multiple_of(BLOCK_BYTES));
}

/// Writes a log with all kinds of records. Its state after each write is a seed.
pub(super) fn seeds() -> Result<Vec<Vec<u8>>> {
    let disk = MemoryDisk::new(0);
    let (mut log, _) = Log::open(disk.clone(), options())?;
    let mut seeds = Vec::new();
    for term in 1..10 {
        // From the second write on, the first entry replaces one of the previous term.
        let vote = HardState { term, vote: 2, commit: term - 1 };
        log.append(Some(vote), &[entry(term, term), entry(term + 1, term)])?;
        log.sync()?;
        seeds.push(split_disk(&disk)?);
    }
    log.start_after(None, Position { index: 20, term: 9 })?;
    log.sync()?;
    log.mark_synced()?;
    seeds.push(split_disk(&disk)?);
    Ok(seeds)
}

fn split_disk(disk: &MemoryDisk) -> Result<Vec<u8>> {
    let mut seed = inactive_damage();
    for name in disk.list()?.iter().filter(|name| name.ends_with(".log")) {
        let segment = disk.bytes(name).context("the segment is missing")?;
        seed.extend(part(SEGMENT, without_padding(&segment[..BLOCK_BYTES - 4])));
        for block in segment.chunks(BLOCK_BYTES).filter(|block| block.starts_with(GROUP_MAGIC)) {
            let mut rest = &block[PAYLOAD_LENGTH_OFFSET..];
            let payload_bytes = rest.get_u32_le() as usize;
            seed.extend(part(GROUP, &rest[..GROUP_FIELDS_BYTES + payload_bytes]));
        }
    }
    Ok(seed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_number_in_any_field_causes_no_panic() {
        let seed = seeds().unwrap().pop().unwrap();
        for start in 0..seed.len() - 7 {
            let mut input = seed.clone();
            input[start..][..8].fill(0xff);
            run(&input).ok();
        }
    }

    /// Recovery also accepts a log whose groups have wrong checksums, as an interrupted write.
    #[test]
    fn seed_keeps_its_entries() {
        let disk = build_disk(&Input::split(&seeds().unwrap()[2]));
        assert_eq!(Log::open(disk, options()).unwrap().1.last_index, 4);
    }
}
