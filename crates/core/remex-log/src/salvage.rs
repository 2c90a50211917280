//! [`SalvagedLog`]: the readable entries of a log that may be damaged.
//!
//! Each group begins at a block and has its own checksums, so reading continues after any damage. The indexes of the later
//! entries then show which ones are lost. Only damage after the last readable entry hides an unknown number of them.

#![deny(clippy::indexing_slicing)]

use std::ops::RangeInclusive;

use crate::disk::read_full;
use crate::error::{directory_failed, failed};
use crate::format::{
    BLOCK, BLOCK_BYTES, Frame, GROUP_HEADER_BYTES, GroupHeader, Header, HeaderError, Previous,
    Record, VERSION, correct_flipped_bit, records,
};
use crate::segment::Name;
use crate::{Corruption, Disk, DiskFile, HardState, LogEntry, OpenError, Owner};

/// What is readable of a log. Its files never change.
#[derive(Debug)]
pub struct SalvagedLog<D: Disk> {
    segments: Vec<SegmentFile<D::File>>,
    found: Findings,
}

#[derive(Debug)]
struct SegmentFile<F> {
    name: String,
    sequence: u64,
    file: F,
    bytes: u64,
    header: Option<Header>,
    salt: u64,
}

/// The valid entries of one group.
#[derive(Clone, Copy, Debug)]
struct Piece {
    first: u64,
    last: u64,
    /// A position in [`SalvagedLog::segments`].
    segment: usize,
    offset: u64,
}

struct Group {
    bytes_padded: u64,
    records: Vec<Record>,
    is_intact: bool,
}

impl Group {
    fn into_entries(self) -> impl Iterator<Item = LogEntry> {
        self.records.into_iter().filter_map(|record| {
            let Record::Entry(entry) = record else { return None };
            Some(entry)
        })
    }
}

#[derive(Debug, Default)]
struct Findings {
    /// Ordered by index.
    pieces: Vec<Piece>,
    /// Groups with a wrong checksum whose entries can still be decoded.
    damaged: Vec<Piece>,
    released_index: u64,
    last_index: u64,
    hard_state: HardState,
    is_end_lost: bool,
}

impl<D: Disk> SalvagedLog<D> {
    /// Returns a log whose folder does not exist.
    pub fn missing() -> Self {
        Self { segments: Vec::new(), found: Findings { is_end_lost: true, ..Findings::default() } }
    }

    /// Reads all segments. No process may write to the log meanwhile.
    ///
    /// # Errors
    /// Fails for an unknown format, and for errors of the disk that do not prove a loss of data.
    pub fn open(disk: &D) -> Result<Self, OpenError> {
        let mut names = disk.list().map_err(directory_failed("list")).map_err(OpenError::Read)?;
        names.sort_unstable();
        let mut segments = Vec::new();
        for name in names {
            if let Name::Segment(sequence) = Name::parse(&name) {
                segments.push(SegmentFile::open(disk, name, sequence)?);
            }
        }
        let described: Vec<Previous> =
            segments.iter().filter_map(|segment| segment.header.as_ref()?.previous).collect();
        let mut found = Self::missing().found;
        let oldest = segments.first().and_then(|segment| segment.header.as_ref());
        found.released_index = oldest.map_or(0, |header| header.base.index);
        for (position, segment) in segments.iter().enumerate() {
            // A crash can leave groups after the end that the next segment names. They were never a part of the log.
            let description = described.iter().rfind(|it| it.sequence == segment.sequence);
            let end = description.map_or(segment.bytes, |it| it.end);
            found.add_segment(segment, position, end)?;
        }
        Ok(Self { segments, found })
    }

    /// Returns the owner in each readable header of a segment.
    pub fn owners(&self) -> impl Iterator<Item = Owner> {
        self.segments.iter().filter_map(|segment| Some(segment.header.as_ref()?.owner))
    }

    /// Returns the last readable hard state, with a term that is not below that of any entry.
    pub fn hard_state(&self) -> HardState {
        self.found.hard_state
    }

    /// Returns the last entry that the log is known to have removed on purpose, or 0.
    pub fn released_index(&self) -> u64 {
        self.found.released_index
    }

    /// Returns the last entry that is known to have existed.
    pub fn last_index(&self) -> u64 {
        self.found.last_index
    }

