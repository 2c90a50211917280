//! Reads the write-ahead log of etcd, which has the same format from release 3.4 to 3.6.
//!
//! ```text
//! file:   SEQUENCE-INDEX.wal, with frames up to a length of 0
//! frame:  u56 length of the record, u8 0x80 + length of the padding (little-endian), record, padding to 8 bytes
//! record: kind, CRC-32C of the data of all records so far, data
//! ```
//!
//! An entry replaces all entries from its index on. Only the last write may be incomplete, and any other damage is an error.
#![warn(clippy::indexing_slicing)]

use std::cmp::Reverse;
use std::ffi::OsStr;
use std::fs;
use std::io::{self, Read};
use std::path::Path;

use bytes::Bytes;
use prost::Message;

use super::publication::{Publication, writes_old_key};
use super::{in_file, open_file};
use crate::import::bolt::{damaged, decode};

pub(super) const METADATA: i64 = 1;
pub(super) const ENTRY: i64 = 2;
const STATE: i64 = 3;
pub(super) const CHECKSUM: i64 = 4;
pub(super) const SNAPSHOT: i64 = 5;

/// The kind of an entry that changes the membership.
pub(super) const MEMBERSHIP_CHANGE: i32 = 1;

/// A disk writes this many bytes atomically.
const SECTOR_BYTES: usize = 512;

const HEADER_BYTES: usize = 8;

/// Maximum size of a record without its data.
const FIELDS_BYTES_MAX: usize = 14;

/// etcd begins a new file after the write that exceeds 64 MB.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// Maximum memory for the records that are kept.
const KEPT_BYTES_MAX: usize = 1 << 30;

#[derive(Clone, Message)]
pub(super) struct Record {
    #[prost(int64, tag = 1)]
    pub(super) kind: i64,
    #[prost(uint32, tag = 2)]
    pub(super) checksum: u32,
    #[prost(bytes = "bytes", tag = 3)]
    pub(super) data: Bytes,
}

impl Record {
    fn continues(&self, checksum: u32) -> bool {
        crc32c::crc32c_append(checksum, &self.data) == self.checksum
    }
}

#[derive(Clone, Message)]
pub(super) struct Owner {
    #[prost(uint64, tag = 1)]
    pub(super) member: u64,
    #[prost(uint64, tag = 2)]
    pub(super) cluster: u64,
}

#[derive(Clone, Message)]
struct HardState {
    #[prost(uint64, tag = 1)]
    term: u64,
}

#[derive(Clone, Message)]
pub(super) struct Entry {
    #[prost(int32, tag = 1)]
    pub(super) kind: i32,
    #[prost(uint64, tag = 2)]
    pub(super) term: u64,
    #[prost(uint64, tag = 3)]
    pub(super) index: u64,
    #[prost(bytes = "bytes", tag = 4)]
    pub(super) data: Bytes,
}

impl Entry {
    fn concerns_members(&self) -> bool {
        self.kind == MEMBERSHIP_CHANGE || Publication::of(&self.data).is_some()
    }
}

/// Marks a snapshot of Raft. A new log has one with the index 0.
#[derive(Clone, Message)]
pub(super) struct SnapshotMark {
    #[prost(uint64, tag = 1)]
    pub(super) index: u64,
    #[prost(uint64, tag = 2)]
    pub(super) term: u64,
}

/// The parts of a log that the database lacks.
#[derive(Debug, Default)]
pub(super) struct Log {
    pub(super) owner: Owner,
    /// The highest term that the member has seen.
    pub(super) term: u64,
    /// The term and the index of the last entry.
    pub(super) last: (u64, u64),
    /// The index of the last entry that the database has.
    pub(super) applied: u64,
    /// The entries from `applied` on, and all earlier ones that concern the members.
    pub(super) entries: Vec<Entry>,
    /// The last entry that has written a key of the API v2, or 0.
    pub(super) last_old_write: u64,
    snapshots: Vec<SnapshotMark>,
    /// The files have every entry after this index.
    complete_after: u64,
    checksum: Option<u32>,
    kept_bytes: usize,
}

impl Log {
    pub(super) fn read(folder: &Path, applied: u64) -> io::Result<Self> {
        let listed = fs::read_dir(folder).map_err(in_file(folder))?;
        let mut paths = listed.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        paths.retain(|path| path.extension() == Some(OsStr::new("wal")));
        paths.sort_unstable();
        let mut log = Self { applied, ..Self::default() };
        for path in &paths {
            log.read_file(path, Some(path) == paths.last()).map_err(in_file(path))?;
        }
        if log.owner.member == 0 || log.owner.cluster == 0 {
            return Err(in_file(folder)(damaged("it has no log of etcd")));
        }
        Ok(log)
    }

    /// Returns the snapshots after which no entry is missing, the newest first.
    pub(super) fn list_usable_snapshots(&self) -> Vec<SnapshotMark> {
        let mut marks = self.snapshots.clone();
        marks.retain(|mark| mark.index >= self.complete_after);
        marks.sort_by_key(|mark| Reverse(mark.index));
        marks
    }

