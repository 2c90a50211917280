//! Reads the write-ahead log of etcd, which has the same format from release 3.4 to 3.6.
//!
//! The log is a sequence of records, in files with the names `SEQUENCE-INDEX.wal`. The module `frame` reads one record,
//! and this one finds out what they mean together. etcd only appends to the files, so:
//!
//! - A Raft entry replaces all earlier records of entries from its index on, as after the election of a new leader.
//! - A snapshot from the leader replaces all entries.
//!
//! The *database* is the file with etcd's keys. etcd commits it later than the log, so it can lack the last entries.
//!
//! Only the last write may be incomplete, and any other damage is an error.
#![warn(clippy::indexing_slicing)]

use std::cmp::Reverse;
use std::ffi::OsStr;
use std::fs;
use std::io::{self, Read};
use std::path::Path;

use bytes::Bytes;
use prost::Message;

use super::frame::{Frame, Record, is_blank, is_interrupted};
use super::outline::LogOutline;
use super::publication::{Publication, writes_old_key};
use super::{in_file, open_file};
use crate::import::bolt::{damaged, decode};

// The kinds of records.
pub(super) const METADATA: i64 = 1;
pub(super) const ENTRY: i64 = 2;
const STATE: i64 = 3;
pub(super) const CHECKSUM: i64 = 4;
pub(super) const SNAPSHOT: i64 = 5;

/// The kind of an entry that changes the membership.
pub(super) const MEMBERSHIP_CHANGE: i32 = 1;

/// Bounds the memory for one file. Real files are far smaller, because etcd begins a new one after the write that exceeds 64 MB.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// Maximum memory for the records that are kept.
const KEPT_BYTES_MAX: usize = 1 << 30;

/// The ids of the member that has written the log, and of its cluster.
#[derive(Clone, Message)]
pub(super) struct Owner {
    #[prost(uint64, tag = 1)]
    pub(super) member: u64,
    #[prost(uint64, tag = 2)]
    pub(super) cluster: u64,
}

/// The state that Raft stores beside the entries. Its vote and its commit index are not needed here.
#[derive(Clone, Message)]
struct HardState {
    #[prost(uint64, tag = 1)]
    term: u64,
}

/// An entry of the Raft log.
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
    /// Returns whether the entry changes the membership, or publishes the name and the client URLs of a member that starts.
    fn concerns_members(&self) -> bool {
        self.kind == MEMBERSHIP_CHANGE || Publication::of(&self.data).is_some()
    }
}

/// Marks a snapshot of Raft, whose content is in a separate file `*.snap`. A new log has one with the index 0.
#[derive(Clone, Message)]
pub(super) struct SnapshotMark {
    #[prost(uint64, tag = 1)]
    pub(super) index: u64,
    #[prost(uint64, tag = 2)]
    pub(super) term: u64,
}

/// The term and the index of an entry. As in Raft, the term counts first in a comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) term: u64,
    pub(super) index: u64,
}

/// The parts of a log that the database lacks.
#[derive(Debug, Default)]
pub(super) struct Log {
    pub(super) owner: Owner,
    /// The highest term that the member has seen.
    pub(super) term: u64,
    /// The last entry.
    pub(super) last: Position,
    /// The index of the last entry that the database has.
    pub(super) applied: u64,
    /// The entries from `applied` on, and all earlier ones that concern the members. The entry `applied` itself is kept because
    /// etcd 3.5.0 to 3.5.2 can store its index without its changes.
    pub(super) entries: Vec<Entry>,
    /// The index of the last entry that has written a key through etcd's old API v2, or 0. An adoption leaves such keys out.
    pub(super) last_old_write: u64,
    pub(super) outline: LogOutline,
    snapshots: Vec<SnapshotMark>,
    /// The files have every entry after this index.
    pub(super) complete_after: u64,
    /// The checksum of the last record so far.
    checksum: Option<u32>,
    /// The memory for all records that were kept.
    kept_bytes: usize,
}