    /// Returns whether synced entries may have followed [`Self::last_index`].
    pub fn is_end_lost(&self) -> bool {
        self.found.is_end_lost
    }

    /// Returns whether all entries after `index` are readable, up to [`Self::last_index`].
    pub fn continues(&self, index: u64) -> bool {
        let mut reached = index;
        for piece in self.found.pieces.iter().filter(|piece| piece.last > index) {
            if piece.first > reached + 1 {
                return false;
            }
            reached = piece.last;
        }
        reached == self.found.last_index
    }

    /// Returns the readable entries after `index`, in the groups in which they were written.
    pub fn read_after(&self, index: u64) -> impl Iterator<Item = Result<Vec<LogEntry>, OpenError>> {
        let pieces = self.found.pieces.iter().filter(move |piece| piece.last > index);
        pieces.map(move |piece| self.read(Piece { first: piece.first.max(index + 1), ..*piece }))
    }

    /// Returns what is left of damaged entries. Any of their bytes may be wrong, so they can only hint at what is lost.
    ///
    /// # Errors
    /// See [`Self::open`].
    pub fn read_damaged(&self, indexes: RangeInclusive<u64>) -> Result<Vec<LogEntry>, OpenError> {
        let mut entries = Vec::new();
        for piece in self.found.damaged.iter().filter(|piece| indexes.contains(&piece.last)) {
            let group = self.segment_of(*piece).read_group(piece.offset)?;
            entries.extend(group.into_iter().flat_map(Group::into_entries));
        }
        Ok(entries)
    }

    fn read(&self, piece: Piece) -> Result<Vec<LogEntry>, OpenError> {
        let segment = self.segment_of(piece);
        let Some(group) = segment.read_group(piece.offset)?.filter(|group| group.is_intact) else {
            let reason = "the group was readable a moment ago".to_owned();
            return Err(
                Corruption { file: segment.name.clone(), offset: piece.offset, reason }.into()
            );
        };
        Ok(group
            .into_entries()
            .filter(|entry| (piece.first..=piece.last).contains(&entry.index))
            .collect())
    }

    fn segment_of(&self, piece: Piece) -> &SegmentFile<D::File> {
        self.segments.get(piece.segment).expect("a piece is in a segment")
    }
}

impl Findings {
    fn add_segment(
        &mut self,
        segment: &SegmentFile<impl DiskFile>,
        position: usize,
        end: u64,
    ) -> Result<(), OpenError> {
        match &segment.header {
            Some(header) => {
                self.end_at(header.base.index);
                self.hard_state = header.hard_state;
            }
            None => self.is_end_lost = true,
        }
        let mut offset = BLOCK_BYTES;
        let mut readable_end = BLOCK_BYTES;
        while offset < end.min(segment.bytes) {
            let Some(group) = segment.read_group(offset)? else {
                offset += BLOCK_BYTES;
                continue;
            };
            if !group.is_intact {
                if let Some(LogEntry { index, .. }) = group.into_entries().last() {
                    self.damaged.push(Piece {
                        first: index,
                        last: index,
                        segment: position,
                        offset,
                    });
                }
                offset += BLOCK_BYTES;
                continue;
            }
            self.is_end_lost |= offset > readable_end;
            for record in group.records {
                // Without a header, the groups may be old data of a reused file, which must replace nothing.
                if segment.header.is_some() || self.is_new(&record) {
                    self.add_record(record, position, offset);
                }
            }
            offset += group.bytes_padded;
            readable_end = offset;
        }
        // Unreadable data at the end is an incomplete write, unless the header contradicts that.
        if let Some(header) = &segment.header {
            let is_cut = segment.bytes < header.segment_bytes;
            self.is_end_lost |= is_cut || readable_end < header.synced_to;
        }
        Ok(())
    }

    fn is_new(&self, record: &Record) -> bool {
        match record {
            Record::Entry(entry) => entry.index > self.last_index,
            Record::HardState(state) => state.term >= self.hard_state.term,
            Record::Start(base) => base.index > self.last_index,
            // Committed entries are never replaced.
            Record::Truncate(last) => last.index >= self.hard_state.commit,
            Record::Seal(_) => true,
        }
    }

