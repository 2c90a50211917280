//! Reads all records of a log, and distinguishes damage from an incomplete last write.

use std::collections::VecDeque;

use bytes::Bytes;

use super::TruncatedTail;
use super::chain::{Chain, SegmentWithHeader};
use crate::contents::{Contents, GroupLocation};
use crate::disk::read_full;
use crate::format::{BLOCK_BYTES, Frame, GROUP_HEADER_BYTES, GroupHeader, Record, records};
use crate::segment::{Segment, segment_name};
use crate::{Corruption, DiskFile, HardState, OpenError, Position};

/// Number of bytes in one read. A group can be as small as one block, so reading groups one by one would need many more
/// system calls.
const WINDOW_BYTES: usize = 1024 * 1024;

/// Where the last segment ends, and how much of it is durable.
pub(super) struct Ending {
    /// Offset after the last intact record of the log.
    pub(super) end: u64,
    /// Log records before this offset are certainly durable. Never larger than `end`.
    pub(super) proven: u64,
    /// The last entry and the hard state in the part of the log that is certainly durable.
    pub(super) proven_state: Boundary,
    /// Whether the log can continue in this segment, because no data was written after the last
    /// durable record.
    pub(super) clean: bool,
    pub(super) truncated_tail: Option<TruncatedTail>,
}

/// The last entry and the hard state at some offset of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Boundary {
    pub(super) last: Position,
    pub(super) hard_state: HardState,
}

impl Boundary {
    fn of(contents: &Contents) -> Self {
        Self { last: contents.last(), hard_state: contents.hard_state }
    }
}

/// Reads all records of a log from its segments.
pub(super) fn replay<F: DiskFile>(
    chain: &Chain<F>,
    synced_index: u64,
) -> Result<(Contents, Ending), OpenError> {
    let oldest = &chain.older.front().unwrap_or(&chain.last).header;
    let mut contents = Contents::new(oldest.base, oldest.hard_state);
    let successors = chain.older.iter().skip(1).chain([&chain.last]);
    for (older, next) in chain.older.iter().zip(successors) {
        replay_whole(&older.segment, &mut contents)?;
        let begun = Boundary { last: next.header.base, hard_state: next.header.hard_state };
        if begun != Boundary::of(&contents) {
            let reason =
                "the segment header does not match the end of the previous segment".to_owned();
            let file = next.segment.name.clone();
            return Err(Corruption { file, offset: 0, reason }.into());
        }
    }
    let ending = replay_last(&chain.last, &mut contents)?;
    // No later group proves that the last group was synced, but the caller may know it from another file.
    if contents.last().index < synced_index
        && let Some(TruncatedTail { file, offset, reason }) = ending.truncated_tail
    {
        let reason = format!("{reason}; entry {synced_index} was synced");
        return Err(Corruption { file, offset, reason }.into());
    }
    Ok((contents, ending))
}

/// Reads a segment that is not the last one. All its records were durable before the next segment
/// was created.
fn replay_whole<F: DiskFile>(
    segment: &Segment<F>,
    contents: &mut Contents,
) -> Result<(), OpenError> {
    let mut reader = Reader::new(segment);
    let end = segment.end;
    let mut offset = BLOCK_BYTES;
    while offset < end {
        let proof = "a later segment proves that the data was synced";
        let (header, payload) = reader.synced_group(offset, end, proof)?;
        let seal = apply_group(&header, payload, segment.sequence, offset, contents)
            .map_err(|reason| reader.corrupt(offset, reason))?;
        if seal.is_some() {
            return Err(reader.corrupt(
                offset,
                "the record that closes this log file is not at the end of the file",
            ));
        }
        offset += header.bytes_padded();
    }
    match offset == end {
        true => Ok(()),
        false => Err(reader.corrupt(
            end,
            "the next log file expects the end of this file in the middle of a group of records",
        )),
    }
}