impl Log {
    /// Reads all files of the log. `applied` is the index of the last entry that the database has.
    pub(super) fn read(folder: &Path, applied: u64) -> io::Result<Self> {
        let mut paths = Vec::new();
        for listed in fs::read_dir(folder).map_err(in_file(folder))? {
            let path = listed?.path();
            if path.extension() == Some(OsStr::new("wal")) {
                paths.push(path);
            }
        }
        // The names begin with a sequence number of fixed width.
        paths.sort_unstable();
        let mut log = Self { applied, ..Self::default() };
        for path in &paths {
            let is_last = Some(path) == paths.last();
            log.read_file(path, is_last).map_err(in_file(path))?;
        }
        // Each file names its owner in one of its first records.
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
        while let Some(Frame { record, end }) = self.read_next(&bytes, offset) {
            self.add(&record)?;
            self.checksum = Some(record.checksum);
            offset = end;
        }
        // This is the normal end. If a file ends too early, the checksum at the start of the next one does not match.
        let rest = bytes.get(offset..).unwrap_or_default();
        if is_blank(rest) {
            return Ok(());
        }
        // etcd completes a file before it begins the next one, so only the last file can end in another way.
        if is_last {
            if is_interrupted(rest, offset) {
                return Ok(());
            }
            // A running etcd can overtake the reader, which then sees data after a blank record. If that was the
            // cause, the record is complete by now.
            let current_bytes = read_bytes(path)?;
            if self.read_next(&current_bytes, offset).is_some() {
                return Ok(());
            }
        }
        Err(damaged(format!("the record at byte {offset} is damaged")))
    }

    /// Returns the frame at an offset, if its record continues this log.
    fn read_next(&self, file: &[u8], offset: usize) -> Option<Frame> {
        let frame = Frame::read(file, offset)?;
        // Each checksum continues the previous one, across files. Because etcd deletes old files, the first record of a file has
        // no data, and only repeats the checksum so far. In the oldest file, there is nothing to compare it with.
        let previous_checksum = self.checksum.unwrap_or(frame.record.checksum);
        if !frame.record.continues(previous_checksum) {
            return None;
        }
        Some(frame)
    }

    fn add(&mut self, record: &Record) -> io::Result<()> {
        match record.kind {
            METADATA => self.owner = decode(&record.data)?,
            STATE => self.term = decode::<HardState>(&record.data)?.term,
            // `read_next` has already checked it.
            CHECKSUM => {}
            ENTRY => self.add_entry(record)?,
            SNAPSHOT => self.add_snapshot(record)?,
            other => return Err(damaged(format!("a record has the unknown kind {other}"))),
        }
        Ok(())
    }

    fn add_entry(&mut self, record: &Record) -> io::Result<()> {
        let entry: Entry = decode(&record.data)?;
        // The entries before this one are missing, usually because etcd has deleted their files.
        let previous_index = entry.index.saturating_sub(1);
        if previous_index > self.last.index {
            self.complete_after = previous_index;
        }
        self.last = Position { term: entry.term, index: entry.index };
        self.outline.add(entry.term, entry.index, &entry.data);
        if writes_old_key(&entry.data) {
            self.last_old_write = entry.index;
        }
        // An index that comes again is from a new leader, which has replaced the entries from there on.
        let unreplaced = self.entries.partition_point(|earlier| earlier.index < entry.index);
        self.entries.truncate(unreplaced);
        // The database has the keys of earlier entries, but its list of members is not reliable.
        if entry.index >= self.applied || entry.concerns_members() {
            self.reserve(record)?;
            self.entries.push(entry);
        }
        Ok(())
    }

    fn add_snapshot(&mut self, record: &Record) -> io::Result<()> {
        let mark: SnapshotMark = decode(&record.data)?;
        // The member's own snapshots are within its log. One beyond the end is from the leader, and replaces the log.
        let position = Position { term: mark.term, index: mark.index };
        if position > self.last {
            self.last = position;
            self.complete_after = mark.index;
            self.entries.clear();
        }
        self.reserve(record)?;
        self.snapshots.push(mark);
        Ok(())
    }

    /// Counts the memory for a record that is kept, and fails above the limit.
    fn reserve(&mut self, record: &Record) -> io::Result<()> {
        self.kept_bytes += record.data.len() + size_of::<Entry>();
        if self.kept_bytes > KEPT_BYTES_MAX {
            return Err(io::Error::other("the database lacks more than 1 GiB of the log"));
        }
        Ok(())
    }
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    open_file(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == FILE_BYTES_MAX {
        return Err(damaged("it is too large"));
    }
    Ok(bytes)
}