    fn read_file(&mut self, path: &Path, is_last: bool) -> io::Result<()> {
        let bytes = read_bytes(path)?;
        let mut offset = 0;
        while let Some((record, next)) = self.read_next(&bytes, offset) {
            self.add(&record)?;
            (self.checksum, offset) = (Some(record.checksum), next);
        }
        // If a file ends too early, the checksum at the start of the next one does not match.
        let rest = bytes.get(offset..).unwrap_or_default();
        if is_blank(rest) || is_last && is_incomplete(rest, offset) {
            return Ok(());
        }
        // A running etcd can overtake the reader, which then sees data after a blank record. That record is complete by now.
        if is_last && self.read_next(&read_bytes(path)?, offset).is_some() {
            return Ok(());
        }
        Err(damaged(format!("the record at byte {offset} is damaged")))
    }

    /// Returns the record at an offset if it continues this log, and the offset of the next one.
    fn read_next(&self, file: &[u8], offset: usize) -> Option<(Record, usize)> {
        let (record, next) = read_frame(file, offset)?;
        record.continues(self.checksum.unwrap_or(record.checksum)).then_some((record, next))
    }

    fn add(&mut self, record: &Record) -> io::Result<()> {
        match record.kind {
            METADATA => self.owner = decode(&record.data)?,
            STATE => self.term = decode::<HardState>(&record.data)?.term,
            CHECKSUM => {}
            ENTRY => {
                let entry: Entry = decode(&record.data)?;
                let previous = entry.index.saturating_sub(1);
                if previous > self.last.1 {
                    self.complete_after = previous;
                }
                self.last = (entry.term, entry.index);
                if writes_old_key(&entry.data) {
                    self.last_old_write = entry.index;
                }
                self.entries.truncate(self.entries.partition_point(|it| it.index < entry.index));
                if entry.index >= self.applied || entry.concerns_members() {
                    self.reserve(record)?;
                    self.entries.push(entry);
                }
            }
            SNAPSHOT => {
                let mark: SnapshotMark = decode(&record.data)?;
                // A snapshot from the leader replaces the whole log.
                if (mark.term, mark.index) > self.last {
                    self.last = (mark.term, mark.index);
                    self.complete_after = mark.index;
                    self.entries.clear();
                }
                self.reserve(record)?;
                self.snapshots.push(mark);
            }
            other => return Err(damaged(format!("a record has the unknown kind {other}"))),
        }
        Ok(())
    }

    fn reserve(&mut self, record: &Record) -> io::Result<()> {
        self.kept_bytes += record.data.len() + size_of::<Entry>();
        match self.kept_bytes <= KEPT_BYTES_MAX {
            true => Ok(()),
            false => Err(io::Error::other("the database lacks more than 1 GiB of the log")),
        }
    }
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if open_file(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)? as u64 == FILE_BYTES_MAX {
        return Err(damaged("it is too large"));
    }
    Ok(bytes)
}

/// Returns the length of the record at the start of these bytes. The header has no checksum, so the fields of the record must
/// confirm it. Otherwise, a damaged length would look like an incomplete write.
fn read_length(bytes: &[u8]) -> Option<usize> {
    let (header, record) = bytes.split_first_chunk::<HEADER_BYTES>()?;
    let length = usize::try_from(u64::from_le_bytes(*header) & (u64::MAX >> 8)).ok()?;
    // The kind, the checksum and the length of the data are numbers, each after a tag of one byte.
    let (mut fields, mut data_bytes) = (record, 0);
    for tag in [0x08, 0x10, 0x1a] {
        if let Some(rest) =
            fields.strip_prefix(&[tag]).filter(|_| record.len() - fields.len() < length)
        {
            fields = rest;
            let number = prost::decode_length_delimiter(&mut fields).ok()?;
            data_bytes = if tag == 0x1a { number } else { 0 };
        }
    }
    (length > 0 && data_bytes.checked_add(record.len() - fields.len())? == length).then_some(length)
}

/// Returns the record at an offset, and the offset of the next one.
fn read_frame(file: &[u8], offset: usize) -> Option<(Record, usize)> {
    let frame = file.get(offset..)?;
    let end = read_length(frame)?.checked_add(HEADER_BYTES)?;
    let record = Record::decode(frame.get(HEADER_BYTES..end)?).ok()?;
    Some((record, offset + end.next_multiple_of(8)))
}

/// Returns whether a crash has interrupted the write of the frame with which `rest` begins: the file ends within the frame,
/// or its part in some sector is still blank. No data may follow, because a lost sector among acknowledged entries looks the same.
fn is_incomplete(rest: &[u8], offset: usize) -> bool {
    let end = read_length(rest).unwrap_or(FIELDS_BYTES_MAX).saturating_add(HEADER_BYTES);
    let Some((frame, after)) = rest.split_at_checked(end) else { return true };
    let (head, tail) = frame.split_at(end.min(SECTOR_BYTES - offset % SECTOR_BYTES));
    is_blank(after) && (is_blank(head) || tail.chunks(SECTOR_BYTES).any(is_blank))
}

fn is_blank(bytes: &[u8]) -> bool {
    bytes.chunks(SECTOR_BYTES).all(|part| [0; SECTOR_BYTES].starts_with(part))
}