/// Reads the last segment up to the first position without valid records. Then decides whether the
/// log is damaged there or ends with an incomplete write.
fn replay_last<F: DiskFile>(
    last: &SegmentWithHeader<F>,
    contents: &mut Contents,
) -> Result<Ending, OpenError> {
    let segment = &last.segment;
    let mut reader = Reader::new(segment);
    let mut offset = BLOCK_BYTES;
    let mut proven = last.header.synced_to;
    // The last entry and the hard state at each offset where the durable data may end.
    let mut boundaries = VecDeque::new();
    let (has_tag, reason) = loop {
        boundaries.push_back((offset, Boundary::of(contents)));
        // `proven` never decreases, so earlier boundaries are no longer needed.
        while boundaries.get(1).is_some_and(|(boundary, _)| *boundary <= proven) {
            boundaries.pop_front();
        }
        let (header, payload) = match reader.group(offset, segment.bytes)? {
            Found::Group(header, payload) => (header, payload),
            Found::Bad { ours, reason } => break (ours, reason),
        };
        if header.synced_to > offset {
            return Err(reader.corrupt(
                offset,
                "a record header claims that later log records were already synced",
            ));
        }
        proven = proven.max(header.synced_to);
        let seal = apply_group(&header, payload, segment.sequence, offset, contents)
            .map_err(|reason| reader.corrupt(offset, reason))?;
        // A seal is written only after the next segment is durable, so no crash explains the missing file.
        if let Some(next) = seal {
            let reason = format!("the last record of {} refers to this file", segment.name);
            return Err(OpenError::Missing { file: segment_name(next), reason });
        }
        offset += header.bytes_padded();
    };
    // A disk may store unsynced groups in any order, so a later valid group alone does not prove damage. Only its
    // `synced_to` does.
    let following = reader.search(offset)?;
    proven = proven.max(following.synced_to);
    while boundaries.get(1).is_some_and(|(boundary, _)| *boundary <= proven) {
        boundaries.pop_front();
    }
    let Some((_, proven_state)) = boundaries.front().filter(|(boundary, _)| *boundary == proven)
    else {
        // The data before the offset `proven` was synced, but a part of it is invalid. So the disk
        // has lost data, and this is not an incomplete write.
        let reason = format!("{reason}; the segment was synced up to offset {proven}");
        return Err(reader.corrupt(offset, reason));
    };
    let incomplete = has_tag || following.has_tag;
    Ok(Ending {
        end: offset,
        proven,
        proven_state: *proven_state,
        clean: !incomplete && offset == last.header.synced_to,
        truncated_tail: incomplete.then(|| TruncatedTail {
            file: segment.name.clone(),
            offset,
            reason,
        }),
    })
}

/// Applies the log records of one write. Returns the number of the next segment if a record closes
/// the current one.
///
/// # Errors
/// Describes the violated rule of the log format.
fn apply_group(
    header: &GroupHeader,
    payload: Bytes,
    sequence: u64,
    offset: u64,
    contents: &mut Contents,
) -> Result<Option<u64>, String> {
    let location = GroupLocation { sequence, offset, bytes: header.bytes() };
    let (mut count, mut entries, mut seal) = (0, false, None);
    for record in records(payload) {
        let record = record.map_err(|error| format!("a log record is invalid: {error}"))?;
        count += 1;
        match &record {
            Record::Entry(entry) => {
                entries = true;
                let position = Position { index: entry.index, term: entry.term };
                if !contents.push(position, location) {
                    let (index, last) = (entry.index, contents.last().index);
                    return Err(format!("log entry {index} cannot follow entry {last}"));
                }
                continue;
            }
            Record::Truncate(last) if last.index > contents.last().index => {
                let (index, last) = (last.index, contents.last().index);
                return Err(format!(
                    "a record truncates the log to entry {index}, but the log ends at entry {last}"
                ));
            }
            Record::Seal(next) => seal = Some(*next),
            Record::HardState(_) | Record::Truncate(_) | Record::Start(_) => {}
        }
        if entries {
            return Err(
                "in a group of log records, a record of another type follows an entry".to_owned()
            );
        }
        contents.apply(&record);
    }
    if count == header.records {
        Ok(seal)
    } else {
        Err(format!("a group of log records has {count} records instead of {}", header.records))
    }
}

/// Result of reading a group of log records, which one write has stored.
enum Found {
    Group(GroupHeader, Bytes),
    Bad {
        /// Whether the data was written to this log segment. Otherwise, it is old data of a reused
        /// file.
        ours: bool,
        reason: String,
    },
}