    fn add_record(&mut self, record: Record, segment: usize, offset: u64) {
        match record {
            Record::Entry(LogEntry { index, term, .. }) => {
                self.end_at(index.saturating_sub(1));
                self.last_index = index;
                self.hard_state.term = self.hard_state.term.max(term);
                match self.pieces.last_mut() {
                    Some(piece) if (piece.segment, piece.offset) == (segment, offset) => {
                        piece.last = index
                    }
                    Some(_) | None => {
                        self.pieces.push(Piece { first: index, last: index, segment, offset })
                    }
                }
            }
            Record::HardState(state) => self.hard_state = state,
            Record::Truncate(last) => self.end_at(last.index),
            Record::Start(base) => {
                self.pieces.clear();
                self.released_index = base.index;
                self.end_at(base.index);
            }
            // The next segment clears this again, if it exists.
            Record::Seal(_) => self.is_end_lost = true,
        }
    }

    /// Records that `index` was the last entry at the position that is being read.
    fn end_at(&mut self, index: u64) {
        while self.pieces.pop_if(|piece| piece.first > index).is_some() {}
        if let Some(piece) = self.pieces.last_mut() {
            piece.last = piece.last.min(index);
        }
        self.last_index = index;
        self.is_end_lost = false;
    }
}

impl<F: DiskFile> SegmentFile<F> {
    fn open(disk: &impl Disk<File = F>, name: String, sequence: u64) -> Result<Self, OpenError> {
        let file = disk.open(&name).map_err(failed("open", &name)).map_err(OpenError::Read)?;
        let bytes = file.size().map_err(failed("measure", &name)).map_err(OpenError::Read)?;
        let mut segment = Self { name, sequence, file, bytes, header: None, salt: 0 };
        let mut block = segment.read(0, BLOCK)?;
        correct_flipped_bit(&mut block);
        match Header::decode(&block) {
            Ok(header) if header.sequence == sequence => {
                segment.salt = header.salt;
                segment.header = Some(header);
            }
            Err(HeaderError::Version(found)) => {
                return Err(OpenError::Version { file: segment.name, found, supported: VERSION });
            }
            Ok(_) | Err(HeaderError::Damaged(_)) => segment.find_salt()?,
        }
        Ok(segment)
    }

    /// Takes the salt from the first intact group. The checksum of its records confirms the result.
    fn find_salt(&mut self) -> Result<(), OpenError> {
        for offset in (BLOCK_BYTES..self.bytes).step_by(BLOCK) {
            let header = self.read(offset, GROUP_HEADER_BYTES)?;
            let Some(salt) = GroupHeader::derive_salt(&header, offset) else { continue };
            self.salt = salt;
            if self.read_group(offset)?.is_some_and(|group| group.is_intact) {
                break;
            }
        }
        Ok(())
    }

    /// Returns `None` if no readable header of a group is at this offset.
    fn read_group(&self, offset: u64) -> Result<Option<Group>, OpenError> {
        let mut encoded = self.read(offset, GROUP_HEADER_BYTES)?;
        if Frame::has_tag(&encoded, self.salt) {
            GroupHeader::correct(&mut encoded, self.salt, offset);
        }
        let Frame::Header(header) = Frame::parse(&encoded, self.salt, offset) else {
            return Ok(None);
        };
        if offset + header.bytes() as u64 > self.bytes {
            return Ok(None);
        }
        let mut payload =
            self.read(offset + GROUP_HEADER_BYTES as u64, header.payload_bytes as usize)?;
        let is_right = header.correct_payload(&mut payload, self.salt, offset);
        let records: Vec<Record> = records(payload.into()).map_while(Result::ok).collect();
        let is_intact = is_right && records.len() == header.records as usize;
        Ok(Some(Group { bytes_padded: header.bytes_padded(), records, is_intact }))
    }

    /// Returns zeros for what the disk has lost, so that the checksum fails.
    fn read(&self, offset: u64, bytes: usize) -> Result<Vec<u8>, OpenError> {
        let mut buffer = vec![0; bytes];
        match read_full(&self.file, &self.name, &mut buffer, offset) {
            Err(failure) if !failure.is_unreadable() => Err(OpenError::Read(failure)),
            Ok(_) | Err(_) => Ok(buffer),
        }
    }
}