/// Data after the first invalid group of log records.
struct FollowingData {
    /// Whether the data contains a block that was written to this log segment. All other blocks are
    /// old data of a reused file.
    has_tag: bool,
    /// The highest offset that a later group of log records reports as synced.
    synced_to: u64,
}

/// Reads a segment from its start to its end, in large parts.
pub(super) struct Reader<'a, F> {
    segment: &'a Segment<F>,
    window: Vec<u8>,
    window_offset: u64,
}

impl<'a, F: DiskFile> Reader<'a, F> {
    pub(super) fn new(segment: &'a Segment<F>) -> Self {
        Self { segment, window: Vec::new(), window_offset: 0 }
    }

    pub(super) fn corrupt(&self, offset: u64, reason: impl Into<String>) -> OpenError {
        Corruption { file: self.segment.name.clone(), offset, reason: reason.into() }.into()
    }

    /// Returns `count` bytes at an offset, or fewer at the end of the file.
    pub(super) fn bytes(&mut self, offset: u64, count: usize) -> Result<&[u8], OpenError> {
        let start = offset.checked_sub(self.window_offset).map(usize::try_from);
        let start = match start {
            Some(Ok(start)) if start.saturating_add(count) <= self.window.len() => start,
            Some(_) | None => {
                let left = usize::try_from(self.segment.bytes.saturating_sub(offset));
                self.window.resize(left.unwrap_or(usize::MAX).min(count.max(WINDOW_BYTES)), 0);
                let Segment { file, name, .. } = self.segment;
                let read =
                    read_full(file, name, &mut self.window, offset).map_err(OpenError::Read)?;
                self.window.truncate(read);
                self.window_offset = offset;
                0
            }
        };
        let rest = self.window.get(start..).unwrap_or_default();
        Ok(rest.get(..count).unwrap_or(rest))
    }

    /// Reads a group of log records that must be durable. If it is invalid, the error contains
    /// `proof`, which explains why the group was synced.
    pub(super) fn synced_group(
        &mut self,
        offset: u64,
        limit: u64,
        proof: &str,
    ) -> Result<(GroupHeader, Bytes), OpenError> {
        match self.group(offset, limit)? {
            Found::Group(header, payload) => Ok((header, payload)),
            Found::Bad { reason, .. } => Err(self.corrupt(offset, format!("{reason}; {proof}"))),
        }
    }

    /// Reads the group of log records at an offset. The group must end at `limit` or earlier.
    fn group(&mut self, offset: u64, limit: u64) -> Result<Found, OpenError> {
        let salt = self.segment.salt;
        let bad = |ours, reason: &str| Ok(Found::Bad { ours, reason: reason.to_owned() });
        let header = match Frame::parse(self.bytes(offset, GROUP_HEADER_BYTES)?, salt, offset) {
            Frame::Header(header) => header,
            Frame::Damaged => return bad(true, "a group header has a wrong checksum"),
            Frame::Foreign => return bad(false, "no group was found"),
        };
        // The length decides how much is read, so it is checked first.
        if header.bytes_padded() > limit.saturating_sub(offset) {
            return bad(true, "a group is longer than the rest of the segment");
        }
        let group = self.bytes(offset, header.bytes())?;
        match header.payload(group, salt, offset) {
            Some(payload) => Ok(Found::Group(header, Bytes::copy_from_slice(payload))),
            None => bad(true, "a group of log records has a wrong checksum"),
        }
    }

    /// Searches all blocks after an invalid one for log records of this segment.
    fn search(&mut self, offset: u64) -> Result<FollowingData, OpenError> {
        let salt = self.segment.salt;
        let mut following = FollowingData { has_tag: false, synced_to: 0 };
        let mut next = offset.saturating_add(BLOCK_BYTES);
        while next < self.segment.bytes {
            let block = self.bytes(next, GROUP_HEADER_BYTES)?;
            if Frame::has_tag(block, salt) {
                following.has_tag = true;
                if let Frame::Header(header) = Frame::parse(block, salt, next) {
                    following.synced_to = following.synced_to.max(header.synced_to);
                }
            }
            next += BLOCK_BYTES;
        }
        Ok(following)
    }
}
